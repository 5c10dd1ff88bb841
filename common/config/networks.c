#include "networks.h"
#include <stddef.h>

bool ip_prefix_contains(const struct ip_prefix *prefix, const struct ip_addr *a)
{
    return ip_addr_is4(a) == ip_addr_is4(&prefix->addr) &&
           ip_addr_prefix_equal(a, &prefix->addr, prefix->bits);
}

bool ip_prefix_is_broadcast(const struct ip_prefix *subnet, const struct ip_addr *a)
{
    if (!ip_addr_is4(a) || subnet->bits >= 127 || !ip_prefix_contains(subnet, a))
        return false;
    uint32_t host_mask = UINT32_MAX >> (subnet->bits - 96);
    uint32_t host = __builtin_bswap32(a->w[3]) & host_mask;
    return host == 0 || host == host_mask;
}

const struct ip_prefix *network_subnet(const struct network *network, const struct ip_addr *a)
{
    const struct ip_prefix *subnet = ip_addr_is4(a) ? &network->ip4 : &network->ip6;
    return (subnet->addr.d[0] | subnet->addr.d[1]) != 0 ? subnet : NULL;
}

unsigned networks_find(const struct networks *all, const struct ip_addr *a)
{
    for (unsigned i = 1; i < all->count; i++) {
        const struct ip_prefix *subnet = network_subnet(&all->network[i], a);
        if (subnet != NULL && ip_prefix_contains(subnet, a))
            return i;
    }
    return 0;
}

bool networks_own(const struct networks *all, const struct ip_addr *a)
{
    for (unsigned i = 1; i < all->count; i++) {
        const struct ip_prefix *subnet = network_subnet(&all->network[i], a);
        if (subnet != NULL && ip_addr_equal(&subnet->addr, a))
            return true;
    }
    return false;
}

bool networks_allow(const struct networks *all, enum traffic_class traffic,
                    const struct ip_addr *local)
{
    const struct traffic_policy *policy = &all->traffic[traffic];
    return !policy->confined || networks_find(all, local) == policy->network;
}
