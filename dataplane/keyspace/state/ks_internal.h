/* What the files of keyspace/ share: the keyspace itself and an lcore's private part. */
#pragma once
#include "bucket.h"
#include "claim_queue.h"
#include "clock.h"
#include "entry_clock.h"
#include "hot.h"
#include "hot_queue.h"
#include "keyspace.h"
#include "ks_memory.h"
#include "ks_upcalls.h"
#include "metrics.h"
#include "retire.h"
#include "rng.h"
#include "slot.h"
#include "stock.h"

#define BITMAP_WORDS (KS_SLOTS_MAX / 64)

/* One lcore's share of the sums; written by it alone, relaxed; parts may be negative. Two lines
 * each, since processors fetch them in pairs. */
struct ks_share {
    alignas(2 * CACHE_LINE) _Atomic(int64_t) used_bytes;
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
    struct slot_read *reads;     /* [slots] */
    struct slot_write *writes;   /* [slots] */
    struct slot_cold *cold;      /* [slots] */
    _Atomic(int64_t) *due_slots; /* [slots]; slot_due.h */
    uint32_t slots;              /* a multiple of 64 */
    unsigned range_bits;         /* of slots of a database but the first */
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
    alignas(CACHE_LINE) _Atomic(uint32_t) epoch; /* of FLUSHALL; w: any lcore (rare), r: all */
    /* Claims of the whole keyspace, queued or granted; w: under claims.lock, r: all, a hint. */
    _Atomic(uint32_t) claims_all;
    _Atomic(uint32_t) tells;      /* TELL_CHANGES, and TELL_KEYS for each that asked; r: all */
    _Atomic(uint8_t) follows;     /* bits of ownership.c; relaxed */
    _Atomic(uint8_t) s3fifo_mode; /* s3fifo.h */
    _Atomic(uint32_t) lcores;     /* one above the highest index in use */
    uint64_t retired_cap_bytes;   /* set at start */
    _Atomic(struct ks_cut *) cut; /* w: in a write barrier, r: all; cut.h */
    /* What FLUSHALL made invisible and nobody has taken apart yet; still in the sums. */
    alignas(CACHE_LINE) _Atomic(int64_t) stale_bytes;
    struct ks_tally *stale;       /* [database_count] */
    struct ks_timed *timed;       /* [database_count] */
    _Atomic(uint32_t) flush_lock; /* of stale_parts and of setting the sums above */
    int64_t stale_parts;          /* walks and detached indexes that are left */
    /* Indexes that FLUSHDB took away and that are being freed; w, r: all, relaxed. */
    _Atomic(uint32_t) dropped_parts;
    /* reservation.h: the sums of all handles' reservations and of their windows. */
    alignas(2 * CACHE_LINE) _Atomic(int64_t) reserved_bytes;
    _Atomic(int64_t) reserve_windows;
    alignas(2 * CACHE_LINE) _Atomic(uint32_t)
        watch_count; /* and waiting keys: slots that FLUSHALL must visit */
    /* For ks_interest(); w: the holder of the key's slot lock, r: any, relaxed. */
    _Atomic(uint32_t) watched_keys, waited_keys, waited_keys_also_gone;
    alignas(CACHE_LINE) _Atomic(int64_t) due_groups[BITMAP_WORDS]; /* slot_due.h */
    _Atomic(uint64_t) due_streams[BITMAP_WORDS]; /* slots with DEADLINE_STREAM; the same */
    _Atomic(int64_t) times_until_ms;             /* due.c */
    _Atomic(double) *mean_ttl_ms; /* [database_count], where they lie: ks_expiry_means() … */
    _Atomic(double) mean_stale;   /* … w: any lcore, some times per tick */
    /* Slots that have entries, and that have entries with an expiry (of an index that FLUSHALL
     * passed over, too); w: the slot's lock holder, relaxed: hints to others. */
    alignas(CACHE_LINE) _Atomic(uint64_t) occupied[BITMAP_WORDS];
    _Atomic(uint64_t) volatiles[BITMAP_WORDS];
    _Atomic(uint64_t) tracked[BITMAP_WORDS]; /* slots with tracked keys; the same */
    _Atomic(uint64_t) waited[BITMAP_WORDS];  /* slots with blocked clients; the same */
    _Atomic(int64_t) tracked_count;          /* of those keys; w: any lcore */
    _Atomic(uint64_t) module_keys;           /* module_keys.c; w: any lcore */
    _Atomic(uint8_t) json_rules;             /* the same */
    _Atomic(uint32_t) json_version;          /* the same */
    struct ks_share shares[LCORES_MAX];
    struct slot_reader readers[LCORES_MAX];
    struct hot_queue hot_queues[HOT_QUEUES];
    struct claim_queues claims;
    alignas(CACHE_LINE) _Atomic(int32_t) shields; /* shield.h: the number of sets */
    _Atomic(uint64_t) shielded[SLOTS / 64];
};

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

