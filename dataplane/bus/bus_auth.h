/* Holds incoming bus connections until they have proved what the configuration requires: a
 * certificate with tls-cluster, and then the cluster secret. Only then do they become links
 * (bus_link.h). Until then none of their bytes is parsed as a message, they count against no limit
 * of the links, and the control thread does not know them. If the configuration requires no proof,
 * cluster_bus_is_confined() decides whether connections from other hosts are refused.
 *
 * Bounds: a connection waits for at most BUS_AUTH_US, and BUS_AUTH_MAX wait on each lcore. The next
 * one replaces the oldest connection of the address that has the most, so a host that floods the
 * port displaces only itself.
 *
 * Owner: one lcore. */
#pragma once
#include "bus_link.h"

#define BUS_AUTH_MAX 256
#define BUS_AUTH_US 10000000

struct bus_auth;

/* Returns NULL if there is no memory. */
struct bus_auth *bus_auth_new(struct worker *w, struct bus_links *links);
/* The tcp_accept_fn of the bus port. */
bool bus_auth_accept(void *auth, struct stream *s);
/* Ends connections that have waited too long, and links whose secret is no longer the right one.
 * Call it periodically. */
void bus_auth_tick(struct bus_auth *a);
/* Resets the waiting connections, and refuses further ones. */
void bus_auth_end(struct bus_auth *a);
/* Call it before the transport is freed. `a` may be NULL. */
void bus_auth_free(struct bus_auth *a);
