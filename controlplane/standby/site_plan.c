#include "site_plan.h"

unsigned site_plan_owner(const struct site_remote *source, unsigned slot)
{
    return source->kind == SITE_REDIS ? 0 : source->list.owners[slot];
}

bool site_plan_slots(const struct site_remote *source, unsigned primary,
                     const uint64_t own[SLOTS / 64], uint64_t slots[SLOTS / 64])
{
    uint64_t any = 0;
    for (unsigned i = 0; i < SLOTS / 64; i++) {
        slots[i] = 0;
        for (unsigned bit = 0; own[i] && primary != NODE_NONE && bit < 64; bit++)
            slots[i] |= (uint64_t)(site_plan_owner(source, i * 64 + bit) == primary) << bit;
        any |= slots[i] &= own[i];
    }
    return any != 0;
}

unsigned site_plan_shard_at(const struct site_remote *source, const struct site_address *address)
{
    if (source->kind == SITE_REDIS)
        return 0;
    for (unsigned i = 0; i < source->list.count; i++) {
        const struct listed_node *n = &source->list.nodes[i];
        struct site_address its = site_remote_address(source, i);
        if (its.port != address->port || strcmp(its.host, address->host) != 0)
            continue;
        if (n->slots > 0)
            return i;
        if (source->kind == SITE_REDIS_CLUSTER && !n->primary && (!n->failing || n->suspected))
            return node_list_find(&source->list, n->primary_id);
    }
    return NODE_NONE;
}

struct site_address site_plan_supplier(const struct site_remote *source, unsigned primary,
                                       unsigned attempt)
{
    enum { CHOICES_MAX = 8, ATTEMPTS_EACH = 3 };
    unsigned choices[CHOICES_MAX], count = 0;
    for (unsigned i = 0; source->kind == SITE_REDIS_CLUSTER && i < source->list.count; i++) {
        const struct listed_node *n = &source->list.nodes[i];
        if (!n->failing && count < CHOICES_MAX - 1 &&
            strcmp(n->primary_id, source->list.nodes[primary].id) == 0)
            choices[count++] = i;
    }
    choices[count++] = primary;
    return site_remote_address(source, choices[attempt / ATTEMPTS_EACH % count]);
}
