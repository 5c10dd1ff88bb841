/* The faults of sim_sync.h. An episode has up to six, or in a storm up to 24. Each begins after a
 * random time, or right after a random step of the protocol, and then often strikes the node that
 * took the step. */
#include <string.h>
#include "check.h"
#include "sim_fault.h"
#include "sim_site.h"
#include "sim_sync_state.h"

#define FAULTS_MAX 6
#define STORM_FAULTS_MAX 24
#define STEPS_MAX 40

struct episode {
    struct sim *sim;
    const char *without;
    bool switches;
    /* The network heals as a whole; so does each node. 0: nothing to heal. */
    uint64_t network_heals_us, heals_us[SIM_FAULTY_MAX];
    struct sim_node *victim;
    uint64_t lasts_us;
};

static struct sim_node *any(struct sim *sim)
{
    return &sim->nodes[rng_below(&sim->rng, sim->count)];
}

static const struct sim_node *leader_of(const struct sim_node *node)
{
    const char *id = node->replica.following;
    return id[0] ? sim_node_by_id(node->sim, id) : node;
}

/* Returns another node of the same shard, or the node itself. */
static struct sim_node *sibling_of(struct sim_node *node, bool replica)
{
    struct sim *sim = node->sim;
    unsigned start = any(sim)->index;
    for (unsigned i = 0; i < sim->count; i++) {
        struct sim_node *other = &sim->nodes[(start + i) % sim->count];
        if (other != node && leader_of(other) == leader_of(node) &&
            (!replica || other->replica.following[0]))
            return other;
    }
    return node;
}

static bool takes_commands(const struct sim_node *node)
{
    return sim_node_awake(node) && !node->is_stock;
}

/* ---- nodes ---- */

static void node_crash(struct episode *e, struct sim_node *node)
{
    if (!node->running)
        return;
    sim_node_crash(node, (enum sim_end)rng_below(&e->sim->rng, 3));
    sim_later(e->sim, node, SIM_RESTART, sim_random(e->sim, e->lasts_us / 2, e->lasts_us), 0);
}

static void fault_crash(struct episode *e)
{
    node_crash(e, e->victim);
}

static void fault_crash_shard(struct episode *e)
{
    const struct sim_node *leader = leader_of(e->victim);
    bool all = sim_chance(e->sim, 250);
    for (unsigned i = 0; i < e->sim->count; i++)
        if (all || leader_of(&e->sim->nodes[i]) == leader)
            node_crash(e, &e->sim->nodes[i]);
}

static void fault_crash_two(struct episode *e)
{
    node_crash(e, &e->sim->nodes[leader_of(e->victim)->index]);
    node_crash(e, &e->sim->nodes[leader_of(any(e->sim))->index]);
}

static void fault_pause(struct episode *e)
{
    sim_node_freeze(e->victim, SIM_PAUSED, e->lasts_us);
}

static void fault_stall(struct episode *e)
{
    sim_node_freeze(e->victim, SIM_STALLED, e->lasts_us);
}

static struct sim_node *impaired(struct episode *e)
{
    e->heals_us[e->victim->index] = e->sim->now_us + 2 * e->lasts_us;
    return e->victim;
}

static void fault_disk_slow(struct episode *e)
{
    impaired(e)->disk.delay_us = e->lasts_us / 2;
}

static void fault_disk_fails(struct episode *e)
{
    impaired(e)->disk.fails = true;
}

static void fault_lcores(struct episode *e)
{
    impaired(e)->lcore_lag_us = sim_random(e->sim, MS, 300 * MS);
}

static void fault_lag(struct episode *e)
{
    impaired(e)->replica.lag_us = sim_random(e->sim, 10 * MS, 2 * SECOND);
}

/* ---- the network ---- */

static struct sim *network(struct episode *e)
{
    e->network_heals_us = e->sim->now_us + e->lasts_us;
    return e->sim;
}

static void fault_isolate(struct episode *e)
{
    unsigned way = (unsigned)rng_below(&e->sim->rng, 4);
    sim_fault_isolate(network(e), e->victim->index, way != 0, way != 1);
}

