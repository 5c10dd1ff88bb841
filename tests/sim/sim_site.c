#include "sim_site.h"
#include <stdio.h>
#include "check.h"
#include "cluster_quorum.h"
#include "sim_fault.h"
#include "sim_sync_state.h"

#define EPISODES 4
#define SEED_MIX UINT64_C(0x9e3779b97f4a7c15)
#define MACHINES 3
#define ARBITER_MACHINE 2
#define WINDOW_US (500 * MS) /* continuous service answers a write in each */

const char *sim_site_defect_word(enum sim_site_defect defect)
{
    static const char *const words[SITE_DEFECT_COUNT] = {"none", "voter-forgets",
                                                         "force-while-alive"};
    return words[defect];
}

/* Returns the nodes of a machine, a bit for each. The shards' first primaries alternate. */
static uint32_t machine_nodes(const struct sim *sim, unsigned machine)
{
    unsigned shards = sim->options.primaries;
    uint32_t nodes = machine == ARBITER_MACHINE ? 1u << 2 * shards : 0;
    for (unsigned i = 0; i < 2 * shards; i++)
        nodes |= (uint32_t)((i % shards + i / shards) % 2 == machine) << i;
    return nodes;
}

#define NODES_EACH(node, sim, set)                                                         \
    for (struct sim_node *node = (sim)->nodes; node < (sim)->nodes + (sim)->count; node++) \
        if ((set) >> node->index & 1)

/* ---- the operator ---- */

static uint64_t voters_set(struct sim_node *node, uint32_t voters)
{
    char ids[VOTERS_MAX * (BUS_NAME_SIZE + 1) + 1] = "";
    size_t len = 0;
    NODES_EACH (voter, node->sim, voters)
        len += (size_t)snprintf(ids + len, sizeof(ids) - len, " %s", voter->id);
    return sim_node_command(node, "voters %s%s", voters ? "set" : "implicit", ids);
}

void site_operator_act(struct sim_node *node)
{
    struct sim *sim = node->sim;
    if (!sim_node_awake(node))
        return;
    voters_set(node, sim_chance(sim, 150) ? 0 : (uint32_t)rng_below(&sim->rng, 1u << sim->count));
    sim->sync->totals->voter_commands++;
}

static bool voters_are_restored(struct sim *sim)
{
    NODES_EACH (node, sim, UINT32_MAX) {
        const struct voter_record *record = cluster_voters(node->c);
        if (record->kind != VOTERS_FINAL ||
            record->voters.count != (uint32_t)__builtin_popcount(sim->sync->voters))
            return false;
        NODES_EACH (voter, sim, sim->sync->voters)
            if (!sync_witnesses_has(&record->voters, voter->id))
                return false;
    }
    return true;
}

/* A command of the last episode may still be waiting on some node, so one success is not enough. */
void site_voters_restore(struct sim *sim)
{
    for (unsigned tries = 0;; tries++) {
        bool waiting = false;
        NODES_EACH (node, sim, UINT32_MAX)
            waiting |= node->c->voters.command.until_us != 0;
        if (!waiting && voters_are_restored(sim))
            return;
        struct sim_node *node = &sim->nodes[rng_below(&sim->rng, sim->count)];
        if (tries == 60)
            sim_fail(sim, "(47) the voters cannot be set: %s", node->reply ? node->reply : "");
        if (!waiting)
            voters_set(node, sim->sync->voters);
        sim_run(sim, SECOND / 2);
    }
}

struct sim *site_world_new(struct sim_options options, unsigned voting, struct sync_totals *totals)
{
    options.nodes = 2 * options.primaries + 1;
    options.spare_nodes = 1;
    options.arbiter = true;
    struct sim *sim = sync_world_new(&options, false, totals);
    uint32_t first = (1u << voting) - 1;
    sim->sync->voters = first | first << options.primaries | machine_nodes(sim, ARBITER_MACHINE);
    for (unsigned i = 0; i < sim->sync->value_count; i++)
        sim->sync->values[i].awaited = options.sync_replication;
    return sim;
}

/* ---- service ---- */

static bool all_answered(const struct sim *sim, uint64_t since_us)
{
    for (unsigned i = 0; i < sim->sync->value_count; i++)
        if (sim->sync->values[i].write_us <= since_us)
            return false;
    return true;
}

/* An asynchronous primary that is cut off answers until it notices. */
static void detection_await(struct sim *sim)
{
    sim_run(sim, 2 * sim_timeout_us(sim) + SECOND);
}

void site_service_await(struct sim *sim, const char *check)
{
    uint64_t since_us = sim->now_us;
    while (!all_answered(sim, since_us)) {
        if (sim->now_us > since_us + 2 * sim_timeout_us(sim) + 3 * SECOND)
            sim_fail(sim, "%s a shard answers no write", check);
        sim_run(sim, 50 * MS);
    }
}

