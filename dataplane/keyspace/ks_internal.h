/* What the files of keyspace/ share: the keyspace itself and an lcore's private part. */
#pragma once
#include "claim_queue.h"
#include "clock.h"
#include "directory.h"
#include "entry_clock.h"
#include "hot.h"
#include "keyspace.h"
#include "ks_memory.h"
#include "metrics.h"
#include "read_copy.h"
#include "retire.h"
#include "rng.h"
#include "slot.h"
#include "stock.h"

#define BITMAP_WORDS (KS_SLOTS_MAX / 64)

/* One lcore's share of the sums; written by it alone, relaxed; parts may be negative. Two lines
 * each, since processors fetch them in pairs. */
struct ks_share {
    _Alignas(2 * CACHE_LINE) _Atomic(int64_t) used_bytes;
    _Atomic(int64_t) account_bytes; /* outside of the data: FLUSHALL leaves it */
    _Atomic(int64_t) retired_bytes;
    _Atomic(int64_t) changes; /* of keys, ever */
};

/* The same of one database, as its slots lie (not by its number). */
struct ks_tally {
    _Atomic(int64_t) count;
    _Atomic(int64_t) expiring;
};
#define TALLIES_PER_LINE (CACHE_LINE / sizeof(struct ks_tally))

/* Of a database, as its slots lie: hashes of which fields have a time, those that FLUSHALL has
 * passed over among them; and these. w: any lcore, rarely. */
struct ks_timed {
    _Atomic(int64_t) count, stale;
};

struct keyspace {
    char *slot_pages; /* of the next three; zeroed memory that is not touched before it is used */
    size_t slot_pages_bytes;
    struct slot_read *reads;   /* [slots] */
    struct slot_write *writes; /* [slots] */
    struct slot_cold *cold;    /* [slots] */
    _Atomic(int64_t) *due_ms;  /* [slots]; ks_due_next(); 0: nothing; w, r: all */
    uint32_t slots;            /* a multiple of 64 */
    unsigned range_bits;       /* of slots of a database but the first */
    unsigned database_count;
    _Atomic(struct ks_database) *databases; /* by number */
    uint32_t swaps;                         /* of them; both: w: ks_swap(), ks_replace_all() … */
    _Atomic(uint32_t) swap_lock; /* … so that ks_lay_as() sees all or none of a change */
    unsigned tally_stride;
    struct ks_tally *tallies; /* [LCORES_MAX][tally_stride] */
    const struct object_ops *ops[OBJ_TYPES];
    struct s3fifo *s3fifo;
    /* hash_slots.h; [database_count - 1][SLOTS]; NULL outside a cluster. w: the holder of the
     * keyspace slot's lock, r: any thread; relaxed. */
    _Atomic(uint32_t) *hash_slot_counts;
    _Alignas(CACHE_LINE) _Atomic(uint32_t) epoch; /* of FLUSHALL; w: any lcore (rare), r: all */
    /* Claims of the whole keyspace, queued or granted; w: under claims.lock, r: all, a hint. */
    _Atomic(uint32_t) claims_all;
    _Atomic(uint32_t) tells;      /* TELL_CHANGES, and TELL_KEYS for each that asked; r: all */
    _Atomic(bool) follows;        /* ks_follow(); relaxed */
    _Atomic(uint8_t) s3fifo_mode; /* s3fifo.h */
    _Atomic(uint32_t) lcores;     /* one above the highest index in use */
    uint64_t retired_cap_bytes;   /* set at start */
    _Atomic(struct ks_cut *) cut; /* w: in a write barrier, r: all; cut.h */
    /* What FLUSHALL made invisible and nobody has taken apart yet; still in the sums. */
    _Alignas(CACHE_LINE) _Atomic(int64_t) stale_bytes;
    struct ks_tally *stale;       /* [database_count] */
    struct ks_timed *timed;       /* [database_count] */
    _Atomic(uint32_t) flush_lock; /* of stale_parts and of setting the sums above */
    int64_t stale_parts;          /* walks and detached indexes that are left */
    /* Indexes that FLUSHDB took away and that are being freed; w, r: all, relaxed. */
    _Atomic(uint32_t) dropped_parts;
    /* reservation.h: the sums of all handles' reservations and of their windows. */
    _Alignas(2 * CACHE_LINE) _Atomic(int64_t) reserved_bytes;
    _Atomic(int64_t) reserve_windows;
    _Alignas(2 * CACHE_LINE) _Atomic(uint32_t)
        watch_count; /* and waiting keys: slots that FLUSHALL must visit */
    /* For ks_interest(); w: the holder of the key's slot lock, r: any, relaxed. */
    _Atomic(uint32_t) watched_keys, waited_keys, waited_keys_also_gone;
    _Alignas(CACHE_LINE) _Atomic(uint32_t)
        expire_next;               /* bitmap word that active expiry takes next */
    _Atomic(int64_t) due_first_ms; /* of all slots; 0: of none, or somebody sees to it: … */
    _Atomic(uint32_t) due_walks;   /* … so many do */
    _Atomic(double) *mean_ttl_ms;  /* [database_count], where they lie: ks_expiry_means() … */
    _Atomic(double) mean_stale;    /* … w: any lcore, some times per tick */
    /* Slots that have entries, and that have entries with an expiry (of an index that FLUSHALL
     * passed over, too); w: the slot's lock holder, relaxed: hints to others. */
    _Alignas(CACHE_LINE) _Atomic(uint64_t) occupied[BITMAP_WORDS];
    _Atomic(uint64_t) volatiles[BITMAP_WORDS];
    _Atomic(uint64_t) tracked[BITMAP_WORDS]; /* slots with tracked keys; the same */
    _Atomic(uint64_t) waited[BITMAP_WORDS];  /* slots with blocked clients; the same */
    _Atomic(int64_t) tracked_count;          /* of those keys; w: any lcore */
    struct ks_share shares[LCORES_MAX];
    struct claim_queues claims;
    _Alignas(CACHE_LINE) _Atomic(int32_t) shields; /* shield.h: the number of sets */
    _Atomic(uint64_t) shielded[SLOTS / 64];
};

