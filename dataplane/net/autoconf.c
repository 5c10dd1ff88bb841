#include "autoconf.h"
#include <stdlib.h>
#include <string.h>
#include "neigh.h"
#include "net_output.h"
#include "net_wire.h"

/* The limit for each kind of packet, which bounds the work and the mail of the control thread. */
#define PACKETS_PER_S 100
#define PACKETS_BURST 50

struct autoconf *autoconf_new(struct netif *n)
{
    struct autoconf *a = calloc(1, sizeof(*a));
    if (a == NULL)
        return NULL;
    for (unsigned kind = 0; kind < AUTOCONF_KINDS; kind++)
        a->limit[kind] = token_bucket_make(PACKETS_PER_S, PACKETS_BURST);
    a->settings.mtu4 = a->settings.mtu6 = n->config.mtu;
    n->autoconf = a;
    return a;
}

static bool routes_differ(const struct netif *n, const struct autoconf_settings *s)
{
    const struct autoconf_settings *old = &n->autoconf->settings;
    return n->config.prefix4 != s->prefix4 || !ip_addr_equal(&n->config.gateway4, &s->gateway4) ||
           !ip_addr_equal(&n->config.gateway6, &s->gateway6) ||
           old->route_count != s->route_count ||
           memcmp(old->routes, s->routes, s->route_count * sizeof(s->routes[0])) != 0;
}

bool autoconf_apply(struct netif *n, const struct autoconf_settings *s)
{
    bool moved = !ip_addr_equal(&n->config.ip4, &s->ip4);
    bool rerouted = moved || routes_differ(n, s);
    n->autoconf->settings = *s;
    n->config.ip4 = s->ip4;
    n->config.prefix4 = s->prefix4;
    n->config.gateway4 = s->gateway4;
    n->config.gateway6 = s->gateway6;
    n->mask4 = s->prefix4 == 0 ? 0 : wire32(UINT32_MAX << (32 - s->prefix4));
    /* When the address is lost, connections keep their next hops, which their RSTs need. */
    if (moved && ip_addr_is_zero(&s->ip4))
        return true;
    if (rerouted && ++n->neighbours->generation == 0)
        n->neighbours->generation = 1;
    if (moved)
        n->autoconf->probed = 0;
    return moved;
}

void autoconf_tick(struct netif *n)
{
    const struct autoconf *a = n->autoconf;
    const struct neighbour *e =
        a->router_adverts ? neigh_find(n->neighbours, &n->config.gateway6) : NULL;
    if (e != NULL && e->state == NEIGHBOUR_FAILED)
        a->deliver(a->arg,
                   &(struct autoconf_packet){.kind = AUTOCONF_ROUTER_FAILED, .src = e->addr});
}

const struct autoconf_route *autoconf_route_find(const struct netif *n, const struct ip_addr *dst)
{
    const struct autoconf_route *best = NULL;
    for (unsigned i = 0; n->autoconf != NULL && i < n->autoconf->settings.route_count; i++) {
        const struct autoconf_route *r = &n->autoconf->settings.routes[i];
        if (ip_addr_prefix_equal(dst, &r->destination, 96 + r->prefix) &&
            (best == NULL || r->prefix > best->prefix))
            best = r;
    }
    return best;
}

bool autoconf_on_link(const struct netif *n, const struct ip_addr *a)
{
    for (unsigned i = 0; n->autoconf != NULL && i < n->autoconf->settings.route_count; i++) {
        const struct autoconf_route *r = &n->autoconf->settings.routes[i];
        if (ip_addr_is_zero(&r->gateway) ? ip_addr_prefix_equal(a, &r->destination, 96 + r->prefix)
                                         : ip_addr_equal(a, &r->gateway))
            return true;
    }
    return false;
}
