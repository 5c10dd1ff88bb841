/* The step of the lcore's loop that drives the reply gate (gate.h). Owner: the lcore. */
#pragma once
#include "gate.h"

bool gate_run_slow(struct worker *w);

/* Releases what is committed. Call it after the log was merged and before session_reap(). Returns
 * true if it has done something, or must be called again immediately. */
static inline bool gate_run(struct worker *w)
{
    return (w->node->cluster || w->repl->gate_used) && gate_run_slow(w);
}

/* Returns when gate_run() is due, or UINT64_MAX. Acknowledgements and the AOF wake the lcore. */
uint64_t gate_next_us(const struct worker *w);
/* For shutdown: closes the clients whose replies are still held, without sending those. */
void gate_stop(struct worker *w);
