/* The standby's part of a reconciliation: it computes the digests of a slot's keys, and deletes the
 * keys that the source does not have. The slot is not live, so its keys do not change in between.
 */
#include <stdlib.h>
#include "hash_slots.h"
#include "receiver.h"
#include "slot_walk.h"
#include "transaction.h"

/* A group of slots is unreadable as a whole while it is reconciled. */
#define GROUP_SLOTS_MAX 256
#define GROUP_BYTES 16384
#define STEP_KEYS 128
/* A flush of more keys takes several transactions, so its slots are hidden until the next mark. */
#define ATOMIC_FLUSH_KEYS 4096

struct visit {
    struct receiver *receiver;
    unsigned slot, database;
    void (*each)(struct visit *v, const struct entry *e); /* [fiber] */
    struct text entries;                                  /* pointers, of one step */
    struct text digests;
    struct digest_set *only; /* NULL: all keys are deleted */
    bool commits;            /* the deletions need not wait for the mark */
};

static void bytes_add(struct text *to, const void *bytes, size_t len)
{
    if (text_grow(to, len, true))
        text_append(to, bytes, len);
}

static bool entry_collect(void *arg, const struct entry *e, uint64_t hash)
{
    struct visit *v = arg;
    if (v->database == 0 || key_slot(entry_key(e)) == v->slot)
        bytes_add(&v->entries, &e, sizeof(e));
    return true;
}

/* [fiber] Visits some keys under a claim. Returns false if they were the last ones. */
static bool visit_step(struct visit *v, struct slot_walk *walk)
{
    struct export *x = &v->receiver->link.export;
    struct claim *claim = claim_new(1);
    const struct entry *e;
    bool more;
    if (claim)
        claim_add_slot(claim, walk->slot, false);
    if (!export_claim(x, claim))
        return false;
    v->entries.len = 0;
    do
        more = ks_slot_walk(x->worker->ks, walk);
    while (more && v->entries.len < STEP_KEYS * sizeof(e) && !export_is_late(x));
    for (size_t at = 0; at < v->entries.len && !x->failed; at += sizeof(e)) {
        memcpy(&e, v->entries.data + at, sizeof(e));
        v->each(v, e);
    }
    export_release(x, claim);
    receiver_save_held(v->receiver);
    if (v->entries.failed || v->digests.failed)
        feed_out_of_memory(&v->receiver->link);
    export_pace(x);
    return more && !x->failed;
}

static void key_delete(struct visit *v, const struct entry *e)
{
    struct receiver *r = v->receiver;
    const struct slice argv[] = {slice_str("UNLINK"), entry_key(e)};
    const struct resp_command command = {.argv = argv, .argc = count_of(argv)};
    if (hash_slot_set_has(&r->owned, v->slot) &&
        (!v->only || digest_set_take(v->only, feed_key_digest(&r->link, e, v->database, true))))
        receiver_queue(r, export_command_find(&command), argv, command.argc, v->database);
}

static void key_save(struct visit *v, const struct entry *e)
{
    struct receiver *r = v->receiver;
    if (!v->only || digest_set_has(v->only, feed_key_digest(&r->link, e, v->database, true)))
        receiver_save_entry(r, e, (uint16_t)v->database, v->only != NULL);
}

static void slot_visit(struct visit *v, int64_t only_database)
{
    struct feed_link *l = &v->receiver->link;
    const struct ks *ks = l->export.worker->ks;
    for (v->database = 0; v->database < ks_databases(ks->shared); v->database++) {
        struct slot_walk walk = {ks_slot_in(ks->databases[v->database], (uint16_t)v->slot), 0,
                                 entry_collect, v};
        bool more = (only_database < 0 || only_database == v->database) &&
                    ks_hash_slot_count(ks->shared, v->database, (uint16_t)v->slot) > 0;
        while (more && !l->export.failed) {
            more = visit_step(v, &walk);
            const struct transaction *t = l->export.failed ? NULL : l->session->transaction;
            if (v->commits && t && t->count >= STEP_KEYS)
                receiver_commit(v->receiver, NULL);
        }
    }
}

void receiver_prune(struct receiver *r, unsigned slot, struct digest_set *digests)
{
    struct visit v = {.receiver = r, .slot = slot, .each = key_save, .only = digests};
    if (hash_slot_set_has(&r->save.unproved, slot)) { /* in a pass of its own, for a single sync */
        slot_visit(&v, -1);
        hash_slot_set_add(&r->save.changed, slot, slot);
    }
    v.each = key_delete;
    v.commits = true;
    slot_visit(&v, -1);
    free(v.entries.data);
}

