#include "tool_check.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Concurrent connections. One to each node of a large cluster would exhaust the descriptors. */
#define CONNECT_BATCH 32

/* Returns the value of a field of INFO or CLUSTER INFO, up to the end of the text, or NULL. */
static const char *info_field(const char *info, const char *name)
{
    size_t len = strlen(name);
    for (const char *at = info; (at = strstr(at, name)); at += len)
        if ((at == info || at[-1] == '\n') && at[len] == ':')
            return at + len + 1;
    return NULL;
}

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
    const char *at = info_field(info, "availability_zone");
    if (at && !m->zone[0])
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

/* Takes the next node ID from a field's comma-separated list, which may be NULL. Returns false at
 * the end of the list. */
static bool id_next(const struct survey *s, const char **list, uint32_t *index)
{
    char id[NODE_ID_SIZE];
    size_t len = *list ? strcspn(*list, ",\r\n") : 0;
    if (len == 0)
        return false;
    snprintf(id, sizeof(id), "%.*s", (int)len, *list);
    *index = index_of(s, id);
    *list += len + ((*list)[len] == ',');
    return true;
}

/* Marks the nodes in a list of voters. Returns the number of unknown ones. */
static uint32_t voters_mark(const struct survey *s, struct domain_map *map, const char *ids,
                            enum domain_voter set)
{
    uint32_t unknown = 0, index;
    if (!ids || strncmp(ids, "implicit", strlen("implicit")) == 0) {
        for (uint32_t i = 0; i < map->count; i++)
            if (map->nodes[i].has_slots)
                map->nodes[i].voter |= (uint8_t)set;
        return 0;
    }
    while (id_next(s, &ids, &index)) {
        if (index == DOMAIN_NONE)
            unknown++;
        else
            map->nodes[index].voter |= (uint8_t)set;
    }
    return unknown;
}

/* CLUSTER VOTERS and CLUSTER SYNC are not used, because the permission to read with them is also
 * the permission to change the cluster. */
static void voters_read(const struct survey *s, struct domain_map *map, const char *cluster_info)
{
    const char *former = info_field(cluster_info, "cluster_voters_former_ids");
    map->unknown_voters =
        voters_mark(s, map, info_field(cluster_info, "cluster_voters_ids"), DOMAIN_VOTER);
    if (former)
        map->unknown_joint_voters = voters_mark(s, map, former, DOMAIN_VOTER_JOINT);
}

/* Reads the record of a shard from the INFO of one of its nodes. It replaces an earlier one. */
static void record_read(const struct survey *s, struct domain_map *map, const char *info,
                        struct domain_node *head)
{
    const char *minimum = info_field(info, "sync_replication_min_replicas");
    const char *members = info_field(info, "sync_replication_members");
    const char *witnesses = info_field(info, "sync_replication_witnesses");
    uint32_t index;
    for (uint32_t i = 0; head->synchronous && i < map->count; i++)
        if (map->nodes[i].primary == (uint32_t)(head - map->nodes))
            map->nodes[i].in_sync = false;
    head->synchronous = strstr(info, "\nsync_replication_enabled:1") != NULL;
    head->min_replicas = minimum ? (uint32_t)strtoul(minimum, NULL, 10) : 0;
    head->witness_count = 0;
    while (id_next(s, &members, &index))
        if (index != DOMAIN_NONE)
            map->nodes[index].in_sync = true;
    while (head->witness_count < DOMAIN_WITNESSES_MAX && id_next(s, &witnesses, &index))
        head->witnesses[head->witness_count++] = index;
}

static void failed_zone_set(struct survey *s, const struct domain_map *map, uint32_t index,
                            const char *zone, size_t len)
{
    if (index != DOMAIN_NONE && !map->nodes[index].works && !s->members[index].zone[0])
        snprintf(s->members[index].zone, ZONE_SIZE, "%.*s", (int)len, zone);
}

/* A failed node cannot report its zone, but the others may remember it. */
static void failed_zones_read(struct survey *s, const struct domain_map *map,
                              const char *cluster_info)
{
    const char *next = info_field(cluster_info, "cluster_arbiter_zones"); /* ID=ZONE,... */
    uint32_t index;
    for (const char *item = next; id_next(s, &next, &index); item = next)
        if (index != DOMAIN_NONE && item[NODE_ID_SIZE - 1] == '=')
            failed_zone_set(s, map, index, item + NODE_ID_SIZE,
                            strcspn(item + NODE_ID_SIZE, ",\r\n"));
    const redisReply *shards =
        client_call(&s->members[s->list.myself].client, REDIS_REPLY_ARRAY, "CLUSTER SHARDS");
    for (size_t i = 0; shards && i < shards->elements; i++) {
        const redisReply *nodes = reply_field(shards->element[i], "nodes", REDIS_REPLY_ARRAY);
        for (size_t j = 0; nodes && j < nodes->elements; j++) {
            const char *zone = reply_text(nodes->element[j], "availability-zone");
            failed_zone_set(s, map, index_of(s, reply_text(nodes->element[j], "id")), zone,
                            strlen(zone));
        }
    }
}