#define ACCOUNT_SAMPLES 64 /* elements looked at to account a new object */
#define NO_SLOT (-1)

/* Slots as a set, walked in ascending order. */
struct slot_set {
    uint64_t top; /* of summary */
    uint64_t summary[BITMAP_WORDS / 64];
    uint64_t bits[BITMAP_WORDS];
};

/* The last lookup of a locked section. It is valid while share.changes is unchanged:
 * section_change() increments that before an index changes, and no lookup runs in between. */
struct found {
    struct entry *entry; /* NULL: none */
    struct place place;
    int64_t changes;
    const uint8_t *name;
    uint64_t hash;
    uint16_t slot;
};

struct ks_private {
    struct keyspace *k;
    struct ks_share *share;
    struct ks_tally *tallies;
    unsigned index;
    struct rng rng;
    int64_t reserve_unused, reserve_window; /* reservation.h; 0 <= unused <= window */

    bool alone;      /* one_lcore.h */
    int held;        /* by ks_lock() or section_try(), or NO_SLOT */
    uint8_t section; /* SECTION_… of what is held */
    bool many;       /* inside ks_lock_many() */
    bool many_all;
    bool many_changed; /* tx_seq is odd */
    int many_one;      /* its slot, where it is a single one; NO_SLOT: they are in held_many */
    struct slot_set held_many;
    struct found found;
    int64_t changes_shown; /* as share.changes was then */

    bool many_claimed;
    struct claim *claim; /* ks_claim_enter() */
    int64_t loop_ms;     /* ks->now_ms outside of it */

    uint32_t flush_seen; /* epoch that ks_lock_many() brought its slots to */
    bool frozen;
    int64_t frozen_ms;

    struct stock stock;
    struct retire retire;
    int64_t retired_quota; /* see there; 0 before the first round */

    uint32_t *versions; /* of ks_get_many() */
    uint32_t versions_size;

    bool flushing; /* the walk over the slots after FLUSHALL */
    uint32_t flush_slot;
    uint32_t flush_epoch;

    uint64_t expire_slots; /* left of the bitmap word taken */
    uint32_t expire_word;
    uint32_t expire_seen, expire_stale; /* in the slot at hand */
    int64_t expire_tick_ms;
    uint32_t expire_credit;
    unsigned met_range;            /* the database that was looked at last */
    uint32_t met_alive, met_stale; /* there in this tick, with an expiry … */
    double met_ttl_ms;             /* … those alive, together */

    struct evict_pool *evict_pool;
    struct s3fifo_lcore *s3fifo;
    int64_t evict_credit;   /* evicted while over maxmemory, less what was let in since */
    int64_t evict_expected; /* share->used_bytes with what was let in; 0: not known */
    int32_t evict_steps;    /* left of the round's */
    bool s3fifo_used;       /* this lcore may have records in the queues, or in its batches */
    int64_t evict_again_ms; /* not on our own before that */
    uint32_t evict_fruitless; /* background slices in a row that have freed nothing */
    uint32_t dropped_seen;  /* k->dropped_parts, over maxmemory … */
    int64_t dropped_ms;     /* … and since when it is that */

