#include "slot.h"
#include "cpu.h"
#include "hot.h"
#include "hot_slot.h"
#include "module_keys.h"
#include "one_lcore.h"
#include "section.h"

#define SPINS_PER_WAITER 16 /* about one write with its cache misses */
/* See writers_gather(). */
#define GATHER_READS 8
#define GATHER_NS_PER_LCORE 400

bool slot_set_has(const struct slot_set *set, uint16_t slot)
{
    return set->bits[slot / 64] >> (slot % 64) & 1;
}

void slot_set_add(struct slot_set *set, uint16_t slot)
{
    set->bits[slot / 64] |= UINT64_C(1) << (slot % 64);
    set->summary[slot / 4096] |= UINT64_C(1) << (slot / 64 % 64);
    set->top |= UINT64_C(1) << (slot / 4096);
}

int slot_set_next(const struct slot_set *set, unsigned from)
{
    unsigned word = from / 64;
    uint64_t bits = word < BITMAP_WORDS ? set->bits[word] >> from % 64 << from % 64 : 0;
    while (!bits && ++word < BITMAP_WORDS) {
        uint64_t words = set->summary[word / 64] >> word % 64;
        word = words ? word + (unsigned)__builtin_ctzll(words) : word | 63;
        bits = set->bits[word];
    }
    return bits ? (int)word * 64 + __builtin_ctzll(bits) : NO_SLOT;
}

static void slot_set_add_64(struct slot_set *set, uint32_t first)
{
    set->bits[first / 64] = UINT64_MAX;
    set->summary[first / 4096] |= UINT64_C(1) << (first / 64 % 64);
    set->top |= UINT64_C(1) << (first / 4096);
}

/* Calls each() for the slots in ascending order. */
static void slot_set_each(const struct slot_set *set, struct ks *ks,
                          void (*each)(struct ks *ks, uint16_t slot))
{
    for (uint64_t top = set->top; top; top &= top - 1) {
        unsigned s = (unsigned)__builtin_ctzll(top);
        for (uint64_t summary = set->summary[s]; summary; summary &= summary - 1) {
            unsigned w = s * 64 + (unsigned)__builtin_ctzll(summary);
            for (uint64_t bits = set->bits[w]; bits; bits &= bits - 1)
                each(ks, (uint16_t)(w * 64 + (unsigned)__builtin_ctzll(bits)));
        }
    }
}

static void slot_set_clear(struct slot_set *set)
{
    for (; set->top; set->top &= set->top - 1) {
        unsigned s = (unsigned)__builtin_ctzll(set->top);
        for (; set->summary[s]; set->summary[s] &= set->summary[s] - 1)
            set->bits[s * 64 + (unsigned)__builtin_ctzll(set->summary[s])] = 0;
    }
}

static bool many_has(const struct ks_private *p, uint16_t slot)
{
    return p->many_one == slot || slot_set_has(&p->held_many, slot);
}

static void many_each(struct ks *ks, void (*each)(struct ks *ks, uint16_t slot))
{
    if (likely_true(ks->p->many_one != NO_SLOT))
        each(ks, (uint16_t)ks->p->many_one);
    else
        slot_set_each(&ks->p->held_many, ks, each);
}

bool ks_holds(const struct ks *ks, uint16_t slot)
{
    const struct ks_private *p = ks->p;
    return p->held == slot || (p->many && many_has(p, slot));
}

bool ks_holds_none(const struct ks *ks)
{
    return ks->p->held == NO_SLOT && !ks->p->many;
}

bool ks_holds_many(const struct ks *ks)
{
    return ks->p->many;
}

static inline bool needs_refill(const struct ks_private *p)
{
    return p->stock.low || p->retire.spare_count < RETIRE_SPARE_KEPT;
}

/* Before any lock is taken. */
static inline void section_refill(struct ks_private *p)
{
    if (likely_false(p->stock.low))
        stock_refill(&p->stock);
    if (likely_false(p->retire.spare_count < RETIRE_SPARE_KEPT))
        retire_refill(&p->retire);
}

void ks_declare_alone(struct ks *ks)
{
    ks->p->alone = true;
}

