#include "proxy_arp.h"
#include <string.h>
#include "conflict.h"
#include "net_output.h"

static_assert(PROXY_ARP_HELD_MAX >= NETWORKS_MAX + FLOATING_MAX, "one per address");

#define DECOY_STEP 167 /* odd, so 256 steps visit each value of the last byte */

static bool is_ours(const struct netif *n, const struct ip_addr *a)
{
    return netif_is_own(n, a) || floating_lists(n, a);
}

/* Returns true if a proxy would answer for decoy, but a host that has address a probably not. */
static bool is_good_decoy(const struct netif *n, const struct ip_addr *a,
                          const struct ip_addr *decoy)
{
    struct ip_addr source = route_source_on_link(n, a), other = route_source_on_link(n, decoy);
    struct ip_addr previous = *decoy; /* off the link if decoy is the subnet's own address */
    previous.b[15]--;
    return ip_addr_equal(&source, &other) && route_on_link(n, decoy) &&
           route_on_link(n, &previous) && !route_is_gateway(n, decoy);
}

/* Returns an address outside the subnet if the subnet has no other, as with a /32. */
static struct ip_addr decoy_choose(const struct netif *n, const struct ip_addr *a, uint8_t *turn)
{
    struct ip_addr decoy = *a, outside = *a;
    for (unsigned i = 0; i < 256; i++) {
        *turn = (uint8_t)(*turn + DECOY_STEP);
        decoy.b[15] = a->b[15] ^ *turn;
        if (is_ours(n, &decoy))
            continue;
        if (is_good_decoy(n, a, &decoy))
            return decoy;
        if (!route_on_link(n, &decoy))
            outside = decoy;
    }
    return outside;
}

bool proxy_arp_is_pending(const struct netif *n, const struct ip_addr *a)
{
    const struct proxy_arp *p = &n->conflicts->proxy;
    for (uint32_t i = 0; i < p->count; i++) {
        if (ip_addr_equal(&p->held[i].addr, a))
            return true;
    }
    return false;
}

bool proxy_arp_hold(struct netif *n, const struct ip_addr *sender, const uint8_t mac[6])
{
    struct proxy_arp *p = &n->conflicts->proxy;
    bool repeated = false;
    for (uint32_t i = p->count; i-- > 0;) {
        if (memcmp(p->held[i].mac, mac, 6) != 0)
            continue;
        repeated |= ip_addr_equal(&p->held[i].addr, sender);
        if (ip_addr_equal(&p->held[i].decoy, sender))
            p->held[i] = p->held[--p->count];
    }
    if (repeated)
        return true;
    if (!is_ours(n, sender) || memcmp(mac, n->config.mac, 6) == 0 || p->count == PROXY_ARP_HELD_MAX)
        return false;
    struct proxy_arp_reply *reply = &p->held[p->count++];
    *reply = (struct proxy_arp_reply){.addr = *sender,
                                      .decoy = decoy_choose(n, sender, &p->turn),
                                      .due_us = n->now_us + PROXY_ARP_WAIT_US};
    memcpy(reply->mac, mac, 6);
    /* Some proxies ignore probes, so the question has the form that was used for the address. */
    if (netif_is_own(n, sender))
        conflict_probe(n, &reply->decoy);
    else
        arp_ask(n, reply->decoy.w[3], NULL);
    return true;
}

void proxy_arp_tick(struct netif *n)
{
    struct proxy_arp *p = &n->conflicts->proxy;
    for (uint32_t i = p->count; i-- > 0;) {
        struct proxy_arp_reply reply = p->held[i];
        if (n->now_us < reply.due_us)
            continue;
        p->held[i] = p->held[--p->count];
        (void)floating_claimed(n, &reply.addr, reply.mac);
        conflict_claimed(n, &reply.addr, reply.mac);
    }
}
