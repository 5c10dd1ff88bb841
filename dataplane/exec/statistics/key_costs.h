/* The costs that account.h charges to a command's keys, for CLUSTER SLOT-STATS and HOTKEYS.
 *
 * While either of them collects, the lcore times each command individually, which disables the GET
 * and SET fast paths (string_rows.h). Both share one flag byte, so a node that uses neither tests
 * it only once per burst and once per individually timed command. The byte is relaxed: it publishes
 * no data. */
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
