#include "tool_inspect.h"
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include "shard_mode.h"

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

static void report_add(struct member *m, const redisReply *info)
{
    size_t start = m->report.len;
    text_append(&m->report, "\n", 1);
    text_append(&m->report, info->str, info->len + 1);
    for (char *at = m->report.data + start; (at = strchr(at, '\r'));)
        *at++ = '\0';
}

bool member_refresh(struct member *m)
{
    m->report.len = 0;
    if (!client_info(&m->client))
        return false;
    report_add(m, m->client.reply);
    if (!member_shows(m, "cluster_enabled", "1"))
        return true;
    if (!client_call(&m->client, REDIS_REPLY_STRING, "CLUSTER INFO"))
        return false;
    report_add(m, m->client.reply);
    return true;
}

const char *member_field(const struct member *m, const char *name)
{
    char start[64];
    size_t len = (size_t)snprintf(start, sizeof(start), "\n%s:", name);
    const char *at = m->report.len > 0 ? memmem(m->report.data, m->report.len, start, len) : NULL;
    return at ? at + len : "";
}

uint64_t member_number(const struct member *m, const char *name)
{
    return strtoull(member_field(m, name), NULL, 10);
}

uint64_t member_key_count(const struct member *m)
{
    uint64_t keys = 0;
    for (size_t at = 0; at < m->report.len; at += strlen(m->report.data + at) + 1) {
        uint64_t count;
        if (sscanf(m->report.data + at, " db%*u:keys=%" SCNu64, &count) == 1)
            keys += count;
    }
    return keys;
}

/* ---- zones ---- */

