#include "sim_cuts.h"
#include <stdio.h>
#include "check.h"
#include "sim_data.h"
#include "sim_fault.h"
#include "sim_mutant.h"
#include "sim_promises.h"

#define SHARDS 3
#define NODES (2 * SHARDS)
#define TIMEOUT_MS 1000
#define START_US (3 * SECOND)
#define PHASES 4
#define PHASE_CUTS_MAX 7
#define WIDE_EVERY 8 /* seeds */

enum cut_kind {
    CUT_BOTH,    /* all packets between the two */
    CUT_BUS,     /* the bus ports of both */
    CUT_ONE_WAY, /* all packets from the first to the second */
    CUT_PORT,    /* the second's bus port, for the first */
    CUT_CLIENTS, /* the client ports of both */
    CUT_KINDS
};

struct cut {
    enum cut_kind kind;
    unsigned from, to;
};

enum event {
    EVENT_NONE,
    EVENT_MACHINE_LOST,
    EVENT_CRASH,
    EVENT_STALL,
    EVENT_RESTART,
    EVENT_REPLICA_RESTART,
    EVENT_FAILOVER,
    EVENT_STEP_DOWN,
    EVENT_MIGRATION,
    EVENT_COUNT
};

static const char *const cut_names[CUT_KINDS] = {"all packets", "both bus ports", "one direction",
                                                 "one bus port", "the client ports"};
static const char *const event_names[EVENT_COUNT] = {"none",
                                                     "a lost machine",
                                                     "a crash",
                                                     "a stall",
                                                     "a restart",
                                                     "a replica's restart",
                                                     "CLUSTER FAILOVER",
                                                     "SHUTDOWN FAILOVER",
                                                     "a slot migration"};

static void cut_apply(struct sim *sim, struct cut cut)
{
    uint32_t *table = cut.kind == CUT_BOTH || cut.kind == CUT_ONE_WAY ? sim->blocked
                      : cut.kind == CUT_CLIENTS                       ? sim->clients_closed
                                                                      : sim->bus_closed;
    sim_text(sim, NULL, "CUT %s: %u, %u", cut_names[cut.kind], cut.from, cut.to);
    table[cut.from] |= 1u << cut.to;
    if (cut.kind != CUT_ONE_WAY && cut.kind != CUT_PORT)
        table[cut.to] |= 1u << cut.from;
}

/* ---- events ---- */

static struct sim_node *replica_of(struct sim *sim, const struct sim_node *primary)
{
    unsigned first = (unsigned)rng_below(&sim->rng, sim->count);
    for (unsigned i = 0; i < sim->count; i++) {
        struct sim_node *node = &sim->nodes[(first + i) % sim->count];
        const char *id = node->running ? sim_node_primary_id(node) : NULL;
        if (id && sim_node_by_id(sim, id) == primary)
            return node;
    }
    return NULL;
}

static void restart(struct sim_promises *p, struct sim_node *node, uint64_t after_us)
{
    sim_node_crash(node, SIM_END_DEAD);
    sim_promises_disturb(p);
    sim_promises_run(p, after_us);
    sim_node_start(node);
}

static void stall(struct sim_promises *p, struct sim_node *node, uint64_t us)
{
    sim_node_freeze(node, SIM_PAUSED, us);
    sim_promises_disturb(p);
    sim_promises_run(p, us);
}

static void step_down(struct sim_promises *p, struct sim_node *primary)
{
    sim_shell_step(primary, &(struct cluster_event){.kind = CLUSTER_EVENT_STEP_DOWN});
    sim_promises_run(p, 500 * MS);
    sim_node_crash(primary, SIM_END_CLOSED);
}

