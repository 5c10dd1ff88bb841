#include "field_expiry.h"
#include <stdlib.h>
#include "claim.h"
#include "cut.h"
#include "exec_worker.h"
#include "metrics.h"
#include "notify.h"
#include "object_type.h"
#include "repl_feed.h"
#include "repl_log.h"
#include "shield.h"

#define FIELDS_MAX 32     /* deleted per call */
#define HASHES_MAX 32     /* processed per lock acquisition */
#define STEPS_PER_FIELD 2 /* budget cost of one deletion */
#define RETRY_MS 100      /* retry delay if the hash is claimed or this node may not delete now */

struct field_expiry {
    struct ks_due_walk walk;
    bool in_slot;
    uint64_t cursor; /* in walk.slot */
    int64_t next_ms; /* earliest expiry in the buckets already scanned */
};

struct field_expiry *field_expiry_new(void)
{
    return calloc(1, sizeof(struct field_expiry));
}

void field_expiry_free(struct field_expiry *e)
{
    free(e);
}

/* ---- one hash ---- */

static void notify_event(struct worker *w, const char *event, enum notify_class class,
                         const struct key *key)
{
    if (likely_false(w->config->notify_events & class))
        notify_tell(w, event, key);
}

/* Propagates HDEL first, so that it precedes the effects of the running command in the log. */
static void propagate_hdel(struct worker *w, const struct key *key, const struct hash *h,
                           uint32_t count)
{
    struct slice words[2 + FIELDS_MAX] = {slice_str("HDEL"), key->name};
    struct zset_item items[FIELDS_MAX];
    struct zset_iter it;
    if (!repl_is_on(w) || !ks_is_own(w->ks))
        return;
    zset_iter_init(&it, hash_ttl(h), 0, false);
    for (uint32_t i = 0; i < count && zset_iter_next(&it, &items[i]); i++)
        words[2 + i] = items[i].member;
    repl_beside(w, key, words, 2 + count);
}

uint32_t fields_expire(struct worker *w, const struct key *key, struct hash *h)
{
    uint64_t passed = hash_passed(h, w->ks->now_ms);
    uint32_t count = passed < FIELDS_MAX ? (uint32_t)passed : FIELDS_MAX;
    if (count == 0)
        return 0;
    int64_t before = (int64_t)hash_mem_bytes(h);
    bool changed = repl_has_changed(w);
    propagate_hdel(w, key, h, count);
    hash_delete_first(h, count);
    metric_add(expired_fields, count);
    bool empty = hash_count(h) == 0;
    if (empty)
        ks_delete(w->ks, key);
    else
        ks_changed(w->ks, key, hash_encoding(h), (int64_t)hash_mem_bytes(h) - before);
    repl_changed_beside(w, changed);
    notify_event(w, "hexpired", NOTIFY_HASH, key);
    if (empty)
        notify_event(w, "del", NOTIFY_GENERIC, key);
    return count;
}

/* ---- active expiry ---- */

/* The hashes of one bucket that have expired fields, and the streams with expired idempotent IDs.
 */
struct due_hashes {
    struct ks *ks;
    struct key keys[HASHES_MAX];
    unsigned count;
    uint16_t slot;
    bool claimed; /* some key of the slot may be claimed */
    int64_t now_ms;
    int64_t next_ms; /* earliest expiry of the other hashes */
};

static void next_lower(int64_t *next_ms, int64_t when_ms)
{
    if (when_ms < *next_ms)
        *next_ms = when_ms;
}

static void entry_check(void *arg, const struct entry *e)
{
    struct due_hashes *due = arg;
    if (likely_true(!encoding_has_times(entry_encoding(e))))
        return;
    struct slice name = entry_key(e);
    struct key key = {name, key_hash(name), due->slot};
    if (due->claimed && !ks_claim_allows(due->ks, &key, true)) {
        next_lower(&due->next_ms, due->now_ms + RETRY_MS);
        return;
    }
    bool is_hash = entry_type(e) == OBJ_HASH;
    int64_t first_ms = object_type(entry_type(e))->keyspace.due_ms(entry_object(e));
    if (is_hash && first_ms < due->now_ms &&
        (!ks_deletes_expired(due->ks) || ks_is_shielded(due->ks->shared, &key)))
        first_ms = due->now_ms + RETRY_MS;
    if (first_ms < due->now_ms && due->count < HASHES_MAX)
        due->keys[due->count++] = key;
    else
        next_lower(&due->next_ms, first_ms);
}

