/* Tells the XDP program which endpoints and connections are the node's. The kernel holds each of
 * their ports for the node, so that no other process can use it: the listening ports by the node's
 * kernel listeners, and the outgoing ports by sockets of this module.
 *
 * Any thread; a mutex serialises the updates of the endpoints. */
#pragma once
#include <pthread.h>
#include <stdint.h>
#include "host_net.h"
#include "xdp_program.h"

#define XDP_LISTENERS_MAX 48
#define XDP_OUTGOING_PORTS_MAX 256
#define XDP_ENDPOINTS_MAX (HOST_ADDRESSES_MAX * XDP_LISTENERS_MAX)

struct xdp_listener {
    struct ip_addr address; /* 0.0.0.0 and :: match all addresses of their family */
    uint16_t port;
};

struct xdp_endpoints {
    const struct xdp_program *program;
    unsigned port_count;
    uint16_t ports[XDP_OUTGOING_PORTS_MAX];
    int port_fds[XDP_OUTGOING_PORTS_MAX];

    pthread_mutex_t lock; /* for the following fields and the map */
    unsigned address_count, listener_count;
    struct ip_addr addresses[HOST_ADDRESSES_MAX];
    struct xdp_listener listeners[XDP_LISTENERS_MAX];
};

/* Reserves outgoing ports for that many lcores, as far as the kernel has some. Leaves spared_port
 * free, unless it is 0. */
void xdp_endpoints_init(struct xdp_endpoints *e, const struct xdp_program *program,
                        unsigned lcore_count, uint16_t spared_port);
/* Releases the ports. The program must be detached. */
void xdp_endpoints_fini(struct xdp_endpoints *e);
/* As the functions of the same names in struct host_net. They take no lock. */
void xdp_endpoints_connection_add(const struct xdp_endpoints *e, const struct host_connection *c);
void xdp_endpoints_connection_remove(const struct xdp_endpoints *e,
                                     const struct host_connection *c);
bool xdp_endpoints_has_detour(const struct xdp_endpoints *e, const struct ip_addr *peer);
/* Ends all detours, after a time in which no packet could reach the node. Takes no lock. */
void xdp_endpoints_forget_detours(const struct xdp_endpoints *e);
/* Both functions replace the earlier list, and log a failure to update the map. */
void xdp_endpoints_set_addresses(struct xdp_endpoints *e, const struct ip_addr *addresses,
                                 unsigned count);
void xdp_endpoints_set_listeners(struct xdp_endpoints *e, const struct xdp_listener *listeners,
                                 unsigned count);
