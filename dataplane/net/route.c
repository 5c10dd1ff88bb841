/* Selects a packet's next hop and source address, by the longest prefix among the node's subnets,
 * its static routes and the default gateway. A packet with a given source address uses only the
 * routes of that address's network, so replies leave by the network on which the request came. */
#include "autoconf.h"
#include "host.h"
#include "net_output.h"

#define ANY_NETWORK NETWORKS_MAX

struct route {
    int bits; /* of the matching prefix; -1: no route */
    unsigned network;
    struct ip_addr hop;
};

static bool is_link_local(const struct ip_addr *a)
{
    return a->b[0] == 0xfe && (a->b[1] & 0xc0) == 0x80;
}

/* Returns the node's address and subnet in a network, for the family of a. The address is zero if
 * there is none. Those of network 0 can change, so they come from the netif. */
static struct ip_prefix subnet_of(const struct netif *n, unsigned network, const struct ip_addr *a)
{
    const struct netif_config *c = &n->config;
    if (network != 0)
        return ip_addr_is4(a) ? c->networks->network[network].ip4
                              : c->networks->network[network].ip6;
    return ip_addr_is4(a) ? (struct ip_prefix){c->ip4, 96 + c->prefix4}
                          : (struct ip_prefix){c->ip6, c->prefix6};
}

bool route_is_gateway(const struct netif *n, const struct ip_addr *a)
{
    const struct networks *all = n->config.networks;
    for (unsigned i = 0; i < all->route_count; i++) {
        if (ip_addr_equal(a, &all->route[i].gateway))
            return true;
    }
    return ip_addr_equal(a, ip_addr_is4(a) ? &n->config.gateway4 : &n->config.gateway6);
}

bool route_is_broadcast(const struct netif *n, const struct ip_addr *a)
{
    struct ip_prefix subnet = subnet_of(n, networks_find(n->config.networks, a), a);
    return ip_prefix_is_broadcast(&subnet, a);
}

/* Returns the route to a neighbour. A gateway is a neighbour even outside the subnet. */
static struct route route_direct(const struct netif *n, const struct ip_addr *a)
{
    struct route r = {.bits = -1, .network = networks_find(n->config.networks, a), .hop = *a};
    struct ip_prefix subnet = subnet_of(n, r.network, a);
    if (is_link_local(a) || route_is_gateway(n, a))
        r.bits = 128;
    else if (!ip_addr_is_zero(&subnet.addr) && ip_prefix_contains(&subnet, a) &&
             !ip_prefix_is_broadcast(&subnet, a))
        r.bits = (int)subnet.bits;
    return r;
}

bool route_on_link(const struct netif *n, const struct ip_addr *a)
{
    return route_direct(n, a).bits >= 0 || autoconf_on_link(n, a);
}

/* Neither a group nor nobody nor a host's own loopback. */
static bool is_unicast(const struct ip_addr *a)
{
    static const struct ip_addr loopback6 = {.b = {[15] = 1}};
    if (ip_addr_is4(a))
        return a->b[12] != 0 && a->b[12] != 127 && a->b[12] < 224;
    return a->b[0] != 0xff && !ip_addr_is_zero(a) && !ip_addr_equal(a, &loopback6);
}

/* Replaces best by a longer match in the wanted network, if the node has an address there. */
static void route_consider(const struct netif *n, unsigned wanted, struct route *best,
                           struct route other)
{
    struct ip_prefix subnet = subnet_of(n, other.network, &other.hop);
    if (other.bits > best->bits && (wanted == ANY_NETWORK || wanted == other.network) &&
        !ip_addr_is_zero(&subnet.addr))
        *best = other;
}

/* Among equal prefixes, a subnet precedes the default gateway, which precedes the static routes
 * and then those of DHCP. */
