#include "sim_migration.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "sim_data.h"
#include "sim_fault.h"
#include "sim_transfer.h"

#define ROUNDS 4     /* migrations for each seed */
#define STEPS_MAX 60 /* about as many as a migration takes with one replica on each side */
#define QUIET_US (60 * MS)
#define PENDING_MAX 64
#define SEED_MIX UINT64_C(0x9e3779b97f4a7c15)

enum fault {
    FAULT_NONE,
    FAULT_MACHINE_DIES,
    FAULT_PROCESS_DIES,
    FAULT_QUICK_RESTART,
    FAULT_ISOLATED,
    FAULT_MUTE,
    FAULT_DEAF,
    FAULT_SHARDS_APART,
    FAULT_PAUSED,
    FAULT_STALLED,
    FAULT_DISK_SLOW,
    FAULT_DISK_FAILS,
    FAULT_CONNECTION,
    FAULT_FAILOVER,
    FAULT_BUMPEPOCH,
    FAULT_CANCEL,
    FAULT_COUNT,
};

static const char *const fault_words[FAULT_COUNT] = {
    "none",       "machine dies", "process dies", "quick restart", "isolated",  "mute",
    "deaf",       "shards apart", "paused",       "stalled",       "slow disk", "disk fails",
    "connection", "failover",     "bumpepoch",    "cancel",
};

/* A write that some replica has yet to apply. */
struct pending {
    struct sim_node *node;
    const struct sim_write *entry;
};

struct run {
    struct sim *sim;
    unsigned first, last;
    unsigned shard_of[SIM_FAULTY_MAX];
    unsigned writer;    /* the node that has accepted the newest confirmed write */
    uint32_t primaries; /* a bit for each node that has been one since the round began */
    bool failed_over;   /* in this round */
    const struct sim_keys *confirmed, *acknowledged;
    struct pending pending[PENDING_MAX];
    unsigned pending_count;
    uint64_t client_us, client_interval_us;
};

struct totals {
    uint64_t migrations, moved, failovers, steps_max;
};

/* ---- the client ---- */

static bool includes(const struct sim_keys *keys, const struct sim_keys *part)
{
    while (keys && part && keys->depth > part->depth)
        keys = keys->parent;
    return !part || keys == part;
}

static bool is_confirmed(const struct run *r, const struct pending *p)
{
    for (unsigned i = 0; i < r->sim->count; i++) {
        const struct sim_node *n = &r->sim->nodes[i];
        if (n != p->node && r->shard_of[i] == r->shard_of[p->node->index] &&
            (!n->running || strcmp(n->replica.following, p->node->id) != 0 ||
             !sim_data_has(n, p->entry)))
            return false;
    }
    return true;
}

static void confirmations_take(struct run *r)
{
    unsigned kept = 0;
    /* A source that gives away its last slot joins the target's shard. */
    for (unsigned i = 0; i < r->sim->count; i++) {
        const char *id = r->sim->nodes[i].running ? sim_node_primary_id(&r->sim->nodes[i]) : NULL;
        if (id)
            r->shard_of[i] = r->shard_of[sim_node_by_id(r->sim, id)->index];
    }
    for (unsigned i = 0; i < r->pending_count; i++) {
        const struct pending *p = &r->pending[i];
        if (!is_confirmed(r, p)) {
            r->pending[kept++] = *p;
        } else if (includes(p->entry->ranges[0].keys, r->confirmed)) {
            r->confirmed = p->entry->ranges[0].keys;
            r->writer = p->node->index;
        } else if (!includes(r->confirmed, p->entry->ranges[0].keys)) {
            sim_fail(r->sim, "(30) node %u has confirmed a write, but lacks an earlier one",
                     p->node->index);
        }
    }
    r->pending_count = kept;
}

static void client_visit(struct run *r, struct sim_node *node)
{
    unsigned lcore = (unsigned)rng_below(&r->sim->rng, SIM_LCORES);
    if (!sim_transfer_serves(node, 0, lcore, false))
        return;
    if (!r->failed_over && !includes(sim_transfer_keys(node, 0), r->acknowledged))
        sim_fail(r->sim, "(31) node %u serves the range without an acknowledged write",
                 node->index);
    if (!sim_transfer_serves(node, 0, lcore, true))
        return;
    if (r->shard_of[r->writer] != r->shard_of[node->index] &&
        !includes(sim_transfer_keys(node, 0), r->confirmed))
        sim_fail(r->sim, "(34) node %u accepts a write without the other shard's confirmed ones",
                 node->index);
    r->acknowledged = sim_transfer_write(node, 0);
    if (r->pending_count == PENDING_MAX)
        memmove(r->pending, r->pending + 1, --r->pending_count * sizeof(*r->pending));
    r->pending[r->pending_count++] = (struct pending){node, node->replica.head};
}

