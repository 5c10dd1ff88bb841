#include "failure_domains.h"
#include <stdlib.h>
#include <string.h>

/* ---- the map ---- */

bool domain_map_init(struct domain_map *map, uint32_t count)
{
    *map = (struct domain_map){.nodes = calloc((size_t)count + 1, sizeof(*map->nodes)),
                               .names = calloc((size_t)count + 1, sizeof(*map->names)),
                               .count = count};
    if (map->nodes && map->names)
        return true;
    domain_map_free(map);
    return false;
}

void domain_map_free(struct domain_map *map)
{
    free(map->nodes);
    free(map->names);
    *map = (struct domain_map){0};
}

static int name_order(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

static void names_collect(struct domain_map *map)
{
    for (uint32_t i = 0; i < map->count; i++)
        map->names[i] = map->nodes[i].domain_name;
    qsort(map->names, map->count, sizeof(*map->names), name_order);
    map->domain_count = 0;
    for (uint32_t i = 0; i < map->count; i++)
        if (i == 0 || strcmp(map->names[i], map->names[map->domain_count - 1]) != 0)
            map->names[map->domain_count++] = map->names[i];
}

void domain_map_index(struct domain_map *map)
{
    names_collect(map);
    for (uint32_t i = 0; i < map->count; i++) {
        struct domain_node *n = &map->nodes[i];
        const char **name = bsearch(&n->domain_name, map->names, map->domain_count,
                                    sizeof(*map->names), name_order);
        n->domain = (uint32_t)(name - map->names);
        n->next_member = DOMAIN_NONE;
    }
    for (uint32_t i = map->count; i-- > 0;) {
        struct domain_node *n = &map->nodes[i];
        /* During a failover, a replica may still follow another replica. It is in no list. */
        if (n->primary == DOMAIN_NONE || map->nodes[n->primary].primary != DOMAIN_NONE)
            continue;
        n->next_member = map->nodes[n->primary].next_member;
        map->nodes[n->primary].next_member = i;
    }
}

/* ---- the state after a loss ---- */

static bool survives(const struct domain_node *n, uint32_t lost)
{
    return n->works && n->domain != lost;
}

static bool majority_survives(const struct domain_map *map, enum domain_voter set, uint32_t lost)
{
    uint32_t all = set == DOMAIN_VOTER ? map->unknown_voters : map->unknown_joint_voters, left = 0;
    for (uint32_t i = 0; i < map->count; i++) {
        const struct domain_node *n = &map->nodes[i];
        all += (n->voter & set) != 0;
        left += n->voter & set && survives(n, lost) && (!n->abstains || lost == DOMAIN_NONE);
    }
    return left > all / 2 || (all == 0 && set == DOMAIN_VOTER_JOINT);
}

bool domain_quorum_survives(const struct domain_map *map, uint32_t lost)
{
    return majority_survives(map, DOMAIN_VOTER, lost) &&
           majority_survives(map, DOMAIN_VOTER_JOINT, lost);
}

static bool witnesses_survive(const struct domain_map *map, const struct domain_node *primary,
                              uint32_t lost)
{
    uint32_t left = 0;
    for (uint32_t i = 0; i < primary->witness_count; i++)
        left += primary->witnesses[i] != DOMAIN_NONE &&
                survives(&map->nodes[primary->witnesses[i]], lost);
    return primary->witness_count == 0 || left > primary->witness_count / 2;
}

enum shard_fate domain_shard_fate(const struct domain_map *map, uint32_t primary, uint32_t lost)
{
    const struct domain_node *head = &map->nodes[primary];
    if (!head->has_slots)
        return SHARD_SERVES;
    bool has_primary = survives(head, lost), set_changes = !has_primary;
    bool rejects_writes = has_primary && head->rejects_writes;
    uint32_t copies = has_primary, min_replicas = head->min_replicas;
    for (uint32_t i = head->next_member; i != DOMAIN_NONE; i = map->nodes[i].next_member) {
        const struct domain_node *n = &map->nodes[i];
        if (head->has_record && !n->in_sync) {
            copies += !head->strict && survives(n, lost); /* for min-replicas-to-write */
            continue;
        }
        /* Any electable replica may win, so the most demanding one counts. */
        if (!survives(head, lost) && survives(n, lost) && n->electable) {
            has_primary = true;
            rejects_writes |= n->rejects_writes;
            min_replicas = n->min_replicas > min_replicas ? n->min_replicas : min_replicas;
        }
        set_changes |= !survives(n, lost);
        copies += survives(n, lost);
    }
    if (!has_primary)
        return SHARD_NO_PRIMARY;
    /* Without sync-replication yes, a primary replaces lost witnesses. A replica never does. */
    bool chooses_witnesses = survives(head, lost) && !head->strict && !map->explicit_voters;
    bool needs_witnesses = head->has_record && set_changes && !chooses_witnesses;
    /* The witnesses are usually the voters, whose loss is reported only once. */
    if (needs_witnesses && !witnesses_survive(map, head, lost) && domain_quorum_survives(map, lost))
        return SHARD_NO_WITNESSES;
    if (copies <= min_replicas)
        return head->strict ? SHARD_FEW_REPLICAS : SHARD_NO_WRITES;
    return rejects_writes ? SHARD_NO_WRITES : SHARD_SERVES;
}

/* ---- the damage that a loss adds ---- */

enum shard_fate domain_shard_risk(const struct domain_map *map, uint32_t primary, uint32_t lost)
{
    enum shard_fate fate = domain_shard_fate(map, primary, lost);
    if (fate == SHARD_SERVES || fate <= domain_shard_fate(map, primary, DOMAIN_NONE))
        return SHARD_SERVES;
    return fate;
}

struct domain_risk domain_risk(const struct domain_map *map, uint32_t lost)
{
    struct domain_risk risk = {.stops_quorum = !domain_quorum_survives(map, lost) &&
                                               domain_quorum_survives(map, DOMAIN_NONE)};
    for (uint32_t i = 0; i < map->count; i++)
        risk.stops_shards += domain_shard_risk(map, i, lost) != SHARD_SERVES;
    return risk;
}

const char *shard_fate_text(enum shard_fate fate)
{
    static const char *const texts[] = {
        [SHARD_SERVES] = "",
        [SHARD_NO_WRITES] = "no primary that accepts writes",
        [SHARD_FEW_REPLICAS] = "too few in-sync replicas for min-sync-replicas, so writes fail",
        [SHARD_NO_WITNESSES] = "no majority of its witnesses",
        [SHARD_NO_PRIMARY] = "no replica that can be elected",
    };
    return texts[fate];
}