/* A link can fail while the nodes at both of its ends look well to all others. */
static void view_read(struct survey *s, uint32_t index)
{
    struct tool_client *c = &s->members[index].client;
    struct node_list view;
    if (!survey_view(c, &view)) {
        tool_print("Warning: %s. Its links are not checked.", c->error);
        return;
    }
    for (uint32_t i = 0; i < s->list.count; i++) {
        unsigned seen = node_list_find(&view, s->list.nodes[i].id);
        if (seen == NODE_NONE || view.nodes[seen].failing)
            s->members[i].unseen_by = c->name;
    }
    node_list_free(&view);
}

/* Adds what only the node itself can report. */
static bool member_read(struct survey *s, struct domain_map *map, uint32_t index)
{
    struct member *m = &s->members[index];
    struct domain_node *n = &map->nodes[index];
    struct domain_node *head = n->primary == DOMAIN_NONE ? n : &map->nodes[n->primary];
    const redisReply *info = client_call(&m->client, REDIS_REPLY_STRING, "INFO");
    if (!info && s->list.nodes[index].failing) {
        n->works = false;
        return true;
    }
    if (!info && m->zone[0] && !n->has_slots) {
        tool_print("Warning: %s", m->client.error);
        return true;
    }
    if (!info && m->client.unreachable) {
        tool_print("Warning: %s. The node is unreachable and counts as failed.", m->client.error);
        n->works = false;
        return true;
    }
    if (!info)
        return TOOL_FAIL("%s%s", m->client.error,
                         n->has_slots ? "" : " (to check without this node, name it in --zone)");
    zone_from_info(m, info->str);
    if (strstr(info->str, "\nmaster_link_down_since_seconds:-1") ||
        strstr(info->str, "\nmaster_sync_in_progress:1"))
        n->electable = false;
    /* The primary's record is the best, but a primary that is read later may be unreachable. */
    if (head == n || (!head->synchronous && (!head->works || head > n)))
        record_read(s, map, info->str, head);
    if (head == n && n->synchronous && n->witness_count == 0)
        tool_print("Warning: the version of %s does not report its shard's witnesses, so they are "
                   "not checked.",
                   m->client.name);
    view_read(s, index); /* last, because it frees the previous reply */
    return true;
}

/* Connects to several members concurrently, so that the nodes of a lost server share one wait. */
static bool members_read(struct survey *s, struct domain_map *map)
{
    for (uint32_t i = 0, started = 0; i < map->count; i++) {
        for (; started < map->count && started < i + CONNECT_BATCH; started++)
            if (map->nodes[started].works && started != s->list.myself)
                client_connect_start(&s->members[started].client);
        if (map->nodes[i].works && !member_read(s, map, i))
            return false;
        client_close(&s->members[i].client);
    }
    return true;
}

static void voters_state_print(const char *cluster_info)
{
    const char *reason = info_field(cluster_info, "cluster_voters_reason");
    if (reason && !strstr(cluster_info, "cluster_voters_state:stable") &&
        !strstr(cluster_info, "cluster_voters_state:implicit"))
        tool_print("Warning: %.*s.", (int)strcspn(reason, "\r\n"), reason);
}

static bool map_read(struct survey *s, struct domain_map *map)
{
    struct tool_client *seed = &s->members[s->list.myself].client;
    for (uint32_t i = 0; i < map->count; i++) {
        const struct listed_node *node = &s->list.nodes[i];
        /* A suspected node is asked, because the seed may be the one that is cut off. */
        bool may_work = !node->failing || (node->suspected && node->ip[0]);
        map->nodes[i] = (struct domain_node){.primary = index_of(s, node->primary_id),
                                             .has_slots = node->primary && node->slots > 0,
                                             .works = may_work && !node->handshake,
                                             .electable = !node->no_failover};
    }
    if (!members_read(s, map))
        return false;
    const redisReply *info = client_call(seed, REDIS_REPLY_STRING, "CLUSTER INFO");
    if (!info)
        return TOOL_FAIL("%s", seed->error);
    voters_read(s, map, info->str);
    voters_state_print(info->str);
    failed_zones_read(s, map, info->str);
    for (uint32_t i = 0; i < map->count; i++) {
        const struct member *m = &s->members[i];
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
    for (uint32_t i = 0; i < map->count; i++) {
        const struct member *m = &s->members[i];
        if (!map->nodes[i].works || !m->unseen_by)
            continue;
        tool_print("%s does not see %s, which is running. The table assumes that all links work.",
                   m->unseen_by, m->client.name);
        survives = false;
    }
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
