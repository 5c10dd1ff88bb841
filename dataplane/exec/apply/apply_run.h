/* What every lcore does for an apply batch (apply_batch.h): it runs partitions.
 *
 * Owner: each lcore calls these functions for itself. */
#pragma once
#include "apply_readers.h"

/* The constructors return NULL when out of memory. Release the node's part with free(). */
struct apply_node *apply_node_new(void);
struct apply_lcore *apply_lcore_new(struct worker *w);
void apply_lcore_free(struct apply_lcore *a);

/* The slow path of apply_run(). */
bool apply_run_slow(struct worker *w);

/* Call it once per loop iteration, after the clients' commands. Returns true if it has run
 * commands. */
static inline bool apply_run(struct worker *w)
{
    uint64_t holding = atomic_load_explicit(&w->exec->apply->holding, memory_order_relaxed);
    return likely_false((apply_pending(w) | holding) != 0) && apply_run_slow(w);
}

/* Keeps a batch's owner from taking a partition in this loop iteration: it has serial work. */
void apply_skip_turn(struct worker *w);
