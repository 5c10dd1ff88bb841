/* Queries the kernel about one interface through rtnetlink, with libmnl. Only netlink_route_get()
 * never waits for the RTNL lock. Owner: one thread for each struct netlink. */
#pragma once
#include "host_net.h"

struct netlink;

/* Both return NULL with errno set. The first is for queries, and the second for netlink_events().
 */
struct netlink *netlink_open(unsigned ifindex);
struct netlink *netlink_subscribe(unsigned ifindex);
void netlink_close(struct netlink *n); /* accepts NULL */
int netlink_fd(const struct netlink *n);

struct netlink_link {
    bool ethernet, up;
    uint8_t mac[6];
    uint32_t mtu;
    uint32_t xdp_program_id; /* 0: none */
    uint32_t master;         /* the index of its bridge, bond or VRF; 0: none */
};
/* Returns false with errno set, which is ENODEV if the interface does not exist. */
bool netlink_link_get(struct netlink *n, struct netlink_link *link);
/* The same for the interface that has this name now. Any thread. */
bool netlink_link_find(const char *name, struct netlink_link *link);
/* Stores the usable addresses in link. If there are too many, those that it already has come first.
 * Returns false if the query has failed, or if the addresses have changed during it. */
bool netlink_addresses_get(struct netlink *n, struct host_link *link);
/* As host_net.route_get(). */
bool netlink_route_get(struct netlink *n, const struct ip_addr *source,
                       const struct ip_addr *destination, struct host_route *route);

enum netlink_neighbour_state {
    NETLINK_NEIGHBOUR_UNKNOWN,
    NETLINK_NEIGHBOUR_FAILED,
    NETLINK_NEIGHBOUR_STALE, /* it has a MAC address, which the kernel verifies on its next use */
    NETLINK_NEIGHBOUR_VALID,
};
/* Sets the other fields of the neighbour whose address is given. */
enum netlink_neighbour_state netlink_neighbour_get(struct netlink *n,
                                                   struct host_neighbour *neighbour);

struct netlink_events {
    bool link;    /* the interface or its addresses may have changed */
    bool removed; /* the interface has left the network namespace, although it may have returned */
    bool routes;  /* any route, rule or other interface may have changed */
    /* Called for each neighbour that has a MAC address or has failed. */
    void (*neighbour)(void *arg, const struct host_neighbour *neighbour);
    void *arg;
};
/* Reads a bounded number of pending notifications, and sets the flags for them. */
void netlink_events(struct netlink *n, struct netlink_events *events);
