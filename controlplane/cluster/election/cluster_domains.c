#include "cluster_domains.h"
#include <stdlib.h>
#include <string.h>
#include "cluster_eligibility.h"
#include "sync.h"
#include "text.h"

#define INFO_ROWS_MAX 32 /* each row becomes time series of every node */

static_assert(DOMAIN_WITNESSES_MAX == SYNC_WITNESSES_MAX, "a map holds all witnesses");

static bool has_zones(const struct cluster *c)
{
    for (uint32_t i = 0; i < c->node_count; i++)
        if (node_announced(c->nodes[i])->zone[0])
            return true;
    return false;
}

static int id_order(const void *id, const void *node)
{
    return memcmp(id, (*(struct cluster_node *const *)node)->id, BUS_NAME_SIZE);
}

static uint32_t index_of(const struct cluster *c, const char *id)
{
    struct cluster_node **at = bsearch(id, c->nodes, c->node_count, sizeof(*c->nodes), id_order);
    return at ? (uint32_t)(at - c->nodes) : DOMAIN_NONE;
}

static uint64_t offset_of(const struct cluster *c, const struct cluster_node *n)
{
    return n == c->self ? cluster_offset_told(c) : n->offset;
}

/* A replica announces the offset 0 until its first resync has completed. */
static bool is_electable(const struct cluster *c, const struct cluster_node *n)
{
    return n->primary && !node_has(n, BUS_NODE_NOFAILOVER) &&
           (offset_of(c, n) != 0 || offset_of(c, n->primary) == 0);
}

static void record_take(const struct cluster *c, const struct cluster_node *n,
                        struct domain_node *out)
{
    const struct sync_record *record = cluster_sync_record(c, cluster_shard_of(n)->shard_id);
    if (!record || !record->on)
        return;
    out->in_sync = sync_record_member(record, n->id) != NULL;
    out->electable = !node_has(n, BUS_NODE_NOFAILOVER); /* membership proves more than an offset */
    if (!out->has_slots)
        return;
    out->has_record = true;
    out->strict = sync_record_is_strict(record);
    out->min_replicas = record->minimum;
    out->witness_count = record->witnesses.count;
    for (uint32_t i = 0; i < record->witnesses.count; i++)
        out->witnesses[i] = index_of(c, record->witnesses.ids[i]);
}

static void readiness_take(const struct cluster *c, struct domain_node *self)
{
    const struct readiness r = cluster_readiness(c);
    self->abstains = r.vote_obstacle != NULL;
    self->electable &= r.lead_obstacle == NULL;
    self->rejects_writes = r.write_obstacle != NULL;
    self->min_replicas = r.write_replicas;
}

/* Marks the nodes of a list, which is the implicit set if it is empty. Returns the number of voters
 * that this node does not know. */
static uint32_t voters_mark(const struct cluster *c, struct domain_map *map,
                            const struct sync_witnesses *list, enum domain_voter set)
{
    uint32_t unknown = list->count;
    for (uint32_t i = 0; i < c->node_count; i++) {
        bool listed = sync_witnesses_has(list, c->nodes[i]->id);
        if (listed || (list->count == 0 && node_has_slots(c->nodes[i])))
            map->nodes[i].voter |= (uint8_t)set;
        unknown -= listed;
    }
    return unknown;
}

bool cluster_domains_map(const struct cluster *c, struct domain_map *map)
{
    *map = (struct domain_map){0};
    if (!has_zones(c) || !domain_map_init(map, c->node_count))
        return false;
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        /* A node in handshake has no part yet, and must not appear as a domain of its own. */
        const struct cluster_node *place = node_has(n, BUS_NODE_HANDSHAKE) ? c->self : n;
        map->nodes[i] = (struct domain_node){
            .domain_name = domain_name_of(node_announced(place)->zone, place->ip),
            .primary = n->primary ? index_of(c, n->primary->id) : DOMAIN_NONE,
            .has_slots = node_has_slots(n),
            .works = !node_has(n, BUS_NODE_FAIL | BUS_NODE_PFAIL | BUS_NODE_NOADDR),
            .electable = is_electable(c, n)};
        record_take(c, n, &map->nodes[i]);
    }
    readiness_take(c, &map->nodes[index_of(c, c->self->id)]);
    const struct voter_record *record = cluster_voters(c);
    map->explicit_voters = cluster_voters_explicit(c);
    map->unknown_voters = voters_mark(c, map, &record->voters, DOMAIN_VOTER);
    if (record->kind == VOTERS_JOINT)
        map->unknown_joint_voters = voters_mark(c, map, &record->former, DOMAIN_VOTER_JOINT);
    domain_map_index(map);
    return true;
}

/* Clients split a line of CLUSTER INFO at every colon, so an IPv6 address gets hyphens. */
static void row_print(struct text *text, const char *domain, struct domain_risk risk)
{
    char name[BUS_EXT_TEXT_MAX + 1] = "";
    for (size_t i = 0; domain[i] && i < sizeof(name) - 1; i++)
        name[i] = domain[i] == ':' ? '-' : domain[i];
    text_try_printf(text, "cluster_domain_%s:stops_quorum=%d,stops_shards=%u\r\n", name,
                    risk.stops_quorum, risk.stops_shards);
}

void cluster_domains_print_info(const struct cluster *c, struct text *text)
{
    struct domain_map map;
    uint32_t critical = 0;
    if (!cluster_domains_map(c, &map))
        return;
    for (uint32_t domain = 0; domain < map.domain_count; domain++) {
        struct domain_risk risk = domain_risk(&map, domain);
        if (domain_is_critical(risk) && critical++ < INFO_ROWS_MAX)
            row_print(text, map.names[domain], risk);
    }
    text_try_printf(text, "cluster_domains:%u\r\ncluster_domains_critical:%u\r\n", map.domain_count,
                    critical);
    domain_map_free(&map);
}
