/* Carries out the plan of "slotwire cluster create" in phases. A phase has a step for each node,
 * which is repeated until it succeeds or the timeout has passed. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "bus_host.h"
#include "rng.h"
#include "shard_mode.h"
#include "text.h"
#include "tool_check.h"
#include "tool_create.h"

#define RETRY_MS 100

/* Returns false with the client's error set. */
typedef bool step_fn(struct creation *c, uint32_t index, struct tool_client *client);

static bool not_yet(struct tool_client *client, const char *what)
{
    snprintf(client->error, sizeof(client->error), "%s %s", client->name, what);
    return false;
}

__attribute__((format(printf, 2, 3))) static bool order(struct tool_client *client,
                                                        const char *format, ...)
{
    char command[NODE_HOST_SIZE + 64];
    va_list args;
    va_start(args, format);
    vsnprintf(command, sizeof(command), format, args);
    va_end(args);
    return client_call(client, REDIS_REPLY_STATUS, command) != NULL;
}

/* Succeeds if the reply to the command contains the text. */
static bool shows(struct tool_client *client, const char *command, const char *text,
                  const char *otherwise)
{
    const redisReply *reply = client_call(client, REDIS_REPLY_STRING, command);
    return reply && (strstr(reply->str, text) || not_yet(client, otherwise));
}

/* ---- steps ---- */

static bool slots_add(struct creation *c, uint32_t index, struct tool_client *client)
{
    if (!c->map.nodes[index].has_slots || c->survey->list.nodes[index].slots > 0)
        return true;
    /* This only spares the primaries a collision of epochs. A node that has met others refuses. */
    (void)order(client, "CLUSTER SET-CONFIG-EPOCH %u", index + 1);
    return order(client, "CLUSTER ADDSLOTSRANGE %u %u", c->first_slots[index],
                 c->last_slots[index]);
}

/* CLUSTER MEET takes only an IP address. If the first node announces a name that the tool cannot
 * reach, this gives the address by which the tool knows the node. */
static void first_name_resolve(const struct survey *s, char ip[NODE_HOST_SIZE])
{
    struct tool_client probe = {.options = s->options, .tls = s->tls};
    client_address_set(&probe, s->list.nodes[0].internal_ip, s->list.nodes[0].internal_port);
    client_peer_ip(order(&probe, "PING") ? &probe : &s->members[0].client, ip);
    client_close(&probe);
}

static bool first_meet(struct creation *c, uint32_t index, struct tool_client *client)
{
    const struct listed_node *first = &c->survey->list.nodes[0];
    char ip[NODE_HOST_SIZE];
    if (index == 0)
        return true;
    memcpy(ip, first->internal_ip, sizeof(ip));
    if (bus_host_is_name(slice_str(ip)))
        first_name_resolve(c->survey, ip);
    return order(client, "CLUSTER MEET %s %u %u", ip, first->internal_port, first->bus_port);
}

/* Succeeds if the node knows all others, and with `roles` also their planned roles. */
static bool view_is_complete(struct creation *c, struct tool_client *client, bool roles)
{
    const struct node_list *all = &c->survey->list;
    struct node_list view;
    uint32_t i = 0;
    if (!survey_view(client, &view))
        return false;
    for (; i < all->count; i++) {
        unsigned seen = node_list_find(&view, all->nodes[i].id);
        uint32_t primary = c->map.nodes[i].primary;
        if (seen == NODE_NONE || view.nodes[seen].handshake || view.nodes[seen].failing ||
            (roles && primary != DOMAIN_NONE &&
             strcmp(view.nodes[seen].primary_id, all->nodes[primary].id) != 0))
            break;
    }
    node_list_free(&view);
    if (i < all->count)
        snprintf(client->error, sizeof(client->error),
                 "%s has not heard from %s. Check that all nodes reach its bus port %u, and have "
                 "the same cluster secret and tls-cluster",
                 client->name, c->survey->members[i].client.name, all->nodes[i].bus_port);
    return i == all->count;
}

static bool knows_all(struct creation *c, uint32_t index, struct tool_client *client)
{
    return view_is_complete(c, client, false);
}

static bool replicate(struct creation *c, uint32_t index, struct tool_client *client)
{
    const struct listed_node *nodes = c->survey->list.nodes;
    uint32_t primary = c->map.nodes[index].primary;
    return primary == DOMAIN_NONE || !nodes[index].primary ||
           order(client, "CLUSTER REPLICATE %s", nodes[primary].id);
}

static bool voters_set(struct creation *c, uint32_t index, struct tool_client *client)
{
    struct text command = {0};
    if (index > 0 || !c->explicit_voters)
        return true;
    text_printf(&command, "CLUSTER VOTERS SET");
    for (uint32_t i = 0; i < c->map.count; i++)
        if (c->map.nodes[i].voter)
            text_printf(&command, " %s", c->survey->list.nodes[i].id);
    bool ok = client_call(client, REDIS_REPLY_STATUS, command.data) != NULL;
    free(command.data);
    return ok;
}

/* The field is absent without an AOF. */
static bool has_base(struct tool_client *client)
{
    const redisReply *reply = client_call(client, REDIS_REPLY_STRING, "INFO persistence");
    return reply && (!strstr(reply->str, "aof_has_dataset:0") ||
                     not_yet(client, "has not written the base of its AOF; see its log"));
}

