/* The state of shifts (locks/hot_slot.h). */
#pragma once
#include <stdatomic.h>
#include "keyspace.h"

#define HOT_QUEUES 256 /* slots that share a queue take their shifts one after the other */

/* w, r: any lcore; relaxed. */
struct hot_queue {
    alignas(2 * CACHE_LINE) _Atomic(uint32_t) tickets; /* taken so far */
    _Atomic(uint32_t) returned;                        /* of them, in any order */
    _Atomic(uint64_t) busy_until; /* expected end of the current shift; 0: there is none */
    /* Threads that wait for the slot's lock. A run loads this after each command, so it is not in
     * the cache line that the queued lcores poll. */
    alignas(CACHE_LINE) _Atomic(uint32_t) lock_waiters;
};

/* A slot that is hot for one lcore, which owns this. */
struct hot_slot {
    uint16_t slot;
    bool has_ticket;
    bool made_busy;        /* the current shift has set hot_queue.busy_until */
    uint32_t ticket;       /* the current or last one */
    uint32_t ahead;        /* estimated number of earlier tickets that are still out */
    uint32_t lone_tickets; /* in a row, with none of another lcore in between */
    uint64_t progress_tsc; /* when the slot was marked, `ahead` changed, or a shift began */
    uint64_t poll_tsc;     /* when to read the queue again */
    uint64_t shift_cycles; /* length of the last shift */
};
