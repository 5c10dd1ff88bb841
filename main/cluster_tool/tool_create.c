/* Reads the nodes, makes the plan, and checks that the nodes can follow it. */
#include "tool_create.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "cluster_secret.h"
#include "tool_check.h"
#include "tool_fitness.h"

#define SYNC_VOTERS_LEAST 3

static const char *name_of(const struct creation *c, uint32_t index)
{
    return c->survey->members[index].client.name;
}

/* ---- reading the nodes ---- */

static bool directives_read(struct creation *c, uint32_t index)
{
    struct tool_client *client = &c->survey->members[index].client;
    struct domain_node *n = &c->map.nodes[index];
    const redisReply *values = client_call(client, REDIS_REPLY_ARRAY,
                                           "CONFIG GET sync-replication min-sync-replicas "
                                           "min-replicas-to-write requirepass masterauth");
    /* rename-command may have removed CONFIG, which no option of this tool can remedy. */
    if (!values && !(client->refused && strstr(client->error, "unknown command")))
        return TOOL_FAIL("%s", client->error);
    if (!values)
        tool_print("Warning: %s has no CONFIG command, so the plan assumes the default "
                   "sync-replication.",
                   client->name);
    n->has_record = n->strict = strcmp(reply_text(values, "sync-replication"), "yes") == 0;
    uint32_t in_sync = (uint32_t)strtoul(reply_text(values, "min-sync-replicas"), NULL, 10);
    n->min_replicas = (uint32_t)strtoul(reply_text(values, "min-replicas-to-write"), NULL, 10);
    if (n->strict && in_sync > n->min_replicas)
        n->min_replicas = in_sync;
    if (c->survey->options->replicas > 0 && reply_text(values, "requirepass")[0] &&
        !reply_text(values, "masterauth")[0])
        return TOOL_FAIL("%s has requirepass but no masterauth, so it could not replicate",
                         client->name);
    return true;
}

static bool abilities_read(struct creation *c, uint32_t index)
{
    struct member *m = &c->survey->members[index];
    struct tool_client *client = &m->client;
    const redisReply *reply = client_info(client);
    if (!reply)
        return TOOL_FAIL("%s", client->error);
    zone_from_info(m, reply->str);
    c->has_keys[index] = strstr(reply->str, ":keys=") != NULL;
    c->confined[index] = strstr(reply->str, "cluster_bus_confined:1") != nullptr;
    if (client_call(client, REDIS_REPLY_ARRAY, "CLUSTER VOTERS"))
        return true;
    c->old_node = client->name;
    return (client->refused && strcasestr(client->error, "unknown subcommand")) ||
           TOOL_FAIL("%s", client->error);
}

static bool node_read(struct creation *c, uint32_t index)
{
    struct survey *s = c->survey;
    struct tool_client *client = &s->members[index].client;
    struct listed_node *node = &s->list.nodes[index];
    struct node_list view;
    survey_client_init(s, index, client);
    if (!survey_addresses_view(client, &view))
        return TOOL_FAIL("%s", client->error);
    *node = view.nodes[view.myself];
    node_list_free(&view);
    c->arbiters[index] = strstr(client->reply->str, "cluster_my_arbiter:1") != NULL;
    c->data_nodes += !c->arbiters[index];
    /* A container may report an address that it no longer has. */
    if (!node->internal_ip[0] || s->contacts)
        client_peer_ip(client, node->internal_ip);
    unsigned first = node_list_find(&s->list, node->id);
    if (first != index)
        return TOOL_FAIL("%s and %s are the same node, or have copies of one nodes.conf",
                         name_of(c, first), client->name);
    c->map.nodes[index] =
        (struct domain_node){.works = true, .electable = !node->no_failover, .in_sync = true};
    return abilities_read(c, index) && (c->arbiters[index] || directives_read(c, index));
}

static bool nodes_read(struct creation *c)
{
    struct survey *s = c->survey;
    unsigned count = s->options->address_count;
    s->list.nodes = calloc(count, sizeof(*s->list.nodes));
    s->members = calloc(count, sizeof(*s->members));
    if (!s->list.nodes || !s->members || !domain_map_init(&c->map, count))
        return TOOL_FAIL("Out of memory");
    s->list.count = count;
    for (uint32_t i = 0; i < count; i++)
        if (!node_read(c, i))
            return false;
    return true;
}

