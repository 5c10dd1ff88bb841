#include "sim_scenario.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>
#include "check.h"
#include "sim.h"
#include "sim_data.h"
#include "sim_fault.h"
#include "sim_probe.h"
#include "sim_sync.h"
#include "test_size.h"

#define SEEDS 8
#define START_US (3 * SECOND)
#define SHARD 0           /* whose primary suffers; node 0 */
#define RESTART_US SECOND /* what a process that has died is given to be back */

struct scenario {
    const char *name, *about;
    unsigned nodes, primaries;
    uint32_t stock_mask, timeout_ms;
    void (*run)(struct sim *sim);
};

/* ---- words for scenarios ---- */

/* Some lcore or stock node serves the shard; -1: nobody. */
static int server(const struct sim *sim, unsigned shard, int but)
{
    for (unsigned i = 0; i < sim->count; i++)
        if ((int)i != but && sim_shell_serves(&sim->nodes[i], 0, sim_shard_first(sim, shard)))
            return (int)i;
    return -1;
}

static void serves_again(struct sim *sim, unsigned shard, int but, uint64_t within_us)
{
    uint64_t end_us = sim->now_us + within_us;
    while (sim->now_us < end_us && server(sim, shard, but) < 0)
        sim_run(sim, MS);
    if (server(sim, shard, but) < 0)
        sim_fail(sim, "nobody serves shard %u after %llu ms", shard,
                 (unsigned long long)(within_us / MS));
}

static void nobody_given_up(struct sim *sim)
{
    if (sim->probes[PROBE_FAIL] || sim->probes[PROBE_ELECTION])
        sim_fail(sim, "a node was given up");
}

static void all_well(struct sim *sim)
{
    sim_fault_end(sim);
    sim_run(sim, 4 * sim_timeout_us(sim) + 5 * SECOND);
    const char *fault = sim_cluster_fault(sim);
    if (fault)
        sim_fail(sim, "not well: %s", fault);
    sim_data_final(sim);
}

static void crash(struct sim *sim, unsigned i)
{
    sim_node_crash(&sim->nodes[i], SIM_END_SILENT);
}

/* ---- scenarios ---- */

/* redis#1799: the minority's primary takes, unasked, the very epoch in which its replica is
 * elected. */
static void run_tie(struct sim *sim)
{
    sim_fault_isolate(sim, SHARD, true, true);
    sim_run(sim, 100 * MS);
    sim_node_command(&sim->nodes[SHARD], "bumpepoch");
    serves_again(sim, SHARD, SHARD, 5 * SECOND);
    int successor = server(sim, SHARD, SHARD);
    all_well(sim);
    if (server(sim, SHARD, -1) != successor)
        sim_fail(sim, "the replaced primary has won its slots back");
}

/* valkey#974: the same, and the old primary restarts before it hears of it. */
static void run_old_primary(struct sim *sim)
{
    crash(sim, SHARD);
    serves_again(sim, SHARD, SHARD, 5 * SECOND);
    sim_run(sim, 2 * SECOND);
    sim_node_start(&sim->nodes[SHARD]);
    sim_run(sim, 5 * SECOND);
    if (sim_node_is_primary(&sim->nodes[SHARD]))
        sim_fail(sim, "the old primary has come back as one");
    all_well(sim);
}

/* redis#1547, #3776: an import's epoch, which nobody was asked for, while a failover is voted on.
 */
static void run_import(struct sim *sim)
{
    unsigned slot = sim_shard_client_end(sim, 1);
    crash(sim, SHARD);
    sim_run(sim, sim_timeout_us(sim) + sim_random(sim, 0, 200 * MS));
    sim_node_command(&sim->nodes[2], "setslot %u importing %s", slot, sim->nodes[1].id);
    sim_node_command(&sim->nodes[1], "setslot %u migrating %s", slot, sim->nodes[2].id);
    sim_node_command(&sim->nodes[2], "setslot %u node %s", slot, sim->nodes[2].id);
    serves_again(sim, SHARD, SHARD, 6 * SECOND);
    sim_node_command(&sim->nodes[1], "setslot %u node %s", slot, sim->nodes[2].id);
    all_well(sim);
}