static void fault_partition(struct episode *e)
{
    sim_fault_partition(network(e), (uint32_t)rng_next(&e->sim->rng));
}

/* Both nodes still reach the witnesses, so a removal races with an election. */
static void fault_pair(struct episode *e)
{
    unsigned a = e->victim->index, b = sibling_of(e->victim, false)->index;
    network(e)->blocked[a] |= (uint32_t)(a != b) << b;
    if (sim_chance(e->sim, 600))
        e->sim->blocked[b] |= (uint32_t)(a != b) << a;
}

static void fault_some_links(struct episode *e)
{
    network(e)->blocked[e->victim->index] |=
        (uint32_t)rng_next(&e->sim->rng) & ~(1u << e->victim->index);
}

static void fault_loss(struct episode *e)
{
    if (sim_chance(e->sim, 500))
        network(e)->loss_per_mille = (unsigned)sim_random(e->sim, 1, 50);
    else
        network(e)->jitter_us = sim_random(e->sim, MS, 50 * MS);
}

static void fault_reset(struct episode *e)
{
    sync_stream_break(sibling_of(e->victim, true));
    for (uint64_t left = sim_random(e->sim, 0, 8); left > 0; left--)
        sim_net_break(e->sim);
}

/* ---- operators ---- */

static struct sim_node *candidate(struct episode *e)
{
    return e->victim->replica.following[0] ? e->victim : sibling_of(e->victim, true);
}

static void failover(struct sim_node *node, const char *how)
{
    if (takes_commands(node))
        sim_node_command(node, "failover %s", how);
}

static void fault_failover(struct episode *e)
{
    failover(candidate(e), "");
}

static void fault_force(struct episode *e)
{
    struct sim_node *node = candidate(e);
    failover(node, "force");
    if (sim_chance(e->sim, 300))
        failover(sibling_of(node, true), "force");
}

/* Nothing can stop a node that has never heard of the mode. */
static void fault_takeover(struct episode *e)
{
    struct sim_node *node = candidate(e);
    if (!e->switches)
        failover(node, "takeover");
}

/* The primary does not learn that it is being replaced. Only its lease stops it. */
static void fault_usurp(struct episode *e)
{
    struct sim_node *node = candidate(e);
    unsigned primary = leader_of(node)->index;
    if (sim_chance(e->sim, 700)) {
        sim_fault_isolate(network(e), primary, true, sim_chance(e->sim, 500));
    } else {
        network(e)->blocked[node->index] |= (uint32_t)(node->index != primary) << primary;
        sim_node_freeze(&e->sim->nodes[primary], SIM_STALLED, e->lasts_us);
    }
    failover(node, e->switches || sim_chance(e->sim, 700) ? "force" : "takeover");
}

static void fault_bump(struct episode *e)
{
    if (takes_commands(e->victim) && sim_node_is_primary(e->victim))
        sim_node_command(e->victim, "bumpepoch");
}

/* One shard loses a replica, and another gains one. */
static void fault_replicate(struct episode *e)
{
    struct sim_node *node = candidate(e);
    const struct sim_node *to = leader_of(any(e->sim));
    if (!takes_commands(node) || to->is_stock || e->switches || sim_node_is_primary(node))
        return;
    /* The replica cannot know yet that it is the last member. One that was just demoted still
     * leads its own replication. */
    if (sim_chance(e->sim, 300) && leader_of(node) != node)
        node_crash(e, &e->sim->nodes[leader_of(node)->index]);
    sim_node_command(node, "replicate %s", to->id);
}

void sync_mode_set(struct sim_node *node, bool on)
{
    struct cluster_event event = {.kind = CLUSTER_EVENT_CONFIG, .config = &node->config};
    sim_text(node->sim, node, "CONFIG SET sync-replication %s", on ? "yes" : "no");
    node->config.sync_replication = on;
    node->config.sync_switch_off = !on && sim_node_is_primary(node);
    sim_shell_step(node, &event);
}

/* Only the primary is told: a successor must inherit the mode. The promise begins with the first
 * reply that is held, but not before an earlier switch to off has had its effect. */
