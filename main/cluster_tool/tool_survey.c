#include "tool_survey.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "tool_terminal.h"

#define RETRY_MS 200
#define PROBE_TIMEOUT_S 2 /* behind NAT, an announced address may be unreachable */
#define ROUTE_PROBES_MAX 3
#define REASON_SIZE (CLIENT_ERROR_SIZE + 256)

enum health { HEALTHY, BUSY, UNSETTLED, BROKEN };

/* Writes the reason and evaluates to the verdict. */
#define VERDICT(health, reason, ...) (snprintf(reason, REASON_SIZE, __VA_ARGS__), health)

bool survey_view(struct tool_client *c, struct node_list *view)
{
    const redisReply *reply = client_call(c, REDIS_REPLY_STRING, "CLUSTER NODES");
    if (!reply || node_list_parse(view, reply->str, reply->len))
        return reply != NULL;
    snprintf(c->error, sizeof(c->error), "Cannot parse CLUSTER NODES from %s", c->name);
    return false;
}

bool survey_addresses_view(struct tool_client *c, struct node_list *view)
{
    if (!survey_view(c, view))
        return false;
    const redisReply *info = client_call(c, REDIS_REPLY_STRING, "CLUSTER INFO");
    if (info)
        node_list_internal_read(view, info->str);
    else
        node_list_free(view);
    return info != NULL;
}

static unsigned first_wanted(const struct tool_options *o, const uint8_t *bitmap)
{
    unsigned slot = 0;
    while (slot < SLOTS && !(o->slots[slot] && node_list_has(bitmap, slot)))
        slot++;
    return slot;
}

unsigned survey_open_slot(const struct tool_options *o, const struct node_list *view)
{
    if (o->has_slots && (o->command == COMMAND_BACKUP || o->command == COMMAND_RESTORE))
        return first_wanted(o, view->migrating);
    return view->open_slot;
}

bool job_is_finished(const redisReply *job)
{
    const char *state = reply_text(job, "state");
    return !strcmp(state, "success") || !strcmp(state, "failed") || !strcmp(state, "cancelled");
}

void survey_free(struct survey *s)
{
    for (unsigned i = 0; s->members && i < s->list.count; i++) {
        client_close(&s->members[i].client);
        free(s->members[i].report.data);
    }
    free(s->members);
    s->members = NULL;
    node_list_free(&s->list);
}

/* ---- discovery ---- */

void survey_client_init(const struct survey *s, unsigned position, struct tool_client *c)
{
    char host[NODE_HOST_SIZE];
    unsigned port;
    *c = (struct tool_client){.options = s->options, .tls = s->tls};
    if (s->contacts) {
        const struct tool_client *contact = &s->contacts[position].client;
        client_address_set(c, contact->host, contact->port);
        memcpy(c->name, contact->name, sizeof(c->name));
        memcpy(c->certificate_name, contact->certificate_name, NODE_HOST_SIZE);
    } else if (tool_address_parse(s->options->addresses[position], host, &port)) {
        client_address_set(c, host, port);
    }
}

/* Returns false with the client's error set. */
static bool seed_read(struct survey *s, struct tool_client *seed)
{
    if (!survey_addresses_view(seed, &s->list))
        return false;
    const redisReply *info = seed->reply;
    s->list.nodes[s->list.myself].arbiter = strstr(info->str, "cluster_my_arbiter:1") != NULL;
    s->explicit_voters = strstr(info->str, "cluster_voters_state:") &&
                         !strstr(info->str, "cluster_voters_state:implicit");
    return true;
}

/* Tries the addresses of the command line in order. Returns false with the last one's error set. */
static bool seed_find(struct survey *s, struct tool_client *seed)
{
    for (unsigned i = 0; i < s->options->address_count; i++) {
        if (i > 0)
            tool_print("Warning: %s. Trying the next address.", seed->error);
        survey_client_init(s, i, seed);
        bool listed = seed_read(s, seed);
        client_close(seed);
        if (listed)
            return true;
        node_list_free(&s->list);
    }
    return false;
}