/* valkey#2169: a primary takes a new epoch, tells one node, and dies. */
static void run_bump_and_die(struct sim *sim)
{
    sim_node_command(&sim->nodes[SHARD], "bumpepoch");
    sim_run(sim, sim_random(sim, 0, 5 * MS));
    crash(sim, SHARD);
    serves_again(sim, SHARD, SHARD, 6 * SECOND);
    all_well(sim);
}

/* valkey#753, #1015, #1777: roles change back and forth while segments are lost, so that frames of
 * the two links overtake each other. */
static void run_overtaken(struct sim *sim)
{
    sim->loss_per_mille = 40;
    for (unsigned round = 0; round < 8; round++) {
        for (unsigned i = 0; i < sim->count; i++)
            if (!sim_node_is_primary(&sim->nodes[i]) && sim_chance(sim, 500))
                sim_node_command(&sim->nodes[i], "failover");
        sim_run(sim, 2 * SECOND);
    }
    all_well(sim);
}

/* valkey#885, #4317: the winner dies before its sibling has synchronised with it. */
static void run_previous_offset(struct sim *sim)
{
    crash(sim, SHARD);
    serves_again(sim, SHARD, SHARD, 5 * SECOND);
    crash(sim, (unsigned)server(sim, SHARD, SHARD));
    sim_run(sim, 6 * SECOND);
    all_well(sim);
}

/* redis#3770, #5857, valkey#1018: two primaries of five at once. */
static void run_two_at_once(struct sim *sim)
{
    crash(sim, 0);
    crash(sim, 1);
    serves_again(sim, 0, 0, 6 * SECOND);
    serves_again(sim, 1, 1, 6 * SECOND);
    all_well(sim);
}

/* valkey#2181, smaller: the greatest minority of the primaries. */
static void run_minority_of_nine(struct sim *sim)
{
    for (unsigned i = 0; i < 4; i++)
        crash(sim, i);
    for (unsigned i = 0; i < 4; i++)
        serves_again(sim, i, (int)i, 15 * SECOND);
    all_well(sim);
}

/* Kills `count` primaries while all messages take up to 150 ms, so answers take up to 300 ms.
 * Returns the time until the last of their shards is served again. */
static uint64_t outage_us(struct sim *sim, unsigned count)
{
    int old[SIM_FAULTY_MAX];
    uint64_t start_us = sim->now_us;
    for (unsigned i = 0; i < count; i++)
        old[i] = server(sim, i, -1);
    sim->jitter_us = 150 * MS;
    for (unsigned i = 0; i < count; i++)
        sim_node_crash(&sim->nodes[old[i]], SIM_END_DEAD);
    for (unsigned i = 0; i < count; i++)
        serves_again(sim, i, old[i], 60 * SECOND);
    uint64_t us = sim->now_us - start_us;
    all_well(sim);
    return us;
}

/* A server or a rack with a third of the primaries fails. */
static void run_rack(struct sim *sim)
{
    unsigned count = sim->options.primaries / 3;
    uint64_t many_us = outage_us(sim, count), one_us = outage_us(sim, 1);
    sim_text(sim, NULL, "OUTAGE: %llu ms for one primary, %llu ms for %u",
             (unsigned long long)(one_us / MS), (unsigned long long)(many_us / MS), count);
    if (many_us > 2 * one_us)
        sim_fail(sim, "%u failovers take %llu ms, and a single one %llu ms", count,
                 (unsigned long long)(many_us / MS), (unsigned long long)(one_us / MS));
}

/* The winner cannot save its promotion in time. It remains a replica with data, and wins later. */
static void run_abandoned(struct sim *sim)
{
    struct sim_node *replica = &sim->nodes[sim->options.primaries];
    crash(sim, SHARD);
    for (unsigned i = 0; !sim_node_is_primary(replica) && i < 50000; i++) {
        if (cluster_counts_get(replica->c)->elections_started > 0)
            replica->disk.delay_us = SECOND;
        sim_run(sim, 100);
    }
    sim_run(sim, 700 * MS);
    if (cluster_counts_get(replica->c)->elections_won != 1 || sim_node_is_primary(replica))
        sim_fail(sim, "the promotion was not abandoned");
    replica->disk.delay_us = MS;
    serves_again(sim, SHARD, SHARD, 10 * SECOND);
    all_well(sim);
}