/* ---- planning ---- */

static bool quorum_is_safe(const struct domain_map *map)
{
    for (uint32_t domain = 0; domain < map->domain_count; domain++)
        if (!domain_quorum_survives(map, domain))
            return false;
    return true;
}

/* Returns false, after printing an error, unless all data nodes have sync-replication yes or none
 * has. The other modes may be mixed, as during an upgrade. */
static bool mode_get(const struct creation *c, bool *strict)
{
    uint32_t with = DOMAIN_NONE, without = DOMAIN_NONE;
    for (uint32_t i = 0; i < c->map.count; i++)
        if (!c->arbiters[i])
            *(c->map.nodes[i].strict ? &with : &without) = i;
    *strict = with != DOMAIN_NONE;
    return with == DOMAIN_NONE || without == DOMAIN_NONE ||
           TOOL_FAIL("%s has sync-replication yes, but %s does not. Set it on all data nodes or on "
                     "none",
                     name_of(c, with), name_of(c, without));
}

/* The primaries remain the voters where that is enough, because an explicit set keeps Redis and
 * Valkey nodes from joining. */
static bool voters_plan(struct creation *c, uint32_t shards)
{
    bool strict, has_arbiter = c->data_nodes < c->map.count;
    if (!mode_get(c, &strict))
        return false;
    bool needed = has_arbiter || (strict && shards < SYNC_VOTERS_LEAST);
    if (needed && c->old_node)
        return TOOL_FAIL("%s does not support CLUSTER VOTERS, which %s needs", c->old_node,
                         has_arbiter ? "an arbiter"
                                     : "sync-replication yes with under three shards");
    /* The keeper leaves that choice to the operator, even if the quorum is at risk. */
    bool prefers_primaries = c->survey->options->connect_only || quorum_is_safe(&c->map);
    if (c->old_node || (!needed && prefers_primaries))
        return true;
    c->explicit_voters = create_plan_voters(&c->map, c->arbiters);
    if (c->explicit_voters || !needed)
        return true;
    /* No choice is safe. For --force, the arbiters must still be among the voters. */
    for (uint32_t i = 0, voters = 0; i < c->map.count; i++) {
        bool votes = c->arbiters[i] || voters++ + has_arbiter < SYNC_VOTERS_LEAST;
        c->map.nodes[i].voter = votes ? DOMAIN_VOTER : 0;
    }
    c->explicit_voters = true;
    return true;
}

static bool secret_plan(struct creation *c)
{
    const char *confined = nullptr;
    bool has_remote = false;
    for (uint32_t i = 0; i < c->map.count; i++) {
        has_remote |= cluster_host_is_remote(c->survey->list.nodes[i].internal_ip);
        if (c->confined[i])
            confined = name_of(c, i);
    }
    c->needs_secret = confined != nullptr && has_remote && c->map.count > 1;
    return !c->needs_secret || !c->old_node ||
           TOOL_FAIL("%s needs a cluster secret, which %s does not support. Set tls-cluster and "
                     "tls-expected-peer-name, or on a trusted network "
                     "cluster-bus-port-protected-mode no",
                     confined, c->old_node);
}

static bool plan_make(struct creation *c)
{
    const struct survey *s = c->survey;
    uint32_t shards = c->data_nodes / (s->options->replicas + 1), shard = 0;
    if (shards == 0)
        return TOOL_FAIL(
            "A shard with --replicas %u needs %u data node(s), but the command lists %u",
            s->options->replicas, s->options->replicas + 1, c->data_nodes);
    for (uint32_t i = 0; i < c->map.count; i++)
        c->map.nodes[i].domain_name =
            domain_name_of(s->members[i].zone, s->list.nodes[i].internal_ip);
    create_plan_shards(&c->map, c->arbiters, shards);
    for (uint32_t i = 0; i < c->map.count; i++) {
        if (!c->map.nodes[i].has_slots)
            continue;
        c->first_slots[i] = SLOTS * shard++ / shards;
        c->last_slots[i] = SLOTS * shard / shards - 1;
    }
    return voters_plan(c, shards) && secret_plan(c);
}

