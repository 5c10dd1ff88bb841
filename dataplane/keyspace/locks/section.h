/* Locked sections, as the higher layers of the keyspace use them. Owner: the lcore of ks. */
#pragma once
#include "ks_internal.h"

/* As slot_try_lock(). An atomic instruction waits for all earlier stores, which often miss the
 * cache, so the only lcore of a node avoids it. */
static inline bool section_lock_try(const struct ks_private *p, _Atomic(uint32_t) *lock)
{
    if (!p->alone)
        return slot_try_lock(lock);
    if (likely_false(atomic_load_explicit(lock, memory_order_relaxed) != LOCK_FREE))
        return false;
    atomic_store_explicit(lock, LOCK_TAKEN, memory_order_relaxed);
    return true;
}
/* Takes the lock after section_lock_try() has failed, and waits for its shared readers. */
void section_lock_wait(struct keyspace *k, uint16_t slot);
/* Takes the lock unless it has an exclusive holder; detaches an index that FLUSHALL has passed
 * over. It waits for shared readers, because a hot slot may never be without one. */
bool section_try(struct ks *ks, uint16_t slot);
/* The slot's version odd, which sends readers of several keys to the lock, though nothing in it has
 * changed yet. */
static inline void section_disturb(struct ks *ks, uint16_t slot)
{
    _Atomic(uint32_t) *version = &ks->shared->writes[slot].version;
    uint32_t value = atomic_load_explicit(version, memory_order_relaxed);
    if (!(value & 1))
        atomic_store_explicit(version, value + 1, memory_order_relaxed);
}
/* The first change within ks_lock_many(): tx_seq of all its slots odd. */
void section_many_changes(struct ks *ks);
/* Before the first and every further change in the section: version and tx_seq odd. */
static inline void section_change_untold(struct ks *ks, uint16_t slot)
{
    struct ks_private *p = ks->p;
    CHECK_DEBUG(ks_holds(ks, slot));
    if (likely_false(p->many) && !p->many_changed)
        section_many_changes(ks);
    share_add(&p->share->changes, 1);
    section_disturb(ks, slot);
}
/* keyspace.tells */
enum { TELL_CHANGES = 1, TELL_KEYS = 2 };
static inline uint32_t ks_tells(const struct keyspace *k)
{
    return atomic_load_explicit(&k->tells, memory_order_relaxed);
}
/* [locked] Somebody wants to hear which key it is that changes now: watch_touch() says so. */
static inline void section_mark(struct ks *ks, uint16_t slot, uint32_t tells)
{
    if (tells >= TELL_KEYS)
        ks->shared->writes[slot].heard |= HEARD_ALL;
}
/* The same for what is neither expiry nor eviction. */
static inline void section_change(struct ks *ks, uint16_t slot)
{
    uint32_t tells = ks_tells(ks->shared);
    if (likely_false(tells)) {
        if (tells & TELL_CHANGES)
            ks->on_change(ks->hook_arg, slot);
        section_mark(ks, slot, tells);
    }
    section_change_untold(ks, slot);
}
/* ks_lock_many() for the slots of keys. */
void section_begin_keys(struct ks *ks, const struct key *keys, unsigned n);
void slot_count_add(struct ks *ks, uint16_t slot, int delta);
/* The same for one key that is added (1) or removed (-1). */
void slot_count_key(struct ks *ks, const struct key *key, int delta);
void slot_expiring_add(struct ks *ks, uint16_t slot, int delta);
void slot_timed_add(struct ks *ks, uint16_t slot, int delta);
/* An entry with the head was was replaced by one with the head is, or has changed to it; 0: none
 * was, or is there. */
void slot_counted_change(struct ks *ks, uint16_t slot, uint32_t was, uint32_t is);
static inline void slot_counted(struct ks *ks, uint16_t slot, uint32_t was, uint32_t is)
{
    if (likely_false((was ^ is) & HEAD_COUNTED))
        slot_counted_change(ks, slot, was, is);
}
bool slot_set_has(const struct slot_set *set, uint16_t slot);
void slot_set_add(struct slot_set *set, uint16_t slot);
/* The first of them from `from` on, or NO_SLOT. */
int slot_set_next(const struct slot_set *set, unsigned from);
/* Around an operation marked [locked] on a slot: locks when the caller works under a claim. Begin's
 * result is for end. */
void section_begin_claimed(struct ks *ks, uint16_t slot);
static inline bool section_begin(struct ks *ks, uint16_t slot)
{
    if (likely_true(ks->p->held == slot || ks_holds(ks, slot)))
        return false;
    section_begin_claimed(ks, slot);
    return true;
}
static inline void section_end(struct ks *ks, uint16_t slot, bool begun)
{
    if (likely_false(begun))
        ks_unlock(ks, slot);
}
/* [locked] A claim that changes several keys opens or closes the slot: tx_seq and version stay odd
 * in between, whoever else changes something in the slot. */
void section_several(struct ks *ks, uint16_t slot, bool open);
/* Within ks_lock_many(), whose end leaves it open. */
void section_several_from_many(struct ks *ks, uint16_t slot);

/* [locked] No claim keeps the key from being read. False: ks->met_claim is set. */
bool section_may_read(struct ks *ks, const struct key *key);

/* [locked] The section goes by that epoch. */
static inline void section_sync(struct ks *ks, uint16_t slot, uint32_t epoch)
{
    ks->p->flush_seen = epoch;
    if (likely_false(atomic_load_explicit(&ks->shared->reads[slot].epoch, memory_order_relaxed) !=
                     epoch))
        flush_sync(ks, slot, epoch);
}

/* [locked] The slot's index, after a FLUSHALL that the section itself did. */
static hot_inline uint64_t section_root(struct ks *ks, uint16_t slot)
{
    section_sync(ks, slot, ks->p->flush_seen);
    return slot_root(ks->shared, slot);
}
