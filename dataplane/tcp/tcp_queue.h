/* Connections that wait for their turn, by number, first in, first out: in a list beside them, so
 * that those that wait for nothing need no room for it. Each stands in it once at most, which a
 * flag of the connection says. It has room for all of them from the start, so that queueing cannot
 * fail. Owner: one lcore. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "check.h"

struct tcp_queue {
    uint32_t *from, *to; /* those that wait */
    uint32_t *end;       /* to is below it: there is room for one */
    uint32_t *at;        /* the memory */
};

/* Returns false if there is no memory. */
bool tcp_queue_init(struct tcp_queue *q, uint32_t conns_max);
/* Moves the waiting connections to the front of the memory. */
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

/* After the last one's turn: the memory that is used again is in the cache. */
static inline void tcp_queue_rewind(struct tcp_queue *q)
{
    if (likely_true(q->from == q->to))
        q->from = q->to = q->at;
}