/* The caller has taken the lock out of shared mode; shared_read.h has the memory ordering. */
static hot_noinline void readers_await(struct keyspace *k, uint16_t slot)
{
    atomic_thread_fence(memory_order_seq_cst);
    unsigned lcores = atomic_load_explicit(&k->lcores, memory_order_relaxed);
    for (unsigned i = 0; i < lcores; i++)
        __builtin_prefetch(&k->readers[i]);
    for (unsigned i = 0; i < lcores; i++)
        if (slot_reader_is_in(&k->readers[i], slot))
            slot_reader_wait(&k->readers[i], slot);
}

/* Takes the lock if it is shared, and waits for its readers. */
static hot_noinline bool section_revoke(struct keyspace *k, uint16_t slot)
{
    if (!slot_try_revoke(&k->writes[slot].lock))
        return false;
    readers_await(k, slot);
    return true;
}

/* Waits for an exclusive holder, whose run ends as soon as it sees a waiter. */
static void holder_await(struct keyspace *k, uint16_t slot)
{
    _Atomic(uint32_t) *waiters = &slot_hot_queue(k, slot)->lock_waiters;
    uint32_t earlier = atomic_fetch_add_explicit(waiters, 1, memory_order_relaxed);
    /* Each poll takes the lock's cache line from the holder, so the earlier waiters go first. */
    for (uint32_t i = 0; i < earlier * SPINS_PER_WAITER; i++)
        cpu_relax();
    bool was_shared = slot_lock_wait(&k->writes[slot].lock);
    atomic_fetch_sub_explicit(waiters, 1, memory_order_relaxed);
    if (was_shared)
        readers_await(k, slot);
}

hot_noinline void section_lock_wait(struct keyspace *k, uint16_t slot)
{
    if (!section_revoke(k, slot))
        holder_await(k, slot);
}

static inline bool is_mostly_read(const struct ks_private *p, uint16_t slot)
{
    return likely_false(p->shared_reads.since_write >= GATHER_READS) &&
           shared_read_is_likely(&p->shared_reads, slot);
}

/* Ending the shared mode stalls every reader. The writers of a slot that is mostly read therefore
 * wait for the next multiple of a short period, so that several of them share one interruption. */
static hot_noinline void writers_gather(struct ks_private *p, uint16_t slot)
{
    unsigned lcores = atomic_load_explicit(&p->k->lcores, memory_order_relaxed);
    p->shared_reads.since_write = 0;
    if (lcores <= 2 || p->in_shift ||
        atomic_load_explicit(&p->k->writes[slot].lock, memory_order_relaxed) != LOCK_SHARED)
        return;
    uint64_t period = (lcores - 2) * GATHER_NS_PER_LCORE * clock_tsc_hz() / 1000000000 + 1;
    uint64_t start = clock_tsc(), wait = period - start % period;
    while (clock_tsc() - start < wait)
        cpu_relax();
}

/* For a command that locks only this slot. */
static hot_noinline void section_lock_contended(struct ks *ks, uint16_t slot)
{
    if (section_revoke(ks->shared, slot))
        return;
    ks_hot_note(ks, slot, clock_tsc());
    holder_await(ks->shared, slot);
}

hot_inline bool ks_lock(struct ks *ks, uint16_t slot)
{
    struct ks_private *p = ks->p;
    if (p->many) {
        CHECK(many_has(p, slot));
        return false;
    }
    CHECK(p->held == NO_SLOT);
    section_refill(p);
    if (is_mostly_read(p, slot))
        writers_gather(p, slot); /* first, because even a failed attempt disturbs the readers */
    if (likely_false(!section_lock_try(p, &p->k->writes[slot].lock)))
        section_lock_contended(ks, slot);
    p->held = slot;
    p->tried = false;
    p->found.entry = NULL;
    section_sync(ks, slot, ks_epoch(p->k));
    ks_look_at_clock(
        ks); /* first, so that the owner of a claim that is missed has no earlier time */
    return section_claimed(p->k, slot);
}

bool section_try(struct ks *ks, uint16_t slot)
{
    struct ks_private *p = ks->p;
    CHECK(p->held == NO_SLOT && !p->many);
    section_refill(p);
    if (!section_lock_try(p, &p->k->writes[slot].lock) && !section_revoke(p->k, slot))
        return false;
    p->held = slot;
    p->tried = true;
    p->found.entry = NULL;
    section_sync(ks, slot, ks_epoch(p->k));
    return true;
}

static void version_settle(struct ks *ks, uint16_t slot)
{
    _Atomic(uint32_t) *version = &ks->shared->writes[slot].version;
    uint32_t value = atomic_load_explicit(version, memory_order_relaxed);
    if (value & 1 && !ks->shared->writes[slot].several)
        atomic_store_explicit(version, value + 1, memory_order_release);
}

