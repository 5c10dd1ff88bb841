/* CLUSTER VOTERS: checks the operator's request before voters_change.h carries it out. */
#include <stdlib.h>
#include "cluster_admin.h"
#include "sync.h"
#include "voters_change.h"
#include "voters_loss.h"
#include "voters_status.h"

#define REFUSE(...) (cluster_admin_error(c, admin, __VA_ARGS__), false)

static bool answers(const struct cluster *c, const struct cluster_node *n, const void *ctx)
{
    return n == c->self || (node_is_reachable(c, n, ctx) && n->voters.able && node_has_answered(n));
}

static int id_compare(const void *a, const void *b)
{
    return strcmp(a, b);
}

/* This and the next functions return false after an error reply. */
static bool list_parse(struct cluster *c, const struct cluster_admin *admin,
                       struct sync_witnesses *list)
{
    if (admin->argc - 2 > VOTERS_MAX)
        return REFUSE("At most %d nodes can be voters", VOTERS_MAX);
    for (uint32_t arg = 2; arg < admin->argc; arg++) {
        const struct cluster_node *n = admin_node(c, admin, arg);
        if (!n)
            return false;
        if (node_has(n, BUS_NODE_HANDSHAKE))
            return REFUSE("Unknown node %s", n->id);
        if (sync_witnesses_has(list, n->id))
            return REFUSE("Node %s is listed twice", n->id);
        memcpy(list->ids[list->count++], n->id, sizeof(n->id));
    }
    qsort(list->ids, list->count, sizeof(list->ids[0]), id_compare);
    return true;
}

static bool nodes_check(struct cluster *c, const struct cluster_admin *admin,
                        const struct sync_witnesses *wanted)
{
    bool needs_all = wanted->count == 0 || voter_record_uses_implicit(cluster_voters(c));
    for (uint32_t i = 0; needs_all && i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        if (n != c->self && (n->sync.able || n->sync.unable) && !n->voters.able)
            return REFUSE("Node %s does not support explicit voters: it runs Redis or Valkey. "
                          "Replace or remove it",
                          n->id);
    }
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        if (node_has(n, BUS_NODE_HANDSHAKE) || answers(c, n, NULL))
            continue;
        if (needs_all)
            return REFUSE("Node %s is unreachable, and a change from or to the implicit voters "
                          "needs every node. Try again, or remove it with CLUSTER FORGET",
                          n->id);
        if (sync_witnesses_has(wanted, n->id) && !node_is_listed(c, n))
            return REFUSE("Node %s is unreachable, so it cannot become a voter", n->id);
    }
    if (!needs_all && !cluster_is_quorum(c, answers, NULL))
        return REFUSE("A majority of the voters is unreachable. " QUORUM_REMEDY);
    if (!needs_all && !cluster_is_majority(c, wanted, answers, NULL))
        return REFUSE("A majority of the voters is unreachable in the new set");
    return true;
}

static bool change_check(struct cluster *c, const struct cluster_admin *admin,
                         const struct sync_witnesses *wanted)
{
    if (c->voters.command.until_us != 0)
        return REFUSE("Another change of the voters is in progress on this node");
    if (!nodes_check(c, admin, wanted))
        return false;
    /* Only while the set is forced can a shard replace witnesses that are lost. */
    const struct sync_record *lagging = cluster_voters_forced(c) ? sync_witnesses_lagging(c) : NULL;
    if (lagging && sync_shard_works(c, lagging->shard) &&
        !(sync_witnesses_have_majority(c, &lagging->witnesses) &&
          sync_witnesses_have_majority(c, &lagging->former)))
        return REFUSE("Shard %s has not replaced its lost witnesses yet. Try again, or check "
                      "CLUSTER SYNC STATUS on its nodes",
                      lagging->shard);
    if (wanted->count == 0 && cluster_size(c) < SYNC_VOTERS_LEAST && sync_is_used(c))
        return REFUSE("Synchronous replication needs explicit voters while fewer than %d primaries "
                      "have slots. Set sync-replication auto first",
                      SYNC_VOTERS_LEAST);
    return true;
}

static void change(struct cluster *c, const struct cluster_admin *admin)
{
    struct sync_witnesses wanted = {0};
    if (admin->argc == 2 && !cluster_voters_explicit(c) && c->voters.command.until_us == 0 &&
        cluster_voters(c)->stamp == 0)
        cluster_admin_ok(c, admin);
    else if (list_parse(c, admin, &wanted) && change_check(c, admin, &wanted))
        voters_change_begin(c, admin, &wanted);
}

void admin_voters(struct cluster *c, const struct cluster_admin *admin)
{
    if (admin->argc == 1) {
        struct cluster_reply r = {.resp3 = admin->resp3};
        cluster_reply_voters(c, &r);
        cluster_reply_send(c, admin, &r);
    } else if (slice_equal_word(admin->argv[1], admin->argc > 2 ? "set" : "implicit")) {
        change(c, admin);
    } else if (slice_equal_word(admin->argv[1], "accept-loss") &&
               (admin->argc == 2 ||
                (admin->argc == 3 && slice_equal_word(admin->argv[2], "empty")))) {
        voters_loss_begin(c, admin, admin->argc == 3);
    } else {
        admin_syntax_error(c, admin);
    }
}