/* The position of a pass over the deadlines (expiry_pass.c). */
struct expiry_pass {
    int64_t begun_ms;
    uint32_t group, groups_left;
    uint64_t slots;         /* left of the group */
    uint64_t from;          /* the hash at which the first of them continues */
    unsigned lock_failures; /* in a row */
};

static inline bool expiry_pass_is_open(const struct expiry_pass *pass)
{
    return pass->groups_left > 0 || pass->slots != 0;
}

/* What an lcore knows for its choice between a shared and an exclusive lock (shared_read.c). */
struct shared_reads {
    uint64_t credit;          /* shared reads that have not yet paid for a return to shared mode */
    uint64_t exclusive_reads; /* towards the next trial */
    uint64_t since_write;     /* shared reads since this lcore last wrote to a slot that it reads */
    uint64_t slots[BITMAP_WORDS]; /* whose last read by this lcore was shared */
};

static inline bool shared_read_is_likely(const struct shared_reads *r, uint16_t slot)
{
    return r->slots[slot / 64] >> slot % 64 & 1;
}

struct ks_private {
    struct keyspace *k;
    struct ks_share *share;
    struct ks_tally *tallies;
    unsigned index;
    struct rng rng;
    int64_t reserve_unused, reserve_window; /* reservation.h; 0 <= unused <= window */

    bool alone; /* one_lcore.h */
    bool held_shared;
    int held;   /* by ks_lock(), ks_lock_shared() or section_try(), or NO_SLOT */
    bool tried; /* the lock was taken by section_try(), not for a command */
    bool many;  /* inside ks_lock_many() */
    bool many_all;
    bool many_changed; /* tx_seq is odd */
    int many_one;      /* its slot, where it is a single one; NO_SLOT: they are in held_many */
    struct slot_set held_many;
    struct found found;
    int64_t changes_shown; /* as share.changes was then */

    bool many_claimed;
    bool entered;        /* between ks_claim_enter() and ks_claim_leave() */
    struct claim *claim; /* ks_claim_enter() */
    int64_t loop_ms;     /* ks->now_ms outside of it */

    uint32_t flush_seen; /* epoch that ks_lock_many() brought its slots to */

    struct stock stock;
    struct retire retire;
    int64_t retired_quota; /* see there; 0 before the first round */

    uint32_t *versions; /* of ks_get_many() */
    uint32_t versions_size;

    bool flushing; /* the walk over the slots after FLUSHALL */
    uint32_t flush_slot;
    uint32_t flush_epoch;

    struct expiry_pass active_pass, renewal_pass; /* of ks_due_cycle() */
    struct expiry_pass keys_pass;                 /* of ks_expire_cycle() */
    bool renewing;                                /* the next slice continues renewal_pass */
    int64_t expire_tick_ms;
    unsigned means_range; /* the database that was sampled last */

    struct evict_pool *evict_pool;
    struct s3fifo_lcore *s3fifo;
    int64_t evict_credit;     /* evicted while over maxmemory, less what was let in since */
    int64_t evict_expected;   /* share->used_bytes with what was let in; 0: not known */
    int32_t evict_steps;      /* left of the round's */
    bool s3fifo_used;         /* this lcore may have records in the queues, or in its batches */
    int64_t evict_again_ms;   /* not on our own before that */
    uint32_t evict_fruitless; /* background slices in a row that have freed nothing */
    uint32_t dropped_seen;    /* k->dropped_parts, over maxmemory … */
    int64_t dropped_ms;       /* … and since when it is that */

    int64_t stall_since_ms; /* retired bytes are near their bound and no fewer since; 0: they are
                               not */
    uint64_t stall_bytes;

    /* hot_slot.h */
    uint16_t contended_slot; /* the last slot whose lock was found taken */
    uint64_t contended_tsc;
    bool in_shift;
    unsigned hot_places; /* one bit for each entry of hot that is in use */
    struct hot_slot hot[8];

    struct shared_reads shared_reads;

    struct turns *turns; /* turn.h, or NULL */
};