static void client_aim(struct tool_client *c, const struct listed_node *node, bool is_outside)
{
    if (is_outside)
        client_address_set(c, node->ip, node->port);
    else
        client_address_set(c, node->internal_ip, node->internal_port);
    memcpy(c->certificate_name, node->hostname, NODE_HOST_SIZE);
}

/* Tries the members of an earlier list, since the node on the command line may have failed. */
static bool seed_find_again(struct survey *s, struct tool_client *seed)
{
    for (unsigned tries = 0; tries < s->seeds->count; tries++, s->seed_turn++) {
        const struct listed_node *node = &s->seeds->nodes[s->seed_turn % s->seeds->count];
        if (node->failing || node->handshake)
            continue;
        client_aim(seed, node, s->is_outside);
        bool listed = node->myself ? seed_find(s, seed) : seed_read(s, seed);
        client_close(seed);
        if (listed && node_list_find(s->seeds, s->list.nodes[s->list.myself].id) != NODE_NONE)
            return true;
        if (listed)
            snprintf(seed->error, sizeof(seed->error), "%s is now another node", seed->name);
        node_list_free(&s->list);
    }
    return false;
}

static bool is_at(const struct tool_client *c, const char *ip, unsigned port)
{
    return strcmp(c->host, ip) == 0 && c->port == port;
}

struct tool_options survey_brief_options(const struct tool_options *o)
{
    struct tool_options brief = *o;
    if (brief.timeout_s > PROBE_TIMEOUT_S)
        brief.timeout_s = PROBE_TIMEOUT_S;
    return brief;
}

bool survey_probe(const struct tool_client *at, const char *id)
{
    struct tool_options brief = survey_brief_options(at->options);
    struct tool_client probe = {.options = &brief, .tls = at->tls};
    struct node_list view;
    client_address_set(&probe, at->host, at->port);
    memcpy(probe.certificate_name, at->certificate_name, NODE_HOST_SIZE);
    bool answers = at->host[0] && survey_view(&probe, &view);
    client_close(&probe);
    if (!answers)
        return false;
    bool is_node = strcmp(view.nodes[view.myself].id, id) == 0;
    node_list_free(&view);
    return is_node;
}

/* The tool reaches the nodes as they reach each other, unless it runs on the clients' side of a
 * NAT. A node that has two addresses shows which is the case. The seed is tried first. */
static bool tool_is_outside(const struct survey *s, const struct tool_client *seed)
{
    struct tool_client c = *seed;
    for (unsigned turn = 0, probes = 0; turn < s->list.count && probes < ROUTE_PROBES_MAX; turn++) {
        const struct listed_node *node = &s->list.nodes[(s->list.myself + turn) % s->list.count];
        client_aim(&c, node, false);
        if (is_at(&c, node->ip, node->port) || node->failing || !node->connected)
            continue;
        if (node->myself && is_at(seed, node->ip, node->port))
            return true;
        if ((node->myself && is_at(seed, c.host, c.port)) || survey_probe(&c, node->id))
            return false;
        client_aim(&c, node, true);
        if (survey_probe(&c, node->id))
            return true;
        probes++;
    }
    return false;
}

/* Returns true if the seed answers at an announced address that differs from the given one. That
 * is preferable, because a load balancer or a DNS name may lead each connection to another node. */
static bool seed_has_own_address(const struct survey *s, const struct tool_client *seed)
{
    const struct listed_node *node = &s->list.nodes[s->list.myself];
    struct tool_client own = *seed;
    client_aim(&own, node, s->is_outside);
    return !s->contacts && !is_at(seed, own.host, own.port) && survey_probe(&own, node->id);
}

/* Valkey reports no internal addresses, so a known one is better. A node that
 * the cluster has lost keeps its listed address, and does not pass for a working member. */
