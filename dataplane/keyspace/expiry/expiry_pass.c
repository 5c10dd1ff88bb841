/* Active expiry. A pass follows the deadlines that have passed from the groups of slots down to the
 * bucket chains. Each lcore makes its own passes, from a different group, and reserves nothing
 * between two steps, so an lcore that is busy or asleep delays no key. */
#include "claim.h"
#include "deadlines.h"
#include "due.h"
#include "expire.h"
#include "shield.h"
#include "slot_due.h"
#include "turn.h"

#define SLOTS_PER_GROUP 64 /* the bits of expiry_pass.slots */
#define LCORE_STRIDE 97    /* groups between the starting points of two lcores */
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
    bool takes_turns;
    unsigned turn_left; /* ks_turn_left() */
};

static uint32_t group_count(const struct keyspace *k)
{
    return k->slots / SLOTS_PER_GROUP;
}

static bool is_shielded(const struct ks *ks, const struct key *key)
{
    return atomic_load_explicit(&ks->shared->shields, memory_order_relaxed) > 0 &&
           ks_is_shielded(ks->shared, key);
}

/* [locked] Returns true if no claim is in the way of a deletion. */
static bool claims_allow(struct ks *ks, const struct expiry_slice *x, const struct key *key)
{
    if (x->takes_turns)
        return ks_turn_allows(ks, TURN_EXPIRY, key);
    return ks_claim_allows(ks, key, true);
}

/* [locked] Returns the number of keys or parts deleted. */
static uint32_t entry_visit(struct ks *ks, struct expiry_slice *x, const struct entry *e,
                            uint16_t slot)
{
    bool expired = entry_expired(e, ks_now(ks));
    bool visits_parts = !expired && x->expire_parts && head_has_parts(entry_head(e));
    if (!expired && !visits_parts)
        return 0;
    /* Under the lock, the write barrier of a role change has either ended or not begun. */
    bool is_local = visits_parts && parts_kind(e) == DEADLINE_STREAM;
    if (!is_local && !ks_deletes_expired(ks))
        return 0;
    struct key key = key_of_entry(e, slot);
    /* The parts of a value that a long write is changing cannot be read, so they may be due. */
    bool may_be_due =
        expired || !ks_claim_allows(ks, &key, false) || parts_deadline_ms(ks, e) < ks_now(ks);
    if (!may_be_due)
        return 0;
    bool is_protected = !is_local && is_shielded(ks, &key);
    if (is_protected || !claims_allow(ks, x, &key))
        return 0;
    if (expired)
        return key_expire(ks, &key);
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
            bool may_have_deadline = (word & WORD_VOLATILE) || (has_parts && word_is_entry(word));
            if (!may_have_deadline)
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

/* [locked] Returns true if no claim keeps a value with expiring parts in the chain of hash from
 * being read. */
static bool chain_is_readable(struct ks *ks, uint16_t slot, uint64_t hash)
{
    if (likely_true(!section_claimed(ks->shared, slot)))
        return true;
    uint64_t root = slot_root(ks->shared, slot);
    if (!root)
        return true;
    unsigned depth;
    for (const struct bucket *b = index_locate(root, hash, &depth); b; b = bucket_next(b)) {
        for (unsigned i = 0; i < BUCKET_WORDS; i++) {
            uint64_t word = bucket_word(b, i);
            if (!word_is_entry(word) || !head_has_parts(entry_head(word_entry(word))))
                continue;
            struct key key = key_of_entry(word_entry(word), slot);
            if (!ks_claim_allows(ks, &key, false))
                return false;
        }
    }
    return true;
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
         * pass returns to it after a full circle. In a turn, it gets all slices of the turn. */
        bool postpones = x->parts_deleted && x->budget <= 0 && x->turn_left <= 1;
        int64_t first_ms = deadlines_renew(ks, slot, s.from, chain_is_readable(ks, slot, s.from));
        bool is_still_due = first_ms < s.before_ms;
        if (is_still_due && (!deleted || postpones)) {
            unsigned depth;
            (void)index_locate(slot_root(ks->shared, slot), s.from, &depth);
            s.from = prefix_after(s.from, depth);
            s.ended = s.from == 0;
            if (postpones)
                x->pass->groups_left = group_count(ks->shared);
            else
                x->blocked_chains++;
        }
    }
    x->pass->from = s.from;
    return s.ended;
}