static inline int64_t ks_now(const struct ks *ks)
{
    return ks->now_ms;
}

/* Call it with no lock held, or just after locking. */
static inline void ks_look_at_clock(struct ks *ks)
{
    if (ks->follows_clock && !ks->p->entered)
        ks->now_ms = clock_wall_ms();
}

/* A primary's commands see its keys as it does, whatever the clock says here. */
static inline bool ks_expired(struct ks *ks, const struct entry *e)
{
    return likely_false(entry_has_expiry(e)) && !ks->applying && entry_expired(e, ks_now(ks));
}

/* [locked] Returns true if the lock or claim is that of a write command; see ks->writes. */
static inline bool write_holds(const struct ks *ks)
{
    return ks->writes && !ks->p->tried;
}

static inline void expired_hide(struct ks *ks, const struct key *key)
{
    /* A write repeats a lock-free lookup under its lock, but not under its claim. */
    CHECK_DELETED(!ks->writes || !ks_is_own(ks) ||
                  !(ks->p->claim || ks->p->many || (ks->p->held != NO_SLOT && !ks->p->tried)));
    if (ks->on_hidden)
        ks->on_hidden(ks->hook_arg, key);
}

static inline void share_add(_Atomic(int64_t) *part, int64_t delta)
{
    atomic_store_explicit(part, atomic_load_explicit(part, memory_order_relaxed) + delta,
                          memory_order_relaxed);
}

enum s3fifo_mode { S3FIFO_OFF, S3FIFO_DRAINING, S3FIFO_VOLATILE, S3FIFO_ALLKEYS };

static inline enum s3fifo_mode s3fifo_mode(const struct keyspace *k)
{
    return (enum s3fifo_mode)atomic_load_explicit(&k->s3fifo_mode, memory_order_relaxed);
}

static inline bool s3fifo_is_on(const struct keyspace *k)
{
    return s3fifo_mode(k) >= S3FIFO_VOLATILE;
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

static inline struct hot_queue *slot_hot_queue(struct keyspace *k, uint16_t slot)
{
    return &k->hot_queues[slot % HOT_QUEUES];
}

/* A hint, which may also stem from another slot of the same queue. */
static inline bool lock_has_waiters(struct keyspace *k, uint16_t slot)
{
    return atomic_load_explicit(&slot_hot_queue(k, slot)->lock_waiters, memory_order_relaxed) > 0;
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

/* ---- slot_pick.c ---- */
/* From first to before end; both are multiples of 64. */
struct slot_span {
    uint32_t first, end;
};

static inline struct slot_span range_span(const struct keyspace *k, unsigned range)
{
    uint32_t end = SLOTS + (range << k->range_bits);
    return (struct slot_span){range ? end - (1u << k->range_bits) : 0, end};
}

static inline uint64_t map_word(const _Atomic(uint64_t) *map, unsigned i)
{
    return atomic_load_explicit(&map[i], memory_order_relaxed);
}

static inline uint32_t map_count(const _Atomic(uint64_t) *map, struct slot_span in)
{
    uint32_t count = 0;
    for (unsigned i = in.first / 64; i < in.end / 64; i++)
        count += (uint32_t)__builtin_popcountll(map_word(map, i));
    return count;
}

/* A random slot of the bitmap; false: none. */
bool slot_pick(struct ks *ks, _Atomic(uint64_t) *map, struct slot_span in, uint16_t *slot);
/* Makes several independent picks. Returns their number, which is lower only if no slot is left. */
unsigned slots_pick(struct ks *ks, _Atomic(uint64_t) *map, struct slot_span in, uint16_t *slots,
                    unsigned wanted);

/* ---- totals.c ---- */
/* The keys of a database, by the position of its slots, with and without flushed ones. */
struct ks_size range_size(const struct keyspace *k, unsigned range);
struct ks_size range_size_live(const struct keyspace *k, unsigned range);
/* Sets how many of those keys FLUSHALL has made invisible. The caller holds flush_lock. */
void stale_set(struct keyspace *k, unsigned range, struct ks_size size, int64_t timed);
/* One of the parts that FLUSHALL counts is gone. */
void flush_part_done(struct keyspace *k);
/* Returns the bytes of all keys, including flushed ones whose index has not been freed yet. */
int64_t flush_allocated_bytes(const struct keyspace *k);

static inline struct key key_of_entry(const struct entry *e, uint16_t slot)
{
    struct slice name = entry_key(e);
    return (struct key){.name = name, .hash = key_hash(name), .slot = slot};
}