static void member_aim(struct survey *s, unsigned index)
{
    const struct listed_node *node = &s->list.nodes[index];
    struct tool_client *c = &s->members[index].client;
    client_aim(c, node, s->is_outside);
    for (const struct member *m = s->known; m && m < s->known + s->known_count; m++) {
        if (m->self && node->connected && strcmp(m->self->id, node->id) == 0 &&
            is_at(c, m->self->ip, m->self->port) && !is_at(c, m->client.host, m->client.port)) {
            client_address_set(c, m->client.host, m->client.port);
            memcpy(c->certificate_name, m->client.certificate_name, NODE_HOST_SIZE);
        }
    }
}

static enum health members_list(struct survey *s, char *reason)
{
    struct tool_client seed = {.options = s->options, .tls = s->tls};
    if (!(s->seeds ? seed_find_again(s, &seed) : seed_find(s, &seed)))
        return VERDICT(BROKEN, reason, "%s", seed.error);
    if (!(s->members = calloc(s->list.count, sizeof(*s->members))))
        return VERDICT(BROKEN, reason, "Out of memory");
    memcpy(s->seed_name, seed.name, sizeof(s->seed_name));
    s->is_outside = tool_is_outside(s, &seed);
    for (unsigned i = 0; i < s->list.count; i++) {
        const struct listed_node *node = &s->list.nodes[i];
        struct member *m = &s->members[i];
        m->client = seed;
        if (!node->myself || seed_has_own_address(s, &seed))
            member_aim(s, i);
        m->usable = node->primary && !node->failing && !node->handshake && !node->arbiter;
        unsigned primary = node_list_find(&s->list, node->primary_id);
        if (primary != NODE_NONE && !node->failing)
            s->members[primary].replicas++;
    }
    return HEALTHY;
}

bool survey_list(struct survey *s)
{
    char reason[REASON_SIZE];
    return members_list(s, reason) == HEALTHY || TOOL_FAIL("%s", reason);
}

static enum health list_check(const struct survey *s, char *reason)
{
    for (unsigned i = 0; i < s->list.count; i++) {
        const struct listed_node *node = &s->list.nodes[i];
        const char *name = s->members[i].client.name;
        if (node->handshake)
            return VERDICT(UNSETTLED, reason, "%s is still joining the cluster", name);
        if (node->slots > 0 && !s->members[i].usable)
            return VERDICT(BROKEN, reason,
                           "The primary %s is flagged as failing. Restart it or fail it over first",
                           name);
    }
    return HEALTHY;
}

static enum health jobs_check(struct member *m, char *reason)
{
    struct tool_client *c = &m->client;
    const redisReply *jobs = client_call(c, REDIS_REPLY_ARRAY, "CLUSTER GETSLOTMIGRATIONS");
    m->migrates = jobs != NULL;
    if (!jobs && !(c->refused && strcasestr(c->error, "unknown subcommand")))
        return VERDICT(BROKEN, reason, "%s", c->error);
    for (size_t i = 0; jobs && i < jobs->elements; i++) {
        const redisReply *job = jobs->element[i];
        if (strcmp(reply_text(job, "state"), "in-doubt") == 0)
            return VERDICT(BROKEN, reason,
                           "The handover of slots %.100s from %s is in doubt. Bring the target's "
                           "shard back first",
                           reply_text(job, "slot_ranges"), c->name);
        if (!job_is_finished(job))
            return VERDICT(BUSY, reason,
                           "A migration of slots %.100s is running on %s. If another run of this "
                           "tool has started it, stop one of the two",
                           reply_text(job, "slot_ranges"), c->name);
    }
    return HEALTHY;
}

static const char *owner_id(const struct node_list *list, unsigned slot)
{
    return list->owners[slot] == NODE_NONE ? "" : list->nodes[list->owners[slot]].id;
}

