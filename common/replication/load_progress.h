/* A data set on its way in, as clients and INFO see it. One per node; all zero: none.
 *
 * While state is not LOAD_NONE the node's keyspace is not a data set that may be saved, or sent to
 * a replica. Memory ordering: state is stored with release after what it announces, the data set in
 * its place for one, and loaded with acquire; numbers are relaxed. */
#pragma once
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

enum load_state {
    LOAD_NONE,
    LOAD_ALL,   /* there is nothing to serve: -LOADING */
    LOAD_ASIDE, /* the old data set is served meanwhile */
    LOAD_LOST,  /* nothing comes: a primary without its data, which replicas may have */
};

struct load_progress {
    _Atomic(uint32_t) state;         /* w: whoever ordered it */
    _Atomic(int64_t) start_ms;       /* w: the loading thread, as all below; wall clock */
    _Atomic(uint64_t) bytes;         /* read so far, … */
    _Atomic(uint64_t) size;          /* … of so many; 0: unknown */
    _Atomic(uint64_t) used_mem;      /* of the node that wrote it, at that time; 0: unknown */
    _Atomic(uint64_t) keys, expired; /* loaded, left out; of the last one, once it is complete */
};

static inline enum load_state load_state_get(struct load_progress *p)
{
    return (enum load_state)atomic_load_explicit(&p->state, memory_order_acquire);
}

/* There is nothing to serve, to save or to send. */
static inline bool load_state_empty(enum load_state state)
{
    return state == LOAD_ALL || state == LOAD_LOST;
}

static inline void load_state_set(struct load_progress *p, enum load_state state)
{
    atomic_store_explicit(&p->state, state, memory_order_release);
}
