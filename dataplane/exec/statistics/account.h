/* Charges finished commands to the statistics, the slow log, the latency monitor and their keys.
 * Consecutive short calls form a timing group (burst.h), which is charged as a whole.
 *
 * Owner: the lcore of the call. */
#pragma once
#include "key_costs.h"

/* Accounts for a call that has taken so many cycles in total, and shows it to MONITOR. */
void command_account(struct call *c, uint64_t cycles);
/* Accounts for the pending timing group, and sets worker->tsc to the current time. */
void burst_flush_stats_slow(struct worker *w);
/* Accounts for a call together with the pending timing group that it ends. */
void burst_account(struct call *c, uint64_t cycles);

static inline void burst_flush_stats(struct worker *w)
{
    if (likely_false(w->exec->burst.count > 0))
        burst_flush_stats_slow(w);
}

/* Charges a command that has finished. The commands of a transaction are charged individually.
 * Those of a script are part of the script's costs. */
void key_costs_add(struct call *c, const struct call_costs *costs);

/* The slow path of key_costs_note(). */
void key_costs_note_slow(struct call *c, uint64_t cycles, size_t replied);
/* As key_costs_add(), for a command that is short enough to measure its request now. */
static inline void key_costs_note(struct call *c, uint64_t cycles, size_t replied)
{
    if (likely_false(key_costs_sinks(c->worker) != 0))
        key_costs_note_slow(c, cycles, replied);
}
