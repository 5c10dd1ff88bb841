/* Sends the keys, one hash slot after the other. A step claims the slot, so its writers wait for
 * one time slice at most. A large value is sent afterwards, from a frozen view, without a claim. */
#include "export_private.h"
#include "hash_slots.h"
#include "slot_walk.h"

/* Stale keys are held together, so that commands between them cannot invalidate one while the
 * next is sent. */
#define STALE_BATCH_KEYS 256
/* A resync lets the names of stale keys accumulate up to here. A key that is invalidated all the
 * time is then sent again only rarely. */
#define STALE_KEPT_BYTES ((size_t)1 << 20)

/* Changes have priority, but a migration advances with every share of them, so that it ends even if
 * they fill the connection. A replica that cannot keep up with them would never be synchronised. */
static void window_await(struct export *x)
{
    uint64_t share_end = x->changes.sent_bytes + EXPORT_WINDOW_BYTES / 4;
    export_pace(x);
    export_changes_drain(x);
    while (!x->failed && (x->kind->whole || x->overfull || x->changes.sent_bytes < share_end) &&
           x->kind->is_ahead(x)) {
        export_yield(x, false);
        export_changes_drain(x);
    }
}

/* ---- pending keys ---- */

/* Expired keys are sent too: the log has their deletion, and an lcore whose clock is behind may
 * still extend their TTL. */
const struct entry *export_claimed_entry(struct ks *ks, struct claim *claim, const struct key *key)
{
    bool applying = ks->applying;
    ks_claim_enter(ks, claim, ks->now_ms);
    ks->applying = true;
    const struct entry *e = ks_get(ks, key, KS_READ_NO_TOUCH | KS_READ_NO_STATS);
    ks->applying = applying;
    ks_claim_leave(ks);
    return e;
}

/* Holds the values of the first count pending keys, which the claim covers, and releases it. The
 * keys count as sent from then on. */
static struct held_value *claimed_hold(struct export *x, struct claim *claim, uint32_t count)
{
    struct held_value *first = NULL, **last = &first;
    for (uint32_t i = 0; i < count && !x->failed; i++) {
        const struct pending_key *k = x->pending.first;
        *last = export_value_hold(x, k, export_claimed_entry(x->worker->ks, claim, &k->key));
        if (*last)
            last = &(*last)->next;
        pending_drop_first(&x->pending);
        export_pace(x);
    }
    export_release(x, claim);
    return first;
}

/* Sends the first count pending keys as they are under the claim, and then their later changes. */
static void claimed_send(struct export *x, struct claim *claim, uint32_t count)
{
    struct held_value *v = claimed_hold(x, claim, count);
    export_defer_begin(x, v);
    while (v) {
        struct held_value *next = v->next;
        export_select(x, v->database);
        export_value(x, v);
        export_value_free(x, v);
        export_between_commands(x);
        v = next;
    }
    export_defer_end(x);
}

/* Leaves the first pending key to export_stale_send(), unless the receiver has it already. */
static void claimed_compare(struct export *x, struct claim *claim)
{
    const struct pending_key *k = x->pending.first;
    if (!x->kind->key_matches(x, export_claimed_entry(x->worker->ks, claim, &k->key),
                              k->database) &&
        !pending_add(&x->pending, &k->key, k->database, true))
        export_fail(x, "Out of memory on the source");
    pending_drop_first(&x->pending);
    export_release(x, claim);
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
    if (x->compares)
        claimed_compare(x, claim);
    else
        claimed_send(x, claim, count);
}

/* Holds all pending keys of the hash slot at one instant, so that none can become stale again. Its
 * writers do not wait while the keys are sent. */
static void pending_send_slot(struct export *x)
{
    const struct ks *ks = x->worker->ks;
    struct claim *claim = claim_new(ks_databases(ks->shared));
    for (unsigned i = 0; claim && i < ks_databases(ks->shared); i++)
        claim_add_slot(claim, ks_slot_in(ks->databases[i], (uint16_t)x->slot), false);
    if (export_claim(x, claim))
        claimed_send(x, claim, x->pending.table.count);
}

static uint32_t batch_keys(const struct export *x)
{
    return x->pending.table.count < STALE_BATCH_KEYS ? x->pending.table.count : STALE_BATCH_KEYS;
}

/* Writes may invalidate keys as fast as they are sent again. They have to wait once as many keys
 * have been sent as were stale at first. Only a migration may make them wait for its receiver. */
void export_stale_send(struct export *x)
{
    for (int64_t budget = x->pending.table.count; x->pending.first && !x->failed;) {
        uint32_t count = batch_keys(x);
        x->contended = budget <= 0;
        budget -= count;
        window_await(x);
        if (x->contended && !x->job)
            pending_send_slot(x);
        else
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
    if (x->kind->key_send(x, e, x->walk_database))
        return !x->failed && x->out->len < x->until_len;
    const struct key key = {.name = entry_key(e), .hash = hash, .slot = step->slot};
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
    bool whole = x->kind->whole;
    struct step step = {x, whole ? (uint16_t)x->slot : ks_slot_in(in, (uint16_t)x->slot),
                        !whole && in.mask != SLOTS - 1, false};
    struct slot_walk walk = {step.slot, x->walk_hash, entry_visit, &step};
    struct claim *claim = claim_new(1);
    if (claim)
        claim_add_slot(claim, step.slot, false);
    if (!export_claim(x, claim))
        return;
    /* A cluster node counts the keys of each hash slot, which saves walking past those of others.
     */
    bool more = whole || !x->worker->node->cluster ||
                ks_hash_slot_count(ks->shared, x->walk_database, (uint16_t)x->slot) > 0;
    while (more) {
        more = ks_slot_walk(ks, &walk);
        if (step.deferring || export_is_late(x))
            break;
    }
    x->walk_hash = more ? walk.next_hash : 0;
    *(whole ? &x->slot : &x->walk_database) += !more;
    export_release(x, claim);
}

void export_slot_walk(struct export *x)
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
}

/* ---- all keys ---- */

/* The last resort when commands keep invalidating keys as fast as they are sent again: all writers
 * wait while the rest is queued. */
static void pending_send_all(struct export *x)
{
    struct claim *claim = claim_new(1);
    if (claim)
        claim_add_all(claim, false);
    if (!export_claim(x, claim))
        return;
    export_visit(x); /* opening this claim does not wait for short commands */
    export_changes_sync(x);
    claimed_send(x, claim, x->pending.table.count);
}

static void whole_send(struct export *x)
{
    const struct keyspace *k = x->worker->ks->shared;
    while (!x->failed && x->slot < ks_slots(k)) {
        window_await(x);
        if (x->pending.first && !x->pending.first->stale) {
            pending_send(x, 1);
        } else if (x->pending.bytes > STALE_KEPT_BYTES) {
            pending_send(x, batch_keys(x));
        } else {
            x->walk_database = ks_database_of(k, (uint16_t)x->slot);
            walk_step(x);
        }
    }
    for (int64_t budget = x->pending.table.count; budget > 0 && x->pending.first && !x->failed;) {
        window_await(x);
        budget -= batch_keys(x);
        pending_send(x, batch_keys(x));
    }
    if (x->pending.first)
        pending_send_all(x);
}

void export_keys(struct export *x)
{
    if (x->kind->whole) {
        whole_send(x);
        return;
    }
    for (x->slot = 0; x->slot < SLOTS && !x->failed; x->slot++) {
        if (!export_has_slot(x, x->slot))
            continue;
        export_slot_walk(x);
        export_stale_send(x);
        atomic_fetch_add_explicit(&x->job->slots_done, 1, memory_order_relaxed);
    }
}