static enum health view_compare(const struct survey *s, unsigned index,
                                const struct node_list *view, char *reason)
{
    const char *name = s->members[index].client.name;
    if (strcmp(view->nodes[view->myself].id, s->list.nodes[index].id) != 0)
        return VERDICT(BROKEN, reason, "The node at %s is not the cluster's member %s", name,
                       s->list.nodes[index].id);
    unsigned open_slot = survey_open_slot(s->options, view);
    if (open_slot < SLOTS && node_list_has(view->importing, open_slot))
        return VERDICT(BROKEN, reason,
                       "Slot %u is open on %s. If its owner lists it as migrating, let that "
                       "key-by-key migration finish, or run 'valkey-cli --cluster fix' (redis-cli, "
                       "if only database 0 is used). Otherwise its keys there may be outdated: run "
                       "'slotwire cluster diagnose'",
                       open_slot, name);
    if (open_slot < SLOTS)
        return VERDICT(BROKEN, reason,
                       "Slot %u is open on %s: a key-by-key migration is running or was "
                       "interrupted. Let it finish, or run 'valkey-cli --cluster fix' "
                       "(redis-cli, if only database 0 is used)",
                       open_slot, name);
    unsigned imported = first_wanted(s->options, view->importing);
    if (imported < SLOTS)
        tool_print("Warning: %s is importing slot %u. This command uses only the keys of a slot's "
                   "owner. See 'slotwire cluster diagnose'.",
                   name, imported);
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        if (strcmp(owner_id(view, slot), owner_id(&s->list, slot)) != 0)
            return VERDICT(UNSETTLED, reason, "%s and %s disagree about the owner of slot %u", name,
                           s->members[s->list.myself].client.name, slot);
        if (view->owners[slot] == NODE_NONE)
            return VERDICT(UNSETTLED, reason, "Slot %u has no owner", slot);
    }
    for (unsigned i = 0; i < s->list.count; i++) {
        unsigned seen = node_list_find(view, s->list.nodes[i].id);
        if (s->members[i].usable &&
            (seen == NODE_NONE || !view->nodes[seen].primary || view->nodes[seen].failing))
            return VERDICT(UNSETTLED, reason, "%s does not see %s as a working primary", name,
                           s->members[i].client.name);
    }
    return HEALTHY;
}

static enum health member_check(struct survey *s, unsigned index, char *reason)
{
    struct tool_client *c = &s->members[index].client;
    struct node_list view;
    if (!survey_view(c, &view))
        return VERDICT(BROKEN, reason, "%s", c->error);
    enum health health = view_compare(s, index, &view, reason);
    node_list_free(&view);
    if (health != HEALTHY)
        return health;
    const redisReply *info = client_call(c, REDIS_REPLY_STRING, "CLUSTER INFO");
    if (!info)
        return VERDICT(BROKEN, reason, "%s", c->error);
    if (!strstr(info->str, "cluster_state:ok"))
        return VERDICT(UNSETTLED, reason, "%s reports that the cluster is down", c->name);
    if (!(info = client_info(c)))
        return VERDICT(BROKEN, reason, "%s", c->error);
    struct member *m = &s->members[index];
    m->can_witness = strstr(info->str, "\nsync_replication_enabled:") != nullptr;
    m->has_auto = strstr(info->str, "\nsync_replication_mode:") != nullptr;
    m->synchronous = strstr(info->str, "\nsync_replication_enabled:1") != nullptr;
    m->strict = m->synchronous && !strstr(info->str, "\nsync_replication_mode:auto");
    return HEALTHY;
}

static enum health cluster_check(struct survey *s, char *reason)
{
    survey_free(s);
    enum health health = members_list(s, reason);
    if (health == HEALTHY)
        health = list_check(s, reason);
    /* Jobs first: one that ends after this check is seen in the views that are read next. */
    unsigned primaries = 0;
    for (unsigned i = 0; health == HEALTHY && i < s->list.count; i++)
        if (s->members[i].usable)
            health = jobs_check(&s->members[i], reason);
    for (unsigned i = 0; health == HEALTHY && i < s->list.count; i++) {
        if (s->members[i].usable)
            health = member_check(s, i, reason);
        primaries += s->members[i].usable;
    }
    if (health == HEALTHY && primaries == 0)
        return VERDICT(BROKEN, reason, "The cluster has no working primary");
    return health;
}

