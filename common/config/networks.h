/* The node's networks, static routes and traffic classes: the directives networks, routes,
 * cluster-bus-network, replication-network, dscp-* and vlan-priority-*, parsed and checked against
 * each other.
 *
 * Network 0 is named "default" and is described by ip, ip6 and vlan. The subnets of different
 * networks never overlap, so an address identifies its network, and with it a VLAN. Every address
 * outside the further networks belongs to network 0, whose addresses DHCP may change.
 *
 * All directives are immutable, so any thread may parse them. A zeroed struct networks describes a
 * node that uses none of them. */
#pragma once
#include <stdint.h>
#include "ip_addr.h"
#include "stream.h"

struct config;

#define NETWORKS_MAX 8 /* including network 0 */
#define NETWORK_NAME_SIZE 16
#define NETWORK_ROUTES_MAX 32
#define NETWORKS_ERROR_SIZE 256

struct ip_prefix {
    struct ip_addr addr; /* all zero: none, except in the route ::/0 */
    unsigned bits;       /* of all 128, so at least 96 for IPv4 */
};

struct network {
    char name[NETWORK_NAME_SIZE];
    struct ip_prefix ip4, ip6; /* the node's addresses, with the lengths of their subnets */
    uint16_t vlan;             /* 0: untagged */
};

struct network_route {
    struct ip_prefix to;
    struct ip_addr gateway;
    unsigned network; /* of the gateway */
};

struct traffic_policy {
    uint8_t dscp, priority;
    bool confined;
    unsigned network; /* 0 unless confined */
};

struct networks {
    unsigned count, route_count;
    struct network network[NETWORKS_MAX];
    struct network_route route[NETWORK_ROUTES_MAX];
    struct traffic_policy traffic[TRAFFIC_CLASSES];
    bool trunk;  /* frames differ in their tags, so the stack chooses and checks each tag */
    bool marked; /* trunk, or some class has a DSCP */
};

/* Returns false if a directive is malformed or contradicts another; err then names it. */
bool networks_parse(const struct config *config, struct networks *out,
                    char err[NETWORKS_ERROR_SIZE]);
/* The same for a configuration that has passed config_validate(). */
void networks_get(const struct config *config, struct networks *out);

/* Returns the family of the addresses that a traffic class can reach: AF_INET, AF_INET6, or
 * AF_UNSPEC for both. */
int networks_family(const struct config *config, enum traffic_class traffic);

/* Returns the further network whose subnet contains a, or else 0. */
unsigned networks_find(const struct networks *all, const struct ip_addr *a);
/* Returns true if a is the node's address in a further network. */
bool networks_own(const struct networks *all, const struct ip_addr *a);
/* Returns true if connections of that class may use the node's address local. */
bool networks_allow(const struct networks *all, enum traffic_class traffic,
                    const struct ip_addr *local);

/* Returns the network's subnet for the family of a, or NULL if it has none. */
const struct ip_prefix *network_subnet(const struct network *network, const struct ip_addr *a);
/* An IPv6 prefix contains no IPv4 address. */
bool ip_prefix_contains(const struct ip_prefix *prefix, const struct ip_addr *a);
/* Returns true if a is the network or broadcast address of an IPv4 subnet. A /31 or /32 has neither
 * (RFC 3021). */
bool ip_prefix_is_broadcast(const struct ip_prefix *subnet, const struct ip_addr *a);
