#include "sim_sync.h"
#include <string.h>
#include "sim_data.h"
#include "sim_mutant.h"
#include "sim_probe.h"

constexpr uint64_t FSYNC_US = SECOND;

/* ---- records ---- */

const struct sync_record *sim_sync_record(const struct sim_node *node)
{
    if (!node->running || node->is_stock || !cluster_sync_on(node->c))
        return nullptr;
    return cluster_sync_record(node->c, cluster_self_shard_id(node->c));
}

bool sim_sync_is_member(const struct sim_node *node)
{
    const struct sim *sim = node->sim;
    const struct sync_record *newest = sim_sync_record(node);
    for (unsigned i = 0; newest && i < sim->count; i++) {
        const struct cluster *c = sim->nodes[i].c;
        const struct sync_record *known = c ? cluster_sync_record(c, newest->shard) : nullptr;
        if (known && sync_record_compare(known, newest) > 0)
            newest = known;
    }
    return newest && sync_record_has(newest, node->id, node->copy.incarnation);
}

bool sim_sync_protects_all(const struct sim *sim)
{
    for (const struct sim_node *node = sim->nodes; node < sim->nodes + sim->count; node++) {
        const struct sync_record *record = sim_sync_record(node);
        if (!record || !sync_record_has(record, node->id, node->copy.incarnation))
            return false;
    }
    return true;
}

/* ---- the copy ---- */

static void incarnation_renew(struct sim_node *node)
{
    node->copy.incarnation = SIM_INCARNATION_FIRST + node->sim->incarnations++;
}

static struct copy_position position_of(const struct sim_node *node)
{
    const struct sim_copy *copy = &node->copy;
    return copy->label != 0 ? (struct copy_position){copy->label, node->replica.offset}
                            : copy->fixed;
}

static void position_fix(struct sim_node *node, struct copy_position position)
{
    node->copy.fixed = position;
    node->copy.label = 0;
}

static void aof_sync(struct sim_node *node)
{
    struct sim_copy *copy = &node->copy;
    copy->durable_head = node->replica.head;
    copy->durable_position = position_of(node);
    copy->fsync_us = node->sim->now_us + FSYNC_US;
}

void sim_sync_started(struct sim_node *node)
{
    if (sim_sync_applies(node) && node->copy.incarnation == 0)
        incarnation_renew(node);
}

void sim_sync_stopped(struct sim_node *node, enum sim_end how)
{
    struct sim_copy *copy = &node->copy;
    position_fix(node, position_of(node));
    copy->led_without_record = sim_node_is_primary(node) && !sim_sync_record(node);
    copy->held = nullptr;
    copy->wants_resync = false;
    copy->policy = (struct sync_policy){0};
    copy->counts = (struct sync_counts){0};
    memset(copy->acks, 0, sizeof(copy->acks));
    if (how == SIM_END_CLOSED || node->sim->options.fsync_always)
        aof_sync(node);
    else if (!sim_mutant(node->sim, MUTANT_INCARNATION_KEPT))
        copy->incarnation = 0;
}

void sim_sync_power_cut(struct sim_node *node)
{
    struct sim_copy *copy = &node->copy;
    if (node->replica.head != copy->durable_head)
        sim_probe(node->sim, PROBE_AOF_TRUNCATED);
    sim_data_lose(node, copy->durable_head);
    if (!sim_mutant(node->sim, MUTANT_POSITION_KEPT))
        position_fix(node, copy->durable_position);
}

void sim_sync_tick(struct sim_node *node)
{
    if (node->sim->now_us >= node->copy.fsync_us)
        aof_sync(node);
    if (!sim_sync_applies(node))
        return;
    if (node->replica.up || sim_node_is_primary(node))
        node->copy.wants_resync = false;
    if (node->copy.incarnation == cluster_sync_revoked(node->c) && !node->replica.syncing)
        incarnation_renew(node);
}

void sim_sync_stepped(struct sim_node *node)
{
    if (!sim_sync_applies(node))
        return;
    uint64_t label = cluster_sync_label(node->c, node->copy.incarnation);
    if (label != 0)
        node->copy.label = label;
    sim_sync_release(node);
}

void sim_sync_standing(const struct sim_node *node, struct cluster_replication *standing)
{
    if (!sim_sync_applies(node))
        return;
    standing->incarnation = node->copy.incarnation;
    standing->copy = position_of(node);
    standing->started = true;
    standing->wants_resync = node->copy.wants_resync;
}

