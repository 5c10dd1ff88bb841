/* The slotwire-guard process does for a crashed node's connections what the kernel does for an
 * ordinary server's. It is forked before the node has threads or significant memory, and sleeps
 * until the node's main thread dies. It then resets the open connections and answers like a closed
 * port, until the next node requests the port, another host takes the address, or GUARD_RESPONDS_MS
 * have passed. If it cannot share the port with the node, it reopens it (guard_reopen.h).
 *
 * The two processes share only the connection pools of the TCP engines, so the guard costs the
 * lcores nothing. Main thread. */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include "eal.h"
#include "networks.h"
#include "responder.h"
#include "port_spec.h"

/* Longer than any failover: clients that search for the new primary also try the crashed node and
 * would wait for its answer. */
#define GUARD_RESPONDS_MS 600000

struct reset_guard_options {
    const struct config *config; /* the guard keeps the copy that it has after the fork */
    struct port_spec port;
    struct networks networks;
    unsigned engines;   /* one per lcore */
    uint32_t conns_max; /* per engine */
};

/* Claims the port (port_claim.h) and forks the guard; no other thread may be running. If memory or
 * processes are lacking, logs a warning, and the node runs without a guard. */
void reset_guard_begin(const struct reset_guard_options *options);
/* Returns the memory for an engine's tcp_config.pool, or NULL if there is no guard. */
void *reset_guard_pool(unsigned engine);
/* Activates the guard. Call it after the port is open and before the engines start. */
void reset_guard_arm(const struct responder_host *host, const struct eal *eal);
/* Sets the address that DHCP has leased, or all zero for none. The guard answers for it only until
 * the clock_now_us() time expire_us. Call it after reset_guard_arm(). */
void reset_guard_lease(const struct ip_addr *address, uint64_t expire_us);
/* Called when an orderly shutdown starts. Connections left open are still reset, but the RSTs do
 * not report a crash, and the port is not reopened for them. */
void reset_guard_stopping(void);
/* Terminates the guard, which releases the port. Call it at the end of an orderly shutdown, after
 * the connections are closed. Does nothing if there is no guard. */
void reset_guard_end(void);
