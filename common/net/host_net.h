/* The host's network configuration, as the TCP/IP stack of a shared interface sees it (ADR 56).
 * The kernel owns the addresses, routes and neighbours. drivers/ implements this interface.
 *
 * Owner: each lcore has its own struct host_net. No call waits for the kernel's RTNL lock. */
#pragma once
#include <stdint.h>
#include "ip_addr.h"

/* The kernel serves the connections to any further addresses of the interface. */
#define HOST_ADDRESSES_MAX 32

struct host_link {
    uint8_t mac[6];
    uint16_t mtu; /* the interface's, or the smaller one that the port supports */
    unsigned address_count;
    struct ip_addr addresses[HOST_ADDRESSES_MAX]; /* without link-local ones */
    uint32_t route_changes; /* increases whenever an earlier route may have become wrong */
    bool bypasses;          /* new connections through the interface reach the node's own stack */
    /* The time (clock_now_us()) at which the node has finished its start. A connection that the
     * kernel made through the interface before would never use the bypass. UINT64_MAX: unknown. */
    uint64_t started_us;
};

struct host_connection {
    struct ip_addr remote, local;
    uint16_t remote_port, local_port;
};

struct host_route {
    struct ip_addr hop, source;
    uint16_t mtu; /* 0: that of the link */
};

struct host_neighbour {
    struct ip_addr address;
    uint8_t mac[6];
    bool failed; /* the kernel has lost the neighbour; mac is not set */
};

struct host_net {
    /* Stores the current state of the interface. */
    void (*link_get)(struct host_net *host, struct host_link *link);
    /* Queries the kernel's route; source may be NULL. Returns false unless the route is a plain
     * unicast route through the shared interface. */
    bool (*route_get)(struct host_net *host, const struct ip_addr *source,
                      const struct ip_addr *destination, struct host_route *route);
    /* Requests a neighbour's MAC address, which neighbour_next() returns later. The request can be
     * lost. */
    void (*neighbour_request)(struct host_net *host, const struct ip_addr *address);
    /* Returns false if there is no further change of a neighbour. A late caller misses some. */
    bool (*neighbour_next)(struct host_net *host, struct host_neighbour *neighbour);
    /* The port receives the packets of a connection between these two calls. Before the first, it
     * receives only those of a handshake that the peer has begun. */
    void (*connection_add)(struct host_net *host, const struct host_connection *connection);
    void (*connection_remove)(struct host_net *host, const struct host_connection *connection);
    /* Returns true if this peer's packets have been seen to reach the kernel instead of the port.
     */
    bool (*has_detour)(struct host_net *host, const struct ip_addr *peer);
    /* The TCP ports that are reserved for outgoing connections. Constant. */
    const uint16_t *ports;
    unsigned port_count;
};