static bool replicates(struct creation *c, uint32_t index, struct tool_client *client)
{
    return c->map.nodes[index].primary == DOMAIN_NONE ||
           (shows(client, "INFO replication", "master_link_status:up",
                  "has no link to its primary; see its log") &&
            has_base(client));
}

static bool serves(struct creation *c, uint32_t index, struct tool_client *client)
{
    struct member *m = &c->survey->members[index];
    if (!c->map.nodes[index].has_slots)
        return true;
    if (!member_refresh(m))
        return false;
    if (member_number(m, "sync_replication_stopped"))
        return not_yet(client, "does not serve; see CLUSTER SYNC STATUS");
    bool is_starting = c->map.nodes[index].strict ? !member_has_record(m) : member_awaits_record(m);
    return !is_starting ||
           not_yet(client, "has not started synchronous replication; see CLUSTER SYNC STATUS");
}

/* The primary is asked each time, because it closes its record if a replica runs an old version. */
static bool is_in_sync(struct creation *c, uint32_t index, struct tool_client *client)
{
    const struct listed_node *node = &c->survey->list.nodes[index];
    if (c->map.nodes[index].primary == DOMAIN_NONE)
        return true;
    struct member *m = &c->survey->members[index];
    struct member *primary = &c->survey->members[c->map.nodes[index].primary];
    if (!member_refresh(primary)) {
        memcpy(client->error, primary->client.error, sizeof(client->error));
        return false;
    }
    bool is_listed = strstr(member_field(primary, "sync_replication_members"), node->id);
    if (!is_listed && !member_admits_replica(primary, node->no_failover))
        return true;
    if (!member_refresh(m))
        return false;
    return (is_listed && member_number(m, "sync_replication_member") &&
            !member_shows(m, "sync_replication_state", "out-of-sync")) ||
           not_yet(client, "has not joined the in-sync set; see CLUSTER SYNC STATUS");
}

static bool is_ready(struct creation *c, uint32_t index, struct tool_client *client)
{
    return shows(client, "CLUSTER INFO", "cluster_state:ok", "reports that the cluster is down") &&
           (!c->explicit_voters || shows(client, "CLUSTER INFO", "cluster_voters_state:stable",
                                         "is still changing the voters; see CLUSTER VOTERS")) &&
           replicates(c, index, client) && view_is_complete(c, client, true);
}

/* ---- phases ---- */

static bool phase_run(struct creation *c, step_fn *step, bool retries)
{
    uint64_t until_ms = tool_now_ms() + c->survey->options->timeout_s * UINT64_C(1000);
    for (uint32_t i = 0; i < c->map.count; i++) {
        struct tool_client *client = &c->survey->members[i].client;
        while (!step(c, i, client)) {
            if (!retries || tool_now_ms() > until_ms || strstr(client->error, ": NOPERM"))
                return TOOL_FAIL("%s", client->error);
            tool_sleep_ms(RETRY_MS);
        }
    }
    return true;
}

/* Returns false after printing an error. An order's error would quote the secret. */
static bool secret_give(struct tool_client *client, const char *secret)
{
    if (order(client, "CLUSTER SETSECRET %s", secret))
        return true;
    for (char *at; (at = strstr(client->error, secret)) != nullptr;)
        memset(at, '*', strlen(secret));
    return TOOL_FAIL("%s", client->error);
}

/* The nodes that are not confined come first. One with its own cluster-secret-file then refuses
 * before the others have changed, and a repeated run finds a confined node until all have the same
 * secret. */
static bool secrets_give(struct creation *c)
{
    constexpr size_t SECRET_BYTES = 32;
    uint8_t bytes[SECRET_BYTES];
    char secret[2 * SECRET_BYTES + 1];
    random_secret(bytes, sizeof(bytes));
    for (size_t i = 0; i < SECRET_BYTES; i++)
        snprintf(secret + 2 * i, sizeof("ff"), "%02x", bytes[i]);
    tool_print("Storing the cluster secret.");
    for (int confined = 0; confined <= 1; confined++)
        for (uint32_t i = 0; i < c->map.count; i++)
            if (c->confined[i] == confined && !secret_give(&c->survey->members[i].client, secret))
                return false;
    return true;
}

bool tool_join(struct creation *c)
{
    static const struct {
        const char *title;
        step_fn *step;
        bool retries;
    } phases[] = {
        {"Assigning the slots.", slots_add, false},
        {"Joining the nodes.", first_meet, false},
        {NULL, knows_all, true},
        {NULL, replicate, true},
        {NULL, voters_set, true},
        {"Waiting for the nodes to agree and for the replicas to synchronize.", is_ready, true},
        {NULL, serves, true},
        {NULL, is_in_sync, true},
    };
    if (c->needs_secret && !secrets_give(c))
        return false;
    for (size_t i = 0; i < sizeof(phases) / sizeof(*phases); i++) {
        if (phases[i].title)
            tool_print("%s", phases[i].title);
        if (!phase_run(c, phases[i].step, phases[i].retries))
            return TOOL_FAIL("The cluster is incomplete. Run the same command again to continue");
    }
    protection_print(c->survey, &c->map);
    tool_print("The cluster is ready.");
    return true;
}
