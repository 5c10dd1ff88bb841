#include "voters_status.h"
#include "sync.h"

static const char *state_name(const struct cluster *c)
{
    if (!cluster_voters_explicit(c))
        return "implicit";
    if (cluster_voters(c)->kind == VOTERS_JOINT)
        return "joint";
    if (cluster_voters_forced(c))
        return "forced";
    return sync_witnesses_lagging(c) ? "moving-witnesses" : "stable";
}

static bool has_quorum(const struct cluster *c)
{
    return cluster_is_quorum(c, node_is_reachable, NULL);
}

static const char *reason(const struct cluster *c)
{
    const struct voter_record *record = cluster_voters(c);
    if (!cluster_voters_explicit(c) && c->self->arbiter)
        return "this arbiter does not vote until CLUSTER VOTERS SET lists it";
    if (!cluster_voters_explicit(c))
        return has_quorum(c) ? "" : "no majority of the primaries with slots is reachable";
    if (!has_quorum(c) && c->self->arbiter)
        return ARBITER_ALONE;
    if (!has_quorum(c))
        return "a majority of the voters is unreachable, so this node does not "
               "serve. " QUORUM_REMEDY;
    if (record->kind == VOTERS_JOINT)
        return voter_record_uses_implicit(record)
                   ? "the change waits for every known node. Start or forget those that are down"
                   : "the change waits for majorities of the old and the new voters";
    if (record->kind == VOTERS_FORCED && sync_witnesses_lagging(c))
        return "a synchronous shard has not resumed yet. If its surviving nodes are all outside "
               "the in-sync set, run CLUSTER SYNC ACCEPT-LOSS on the one with the best data";
    if (record->kind == VOTERS_FORCED)
        return "CLUSTER VOTERS ACCEPT-LOSS has removed voters. Run CLUSTER VOTERS SET when the "
               "lost nodes are back or replaced";
    if (sync_witnesses_lagging(c))
        return "a synchronous shard still has the old voters as witnesses. Keep them running";
    return cluster_voters_fragile(c) ? VOTERS_FRAGILE : "";
}

static void ids_print(struct text *text, const char *field, const struct sync_witnesses *list)
{
    text_try_printf(text, "%s:%s", field, list->count == 0 ? "implicit" : "");
    for (uint32_t i = 0; i < list->count; i++)
        text_try_printf(text, "%s%s", i > 0 ? "," : "", list->ids[i]);
    text_try_printf(text, "\r\n");
}

/* CLUSTER SHARDS has the zones of all other nodes. */
static void arbiter_zones_print(const struct cluster *c, struct text *text)
{
    unsigned count = 0;
    text_try_printf(text, "cluster_arbiter_zones:");
    for (uint32_t i = 0; i < c->node_count && count < VOTERS_MAX; i++) {
        const struct cluster_node *n = c->nodes[i];
        const char *zone = node_announced(n)->zone;
        if (n->arbiter && zone[0])
            text_try_printf(text, "%s%s=%s", count++ > 0 ? "," : "", n->id, zone);
    }
    text_try_printf(text, "\r\n");
}

void voters_print_info(const struct cluster *c, struct text *text)
{
    if (!cluster_voters_explicit(c) && !c->self->arbiter)
        return;
    struct cluster_tally tally = cluster_voters_tally(c, node_is_reachable, NULL);
    text_try_printf(text,
                    "cluster_voters_state:%s\r\n"
                    "cluster_voters:%u\r\n"
                    "cluster_voters_reachable:%u\r\n"
                    "cluster_voters_quorum:%d\r\n"
                    "cluster_voters_reason:%s\r\n"
                    "cluster_my_voter:%d\r\n"
                    "cluster_my_arbiter:%d\r\n",
                    state_name(c), tally.all, tally.passed, has_quorum(c), reason(c),
                    node_votes(c, c->self), c->self->arbiter);
    const struct voter_record *record = cluster_voters(c);
    ids_print(text, "cluster_voters_ids", &record->voters);
    if (record->kind == VOTERS_JOINT)
        ids_print(text, "cluster_voters_former_ids", &record->former);
    arbiter_zones_print(c, text);
}

static void nodes_reply(const struct cluster *c, struct cluster_reply *r, cluster_node_test *test)
{
    size_t count = 0;
    for (uint32_t i = 0; i < c->node_count; i++)
        count += test(c, c->nodes[i], NULL);
    cluster_reply_array(r, count);
    for (uint32_t i = 0; i < c->node_count; i++)
        if (test(c, c->nodes[i], NULL))
            cluster_reply_word(r, c->nodes[i]->id);
}

static bool has_slots(const struct cluster *c, const struct cluster_node *n, const void *ctx)
{
    return node_has_slots(n);
}

static bool is_arbiter(const struct cluster *c, const struct cluster_node *n, const void *ctx)
{
    return n->arbiter;
}

static bool is_reachable_voter(const struct cluster *c, const struct cluster_node *n,
                               const void *ctx)
{
    return node_votes(c, n) && node_is_reachable(c, n, ctx);
}

static void list_reply(const struct cluster *c, struct cluster_reply *r,
                       const struct sync_witnesses *list)
{
    if (list->count == 0) {
        nodes_reply(c, r, has_slots);
        return;
    }
    cluster_reply_array(r, list->count);
    for (uint32_t i = 0; i < list->count; i++)
        cluster_reply_word(r, list->ids[i]);
}

void cluster_reply_voters(const struct cluster *c, struct cluster_reply *r)
{
    const struct voter_record *record = cluster_voters(c);
    cluster_reply_map(r, 7);
    cluster_reply_word(r, "state");
    cluster_reply_word(r, state_name(c));
    cluster_reply_word(r, "voters");
    list_reply(c, r, &record->voters);
    cluster_reply_word(r, "former");
    if (record->kind == VOTERS_JOINT)
        list_reply(c, r, &record->former);
    else
        cluster_reply_array(r, 0);
    cluster_reply_word(r, "arbiters");
    nodes_reply(c, r, is_arbiter);
    cluster_reply_word(r, "reachable");
    nodes_reply(c, r, is_reachable_voter);
    cluster_reply_word(r, "quorum");
    cluster_reply_integer(r, has_quorum(c));
    cluster_reply_word(r, "reason");
    cluster_reply_word(r, reason(c));
}