/* redis#10798: a replica restarts, then wins: the epoch in its file is not its own. */
static void run_replica_epoch(struct sim *sim)
{
    unsigned replica = sim->options.primaries;
    crash(sim, replica);
    sim_run(sim, 200 * MS);
    sim_node_start(&sim->nodes[replica]);
    sim_run(sim, 4 * SECOND);
    crash(sim, SHARD);
    serves_again(sim, SHARD, SHARD, 5 * SECOND);
    all_well(sim);
}

/* redis#6416: the wall clocks go back by an hour, and a primary dies. */
static void run_clock_back(struct sim *sim)
{
    for (unsigned i = 0; i < sim->count; i++)
        sim->nodes[i].wall_skew_ms = -3600000;
    sim_run(sim, 500 * MS);
    crash(sim, SHARD);
    serves_again(sim, SHARD, SHARD, 5 * SECOND);
    all_well(sim);
}

/* redis#8753, valkey#1711: who has won once, and was demoted, wins again. */
static void run_again(struct sim *sim)
{
    for (unsigned round = 0; round < 3; round++) {
        int old = server(sim, SHARD, -1);
        crash(sim, (unsigned)old);
        serves_again(sim, SHARD, old, 6 * SECOND);
        sim_node_start(&sim->nodes[old]);
        sim_run(sim, 5 * SECOND);
    }
    all_well(sim);
}

/* redis#3779, #13353: everything ends at once, again and again, while files are written. */
static void run_files(struct sim *sim)
{
    for (unsigned round = 0; round < 6; round++) {
        for (unsigned i = 0; i < sim->count; i++) {
            sim->nodes[i].disk.delay_us = 50 * MS;
            if (sim_node_is_primary(&sim->nodes[i]))
                sim_node_command(&sim->nodes[i], "bumpepoch");
        }
        sim_run(sim, sim_random(sim, 0, 100 * MS));
        for (unsigned i = 0; i < sim->count; i++)
            crash(sim, i);
        sim_run(sim, 100 * MS);
        for (unsigned i = 0; i < sim->count; i++)
            sim_node_start(&sim->nodes[i]);
        sim_run(sim, 3 * SECOND);
    }
    all_well(sim);
}

/* Nobody hears the primary, which hears everybody. */
static void run_one_way(struct sim *sim)
{
    sim_fault_isolate(sim, SHARD, false, true);
    serves_again(sim, SHARD, SHARD, 6 * SECOND);
    sim_run(sim, 3 * SECOND);
    if (sim_shell_serves(&sim->nodes[SHARD], 0, sim_shard_first(sim, SHARD)))
        sim_fail(sim, "the primary that nobody hears serves on");
    all_well(sim);
}

/* Cut off, or stopped, a primary serves no longer than it may. */
static void run_alone(struct sim *sim)
{
    sim_fault_isolate(sim, SHARD, true, true);
    sim_run(sim, sim_timeout_us(sim) + 500 * MS);
    if (sim_shell_serves(&sim->nodes[SHARD], 0, sim_shard_first(sim, SHARD)))
        sim_fail(sim, "a primary serves on without a majority");
    sim_fault_join(sim);
    sim_run(sim, 5 * SECOND);
    int now = server(sim, SHARD, -1);
    sim_node_freeze(&sim->nodes[now], SIM_STALLED, 10 * SECOND);
    sim_run(sim, sim_timeout_us(sim) / 2 + 50 * MS);
    if (sim_shell_serves(&sim->nodes[now], 0, sim_shard_first(sim, SHARD)))
        sim_fail(sim, "lcores serve on after the lease");
    serves_again(sim, SHARD, now, 6 * SECOND);
    sim_run(sim, 10 * SECOND);
    all_well(sim);
}

/* The target for a cluster of our own, from kill to first write:
 * docs/internals/cluster-rules.md, 9. */
static void run_target(struct sim *sim)
{
    sim_run(sim, sim_random(sim, 0, SECOND));
    crash(sim, SHARD);
    serves_again(sim, SHARD, SHARD, sim_timeout_us(sim) + 300 * MS);
    all_well(sim);
}