    int64_t stall_since_ms; /* retired bytes are near their bound and no fewer since; 0: they are
                               not */
    uint64_t stall_bytes;

    /* The last slot whose lock was found taken, share.changes then, and the back-off (slot.c). */
    uint16_t contended_slot;
    int64_t contended_changes;
    uint32_t backoff_ns;

    struct read_copies copies;
};

static inline int64_t ks_now(const struct ks *ks)
{
    return ks->p->frozen ? ks->p->frozen_ms : ks->now_ms;
}

enum { SECTION_TRIED = 1 /* section_try() */, SECTION_TIMED = 2 /* its time stands still */ };

/* Not while a command's time stands still. */
static inline void ks_look_at_clock(struct ks *ks)
{
    if (ks->follows_clock && !ks->p->claim && !ks->p->frozen)
        ks->now_ms = clock_wall_ms();
    ks->p->section |= SECTION_TIMED;
}

/* A primary's commands see its keys as it does, whatever the clock says here. Who holds a lock may
 * be about to change what others have seen expired, and looks at the clock once. */
static inline bool ks_expired(struct ks *ks, const struct entry *e)
{
    if (likely_true(!entry_has_expiry(e)) || ks->applying)
        return false;
    if (!(ks->p->section & SECTION_TIMED) && ks->p->held != NO_SLOT)
        ks_look_at_clock(ks);
    return entry_expired(e, ks_now(ks));
}

static inline void expired_hide(struct ks *ks, const struct key *key)
{
    if (ks->on_hidden)
        ks->on_hidden(ks->hook_arg, key);
}

static inline void share_add(_Atomic(int64_t) *part, int64_t delta)
{
    atomic_store_explicit(part, atomic_load_explicit(part, memory_order_relaxed) + delta,
                          memory_order_relaxed);
}

/* Where the slot's database lies; 0: the cluster's slots. */
static inline unsigned slot_range(const struct keyspace *k, uint16_t slot)
{
    return likely_true(slot < SLOTS) ? 0 : 1 + ((unsigned)(slot - SLOTS) >> k->range_bits);
}

/* The same of a database's number. */
static inline unsigned database_range(const struct keyspace *k, unsigned number)
{
    struct ks_database in = k->databases[number];
    return slot_range(k, in.first);
}

/* ---- reservation.c ---- */
/* Makes the handle's unused reservation half of its window. */
void reservation_renew(struct ks_private *p);
/* Sets the window; 0 gives up the unused reservation. */
void reservation_resize(struct ks_private *p, int64_t window);
/* Adapts the window to maxmemory and to the number of lcores. */
void reservation_follow(struct ks_private *p, uint64_t max);
static inline void reservation_use(struct ks_private *p, int64_t bytes)
{
    p->reserve_unused -= bytes;
    if (likely_false((uint64_t)p->reserve_unused > (uint64_t)p->reserve_window))
        reservation_renew(p);
}

static inline void ks_used_add(struct ks *ks, int64_t bytes)
{
    share_add(&ks->p->share->used_bytes, bytes);
    reservation_use(ks->p, bytes);
}

static inline uint64_t slot_root(const struct keyspace *k, uint16_t slot)
{
    return atomic_load_explicit(&k->reads[slot].root, memory_order_acquire);
}

static inline void slot_root_set(struct keyspace *k, uint16_t slot, uint64_t root)
{
    atomic_store_explicit(&k->reads[slot].root, root, memory_order_release);
}

/* The index as a reader sees it: 0 when FLUSHALL has passed over it. epoch: loaded before, acquire.
 */
static inline uint64_t slot_root_at(const struct keyspace *k, uint16_t slot, uint32_t epoch)
{
    const struct slot_read *read = &k->reads[slot];
    if (atomic_load_explicit(&read->epoch, memory_order_acquire) != epoch)
        return 0;
    return atomic_load_explicit(&read->root, memory_order_acquire);
}

static inline bool section_claimed(const struct keyspace *k, uint16_t slot)
{
    return atomic_load_explicit(&k->writes[slot].claims, memory_order_acquire) |
           atomic_load_explicit(&k->claims_all, memory_order_acquire);
}

static inline uint32_t ks_epoch(const struct keyspace *k)
{
    return atomic_load_explicit(&k->epoch, memory_order_acquire);
}

