/* What every lcore does for an apply batch (apply_batch.h): it runs partitions, and keeps a
 * replica's clients away from those that are unfinished.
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

/* The constructors return NULL when out of memory. Release the node's part with free(). */
struct apply_node *apply_node_new(void);
struct apply_lcore *apply_lcore_new(struct worker *w);
void apply_lcore_free(struct apply_lcore *a);

static inline uint64_t apply_pending(const struct worker *w)
{
    return atomic_load_explicit(&w->exec->apply->pending, memory_order_acquire);
}

/* The slow path of apply_run(). */
bool apply_run_slow(struct worker *w);

/* Call it once per loop iteration, after the clients' commands. Returns true if it has run
 * commands. */
static inline bool apply_run(struct worker *w)
{
    uint64_t holding = atomic_load_explicit(&w->exec->apply->holding, memory_order_relaxed);
    return likely_false((apply_pending(w) | holding) != 0) && apply_run_slow(w);
}

/* Returns true for the lcore's internal session that runs partitions. */
bool apply_owns_session(const struct session *s);

/* For admission on a replica: returns true if the call must wait for the batch. */
bool apply_holds_call(const struct call *c);
