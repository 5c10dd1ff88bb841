#include "floating.h"
#include "check.h"
#include "net_input.h"
#include "net_output.h"
#include "proxy_arp.h"

#define SECOND_US 1000000

static const struct floating_address *find(const struct floating *f, const struct ip_addr *a)
{
    for (uint32_t i = 0; i < f->count; i++) {
        if (ip_addr_equal(&f->address[i].addr, a))
            return &f->address[i];
    }
    return NULL;
}

static bool is_used(const struct floating *f, const struct ip_addr *a)
{
    const struct floating_address *known = find(f, a);
    return known != NULL && !known->probing;
}

bool floating_lists(const struct netif *n, const struct ip_addr *a)
{
    return find(&n->floating, a) != NULL;
}

bool floating_holds(const struct netif *n, const struct ip_addr *a)
{
    return is_used(&n->floating, a);
}

bool floating_answers(const struct netif *n, const struct ip_addr *a)
{
    return !n->floating.leaving && floating_holds(n, a);
}

bool floating_claimed(struct netif *n, const struct ip_addr *a, const uint8_t mac[6])
{
    if (!floating_lists(n, a))
        return false;
    if (memcmp(mac, n->config.mac, 6) == 0) /* the node's own packet, reflected */
        return true;
    n->stats->rx_floating_claims++;
    if (n->floating_claimed != NULL && token_bucket_take(&n->limits->announcements, n->now_us))
        n->floating_claimed(n->neighbour_arg, a, mac);
    return floating_holds(n, a);
}

static void probe(struct netif *n, struct floating_address *f)
{
    if (ip_addr_is4(&f->addr))
        arp_ask(n, f->addr.w[3], NULL);
    else
        ndp_ask(n, &f->addr, NULL);
    f->due_us = n->now_us + FLOATING_PROBE_WAIT_US;
}

static void announce(struct netif *n, struct floating_address *f)
{
    if (ip_addr_is4(&f->addr))
        arp_announce(n, f->addr.w[3]);
    else
        ndp_announce(n, &f->addr);
    if (f->sent + 1 == FLOATING_ANNOUNCEMENTS)
        probe(n, f);
    f->due_us = n->now_us + ((uint64_t)SECOND_US << (f->sent > 0 ? f->sent - 1 : 0));
}

void floating_tick(struct netif *n)
{
    struct floating *f = &n->floating;
    for (uint32_t i = 0; f->announces && !f->leaving && i < f->count; i++) {
        struct floating_address *a = &f->address[i];
        uint8_t total = a->probing ? FLOATING_PROBES : FLOATING_ANNOUNCEMENTS;
        if (a->sent >= total || n->now_us < a->due_us)
            continue;
        if (a->probing)
            probe(n, a);
        else
            announce(n, a);
        a->sent++;
    }
}

bool floating_probe_done(const struct netif *n)
{
    const struct floating *f = &n->floating;
    bool any = false;
    for (uint32_t i = 0; i < f->count; i++) {
        const struct floating_address *a = &f->address[i];
        if (a->probing && (a->sent < FLOATING_PROBES || n->now_us < a->due_us ||
                           proxy_arp_is_pending(n, &a->addr)))
            return false;
        any |= a->probing;
    }
    return any && f->announces;
}

static void begin(struct floating_address *f, const struct ip_addr *a, bool probing)
{
    *f = (struct floating_address){.addr = *a, .probing = probing};
}

void floating_announce(struct netif *n)
{
    for (uint32_t i = 0; i < n->floating.count; i++) {
        struct ip_addr a = n->floating.address[i].addr;
        begin(&n->floating.address[i], &a, n->floating.address[i].probing);
    }
    floating_tick(n);
}

/* Sends MLD reports, so that snooping switches forward neighbour solicitations before the first one
 * is sent. */
static void groups_update(struct netif *n, const struct floating *before)
{
    const struct floating *now = &n->floating;
    for (uint32_t i = 0; i < before->count; i++) {
        const struct ip_addr *a = &before->address[i].addr;
        if (!ip_addr_is4(a) && is_used(before, a) && !is_used(now, a))
            mld_leave(n, a);
    }
    for (uint32_t i = 0; i < now->count; i++) {
        const struct ip_addr *a = &now->address[i].addr;
        if (!ip_addr_is4(a) && is_used(now, a) && !is_used(before, a))
            mld_join(n, a);
    }
}

bool floating_set(struct netif *n, const struct ip_addr *list, uint32_t count, bool announces)
{
    struct floating before = n->floating;
    struct floating *f = &n->floating;
    CHECK(count <= FLOATING_MAX);
    f->count = count;
    f->announces = announces;
    bool changed = count != before.count;
    for (uint32_t i = 0; i < count; i++) {
        const struct floating_address *known = find(&before, &list[i]);
        changed |= known == NULL;
        if (known != NULL)
            f->address[i] = *known;
        else
            begin(&f->address[i], &list[i], false);
    }
    if (announces)
        groups_update(n, &before);
    floating_tick(n);
    return changed;
}

bool floating_use(struct netif *n, const struct ip_addr *a)
{
    struct floating before = n->floating;
    struct floating *f = &n->floating;
    bool changed = false;
    for (uint32_t i = 0; i < f->count; i++) {
        const struct floating_address *known = &before.address[i];
        if (!known->probing || (a != NULL && !ip_addr_equal(&known->addr, a)))
            continue;
        begin(&f->address[i], &known->addr, false);
        changed = true;
    }
    if (changed && f->announces)
        groups_update(n, &before);
    floating_tick(n);
    return changed;
}

void floating_probe(struct netif *n, const struct ip_addr *list, uint32_t count, bool announces)
{
    CHECK(count <= FLOATING_MAX);
    n->floating = (struct floating){.count = count, .announces = announces};
    for (uint32_t i = 0; i < count; i++)
        begin(&n->floating.address[i], &list[i], true);
}

void floating_leave(struct netif *n)
{
    n->floating.leaving = true;
}