static inline bool bitmap_has(_Atomic(uint64_t) *map, uint16_t slot)
{
    return atomic_load_explicit(&map[slot / 64], memory_order_relaxed) >> (slot % 64) & 1;
}

static hot_inline void bitmap_set(_Atomic(uint64_t) *map, uint16_t slot)
{
    if (!bitmap_has(map, slot))
        atomic_fetch_or_explicit(&map[slot / 64], UINT64_C(1) << (slot % 64), memory_order_relaxed);
}

static inline void bitmap_clear(_Atomic(uint64_t) *map, uint16_t slot)
{
    atomic_fetch_and_explicit(&map[slot / 64], ~(UINT64_C(1) << (slot % 64)), memory_order_relaxed);
}

/* ---- hash_slots.c ---- */
static inline bool has_hash_slot_counts(const struct keyspace *k, uint16_t slot)
{
    return likely_false(slot >= SLOTS) && k->hash_slot_counts;
}
void hash_slot_count_add(struct keyspace *k, const struct key *key, int delta);
/* Copies a keyspace slot's counters from another keyspace, or clears them if from is NULL. */
void hash_slot_counts_set(struct keyspace *k, uint16_t slot, const struct keyspace *from);

/* ---- keyspace.c ---- */
/* Those of to, which has as many, lie as those of from do. */
void databases_copy(struct keyspace *to, const struct keyspace *from);

/* ---- slot.c: sections ---- */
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
/* Takes the lock if nobody holds it; detaches an index that FLUSHALL has passed over. */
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

/* ---- claim.c ---- */
/* [locked] No claim keeps the key from being read. False: ks->met_claim is set. */
bool section_may_read(struct ks *ks, const struct key *key);

/* ---- sample.c ---- */
/* From first to before end; both are multiples of 64. */
struct slot_span {
    uint32_t first, end;
};
/* A random slot of the bitmap; false: none. */
bool slot_pick(struct ks *ks, _Atomic(uint64_t) *map, struct slot_span in, uint16_t *slot);
/* A random bucket chain of the slot; NULL: empty. */
const struct bucket *bucket_pick(struct ks *ks, uint16_t slot);

/* ---- expire.c ---- */
/* Deletes the expired keys of a chain, where the slot's lock is free. No lock is held. */
struct chain_expired {
    uint32_t seen; /* with an expiry */
    uint32_t stale, deleted;
    double ttl_ms; /* of the others, together */
    int64_t first_ms; /* earliest expiry time of the keys that remain, or INT64_MAX */
};
struct chain_expired chain_expire(struct ks *ks, const struct bucket *b, uint16_t slot);
/* The same for a reader that has met one, unless a lock is held: deleting takes one. */
void chain_tidy(struct ks *ks, const struct bucket *b, uint16_t slot);

/* ---- write.c ---- */
/* Why an entry goes. */
enum drop_reason { DROP_COMMAND, DROP_DETACH, DROP_EXPIRED, DROP_EVICTED, DROP_EVICTED_SHIELDED };
/* [locked] Unlinks the entry at place; tells the hook and the watchers; retires. False: it has
 * expired or is to be evicted, but somebody works under a claim of it. */
bool entry_drop(struct ks *ks, const struct key *key, struct place *place, enum drop_reason reason);
struct key key_of_entry(const struct entry *e, uint16_t slot);
/* What an entry that is stored in slot adds to the used bytes; and to what is due there. */
void entry_account(struct ks *ks, uint16_t slot, struct entry *e);

/* ---- due.c ---- */
/* [locked] An object with an encoding of ENC_…_TIMES was stored or has changed. */
void due_note_object(struct ks *ks, uint16_t slot, enum obj_type type, const void *object);
/* All of the slot came from another keyspace. */
void due_take_slot(struct ks *ks, const struct keyspace *from, uint16_t slot);

/* ---- crowded.c ---- */
/* Retired bytes are over their bound, or over the half from which on writers wait. */
enum retired_share { RETIRED_ALL = 1, RETIRED_HALF = 2 };
bool retired_over(const struct ks *ks, enum retired_share share);
/* What this lcore may have retired before retired_over(RETIRED_ALL) is worth a call; as the bound
 * was at the end of the last round. */
int64_t retired_quota(const struct ks *ks);
/* Over maxmemory: FLUSHDB has made room that is being freed. Nobody is refused, and nothing else
 * evicted, before that; not for ever, as in ks_crowded(). */
bool dropped_room_comes(struct ks *ks);

