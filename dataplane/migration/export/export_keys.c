/* Sends the keys, one hash slot after the other. A step claims the slot, so its writers wait for
 * one time slice at most. A large value is sent afterwards, under a claim of its key alone. */
#include "export_private.h"
#include "hash_slots.h"
#include "slot_walk.h"

/* Stale keys are claimed together, so that commands between them cannot invalidate one while the
 * next is sent. */
#define STALE_BATCH_KEYS 256

/* Changes have priority, but the snapshot advances with every share of them, so that it ends even
 * if they fill the connection. */
static void window_await(struct export *x)
{
    uint64_t share_end = x->changes.sent_bytes + EXPORT_WINDOW_BYTES / 4;
    export_pace(x);
    export_changes_drain(x);
    while (!x->failed && (x->overfull || x->changes.sent_bytes < share_end) &&
           (stream_unsent_bytes(x->stream) >= EXPORT_WINDOW_BYTES || export_is_far_ahead(x))) {
        export_yield(x, false);
        export_changes_drain(x);
    }
}

/* ---- pending keys ---- */

/* Expired keys are sent too: the log has their deletion, and an lcore whose clock is behind may
 * still extend their TTL. */
static const struct entry *claimed_entry(struct ks *ks, struct claim *claim, const struct key *key)
{
    bool applying = ks->applying;
    ks_claim_enter(ks, claim, ks->now_ms);
    ks->applying = true;
    const struct entry *e = ks_get(ks, key, KS_READ_NO_TOUCH | KS_READ_NO_STATS);
    ks->applying = applying;
    ks_claim_leave(ks);
    return e;
}

/* Sends the first count pending keys. */
static void pending_send(struct export *x, uint32_t count)
{
    struct claim *claim = claim_new(count);
    const struct pending_key *k = x->pending.first;
    for (uint32_t i = 0; claim && i < count; i++, k = k->next)
        claim_add_key(claim, &k->key, false);
    if (!export_claim(x, claim))
        return;
    x->claims_keys = true;
    for (uint32_t i = 0; i < count && !x->failed; i++) {
        k = x->pending.first;
        export_select(x, k->database);
        if (k->stale)
            EXPORT_COMMAND(x, slice_str("UNLINK"), k->key.name);
        const struct entry *e = claimed_entry(x->worker->ks, claim, &k->key);
        if (e)
            export_value(x, e);
        pending_drop_first(&x->pending);
        export_between_commands(x);
    }
    x->claims_keys = false;
    export_release(x, claim);
}

/* Writes may invalidate keys as fast as they are sent again. They have to wait once as many keys
 * have been sent as were stale at first. */
static void stale_send(struct export *x)
{
    for (int64_t budget = x->pending.table.count; x->pending.first && !x->failed;) {
        uint32_t count = x->pending.table.count;
        count = count < STALE_BATCH_KEYS ? count : STALE_BATCH_KEYS;
        x->contended = budget <= 0;
        budget -= count;
        window_await(x);
        pending_send(x, count);
    }
    x->contended = false;
}

/* ---- the walk ---- */

struct step {
    struct export *export;
    uint16_t slot;  /* of the keyspace */
    bool filters;   /* it also stores other hash slots */
    bool deferring; /* a large value has been met */
};

static bool entry_visit(void *arg, const struct entry *e, uint64_t hash)
{
    struct step *step = arg;
    struct export *x = step->export;
    if (x->failed || (step->filters && key_slot(entry_key(e)) != x->slot))
        return !x->failed;
    export_select(x, x->walk_database);
    if (export_small_value(x, e))
        return !x->failed && x->out->len < x->until_len;
    const struct key key = {entry_key(e), hash, step->slot};
    if (!pending_add(&x->pending, &key, (uint16_t)x->walk_database, false))
        export_fail(x, "Out of memory on the source");
    step->deferring = true;
    return false;
}

/* Continues the walk in the current database for one time slice. */
static void walk_step(struct export *x)
{
    struct ks *ks = x->worker->ks;
    struct ks_database in = ks->databases[x->walk_database];
    struct step step = {x, ks_slot_in(in, (uint16_t)x->slot), in.mask != SLOTS - 1, false};
    struct slot_walk walk = {step.slot, x->walk_hash, entry_visit, &step};
    struct claim *claim = claim_new(1);
    if (claim)
        claim_add_slot(claim, step.slot, false);
    if (!export_claim(x, claim))
        return;
    /* A cluster node counts the keys of each hash slot, which saves walking past those of others.
     */
    bool more = !x->worker->node->cluster ||
                ks_hash_slot_count(ks->shared, x->walk_database, (uint16_t)x->slot) > 0;
    while (more) {
        more = ks_slot_walk(ks, &walk);
        if (step.deferring || export_is_late(x))
            break;
    }
    x->walk_hash = more ? walk.next_hash : 0;
    x->walk_database += !more;
    export_release(x, claim);
}

static void slot_send(struct export *x)
{
    x->walk_database = 0;
    while (x->walk_database < ks_databases(x->worker->ks->shared) && !x->failed) {
        window_await(x);
        if (x->pending.first && !x->pending.first->stale)
            pending_send(x, 1);
        else
            walk_step(x);
    }
    while (x->pending.first && !x->pending.first->stale && !x->failed) {
        window_await(x);
        pending_send(x, 1);
    }
    stale_send(x);
}

void export_keys(struct export *x)
{
    for (x->slot = 0; x->slot < SLOTS && !x->failed; x->slot++) {
        if (!export_has_slot(x, x->slot))
            continue;
        slot_send(x);
        atomic_fetch_add_explicit(&x->job->slots_done, 1, memory_order_relaxed);
    }
}
