/* The manual's procedures for nodes that are lost with their disks. Each starts in a calm cluster.
 */
#include "sim_check.h"
#include "sim_site.h"
#include "sim_sync_state.h"

static bool all_met(struct sim *sim)
{
    for (unsigned i = 0; i < sim->count * sim->count; i++) {
        unsigned flags = sim_node_flags(&sim->nodes[i / sim->count], &sim->nodes[i % sim->count]);
        if (flags == 0 || flags & BUS_NODE_HANDSHAKE)
            return false;
    }
    return true;
}

static void node_destroy(struct sim_node *node)
{
    sim_node_crash(node, SIM_END_SILENT);
    sync_stream_wipe(node);
    sim_disk_free(&node->disk);
    sim_check_replaced(node);
    memset(node->id, 0, sizeof(node->id));
    node->disk.delay_us = MS;
}

/* Starts new nodes in place of the destroyed ones, which have a bit each. */
static void nodes_introduce(struct sim *sim, uint32_t lost, const struct sim_node *to)
{
    for (unsigned i = 0; i < sim->count; i++)
        if (lost >> i & 1 && !sim->nodes[i].running) /* a restart may have been due */
            sim_node_start(&sim->nodes[i]);
    sim_run(sim, 100 * MS);
    for (unsigned i = 0; i < sim->count; i++)
        if (lost >> i & 1)
            sim_node_command(&sim->nodes[i], "meet %s %u", to->ip, to->config.port);
    if (!sim_until(sim, 30 * SECOND, all_met))
        sim_fail(sim, "the new nodes %#x have not met all others", lost);
    sim_run(sim, 300 * MS); /* nodes.conf gets a new node with a delay */
}

static void forget_everywhere(struct sim *sim, const char *id)
{
    for (unsigned i = 0; i < sim->count; i++)
        if (sim->nodes[i].running)
            sim_node_command(&sim->nodes[i], "forget %s", id);
}

void sync_replica_replace(struct sim *sim)
{
    struct sim_node *node = &sim->nodes[rng_below(&sim->rng, sim->count)];
    for (unsigned i = 0; i < sim->count && !node->replica.following[0]; i++)
        node = &sim->nodes[(node->index + 1) % sim->count];
    const struct sim_node *primary = sim_node_by_id(sim, node->replica.following);
    char id[BUS_NAME_SIZE + 1];
    memcpy(id, node->id, sizeof(id));
    sim_text(sim, node, "FAULT: replace");
    node_destroy(node);
    forget_everywhere(sim, id);
    sim_run(sim, sim_random(sim, 200 * MS, SECOND));
    nodes_introduce(sim, 1u << node->index, primary);
    sim_node_command(node, "replicate %s", primary->id);
    sim->sync->totals->replacements++;
}

void sync_voter_replace(struct sim *sim)
{
    struct sim_node *node, *sibling = NULL;
    char id[BUS_NAME_SIZE + 1];
    do
        node = &sim->nodes[rng_below(&sim->rng, sim->count)];
    while (!(sim->sync->voters >> node->index & 1));
    for (unsigned i = 0; i < sim->count; i++)
        if (strcmp(sim->nodes[i].replica.following, node->id) == 0 ||
            strcmp(sim->nodes[i].id, node->replica.following) == 0)
            sibling = &sim->nodes[i];
    memcpy(id, node->id, sizeof(id));
    sim_text(sim, node, "FAULT: the voter loses its disk");
    node_destroy(node);
    sim->sync->newcomers |= 1u << node->index;
    sim_run(sim, sim_random(sim, 0, sim_timeout_us(sim)));
    sim_node_start(node);
    sim_run(sim, sim_timeout_us(sim));
    site_service_await(sim, "(52)");
    nodes_introduce(sim, 1u << node->index, sibling ? sibling : &sim->nodes[node->index == 0]);
    if (sibling)
        sim_node_command(node, "replicate %s",
                         sibling->replica.following[0] ? sibling->replica.following : sibling->id);
    site_voters_restore(sim);
    forget_everywhere(sim, id);
    sim->sync->totals->replacements++;
}

void sync_shard_replace(struct sim *sim)
{
    struct sync_value *value = &sim->sync->values[rng_below(&sim->rng, sim->sync->value_count)];
    struct sim_node *heir = sync_owner(sim, value), *survivor = NULL;
    char ids[SIM_FAULTY_MAX][BUS_NAME_SIZE + 1];
    uint32_t lost = 0;
    for (unsigned i = 0; i < sim->count; i++) {
        struct sim_node *node = &sim->nodes[i];
        memcpy(ids[i], node->id, sizeof(ids[i]));
        if (node == heir || strcmp(node->replica.following, heir->id) == 0)
            lost |= 1u << i;
        else
            survivor = node;
    }
    sim_text(sim, heir, "FAULT: lost shard");
    sync_check_loss_accepted(sim, cluster_self_shard_id(heir->c));
    for (unsigned i = 0; i < sim->count; i++)
        if (lost >> i & 1)
            node_destroy(&sim->nodes[i]);
    sim_run(sim, sim_random(sim, 200 * MS, 3 * sim_timeout_us(sim)));
    nodes_introduce(sim, lost, survivor);
    for (unsigned tries = 0; !cluster_self_has_slots(heir->c); tries++) {
        if (tries == 30)
            sim_fail(sim, "(47) node %u cannot replace the lost shard", heir->index);
        sim_node_command(heir, "sync accept-loss %s", ids[heir->index]);
        sim_run(sim, SECOND);
    }
    for (unsigned i = 0; i < sim->count; i++) {
        if (lost >> i & 1 && i != heir->index)
            sim_node_command(&sim->nodes[i], "replicate %s", heir->id);
        if (lost >> i & 1)
            forget_everywhere(sim, ids[i]);
    }
    sync_world_recover(sim);
    sim->sync->totals->lost_shards++;
}
