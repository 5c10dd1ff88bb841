#include "slot.h"
#include "cpu.h"
#include "hot.h"
#include "module_keys.h"
#include "one_lcore.h"
#include "section.h"

/* A slot is hot if an lcore finds its lock taken again within so many of its own changes. */
#define HOT_CHANGES 128
#define BACKOFF_NS_MIN 250
#define BACKOFF_NS_PER_LCORE 4000
#define BACKOFF_NS_MAX 128000
#define BACKOFF_TRIES 3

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

hot_noinline void section_lock_wait(struct keyspace *k, uint16_t slot)
{
    if (!section_revoke(k, slot) && slot_lock_wait(&k->writes[slot].lock))
        readers_await(k, slot);
}

/* Returns how long to stay away from a lock that was found taken; 0 unless its slot is hot. */
static uint32_t backoff_next(struct ks_private *p, uint16_t slot)
{
    int64_t changes = atomic_load_explicit(&p->share->changes, memory_order_relaxed);
    bool hot = slot == p->contended_slot && changes > p->contended_changes &&
               changes - p->contended_changes <= HOT_CHANGES;
    uint32_t most =
        BACKOFF_NS_PER_LCORE * atomic_load_explicit(&p->k->lcores, memory_order_relaxed);
    most = most < BACKOFF_NS_MAX ? most : BACKOFF_NS_MAX;
    uint32_t ns = hot ? 2 * p->backoff_ns + BACKOFF_NS_MIN : 0;
    p->contended_slot = slot;
    p->contended_changes = changes;
    p->backoff_ns = ns < most ? ns : most;
    return p->backoff_ns;
}

/* A waiter that polls the lock of a hot slot takes it between any two of the holder's commands.
 * The lock, the bucket and the entry then change cores for every write, which takes longer than the
 * write. With a back-off, the holder runs many commands while those lines stay in its cache. */
static hot_noinline void section_lock_contended(struct ks_private *p, uint16_t slot)
{
    _Atomic(uint32_t) *lock = &p->k->writes[slot].lock;
    if (section_revoke(p->k, slot))
        return;
    uint32_t ns = backoff_next(p, slot);
    for (unsigned i = 0; ns > 0 && i < BACKOFF_TRIES; i++) {
        uint64_t start = clock_tsc(), cycles = ns * clock_tsc_hz() / 1000000000;
        while (clock_tsc() - start < cycles)
            cpu_relax();
        if (slot_try_lock(lock) || section_revoke(p->k, slot))
            return;
    }
    if (slot_lock_wait(lock))
        readers_await(p->k, slot);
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
    if (likely_false(!section_lock_try(p, &p->k->writes[slot].lock)))
        section_lock_contended(p, slot);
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

static void many_lock(struct ks *ks, uint16_t slot)
{
    _Atomic(uint32_t) *lock = &ks->shared->writes[slot].lock;
    if (likely_false(!section_lock_try(ks->p, lock))) {
        if (slot == ks->p->many_one)
            section_lock_contended(ks->p, slot);
        else /* a back-off would prolong the hold of the other locks */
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
