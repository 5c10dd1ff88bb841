/* Replica migration: a primary with slots that had replicas and has none that works gets one from
 * the primary that has the most. Redis 7.0's rules; but replicas that are FAIL are not waited for
 * when the one with the smallest id moves, and no replica moves that its shard needs to survive the
 * loss of a failure domain. */
#include <string.h>
#include "cluster_domains.h"
#include "cluster_election.h"
#include "slot_handover.h"
#include "sync.h"

#define MIGRATION_LOOK_US (500 * MS)
#define MIGRATION_DELAY_US (5 * SECOND)

void replicas_count(struct cluster *c)
{
    for (uint32_t i = 0; i < c->node_count; i++)
        c->nodes[i]->election.working_replicas = 0;
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        if (n->primary && !node_has(n, BUS_NODE_FAIL))
            n->primary->election.working_replicas++;
    }
}

static bool orphaned(const struct cluster_node *n)
{
    return node_has_slots(n) && !node_has(n, BUS_NODE_FAIL) && node_has(n, BUS_NODE_MIGRATE_TO) &&
           n->election.working_replicas == 0;
}

/* The greatest number of working replicas that a working primary has. */
static uint32_t replicas_most(const struct cluster *c)
{
    uint32_t most = 0;
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        if (node_is_primary(n) && !node_has(n, BUS_NODE_FAIL) &&
            n->election.working_replicas > most)
            most = n->election.working_replicas;
    }
    return most;
}

/* Marks since when each primary is an orphan; the first of them. */
static struct cluster_node *orphan_find(struct cluster *c)
{
    struct cluster_node *first = NULL;
    for (uint32_t i = 0; i < c->node_count; i++) {
        struct cluster_node *n = c->nodes[i];
        if (!orphaned(n)) {
            n->election.orphaned_us = 0;
            continue;
        }
        if (n->election.orphaned_us == 0)
            n->election.orphaned_us = c->now_us;
        if (!first)
            first = n;
    }
    return first;
}

static bool is_candidate(const struct cluster_node *n, uint32_t most)
{
    return n->primary && !node_has(n, BUS_NODE_FAIL) && !node_has(n->primary, BUS_NODE_FAIL) &&
           n->primary->election.working_replicas == most;
}

/* Nodes are in the order of ids: without failure domains, the first replica that fits moves. */
static const struct cluster_node *first_candidate(const struct cluster *c, uint32_t most)
{
    for (uint32_t i = 0; i < c->node_count; i++)
        if (is_candidate(c->nodes[i], most))
            return c->nodes[i];
    return NULL;
}

/* Returns true if the loss of some domain would harm the replica's shard more without the replica,
 * and beyond the tolerated fate. */
static bool is_needed(struct domain_map *map, struct domain_node *replica,
                      enum shard_fate tolerated)
{
    bool works = replica->works, needed = false;
    for (uint32_t i = replica->primary; i != DOMAIN_NONE; i = map->nodes[i].next_member) {
        enum shard_fate with = domain_shard_fate(map, replica->primary, map->nodes[i].domain);
        replica->works = false;
        enum shard_fate without = domain_shard_fate(map, replica->primary, map->nodes[i].domain);
        replica->works = works;
        needed |= without > with && without > tolerated;
    }
    return needed;
}

/* Returns the first replica that its shard can spare, preferably from outside the orphan's domain,
 * or NULL. If the orphan rejects writes now, another shard may accept the mere risk of that. */
static const struct cluster_node *candidate_by_domain(const struct cluster *c,
                                                      struct domain_map *map,
                                                      const struct cluster_node *target,
                                                      uint32_t most)
{
    const struct cluster_node *chosen = NULL;
    uint32_t orphan = 0;
    while (c->nodes[orphan] != target)
        orphan++;
    bool rejects_writes = domain_shard_fate(map, orphan, DOMAIN_NONE) == SHARD_FEW_REPLICAS;
    for (uint32_t i = 0; i < c->node_count; i++) {
        if (!is_candidate(c->nodes[i], most) ||
            is_needed(map, &map->nodes[i], rejects_writes ? SHARD_FEW_REPLICAS : SHARD_SERVES))
            continue;
        if (map->nodes[i].domain != map->nodes[orphan].domain)
            return c->nodes[i];
        if (!chosen)
            chosen = c->nodes[i];
    }
    return chosen;
}

static bool is_chosen(const struct cluster *c, const struct cluster_node *target, uint32_t most)
{
    struct domain_map map;
    bool is_first = first_candidate(c, most) == c->self;
    if (!cluster_domains_map(c, &map))
        return is_first;
    bool chosen = candidate_by_domain(c, &map, target, most) == c->self;
    domain_map_free(&map);
    /* If the first candidate is a node that ignores domains, it moves before this one does. */
    return chosen &&
           (is_first || c->now_us - target->election.orphaned_us > 2 * MIGRATION_DELAY_US);
}

void migration_tick(struct cluster *c)
{
    if (c->now_us < c->election.migration_due_us)
        return;
    c->election.migration_due_us = c->now_us + MIGRATION_LOOK_US;
    const struct cluster_node *primary = c->self->primary;
    if (!primary || !c->ok || !c->config.allow_replica_migration ||
        c->election.manual != MANUAL_NONE || sync_needs_replica(c))
        return;
    replicas_count(c);
    struct cluster_node *target = orphan_find(c);
    uint32_t ours = primary->election.working_replicas, most = replicas_most(c);
    if (!target || ours != most || most < 2 || ours <= c->config.migration_barrier)
        return;
    if (c->now_us - target->election.orphaned_us <= MIGRATION_DELAY_US ||
        !is_chosen(c, target, most))
        return;
    cluster_log(c, LOG_LEVEL_WARNING, "Migrating to orphaned master %s", target->id);
    handover_shard_leave(c, target);
    cluster_self_follow(c, target);
}
