#include "follower_guard.h"
#include <inttypes.h>
#include "cluster_view.h"
#include "hash_slots.h"
#include "persistence_worker.h"

/* ---- a primary that states no history, such as Redis ---- */

constexpr uint64_t LOST_BELOW_ONE_IN = 10;
constexpr uint64_t LIVE_SAMPLE_KEYS = 2000;
constexpr unsigned LIVE_SAMPLE_BUCKETS = 64; /* of each slot */

struct live_sample {
    int64_t now_ms;
    uint64_t seen, live;
};

static void live_sample_add(void *arg, const struct entry *e)
{
    struct live_sample *sample = arg;
    int64_t expiry_ms = entry_expiry_ms(e);
    sample->seen++;
    sample->live += expiry_ms == EXPIRY_NONE || expiry_ms >= sample->now_ms;
}

/* Estimates how many keys have not expired. A replica never deletes expired keys by itself, so
 * after a long outage most of its keys may be gone on the primary for a good reason. */
static uint64_t live_keys(struct ks *ks)
{
    struct live_sample sample = {.now_ms = ks->now_ms};
    uint64_t keys = ks_count(ks->shared), lasting = keys - ks_expiring_count(ks->shared);
    ks->applying = true; /* the scan includes expired keys */
    for (uint32_t slot = 0; slot < ks_slots(ks->shared) && sample.seen < LIVE_SAMPLE_KEYS; slot++)
        ks_scan_slot(ks, (uint16_t)slot, 0, LIVE_SAMPLE_BUCKETS, live_sample_add, &sample);
    ks->applying = false;
    uint64_t estimate = sample.seen > 0 ? keys * sample.live / sample.seen : 0;
    return estimate > lasting ? estimate : lasting;
}

/* Counts the keys in slots of other shards. The primary deletes them after a slot migration has
 * succeeded or failed, so their absence is no sign of data loss. */
static uint64_t foreign_keys(const struct worker *w)
{
    const struct cluster_view *view =
        w->node->cluster ? cluster_view_get(w->node->cluster) : nullptr;
    uint64_t keys = 0;
    for (unsigned slot = 0; view && slot < SLOTS; slot++) {
        unsigned owner = cluster_view_entry(view, slot) & CLUSTER_VIEW_OWNER;
        if (owner != CLUSTER_VIEW_NONE && owner != view->self_primary &&
            !bus_slot_get(view->incoming, slot))
            keys += ks_hash_slot_total(w->ks->shared, (uint16_t)slot);
    }
    return keys;
}

/* Such a primary restarts its offsets when it starts without an RDB file. */
static bool seems_emptied(const struct follower *f, uint64_t keys)
{
    const struct copy_history *own = &f->link->history;
    uint64_t offset = 0;
    for (unsigned i = 0; i < own->count; i++)
        offset = own->branches[i].end > offset ? own->branches[i].end : offset;
    return (offset == 0 || f->link->offset < offset) &&
           keys * LOST_BELOW_ONE_IN + foreign_keys(f->worker) < live_keys(f->worker->ks);
}

/* ---- the decision ---- */

/* Returns true after it has failed the link. */
static bool refuses(struct follower *f, enum history_relation relation,
                    const struct copy_history *other, uint64_t keys)
{
    const struct copy_history *own = &f->link->history;
    if (!f->link->cautious || history_is_overruled(own, other))
        return false;
    /* An operator has made this primary a replica, unless its file may predate a promotion. */
    bool was_demoted = own->is_primary && !history_is_overruled(&(struct copy_history){0}, own);
    if (relation == HISTORY_UNKNOWN ? !seems_emptied(f, keys) : was_demoted)
        return false;
    if (relation == HISTORY_AHEAD && !other->is_primary &&
        strcmp(own->branches[0].id, other->branches[0].id) == 0) {
        follower_fail(f, FOLLOWER_GOES_ON, "the primary is a replica that has yet to catch up");
        return true;
    }
    static const char *const findings[] = {
        [HISTORY_AHEAD] = "its copy is older than this replica's",
        [HISTORY_DIVERGED] = "its copy lacks writes of this replica's, and has others",
        [HISTORY_UNKNOWN] = "its copy is nearly empty"};
    follower_fail(f, FOLLOWER_STUCK,
                  "the primary may have lost its data: %s (%" PRIu64 " keys there, %" PRIu64
                  " here)",
                  findings[relation], keys, ks_count(f->worker->ks->shared));
    return true;
}

static bool has_data(const struct follower *f)
{
    return ks_count(f->worker->ks->shared) > 0 || f->worker->node->persistence->functions.first;
}

/* A replica that has changed shards has only a spare copy of its former one. */
static bool may_lose_acknowledged(const struct primary_link *link, const struct copy_history *other)
{
    const struct copy_history *own = &link->history;
    if (history_lacks_only_unacknowledged(own, other))
        return false;
    return !link->is_synchronous || own->is_primary || history_is_related(own, other);
}

enum guard_verdict follower_guard(struct follower *f, const struct rdb_load_info *payload)
{
    struct primary_link *link = f->link;
    struct copy_history other = payload->history;
    history_end_at(&other, link->replid, link->offset);
    enum history_relation relation = history_compare(&link->history, &other);
    bool is_contained = relation == HISTORY_SAME || relation == HISTORY_BEHIND;
    /* Deletions are writes too, if the payload would undo them. */
    bool is_at_stake =
        has_data(f) || (payload->keys > 0 && history_is_related(&link->history, &other));
    bool may_lose = !is_contained && is_at_stake;
    bool keeps = may_lose && has_data(f) && link->discarded_file[0] != '\0' &&
                 may_lose_acknowledged(link, &other);
    if (may_lose && refuses(f, relation, &other, payload->keys))
        return GUARD_REFUSED;
    other.is_primary = false;
    if (may_lose && !link->tolerates_loss) /* this node's own replicas then follow it */
        history_order(&other, f->worker->now_ms);
    link->history = other;
    return keeps ? GUARD_KEEP_FIRST : GUARD_REPLACE;
}