/* As redis-cli does it, which reaches every node. Only the two primaries get the commands. */
static void migrate(struct sim_promises *p, unsigned shard)
{
    struct sim *sim = p->sim;
    struct sim_node *from = &sim->nodes[p->shards[shard].owner];
    struct sim_node *to = &sim->nodes[p->shards[(shard + 1) % sim->options.primaries].owner];
    unsigned slot = sim_shard_client_end(sim, shard);
    if (!to->running || !sim_node_ok(from) || !sim_node_ok(to) || bus_slot_get(sim->moved, slot))
        return;
    bus_slot_set(sim->moved, slot, true);
    sim_node_command(to, "setslot %u importing %s", slot, from->id);
    sim_node_command(from, "setslot %u migrating %s", slot, to->id);
    sim_node_command(to, "setslot %u node %s", slot, to->id);
    sim_node_command(from, "setslot %u node %s", slot, to->id);
}

static void event_run(struct sim_promises *p, enum event event, unsigned shard)
{
    struct sim *sim = p->sim;
    struct sim_node *primary = &sim->nodes[p->shards[shard].owner];
    struct sim_node *replica = replica_of(sim, primary);
    uint64_t outage_us = sim_random(sim, sim_timeout_us(sim) / 2, 4 * sim_timeout_us(sim));
    if (!primary->running)
        return;
    sim_text(sim, NULL, "EVENT in shard %u: %s", shard, event_names[event]);
    sim_promises_disturb(p);
    if (event == EVENT_FAILOVER || event == EVENT_STEP_DOWN)
        p->hands_over |= 1u << shard;
    if (event == EVENT_MACHINE_LOST || event == EVENT_CRASH)
        sim_node_crash(primary, event == EVENT_CRASH ? SIM_END_DEAD : SIM_END_SILENT);
    else if (event == EVENT_STALL)
        stall(p, primary, outage_us);
    else if (event == EVENT_RESTART)
        restart(p, primary, outage_us);
    else if (event == EVENT_REPLICA_RESTART && replica)
        restart(p, replica, outage_us);
    else if (event == EVENT_FAILOVER && replica)
        sim_node_command(replica, "failover");
    else if (event == EVENT_STEP_DOWN)
        step_down(p, primary);
    else if (event == EVENT_MIGRATION)
        migrate(p, shard);
    sim_promises_disturb(p);
}

/* ---- runs ---- */

static struct sim *run_begin(const struct sim_cuts_run *run, struct sim_options options,
                             const char *flag, struct sim_promises *p)
{
    static char replay[128];
    options.seed = run->number;
    options.mutant = run->mutant;
    options.trace = run->trace;
    options.mode = sim_mode_draw(run->mode, run->number);
    /* The promises assume that a restarted node can still lead its shard. */
    options.fsync_always = true;
    struct sim *sim = sim_new(&options);
    snprintf(replay, sizeof(replay), "sim --cuts %s --seed %llu --mode %s --mutant %s --trace",
             flag, (unsigned long long)run->number, sim_mode_words[options.mode],
             sim_mutant_rows[run->mutant].word);
    sim_trace_watch(sim, replay);
    sim->clients = true;
    sim_later(sim, NULL, SIM_CLIENT, 0, 0);
    sim_run(sim, START_US);
    sim_promises_begin(p, sim);
    return sim;
}

/* The event comes while the cuts are still unnoticed, or after the cluster has come to rest. */
static void phase_run(struct sim_promises *p, enum event event, unsigned shard)
{
    struct sim *sim = p->sim;
    sim_promises_disturb(p);
    if (event != EVENT_NONE) {
        sim_promises_run(p, sim_random(sim, 0, 4 * sim_timeout_us(sim)));
        event_run(p, event, shard);
    }
    sim_promises_run(p, sim_promises_span_us(sim));
    p->hands_over = 0;
}

/* After healing, no operator is needed. */
static void run_end(struct sim *sim)
{
    sim_fault_end(sim);
    sim_run(sim, 4 * sim_timeout_us(sim) + 2 * SECOND);
    const char *fault = sim_cluster_fault(sim);
    if (fault)
        sim_fail(sim, "(promise 4) after healing: %s", fault);
    sim_data_final(sim);
    sim_trace_watch(NULL, "");
    sim_free(sim);
}

/* A cut's number counts kinds, then first nodes, then second nodes. 0 is no cut. */
#define CUT_NUMBERS (CUT_KINDS * NODES * NODES)

static struct cut cut_of(unsigned number)
{
    return (struct cut){number / (NODES * NODES), number / NODES % NODES, number % NODES};
}