static void fault_switch(struct episode *e)
{
    struct sim_sync *sync = e->sim->sync;
    struct sim_node *node = &e->sim->nodes[leader_of(e->victim)->index];
    if (!e->switches || !takes_commands(node) || !sim_node_is_primary(node))
        return;
    if (sim_chance(e->sim, 300)) { /* the switch races with an election */
        failover(sibling_of(node, true), sim_chance(e->sim, 700) ? "force" : "");
        sim_run(e->sim, sim_random(e->sim, 0, 4 * (e->sim->jitter_us + node->disk.delay_us)));
        if (!takes_commands(node) || !sim_node_is_primary(node))
            return;
    }
    for (unsigned i = 0; i < sync->value_count; i++) {
        struct sync_value *value = &sync->values[i];
        const char *owner = sim_node_owner(node, value->slot);
        if (!owner || strcmp(owner, node->id) != 0)
            continue;
        bool on = !value->promised && !value->awaited;
        value->awaited = on && !value->switched_off;
        value->promised = false;
        value->switched_off |= !on;
        sync_mode_set(node, on);
        sync->totals->switches++;
    }
}

/* A range often moves to or from the shard without other slots, which adds or removes a voter. */
static void range_move(struct episode *e, unsigned first)
{
    struct sim *sim = e->sim;
    const struct sim_node *to =
        leader_of(sim_chance(sim, 400) ? &sim->nodes[sim->count - 1] : any(sim));
    const char *id = takes_commands(e->victim) ? sim_node_owner(e->victim, first) : NULL;
    struct sim_node *from = id ? sim_node_by_id(sim, id) : NULL;
    if (!from || from == to || !takes_commands(from))
        return;
    sim_node_command(from, "migrateslots slotsrange %u %u node %s", first,
                     first + SIM_MOVED_SLOTS - 1, to->id);
    e->victim = sim_chance(sim, 500) ? from : &sim->nodes[to->index];
    sim->sync->totals->migrations++;
}

static void fault_migrate(struct episode *e)
{
    const struct sim_sync *sync = e->sim->sync;
    for (unsigned i = 0; i < sync->value_count; i++)
        if (sync->values[i].is_range && sim_chance(e->sim, 750))
            range_move(e, sync->values[i].slot);
}

/* A node that has never heard of the mode cannot refuse anything, and Redis nodes obey no record.
 */
static void fault_operator(struct episode *e)
{
    if (e->switches || e->sim->options.stock_mask)
        return;
    if (sim_chance(e->sim, 300))
        fault_isolate(e);
    for (uint64_t left = sim_random(e->sim, 1, 4); left > 0; left--) {
        struct sim_node *node = sim_chance(e->sim, 700) ? e->victim : any(e->sim);
        if (takes_commands(node))
            sync_operator_act(node);
    }
}

/* ---- episodes ---- */

static const struct fault {
    const char *word;
    unsigned weight;
    void (*begin)(struct episode *e);
} faults[] = {
    {"crash", 16, fault_crash},
    {"blackout", 3, fault_crash_shard},
    {"double", 3, fault_crash_two},
    {"pause", 7, fault_pause},
    {"stall", 6, fault_stall},
    {"slow-disk", 4, fault_disk_slow},
    {"bad-disk", 3, fault_disk_fails},
    {"lcores", 3, fault_lcores},
    {"lag", 4, fault_lag},
    {"isolate", 12, fault_isolate},
    {"partition", 7, fault_partition},
    {"pair", 8, fault_pair},
    {"links", 4, fault_some_links},
    {"jitter", 3, fault_loss},
    {"reset", 4, fault_reset},
    {"failover", 6, fault_failover},
    {"force", 6, fault_force},
    {"takeover", 3, fault_takeover},
    {"bump", 2, fault_bump},
    {"replicate", 3, fault_replicate},
    {"switch", 3, fault_switch},
    {"usurp", 6, fault_usurp},
    {"operator", 20, fault_operator},
};