/* ---- the nodes' present state ---- */

/* Returns what conflicts with the plan in a node's CLUSTER NODES, or NULL. */
static const char *conflict_find(const struct creation *c, uint32_t index,
                                 const struct node_list *view)
{
    const struct node_list *all = &c->survey->list;
    const struct listed_node *self = &view->nodes[view->myself];
    const struct domain_node *planned = &c->map.nodes[index];
    for (unsigned i = 0; i < view->count; i++)
        if (!view->nodes[i].handshake && node_list_find(all, view->nodes[i].id) == NODE_NONE)
            return "knows a node that the command does not list";
    if (!self->primary)
        return node_list_find(all, self->primary_id) == planned->primary
                   ? NULL
                   : "is a replica, but not of its planned primary";
    if (self->slots == 0)
        return c->has_keys[index] ? "has keys" : NULL;
    for (unsigned slot = 0; slot < SLOTS; slot++)
        if ((view->owners[slot] == view->myself) !=
            (planned->has_slots && slot >= c->first_slots[index] && slot <= c->last_slots[index]))
            return "has other slots than the plan gives it";
    return NULL;
}

static bool nodes_fit(struct creation *c)
{
    for (uint32_t i = 0; i < c->map.count; i++) {
        struct tool_client *client = &c->survey->members[i].client;
        struct node_list view;
        if (!survey_view(client, &view))
            return TOOL_FAIL("%s", client->error);
        const char *conflict = conflict_find(c, i, &view);
        node_list_free(&view);
        if (conflict)
            return TOOL_FAIL("%s %s. create needs empty nodes, and does not change an existing "
                             "cluster",
                             client->name, conflict);
    }
    return true;
}

/* Either node of a shard may be its primary later. Returns false after printing the reasons. */
static bool parts_check(struct creation *c)
{
    struct survey *s = c->survey;
    struct text problems = {0};
    for (uint32_t i = 0; i < c->map.count; i++) {
        if (!member_refresh(&s->members[i]))
            return TOOL_FAIL("%s", s->members[i].client.error);
        profile_read(&s->members[i]);
    }
    for (uint32_t i = 0; i < c->map.count; i++) {
        uint32_t primary = c->map.nodes[i].primary;
        struct member *m = &s->members[i];
        struct candidacy candidacy = {PART_MEMBER, &m->profile, &s->members[0].profile, 0,
                                      waivers_of(s->options)};
        if (!fitness_check(&candidacy, m, &s->members[0], &problems) || primary == DOMAIN_NONE)
            continue;
        struct member *model = &s->members[primary];
        m->profile.has_own_library = has_own_library(m, model);
        candidacy.part = PART_REPLICA;
        candidacy.model = &model->profile;
        candidacy.bytes = model->profile.used_bytes;
        if (fitness_check(&candidacy, m, model, &problems) &&
            link_check(m, model, PART_REPLICA, &problems) && !s->options->allow_mismatch)
            (void)link_check(model, m, PART_REPLICA, &problems);
    }
    return problems_flush(&problems);
}

/* For a dry run. The arguments are not evaluated. */
static bool commands_check(struct creation *c)
{
    for (uint32_t i = 0; i < c->map.count; i++) {
        struct tool_client *client = &c->survey->members[i].client;
        const struct domain_node *n = &c->map.nodes[i];
        if ((c->needs_secret && !client_may_run(client, "CLUSTER SETSECRET secret")) ||
            (n->has_slots && !client_may_run(client, "CLUSTER ADDSLOTSRANGE first last")) ||
            (i > 0 && !client_may_run(client, "CLUSTER MEET ip port")) ||
            (n->primary != DOMAIN_NONE && !client_may_run(client, "CLUSTER REPLICATE id")))
            return TOOL_FAIL("%s", client->error);
    }
    return true;
}

/* ---- presentation ---- */

