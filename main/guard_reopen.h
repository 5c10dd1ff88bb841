/* Decides when and how the guard reopens a dead node's port through a relay (port_relay.h), and
 * logs the outcome. Guard process. */
#pragma once
#include "port_relay.h"

/* Longest time for which the guard may sleep without looking for a successor. */
#define GUARD_SUCCESSOR_POLL_MS 20

struct guard_reopen {
    struct port_relay_options relay; /* hugepages: the node had them */
    bool needs_hugepages;            /* the device uses physical addresses */
    int node_socket;                 /* hangs up when the kernel closes the node's descriptors */
    uint64_t end_us;                 /* the guard does not wait for that beyond this time */
    bool (*has_successor)(void);
};

/* Returns true once the port is open, although its link may still be down. Returns false if it
 * cannot be opened in time, or as soon as a successor appears. The guard must then exit, which ends
 * the relay. */
bool guard_reopen(const struct guard_reopen *plan, struct port_relay *relay);
