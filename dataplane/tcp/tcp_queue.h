/* A FIFO of connection IDs. It is a separate array, so that idle connections need no link field. A
 * connection flag ensures that each ID is queued at most once. The array is allocated for all
 * connections up front, so enqueueing cannot fail. Owner: one lcore. */
#pragma once
#include <stdint.h>
#include "check.h"

struct tcp_queue {
    uint32_t *from, *to; /* the queued IDs are [from, to) */
    uint32_t *end;       /* invariant: to < end */
    uint32_t *at;        /* start of the array */
};

/* Returns false if there is no memory. */
bool tcp_queue_init(struct tcp_queue *q, uint32_t conns_max);
/* Moves the queued IDs to the start of the array. */
void tcp_queue_compact(struct tcp_queue *q);

static inline uint32_t tcp_queue_count(const struct tcp_queue *q)
{
    return (uint32_t)(q->to - q->from);
}

static inline __attribute__((always_inline)) void tcp_queue_put(struct tcp_queue *q,
                                                                uint32_t number)
{
    uint32_t *to = q->to;
    *to++ = number;
    q->to = to;
    if (likely_false(to == q->end))
        tcp_queue_compact(q);
}

/* Restarts an empty queue at the start of the array, which is still in the CPU cache. */
static inline void tcp_queue_rewind(struct tcp_queue *q)
{
    if (likely_true(q->from == q->to))
        q->from = q->to = q->at;
}
