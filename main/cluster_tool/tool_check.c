#include "tool_check.h"
#include <stdio.h>
#include <string.h>

/* ---- zones ---- */

bool zones_from_options(struct survey *s)
{
    for (unsigned i = 0; i < s->options->node_count; i++) {
        unsigned index = survey_find(s, s->options->nodes[i].name);
        if (index == NODE_NONE)
            return false;
        snprintf(s->members[index].zone, ZONE_SIZE, "%s", s->options->nodes[i].zone);
    }
    return true;
}

void zone_from_info(struct member *m, const char *info)
{
    static const char label[] = "\navailability_zone:";
    const char *at = strstr(info, label);
    if (!at || m->zone[0])
        return;
    at += strlen(label);
    snprintf(m->zone, ZONE_SIZE, "%.*s", (int)strcspn(at, "\r\n"), at);
}

/* ---- the report ---- */

static const char *risk_summary(struct domain_risk risk)
{
    if (risk.stops_quorum)
        return "the cluster stops";
    return risk.stops_shards > 1 ? "shards stop" : risk.stops_shards ? "a shard stops" : "no harm";
}

static void table_print(const struct domain_map *map)
{
    int width = (int)strlen("Domain");
    for (uint32_t domain = 0; domain < map->domain_count; domain++)
        if ((int)strlen(map->names[domain]) > width)
            width = (int)strlen(map->names[domain]);
    tool_print("%-*s  Nodes  Failed  Primaries  Voters  If it is lost", width, "Domain");
    for (uint32_t domain = 0; domain < map->domain_count; domain++) {
        unsigned nodes = 0, failed = 0, primaries = 0, voters = 0;
        for (const struct domain_node *n = map->nodes; n < map->nodes + map->count; n++) {
            if (n->domain != domain)
                continue;
            nodes++;
            failed += !n->works;
            primaries += n->has_slots;
            voters += n->voter != 0;
        }
        tool_print("%-*s  %5u  %6u  %9u  %6u  %s", width, map->names[domain], nodes, failed,
                   primaries, voters,
                   failed == nodes ? "(it is down)" : risk_summary(domain_risk(map, domain)));
    }
}

/* Returns the number of lines. */
static unsigned outages_print(const struct survey *s, const struct domain_map *map)
{
    unsigned lines = !domain_quorum_survives(map, DOMAIN_NONE);
    if (lines > 0)
        tool_print("The cluster has no quorum now.");
    for (uint32_t i = 0; i < map->count; i++) {
        enum shard_fate fate = domain_shard_fate(map, i, DOMAIN_NONE);
        if (fate != SHARD_SERVES)
            tool_print("The shard of %s has stopped: %s.", s->members[i].client.name,
                       shard_fate_text(fate));
        lines += fate != SHARD_SERVES;
    }
    return lines;
}

/* Returns true if the domain is critical. */
static bool risks_print(const struct survey *s, const struct domain_map *map, uint32_t domain)
{
    struct domain_risk risk = domain_risk(map, domain);
    if (risk.stops_quorum)
        tool_print("The loss of %s would stop the quorum: no majority of the voters.",
                   map->names[domain]);
    for (uint32_t i = 0; i < map->count; i++) {
        enum shard_fate fate = domain_shard_risk(map, i, domain);
        if (fate != SHARD_SERVES)
            tool_print("The loss of %s would stop the shard of %s: %s.", map->names[domain],
                       s->members[i].client.name, shard_fate_text(fate));
    }
    return domain_is_critical(risk);
}

bool domains_print(const struct survey *s, const struct domain_map *map)
{
    unsigned guessed = 0;
    table_print(map);
    for (uint32_t i = 0; i < map->count; i++)
        guessed += map->nodes[i].works && !s->members[i].zone[0];
    if (guessed > 0)
        tool_print(
            "Warning: %u node%s no availability-zone, so each IP address counts as a domain, "
            "even if several are on one server. Set that directive, or pass --zone.",
            guessed, guessed == 1 ? " has" : "s have");
    unsigned problems = outages_print(s, map);
    for (uint32_t domain = 0; domain < map->domain_count; domain++)
        problems += risks_print(s, map, domain);
    return problems == 0;
}

/* ---- reading the cluster ---- */

static uint32_t index_of(const struct survey *s, const char *id)
{
    unsigned index = id ? node_list_find(&s->list, id) : NODE_NONE;
    return index == NODE_NONE ? DOMAIN_NONE : index;
}

/* Marks the nodes in a list of CLUSTER VOTERS. Returns the number of unknown ones. */
static uint32_t voters_mark(const struct survey *s, struct domain_map *map, const redisReply *ids,
                            enum domain_voter set)
{
    uint32_t unknown = 0;
    for (size_t i = 0; ids && i < ids->elements; i++) {
        uint32_t index = index_of(s, ids->element[i]->str);
        if (index == DOMAIN_NONE)
            unknown++;
        else
            map->nodes[index].voter |= (uint8_t)set;
    }
    return unknown;
}

static bool voters_read(struct survey *s, struct domain_map *map)
{
    struct tool_client *c = &s->members[s->list.myself].client;
    if (!s->explicit_voters) {
        for (uint32_t i = 0; i < map->count; i++)
            map->nodes[i].voter = map->nodes[i].has_slots ? DOMAIN_VOTER : 0;
        return true;
    }
    const redisReply *reply = client_call(c, REDIS_REPLY_ARRAY, "CLUSTER VOTERS");
    if (!reply)
        return TOOL_FAIL("%s", c->error);
    map->unknown_voters =
        voters_mark(s, map, reply_field(reply, "voters", REDIS_REPLY_ARRAY), DOMAIN_VOTER);
    map->unknown_joint_voters =
        voters_mark(s, map, reply_field(reply, "former", REDIS_REPLY_ARRAY), DOMAIN_VOTER_JOINT);
    return true;
}

