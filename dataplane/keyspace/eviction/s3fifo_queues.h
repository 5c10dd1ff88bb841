/* The queues and the ghost set of S3-FIFO, and each lcore's batches of records on their way in and
 * out. Private to the s3fifo*.c files.
 *
 * No lock protects the queues (record_queue.h) or the ghost set (ghost.h). A record passes through
 * three private batches: outgoing, until its queue is chosen; staged, until a chunk is full; and
 * incoming, after its chunk was taken. Batches are short enough that all lcores together hold only
 * a few percent of the records, so the order is nearly that of one lcore. The memory of the queues
 * and the ghost set counts as used memory.
 *
 * Memory ordering: the ghost set's address is stored with release and protected by RCU. The tuning
 * is relaxed, and an update may be lost, which affects only the choice of a victim. */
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
    _Atomic(uint32_t) lock;  /* of this struct; taken before slot locks, and never waited for */
    _Atomic(int64_t) ran_ms; /* also read without the lock; relaxed */
    bool walking;            /* queueing all keys; the position follows */
    uint32_t walk_slot;
    uint64_t walk_prefix;
    int64_t walked_ms;          /* when the last walk ended */
    uint64_t unchecked[QUEUES]; /* records that compaction has yet to visit */
    struct ghost *rising;       /* being faulted in, or NULL */
};

#define MAIN_MARKS 3

/* What the policy has learned about the workload; see route_new(). */
struct s3fifo_tuning {
    _Atomic(int64_t) small_extra;   /* records by which the small queue's target exceeds a tenth */
    _Atomic(int64_t) new_key_bytes; /* moving average of the size of recently added keys */
    /* The small queue's evictions after each of the main queue's last quarter passes, the latest
     * first. */
    _Atomic(uint64_t) main_marks[MAIN_MARKS];
    _Atomic(uint64_t) main_steps; /* since the latest mark */
};

struct s3fifo {
    _Atomic(struct ghost *) ghost; /* or NULL; w: the holder of upkeep.lock */
    _Atomic(bool) wants_ghost;     /* a key was evicted while there was no ghost set */
    _Atomic(bool) rescan;          /* s3fifo_rescan(); relaxed */
    struct record_queue queues[QUEUES];
    alignas(2 * CACHE_LINE) _Atomic(uint64_t) evictions[QUEUES]; /* the ghost set's clocks */
    alignas(2 * CACHE_LINE) struct s3fifo_tuning tuning;
    alignas(2 * CACHE_LINE) struct s3fifo_upkeep upkeep;
    _Atomic(int64_t) mean_bytes; /* used memory per key; 0 if not known */
};

#define OUTGOING_MAX (3 * RECORD_CHUNK_MAX)

struct s3fifo_batch {
    unsigned next, count;
    /* If the queue's counter passes this while the batch is not empty, the lcore is much slower
     * than others. The counter is `taken` for an incoming batch and `pushed` for a staged one. */
    uint64_t overdue_at;
    uint64_t records[RECORD_CHUNK_MAX];
};

struct s3fifo_lcore {
    unsigned outgoing_count;
    unsigned chunk_records;           /* the length at which a staged batch is pushed */
    int64_t small_excess;             /* estimate of the small queue's length above its target */
    unsigned spared;                  /* keys queued again, less an allowance for each eviction */
    int64_t mean_bytes;               /* a recent value of s3fifo.mean_bytes */
    int64_t added_bytes, added_count; /* new keys since the last flush */
    bool favours_recency;             /* the small queue's target is above a quarter */
    unsigned growth_left;             /* steps by which it may grow before the next promotion */
    unsigned fills_left;              /* new keys that may fill the main queue's unused share */
    uint32_t tag_state;
    /* Background work runs once per millisecond, after a change of policy, and while it is due. */
    int64_t upkeep_ms;
    int upkeep_policy;
    bool upkeep_due;
    struct expired_first expiries;
    uint64_t outgoing[OUTGOING_MAX];
    uint8_t routes[OUTGOING_MAX];
    struct s3fifo_batch staged[QUEUES], incoming[QUEUES];
};

/* Routes the lcore's outgoing records to the ghost set and to its staged batches, and updates its
 * estimates (s3fifo_route.c). */
void queues_flush(struct ks *ks);

/* An insert into a full cache makes two records, one for the new key and one for the victim. */
static inline bool queues_flush_is_due(const struct s3fifo_lcore *l)
{
    return l->outgoing_count > 0 && l->outgoing_count >= 2 * l->chunk_records;
}

/* Pushes the lcore's staged batch, if it has records. When out of memory, it drops them and
 * requests a rescan. */
void queues_push(struct ks *ks, enum record_route queue);

/* Appends a record to the lcore's staged batch. */
static inline void queues_stage(struct ks *ks, enum record_route queue, uint64_t record)
{
    struct s3fifo_lcore *l = ks->p->s3fifo;
    struct s3fifo_batch *staged = &l->staged[queue];
    staged->records[staged->count++] = record;
    if (likely_false(staged->count >= l->chunk_records))
        queues_push(ks, queue);
}

/* Returns the length of a queue, including this lcore's batches but not those of others. */
uint64_t queues_length(const struct ks *ks, enum record_route queue);
/* Sets the lcore's chunk_records for queues of that total length. */
void queues_size_chunks(struct ks *ks, uint64_t records);
/* Pushes the lcore's overdue batches, so that an idle lcore protects no key from eviction. */
void queues_release_overdue(struct ks *ks);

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
