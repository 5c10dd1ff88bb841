#include "shared_read.h"
#include "bigstr_tree.h"
#include "claim.h"
#include "cpu.h"
#include "ks_access.h"
#include "threshold.h"

/* After these, a reader queues for the exclusive lock. More lcores gather more writers. */
#define WRITER_SPINS 400
#define WRITER_SPINS_PER_LCORE 32
/* In multiples of revocation_cost(). */
#define CREDIT_MAX 4
#define TRIAL_READS THRESHOLD(STEPS, 12, 0)

/* ---- when to share ---- */

/* Returns the number of shared reads that save as much time as a writer needs to end the mode. */
static uint32_t revocation_cost(const struct keyspace *k)
{
    return 4 + 2 * atomic_load_explicit(&k->lcores, memory_order_relaxed);
}

/* Decides on a lock that was free at the first attempt. A slot that a writer has just taken out of
 * shared mode returns to it if earlier shared reads have paid for that. Other slots get a rare
 * trial, at random intervals so that no pattern of requests hides one. */
static bool sharing_pays(struct ks_private *p, uint16_t slot)
{
    struct shared_reads *r = &p->shared_reads;
    uint64_t cost = revocation_cost(p->k);
    if (shared_read_is_likely(r, slot) && r->credit >= cost) {
        r->credit = (r->credit < CREDIT_MAX * cost ? r->credit : CREDIT_MAX * cost) - cost;
        return true;
    }
    if (++r->exclusive_reads < TRIAL_READS * cost)
        return false;
    r->exclusive_reads = rng_below(&p->rng, TRIAL_READS * cost / 2 + 1);
    return true;
}

/* ---- the protocol ---- */

static inline void reader_leave(struct ks_private *p)
{
    atomic_store_explicit(&p->k->readers[p->index].slot, 0, memory_order_release);
}

/* Returns false if the lock is no longer shared. GCC rejects an inlined fence under TSan. */
static hot_noinline bool reader_enter(struct ks_private *p, uint16_t slot)
{
    struct keyspace *k = p->k;
    atomic_store_explicit(&k->readers[p->index].slot, slot + 1u, memory_order_release);
    atomic_thread_fence(memory_order_seq_cst);
    if (atomic_load_explicit(&k->writes[slot].lock, memory_order_acquire) == LOCK_SHARED)
        return true;
    reader_leave(p);
    return false;
}

/* Each poll takes the lock's cache line from its holder, so more lcores poll less often. Returns
 * the number of spins. */
static unsigned poll_pause(unsigned lcores)
{
    for (unsigned i = 0; i < lcores; i++)
        cpu_relax();
    return lcores;
}

/* Waits briefly for the writers, and makes the lock shared. Readers that queued for the exclusive
 * lock instead would end each other's shared mode for ever. state is that of the last poll. */
static hot_noinline bool lock_make_shared(struct ks_private *p, uint16_t slot, uint32_t state)
{
    _Atomic(uint32_t) *lock = &p->k->writes[slot].lock;
    unsigned lcores = atomic_load_explicit(&p->k->lcores, memory_order_relaxed);
    unsigned spins = 0, spins_max = WRITER_SPINS + lcores * WRITER_SPINS_PER_LCORE;
    while (spins < spins_max) {
        if (state == LOCK_FREE &&
            atomic_compare_exchange_strong_explicit(lock, &state, LOCK_SHARED, memory_order_relaxed,
                                                    memory_order_relaxed))
            state = LOCK_SHARED;
        if (state == LOCK_SHARED && reader_enter(p, slot))
            return true;
        do /* waiting writers go first, so that they need not end the mode again */
            spins += poll_pause(lcores);
        while (spins < spins_max / 2 && lock_has_waiters(p->k, slot));
        state = atomic_load_explicit(lock, memory_order_relaxed);
    }
    return false;
}

