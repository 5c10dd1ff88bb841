/* Tracks how far each lcore is behind its input, which tells a new subscription how early its
 * SUBSCRIBE may have reached the node (catch_up.h).
 *
 * An lcore's horizon is a time before which it has served all input. Packets carry no arrival
 * time, so a request is taken to have arrived right after the horizon. A packet that another lcore
 * has forwarded brings that lcore's horizon with it.
 *
 * The horizon of a sleeping or descheduled lcore stands still. A SUBSCRIBE that wakes it would get
 * messages whose publishers had their replies before it was sent. A publishing lcore therefore
 * polls the descriptors of resting lcores before it replies, and advances the horizon of those
 * without input. This never waits, and happens at most once per LAG_PROBE_US for each lcore.
 *
 * Owner: the lcore, except where noted. Times are monotonic; 0 means none.
 * Memory ordering: the horizon is stored with release after the catch-up that needed the old one.
 * An lcore clears input_fd and executes a release fence before it takes input. A prober that finds
 * the queue empty because of that also finds input_fd cleared when it loads it again. */
#pragma once
#include <stdatomic.h>
#include <stdint.h>

struct worker;

#define LAG_PROBE_US 10
/* A receive queue that never drains is taken to hold the packets of at most so many iterations. */
#define LAG_QUEUE_ROUNDS 32

/* Forwarded input that may not have been served yet. */
struct lag_forwarded {
    uint64_t since_us; /* the earliest horizon that came with it */
    uint64_t round_us; /* the iteration that took the last of it */
};

struct lag {
    alignas(64) _Atomic(uint64_t) served_us; /* start of the last finished iteration; r: any */
    _Atomic(uint64_t) horizon_us;            /* r: any */
    _Atomic(uint64_t) idle_us;               /* a prober found no input at this time; w: any */
    /* While the lcore holds no unserved input, 1 + a descriptor that is readable when some has
     * arrived. Otherwise 0. r: any. */
    _Atomic(int) input_fd;

    alignas(64) uint64_t received_us; /* all packets from before this time have been received */
    uint64_t queue_mark_us;           /* the next received_us, if the queue does not drain */
    uint32_t queue_rounds;
    uint64_t turn_us, last_turn_us;    /* the input from before it belongs to this, the last turn */
    struct lag_forwarded forwarded[2]; /* the newer, the older */
    uint64_t probe_due_us;
    bool unprobed; /* a message was published since the last probe */
};

/* ---- for the loop, in this order ---- */

/* Call it before taking any input. */
static inline void lag_wake(struct lag *own)
{
    atomic_store_explicit(&own->input_fd, 0, memory_order_relaxed);
    atomic_thread_fence(memory_order_release);
}

/* The iteration that began at round_us has polled the receive queues, and emptied them or not. */
static inline void lag_received(struct lag *own, uint64_t round_us, bool drained)
{
    if (!drained && ++own->queue_rounds < LAG_QUEUE_ROUNDS)
        return;
    own->received_us = drained ? round_us : own->queue_mark_us;
    own->queue_mark_us = round_us;
    own->queue_rounds = 0;
}

/* That iteration has taken input which another thread has had since since_us at the earliest. */
void lag_forwarded(struct lag *own, uint64_t round_us, uint64_t since_us);

/* Begins a turn of all clients that have input. Local sockets have been read up to local_us. */
static inline void lag_turn_begin(struct lag *own, uint64_t local_us)
{
    own->last_turn_us = own->turn_us;
    own->turn_us = local_us < own->received_us ? local_us : own->received_us;
}

/* Ends the turn. deferred: some input is left for the next one. */
void lag_turn_end(struct lag *own, uint64_t round_us, bool deferred);

/* The lcore has served all input that it has taken, and fd is readable if more has arrived. */
static inline void lag_rest(struct lag *own, int fd)
{
    atomic_store_explicit(&own->input_fd, fd + 1, memory_order_release);
}

/* Advances the horizons of the resting lcores that have no input. now_us is the current time, not
 * that of the iteration's start. */
void lag_probe(struct worker *w, uint64_t now_us);

/* ---- results ---- */

/* Returns the time after which all unserved input in the lcore's own queues has arrived. */
uint64_t lag_horizon_us(const struct lag *lag);
/* The same for forwarded input; UINT64_MAX if there is none. */
uint64_t lag_forwarded_us(const struct lag *own);