static unsigned cut_number(struct cut cut)
{
    bool directed = cut.kind == CUT_ONE_WAY || cut.kind == CUT_PORT;
    if (cut.from == cut.to)
        return 0;
    if (!directed && cut.from > cut.to)
        cut = (struct cut){cut.kind, cut.to, cut.from};
    return (cut.kind * NODES + cut.from) * NODES + cut.to;
}

/* Exchanges the second and the third shard. */
static unsigned cut_mirror(unsigned number)
{
    static const unsigned mirror[NODES] = {0, 2, 1, 3, 5, 4};
    struct cut cut = cut_of(number);
    return cut_number((struct cut){cut.kind, mirror[cut.from], mirror[cut.to]});
}

static unsigned pair_number(unsigned a, unsigned b)
{
    return a < b ? a * CUT_NUMBERS + b : b * CUT_NUMBERS + a;
}

uint64_t sim_cuts_case_count(void)
{
    return (uint64_t)CUT_NUMBERS * CUT_NUMBERS * EVENT_COUNT;
}

bool sim_cuts_case_run(const struct sim_cuts_run *run)
{
    unsigned pair = (unsigned)(run->number % sim_cuts_case_count() / EVENT_COUNT);
    const unsigned cuts[] = {pair / CUT_NUMBERS, pair % CUT_NUMBERS};
    bool repeats = (cuts[0] == cuts[1] && pair != 0) ||
                   pair != pair_number(cut_number(cut_of(cuts[0])), cut_number(cut_of(cuts[1]))) ||
                   pair > pair_number(cut_mirror(cuts[0]), cut_mirror(cuts[1]));
    if (repeats)
        return false;
    struct sim_promises p;
    struct sim_options options = {.nodes = NODES, .primaries = SHARDS, .timeout_ms = TIMEOUT_MS};
    struct sim *sim = run_begin(run, options, "cases", &p);
    for (size_t i = 0; i < count_of(cuts); i++)
        if (cuts[i] != 0)
            cut_apply(sim, cut_of(cuts[i]));
    phase_run(&p, (enum event)(run->number % EVENT_COUNT), 0);
    run_end(sim);
    return true;
}

static void faults_change(struct sim *sim)
{
    if (sim_chance(sim, 400))
        sim_fault_join(sim);
    for (unsigned i = 0; i < sim->count; i++)
        if (!sim->nodes[i].running && sim_chance(sim, 600))
            sim_node_start(&sim->nodes[i]);
    for (uint64_t left =
             sim_random(sim, 0, PHASE_CUTS_MAX * (sim->count / NODES + (sim->count < NODES)));
         left > 0; left--) {
        struct cut cut = {.kind = (enum cut_kind)rng_below(&sim->rng, CUT_KINDS)};
        cut.from = (unsigned)rng_below(&sim->rng, sim->count);
        cut.to = (unsigned)rng_below(&sim->rng, sim->count);
        if (cut.from != cut.to)
            cut_apply(sim, cut);
    }
}

void sim_cuts_random_run(const struct sim_cuts_run *run)
{
    static const uint32_t timeouts_ms[] = {500, 1000, 1000, 2000, 5000, 15000};
    struct sim_promises p;
    struct rng rng;
    rng_seed(&rng, run->number);
    struct sim_options options = {.primaries = SHARDS + (unsigned)rng_below(&rng, 3)};
    /* With more primaries, most pairs do not watch each other. */
    if (run->number % WIDE_EVERY == 0)
        options.primaries += SHARDS;
    options.nodes = 2 * options.primaries - 1 + (unsigned)rng_below(&rng, 4);
    options.timeout_ms = timeouts_ms[rng_below(&rng, count_of(timeouts_ms))];
    struct sim *sim = run_begin(run, options, "random", &p);
    for (unsigned phase = 0; phase < PHASES; phase++) {
        faults_change(sim);
        enum event event = (enum event)rng_below(&sim->rng, EVENT_COUNT);
        phase_run(&p, event, (unsigned)rng_below(&sim->rng, options.primaries));
    }
    run_end(sim);
}
