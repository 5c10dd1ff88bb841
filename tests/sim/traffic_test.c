/* Bounds the bus traffic of an idle and of a failing cluster. Each case runs twice with the same
 * seed: with slotwire nodes, and with the model of Redis nodes. Half of the nodes are replicas. */
#include <stdio.h>
#include "check.h"
#include "sim_sync.h"
#include "sim_traffic.h"

#define WINDOW_TIMEOUTS 3

enum fault { IDLE, REPLICA_PAUSED, PRIMARY_PAUSED, PRIMARY_KILLED, FAULTS };

static const char *const fault_names[FAULTS] = {"idle", "replica paused", "primary paused",
                                                "primary killed"};

struct shape {
    unsigned nodes;
    uint32_t timeout_ms;
    unsigned seeds;
    double idle_ratio_max;
    enum sim_mode mode;
};

/* The leases cost each node about 1 KB/s, which is most of the traffic of a small cluster. */
static const struct shape shapes[] = {
    {6, 15000, 8, 0.25, SIM_MODE_EPOCHS}, {6, 15000, 8, 0.27, SIM_MODE_AUTO},
    {30, 15000, 2, 0.15, SIM_MODE_AUTO},  {60, 15000, 1, 0.25, SIM_MODE_AUTO},
    {6, 1000, 8, 1, SIM_MODE_AUTO},       {30, 1000, 1, 1, SIM_MODE_AUTO},
};
static const double failing_ratio_max = 1;

/* Returns the node that fails, or NULL. */
static const struct sim_node *strike(struct sim *sim, enum fault fault, uint64_t window_us)
{
    if (fault == IDLE)
        return NULL;
    struct sim_node *victim = &sim->nodes[fault == REPLICA_PAUSED ? sim->count - 1 : 0];
    if (fault == PRIMARY_KILLED)
        sim_node_crash(victim, SIM_END_DEAD);
    else
        sim_node_freeze(victim, SIM_PAUSED, 2 * window_us);
    return victim;
}

/* Low traffic counts only if the nodes have detected exactly the fault, and have repaired it. */
static void outcome_check(struct sim *sim, const struct sim_node *victim)
{
    for (unsigned i = 0; i < sim->count; i++) {
        const struct sim_node *node = &sim->nodes[i];
        if (node == victim)
            continue;
        if (!sim_node_ok(node))
            sim_fail(sim, "cluster_state of node %u is not ok", i);
        for (unsigned j = 0; j < sim->count; j++) {
            bool has_failed = sim_node_flags(node, &sim->nodes[j]) & BUS_NODE_FAIL;
            if (has_failed != (&sim->nodes[j] == victim))
                sim_fail(sim, "node %u has the wrong FAIL flag for node %u", i, j);
        }
    }
}

/* Returns the bytes per second of each node. */
static double traffic(const struct sim_options *options, enum fault fault)
{
    struct sim *sim = sim_new(options);
    sim_trace_watch(sim, "sim-traffic");
    uint64_t window_us = WINDOW_TIMEOUTS * sim_timeout_us(sim);
    sim_run(sim, sim_traffic_warm_up_us(sim));
    if (sim_sync_applies(&sim->nodes[0]) && !sim_sync_protects_all(sim))
        sim_fail(sim, "a node is not in the in-sync set of its shard");
    uint64_t before = sim_traffic_bytes(sim);
    const struct sim_node *victim = strike(sim, fault, window_us);
    sim_run(sim, window_us);
    uint64_t bytes = sim_traffic_bytes(sim) - before;
    if (options->all_stock) /* Redis can take longer than the window to fail over */
        sim_run(sim, window_us / 2);
    outcome_check(sim, victim);
    sim_trace_watch(NULL, "");
    sim_free(sim);
    return (double)bytes / options->nodes / ((double)window_us / SECOND);
}

/* Prints the seed with the highest ratio. Returns false if that exceeds the bound. */
static bool bound_holds(const struct shape *shape, enum fault fault)
{
    struct sim_options options = {.nodes = shape->nodes,
                                  .primaries = shape->nodes / 2,
                                  .timeout_ms = shape->timeout_ms,
                                  .mode = shape->mode,
                                  .unchecked = true};
    double worst_ratio = 0, worst_bytes = 0;
    unsigned worst_seed = 0;
    for (unsigned seed = 1; seed <= shape->seeds; seed++) {
        options.seed = seed;
        options.all_stock = false;
        double bytes = traffic(&options, fault);
        options.all_stock = true;
        double ratio = bytes / traffic(&options, fault);
        if (ratio > worst_ratio) {
            worst_ratio = ratio;
            worst_bytes = bytes;
            worst_seed = seed;
        }
    }
    double ratio_max = fault == IDLE ? shape->idle_ratio_max : failing_ratio_max;
    bool holds = worst_ratio > 0 && worst_ratio <= ratio_max;
    printf(
        "%-6s %3u nodes, %-6s timeout %5u ms, %-14s seed %u: %7.0f B/s, %5.2f of Redis's (at most "
        "%.2f)\n",
        holds ? "held" : "FAILED", shape->nodes, sim_mode_words[shape->mode], shape->timeout_ms,
        fault_names[fault], worst_seed, worst_bytes, worst_ratio, ratio_max);
    return holds;
}

int main(void)
{
    bool all = true;
    for (size_t i = 0; i < count_of(shapes); i++)
        for (enum fault fault = IDLE; fault < FAULTS; fault++)
            all &= bound_holds(&shapes[i], fault);
    return all ? 0 : 1;
}
