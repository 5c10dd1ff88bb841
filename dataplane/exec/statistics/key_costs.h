/* Charges the CPU time and the bytes of a command to its keys, for CLUSTER SLOT-STATS and HOTKEYS.
 *
 * While either of them collects, the lcore times each command individually, which disables the GET
 * and SET fast paths (burst.h). Both share one flag byte, so a node that uses neither tests it only
 * once per burst and once per individually timed command. The byte is relaxed: it publishes no
 * data. */
#pragma once
#include <stdatomic.h>
#include "command.h"
#include "exec_worker.h"

enum cost_sink { COST_SINK_SLOTS = 1, COST_SINK_HOTKEYS = 2 };

struct call_costs {
    uint64_t cycles;
    size_t bytes_in, bytes_out;
};

/* Returns the active sinks, as bits of enum cost_sink. */
static inline unsigned key_costs_sinks(const struct worker *w)
{
    return atomic_load_explicit(&w->exec->cost_sinks, memory_order_relaxed);
}

/* Any lcore. */
void key_costs_switch(struct worker *w, enum cost_sink sink, bool on);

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