/* And where the votes of stock primaries are needed, and their word. */
static void run_target_mixed(struct sim *sim)
{
    sim_run(sim, sim_random(sim, 0, SECOND));
    crash(sim, SHARD);
    serves_again(sim, SHARD, SHARD, sim_timeout_us(sim) * 3 / 2 + 500 * MS);
    all_well(sim);
}

/* The process has died, and links say so: no need to wait for the node timeout. */
static void run_dead(struct sim *sim)
{
    sim_run(sim, sim_random(sim, 0, SECOND));
    sim_node_crash(&sim->nodes[SHARD], SIM_END_DEAD);
    serves_again(sim, SHARD, SHARD, RESTART_US + 300 * MS);
    all_well(sim);
}

/* Stock nodes do not hear it from a link, and their word is needed. */
static void run_dead_mixed(struct sim *sim)
{
    sim_run(sim, sim_random(sim, 0, SECOND));
    sim_node_crash(&sim->nodes[SHARD], SIM_END_DEAD);
    serves_again(sim, SHARD, SHARD, sim_timeout_us(sim) * 3 / 2 + 500 * MS);
    all_well(sim);
}

/* It leads again as if nothing had been. */
static void run_back(struct sim *sim, unsigned node, enum sim_end how, uint64_t after_us)
{
    sim_node_crash(&sim->nodes[node], how);
    sim_run(sim, after_us);
    sim_node_start(&sim->nodes[node]);
    serves_again(sim, node, -1, 3 * SECOND);
    sim_run(sim, 2 * sim_timeout_us(sim));
    nobody_given_up(sim);
    all_well(sim);
}

static void run_back_at_once(struct sim *sim)
{
    run_back(sim, SHARD, SIM_END_DEAD, RESTART_US * 9 / 10);
}

static void run_restarted(struct sim *sim)
{
    run_back(sim, SHARD, SIM_END_CLOSED, sim_timeout_us(sim) * 9 / 10);
}

/* Nobody can take over: FAIL would last for two node timeouts beyond the restart. */
static void run_no_heir(struct sim *sim)
{
    run_back(sim, sim->options.primaries - 1, SIM_END_DEAD, sim_timeout_us(sim) * 9 / 10);
}

/* Links break all the time, and nobody has died. */
static void run_broken_links(struct sim *sim)
{
    for (unsigned i = 0; i < 1000; i++) {
        for (uint64_t left = sim_random(sim, 1, 10); left > 0; left--)
            sim_net_break(sim);
        sim_run(sim, sim_random(sim, 0, 200 * MS));
    }
    nobody_given_up(sim);
    all_well(sim);
}

/* No false failover: segments are lost all the time, processes and control planes stop for a
 * moment, and nobody is given up. All seeds together see an hour of it. */
static void run_hour(struct sim *sim)
{
    const uint64_t end_us = sim->now_us + test_size(360, 3600) * SECOND / SEEDS;
    sim->loss_per_mille = 10;
    while (sim->now_us < end_us) {
        struct sim_node *node = &sim->nodes[rng_below(&sim->rng, sim->count)];
        sim_node_freeze(node, sim_chance(sim, 500) ? SIM_PAUSED : SIM_STALLED, 200 * MS);
        sim_run(sim, sim_random(sim, 200 * MS, 2 * SECOND));
        nobody_given_up(sim);
    }
    all_well(sim);
}

/* Links are full of clients' messages, both ways, so that what nodes say to each other comes later
 * than they would wait for it: who moves is alive, and no link is closed (sim_net.c looks). */
static void run_full_links(struct sim *sim)
{
    sim->carries_us = sim_timeout_us(sim) * 7 / 5;
    sim_run(sim, 20 * SECOND);
    nobody_given_up(sim);
    sim->carries_us = 0;
    all_well(sim);
}

/* Long enough for the nodes to have reduced their PINGs, and ends at any phase of them. */
static void calm_down(struct sim *sim)
{
    sim_run(sim, 10 * SECOND + rng_below(&sim->rng, 2 * SECOND));
}

static void run_calm_target(struct sim *sim)
{
    calm_down(sim);
    run_target(sim);
}