hot_noinline void section_begin_claimed(struct ks *ks, uint16_t slot)
{
    CHECK(ks->p->claim);
    ks_lock(ks, slot);
}

hot_inline void ks_unlock(struct ks *ks, uint16_t slot)
{
    struct ks_private *p = ks->p;
    if (p->many) {
        CHECK(many_has(p, slot));
        return;
    }
    CHECK(p->held == slot);
    version_settle(ks, slot);
    p->held = NO_SLOT;
    slot_unlock(&p->k->writes[slot].lock);
}

/* ---- runs (hot_slot.h) ---- */

bool ks_lock_run(struct ks *ks, uint16_t slot)
{
    struct ks_private *p = ks->p;
    if (lock_has_waiters(p->k, slot))
        return false;
    bool claimed = ks_lock(ks, slot);
    if (claimed || atomic_load_explicit(&p->k->writes[slot].waits, memory_order_relaxed)) {
        ks_unlock(ks, slot);
        return false;
    }
    /* Locks nest as in ks_lock_many(). With many_changed set, no change makes tx_seq odd. */
    p->many = p->many_changed = true;
    p->many_one = slot;
    return true;
}

bool ks_run_continues(const struct ks *ks)
{
    const struct ks_private *p = ks->p;
    uint16_t slot = (uint16_t)p->held;
    return !needs_refill(p) && !lock_has_waiters(p->k, slot) && !section_claimed(p->k, slot);
}

void ks_unlock_run(struct ks *ks)
{
    struct ks_private *p = ks->p;
    p->many = p->many_changed = false;
    p->many_one = NO_SLOT;
    ks_unlock(ks, (uint16_t)p->held);
}

/* ---- several slots ---- */

static void many_lock(struct ks *ks, uint16_t slot)
{
    _Atomic(uint32_t) *lock = &ks->shared->writes[slot].lock;
    if (likely_false(!section_lock_try(ks->p, lock))) {
        if (slot == ks->p->many_one)
            section_lock_contended(ks, slot);
        else
            section_lock_wait(ks->shared, slot);
    }
    ks->p->many_claimed |= section_claimed(ks->shared, slot);
}

static void many_unlock(struct ks *ks, uint16_t slot)
{
    slot_unlock(&ks->shared->writes[slot].lock);
}

static void many_sync(struct ks *ks, uint16_t slot)
{
    section_sync(ks, slot, ks->p->flush_seen);
}

static void tx_step(struct ks *ks, uint16_t slot)
{
    _Atomic(uint32_t) *tx_seq = &ks->shared->reads[slot].tx_seq;
    uint32_t value = atomic_load_explicit(tx_seq, memory_order_relaxed);
    atomic_store_explicit(tx_seq, value + 1, memory_order_release);
}

/* Where a claim keeps it odd it stays so. */
static void many_tx_step(struct ks *ks, uint16_t slot)
{
    if (likely_true(!ks->shared->writes[slot].several))
        tx_step(ks, slot);
}

void section_several(struct ks *ks, uint16_t slot, bool open)
{
    uint32_t *several = &ks->shared->writes[slot].several;
    CHECK_DEBUG(ks_holds(ks, slot));
    if (*several == 0)
        CHECK(open);
    if (open ? (*several)++ == 0 : --*several == 0) {
        version_settle(ks, slot);
        tx_step(ks, slot);
    }
}

void section_several_from_many(struct ks *ks, uint16_t slot)
{
    CHECK(ks->p->many && ks_holds(ks, slot));
    if (ks->shared->writes[slot].several++ > 0 || ks->p->many_changed)
        return; /* odd already */
    version_settle(ks, slot);
    tx_step(ks, slot);
}

/* many_one or held_many names the slots. */
static void many_begin(struct ks *ks)
{
    struct ks_private *p = ks->p;
    section_refill(p);
    p->many_claimed = false;
    p->found.entry = NULL;
    many_each(ks, many_lock);
    p->tried = false;
    ks_look_at_clock(ks);
    /* As in ks_lock(). The owners of other claims take their time after they have had the locks. */
    p->many_claimed |= atomic_load_explicit(&p->k->claims_all, memory_order_acquire) != 0;
    p->many = true;
    p->stock.may_allocate = true;
    /* One epoch for all: a FLUSHALL that comes now passes over the whole section or none of it. */
    p->flush_seen = ks_epoch(p->k);
    many_each(ks, many_sync);
}

