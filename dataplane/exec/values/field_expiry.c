#include "field_expiry.h"
#include "cut.h"
#include "due.h"
#include "metrics.h"
#include "notify.h"
#include "object_type.h"
#include "repl_feed.h"
#include "repl_log.h"
#include "shield.h"
#include "turn.h"

#define FIELDS_MAX 32 /* deleted per call */

/* ---- one hash ---- */

static void notify_event(struct worker *w, const char *event, enum notify_class class,
                         const struct key *key)
{
    if (likely_false(w->config->notify_events & class))
        notify_tell(w, event, key);
}

/* Propagates HDEL first, so that it precedes the effects of the running command in the log. */
static void propagate_hdel(struct worker *w, const struct key *key, const struct hash *h)
{
    struct slice words[2 + HASH_PASSED_BATCH] = {slice_str("HDEL"), key->name};
    struct hash_item items[HASH_PASSED_BATCH];
    struct hash_iter it;
    uint32_t count = 0;
    if (!repl_is_on(w) || !ks_is_own(w->ks))
        return;
    hash_iter_init(&it, h);
    for (; count < HASH_PASSED_BATCH && hash_iter_next_passed(&it, w->ks->now_ms, &items[count]);
         count++)
        words[2 + count] = items[count].field;
    repl_beside(w, key, words, 2 + count);
}

uint32_t fields_expire(struct worker *w, const struct key *key, const struct entry *e)
{
    struct hash *h = entry_object(e);
    int64_t now_ms = w->ks->now_ms;
    if (hash_time_first(h) >= now_ms)
        return 0;
    int64_t before = (int64_t)hash_mem_bytes(h);
    bool changed = repl_has_changed(w);
    propagate_hdel(w, key, h);
    uint32_t count = hash_delete_passed(h, now_ms);
    metric_add(expired_fields, count);
    bool empty = hash_count(h) == 0;
    if (empty) {
        ks_delete(w->ks, key);
    } else {
        ks_changed(w->ks, key, hash_encoding(h), (int64_t)hash_mem_bytes(h) - before);
        object_refit(w->ks, key, e, h);
    }
    repl_changed_beside(w, changed);
    notify_event(w, "hexpired", NOTIFY_HASH, key);
    if (empty)
        notify_event(w, "del", NOTIFY_GENERIC, key);
    return count;
}

/* ---- active expiry ---- */

/* For parts that every node removes by its own clock, such as a stream's idempotent IDs. Nothing is
 * propagated, and WATCH sees no change. Returns the number of parts deleted. */
static uint32_t local_expire(struct ks *ks, const struct key *key, const struct entry *e)
{
    const struct object_type *t = object_type(entry_type(e));
    void *object = entry_object(e);
    int64_t before = (int64_t)t->keyspace.mem_bytes(object);
    uint32_t deleted = t->expire(object, ks->now_ms, FIELDS_MAX);
    ks_resized(ks, key, (int64_t)t->keyspace.mem_bytes(object) - before);
    return deleted;
}

/* Deletes some expired parts of one value, and returns their number. */
static uint32_t value_expire(void *worker, const struct key *key)
{
    struct worker *w = worker;
    struct ks *ks = w->ks;
    if (ks_cut_lives(ks))
        ks_cut_keep(ks, key);
    struct entry *e = ks_find(ks, key, KS_READ_NO_STATS | KS_READ_NO_TOUCH);
    if (!e)
        return 0;
    if (entry_type(e) != OBJ_HASH)
        return local_expire(ks, key, e);
    return fields_expire(w, key, e);
}

static enum expired_step expired_delete_locked(struct worker *w, const struct key *key,
                                               bool claimed)
{
    if (ks_is_shielded(w->ks->shared, key))
        return EXPIRED_GONE; /* its slot is being imported, and no client reads it */
    if (!ks_deletes_expired(w->ks) || (claimed && !ks_turn_allows(w->ks, TURN_HIDDEN_KEYS, key)))
        return EXPIRED_LATER;
    const struct entry *e = ks_find(w->ks, key, KS_READ_NO_STATS | KS_READ_NO_TOUCH);
    if (!e || entry_type(e) != OBJ_HASH || !encoding_has_times(entry_encoding(e)) ||
        hash_time_first(entry_object(e)) >= w->ks->now_ms)
        return EXPIRED_GONE;
    return value_expire(w, key) > 0 ? EXPIRED_MORE : EXPIRED_LATER;
}

enum expired_step expired_delete_step(struct worker *w, const struct key *key)
{
    enum expired_step step = expired_delete_locked(w, key, ks_lock(w->ks, key->slot));
    ks_unlock(w->ks, key->slot);
    return step;
}

uint32_t field_expiry_cycle(struct worker *w, uint32_t budget)
{
    if (likely_false(ks_may_have_times(w->ks->shared)))
        repl_log_times_note(w->node->repl_log); /* before the last such fields are deleted */
    return ks_due_cycle(w->ks, budget, value_expire, w);
}
