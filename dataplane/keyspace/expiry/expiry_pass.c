/* Active expiry. A pass follows the deadlines that have passed from the groups of slots down to the
 * bucket chains. Each lcore makes its own passes, from a different group, and reserves nothing
 * between two steps, so an lcore that is busy or asleep delays no key. */
#include "claim.h"
#include "deadlines.h"
#include "due.h"
#include "expire.h"
#include "shield.h"
#include "slot_due.h"

#define COST_OF_GROUP 2
#define COST_OF_CHAIN 2
#define COST_OF_DELETION 2
#define LOCK_TRIES 64 /* one per slice; then the slot is left for the next pass */
#define TICK_MS 100
#define PRIMARY_DELAY_MS 200 /* within which a replica expects the deletion of an expired key */

struct expiry_slice {
    struct expiry_pass *pass;
    unsigned kinds;
    int64_t delay_ms; /* deadlines count as passed only after this time */
    ks_parts_expire *expire_parts;
    void *arg;
    int64_t budget;
    uint32_t deleted;
    uint32_t chains, blocked_chains;
    bool parts_deleted; /* in the current chain */
};

/* [locked] Returns the number of keys or parts deleted. */
static uint32_t entry_visit(struct ks *ks, struct expiry_slice *x, const struct entry *e,
                            uint16_t slot)
{
    bool expired = entry_expired(e, ks_now(ks));
    if (!expired && !(x->expire_parts && head_has_parts(entry_head(e))))
        return 0;
    /* Under the lock, the write barrier of a role change has either ended or not begun. */
    bool is_local = !expired && parts_kind(e) == DEADLINE_STREAM;
    if (!is_local && !ks_deletes_expired(ks))
        return 0;
    struct key key = key_of_entry(e, slot);
    if (expired)
        return key_expire(ks, &key);
    if (!ks_claim_allows(ks, &key, true) || parts_deadline_ms(ks, e) >= ks_now(ks) ||
        (!is_local && ks_is_shielded(ks->shared, &key)))
        return 0;
    uint32_t deleted = x->expire_parts(x->arg, &key);
    x->parts_deleted |= deleted > 0;
    return deleted;
}

/* [locked] Returns true if anything was deleted. A deletion may replace the segment, but the old
 * chain keeps the entries that have not been visited. */
static bool chain_visit(struct ks *ks, struct expiry_slice *x, const struct bucket *b,
                        uint16_t slot)
{
    const uint32_t *marks = ks->shared->cold[slot].deadlines.marks;
    bool has_parts = marks[DEADLINE_FIELD] || marks[DEADLINE_STREAM];
    uint32_t before = x->deleted;
    x->budget -= COST_OF_CHAIN;
    x->chains++;
    x->parts_deleted = false;
    for (; b; b = bucket_next(b)) {
        for (unsigned i = 0; i < BUCKET_WORDS; i++) {
            uint64_t word = bucket_word(b, i);
            if (!(word & WORD_VOLATILE) && !(has_parts && word_is_entry(word)))
                continue;
            uint32_t deleted = entry_visit(ks, x, word_entry(word), slot);
            x->deleted += deleted;
            x->budget -= deleted * COST_OF_DELETION + has_parts;
            if (deleted > 0 && x->budget <= 0)
                return true;
        }
    }
    return x->deleted > before;
}

/* [locked] Visits at most one chain. Returns true when the slot is done. */
static bool slot_step(struct ks *ks, struct expiry_slice *x, uint16_t slot)
{
    struct deadline_search s = {.slot = slot,
                                .kinds = x->kinds,
                                .before_ms = ks_now(ks) - x->delay_ms,
                                .from = x->pass->from};
    const struct bucket *chain = deadlines_seek(ks, &s);
    x->budget -= s.cost;
    if (chain) {
        bool deleted = chain_visit(ks, x, chain, slot);
        /* One value can have millions of expired parts. It gets the rest of this slice, and the
         * pass returns to it after a full circle. */
        bool postpones = x->parts_deleted && x->budget <= 0;
        if (deadlines_renew(ks, slot, s.from) < s.before_ms && (!deleted || postpones)) {
            unsigned depth;
            (void)index_locate(slot_root(ks->shared, slot), s.from, &depth);
            s.from = prefix_after(s.from, depth);
            s.ended = s.from == 0;
            if (postpones)
                x->pass->groups_left = ks->shared->slots / 64;
            else
                x->blocked_chains++;
        }
    }
    x->pass->from = s.from;
    return s.ended;
}

