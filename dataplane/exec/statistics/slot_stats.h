/* Per-slot command costs for CLUSTER SLOT-STATS. They are collected only with
 * cluster-slot-stats-enabled, which makes every command be timed individually (account.h).
 *
 * A command's CPU time, request size and reply size are charged to the slot of its first key. The
 * commands of a transaction are charged individually. Those of a script are charged to the script.
 *
 * Each lcore writes its own counters (relaxed), and any thread may sum them. A reset takes effect
 * immediately, because sums skip the lcores that have not cleared their counters yet. */
#pragma once
#include "key_costs.h"

struct slot_costs {
    uint64_t cycles, bytes_in, bytes_out;
};

struct slot_stats;

/* Called by each lcore's cron: starts or stops counting as configured, and applies resets. */
void slot_stats_follow(struct worker *w);
void slot_stats_free(struct slot_stats *stats);
/* CONFIG RESETSTAT. Any thread. */
void slot_stats_reset(const struct node *node);
/* Returns a slot's totals over all lcores. */
struct slot_costs slot_stats_sum(const struct node *node, uint16_t slot);

/* Called by key_costs_add(). */
void slot_stats_add(const struct call *c, const struct call_costs *costs);
