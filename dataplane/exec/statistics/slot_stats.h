/* What commands on the keys of each slot have cost: CLUSTER SLOT-STATS. Only with
 * cluster-slot-stats-enabled, and then each command is timed alone (burst.h).
 *
 * A command counts for the slot of its first key: its time, its request and its reply. Those of a
 * transaction count one by one, those that a script calls with the script.
 *
 * Owner of the counters: their lcore (relaxed); any thread sums. A reset is seen at once, since
 * sums leave out who has not noticed it yet. */
#pragma once
#include <stdatomic.h>
#include "command.h"
#include "exec_worker.h"

struct slot_costs {
    uint64_t cycles, bytes_in, bytes_out;
};

struct slot_stats;

/* Some times a second, on every lcore: begins to count, or ends it, as the configuration says. */
void slot_stats_follow(struct worker *w);
void slot_stats_free(struct slot_stats *stats);
/* CONFIG RESETSTAT. Any thread. */
void slot_stats_reset(const struct node *node);
/* Of all lcores. */
struct slot_costs slot_stats_sum(const struct node *node, uint16_t slot);

/* The slow half. */
void slot_stats_add(struct call *c, uint64_t cycles, size_t replied);
/* After a command that has run. */
static inline void slot_stats_note(struct call *c, uint64_t cycles, size_t replied)
{
    if (likely_false(c->worker->exec->slot_stats != NULL))
        slot_stats_add(c, cycles, replied);
}