bool survey_discover(struct survey *s)
{
    char reason[REASON_SIZE], shown[REASON_SIZE] = "";
    uint64_t since_ms = tool_now_ms();
    enum health health;
    while ((health = cluster_check(s, reason)) != HEALTHY) {
        if (health == BUSY)
            since_ms = tool_now_ms();
        if (health == BROKEN || tool_interrupted() ||
            tool_now_ms() - since_ms > s->options->timeout_s * UINT64_C(1000))
            return TOOL_FAIL("%s", reason);
        if (strcmp(reason, shown) != 0)
            tool_print("Waiting: %s.", reason);
        memcpy(shown, reason, strlen(reason) + 1);
        tool_sleep_ms(RETRY_MS);
    }
    for (unsigned i = 0; i < s->list.count; i++)
        if (s->list.nodes[i].failing)
            tool_print("Warning: %s is flagged as failing. It has no slots and is ignored.",
                       s->members[i].client.name);
    return true;
}

static bool has_host(const struct listed_node *n, const char *host)
{
    return host[0] && (strcmp(host, n->ip) == 0 || strcmp(host, n->hostname) == 0 ||
                       strcmp(host, n->internal_ip) == 0);
}

static bool has_address(const struct listed_node *n, const char *host, unsigned port)
{
    bool is_named = strcmp(host, n->hostname) == 0;
    return host[0] &&
           ((port == n->port && (is_named || strcmp(host, n->ip) == 0)) ||
            (port == n->internal_port && (is_named || strcmp(host, n->internal_ip) == 0)));
}

unsigned survey_find(const struct survey *s, const char *name)
{
    char host[NODE_HOST_SIZE];
    unsigned port, found = NODE_NONE, matches = 0;
    bool is_address = node_address_parse(name, host, &port);
    for (unsigned i = 0; i < s->list.count; i++) {
        const struct listed_node *n = &s->list.nodes[i];
        bool is_listed_so = is_address ? has_address(n, host, port)
                                       : name[0] && strncmp(n->id, name, strlen(name)) == 0;
        bool is_called_so = strcmp(name, s->members[i].client.name) == 0 ||
                            (n->myself && strcmp(name, s->seed_name) == 0);
        if (is_listed_so || has_host(n, name) || is_called_so) {
            found = i;
            matches++;
        }
    }
    if (matches == 1)
        return found;
    tool_error("%s node matches '%s'. Give an IP:PORT or an ID from CLUSTER NODES",
               matches ? "More than one" : "No", name);
    return NODE_NONE;
}

/* Returns the working primary in an entry of CLUSTER SHARDS, if the entry also lists this node. */
static unsigned shard_search(const struct survey *s, const redisReply *shard, unsigned index)
{
    const redisReply *nodes = reply_field(shard, "nodes", REDIS_REPLY_ARRAY);
    unsigned primary = NODE_NONE;
    bool is_listed = false;
    for (size_t i = 0; nodes && i < nodes->elements; i++) {
        unsigned node = node_list_find(&s->list, reply_text(nodes->element[i], "id"));
        is_listed |= node == index;
        if (node != NODE_NONE && s->members[node].usable)
            primary = node;
    }
    return is_listed ? primary : NODE_NONE;
}

unsigned survey_shard_primary(struct survey *s, unsigned index)
{
    if (!s->list.nodes[index].primary)
        return node_list_find(&s->list, s->list.nodes[index].primary_id);
    /* CLUSTER NODES does not connect a failed primary with its successor. */
    const redisReply *shards =
        client_call(&s->members[s->list.myself].client, REDIS_REPLY_ARRAY, "CLUSTER SHARDS");
    unsigned primary = NODE_NONE;
    for (size_t i = 0; shards && i < shards->elements && primary == NODE_NONE; i++)
        primary = shard_search(s, shards->element[i], index);
    return primary;
}