/* Returns the bitmap of the group's slots that have a deadline before before_ms. */
static uint64_t group_due(struct keyspace *k, uint32_t group, int64_t before_ms)
{
    uint64_t due = 0;
    for (unsigned i = 0; i < SLOTS_PER_GROUP; i++)
        due |= (uint64_t)due_has_passed(&k->due_slots[group * SLOTS_PER_GROUP + i], before_ms) << i;
    return due;
}

/* Moves the pass to the next group that has slots to visit, if the budget allows. */
static void group_seek(struct ks *ks, struct expiry_slice *x)
{
    struct keyspace *k = ks->shared;
    struct expiry_pass *pass = x->pass;
    int64_t before_ms = ks_now(ks) - x->delay_ms;
    while (pass->slots == 0 && pass->groups_left > 0 && x->budget > 0) {
        pass->groups_left--;
        uint32_t group = pass->group + 1;
        if (group >= group_count(k))
            group = 0;
        pass->group = group;
        if (likely_true(!due_has_passed(&k->due_groups[group], before_ms)))
            continue;
        bool streams_only = x->kinds == 1u << DEADLINE_STREAM;
        uint64_t wanted = streams_only ? map_word(k->due_streams, group) : UINT64_MAX;
        if (wanted == 0)
            continue;
        x->budget -= COST_OF_GROUP;
        uint64_t due = group_due(k, group, before_ms);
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
                                     .group = ks->p->index * LCORE_STRIDE % group_count(k),
                                     .groups_left = group_count(k)};
    for (group_seek(ks, x); pass->slots && x->budget > 0; group_seek(ks, x)) {
        unsigned first = (unsigned)__builtin_ctzll(pass->slots);
        uint16_t slot = (uint16_t)(pass->group * SLOTS_PER_GROUP + first);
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

/* Restarts the pass at the key whose turn has opened. It then makes a full circle, so the next turn
 * goes to the next claimed key, and no key can take all turns. */
static void pass_restart_at(struct ks *ks, struct expiry_pass *pass, struct key key)
{
    uint32_t group = key.slot / SLOTS_PER_GROUP;
    uint64_t first = UINT64_C(1) << key.slot % SLOTS_PER_GROUP;
    uint64_t later = group_due(ks->shared, group, ks_now(ks)) & ~(first - 1);
    *pass = (struct expiry_pass){.begun_ms = ks_now(ks),
                                 .group = group,
                                 .groups_left = group_count(ks->shared),
                                 .slots = first | later,
                                 .from = key.hash};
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
    bool is_mostly_blocked = x.blocked_chains > x.chains / 2;
    return expiry_pass_is_open(x.pass) && !is_mostly_blocked;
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
                             .budget = budget,
                             .takes_turns = true,
                             .turn_left = ks_turn_left(ks, TURN_EXPIRY)};
    bool turn_has_opened = x.turn_left == TURN_ITERATIONS;
    if (turn_has_opened)
        pass_restart_at(ks, x.pass, ks_turn_key(ks, TURN_EXPIRY));
    bool renews_only = !deletes && p->renewing && x.turn_left == 0;
    if (!renews_only)
        slice_run(ks, &x);
    p->renewing = !deletes && !expiry_pass_is_open(x.pass) && renewal_run(ks, x.budget);
    due_times_settle(ks);
    return x.deleted;
}

bool ks_due_is_behind(const struct ks *ks)
{
    return expiry_pass_is_open(&ks->p->active_pass) || ks->p->renewing;
}
