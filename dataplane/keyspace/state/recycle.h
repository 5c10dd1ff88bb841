/* The fast path of retire.h: returns the small blocks of replaced entries to the allocator for
 * later writes. Private to keyspace/.
 *
 * Blocks are collected by size class. At the end of a loop iteration, all collected blocks start
 * one grace period. When it has passed, they go to the lcore's free lists in one step. Only one
 * grace period is in progress at a time; new blocks are collected meanwhile.
 *
 * Owner: the lcore of the handle. */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include "check.h"
#include "ks_memory.h"

struct ks;
struct qsbr_grace;

/* Blocks per size class and grace period. Further blocks go through retire.h. */
#define RECYCLE_MAX 1024

struct recycle_lists {
    uint32_t counts[KS_MEM_CLASSES];
    void *blocks[KS_MEM_CLASSES][RECYCLE_MAX];
};

struct recycle {
    struct recycle_lists *lists[2];
    struct recycle_lists *open; /* the one of lists that collects; the other waits */
    uint64_t used, waiting;     /* bitmaps of the non-empty classes in the two lists */
    struct qsbr_grace *grace;   /* of the waiting lists; NULL: they are empty */
    int64_t begun_ms;           /* start of the last grace period */
};

/* Returns false when out of memory. */
bool recycle_init(struct recycle *r);
/* No blocks may be left: recycle_run() must have returned false. */
void recycle_fini(struct recycle *r);

/* The slow path of recycle_put(), for an empty or a full list. */
bool recycle_put_slow(struct recycle *r, void *block, unsigned class);
/* Queues a block that readers may still access. Returns false if its list is full. */
static inline bool recycle_put(struct recycle *r, void *block, unsigned class)
{
    struct recycle_lists *lists = r->open;
    uint32_t count = lists->counts[class];
    if (likely_false(count - 1 >= RECYCLE_MAX - 1))
        return recycle_put_slow(r, block, class);
    lists->blocks[class][count] = block;
    lists->counts[class] = count + 1;
    return true;
}

/* Returns true if that many retired items justify a grace period of their own. */
bool recycle_is_worth_grace(const struct ks *ks, uint32_t items);
/* Frees the waiting blocks if their grace period has passed. */
void recycle_end(struct ks *ks, struct recycle *r);
/* Called once per loop iteration. With idle, even a small batch starts a grace period. Returns true
 * if blocks are left. */
bool recycle_run_slow(struct ks *ks, struct recycle *r, bool idle);
static inline bool recycle_run(struct ks *ks, struct recycle *r, bool idle)
{
    return (r->used | r->waiting) != 0 && recycle_run_slow(ks, r, idle);
}