static bool slot_share(struct ks_private *p, uint16_t slot)
{
    uint32_t state = atomic_load_explicit(&p->k->writes[slot].lock, memory_order_relaxed);
    if (state == LOCK_SHARED && reader_enter(p, slot)) {
        p->shared_reads.credit++;
        p->shared_reads.since_write++;
        return true;
    }
    return (state != LOCK_FREE || sharing_pays(p, slot)) && lock_make_shared(p, slot, state);
}

/* ---- the section ---- */

/* Returns false if a claim conflicts, or if ks_find() would detach a flushed index, delete an
 * expired key or seal a string. The section's epoch and time are fixed, so the result holds until
 * its end. */
static bool keys_are_readable(struct ks *ks, const struct key *keys, unsigned count)
{
    struct ks_private *p = ks->p;
    uint16_t slot = keys[0].slot;
    if (atomic_load_explicit(&p->k->reads[slot].epoch, memory_order_relaxed) != p->flush_seen)
        return false;
    bool claimed = section_claimed(p->k, slot);
    for (const struct key *key = keys; key < keys + count; key++) {
        if (likely_false(claimed) && !ks_claim_allows(ks, key, false))
            return false;
        struct place place;
        const struct entry *e = section_lookup(ks, key, &place);
        if (e && (ks_expired(ks, e) || entry_is_open(e)))
            return false;
    }
    return true;
}

static hot_noinline hot_flatten bool shared_section_begin(struct ks *ks, const struct key *keys,
                                                          unsigned count)
{
    struct ks_private *p = ks->p;
    CHECK(p->held == NO_SLOT && !p->many);
    p->held = keys[0].slot;
    p->held_shared = true;
    p->tried = false;
    p->found.entry = NULL;
    p->flush_seen = ks_epoch(p->k);
    /* reader_enter() has executed the fence. */
    p->changes_shown = atomic_load_explicit(&p->share->changes, memory_order_relaxed);
    ks_look_at_clock(ks); /* before the claims, as in ks_lock() */
    if (likely_true(keys_are_readable(ks, keys, count)))
        return true;
    ks_unlock_shared(ks);
    return false;
}

bool ks_lock_shared(struct ks *ks, const struct key *keys, unsigned count)
{
    uint16_t slot = keys[0].slot;
    for (unsigned i = 1; i < count; i++)
        if (keys[i].slot != slot)
            return false;
    bool shared = slot_share(ks->p, slot) && shared_section_begin(ks, keys, count);
    uint64_t *word = &ks->p->shared_reads.slots[slot / 64], bit = UINT64_C(1) << slot % 64;
    *word = shared ? *word | bit : *word & ~bit;
    return shared;
}

void ks_unlock_shared(struct ks *ks)
{
    struct ks_private *p = ks->p;
    CHECK(p->changes_shown == atomic_load_explicit(&p->share->changes, memory_order_relaxed));
    p->held = NO_SLOT;
    p->held_shared = false;
    reader_leave(p);
}

void ks_peek(struct ks *ks, const struct key *key, void (*look)(const struct entry *e, void *arg),
             void *arg)
{
    struct ks_private *p = ks->p;
    if (!ks_holds_none(ks))
        return;
    /* An exclusive lock would end the shared mode. */
    bool shared =
        atomic_load_explicit(&p->k->writes[key->slot].lock, memory_order_relaxed) == LOCK_SHARED;
    if (!shared && shared_read_is_likely(&p->shared_reads, key->slot))
        return; /* a writer has interrupted the mode */
    if (shared ? !ks_lock_shared(ks, key, 1) : !section_try(ks, key->slot))
        return;
    struct place place;
    const struct entry *e =
        section_claimed(p->k, key->slot) ? NULL : section_lookup(ks, key, &place);
    if (e && !ks_expired(ks, e))
        look(e, arg);
    if (shared)
        ks_unlock_shared(ks);
    else
        ks_unlock(ks, key->slot);
}
