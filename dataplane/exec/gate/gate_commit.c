/* Turns the commit offset into a bundle of the log: the newest one that ends at or before it. */
#include "aof_commit.h"
#include "aof_rewrite.h"
#include "gate_private.h"
#include "persistence_worker.h"

void gate_commit_reset(struct worker *w)
{
    struct gate *g = w->exec->gate;
    g->pending_from = g->mark_seq = 0;
    g->released_below = 0; /* pending_from may return to the same value */
    g->floor = repl_log_taken(w->repl->log);
    g->seen_merged = UINT64_MAX;
}

/* Returns the first bundle in [low, merged + 1] that may end after offset. repl_bundle_end() never
 * returns too little, so a reused cell only makes the result smaller. */
static uint64_t first_pending(const struct repl_log *l, uint64_t low, uint64_t merged,
                              uint64_t offset)
{
    if (repl_bundle_end(l, merged) <= offset)
        return merged + 1;
    uint64_t found = low, high = merged;
    if (high > low + REPL_CELLS / 2)
        low = high - REPL_CELLS / 2;
    while (low < high) {
        uint64_t middle = low + (high - low) / 2;
        if (repl_bundle_end(l, middle) <= offset)
            found = low = middle + 1;
        else
            high = middle;
    }
    return found;
}

/* The search covers only recent bundles. The mark ensures progress if a replica lags by more. */
static void commit_advance(struct gate *g, const struct repl_log *l, uint64_t merged,
                           uint64_t offset)
{
    uint64_t pending_from = g->pending_from;
    if (g->mark_seq >= pending_from && g->mark_seq > 0 && g->mark_offset <= offset)
        pending_from = g->mark_seq + 1;
    pending_from = first_pending(l, pending_from, merged, offset);
    if (pending_from > g->mark_seq || g->mark_seq == 0) {
        g->mark_seq = merged;
        g->mark_offset = repl_bundle_end(l, merged);
        if (g->mark_offset > repl_log_end(l)) /* the log has restarted since that bundle */
            g->mark_offset = repl_log_end(l);
    }
    if (pending_from > g->floor)
        g->pending_from = pending_from;
}

/* Returns false if the log does not describe this node's data, or cannot reach its replicas. */
static bool may_commit(const struct worker *w, const struct sync_policy *policy)
{
    return !sync_refuses_reads(policy->refusal) &&
           !atomic_load_explicit(&w->node->follows, memory_order_relaxed) &&
           (policy->replica_count == 0 || repl_log_on(w->repl->log));
}

/* Acknowledgements of replicas are void in a new epoch, whereas the disk keeps what it has. */
static void epoch_follow(struct worker *w, uint64_t epoch)
{
    struct gate *g = w->exec->gate;
    g->log_epoch = epoch;
    g->mark_seq = 0;
    if (w->node->cluster)
        sync_acks_follow_log(&w->node->cluster->sync_acks, epoch);
    if (g->policy.holds)
        gate_commit_reset(w);
}

/* The view changes first, because replication starts only when nodes.conf is saved. */
static bool is_primary(const struct node *node)
{
    const struct cluster_view *view = node->cluster ? cluster_view_get(node->cluster) : NULL;
    return (!view || view->primary) && !atomic_load_explicit(&node->follows, memory_order_relaxed);
}

/* DEBUG LOADAOF switches the AOF off when it has everything. */
static bool aof_misses_writes(const struct node *node)
{
    return aof_stalled_us(node) != 0 || (!aof_is_whole(node) && aof_is_on(node->persistence->aof));
}

/* A former primary still acknowledges its last writes if its disk takes them promptly. Otherwise
 * only its memory has them, which the successor's data replaces. */
static void demotion_follow(struct worker *w, uint64_t taken)
{
    struct gate *g = w->exec->gate;
    if (likely_true(is_primary(w->node))) {
        g->primary_seq = taken;
    } else if (g->primary_seq < g->pending_from) {
        g->primary_seq = 0;
    } else if (g->primary_seq != 0 && aof_misses_writes(w->node)) {
        g->primary_seq = 0;
        held_replies_each(w, gate_abandon_replied);
        gate_messages_abandon(g);
    }
}

bool gate_commit_update(struct worker *w)
{
    struct gate *g = w->exec->gate;
    const struct repl_log *l = w->repl->log;
    uint64_t epoch = repl_log_epoch(l), offset = UINT64_MAX;
    if (likely_false(epoch != g->log_epoch))
        epoch_follow(w, epoch);
    if (g->policy.holds && likely_false(!may_commit(w, &g->policy))) {
        gate_commit_reset(w);
        return false;
    }
    uint64_t taken = repl_log_taken(l);
    g->lags = taken >= g->pending_from;
    if (!g->lags)
        return false;
    uint64_t merged = repl_log_merged(l), end = repl_log_end(l);
    enum sync_commit result =
        g->policy.holds ? sync_acks_commit(&w->node->cluster->sync_acks, &g->policy, epoch, &offset)
                        : SYNC_COMMIT_KNOWN;
    if (result != SYNC_COMMIT_KNOWN)
        return result == SYNC_COMMIT_BUSY;
    /* After `merged`, so that it accounts for a gap in those bundles. If the file has the whole
     * log, it also covers the bundles from before a restart, whose offsets mean nothing now. */
    uint64_t stored = aof_committed(w->node, g->aof);
    if (g->aof != AOF_HOLD_NONE)
        demotion_follow(w, taken);
    if (stored < end && stored < offset)
        offset = stored;
    if (offset != g->seen_offset || merged != g->seen_merged)
        commit_advance(g, l, merged, offset);
    g->seen_offset = offset;
    g->seen_merged = merged;
    g->lags = taken >= g->pending_from;
    /* A bundle that another lcore merges may add no bytes, or need no acknowledgement. */
    return merged < taken && g->pending_from > merged;
}

struct gate_status gate_status_get(const struct node *node)
{
    struct gate_status status = {0};
    const struct cluster_view *view = node->cluster ? cluster_view_get(node->cluster) : NULL;
    for (unsigned i = 0; i < node->lcore_count; i++) {
        const struct held_table *t = held_table_of(node->workers[i]);
        status.held_clients += atomic_load_explicit(&t->clients, memory_order_relaxed);
        status.held_bytes += atomic_load_explicit(&t->bytes, memory_order_relaxed);
    }
    if (!view || !view->sync.holds || sync_refuses_reads(view->sync.refusal))
        return status;
    status.commit_offset = repl_log_end(node->repl_log);
    for (uint32_t i = 0; i < view->sync.replica_count; i++) {
        uint64_t offset = 0;
        (void)sync_acks_get(&node->cluster->sync_acks, view->sync.tenure, view->sync.replicas[i],
                            &offset);
        if (offset < status.commit_offset)
            status.commit_offset = offset;
    }
    return status;
}
