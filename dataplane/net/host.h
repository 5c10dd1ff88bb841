/* The stack's view of a shared interface (ADR 56). It takes the addresses, routes, neighbours and
 * MTU from the kernel, and sends no ARP, neighbour discovery or MLD messages of its own.
 *
 * Routes are queried on demand and cached, so that the kernel's rules and all its tables apply.
 * Owner: the netif's lcore. */
#pragma once
#include "host_net.h"

struct netif;

#define HOST_CACHED_ROUTES 4096

struct host_cached_route {
    struct ip_addr source, destination; /* of the query; a zero source was left to the kernel */
    struct host_route route;
    uint32_t route_changes; /* as in struct host_link at that time */
    bool usable;
};

struct host {
    struct host_net *net;
    struct host_link link;
    uint64_t detour_log_due_us;
    struct host_cached_route routes[HOST_CACHED_ROUTES]; /* by a hash of the query */
};

/* Sets n->host, which netif_free() frees. Returns false if there is no memory. */
bool host_begin(struct netif *n, struct host_net *net);
/* Applies the kernel's changes. Returns true if an address or the MTU has changed; the caller must
 * then call tcp_addresses_changed(). */
bool host_follow(struct netif *n);

/* Returns true if a is an address of the interface. */
bool host_holds(const struct host *host, const struct ip_addr *a);
/* As host_net.has_detour(). */
bool host_has_detour(const struct host *host, const struct ip_addr *peer);
/* Returns the route, valid until the next call, or NULL if the kernel would not send through the
 * shared interface from one of its addresses. source may be NULL. */
const struct host_route *host_route(struct host *host, const struct ip_addr *source,
                                    const struct ip_addr *destination);
