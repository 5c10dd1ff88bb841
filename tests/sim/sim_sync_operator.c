/* An operator who sends random commands to random nodes, in any state. Each command must either be
 * refused or keep the promise. */
#include "check.h"
#include "cluster_quorum.h"
#include "sim_sync_state.h"

#define FORGOTTEN_US (65 * SECOND) /* for which nodes pass a FORGET on */

static const char *any_id(struct sim *sim)
{
    return sim->nodes[rng_below(&sim->rng, sim->count)].id;
}

/* What redis-cli --cluster fix does for a slot that it finds uncovered. */
static void slot_seize(struct sim_node *node, unsigned slot)
{
    sim_node_command(node, "delslots %u", slot);
    sim_node_command(node, "addslots %u", slot);
    sim_node_command(node, "setslot %u stable", slot);
    sim_node_command(node, "bumpepoch");
}

static void slot_command(struct sim_node *node, unsigned slot)
{
    static const char *const actions[] = {"node", "node", "importing", "migrating"};
    struct sim *sim = node->sim;
    switch (rng_below(&sim->rng, 5)) {
    case 0:
        slot_seize(node, slot);
        break;
    case 1:
        sim_node_command(node, "delslotsrange %u %u", slot, slot + 3);
        break;
    case 2:
        sim_node_command(node, "addslotsrange %u %u", slot, slot + 3);
        break;
    default:
        sim_node_command(node, "setslot %u %s %s", slot,
                         actions[rng_below(&sim->rng, count_of(actions))],
                         sim_chance(sim, 400) ? node->id : any_id(sim));
    }
}

static void forget(struct sim_node *node)
{
    struct sim *sim = node->sim;
    uint32_t known = sim_node_known(node);
    sim_node_command(node, "forget %s", any_id(sim));
    if (sim_node_known(node) < known)
        sim->sync->forgotten_until_us = sim->now_us + FORGOTTEN_US;
}

void sync_operator_act(struct sim_node *node)
{
    static const char *const plain[] = {
        "bumpepoch",  "failover",   "failover force",       "failover takeover",
        "flushslots", "saveconfig", "cancelslotmigrations", "cancelslotmigrations force"};
    struct sim *sim = node->sim;
    const struct sync_value *value =
        &sim->sync->values[rng_below(&sim->rng, sim->sync->value_count)];
    uint64_t choice = rng_below(&sim->rng, 100);
    sim->sync->totals->commands++;
    if (choice < 40)
        slot_command(node, value->slot);
    else if (choice < 85)
        sim_node_command(node, "%s", plain[rng_below(&sim->rng, count_of(plain))]);
    else if (choice < 93)
        sim_node_command(node, "replicate %s", any_id(sim));
    else if (choice < 96)
        forget(node);
    /* Other nodes of a site would take a new ID, which sync_voter_replace() covers. */
    else if (!sim_node_is_primary(node) &&
             (!sim->options.arbiter || node_is_listed(node->c, node->c->self)))
        sim_node_command(node, "reset soft");
}

static bool strangers_meet(struct sim *sim)
{
    bool found = false;
    for (unsigned i = 0; i < sim->count * sim->count; i++) {
        struct sim_node *node = &sim->nodes[i / sim->count], *other = &sim->nodes[i % sim->count];
        if (node->is_stock || sim_node_flags(node, other) != 0)
            continue;
        sim_node_command(node, "meet %s %u", other->ip, other->config.port);
        found = true;
    }
    return found;
}

void sync_operator_repair(struct sim *sim)
{
    uint64_t interval_us = sim->sync->client_interval_us;
    sim->sync->client_interval_us = SECOND;
    if (sim->now_us < sim->sync->forgotten_until_us)
        sim_run(sim, sim->sync->forgotten_until_us - sim->now_us);
    sim->sync->client_interval_us = interval_us;
    for (unsigned i = 0; i < 10 && strangers_meet(sim); i++)
        sim_run(sim, 2 * SECOND);
}
