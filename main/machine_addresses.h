/* Floating IPs on the control thread. The configuration defines which of them the node has. With
 * floating-ip-follows-primary, it has them only while it serves as the primary of a shard. */
#pragma once
#include <stdatomic.h>
#include <stdint.h>
#include "mailbox.h"

struct machine;

struct machine_addresses {
    uint64_t conflict_logged_us;
    _Atomic(bool) is_primary; /* as the lcores have been told; they read it for INFO (relaxed) */
    uint64_t announced_us;    /* when the primary last began to announce its addresses */
    unsigned replicas;        /* its working replicas at that time */
};

/* Called about ten times a second: takes or releases the addresses that follow the primary. */
void machine_addresses_tick(struct machine *m, uint64_t now_us);
/* Returns the floating IPs that the node uses, separated by spaces. Any thread. */
const char *machine_addresses_used(const struct machine *m);
/* Called after CONFIG SET: applies floating-ip to the port and the lcores. */
void machine_addresses_follow(struct machine *m);
/* Called after the reply to CONFIG SET: closes the connections to removed addresses. */
void machine_addresses_disconnect_removed(struct machine *m);
/* Mail handler (see struct lcore_config) for an lcore's report that another host uses one of the
 * addresses. An address that came only from the startup configuration is left to that host and
 * removed from the configuration. */
void machine_address_conflict(struct mail *mail, void *control);
