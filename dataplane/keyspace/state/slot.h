/* One slot's shared state: a read-mostly part and a writer's line (inside keyspace/ only).
 *
 * Memory ordering.
 *   root: release store by the lock's holder after the index behind it is complete; acquire load.
 *   tx_seq: odd while a change of several keys runs. Stored relaxed before the first change, whose
 *     words are release stores: a reader that saw such a word and then reads tx_seq sees it odd.
 *     Made even with release after the last change: a reader that acquires the even value sees all.
 *   version: the same for every change, odd from a section's first change to its end.
 *   epoch: the flush that the index belongs to. After FLUSHALL has moved the keyspace's epoch an
 * index of an older one is empty to readers; the next lock holder clears root, then stores epoch
 * with release, so a reader that acquires the new epoch cannot see the old root. */
#pragma once
#include <stdatomic.h>
#include "check.h"
#include "deadline_node.h"
#include "keyhash.h"
#include "keyspace.h"

struct slot_read {
    union {
        struct {
            _Atomic(uint32_t) tx_seq; /* w: lock holder, r: all */
            _Atomic(uint32_t) epoch;  /* w: lock holder, r: all */
        };
        _Atomic(uint64_t) seq_epoch; /* both, in one load: slot_undisturbed() */
    };
    _Atomic(uint64_t) root; /* w: lock holder, r: all; see directory.h */
};
static_assert(sizeof(struct slot_read) == 16, "four slots share a read-mostly line");

/* What seq_epoch is, but for tx_seq's upper bits, while no change of several keys runs and no flush
 * since epoch has passed the slot over. */
#define SLOT_UNDISTURBED (UINT64_C(0xffffffff) << 32 | 1)
static inline bool slot_undisturbed(uint64_t seq_epoch, uint32_t epoch)
{
    return (seq_epoch & SLOT_UNDISTURBED) == (uint64_t)epoch << 32;
}

struct slot_write {
    alignas(CACHE_LINE) _Atomic(uint32_t) lock; /* slot_lock.c */
    _Atomic(uint32_t) version;                  /* w: lock holder, r: all */
    _Atomic(uint32_t) count;                    /* entries; w: lock holder, r: all */
    _Atomic(uint32_t) expiring;                 /* of them with an expiry; w: lock holder, r: all */
    uint32_t buckets;                           /* not chained ones; lock holder */
    uint32_t heard; /* enum slot_heard: who is told of changes; lock holder */
    _Atomic(struct chain_table *) watches; /* w: lock holder, r: flush; NULL: nobody watches */
    _Atomic(uint32_t) claims;              /* w: under claims.lock, r: lock holder, a hint */
    uint32_t several;                      /* claims between open and close; lock holder */
    _Atomic(uint64_t) stamp;               /* stamp.h */
    _Atomic(struct ks_wait_table *) waits; /* w: lock holder, r: flush; NULL: nobody waits */
    struct track_node *tracked;            /* track.c; lock holder; NULL: no key is */
};
enum slot_heard {
    HEARD_WATCHES = 1,
    HEARD_TRACKED = 2,
    HEARD_ALL = 4, /* whichever key changes next: each change says so anew (ks_tell_keys()) */
};
static_assert(sizeof(struct slot_write) == CACHE_LINE, "a writer touches one line of the slot");

/* A slot's state that commands on ordinary keys without a TTL rarely touch. */
struct slot_cold {
    struct deadline_node deadlines; /* the root of deadlines.h; lock holder */
    uint32_t timed;                 /* hashes that have fields with a TTL; lock holder */
    uint32_t module_keys;           /* module_keys.h; lock holder */
};

/* An lcore's announcement that it reads under a shared lock (shared_read.h). Two cache lines,
 * because processors fetch them in pairs. */
struct slot_reader {
    alignas(2 * CACHE_LINE) _Atomic(uint32_t) slot; /* plus one, or 0; w: the lcore, r: writers */
};
/* Waits until the reader has left the slot. */
void slot_reader_wait(struct slot_reader *reader, uint16_t slot);

static inline bool slot_reader_is_in(const struct slot_reader *reader, uint16_t slot)
{
    return atomic_load_explicit(&reader->slot, memory_order_acquire) == slot + 1u;
}

/* The lock. Acquire on taking, release on giving up. Bounded spinning, then yields, then a futex:
 * the holder may have been descheduled. Only the slots of a keyspace that serves clients can be
 * LOCK_SHARED; lock those through section.h, which waits for their readers. */
enum { LOCK_FREE, LOCK_TAKEN, LOCK_WAITED_FOR, LOCK_SHARED };
/* The slow halves. The first returns true if it has taken the lock out of shared mode. */
bool slot_lock_wait(_Atomic(uint32_t) *lock);
void slot_lock_wake(_Atomic(uint32_t) *lock);

static inline bool slot_try_lock(_Atomic(uint32_t) *lock)
{
    uint32_t expected = LOCK_FREE;
    return atomic_compare_exchange_strong_explicit(lock, &expected, LOCK_TAKEN,
                                                   memory_order_acquire, memory_order_relaxed);
}

/* Takes the lock if it is shared. Readers may still be in the slot. */
static inline bool slot_try_revoke(_Atomic(uint32_t) *lock)
{
    uint32_t state = atomic_load_explicit(lock, memory_order_relaxed);
    return state == LOCK_SHARED &&
           atomic_compare_exchange_strong_explicit(lock, &state, LOCK_TAKEN, memory_order_acquire,
                                                   memory_order_relaxed);
}

static inline void slot_lock(_Atomic(uint32_t) *lock)
{
    if (likely_false(!slot_try_lock(lock)))
        (void)slot_lock_wait(lock);
}

/* Who begins to sleep right between the two is not woken, but looks again soon (slot_lock_wait()).
 * An exchange in their place would make each change wait until all that it has stored is in the
 * cache; so whoever then looks at what others store without this lock calls changes_show(). */
static inline void slot_unlock(_Atomic(uint32_t) *lock)
{
    uint32_t was = atomic_load_explicit(lock, memory_order_relaxed);
    atomic_store_explicit(lock, LOCK_FREE, memory_order_release);
    if (likely_false(was == LOCK_WAITED_FOR))
        slot_lock_wake(lock);
}