/* ---- measurement ---- */

/* Stores one metric of CLUSTER SLOT-STATS for a member's slots. Returns false with the client's
 * error set. */
static bool stats_read(struct survey *s, unsigned index, const char *metric, uint64_t *values)
{
    struct tool_client *c = &s->members[index].client;
    const redisReply *rows =
        client_call(c, REDIS_REPLY_ARRAY, "CLUSTER SLOT-STATS SLOTSRANGE 0 16383");
    for (size_t i = 0; rows && i < rows->elements; i++) {
        const redisReply *row = rows->element[i];
        long long value = row->elements == 2 ? reply_number(row->element[1], metric) : -1;
        if (value < 0) {
            snprintf(
                c->error, sizeof(c->error),
                "%s does not report %s. Set cluster-slot-stats-enabled to yes on every primary",
                c->name, metric);
            return false;
        }
        long long slot = row->element[0]->integer;
        if (slot >= 0 && slot < SLOTS && s->list.owners[slot] == index)
            values[slot] = (uint64_t)value;
    }
    return rows != NULL;
}

/* Returns the sum of the numbers that follow each occurrence of the label. */
static uint64_t info_sum(const char *info, const char *label)
{
    uint64_t sum = 0;
    for (const char *at = info; (at = strstr(at, label)); at++)
        sum += strtoull(at + strlen(label), NULL, 10);
    return sum;
}

bool survey_sizes_read(struct survey *s, unsigned index)
{
    const redisReply *info =
        client_call(&s->members[index].client, REDIS_REPLY_STRING, "INFO memory keyspace");
    if (!info)
        return false;
    /* Unlike the slots' counts, these include keys that a past migration has yet to delete. */
    uint64_t keys = info_sum(info->str, ":keys=");
    uint64_t bytes = keys ? info_sum(info->str, "\nused_memory_dataset:") : 0;
    bool has_counts = stats_read(s, index, "key-count", s->keys);
    for (unsigned slot = 0; slot < SLOTS; slot++)
        if (s->list.owners[slot] == index && keys > 0)
            s->bytes[slot] =
                has_counts ? s->keys[slot] * (bytes / keys) : bytes / s->list.nodes[index].slots;
    return has_counts;
}

static bool cpu_read(struct survey *s, uint64_t *values)
{
    for (unsigned i = 0; i < s->list.count; i++)
        if (s->members[i].usable && !stats_read(s, i, "cpu-usec", values))
            return TOOL_FAIL("%s", s->members[i].client.error);
    return true;
}

/* The counters have run for different times on different nodes, so only their growth compares. */
static bool load_sample(struct survey *s)
{
    uint64_t before[SLOTS] = {0};
    if (!cpu_read(s, before))
        return false;
    tool_print("Measuring the load for %u s.", s->options->sample_s);
    tool_sleep_ms(s->options->sample_s * 1000);
    /* A node with the directive timeout may have closed an idle connection. */
    for (unsigned i = 0; i < s->list.count; i++)
        client_close(&s->members[i].client);
    if (!cpu_read(s, s->cpu_us))
        return false;
    for (unsigned slot = 0; slot < SLOTS; slot++)
        if (s->cpu_us[slot] >= before[slot]) /* unless CONFIG RESETSTAT has intervened */
            s->cpu_us[slot] -= before[slot];
    return true;
}

bool survey_measure(struct survey *s)
{
    enum tool_metric metric = s->options->metric;
    s->has_keys = true;
    for (unsigned i = 0; i < s->list.count; i++) {
        if (!s->members[i].usable || survey_sizes_read(s, i))
            continue;
        if (metric == BY_KEYS || metric == BY_MEMORY)
            return TOOL_FAIL("%s", s->members[i].client.error);
        s->has_keys = false;
    }
    return metric != BY_LOAD || load_sample(s);
}
