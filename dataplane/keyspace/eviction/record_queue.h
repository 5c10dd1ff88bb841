/* A FIFO queue of 64-bit records that all lcores share without a lock. Records enter and leave in
 * chunks, which form a linked list. Their memory counts as used memory. Private to keyspace/.
 *
 * A producer exchanges the tail and then links its predecessor, as in Vyukov's MPSC queue. A
 * consumer advances the head with a compare-and-swap, as in the queue of Michael and Scott (PODC
 * 1996). The head is the chunk that was taken last. It is retired by RCU, which also rules out the
 * ABA problem. No lcore waits for another: a producer that stalls between its two steps only makes
 * the queue appear to end before its chunk.
 *
 * Memory ordering. A chunk is linked with a release store, which the consumer loads with acquire.
 * The head and the tail change with acquire and release, so that the next lcore sees the link of
 * the chunk that they point to. The counters are relaxed and only serve as estimates. */
#pragma once
#include "ks_internal.h"

#define RECORD_CHUNK_MAX 126 /* with its header, such a chunk takes 1 KB */

struct record_link {
    _Atomic(struct record_link *) next;
};

struct record_queue {
    alignas(2 * CACHE_LINE) _Atomic(struct record_link *) tail;
    _Atomic(uint64_t) pushed; /* records, ever */
    alignas(2 * CACHE_LINE) _Atomic(struct record_link *) head;
    _Atomic(uint64_t) taken;  /* records, ever */
    struct record_link start; /* the head until the first chunk is taken */
};

/* Initializes a zeroed queue. */
void record_queue_init(struct record_queue *q);
/* Frees all chunks. No handle may be left. */
void record_queue_fini(struct record_queue *q);
/* Appends 1 to RECORD_CHUNK_MAX records as one chunk. Returns false when out of memory. */
bool record_queue_push(struct ks *ks, struct record_queue *q, const uint64_t *records,
                       unsigned count);
/* Moves the records of the oldest chunk to out. Returns their number, or 0 if there is no chunk. */
unsigned record_queue_take(struct ks *ks, struct record_queue *q, uint64_t out[RECORD_CHUNK_MAX]);

static inline uint64_t record_queue_pushed(const struct record_queue *q)
{
    return atomic_load_explicit(&q->pushed, memory_order_relaxed);
}

static inline uint64_t record_queue_taken(const struct record_queue *q)
{
    return atomic_load_explicit(&q->taken, memory_order_relaxed);
}

static inline uint64_t record_queue_count(const struct record_queue *q)
{
    uint64_t taken = record_queue_taken(q), pushed = record_queue_pushed(q);
    return pushed > taken ? pushed - taken : 0;
}
