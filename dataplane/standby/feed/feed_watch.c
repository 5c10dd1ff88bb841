/* What a node does for feeds even while it has none: it follows the slots that leave its shard, and
 * seals its slots for a switchover. While it has outgoing feeds, it also stamps its log. */
#include "aof_commit.h"
#include "barrier.h"
#include "cluster_view.h"
#include "feed_link.h"
#include "pause.h"
#include "rdb_save.h"
#include "repl_log.h"
#include "reserve.h"
#include "site_record_log.h"

#define STAMP_PERIOD_US 500000
#define STAMP_GAP_US 1100000       /* above the period even with hz 1 */
#define STAMP_DISK_WAIT_US 2000000 /* a disk that is slower exceeds the bound of an AOF anyway */

struct feed_watch {
    uint64_t view_version, log_restarts, stamp_due_us;
    struct hash_slot_set here;
    struct hash_slot_set unlogged; /* they have returned, and the log lacks their move */
    bool seals;                    /* a write barrier has been requested */
    /* Other lcores read these, under the mutex of the slot table, which also covers `here`. */
    struct hash_slot_set left; /* slots that have left since the log began */
    uint64_t returned_offset;  /* of the log, when the last of them returned */
    /* The last stamp, and the first one after a gap. Any lcore stores stamped_us last, with
     * release, so a sender that sees the gap closed also sees the stamp that its output must wait
     * for. */
    _Atomic(uint64_t) stamped_us, first_us, first_offset;
};

static struct feed_watch *watch_of(const struct node *node)
{
    return atomic_load_explicit(&node->persistence->feed_watch, memory_order_acquire);
}

/* ---- slots that leave ---- */

/* The watch misses a short migration, and those of an earlier primary or process. A feed can resume
 * only in the last two histories, which share their offsets. */
static bool has_logged_move(struct node *node, unsigned slot, uint64_t offset)
{
    const struct repl_view *repl = repl_view_get(&node->repl);
    struct site_position move;
    return site_slot_move_get(&node->persistence->site, slot, &move) &&
           offset <= move.source.offset &&
           (strcmp(move.source.id, repl->replid) == 0 ||
            strcmp(move.source.id, repl->replid2) == 0);
}

bool feed_slot_stayed(struct node *node, unsigned slot, uint64_t offset)
{
    const struct feed_watch *watch = watch_of(node);
    pthread_mutex_lock(&node->persistence->site.lock);
    bool stayed = !watch || !hash_slot_set_has(&watch->left, slot) ||
                  (hash_slot_set_has(&watch->here, slot) && offset >= watch->returned_offset);
    pthread_mutex_unlock(&node->persistence->site.lock);
    return stayed && !has_logged_move(node, slot, offset);
}

static void view_follow(struct worker *w, struct feed_watch *watch, const struct cluster_view *view)
{
    uint64_t restarts = repl_log_restarts(w->node->repl_log);
    if (view->version == watch->view_version && restarts == watch->log_restarts)
        return;
    struct hash_slot_set here = slots_at_rest(view), gone = watch->here, returned = here;
    slots_remove(&gone, &here);
    slots_remove(&returned, &watch->here);
    slots_keep(&returned, &watch->left);
    pthread_mutex_lock(&feed_table(w)->lock);
    if (restarts != watch->log_restarts)
        watch->left = (struct hash_slot_set){0};
    slots_add(&watch->left, &gone);
    if (slots_any(&returned))
        watch->returned_offset = repl_log_end(w->node->repl_log);
    watch->here = here;
    pthread_mutex_unlock(&feed_table(w)->lock);
    slots_add(&watch->unlogged, &returned);
    watch->view_version = view->version;
    watch->log_restarts = restarts;
}

/* The arrival is only in nodes.conf, which a replica that joins later does not get. */
static void returns_log(struct worker *w, struct feed_watch *watch)
{
    if (slots_any(&watch->unlogged) && (!feed_node_leads(w) || site_move_try(w, &watch->unlogged)))
        watch->unlogged = (struct hash_slot_set){0};
}

/* A slot that returns has other data than its position describes. An import brings its own. */
static void foreign_forget(struct worker *w, const struct feed_watch *watch,
                           const struct cluster_view *view)
{
    uint64_t epoch = atomic_load_explicit(&feed_table(w)->epoch, memory_order_relaxed);
    struct hash_slot_set foreign = {0}, incoming;
    struct site_position position;
    for (unsigned first = 0, last; first < SLOTS; first = last + 1) {
        last = site_slots_get(feed_table(w), first, &position);
        if (position.epoch == epoch)
            hash_slot_set_add(&foreign, first, last);
    }
    slots_remove(&foreign, &watch->here);
    memcpy(incoming.words, view->incoming, sizeof(incoming.words));
    slots_remove(&foreign, &incoming);
    if (epoch != 0 && slots_any(&foreign))
        (void)site_record_try(w, &(struct site_position){.state = SITE_SLOT_NONE}, &foreign);
}

/* ---- sealing ---- */

