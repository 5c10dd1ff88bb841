/* A FIFO of sessions that are ready to run. It is a ring of pointers, so idle sessions need no list
 * field. The ring grows and never shrinks. A zeroed queue is empty. Owner: one lcore. */
#pragma once
#include <stdint.h>
#include <stdlib.h>
#include "check.h"
#include "hot.h"
#include "reserve.h"

struct session;

#define SESSION_QUEUE_FIRST 256u /* initial size; all sizes are powers of two */

struct session_queue {
    struct session **at;
    uint32_t from, to, size; /* from and to are free-running indexes */
};

static inline uint32_t session_queue_count(const struct session_queue *q)
{
    return q->to - q->from;
}

static hot_noinline __attribute__((unused)) void session_queue_grow_put(struct session_queue *q,
                                                                        struct session *s)
{
    uint32_t count = session_queue_count(q), size = q->size ? 2 * q->size : SESSION_QUEUE_FIRST;
    struct session **at = must_malloc(size * sizeof(struct session *));
    for (uint32_t i = 0; i < count; i++)
        at[i] = q->at[(q->from + i) & (q->size - 1)];
    free(q->at);
    at[count] = s;
    *q = (struct session_queue){.at = at, .to = count + 1, .size = size};
}

static inline void session_queue_put(struct session_queue *q, struct session *s)
{
    if (likely_false(session_queue_count(q) == q->size))
        session_queue_grow_put(q, s);
    else
        q->at[q->to++ & (q->size - 1)] = s;
}

/* Removes and returns the first session. The queue must not be empty. */
static inline struct session *session_queue_take(struct session_queue *q)
{
    CHECK_DEBUG(session_queue_count(q) > 0);
    return q->at[q->from++ & (q->size - 1)];
}

static inline void session_queue_free(struct session_queue *q)
{
    free(q->at);
    *q = (struct session_queue){0};
}