static struct route route_find(const struct netif *n, unsigned network, const struct ip_addr *dst)
{
    const struct networks *all = n->config.networks;
    bool is4 = ip_addr_is4(dst);
    const struct ip_addr *gateway = is4 ? &n->config.gateway4 : &n->config.gateway6;
    struct route best = route_direct(n, dst);
    if (!is_unicast(dst) || netif_is_local(n, dst) || (best.bits < 0 && route_is_broadcast(n, dst)))
        return (struct route){.bits = -1};
    if (network != ANY_NETWORK && network != best.network)
        best.bits = -1;
    if (is_link_local(dst))
        return best;
    if (!ip_addr_is_zero(gateway))
        route_consider(n, network, &best, (struct route){is4 ? 96 : 0, 0, *gateway});
    for (unsigned i = 0; i < all->route_count; i++) {
        const struct network_route *r = &all->route[i];
        if (ip_prefix_contains(&r->to, dst))
            route_consider(n, network, &best,
                           (struct route){(int)r->to.bits, r->network, r->gateway});
    }
    const struct autoconf_route *leased = autoconf_route_find(n, dst);
    /* A DHCP server must not divert the traffic of a further network's subnet. */
    if (leased != NULL && (network == 0 || networks_find(all, dst) == 0))
        route_consider(n, network, &best,
                       (struct route){96 + (int)leased->prefix, 0,
                                      ip_addr_is_zero(&leased->gateway) ? *dst : leased->gateway});
    return best;
}

bool route_next_hop(const struct netif *n, const struct ip_addr *src, const struct ip_addr *dst,
                    struct ip_addr *hop)
{
    if (n->host != NULL) {
        const struct host_route *route = host_route(n->host, src, dst);
        if (route != NULL)
            *hop = route->hop;
        return route != NULL;
    }
    unsigned network = src != NULL ? networks_find(n->config.networks, src) : ANY_NETWORK;
    struct route r = route_find(n, network, dst);
    *hop = r.hop;
    return r.bits >= 0;
}

struct ip_addr route_source_on_link(const struct netif *n, const struct ip_addr *neighbour)
{
    if (is_link_local(neighbour))
        return n->link_local;
    return subnet_of(n, networks_find(n->config.networks, neighbour), neighbour).addr;
}

bool netif_source_as(const struct netif *n, enum traffic_class traffic, const struct ip_addr *dst,
                     struct ip_addr *src)
{
    const struct traffic_policy *policy = &n->config.networks->traffic[traffic];
    struct route r = route_find(n, policy->confined ? policy->network : ANY_NETWORK, dst);
    if (r.bits < 0)
        return false;
    *src = is_link_local(dst) ? n->link_local : subnet_of(n, r.network, dst).addr;
    return !ip_addr_is_zero(src);
}

bool netif_source_for(const struct netif *n, const struct ip_addr *dst, struct ip_addr *src)
{
    return netif_source_as(n, TRAFFIC_CLIENTS, dst, src);
}

bool netif_is_local(const struct netif *n, const struct ip_addr *a)
{
    if (n->host != NULL)
        return host_holds(n->host, a);
    return netif_is_own(n, a) || floating_holds(n, a);
}

static unsigned address_add(struct ip_addr *list, unsigned count, const struct ip_addr *a)
{
    if (!ip_addr_is_zero(a))
        list[count++] = *a;
    return count;
}

unsigned netif_addresses(const struct netif *n, struct ip_addr out[NETIF_ADDRESSES_MAX])
{
    const struct networks *all = n->config.networks;
    unsigned count = address_add(out, 0, &n->config.ip4);
    count = address_add(out, count, &n->link_local);
    count = address_add(out, count, &n->config.ip6);
    for (unsigned i = 1; i < all->count; i++) {
        count = address_add(out, count, &all->network[i].ip4.addr);
        count = address_add(out, count, &all->network[i].ip6.addr);
    }
    return count;
}

uint16_t netif_l4_mtu(const struct netif *n, const struct ip_addr *dst)
{
    uint16_t mtu = n->config.mtu;
    const struct host_route *route = n->host != NULL ? host_route(n->host, NULL, dst) : NULL;
    if (route != NULL && route->mtu >= NET_MTU_MIN && route->mtu < mtu)
        mtu = route->mtu;
    if (n->autoconf != NULL && route_find(n, ANY_NETWORK, dst).network == 0)
        mtu = ip_addr_is4(dst) ? n->autoconf->settings.mtu4 : n->autoconf->settings.mtu6;
    return (uint16_t)(mtu - (ip_addr_is4(dst) ? 20 : 40));
}