static void fault_begin(struct episode *e)
{
    struct sim *sim = e->sim;
    const struct fault *fault = faults;
    unsigned sum = 0;
    for (size_t i = 0; i < count_of(faults); i++)
        sum += faults[i].weight;
    for (uint64_t at = rng_below(&sim->rng, sum); at >= fault->weight; fault++)
        at -= fault->weight;
    e->lasts_us = sim_chance(sim, 300) ? sim_random(sim, 10 * MS, sim_timeout_us(sim))
                                       : sim_random(sim, 1, 5) * sim_timeout_us(sim) + SECOND / 2;
    if (sync_omits(e->without, fault->word))
        return;
    sim_note(sim, e->victim,
             (struct sim_note){.kind = NOTE_FAULT, .a = (uint64_t)(fault - faults)});
    sim_text(sim, e->victim, "FAULT: %s, %llu ms", fault->word,
             (unsigned long long)(e->lasts_us / MS));
    sim->sync->totals->faults++;
    fault->begin(e);
}

static void faults_heal(struct episode *e)
{
    struct sim *sim = e->sim;
    if (e->network_heals_us != 0 && sim->now_us >= e->network_heals_us) {
        sim_text(sim, NULL, "FAULT: the network heals");
        sim_fault_join(sim);
        sim->loss_per_mille = 0;
        sim->jitter_us = 400;
        e->network_heals_us = 0;
    }
    for (unsigned i = 0; i < sim->count; i++) {
        struct sim_node *node = &sim->nodes[i];
        if (e->heals_us[i] == 0 || sim->now_us < e->heals_us[i])
            continue;
        node->disk.fails = false;
        node->disk.delay_us = node->replica.lag_us = MS;
        node->lcore_lag_us = 50;
        e->heals_us[i] = 0;
    }
}

/* Runs until the time has passed or the protocol has taken that many steps. */
static void episode_run(struct episode *e, uint64_t us, uint64_t steps)
{
    struct sim *sim = e->sim;
    uint64_t end_us = sim->now_us + us, first = sim->sync->steps;
    while (sim->now_us < end_us && sim->sync->steps - first < steps) {
        sim_run(sim, sim->heap.items[0].at_us - sim->now_us);
        faults_heal(e);
    }
}

/* Widens every race: all messages, saves and views take longer. */
static void world_slow(struct sim *sim)
{
    sim->jitter_us = sim_random(sim, MS, 30 * MS);
    for (unsigned i = 0; i < sim->count; i++) {
        sim->nodes[i].disk.delay_us = MS << rng_below(&sim->rng, 7);
        sim->nodes[i].lcore_lag_us = 100u << rng_below(&sim->rng, 9);
    }
}

void sync_faults_run(struct sim *sim, const char *without, bool switches)
{
    struct episode e = {.sim = sim, .without = without, .switches = switches};
    uint64_t longest_us = 2 * sim_timeout_us(sim) + SECOND;
    unsigned most = sim_chance(sim, 400) ? STORM_FAULTS_MAX : FAULTS_MAX;
    if (sim_chance(sim, 400))
        world_slow(sim);
    e.victim = any(sim);
    if (sim->transfer && sim_chance(sim, 800))
        fault_migrate(&e);
    else if (switches && sim_chance(sim, 700))
        fault_switch(&e);
    for (uint64_t left = sim_random(sim, 1, most); left > 0; left--) {
        bool by_step = sim_chance(sim, 600);
        uint64_t steps = sim_random(sim, 0, sim_chance(sim, 700) ? STEPS_MAX : 5 * STEPS_MAX);
        episode_run(&e, sim_random(sim, 0, longest_us), by_step ? steps : UINT64_MAX);
        if (by_step && sim_chance(sim, 400))
            e.victim = sim->sync->last_stepped;
        else if (sim_chance(sim, 300))
            e.victim = any(sim);
        else if (sim_chance(sim, 600))
            e.victim = sibling_of(e.victim, false);
        if (sim->transfer && sim_chance(sim, 100))
            fault_migrate(&e);
        else if (switches && sim_chance(sim, 100))
            fault_switch(&e);
        else if (sim->options.arbiter && sim_chance(sim, 350))
            site_operator_act(sim_chance(sim, 500) ? e.victim : any(sim));
        else
            fault_begin(&e);
    }
    episode_run(&e, sim_random(sim, 0, 2 * longest_us), UINT64_MAX);
    sim_text(sim, NULL, "FAULT: all end");
    sim_fault_end(sim);
}