/* Runs everything that is due at the next moment. The client tries every node. */
static void moment_run(struct run *r)
{
    struct sim *sim = r->sim;
    sim_run(sim, sim->heap.items[0].at_us - sim->now_us);
    for (unsigned i = 0; i < sim->count; i++) {
        if (!sim->nodes[i].running)
            continue;
        if (!sim_node_is_primary(&sim->nodes[i]))
            r->primaries &= ~(1u << i);
        else if (!(r->primaries >> i & 1))
            r->failed_over = true;
    }
    if (sim->now_us < r->client_us)
        return;
    confirmations_take(r);
    for (unsigned i = 0; i < sim->count; i++)
        client_visit(r, &sim->nodes[i]);
    r->client_us = sim->now_us + sim_random(sim, 0, r->client_interval_us);
}

static void time_run(struct run *r, uint64_t us, uint64_t client_interval_us)
{
    r->client_interval_us = client_interval_us;
    for (uint64_t end_us = r->sim->now_us + us; r->sim->now_us < end_us;)
        moment_run(r);
}

/* Runs until the protocol has made that many steps, or has come to rest. */
static void steps_run(struct run *r, uint64_t steps, uint64_t quiet_us)
{
    struct sim *sim = r->sim;
    uint64_t seen = sim_transfer_steps(sim), goal = seen + steps, seen_us = sim->now_us;
    while (seen < goal && sim->now_us - seen_us < quiet_us) {
        moment_run(r);
        if (sim_transfer_steps(sim) > seen)
            seen_us = sim->now_us;
        seen = sim_transfer_steps(sim);
    }
}

/* ---- faults ---- */

/* Returns a primary or a replica of the shard, or some other node if it has none. */
static struct sim_node *member(const struct run *r, unsigned shard, bool primary)
{
    struct sim *sim = r->sim;
    unsigned start = (unsigned)rng_below(&sim->rng, sim->count);
    struct sim_node *any = &sim->nodes[start];
    for (unsigned i = 0; i < sim->count; i++) {
        struct sim_node *n = &sim->nodes[(start + i) % sim->count];
        if (r->shard_of[n->index] != shard)
            continue;
        if (n->running && sim_node_is_primary(n) == primary)
            return n;
        any = n;
    }
    return any;
}

static void shards_part(const struct run *r, unsigned a, unsigned b)
{
    for (unsigned i = 0; i < r->sim->count; i++)
        for (unsigned j = 0; j < r->sim->count; j++)
            if (r->shard_of[i] == a && r->shard_of[j] == b) {
                r->sim->blocked[i] |= 1u << j;
                r->sim->blocked[j] |= 1u << i;
            }
}

static void command(struct sim_node *node, const char *text)
{
    if (sim_node_awake(node))
        sim_node_command(node, "%s", text);
}

static void fault_begin(struct run *r, enum fault fault, unsigned shard, unsigned other)
{
    struct sim *sim = r->sim;
    bool primary = fault != FAULT_FAILOVER && (fault >= FAULT_BUMPEPOCH || sim_chance(sim, 800));
    struct sim_node *node = member(r, shard, primary);
    uint64_t us = sim_random(sim, 10 * MS, 4 * sim_timeout_us(sim));
    sim_text(sim, node, "FAULT: %s", fault_words[fault]);
    if (fault >= FAULT_MACHINE_DIES && fault <= FAULT_QUICK_RESTART)
        sim_node_crash(node, fault == FAULT_MACHINE_DIES ? SIM_END_SILENT : SIM_END_DEAD);
    if (fault == FAULT_QUICK_RESTART)
        sim_later(sim, node, SIM_RESTART, us / 16, 0);
    else if (fault >= FAULT_ISOLATED && fault <= FAULT_DEAF)
        sim_fault_isolate(sim, node->index, fault != FAULT_MUTE, fault != FAULT_DEAF);
    else if (fault == FAULT_SHARDS_APART)
        shards_part(r, shard, other);
    else if (fault == FAULT_PAUSED || fault == FAULT_STALLED)
        sim_node_freeze(node, fault == FAULT_PAUSED ? SIM_PAUSED : SIM_STALLED, us);
    else if (fault == FAULT_DISK_SLOW)
        node->disk.delay_us = us;
    else if (fault == FAULT_DISK_FAILS)
        node->disk.fails = true;
    else if (fault == FAULT_CONNECTION)
        sim_transfer_break(sim);
    else if (fault == FAULT_FAILOVER)
        command(node, "failover");
    else if (fault == FAULT_BUMPEPOCH)
        command(node, "bumpepoch");
    else if (fault == FAULT_CANCEL)
        command(node, "cancelslotmigrations");
}