/* Returns true if each shard has a node on each server, which random commands may have changed. */
static bool shards_are_spread(struct sim *sim)
{
    for (unsigned i = 0; i < sim->sync->value_count; i++) {
        const struct sim_node *owner = sync_owner(sim, &sim->sync->values[i]);
        unsigned other = machine_nodes(sim, 0) >> owner->index & 1, replicas = 0;
        NODES_EACH (node, sim, machine_nodes(sim, other))
            replicas += strcmp(node->replica.following, owner->id) == 0;
        if (replicas == 0)
            return false;
    }
    return true;
}

static void link_cut(struct sim *sim, uint32_t a, uint32_t b)
{
    NODES_EACH (node, sim, a)
        sim->blocked[node->index] |= b;
    NODES_EACH (node, sim, b)
        sim->blocked[node->index] |= a;
}

enum single { SINGLE_POWER, SINGLE_KILL, SINGLE_PAUSE, SINGLE_CUT_OFF, SINGLE_LINK, SINGLES };

/* Returns the number of primaries that are lost. */
static unsigned single_begin(struct sim *sim, enum single kind, unsigned machine)
{
    uint32_t nodes = machine_nodes(sim, machine);
    unsigned primaries = 0;
    sim_text(sim, NULL, "FAULT: single %d at machine %u", kind, machine);
    if (kind == SINGLE_LINK) {
        link_cut(sim, nodes, machine_nodes(sim, (machine + 1) % MACHINES));
        return 0;
    }
    NODES_EACH (node, sim, nodes) {
        primaries += cluster_self_has_slots(node->c);
        if (kind == SINGLE_PAUSE)
            sim_node_freeze(node, SIM_PAUSED, 1000 * SECOND);
        else if (kind != SINGLE_CUT_OFF)
            sim_node_crash(node, kind == SINGLE_KILL ? SIM_END_DEAD : SIM_END_SILENT);
    }
    if (kind == SINGLE_CUT_OFF)
        sim_fault_partition(sim, nodes);
    return primaries;
}

static void single_run(struct sim *sim)
{
    struct sync_totals *totals = sim->sync->totals;
    uint64_t before = totals->promotions;
    enum single kind = (enum single)rng_below(&sim->rng, SINGLES);
    unsigned lost = single_begin(sim, kind, (unsigned)rng_below(&sim->rng, MACHINES));
    detection_await(sim);
    site_service_await(sim, "(51)");
    for (uint64_t us = 0; us < 4 * sim_timeout_us(sim); us += WINDOW_US) {
        uint64_t since_us = sim->now_us;
        sim_run(sim, WINDOW_US);
        if (!all_answered(sim, since_us))
            sim_fail(sim, "(51) service is interrupted again");
    }
    if (totals->promotions - before != lost)
        sim_fail(sim, "(51) %llu failovers after the loss of %u primaries",
                 (unsigned long long)(totals->promotions - before), lost);
    totals->single_faults++;
}

/* The others fail over and continue, and stop before the server starts again. */
static void survivor_outdate(struct sim *sim, uint32_t lost)
{
    NODES_EACH (node, sim, ~lost)
        sim_node_crash(node, SIM_END_SILENT);
    detection_await(sim);
    site_service_await(sim, "(51)");
    NODES_EACH (node, sim, lost)
        sim_node_crash(node, SIM_END_SILENT);
    NODES_EACH (node, sim, ~lost) {
        sim_node_start(node);
        sync_check_loss_accepted(sim, cluster_self_shard_id(node->c));
    }
    sim_run(sim, 2 * sim_timeout_us(sim)); /* it may load its data for so long */
}

static void survivor_run(struct sim *sim, bool others_run)
{
    unsigned machine = (unsigned)rng_below(&sim->rng, 2);
    uint32_t lost = ~machine_nodes(sim, machine);
    struct sim_node *survivor = NULL;
    sim_text(sim, NULL, "FAULT: only machine %u survives", machine);
    NODES_EACH (node, sim, ~lost)
        survivor = !survivor || sim_chance(sim, 500) ? node : survivor;
    if (others_run)
        sim_fault_partition(sim, lost);
    else if (sim_chance(sim, 400))
        survivor_outdate(sim, lost);
    NODES_EACH (node, sim, others_run ? 0 : lost)
        sim_node_crash(node, SIM_END_SILENT);
    detection_await(sim);
    uint64_t since_us = sim->now_us;
    /* Sometimes the operator comes after cluster-replica-validity-factor has run out. */
    sim_run(sim, sim_chance(sim, 300) ? 12 * (sim_timeout_us(sim) + SECOND) : SECOND);
    for (unsigned i = 0; i < sim->sync->value_count && !others_run; i++)
        if (sim->sync->values[i].write_us > since_us || sim->sync->values[i].read_us > since_us)
            sim_fail(sim, "(53) a lone server answers");
    sim->sync->written_off = lost;
    sim_sync_check_durable(survivor); /* fewer records are live now */
    sim_node_command(survivor, "voters accept-loss");
    site_service_await(sim, "(53)");
    sim_run(sim, sim_random(sim, 0, 2 * SECOND));
    sim_fault_end(sim);
    sync_world_recover(sim);
    for (unsigned i = 0; i < sim->sync->value_count; i++)
        if (lost >> sync_owner(sim, &sim->sync->values[i])->index & 1)
            sim_fail(sim, "(53) a node that was written off has taken a shard back");
    sim->sync->totals->survivors++;
}

