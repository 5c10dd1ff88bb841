/* Small pieces of memory on their way from what a write has replaced to what a later one stores:
 * the quick half of retire.h. Inside keyspace/ only.
 *
 * They are collected by size class. At the end of a round all of them begin a grace period
 * together, and when it has passed they go to where the next allocations come from, in one go. One
 * grace period is under way at a time; meanwhile others are collected.
 *
 * Owner: the lcore of the handle. */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include "check.h"
#include "ks_memory.h"

struct ks;
struct qsbr_grace;

/* Of each class, between two grace periods. What is more goes by retire.h. */
#define RECYCLE_MAX 1024

struct recycle_lists {
    uint32_t counts[KS_MEM_CLASSES];
    void *blocks[KS_MEM_CLASSES][RECYCLE_MAX];
};

struct recycle {
    struct recycle_lists *lists[2];
    struct recycle_lists *open; /* collects: one of them; the other waits */
    uint32_t used, waiting;     /* classes that have some: a bit each */
    struct qsbr_grace *grace;   /* of those that wait; NULL: none do */
    int64_t begun_ms;           /* the last one */
};

/* False: out of memory. */
bool recycle_init(struct recycle *r);
/* None may be left: recycle_run() has said so. */
void recycle_fini(struct recycle *r);

/* The first one, or one too many. */
bool recycle_put_slow(struct recycle *r, void *piece, unsigned class);
/* Readers may still look at it. False: there is no room. */
static inline bool recycle_put(struct recycle *r, void *piece, unsigned class)
{
    struct recycle_lists *lists = r->open;
    uint32_t count = lists->counts[class];
    if (likely_false(count - 1 >= RECYCLE_MAX - 1))
        return recycle_put_slow(r, piece, class);
    lists->blocks[class][count] = piece;
    lists->counts[class] = count + 1;
    return true;
}

/* If the grace period that is under way has passed, its pieces are ready. */
void recycle_end(struct ks *ks, struct recycle *r);
/* Once per round; idle: few are enough for a grace period. True: some are left. */
bool recycle_run_slow(struct ks *ks, struct recycle *r, bool idle);
static inline bool recycle_run(struct ks *ks, struct recycle *r, bool idle)
{
    return (r->used | r->waiting) != 0 && recycle_run_slow(ks, r, idle);
}