static void run_calm_target_mixed(struct sim *sim)
{
    calm_down(sim);
    run_target_mixed(sim);
}

static void run_calm_dead(struct sim *sim)
{
    calm_down(sim);
    run_dead(sim);
}

static void run_calm_restarted(struct sim *sim)
{
    calm_down(sim);
    run_restarted(sim);
}

/* The site loses power again and again. Each shard resumes without an operator. */
static void run_power_cut(struct sim *sim)
{
    for (unsigned round = 0; round < 3; round++) {
        sim_run(sim, sim_random(sim, SECOND, 3 * SECOND));
        for (unsigned i = 0; i < sim->count; i++) {
            crash(sim, i);
            sim_sync_power_cut(&sim->nodes[i]);
            sim_later(sim, &sim->nodes[i], SIM_RESTART, sim_random(sim, 0, 3 * SECOND), 0);
        }
        sim_run(sim, 3 * SECOND);
        for (unsigned shard = 0; shard < sim->options.primaries; shard++)
            serves_again(sim, shard, -1, 5 * SECOND);
    }
    all_well(sim);
}

/* The replica has long been cut off when its primary crashes. With a record, the shard waits. */
static void run_cut_replica(struct sim *sim)
{
    sim->clients_closed[sim->options.primaries] = 1u << SHARD;
    sim_run(sim, 5 * SECOND);
    crash(sim, SHARD);
    sim_fault_join(sim);
    sim_run(sim, 5 * SECOND);
    all_well(sim);
    if (sim->options.mode == SIM_MODE_AUTO && sim->probes[PROBE_WRITE_LOST] > 0)
        sim_fail(sim, "an acknowledged write is lost");
}

static const struct scenario scenarios[] = {
    {"tie", "an unasked epoch ties with an elected one", 6, 3, 0, 1000, run_tie},
    {"tie-mixed", "the same, and a stock node is elected", 6, 3, 0x0a, 1000, run_tie},
    {"old-primary", "an old primary comes back", 6, 3, 0, 1000, run_old_primary},
    {"import", "an import's epoch meets a failover's", 6, 3, 0, 1000, run_import},
    {"bump-and-die", "a primary takes a new epoch and dies", 6, 3, 0, 1000, run_bump_and_die},
    {"overtaken", "frames overtake each other while roles change", 7, 3, 0, 1000, run_overtaken},
    {"overtaken-mixed", "the same, among stock nodes", 7, 3, 0x2a, 1000, run_overtaken},
    {"previous-offset", "a winner dies before its sibling has its data", 9, 3, 0, 1000,
     run_previous_offset},
    {"two-at-once", "two primaries of five die", 10, 5, 0, 1000, run_two_at_once},
    {"minority-of-nine", "four primaries of nine die", 18, 9, 0, 1000, run_minority_of_nine},
    {"rack", "eight primaries of 24 die; answers are late", 32, 24, 0, 5000, run_rack},
    {"rack-siblings", "three of nine, with two replicas each", 27, 9, 0, 5000, run_rack},
    {"rack-few-stock", "the same, one stock voter", 18, 9, 0x100, 5000, run_rack},
    {"rack-mixed", "the same by stock voters", 18, 9, 0x1e0, 5000, run_rack},
    {"abandoned", "a promotion is not saved in time", 6, 3, 0, 1000, run_abandoned},
    {"replica-epoch", "a replica restarts, then wins", 6, 3, 0, 1000, run_replica_epoch},
    {"clock-back", "wall clocks go back", 6, 3, 0, 1000, run_clock_back},
    {"again", "who won once wins again", 6, 3, 0, 1000, run_again},
    {"files", "everything ends while files are written", 6, 3, 0, 1000, run_files},
    {"power-cut", "all nodes lose the end of their AOF", 9, 3, 0, 1000, run_power_cut},
    {"cut-replica", "a primary crashes while its replica is far behind", 6, 3, 0, 1000,
     run_cut_replica},
    {"one-way", "a primary that nobody hears", 6, 3, 0, 1000, run_one_way},
    {"alone", "cut off, and stopped", 6, 3, 0, 1000, run_alone},
    {"target", "kill to first write", 6, 3, 0, 1000, run_target},
    {"target-mixed", "kill to first write by stock voters", 6, 3, 0x06, 1000, run_target_mixed},
    {"dead", "a process dies: to first write", 6, 3, 0, 5000, run_dead},
    {"dead-few-stock", "the same, one stock voter of five", 10, 5, 0x02, 5000, run_dead},
    {"dead-mixed", "the same by stock voters", 6, 3, 0x06, 5000, run_dead_mixed},
    {"back-at-once", "a process dies and is back", 6, 3, 0, 5000, run_back_at_once},
    {"restarted", "a process is stopped and is back", 6, 3, 0, 5000, run_restarted},
    {"calm-target", "kill to first write in a calm cluster", 6, 3, 0, 5000, run_calm_target},
    {"calm-target-mixed", "the same by stock voters", 6, 3, 0x06, 5000, run_calm_target_mixed},
    {"calm-dead", "a process dies in a calm cluster", 9, 3, 0, 5000, run_calm_dead},
    {"calm-restarted", "a restart in a calm cluster", 6, 3, 0, 5000, run_calm_restarted},
    {"no-heir", "one without a replica dies and is back", 5, 3, 0, 5000, run_no_heir},
    {"broken-links", "links break, and nobody dies", 6, 3, 0, 2000, run_broken_links},
    {"full-links", "links are full of messages", 6, 3, 0, 1000, run_full_links},
    {"hour", "1 % loss and stalls of 200 ms; with --long for an hour", 6, 3, 0, 500, run_hour},
};