static void plan_print(const struct creation *c)
{
    int width = (int)strlen("Node"), domain_width = (int)strlen("Domain");
    for (uint32_t i = 0; i < c->map.count; i++) {
        if ((int)strlen(name_of(c, i)) > width)
            width = (int)strlen(name_of(c, i));
        if ((int)strlen(c->map.nodes[i].domain_name) > domain_width)
            domain_width = (int)strlen(c->map.nodes[i].domain_name);
    }
    tool_print("%-*s  %-*s  Voter  Role", width, "Node", domain_width, "Domain");
    for (uint32_t i = 0; i < c->map.count; i++) {
        const struct domain_node *n = &c->map.nodes[i];
        char role[CLIENT_NAME_SIZE + 32] = "arbiter";
        if (n->has_slots)
            snprintf(role, sizeof(role), "primary of slots %u-%u", c->first_slots[i],
                     c->last_slots[i]);
        else if (n->primary != DOMAIN_NONE)
            snprintf(role, sizeof(role), "replica of %s", name_of(c, n->primary));
        tool_print("%-*s  %-*s  %-5s  %s", width, name_of(c, i), domain_width, n->domain_name,
                   n->voter ? "yes" : "no", role);
    }
    if (c->explicit_voters)
        tool_print("The voters are an explicit set, so Redis and Valkey nodes cannot join later.");
    if (c->needs_secret)
        tool_print("The nodes get a new cluster secret. A node that joins later needs a copy of "
                   "the file " CLUSTER_SECRET_STORED_FILE " in their dir.");
    tool_print("%s", "");
}

static void remedies_print(const struct creation *c)
{
    enum shard_fate worst = SHARD_SERVES;
    bool few_replicas = false;
    for (uint32_t i = 0; i < c->map.count; i++) {
        enum shard_fate fate = domain_shard_fate(&c->map, i, c->map.nodes[i].domain);
        worst = fate > worst ? fate : worst;
        few_replicas |= fate == SHARD_FEW_REPLICAS;
    }
    tool_error("This cluster would not survive the loss of a failure domain. Nothing was changed");
    if (!quorum_is_safe(&c->map))
        tool_error(c->map.domain_count < 3
                       ? "The quorum needs nodes in three domains. One may have only an arbiter"
                       : "The quorum needs more shards, so that no domain has half the primaries");
    if (worst == SHARD_NO_PRIMARY)
        tool_error("Each shard needs data nodes in two domains, without "
                   "cluster-replica-no-failover. Add nodes, or raise --replicas");
    if (worst == SHARD_NO_WRITES)
        tool_error("Lower min-replicas-to-write on the data nodes, or add replicas");
    if (few_replicas)
        tool_error("Lower min-sync-replicas on the data nodes, or add replicas in another domain");
    tool_error("To create it anyway, pass --force");
}

static enum tool_outcome creation_run(struct creation *c)
{
    const struct tool_options *o = c->survey->options;
    if (!nodes_read(c))
        return TOOL_FAILED;
    if (!zones_from_options(c->survey) || !plan_make(c))
        return TOOL_MISUSED;
    plan_print(c);
    if (!nodes_fit(c) || !parts_check(c))
        return TOOL_FAILED;
    if (!domains_print(c->survey, &c->map) && !o->force) {
        remedies_print(c);
        return TOOL_AT_RISK;
    }
    if (o->dry_run)
        return commands_check(c) ? TOOL_DONE : TOOL_FAILED;
    enum tool_outcome consent = tool_consent(o->yes, "Create this cluster?", "create the cluster");
    if (consent == TOOL_STOPPED)
        tool_print("Nothing was changed.");
    if (consent != TOOL_DONE)
        return consent;
    /* A node with the directive timeout may have closed an idle connection. */
    for (uint32_t i = 0; i < c->map.count; i++)
        client_close(&c->survey->members[i].client);
    return tool_join(c) ? TOOL_DONE : TOOL_FAILED;
}

enum tool_outcome tool_create(struct survey *s)
{
    struct creation c = {.survey = s};
    enum tool_outcome outcome = creation_run(&c);
    domain_map_free(&c.map);
    return outcome;
}
