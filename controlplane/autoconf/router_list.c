#include "router_list.h"

void router_list_link_up(struct router_list *l)
{
    l->solicit_us = 0;
    l->solicit_wait_us = ROUTER_SOLICIT_FIRST_US;
}

void router_list_init(struct router_list *l, uint64_t seed)
{
    *l = (struct router_list){0};
    rng_seed(&l->rng, seed);
    router_list_link_up(l);
}

/* Returns the router's index, or l->count if it is not in the list. */
static uint32_t find(const struct router_list *l, uint64_t id)
{
    uint32_t i = 0;
    while (i < l->count && l->routers[i].id != id)
        i++;
    return i;
}

static bool is_better(const struct router *a, const struct router *b)
{
    return a->failed_us != b->failed_us ? a->failed_us < b->failed_us
                                        : a->preference > b->preference;
}

static void choose(struct router_list *l)
{
    uint32_t best = find(l, l->current);
    for (uint32_t i = 0; i < l->count; i++) {
        if (best == l->count || is_better(&l->routers[i], &l->routers[best]))
            best = i;
    }
    if (l->count == 0 && l->current != 0)
        router_list_link_up(l);
    l->current = l->count > 0 ? l->routers[best].id : 0;
}

bool router_list_tick(struct router_list *l, uint64_t now_us)
{
    for (uint32_t i = l->count; i-- > 0;) {
        if (now_us >= l->routers[i].expire_us)
            l->routers[i] = l->routers[--l->count];
    }
    choose(l);
    if (now_us < l->solicit_us)
        return false;
    uint64_t wait_us = l->solicit_wait_us;
    l->solicit_us = now_us + wait_us + rng_below(&l->rng, wait_us / 10);
    l->solicit_wait_us = wait_us * 2 < ROUTER_SOLICIT_MAX_US ? wait_us * 2 : ROUTER_SOLICIT_MAX_US;
    return true;
}

static void add(struct router_list *l, const struct router *router)
{
    uint32_t worst = 0;
    if (l->count < ROUTERS_MAX) {
        l->routers[l->count++] = *router;
        return;
    }
    for (uint32_t i = 1; i < l->count; i++) {
        if (is_better(&l->routers[worst], &l->routers[i]))
            worst = i;
    }
    if (is_better(router, &l->routers[worst]))
        l->routers[worst] = *router;
}

void router_list_receive(struct router_list *l, const struct router_advert *advert, uint64_t now_us)
{
    const struct router router = {.id = advert->router,
                                  .expire_us = now_us + advert->lifetime_s * UINT64_C(1000000),
                                  .preference = advert->preference};
    uint32_t i = find(l, router.id);
    if (advert->mtu != 0)
        l->mtu = advert->mtu;
    if (advert->lifetime_s > 0) {
        l->solicit_us = UINT64_MAX;
        if (i < l->count)
            l->routers[i] = router;
        else
            add(l, &router);
    } else if (i < l->count) {
        l->routers[i] = l->routers[--l->count];
    }
    choose(l);
}

void router_list_unreachable(struct router_list *l, uint64_t id, uint64_t now_us)
{
    uint32_t i = find(l, id);
    if (i == l->count)
        return;
    l->routers[i].failed_us = now_us;
    choose(l);
}

uint64_t router_list_expire_us(const struct router_list *l)
{
    uint32_t i = find(l, l->current);
    return i < l->count ? l->routers[i].expire_us : 0;
}