/* A quarter of the seeds run without records. So does a rack among many Redis voters: it holds a
 * majority of the witnesses, and its shards would need CLUSTER FAILOVER FORCE. */
static enum sim_mode mode_of(const struct scenario *s, uint64_t seed)
{
    bool loses_witnesses = s->run == run_rack && __builtin_popcount(s->stock_mask) > 1;
    return seed % 4 == 0 || loses_witnesses ? SIM_MODE_EPOCHS : SIM_MODE_AUTO;
}

static void scenario_run(const struct scenario *s, uint64_t seed, bool trace)
{
    char replay[128];
    struct sim_options options = {.seed = seed,
                                  .nodes = s->nodes,
                                  .primaries = s->primaries,
                                  .stock_mask = s->stock_mask,
                                  .timeout_ms = s->timeout_ms,
                                  .mode = mode_of(s, seed),
                                  .fsync_always =
                                      s->run != run_power_cut && s->run != run_cut_replica,
                                  .trace = trace};
    struct sim *sim = sim_new(&options);
    snprintf(replay, sizeof(replay), "sim --scenario %s --seed %llu --trace", s->name,
             (unsigned long long)seed);
    sim_trace_watch(sim, replay);
    sim->clients = true;
    sim_later(sim, NULL, SIM_CLIENT, 0, 0);
    sim_run(sim, START_US);
    s->run(sim);
    sim_trace_watch(NULL, "");
    sim_free(sim);
}

/* In a process of its own: one that fails ends it. */
static bool scenario_holds(const struct scenario *s, uint64_t seed, bool trace)
{
    int status;
    fflush(stdout);
    pid_t pid = fork();
    CHECK(pid >= 0);
    if (pid == 0) {
        uint64_t last = s->run == run_rack ? test_size(1, SEEDS) : SEEDS;
        for (uint64_t i = seed ? seed : 1; i <= (seed ? seed : last); i++)
            scenario_run(s, i, trace);
        fflush(stdout);
        _exit(0);
    }
    CHECK(waitpid(pid, &status, 0) == pid);
    bool ok = WIFEXITED(status) && WEXITSTATUS(status) == 0;
    printf("%-17s %s: %s\n", s->name, ok ? "held" : "FAILED", s->about);
    return ok;
}

int sim_scenarios_run(const char *name, uint64_t seed, bool trace)
{
    bool all = true, any = false;
    for (size_t i = 0; i < count_of(scenarios); i++) {
        if (strcmp(name, "all") != 0 && strcmp(name, scenarios[i].name) != 0)
            continue;
        any = true;
        all &= scenario_holds(&scenarios[i], seed, trace);
    }
    if (!any)
        printf("no such scenario: %s\n", name);
    return any && all ? 0 : 1;
}