/* Reads the record of a member's shard. */
static bool record_read(struct survey *s, struct domain_map *map, uint32_t index,
                        struct domain_node *head)
{
    struct tool_client *c = &s->members[index].client;
    const redisReply *status = client_call(c, REDIS_REPLY_ARRAY, "CLUSTER SYNC STATUS");
    if (!status)
        return TOOL_FAIL("%s", c->error);
    const redisReply *members = reply_field(status, "members", REDIS_REPLY_ARRAY);
    const redisReply *witnesses = reply_field(status, "witnesses", REDIS_REPLY_ARRAY);
    head->synchronous = true;
    head->min_replicas = (uint32_t)reply_number(status, "min-replicas");
    for (size_t i = 0; members && i < members->elements; i++) {
        uint32_t member = index_of(s, members->element[i]->str);
        if (member != DOMAIN_NONE)
            map->nodes[member].in_sync = true;
    }
    for (size_t i = 0; witnesses && i < witnesses->elements && i < DOMAIN_WITNESSES_MAX; i++)
        head->witnesses[head->witness_count++] = index_of(s, witnesses->element[i]->str);
    return true;
}

/* A failed node cannot report its zone, but the others may remember it. */
static void failed_zones_read(struct survey *s, const struct domain_map *map)
{
    const redisReply *shards =
        client_call(&s->members[s->list.myself].client, REDIS_REPLY_ARRAY, "CLUSTER SHARDS");
    for (size_t i = 0; shards && i < shards->elements; i++) {
        const redisReply *nodes = reply_field(shards->element[i], "nodes", REDIS_REPLY_ARRAY);
        for (size_t j = 0; nodes && j < nodes->elements; j++) {
            uint32_t index = index_of(s, reply_text(nodes->element[j], "id"));
            if (index != DOMAIN_NONE && !map->nodes[index].works && !s->members[index].zone[0])
                snprintf(s->members[index].zone, ZONE_SIZE, "%s",
                         reply_text(nodes->element[j], "availability-zone"));
        }
    }
}

/* Adds what only the node itself can report. */
static bool member_read(struct survey *s, struct domain_map *map, uint32_t index)
{
    struct member *m = &s->members[index];
    struct domain_node *n = &map->nodes[index];
    struct domain_node *head = n->primary == DOMAIN_NONE ? n : &map->nodes[n->primary];
    const redisReply *info = client_call(&m->client, REDIS_REPLY_STRING, "INFO");
    if (!info && m->zone[0] && !n->has_slots) {
        tool_print("Warning: %s", m->client.error);
        return true;
    }
    if (!info)
        return TOOL_FAIL("%s%s", m->client.error,
                         n->has_slots ? "" : ". To check without this node, name it in --zone");
    zone_from_info(m, info->str);
    if (strstr(info->str, "\nmaster_link_down_since_seconds:-1") ||
        strstr(info->str, "\nmaster_sync_in_progress:1"))
        n->electable = false;
    bool has_best_record = head == n || (!head->works && !head->synchronous);
    return !has_best_record || !strstr(info->str, "\nsync_replication_enabled:1") ||
           record_read(s, map, index, head);
}

static bool map_read(struct survey *s, struct domain_map *map)
{
    for (uint32_t i = 0; i < map->count; i++) {
        const struct listed_node *node = &s->list.nodes[i];
        map->nodes[i] = (struct domain_node){.primary = index_of(s, node->primary_id),
                                             .has_slots = node->primary && node->slots > 0,
                                             .works = !node->failing && !node->handshake,
                                             .electable = !node->no_failover};
    }
    if (!voters_read(s, map))
        return false;
    failed_zones_read(s, map);
    for (uint32_t i = 0; i < map->count; i++) {
        struct member *m = &s->members[i];
        if (map->nodes[i].works && !member_read(s, map, i))
            return false;
        client_close(&m->client); /* a large cluster would exhaust the descriptors */
        const char *ip = s->list.nodes[i].ip;
        map->nodes[i].domain_name = domain_name_of(m->zone, ip[0] ? ip : m->client.host);
    }
    domain_map_index(map);
    return true;
}

static enum tool_outcome map_report(const struct survey *s, const struct domain_map *map)
{
    unsigned unowned = 0;
    for (unsigned slot = 0; slot < SLOTS; slot++)
        unowned += s->list.owners[slot] == NODE_NONE;
    bool survives = domains_print(s, map);
    if (unowned > 0)
        tool_print("%u slots have no owner.", unowned);
    if (!survives || unowned > 0)
        return TOOL_AT_RISK;
    tool_print("The cluster survives the loss of any one failure domain.");
    return TOOL_DONE;
}

enum tool_outcome tool_check(struct survey *s)
{
    struct domain_map map;
    if (!survey_list(s))
        return TOOL_FAILED;
    if (!zones_from_options(s))
        return TOOL_MISUSED;
    if (!domain_map_init(&map, s->list.count)) {
        tool_error("Out of memory");
        return TOOL_FAILED;
    }
    enum tool_outcome outcome = map_read(s, &map) ? map_report(s, &map) : TOOL_FAILED;
    domain_map_free(&map);
    return outcome;
}