static void slots_visit(struct visit *v, const struct hash_slot_set *slots, int64_t database)
{
    SLOTS_EACH (slot, slots) {
        v->slot = slot;
        slot_visit(v, database);
    }
}

/* [fiber] Saves and deletes the keys in those of the slots that are hidden and unproved. */
static void unproved_clear(struct receiver *r, struct hash_slot_set slots, int64_t database)
{
    struct visit v = {.receiver = r, .each = key_save};
    slots_keep(&slots, &r->hidden);
    slots_keep(&slots, &r->save.unproved);
    if (!slots_any(&slots))
        return;
    slots_visit(&v, &slots, database);
    slots_add(&r->save.changed, &slots);
    v.each = key_delete;
    v.commits = true;
    slots_visit(&v, &slots, database);
    free(v.entries.data);
    receiver_commit(r, NULL);
    if (database < 0)
        receiver_save_end(r, &slots);
}

void receiver_clear(struct receiver *r, const struct hash_slot_set *slots, int64_t database)
{
    const struct keyspace *k = r->link.export.worker->ks->shared;
    if (database >= ks_databases(k))
        return;
    unproved_clear(r, *slots, database);
    struct hash_slot_set accepted = r->live, live = r->live, filled = {0};
    uint64_t total = 0;
    slots_add(&accepted, &r->hidden);
    slots_keep(&accepted, slots);
    SLOTS_EACH (slot, &accepted) {
        uint64_t keys = database < 0 ? ks_hash_slot_total(k, (uint16_t)slot)
                                     : ks_hash_slot_count(k, (unsigned)database, (uint16_t)slot);
        if (keys > 0)
            hash_slot_set_add(&filled, slot, slot);
        total += keys;
    }
    struct visit v = {.receiver = r, .each = key_delete, .commits = total > ATOMIC_FLUSH_KEYS};
    slots_keep(&live, &filled);
    r->wrote = r->changed = slots_any(&live);
    if (v.commits)
        receiver_invalidate(r, &live, SITE_SLOT_NONE);
    slots_visit(&v, &filled, database);
    free(v.entries.data);
}

static void key_digest(struct visit *v, const struct entry *e)
{
    uint64_t digest = feed_key_digest(&v->receiver->link, e, v->database, true);
    bytes_add(&v->digests, &digest, sizeof(digest));
}

static void slot_digests(struct visit *v)
{
    uint64_t keys =
        ks_hash_slot_total(v->receiver->link.export.worker->ks->shared, (uint16_t)v->slot);
    uint64_t head = (uint64_t)v->slot << 32;
    size_t at = v->digests.len;
    if (keys == 0)
        return;
    bytes_add(&v->digests, &head, sizeof(head));
    bool clears =
        hash_slot_set_has(&v->receiver->replaced, v->slot) && receiver_is_full(v->receiver);
    if (keys <= FEED_DIGESTS_MAX && !clears)
        slot_visit(v, -1);
    head |= (v->digests.len - at) / sizeof(head) - 1;
    if (v->digests.failed)
        feed_out_of_memory(&v->receiver->link);
    else
        memcpy(v->digests.data + at, &head, sizeof(head));
}

void receiver_digests_send(struct receiver *r)
{
    struct export *x = &r->link.export;
    struct visit v = {.receiver = r, .each = key_digest};
    struct hash_slot_set group = {0}, shrunk = r->shrunk;
    slots_keep(&shrunk, &r->needed);
    const struct hash_slot_set *due = slots_any(&shrunk) ? &shrunk : &r->needed;
    /* Shrunk slots are hidden even without free memory, so a failure should affect only one. */
    unsigned count = 0, count_max = due == &shrunk && receiver_is_full(r) ? 1 : GROUP_SLOTS_MAX;
    unsigned slot = slots_next(due, r->next_slot) < SLOTS ? r->next_slot : 0;
    for (; (slot = slots_next(due, slot)) < SLOTS; slot++) {
        r->next_slot = slot + 1;
        v.slot = slot;
        slot_digests(&v);
        hash_slot_set_add(&group, slot, slot);
        if (++count == count_max || v.digests.len >= GROUP_BYTES || x->failed)
            break;
    }
    slots_remove(&r->needed, &group);
    r->groups_ahead++;
    if (!x->failed) {
        size_t before = x->stream->out.len;
        feed_message_put(&x->stream->out, &group, 1, "DIGESTS");
        request_put_word(&x->stream->out, slice_from(v.digests.data, v.digests.len));
        receiver_sent(r, before);
    }
    free(v.entries.data);
    free(v.digests.data);
}
