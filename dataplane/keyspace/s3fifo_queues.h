/* The queues and the ghost set of S3-FIFO, and each lcore's batches of records on their way in and
 * out. Private to the s3fifo*.c files.
 *
 * One spinlock protects the queues and the ghost set. An lcore takes it once per batch, possibly
 * under a slot lock, and takes no other lock under it. Their memory counts as used memory. */
#pragma once
#include "expired_first.h"
#include "ghost.h"
#include "record_queue.h"
#include "s3fifo.h"

/* A record: upper half of the hash 32 | slot 16 | tag 8 | low byte of the hash 8. The index uses
 * no other bits of a hash, so a record can be looked up like one. */
static inline uint64_t record_make(const struct key *key, unsigned tag)
{
    return (key->hash & UINT64_C(0xffffffff000000ff)) | (uint64_t)key->slot << 16 | tag << 8;
}

static inline uint16_t record_slot(uint64_t record)
{
    return (uint16_t)(record >> 16);
}

static inline unsigned record_tag(uint64_t record)
{
    return record >> 8 & 255;
}

/* Where a record goes. The first two also number the queues. */
enum record_route {
    ROUTE_SMALL,
    ROUTE_MAIN,
    ROUTE_PROMOTED, /* from the small to the main queue */
    ROUTE_SPARED,   /* from the end of the main queue to its start */
    ROUTE_NEW,      /* to the main queue if the ghost set knows the key, else to the small one */
    ROUTE_EVICTED_SMALL, /* to the ghost set */
    ROUTE_EVICTED_MAIN,
};
#define QUEUES 2

/* The progress of background work (s3fifo_upkeep.c). */
struct s3fifo_upkeep {
    _Atomic(uint32_t) lock; /* of this struct; taken before slot locks, and never waited for */
    bool walking;           /* queueing all keys; the position follows */
    uint32_t walk_slot;
    uint64_t walk_prefix;
    int64_t walked_ms;           /* when the last walk ended */
    uint64_t unchecked[QUEUES];  /* records that compaction has yet to visit */
    struct ghost rising, fading; /* being faulted in, and being unmapped */
};

#define MAIN_MARKS 3

/* What the policy has learned about the workload; see route_new(). */
struct s3fifo_tuning {
    uint64_t small_extra;  /* records by which the small queue's target exceeds a tenth */
    unsigned growth_left;  /* steps by which it may grow before the next promotion */
    unsigned fills_left;   /* new keys that may fill the main queue's unused share */
    int64_t new_key_bytes; /* moving average of the size of recently added keys */
    uint64_t small_evictions;
    /* small_evictions after each of the main queue's last quarter passes, the latest first. */
    uint64_t main_marks[MAIN_MARKS];
    uint64_t main_steps; /* since the latest mark */
};

struct s3fifo {
    struct expired_first *expired;
    _Atomic(bool) rescan; /* s3fifo_rescan(); relaxed */
    _Alignas(CACHE_LINE) _Atomic(uint32_t) lock;
    struct record_queue queues[QUEUES];
    struct ghost ghost;
    bool wants_ghost; /* a key was evicted while there was no ghost set */
    struct s3fifo_tuning tuning;
    _Alignas(CACHE_LINE) struct s3fifo_upkeep upkeep;
};

#define OUTGOING_BATCH 32 /* records that are worth taking the lock for */
#define OUTGOING_MAX 128
#define INCOMING_BATCH 16

struct s3fifo_lcore {
    uint64_t outgoing[OUTGOING_MAX];
    uint8_t routes[OUTGOING_MAX];
    unsigned outgoing_count;
    struct s3fifo_incoming {
        uint64_t records[INCOMING_BATCH];
        unsigned next, count;
    } incoming[QUEUES];
    int64_t small_excess;             /* estimate of the small queue's length above its target */
    unsigned spared;                  /* keys queued again, less an allowance for each eviction */
    int64_t mean_bytes;               /* used memory per key; 0 if not known */
    int64_t added_bytes, added_count; /* new keys since the last exchange with the queues */
    bool favours_recency;             /* the small queue's target is above a quarter */
    uint32_t tag_state;
    struct expired_first_lcore expiries;
    /* Background work runs once per millisecond, after a change of policy, and while it is due. */
    int64_t upkeep_ms;
    int upkeep_policy;
    bool upkeep_due;
};

/* Moves the lcore's outgoing records to the shared queues. Records for which there is no memory
 * are dropped, and a rescan is requested. */
void queues_flush(struct ks *ks);

static inline void queues_put(struct ks *ks, uint64_t record, enum record_route route)
{
    struct s3fifo_lcore *l = ks->p->s3fifo;
    l->outgoing[l->outgoing_count] = record;
    l->routes[l->outgoing_count] = (uint8_t)route;
    l->small_excess += route == ROUTE_SMALL || route == ROUTE_NEW;
    if (likely_false(++l->outgoing_count == OUTGOING_MAX))
        queues_flush(ks);
}

/* Removes the oldest record of a queue; its bucket and entry have been prefetched. Returns false
 * if the queue is empty. No slot lock may be held. */
bool queues_take(struct ks *ks, enum record_route queue, uint64_t *record);

/* ---- s3fifo.c ---- */
/* [locked] Gives the entry a new record, which makes any other stale. An entry that the mode does
 * not allow to be evicted gets none. */
void s3fifo_enqueue(struct ks *ks, const struct key *key, struct entry *e, enum record_route route,
                    unsigned frequency);
/* Queues the record's key again with the same frequency, or drops the record if it is stale. */
void s3fifo_rotate(struct ks *ks, uint64_t record, enum record_route queue);