/* For parts that every node removes by its own clock, such as a stream's idempotent IDs. Nothing is
 * propagated, and WATCH sees no change. Returns the time at which the value is due again. */
static int64_t local_expire(struct ks *ks, const struct key *key, const struct entry *e,
                            uint32_t *deleted)
{
    const struct object_type *t = object_type(entry_type(e));
    void *object = entry_object(e);
    int64_t before = (int64_t)t->keyspace.mem_bytes(object);
    *deleted += t->expire(object, ks->now_ms, FIELDS_MAX);
    ks_resized(ks, key, (int64_t)t->keyspace.mem_bytes(object) - before);
    return t->keyspace.due_ms(object);
}

/* Deletes expired parts of one value. Returns the time at which it is due again, or INT64_MAX. */
static int64_t value_expire(struct worker *w, const struct key *key, uint32_t *deleted)
{
    struct ks *ks = w->ks;
    if (ks_cut_lives(ks))
        ks_cut_keep(ks, key);
    struct entry *e = ks_find(ks, key, KS_READ_NO_STATS | KS_READ_NO_TOUCH);
    if (!e)
        return INT64_MAX;
    if (entry_type(e) != OBJ_HASH)
        return local_expire(ks, key, e, deleted);
    struct hash *h = entry_object(e);
    size_t left = hash_count(h);
    uint32_t count = fields_expire(w, key, h);
    *deleted += count;
    return count == left ? INT64_MAX : hash_time_first(h);
}

static enum expired_step expired_delete_locked(struct worker *w, const struct key *key,
                                               bool claimed)
{
    uint32_t deleted = 0;
    if (ks_is_shielded(w->ks->shared, key))
        return EXPIRED_GONE; /* its slot is being imported, and no client reads it */
    if (!ks_deletes_expired(w->ks) || (claimed && !ks_claim_allows(w->ks, key, true)))
        return EXPIRED_LATER;
    const struct entry *e = ks_find(w->ks, key, KS_READ_NO_STATS | KS_READ_NO_TOUCH);
    if (!e || entry_type(e) != OBJ_HASH || !encoding_has_times(entry_encoding(e)) ||
        hash_time_first(entry_object(e)) >= w->ks->now_ms)
        return EXPIRED_GONE;
    (void)value_expire(w, key, &deleted);
    return deleted > 0 ? EXPIRED_MORE : EXPIRED_LATER;
}

enum expired_step expired_delete_step(struct worker *w, const struct key *key)
{
    enum expired_step step = expired_delete_locked(w, key, ks_lock(w->ks, key->slot));
    ks_unlock(w->ks, key->slot);
    return step;
}

/* Processes one bucket under the slot lock and returns the number of fields deleted. The node's
 * role is also checked under the lock, so the write barrier of a role change has either ended or
 * not begun. The cursor does not advance while a hash has more expired fields, because a full pass
 * over the slot may visit thousands of other keys. */
static uint32_t slot_step(struct worker *w, struct field_expiry *x)
{
    uint32_t deleted = 0;
    struct due_hashes due = {
        .ks = w->ks, .slot = (uint16_t)x->walk.slot, .now_ms = w->ks->now_ms, .next_ms = INT64_MAX};
    due.claimed = ks_lock(w->ks, due.slot);
    uint64_t next = ks_scan_slot(w->ks, due.slot, x->cursor, 1, entry_check, &due);
    for (unsigned i = 0; i < due.count; i++)
        next_lower(&due.next_ms, value_expire(w, &due.keys[i], &deleted));
    if (due.next_ms >= due.now_ms) {
        next_lower(&x->next_ms, due.next_ms);
        x->cursor = next;
        x->in_slot = next != 0;
    }
    if (!x->in_slot)
        ks_due_note(w->ks, due.slot, x->next_ms);
    ks_unlock(w->ks, due.slot);
    return deleted;
}

uint32_t field_expiry_cycle(struct worker *w, uint32_t budget)
{
    struct field_expiry *x = w->exec->field_expiry;
    uint32_t deleted = 0, steps = 0;
    if (likely_false(ks_may_have_times(w->ks->shared)))
        repl_log_times_note(w->node->repl_log); /* before the last such fields are deleted */
    while (steps < budget) {
        if (!x->in_slot) {
            if (!ks_due_next(w->ks, &x->walk))
                break;
            x->in_slot = true;
            x->cursor = 0;
            x->next_ms = INT64_MAX;
        }
        uint32_t count = slot_step(w, x);
        deleted += count;
        steps += 1 + count * STEPS_PER_FIELD;
    }
    return deleted;
}