/* ---- entry_make.c ---- */
/* A copy of e with another expiry, that takes over its value; NULL: no memory. */
struct entry *entry_with_expiry(struct ks *ks, const struct entry *e, int64_t expiry_ms);

/* ---- read.c ---- */
static inline void miss_count(struct ks *ks, const struct key *key)
{
    metric_inc(keyspace_misses);
    if (ks->on_miss && !ks->met_claim)
        ks->on_miss(ks->hook_arg, key);
}
/* Before a look without a lock: others see by now what this lcore has changed. A processor stores
 * late, and giving up a lock does not wait for it. So of two lcores that each change a key and then
 * read the other's, both could find the old value. */
void changes_show_slowly(const struct ks *ks);
static inline void changes_show(const struct ks *ks)
{
    int64_t changes = atomic_load_explicit(&ks->p->share->changes, memory_order_relaxed);
    if (likely_false(changes != ks->p->changes_shown) && !ks->p->alone)
        changes_show_slowly(ks);
}
/* Records an access in the entry's clock, as the eviction policy requires. */
void entry_touch(struct ks *ks, struct entry *e);
uint32_t entry_clock_new(int64_t now_ms);
/* Counts a lookup that has found e, or NULL, in the statistics and in the entry's clock. */
static inline void lookup_count(struct ks *ks, const struct key *key, struct entry *e,
                                unsigned flags)
{
    if (!(flags & KS_READ_NO_STATS)) {
        if (e)
            metric_inc(keyspace_hits);
        else
            miss_count(ks, key);
    }
    if (e && !(flags & KS_READ_NO_TOUCH))
        entry_touch(ks, e);
}
/* One lock-free lookup, which also finds an expired entry. Returns false if a write disturbed it.
 */
bool read_unlocked(struct ks *ks, const struct key *key, struct entry **found);

/* ---- watch.c ---- */
enum watch_event { WATCH_CHANGED, WATCH_EXPIRED, WATCH_EVICTED };
/* [locked] Behind the change, so that whoever hears of it finds the new state. */
void watch_tell(struct ks *ks, const struct key *key, enum watch_event event);
static inline void watch_touch(struct ks *ks, const struct key *key, enum watch_event event)
{
    if (likely_false(ks->shared->writes[key->slot].heard != 0))
        watch_tell(ks, key, event);
}
/* FLUSHALL is about to detach the index: watchers of live keys. */
void watch_touch_all(struct ks *ks, uint16_t slot, uint64_t root);

/* ---- track.c ---- */
/* [locked] The key has changed, and somebody may want to hear of it. by_command: else it was time,
 * or want of memory. */
void track_touch(struct ks *ks, const struct key *key, bool by_command);
/* No handle is left. */
void track_free(struct keyspace *k);

/* ---- waiting.c ---- */
/* [locked] The key holds type now, which it did not. */
void wait_tell(struct ks *ks, const struct key *key, enum obj_type type);
/* [locked] FLUSHALL is about to detach the index: those who wait for keys that are in it. */
void wait_tell_all(struct ks *ks, uint16_t slot, uint64_t root);
static inline bool wait_any(const struct keyspace *k, uint16_t slot)
{
    return atomic_load_explicit(&k->writes[slot].waits, memory_order_relaxed) != NULL;
}

/* ---- cut.c ---- */
/* [locked] FLUSHALL detaches the slot's index. True: the cut has taken it over. */
bool cut_flush(struct ks *ks, uint16_t slot, uint64_t root);
/* [locked] The slot, empty after a flush, gets another index: nothing of it is the cut's. */
void cut_replace(struct ks *ks, uint16_t slot);
/* [locked] What the cut has under the key is kept, so that it may change in place. */
bool cut_settled(struct ks *ks, const struct key *key);
static inline bool cut_lives(const struct keyspace *k)
{
    return likely_false(atomic_load_explicit(&k->cut, memory_order_acquire) != NULL);
}

/* ---- flush.c ---- */
/* Of a database where its slots lie. */
struct ks_size range_size_live(const struct keyspace *k, unsigned range);
/* [locked] Detaches the slot's index when it is older than epoch. */
void flush_sync(struct ks *ks, uint16_t slot, uint32_t epoch);
/* At most budget slots; true: more is left. */
bool flush_walk(struct ks *ks, uint32_t budget);
/* One of the parts that FLUSHALL counts is gone. */
void flush_part_done(struct keyspace *k);
/* Returns the bytes of all keys, including flushed ones whose index has not been freed yet. */
int64_t flush_allocated_bytes(const struct keyspace *k);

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