bool sim_sync_resync_begin(struct sim_node *node, const struct sim_node *primary)
{
    struct sim_copy *copy = &node->copy;
    if (sim_sync_applies(node)) {
        copy->wants_resync =
            !cluster_sync_may_drop(node->c) && !sim_mutant(node->sim, MUTANT_RESYNC_UNGUARDED);
        if (copy->wants_resync) {
            sim_probe(node->sim, PROBE_RESYNC_DENIED);
            return false;
        }
        copy->incarnation = 0;
        copy->snapshot_position = position_of(primary);
        sim_data_drop(node, primary);
        position_fix(node, (struct copy_position){0});
        aof_sync(node);
    }
    return true;
}

void sim_sync_resync_end(struct sim_node *node, bool loaded)
{
    if (loaded) {
        position_fix(node, node->copy.snapshot_position);
        aof_sync(node);
    }
    if (sim_sync_applies(node) && node->copy.incarnation == 0)
        incarnation_renew(node);
}

/* ---- replies ---- */

void sim_sync_acknowledge(struct sim_node *node, struct sim_node *primary)
{
    uint64_t incarnation = node->copy.policy.acknowledge_as;
    if (incarnation == 0 || incarnation != node->copy.incarnation || !sim_sync_applies(primary))
        return;
    struct sim_ack *acks = primary->copy.acks, *ack = acks;
    for (unsigned i = 0; i < SIM_ACKS && ack->replica != node; i++)
        if (acks[i].replica == node || acks[i].at_us < ack->at_us)
            ack = &acks[i];
    *ack = (struct sim_ack){node, incarnation, node->replica.offset, node->sim->now_us};
    sim_sync_release(primary);
}

static const struct sim_ack *ack_find(const struct sim_node *node, uint64_t incarnation)
{
    for (unsigned i = 0; i < SIM_ACKS; i++)
        if (node->copy.acks[i].incarnation == incarnation)
            return &node->copy.acks[i];
    return nullptr;
}

bool sim_sync_acknowledged(void *node, uint64_t incarnation, uint64_t *offset)
{
    const struct sim_ack *ack = ack_find(node, incarnation);
    if (ack)
        *offset = ack->offset;
    return ack != nullptr;
}

static const struct sync_policy *policy_of(const struct sim_node *node, unsigned lcore)
{
    return &node->lcores[lcore].view->view->sync;
}

/* Returns a bit for each node that the reply has waited for, or 0 while it must wait. */
static uint32_t holders_of(const struct sim_node *node, const struct sim_write *write)
{
    const struct sync_policy *policy = policy_of(node, write->lcore);
    uint32_t holders = 1u << node->index;
    if (!policy->holds || sim_mutant(node->sim, MUTANT_REPLY_EARLY))
        return holders;
    if (cluster_sync_lease_us(node->c) <= node->sim->now_us)
        return 0;
    for (uint32_t i = 0; i < policy->replica_count; i++) {
        const struct sim_ack *ack = ack_find(node, policy->replicas[i]);
        if (!ack || ack->offset < sim_write_offset(write))
            return 0;
        holders |= 1u << ack->replica->index;
    }
    return holders;
}

void sim_sync_release(struct sim_node *node)
{
    if (node->freeze == SIM_PAUSED)
        return;
    for (struct sim_write **link = &node->copy.held, *write; (write = *link);) {
        bool is_abandoned = policy_of(node, write->lcore)->tenure != write->tenure;
        uint32_t holders = is_abandoned ? 0 : holders_of(node, write);
        if (!is_abandoned && holders == 0) {
            link = &write->next_held;
            continue;
        }
        *link = write->next_held;
        if (is_abandoned)
            sim_probe(node->sim, PROBE_REPLY_ABANDONED);
        else
            sim_data_answer(node, write, holders);
    }
}

void sim_sync_reply(struct sim_node *node, unsigned lcore, struct sim_write *write)
{
    if (!sim_sync_applies(node)) {
        sim_data_answer(node, write, 1u << node->index);
        return;
    }
    write->lcore = (uint8_t)lcore;
    write->tenure = policy_of(node, lcore)->tenure;
    write->next_held = node->copy.held;
    node->copy.held = write;
    sim_sync_release(node);
}