/* Cuts a replica of the shard off until it is flagged FAIL. Returns NULL if there is none. */
static struct sim_node *absence_begin(struct run *r, unsigned shard)
{
    struct sim *sim = r->sim;
    struct sim_node *replica = member(r, shard, false);
    if (r->shard_of[replica->index] != shard || sim_node_is_primary(replica))
        return NULL;
    sim_text(sim, replica, "FAULT: absent");
    sim_fault_isolate(sim, replica->index, true, true);
    time_run(r, 3 * sim_timeout_us(sim), 50 * MS);
    return replica;
}

/* The replica returns as the only working node of its shard. */
static void absence_end(struct run *r, const struct sim_node *replica)
{
    struct sim *sim = r->sim;
    sim_text(sim, replica, "FAULT: returns alone");
    for (unsigned i = 0; i < sim->count; i++)
        if (r->shard_of[i] == r->shard_of[replica->index] && i != replica->index)
            sim_node_crash(&sim->nodes[i], SIM_END_DEAD);
    sim_fault_join(sim);
}

/* ---- when all is quiet ---- */

static struct sim_node *owner_of(const struct run *r)
{
    const char *id = sim_node_owner(&r->sim->nodes[0], r->first);
    return id ? sim_node_by_id(r->sim, id) : NULL;
}

static const char *leftover(const struct run *r, struct sim_node *node,
                            const struct sim_node *owner)
{
    const struct nodes_conf *conf = node->disk.conf;
    const struct sim_node *primary =
        sim_node_is_primary(node) ? node : sim_node_by_id(r->sim, sim_node_primary_id(node));
    if (conf->handover_count > 0)
        return "a handover record is left";
    if (conf->nodes[conf->myself].move_count > 0)
        return "a slot is marked as importing";
    if (cluster_migration_count(node->c) > 0)
        return "a job is still active";
    if (node != primary && (!node->replica.up || !node->replica.synced))
        return "a replica is not in sync";
    if (node->replica.head && node->replica.head->ranges[0].importing)
        return "keys are still hidden";
    if (primary != owner && sim_transfer_keys(node, 0))
        return "keys are left in another shard";
    if ((node == owner) != sim_transfer_serves(node, 0, 0, true))
        return "the owner does not serve the range, or another node does";
    return NULL;
}

static const char *disorder(const struct run *r, unsigned *index)
{
    const char *fault = sim_cluster_fault(r->sim);
    for (unsigned i = 0; i < r->sim->count && !fault; i++)
        fault = leftover(r, &r->sim->nodes[ *index = i], owner_of(r));
    return fault;
}

/* A primary can come back from a failover without slots, and a shard can join another one. */
static void shards_note(struct run *r)
{
    r->primaries = 0;
    for (unsigned i = 0; i < r->sim->count; i++) {
        const char *id = sim_node_primary_id(&r->sim->nodes[i]);
        r->shard_of[i] = id ? sim_node_by_id(r->sim, id)->index : i;
        r->primaries |= (uint32_t)!id << i;
    }
}

/* Returns false if a run without the fenced handover does not settle. Only lost writes count there.
 */
static bool quiet_await(struct run *r)
{
    struct sim *sim = r->sim;
    uint64_t end_us = sim->now_us + 10 * sim_timeout_us(sim) + 20 * SECOND;
    unsigned index = 0;
    for (unsigned calm = 0; calm < 2;) {
        time_run(r, 150 * MS, 50 * MS);
        const char *fault = disorder(r, &index);
        calm = fault ? 0 : calm + 1;
        if (fault && sim->now_us > end_us && sim->options.unfenced)
            return false;
        if (fault && sim->now_us > end_us)
            sim_fail(sim, "(32) after the faults: %s (node %u)", fault, index);
    }
    const struct sim_keys *keys = sim_transfer_keys(owner_of(r), 0);
    if (!includes(keys, r->confirmed))
        sim_fail(sim, "(30) the owner, node %u, lacks a confirmed write", owner_of(r)->index);
    r->acknowledged = keys;
    r->failed_over = false;
    r->pending_count = 0;
    shards_note(r);
    return true;
}

/* ---- runs ---- */

static struct sim_node *target_choose(const struct run *r, const struct sim_node *source)
{
    struct sim *sim = r->sim;
    for (;;) {
        /* Often the shard without slots. */
        unsigned i =
            sim_chance(sim, 300) ? sim->count - 1 : (unsigned)rng_below(&sim->rng, sim->count);
        struct sim_node *n = &sim->nodes[r->shard_of[i]];
        const char *shard = cluster_self_shard_id(n->c);
        bool unique = true;
        for (unsigned j = 0; j < sim->count; j++)
            unique &= j == n->index || !(r->primaries >> j & 1) ||
                      strcmp(cluster_self_shard_id(sim->nodes[j].c), shard) != 0;
        if (n != source && unique)
            return n;
    }
}