bool ks_lock_many(struct ks *ks, const uint16_t *slots, unsigned n, bool all)
{
    struct ks_private *p = ks->p;
    CHECK(p->held == NO_SLOT);
    CHECK(!p->many);
    p->many_all = all;
    if (all) {
        for (uint32_t slot = 0; slot < p->k->slots; slot += 64)
            slot_set_add_64(&p->held_many, slot);
    } else if (n == 1) {
        CHECK(slots[0] < ks->shared->slots);
        p->many_one = slots[0];
    } else {
        for (unsigned i = 0; i < n; i++) {
            CHECK(slots[i] < ks->shared->slots);
            slot_set_add(&p->held_many, slots[i]);
        }
    }
    many_begin(ks);
    return p->many_claimed;
}

void section_begin_keys(struct ks *ks, const struct key *keys, unsigned n)
{
    CHECK(ks->p->held == NO_SLOT);
    CHECK(!ks->p->many);
    ks->p->many_all = false;
    for (unsigned i = 0; i < n; i++)
        slot_set_add(&ks->p->held_many, keys[i].slot);
    many_begin(ks);
}

void ks_unlock_many(struct ks *ks)
{
    struct ks_private *p = ks->p;
    CHECK(p->many);
    if (p->many_changed) {
        many_each(ks, version_settle);
        many_each(ks, many_tx_step);
        p->many_changed = false;
    }
    many_each(ks, many_unlock);
    if (p->many_one == NO_SLOT)
        slot_set_clear(&p->held_many);
    p->many_one = NO_SLOT;
    p->stock.may_allocate = false;
    p->many = false;
}

hot_noinline void section_many_changes(struct ks *ks)
{
    ks->p->many_changed = true;
    many_each(ks, many_tx_step);
}

void slot_count_add(struct ks *ks, uint16_t slot, int delta)
{
    struct keyspace *k = ks->shared;
    _Atomic(uint32_t) *count = &k->writes[slot].count;
    uint32_t value = atomic_load_explicit(count, memory_order_relaxed) + (uint32_t)delta;
    atomic_store_explicit(count, value, memory_order_relaxed);
    share_add(&ks->p->tallies[slot_range(k, slot)].count, delta);
    if (value == 0)
        bitmap_clear(k->occupied, slot);
    else if (value == (uint32_t)delta)
        bitmap_set(k->occupied, slot);
}

void slot_count_key(struct ks *ks, const struct key *key, int delta)
{
    if (has_hash_slot_counts(ks->shared, key->slot))
        hash_slot_count_add(ks->shared, key, delta);
    slot_count_add(ks, key->slot, delta);
}

void slot_expiring_add(struct ks *ks, uint16_t slot, int delta)
{
    struct keyspace *k = ks->shared;
    _Atomic(uint32_t) *expiring = &k->writes[slot].expiring;
    uint32_t value = atomic_load_explicit(expiring, memory_order_relaxed) + (uint32_t)delta;
    atomic_store_explicit(expiring, value, memory_order_relaxed);
    share_add(&ks->p->tallies[slot_range(k, slot)].expiring, delta);
    if (value == 0)
        bitmap_clear(k->volatiles, slot);
    else if (value == (uint32_t)delta)
        bitmap_set(k->volatiles, slot);
}

void slot_timed_add(struct ks *ks, uint16_t slot, int delta)
{
    struct keyspace *k = ks->shared;
    k->cold[slot].timed += (uint32_t)delta;
    /* seq_cst for ks_may_have_times() */
    atomic_fetch_add_explicit(&k->timed[slot_range(k, slot)].count, delta, memory_order_seq_cst);
}

void slot_counted_change(struct ks *ks, uint16_t slot, uint32_t was, uint32_t is)
{
    int expiring = !!(is & HEAD_EXPIRY) - !!(was & HEAD_EXPIRY);
    int timed = head_has_times(is) - head_has_times(was);
    int modules = type_needs_module(head_type(is)) - type_needs_module(head_type(was));
    if (expiring)
        slot_expiring_add(ks, slot, expiring);
    if (timed)
        slot_timed_add(ks, slot, timed);
    if (modules)
        module_keys_add(ks->shared, slot, modules);
}