uint64_t feed_seal_of(struct site_slots *table, const struct hash_slot_set *slots,
                      uint64_t generation)
{
    struct site_position p;
    uint64_t seal = 0;
    SLOTS_EACH (slot, slots) {
        slot = site_slots_get(table, slot, &p);
        if (p.state != SITE_SLOT_SEALED || p.final_generation != generation ||
            (seal != 0 && p.seal != seal))
            return 0;
        seal = p.seal;
    }
    return seal;
}

/* Returns the generation for which the slots must be sealed, or 0. A promoted replica may not know
 * yet that its shard already follows the other site. */
static uint64_t seal_due(const struct worker *w, const struct hash_slot_set *slots)
{
    struct site_slots *table = feed_table(w);
    struct site_position p;
    uint64_t generation = atomic_load_explicit(&table->sealing, memory_order_acquire);
    /* A standby that is ahead of the final snapshot would take the restart for a loss. */
    if (generation == SITE_SUPERSEDED || rdb_last_save_runs(w->node))
        return 0;
    if (generation == 0 || !feed_node_leads(w) || pause_now(w) != PAUSE_NONE || !slots_any(slots))
        return 0;
    SLOTS_EACH (slot, slots) {
        slot = site_slots_get(table, slot, &p);
        if (p.state == SITE_SLOT_FOLLOWS || p.state == SITE_SLOT_STALE)
            return 0;
    }
    return feed_seal_of(table, slots, generation) == 0 ? generation : 0;
}

static void seal_in_barrier(void *worker, uint64_t log_end)
{
    struct worker *w = worker;
    struct feed_watch *watch = watch_of(w->node);
    struct site_position p = {.state = SITE_SLOT_SEALED,
                              .epoch =
                                  atomic_load_explicit(&feed_table(w)->epoch, memory_order_relaxed),
                              .time_ms = w->now_ms,
                              .final_generation = seal_due(w, &watch->here),
                              .seal = rng_next(&w->rng) >> 1 | 1};
    watch->seals = false;
    /* With a claim ahead, a blocked client has yet to take its element. */
    if (p.epoch != 0 && p.final_generation != 0 && !ks_claims_ahead(w->ks))
        site_record_log(w, &p, &watch->here);
}

/* ---- stamps ---- */

static bool stamps_are_read(const struct worker *w)
{
    return aof_is_on(w->node->persistence->aof) || repl_replicas_count(&w->node->repl) > 0;
}

bool feed_stamp_is_overdue(const struct worker *w)
{
    const struct feed_watch *watch = watch_of(w->node);
    return watch && stamps_are_read(w) &&
           w->now_us >
               atomic_load_explicit(&watch->stamped_us, memory_order_acquire) + STAMP_GAP_US;
}

bool feed_stamp_awaits_disk(const struct worker *w)
{
    const struct feed_watch *watch = watch_of(w->node);
    if (!watch || w->now_us > atomic_load_explicit(&watch->first_us, memory_order_relaxed) +
                                  STAMP_DISK_WAIT_US)
        return false;
    enum aof_hold level = config_appendfsync() == AOF_SYNC_NO ? AOF_HOLD_WRITTEN : AOF_HOLD_SYNCED;
    return aof_committed(w->node, level) <=
           atomic_load_explicit(&watch->first_offset, memory_order_relaxed);
}

bool feed_log_stamp(struct worker *w)
{
    struct feed_watch *watch = watch_of(w->node);
    uint64_t offset = repl_log_end(w->node->repl_log);
    if (!watch || !stamps_are_read(w) || !feed_node_leads(w) || rdb_last_save_runs(w->node) ||
        !site_stamp_try(w))
        return false;
    if (feed_stamp_is_overdue(w)) {
        atomic_store_explicit(&watch->first_offset, offset, memory_order_relaxed);
        atomic_store_explicit(&watch->first_us, w->now_us, memory_order_relaxed);
    }
    atomic_store_explicit(&watch->stamped_us, w->now_us, memory_order_release);
    return true;
}

/* An idle log needs stamps too: a crash may lose the first write after a pause, and its stamp. */
static void stamps_continue(struct worker *w, struct feed_watch *watch)
{
    bool sends = atomic_load_explicit(&feed_table(w)->senders, memory_order_relaxed) > 0;
    if (sends && w->now_us >= watch->stamp_due_us && feed_log_stamp(w))
        watch->stamp_due_us = w->now_us + STAMP_PERIOD_US;
}

void feeds_watch(struct worker *w)
{
    const struct cluster_view *view = w->node->cluster ? cluster_view_get(w->node->cluster) : NULL;
    if (!view || w->id != 0)
        return;
    struct feed_watch *watch = watch_of(w->node);
    if (!watch) {
        watch = must_calloc(1, sizeof(*watch));
        watch->view_version = view->version - 1;
        atomic_store_explicit(&w->node->persistence->feed_watch, watch, memory_order_release);
    }
    view_follow(w, watch, view);
    returns_log(w, watch);
    stamps_continue(w, watch);
    if (atomic_load_explicit(&feed_table(w)->epoch, memory_order_relaxed) == 0 || !view->primary ||
        !feed_node_leads(w))
        return;
    foreign_forget(w, watch, view);
    if (!watch->seals && seal_due(w, &watch->here) != 0) {
        watch->seals = true;
        write_barrier(w, seal_in_barrier, w);
    }
}