static bool round_run(struct run *r, struct totals *totals)
{
    struct sim *sim = r->sim;
    struct sim_node *source = owner_of(r), *target = target_choose(r, source);
    unsigned shards[2] = {source->index, target->index}, side = (unsigned)rng_below(&sim->rng, 2);
    enum fault fault = (enum fault)rng_below(&sim->rng, FAULT_COUNT);
    struct sim_node *absent =
        fault != FAULT_NONE && sim_chance(sim, 300) ? absence_begin(r, shards[side]) : NULL;
    uint64_t steps = sim_transfer_steps(sim), timeout_us = sim_timeout_us(sim);
    r->client_us = 0;
    r->client_interval_us = MS;
    sim_node_command(source, "migrateslots slotsrange %u %u node %s", r->first, r->last,
                     target->id);
    steps_run(r, fault == FAULT_NONE ? UINT32_MAX : sim_random(sim, 0, STEPS_MAX),
              absent ? 4 * QUIET_US : QUIET_US);
    if (fault == FAULT_NONE) {
        steps = sim_transfer_steps(sim) - steps;
        totals->steps_max = steps > totals->steps_max ? steps : totals->steps_max;
    } else {
        if (absent) {
            absence_end(r, absent);
            side = !side;
        }
        fault_begin(r, fault, shards[side], shards[!side]);
        if (sim_chance(sim, 600)) {
            r->client_interval_us = 20 * MS;
            steps_run(r, sim_random(sim, 0, sim_chance(sim, 500) ? 10 : 100), 2 * timeout_us);
            side = (unsigned)rng_below(&sim->rng, 2);
            fault_begin(r, (enum fault)rng_below(&sim->rng, FAULT_COUNT), shards[side],
                        shards[!side]);
        }
        time_run(r, 20 * MS, MS);
        time_run(r, sim_random(sim, 0, sim_chance(sim, 50) ? 15 * SECOND : 6 * timeout_us),
                 50 * MS);
        sim_fault_end(sim);
    }
    bool failed_over = r->failed_over;
    unsigned before[SIM_FAULTY_MAX];
    memcpy(before, r->shard_of, sizeof(before));
    if (!quiet_await(r))
        return false;
    bool moved = before[owner_of(r)->index] == target->index;
    if (fault == FAULT_NONE && !moved)
        sim_fail(sim, "(33) the range has not moved from node %u to node %u", source->index,
                 target->index);
    totals->migrations++;
    totals->moved += moved;
    totals->failovers += failed_over;
    return true;
}

static void seed_run(const struct sim_migration_runs *runs, uint64_t seed, struct totals *totals)
{
    struct rng rng;
    char replay[128];
    rng_seed(&rng, seed * SEED_MIX);
    unsigned replicas = (unsigned)rng_below(&rng, 8);
    replicas = replicas == 0 ? 0 : replicas <= 2 ? 2 : 1;
    const struct sim_options options = {.seed = seed,
                                        .primaries = 3,
                                        .nodes = 4 * (1 + replicas),
                                        .spare_nodes = 1 + replicas,
                                        .timeout_ms = rng_below(&rng, 4) ? 500 : 1500,
                                        .repl_timeout_s = 5,
                                        .empty_primaries_stay = rng_below(&rng, 4) > 0,
                                        .unfenced = runs->unfenced,
                                        .trace = runs->trace};
    struct run r = {.sim = sim_new(&options)};
    snprintf(replay, sizeof(replay), "sim --migrations --seed %llu%s --trace",
             (unsigned long long)seed, runs->unfenced ? " --unfenced" : "");
    sim_trace_watch(r.sim, replay);
    r.first = sim_shard_client_end(r.sim, 0);
    r.last = r.first + SIM_MOVED_SLOTS - 1;
    r.sim->transfer = sim_transfer_new();
    sim_transfer_add(r.sim->transfer, r.first, r.last);
    shards_note(&r);
    bool settled = quiet_await(&r);
    for (unsigned i = 0; i < ROUNDS && settled; i++)
        settled = round_run(&r, totals);
    sim_trace_watch(NULL, "");
    sim_free(r.sim);
}

void sim_migration_run(const struct sim_migration_runs *runs)
{
    struct totals totals = {0};
    for (uint64_t i = 0; i < runs->seeds; i++)
        seed_run(runs, runs->first + i, &totals);
    printf("%llu migrations: %llu moved the slots, %llu had a failover; up to %llu steps without a "
           "fault\n",
           (unsigned long long)totals.migrations, (unsigned long long)totals.moved,
           (unsigned long long)totals.failovers, (unsigned long long)totals.steps_max);
}
