#include "create_plan.h"
#include <stdlib.h>

#define VOTERS_MOST 5

/* Orders the data nodes by domain: the largest first, and then in the order of their first node. */
static uint32_t nodes_order(const struct domain_map *map, const bool *arbiters, uint32_t *order)
{
    uint32_t sizes[CREATE_NODES_MAX] = {0}, count = 0;
    for (uint32_t i = 0; i < map->count; i++)
        sizes[map->nodes[i].domain] += !arbiters[i];
    for (;;) {
        uint32_t largest = map->nodes[0].domain;
        for (uint32_t i = 0; i < map->count; i++)
            if (sizes[map->nodes[i].domain] > sizes[largest])
                largest = map->nodes[i].domain;
        if (sizes[largest] == 0)
            return count;
        sizes[largest] = 0;
        for (uint32_t i = 0; i < map->count; i++)
            if (!arbiters[i] && map->nodes[i].domain == largest)
                order[count++] = i;
    }
}

void create_plan_shards(struct domain_map *map, const bool *arbiters, uint32_t shards)
{
    uint32_t order[CREATE_NODES_MAX], primaries[CREATE_NODES_MAX] = {0};
    for (uint32_t i = 0; i < map->count; i++)
        map->nodes[i].primary = DOMAIN_NONE;
    domain_map_index(map);
    uint32_t count = nodes_order(map, arbiters, order);
    /* Dealing the nodes out in turn spreads each domain evenly over the shards. */
    for (uint32_t shard = 0; shard < shards && shard < count; shard++) {
        uint32_t best = order[shard];
        for (uint32_t at = shard; at < count; at += shards) {
            uint32_t load = primaries[map->nodes[order[at]].domain];
            uint32_t best_load = primaries[map->nodes[best].domain];
            if (load < best_load || (load == best_load && order[at] < best))
                best = order[at];
        }
        for (uint32_t at = shard; at < count; at += shards)
            map->nodes[order[at]].primary = order[at] == best ? DOMAIN_NONE : best;
        primaries[map->nodes[best].domain]++;
        map->nodes[best].has_slots = true;
        map->nodes[best].voter = DOMAIN_VOTER;
    }
    domain_map_index(map);
}

/* Returns a node of the domain with the fewest voters, preferably an arbiter or else a primary. */
static uint32_t voter_next(const struct domain_map *map, const bool *arbiters, const bool *taken,
                           const uint32_t *voters)
{
    uint32_t best = DOMAIN_NONE, best_rank = UINT32_MAX;
    for (uint32_t i = 0; i < map->count; i++) {
        const struct domain_node *n = &map->nodes[i];
        uint32_t rank = 3 * voters[n->domain] + (arbiters[i] ? 0 : n->has_slots ? 1 : 2);
        if (!taken[i] && rank < best_rank) {
            best = i;
            best_rank = rank;
        }
    }
    return best;
}

static bool voters_try(struct domain_map *map, const bool *arbiters, uint32_t size)
{
    uint32_t voters[CREATE_NODES_MAX] = {0};
    bool taken[CREATE_NODES_MAX] = {false};
    for (uint32_t i = 0; i < size; i++) {
        uint32_t next = voter_next(map, arbiters, taken, voters);
        if (next == DOMAIN_NONE || ++voters[map->nodes[next].domain] > size / 2)
            return false;
        taken[next] = true;
    }
    for (uint32_t i = 0; i < map->count; i++)
        map->nodes[i].voter = taken[i] ? DOMAIN_VOTER : 0;
    return true;
}

/* Five voters also survive the failure of any two processes. */
bool create_plan_voters(struct domain_map *map, const bool *arbiters)
{
    return voters_try(map, arbiters, VOTERS_MOST) || voters_try(map, arbiters, 3);
}
