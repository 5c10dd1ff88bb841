/* Keeps a replica's clients away from the unfinished partitions of an apply batch (apply_batch.h).
 *
 * Isolation. The owner sets all bits of `pending` and waits for a grace period before the first
 * command runs, so a command that was admitted earlier has ended or holds a claim. A later command
 * waits while one of its keys is in a pending partition. It therefore sees the state at the end of
 * the batch, even if other partitions are still running.
 *
 * Memory ordering. The owner stores `untaken` with release after it has filled the batch, and an
 * lcore takes a partition with acquire. That lcore clears the bit in `pending` with release after
 * the partition's last command. The owner and the readers load `pending` with acquire.
 *
 * Owner: each lcore calls these functions for itself. */
#pragma once
#include <stdatomic.h>
#include "command.h"
#include "exec_worker.h"
#include "session.h"

#define APPLY_PARTITIONS 64

struct apply_node {
    _Atomic(uint64_t) pending; /* a bit for each partition that is unfinished */
    _Atomic(uint64_t) untaken; /* a bit for each partition that no lcore has taken */
    /* A bit for each lcore that has held a client back. The next isolated batch waits until these
     * clients have had a turn. Relaxed: it affects only fairness. */
    _Atomic(uint64_t) holding;
    _Atomic(struct worker *) owner; /* NULL: no batch is prepared or running */
    struct apply_batch *batch;      /* w: the owner, r: an lcore that has taken a partition */
    bool forced;
};

/* Every database has a multiple of APPLY_PARTITIONS slots, so a hash slot and the keyspace slots of
 * its keys are in the same partition. */
static inline unsigned apply_partition(uint16_t slot)
{
    return slot % APPLY_PARTITIONS;
}

static inline uint64_t apply_pending(const struct worker *w)
{
    return atomic_load_explicit(&w->exec->apply->pending, memory_order_acquire);
}

/* Returns true for the lcore's internal session that runs partitions. */
static inline bool apply_owns_session(const struct session *s)
{
    return s == s->worker->exec->apply_session;
}

/* For admission on a replica: returns true if the call must wait for the batch. */
bool apply_holds_call(const struct call *c);
/* Clears the lcore's bit in `holding` after a loop iteration in which no client had to wait. */
void apply_readers_follow(struct worker *w);