/* Moves the pass to the next group that has slots to visit, if the budget allows. */
static void group_seek(struct ks *ks, struct expiry_slice *x)
{
    struct keyspace *k = ks->shared;
    struct expiry_pass *pass = x->pass;
    int64_t before_ms = ks_now(ks) - x->delay_ms;
    while (pass->slots == 0 && pass->groups_left > 0 && x->budget > 0) {
        pass->groups_left--;
        uint32_t group = pass->group = pass->group + 1 < k->slots / 64 ? pass->group + 1 : 0;
        if (likely_true(!due_has_passed(&k->due_groups[group], before_ms)))
            continue;
        uint64_t wanted =
            x->kinds == 1u << DEADLINE_STREAM ? map_word(k->due_streams, group) : UINT64_MAX;
        if (wanted == 0)
            continue;
        x->budget -= COST_OF_GROUP;
        uint64_t due = 0;
        for (unsigned i = 0; i < 64; i++)
            due |= (uint64_t)due_has_passed(&k->due_slots[group * 64 + i], before_ms) << i;
        pass->slots = due & wanted;
        if (due == 0)
            due_group_renew(k, group);
    }
}

static void slot_leave(struct keyspace *k, struct expiry_pass *pass)
{
    pass->from = 0;
    pass->lock_failures = 0;
    pass->slots &= pass->slots - 1;
    if (pass->slots == 0)
        due_group_renew(k, pass->group);
}

static void slice_run(struct ks *ks, struct expiry_slice *x)
{
    struct keyspace *k = ks->shared;
    struct expiry_pass *pass = x->pass;
    if (!expiry_pass_is_open(pass))
        *pass = (struct expiry_pass){.begun_ms = ks_now(ks),
                                     .group = ks->p->index * 97 % (k->slots / 64),
                                     .groups_left = k->slots / 64};
    for (group_seek(ks, x); pass->slots && x->budget > 0; group_seek(ks, x)) {
        uint16_t slot = (uint16_t)(pass->group * 64 + (unsigned)__builtin_ctzll(pass->slots));
        if (!section_try(ks, slot)) {
            if (++pass->lock_failures == LOCK_TRIES)
                slot_leave(k, pass);
            return;
        }
        pass->lock_failures = 0;
        ks_look_at_clock(ks);
        bool done = slot_step(ks, x, slot);
        ks_unlock(ks, slot);
        if (done)
            slot_leave(k, pass);
    }
}

uint32_t ks_expire_cycle(struct ks *ks, uint32_t budget_buckets)
{
    struct expiry_slice x = {
        .pass = &ks->p->keys_pass, .kinds = 1u << DEADLINE_KEY, .budget = budget_buckets};
    if (ks_deletes_expired(ks))
        slice_run(ks, &x);
    return x.deleted;
}

/* A node that may not delete still renews the times that its primary's changes have outdated, or
 * all that work would follow a promotion. Returns true if another slice is worthwhile, which it is
 * not if the expired keys are still there. */
static bool renewal_run(struct ks *ks, int64_t budget)
{
    struct expiry_slice x = {.pass = &ks->p->renewal_pass,
                             .kinds = DEADLINES_ALL,
                             .delay_ms = PRIMARY_DELAY_MS,
                             .budget = budget};
    slice_run(ks, &x);
    return expiry_pass_is_open(x.pass) && x.blocked_chains <= x.chains / 2;
}

static void tick_run(struct ks *ks, bool deletes)
{
    if (deletes)
        expiry_means_update(ks);
#ifdef SW_TINY_THRESHOLDS /* the simulator's audit: no reply would reveal a lost deadline */
    uint16_t slot;
    if (slot_pick(ks, ks->shared->occupied, (struct slot_span){0, ks->shared->slots}, &slot) &&
        section_try(ks, slot)) {
        deadlines_validate(ks, slot);
        ks_unlock(ks, slot);
    }
#endif
}

uint32_t ks_due_cycle(struct ks *ks, uint32_t budget, ks_parts_expire *expire, void *arg)
{
    struct ks_private *p = ks->p;
    bool deletes = ks_deletes_expired(ks);
    if ((uint64_t)(ks_now(ks) - p->expire_tick_ms) >= TICK_MS) { /* or the clock was set back */
        p->expire_tick_ms = ks_now(ks);
        tick_run(ks, deletes);
    }
    struct expiry_slice x = {.pass = &p->active_pass,
                             .kinds = deletes ? DEADLINES_ALL : 1u << DEADLINE_STREAM,
                             .expire_parts = expire,
                             .arg = arg,
                             .budget = budget};
    if (deletes || !p->renewing)
        slice_run(ks, &x);
    p->renewing = !deletes && !expiry_pass_is_open(x.pass) && renewal_run(ks, x.budget);
    due_times_settle(ks);
    return x.deleted;
}

bool ks_due_is_behind(const struct ks *ks)
{
    return expiry_pass_is_open(&ks->p->active_pass) || ks->p->renewing;
}