static void voter_forget(struct sim *sim)
{
    struct sim_node *node = &sim->nodes[0];
    struct text text = {0};
    sim_node_crash(node, SIM_END_SILENT);
    node->disk.conf->voters = (struct voter_register){0};
    nodes_conf_print(&text, node->disk.conf);
    sim_disk_put(node, text.data, text.len);
    site_check_quorums(sim);
}

/* ---- runs ---- */

static void order_restore(struct sim *sim)
{
    sim_fault_end(sim);
    sync_operator_repair(sim);
    sync_world_recover(sim);
    site_voters_restore(sim);
    sync_world_recover(sim);
    sim->sync->written_off = 0;
    /* Restarts that the faults have scheduled, failure reports and the pause between votes end. */
    sim_run(sim, 5 * sim_timeout_us(sim) + SECOND);
    sync_promises_renew(sim);
}

static void calm_episode_run(struct sim *sim, enum sim_site_defect defect)
{
    unsigned data_loss_per_mille = sim->sync->data_loss_per_mille;
    uint64_t choice = rng_below(&sim->rng, 10);
    if (defect == SITE_DEFECT_VOTER_FORGETS) {
        voter_forget(sim);
    } else if (choice < 2 || defect == SITE_DEFECT_FORCE_WHILE_ALIVE) {
        sim->sync->data_loss_per_mille = 0;
        survivor_run(sim, defect == SITE_DEFECT_FORCE_WHILE_ALIVE);
    } else if (choice < 4) {
        sync_voter_replace(sim);
    } else {
        single_run(sim);
    }
    sim->sync->data_loss_per_mille = data_loss_per_mille;
    order_restore(sim);
}

static void seed_run(const struct sim_sync_runs *runs, uint64_t seed, struct sync_totals *totals)
{
    static const uint32_t timeouts_ms[] = {500, 1000, 1000, 3000};
    struct rng rng;
    char replay[128];
    rng_seed(&rng, seed * SEED_MIX);
    struct sim_options options = {.seed = seed, .trace = runs->trace, .empty_primaries_stay = true};
    options.primaries = rng_below(&rng, 2) ? 1 : 2 + (unsigned)rng_below(&rng, 2);
    options.timeout_ms = timeouts_ms[rng_below(&rng, count_of(timeouts_ms))];
    options.sync_replication = rng_below(&rng, 4) > 0;
    options.drift_per_mille = 40 * (unsigned)rng_below(&rng, 2);
    options.arbiter_rtt_us = 50 * MS * rng_below(&rng, 3);
    unsigned voting = 1 + (unsigned)rng_below(&rng, options.primaries);
    snprintf(replay, sizeof(replay), "sim --site --seed %llu --site-defect %s --trace",
             (unsigned long long)seed, sim_site_defect_word(runs->site_defect));
    sim_trace_watch(NULL, replay);
    struct sim *sim = site_world_new(options, voting, totals);
    sim_trace_watch(sim, replay);
    sim_text(sim, NULL, "RUN: %u shards, voters %#x, node timeout %u ms, sync %d",
             options.primaries, sim->sync->voters, options.timeout_ms, options.sync_replication);
    sim->deaths_unheard_per_mille = 50;
    if (options.sync_replication)
        sim->sync->data_loss_per_mille = 300 * (unsigned)rng_below(&rng, 3);
    site_voters_restore(sim);
    order_restore(sim);
    for (unsigned i = 0; i < EPISODES; i++) {
        if (shards_are_spread(sim))
            calm_episode_run(sim, runs->site_defect);
        /* Without records, nothing keeps an operator from removing slots. */
        sync_faults_run(sim, options.sync_replication ? runs->without : "operator,replicate",
                        false);
        order_restore(sim);
        totals->episodes++;
    }
    sim_trace_watch(NULL, "");
    sim_free(sim);
}

void sim_site_run(const struct sim_sync_runs *runs)
{
    struct sync_totals t = {0};
    for (uint64_t i = 0; i < runs->seeds; i++)
        seed_run(runs, runs->first + i, &t);
    printf(
        "%llu faults, %llu writes, %llu promotions, %llu commands for voters, %llu single faults, "
        "%llu replaced voters, %llu survivors, %llu accepted losses of a shard\n",
        (unsigned long long)t.faults, (unsigned long long)t.writes,
        (unsigned long long)t.promotions, (unsigned long long)t.voter_commands,
        (unsigned long long)t.single_faults, (unsigned long long)t.replacements,
        (unsigned long long)t.survivors, (unsigned long long)t.losses_accepted);
}