bool zones_from_options(struct survey *s)
{
    for (unsigned i = 0; i < s->options->node_count; i++) {
        unsigned index = survey_find(s, s->options->nodes[i].name);
        if (index == NODE_NONE)
            return false;
        if (s->options->nodes[i].zone)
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
    size_t len = *list && **list ? strcspn(*list, ",\r\n") : 0;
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
    map->explicit_voters = s->explicit_voters;
    map->unknown_voters =
        voters_mark(s, map, info_field(cluster_info, "cluster_voters_ids"), DOMAIN_VOTER);
    if (former)
        map->unknown_joint_voters = voters_mark(s, map, former, DOMAIN_VOTER_JOINT);
}

/* Reads the record of a shard from the report of one of its nodes. It replaces an earlier one. */
static void record_read(const struct survey *s, struct domain_map *map, const struct member *m,
                        struct domain_node *head)
{
    const char *members = member_field(m, "sync_replication_members");
    const char *witnesses = member_field(m, "sync_replication_witnesses");
    uint32_t index;
    for (uint32_t i = 0; head->has_record && i < map->count; i++)
        if (map->nodes[i].primary == (uint32_t)(head - map->nodes))
            map->nodes[i].in_sync = false;
    head->has_record = member_has_record(m);
    head->strict = member_is_strict(m);
    head->min_replicas = (uint32_t)member_number(m, "sync_replication_min_replicas");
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

/* A link can fail while the nodes at both of its ends look well to all others. Returns false if
 * another node answers at the member's address, unless that is a stranger that claims slots, and so
 * may be a rival. Another member is read at its own address, and must not count twice. */
static bool view_read(struct survey *s, uint32_t index)
{
    struct tool_client *c = &s->members[index].client;
    struct node_list view;
    if (!survey_view(c, &view)) {
        tool_print("Warning: %s. Its links are not checked.", c->error);
        return true;
    }
    s->members[index].has_open_slot = view.open_slot < SLOTS;
    uint32_t answering = index_of(s, view.nodes[view.myself].id);
    bool is_member = answering == index;
    bool may_be_rival = answering == DOMAIN_NONE && view.nodes[view.myself].slots > 0;
    if (!is_member && !may_be_rival) {
        node_list_free(&view);
        return false;
    }
    s->members[index].lacks_seed =
        node_list_find(&view, s->list.nodes[s->list.myself].id) == NODE_NONE;
    for (uint32_t i = 0; i < s->list.count; i++) {
        unsigned seen = node_list_find(&view, s->list.nodes[i].id);
        if (seen == NODE_NONE || view.nodes[seen].failing)
            s->members[i].unseen_by = c->name;
        else if (view.nodes[seen].connected)
            s->members[i].linked = true;
    }
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        if (view.owners[slot] == view.myself)
            s->members[index].claim_end = slot + 1;
        /* After CLUSTER DELSLOTS, the other nodes may still list the former owner. */
        if (is_member && s->list.owners[slot] == index && view.owners[slot] == NODE_NONE) {
            s->list.owners[slot] = NODE_NONE;
            s->list.nodes[index].slots--;
        }
        if (s->list.owners[slot] == index && view.owners[slot] != view.myself)
            s->members[index].disowns_slot = true;
        unsigned listed = s->list.owners[slot], seen = view.owners[slot];
        if (listed != NODE_NONE && seen != NODE_NONE &&
            strcmp(s->list.nodes[listed].id, view.nodes[seen].id) != 0)
            s->members[index].disagrees = true;
        /* The list may be from a node that has missed the claim. */
        if (is_member && s->list.owners[slot] == NODE_NONE && view.owners[slot] == view.myself) {
            s->list.owners[slot] = (uint16_t)index;
            s->list.nodes[index].slots++;
        }
    }
    node_list_free(&view);
    return true;
}

/* A Redis node refuses CLUSTER INFO while it loads, and has none of these fields anyway. */
static bool readiness_read(struct member *m, struct domain_node *n)
{
    const redisReply *info = client_call(&m->client, REDIS_REPLY_STRING, "CLUSTER INFO");
    if (!info)
        return member_shows(m, "loading", "1") || TOOL_FAIL("%s", m->client.error);
    report_add(m, info);
    n->abstains = member_has(m, "cluster_vote_obstacle");
    n->electable &= !member_has(m, "cluster_lead_obstacle");
    n->rejects_writes = member_has(m, "cluster_write_obstacle");
    if (member_number(m, "cluster_write_replicas") > n->min_replicas)
        n->min_replicas = (uint32_t)member_number(m, "cluster_write_replicas");
    return true;
}

/* Adds what only the node itself can report. */
static bool member_read(struct survey *s, struct domain_map *map, uint32_t index)
{
    struct member *m = &s->members[index];
    struct domain_node *n = &map->nodes[index];
    struct domain_node *head = n->primary == DOMAIN_NONE ? n : &map->nodes[n->primary];
    const redisReply *info = client_info(&m->client);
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
    report_add(m, info);
    if (strstr(info->str, "\nmaster_link_down_since_seconds:-1") ||
        strstr(info->str, "\nmaster_sync_in_progress:1"))
        n->electable = false;
    /* The primary's record is the best, but a primary that is read later may be unreachable. */
    if (head == n || (!head->has_record && (!head->works || head > n)))
        record_read(s, map, m, head);
    if (head == n && n->has_record && n->witness_count == 0)
        tool_print("Warning: the version of %s does not report its shard's witnesses, so they are "
                   "not checked.",
                   m->client.name);
    if (view_read(s, index)) /* this frees the previous reply */
        return readiness_read(m, n);
    tool_print("Warning: the node at %s has another ID than the member %s, which counts as failed.",
               m->client.name, s->list.nodes[index].id);
    m->report.len = 0;
    m->is_displaced = !s->is_outside;
    n->works = false;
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
    /* --zone excuses a node that only this host cannot reach. */
    for (uint32_t i = 0; i < map->count; i++) {
        const struct member *m = &s->members[i];
        if (!map->nodes[i].works && member_is_out_of_reach(m))
            tool_print("Warning: other members have a link to %s, so only this host may be unable "
                       "to reach it.",
                       m->client.name);
        if (map->nodes[i].works && m->report.len == 0 && !m->linked) {
            tool_print("Warning: no member has a link to %s, so it counts as failed.",
                       m->client.name);
            map->nodes[i].works = false;
        }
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
        bool is_asked = node->suspected || s->options->command == COMMAND_DIAGNOSE;
        bool may_work = !node->failing || (is_asked && node->ip[0]);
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
    if (s->options->command == COMMAND_CHECK)
        voters_state_print(info->str);
    failed_zones_read(s, map, info->str);
    for (uint32_t i = 0; i < map->count; i++) {
        const struct member *m = &s->members[i];
        const char *ip = s->list.nodes[i].internal_ip;
        map->nodes[i].domain_name = domain_name_of(m->zone, ip[0] ? ip : m->client.host);
    }
    domain_map_index(map);
    return true;
}

enum tool_outcome tool_inspect(struct survey *s, struct domain_map *map)
{
    *map = (struct domain_map){0};
    if (!survey_list(s))
        return TOOL_FAILED;
    if (!zones_from_options(s))
        return TOOL_MISUSED;
    if (!domain_map_init(map, s->list.count)) {
        tool_error("Out of memory");
        return TOOL_FAILED;
    }
    return map_read(s, map) ? TOOL_DONE : TOOL_FAILED;
}
