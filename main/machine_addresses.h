/* Floating IPs on the control thread. The configuration defines which of them the node has. */
#pragma once
#include "mailbox.h"

struct machine;

/* Called after CONFIG SET: applies floating-ip to the port and the lcores. */
void machine_addresses_follow(struct machine *m);
/* Called after the reply to CONFIG SET: closes the connections to removed addresses. */
void machine_addresses_disconnect_removed(struct machine *m);
/* Mail handler (see struct lcore_config) for an lcore's report that another host uses one of the
 * addresses. An address that came only from the startup configuration is left to that host and
 * removed from the configuration. */
void machine_address_conflict(struct mail *mail, void *control);
