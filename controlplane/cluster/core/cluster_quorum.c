#include "cluster_core.h"

static struct cluster_tally list_tally(const struct cluster *c, const struct sync_witnesses *list,
                                       cluster_node_test *test, const void *ctx)
{
    struct cluster_tally tally = {.all = list->count};
    for (uint32_t i = 0; i < list->count; i++) {
        const struct cluster_node *n = cluster_node_find(c, list->ids[i]);
        tally.unknown += !n;
        tally.passed += n && test(c, n, ctx);
    }
    for (uint32_t i = 0; list->count == 0 && i < c->node_count; i++) {
        if (!node_has_slots(c->nodes[i]))
            continue;
        tally.all++;
        tally.passed += test(c, c->nodes[i], ctx);
    }
    return tally;
}

bool cluster_is_majority(const struct cluster *c, const struct sync_witnesses *list,
                         cluster_node_test *test, const void *ctx)
{
    struct cluster_tally tally = list_tally(c, list, test, ctx);
    return tally.passed > tally.all / 2;
}

bool cluster_is_quorum(const struct cluster *c, cluster_node_test *test, const void *ctx)
{
    const struct voter_record *record = cluster_voters(c);
    return cluster_is_majority(c, &record->voters, test, ctx) &&
           (record->kind != VOTERS_JOINT || cluster_is_majority(c, &record->former, test, ctx));
}

static bool may_be_majority(struct cluster_tally tally)
{
    return tally.passed + tally.unknown > tally.all / 2;
}

bool cluster_may_be_quorum(const struct cluster *c, cluster_node_test *test, const void *ctx)
{
    const struct voter_record *record = cluster_voters(c);
    return may_be_majority(list_tally(c, &record->voters, test, ctx)) &&
           (record->kind != VOTERS_JOINT ||
            may_be_majority(list_tally(c, &record->former, test, ctx)));
}

struct cluster_tally cluster_voters_tally(const struct cluster *c, cluster_node_test *test,
                                          const void *ctx)
{
    return list_tally(c, &cluster_voters(c)->voters, test, ctx);
}

bool node_is_reachable(const struct cluster *c, const struct cluster_node *n, const void *ctx)
{
    return !node_has(n, BUS_NODE_FAIL | BUS_NODE_PFAIL) &&
           (!c->stalled || n->heard || n == c->self);
}

uint32_t cluster_size(const struct cluster *c)
{
    uint32_t size = 0;
    for (uint32_t i = 0; i < c->node_count; i++)
        size += node_has_slots(c->nodes[i]);
    return size;
}
