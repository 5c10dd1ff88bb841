#include "tool_fitness.h"
#include <stdio.h>
#include <stdlib.h>

#define TWIN_PROBES_MAX 8 /* for one survey, because each may have to time out */

/* ---- profiles ---- */

static void settings_read(struct member *m)
{
    struct node_profile *p = &m->profile;
    struct text command = {0};
    text_printf(&command, "CONFIG GET");
    for (enum setting s = 0; s < SETTINGS; s++)
        text_printf(&command, " %s", setting_name(s));
    const redisReply *values = client_call(&m->client, REDIS_REPLY_ARRAY, command.data);
    free(command.data);
    p->has_settings = values != NULL;
    for (enum setting s = 0; s < SETTINGS; s++) {
        const char *value = reply_text(values, setting_name(s));
        p->settings[s] = strcmp(value, "yes") == 0 ? 1 : strtoull(value, NULL, 10);
        if (s == SETTING_SYNC_REPLICATION && strcmp(value, "auto") == 0)
            p->settings[s] = SYNC_SETTING_AUTO;
    }
    if (p->settings[SETTING_DATABASES] == 0) /* Redis */
        p->settings[SETTING_DATABASES] = 1;
    client_close(&m->client);
}

void profile_memory_read(struct member *m)
{
    uint64_t used = member_number(m, "used_memory");
    uint64_t not_counted = member_number(m, "mem_not_counted_for_evict");
    const char *policy = member_field(m, "maxmemory_policy");
    m->profile = (struct node_profile){.used_bytes = used > not_counted ? used - not_counted : 0,
                                       .maxmemory = member_number(m, "maxmemory"),
                                       .machine_memory = member_number(m, "total_system_memory")};
    if (strstr(policy, "volatile"))
        m->profile.eviction = EVICTS_VOLATILE_KEYS;
    if (strstr(policy, "allkeys"))
        m->profile.eviction = EVICTS_ALL_KEYS;
}

void profile_read(struct member *m)
{
    profile_memory_read(m);
    if (m->report.len > 0)
        settings_read(m);
}

/* ---- nodes that share an ID ---- */

bool twin_report(const struct member *a, const struct member *b, struct text *problems)
{
    bool is_same_address =
        a->client.port == b->client.port && strcmp(a->client.host, b->client.host) == 0;
    if (is_same_address || !member_has(a, "run_id") || !member_has(b, "run_id") ||
        member_shows(a, "run_id", member_field(b, "run_id")))
        return false;
    /* The order is fixed, because the cluster lists the two addresses in turn. */
    bool is_sorted = strcmp(a->client.name, b->client.name) < 0;
    text_printf(problems,
                "%s and %s are different nodes with one ID, as after a copy of nodes.conf. Stop "
                "one of them.\n",
                (is_sorted ? a : b)->client.name, (is_sorted ? b : a)->client.name);
    return true;
}

/* Marks the member whose ID another process has at this address. Any replica may announce any
 * address, so the probe sends no credentials. alternating_report() covers a node that needs them.
 */
static void twin_probe(struct survey *s, const char *host, unsigned port, struct text *problems)
{
    struct tool_options brief = survey_brief_options(s->options);
    brief.user = brief.password = NULL;
    struct member other = {.client = {.options = &brief, .tls = s->tls}};
    struct node_list view;
    client_address_set(&other.client, host, port);
    if (member_refresh(&other) && survey_view(&other.client, &view)) {
        unsigned index = node_list_find(&s->list, view.nodes[view.myself].id);
        node_list_free(&view);
        if (index != NODE_NONE && !s->members[index].profile.has_twin)
            s->members[index].profile.has_twin = twin_report(&s->members[index], &other, problems);
    }
    client_close(&other.client);
    free(other.report.data);
}

static bool is_member_address(const struct survey *s, const char *host, unsigned port)
{
    for (unsigned i = 0; i < s->list.count; i++) {
        const struct tool_client *c = &s->members[i].client;
        if (port == c->port && strcmp(host, c->host) == 0)
            return true;
    }
    return false;
}

/* Both copies of a replica follow its primary, whichever of them the cluster lists. Returns the
 * number of probes. */
static unsigned surplus_replicas_probe(struct survey *s, const struct member *m, unsigned limit,
                                       struct text *problems)
{
    uint64_t connected = member_number(m, "connected_slaves");
    unsigned probes = 0, port;
    if (connected <= m->replicas ||
        member_number(m, "site_outgoing_feeds") >= connected - m->replicas)
        return 0;
    for (unsigned i = 0; i < connected && probes < limit; i++) {
        char field[32], host[NODE_HOST_SIZE];
        snprintf(field, sizeof(field), "slave%u", i);
        if (sscanf(member_field(m, field), "ip=%255[^,],port=%u", host, &port) != 2)
            break;
        if (port == 0 || is_member_address(s, host, port))
            continue;
        twin_probe(s, host, port, problems);
        probes++;
    }
    return probes;
}

static void alternating_report(struct survey *s, const char *ids, struct text *problems)
{
    for (unsigned i = 0; ids[0] && i < s->list.count; i++) {
        struct node_profile *p = &s->members[i].profile;
        if (p->has_twin || !strstr(ids, s->list.nodes[i].id))
            continue;
        p->has_twin = true;
        text_printf(problems,
                    "The address of %s keeps alternating, so there are different nodes with one "
                    "ID. Stop one of those that the members' logs name.\n",
                    s->list.nodes[i].id);
    }
}

void profiles_read(struct survey *s, struct text *problems)
{
    unsigned probes = 0;
    for (unsigned i = 0; i < s->list.count; i++)
        profile_read(&s->members[i]);
    for (const struct member *m = s->members; m < s->members + s->list.count; m++)
        probes += surplus_replicas_probe(s, m, TWIN_PROBES_MAX - probes, problems);
    for (const struct member *m = s->members; m < s->members + s->list.count; m++)
        alternating_report(s, member_field(m, "cluster_alternating_ids"), problems);
}

/* ---- replication links ---- */

/* Returns false, with the cause, if the node refuses these credentials. */
static bool login_check(const struct member *to, const char *user, const char *password,
                        struct text *cause)
{
    struct tool_options options = *to->client.options;
    options.user = user;
    options.password = password;
    struct tool_client c = {.options = &options, .tls = to->client.tls};
    client_address_set(&c, to->client.host, to->client.port);
    memcpy(c.certificate_name, to->client.certificate_name, NODE_HOST_SIZE);
    bool is_refused = !client_call(&c, REDIS_REPLY_STATUS, "PING") &&
                      (strstr(c.error, "Cannot authenticate") || strstr(c.error, ": NOAUTH"));
    client_close(&c);
    if (is_refused && password[0])
        text_printf(cause, "its masterauth or masteruser is refused (%s)", c.error);
    else if (is_refused)
        text_printf(cause, "it has no masterauth, which the other requires");
    return !is_refused;
}

static bool permission_check(struct member *to, const char *user, enum part part,
                             struct text *cause)
{
    struct text question = {0};
    text_printf(&question, "ACL DRYRUN %s %s", user ?: "default",
                part == PART_RECEIVER ? "CLUSTER SYNCSLOTS ESTABLISH" : "PSYNC id offset");
    const redisReply *denial = client_call(&to->client, REDIS_REPLY_STRING, question.data);
    free(question.data);
    if (denial)
        text_printf(cause, "%s", denial->str);
    return !denial;
}

/* `own` has the directives of the node that connects. */
static bool link_try(const redisReply *own, struct member *to, enum part part, struct text *cause)
{
    const redisReply *other = client_call(&to->client, REDIS_REPLY_ARRAY,
                                          "CONFIG GET port tls-port tls-auth-clients-user");
    const char *user = reply_text(own, "masteruser"), *password = reply_text(own, "masterauth");
    const char *certified_user = reply_text(other, "tls-auth-clients-user");
    bool uses_tls = strcmp(reply_text(own, "tls-replication"), "yes") == 0;
    const char *port = uses_tls ? "tls-port" : "port";
    if (strcmp(reply_text(other, port), "0") == 0) {
        text_printf(cause, "it has tls-replication %s, but the other has no %s",
                    uses_tls ? "yes" : "no", port);
        return false;
    }
    bool may_use_certificate = !other || (certified_user[0] && strcmp(certified_user, "off") != 0);
    if (!password[0] && uses_tls && may_use_certificate)
        return true;
    user = user[0] && password[0] ? user : NULL;
    return login_check(to, user, password, cause) && permission_check(to, user, part, cause);
}

bool link_check(struct member *from, struct member *to, enum part part, struct text *problems)
{
    struct text cause = {0};
    const redisReply *own = client_call(&from->client, REDIS_REPLY_ARRAY,
                                        "CONFIG GET masteruser masterauth tls-replication");
    bool works = !own || link_try(own, to, part, &cause);
    if (!works)
        text_printf(problems, "%s cannot %s %s: %s.\n", from->client.name,
                    part == PART_RECEIVER ? "send slots to" : "replicate from", to->client.name,
                    cause.data);
    free(cause.data);
    client_close(&from->client);
    client_close(&to->client);
    return works;
}

bool followers_check(struct survey *s, unsigned primary, struct member *successor,
                     struct text *problems)
{
    const char *id = s->list.nodes[primary].id;
    for (unsigned i = 0; i < s->list.count && !s->options->allow_mismatch; i++) {
        struct member *m = &s->members[i];
        bool is_in_shard = i == primary || strcmp(s->list.nodes[i].primary_id, id) == 0;
        if (is_in_shard && m != successor && m->report.len > 0 &&
            !link_check(m, successor, PART_REPLICA, problems))
            return false;
    }
    return true;
}

/* ---- function libraries ---- */

static bool lists_library(const redisReply *libraries, const char *name)
{
    for (size_t i = 0; i < libraries->elements; i++)
        if (strcmp(reply_text(libraries->element[i], "library_name"), name) == 0)
            return true;
    return false;
}

bool has_own_library(struct member *m, struct member *primary)
{
    if (member_number(m, "number_of_libraries") == 0)
        return false;
    const redisReply *own = client_call(&m->client, REDIS_REPLY_ARRAY, "FUNCTION LIST");
    const redisReply *kept = client_call(&primary->client, REDIS_REPLY_ARRAY, "FUNCTION LIST");
    bool has = false;
    for (size_t i = 0; own && kept && i < own->elements; i++)
        has |= !lists_library(kept, reply_text(own->element[i], "library_name"));
    client_close(&m->client);
    client_close(&primary->client);
    return has;
}

/* ---- verdicts ---- */

bool fitness_check(const struct candidacy *c, const struct member *node, const struct member *model,
                   struct text *problems)
{
    if (fitness_fault(c) == FAULT_NONE)
        return true;
    fitness_explain(c, node->client.name, model->client.name, problems);
    text_printf(problems, ".\n");
    return false;
}

bool problems_flush(struct text *problems)
{
    bool is_empty = problems->len == 0;
    for (char *rest = problems->data; rest && *rest;)
        tool_error("%s", strsep(&rest, "\n"));
    free(problems->data);
    *problems = (struct text){0};
    return is_empty;
}

static void receiver_check(struct survey *s, const struct slot_plan *plan, unsigned index,
                           struct text *problems)
{
    struct member *target = &s->members[index];
    bool gives[NODE_LIST_MAX] = {false}, receives = false;
    uint64_t incoming = 0;
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        if (plan->owners[slot] != index || s->list.owners[slot] == index)
            continue;
        receives = gives[s->list.owners[slot]] = true;
        incoming += s->bytes[slot];
    }
    struct candidacy c = {.part = PART_RECEIVER,
                          .node = &target->profile,
                          .bytes = incoming > 0 ? target->profile.used_bytes + incoming : 0,
                          .waivers = waivers_of(s->options)};
    for (unsigned i = 0; receives && i < s->list.count; i++) {
        c.model = &s->members[i].profile;
        if (gives[i] && !(fitness_check(&c, target, &s->members[i], problems) &&
                          link_check(&s->members[i], target, PART_RECEIVER, problems)))
            return;
    }
    c.part = PART_RECEIVER_REPLICA;
    c.model = &target->profile;
    for (unsigned i = 0; receives && i < s->list.count; i++) {
        c.node = &s->members[i].profile;
        if (!s->members[i].is_leaving &&
            strcmp(s->list.nodes[i].primary_id, s->list.nodes[index].id) == 0)
            (void)fitness_check(&c, &s->members[i], target, problems);
    }
}

bool receivers_check(struct survey *s, const struct slot_plan *plan)
{
    struct text problems = {0};
    bool takes_part[NODE_LIST_MAX] = {false}, receives[NODE_LIST_MAX] = {false};
    for (unsigned slot = 0; slot < SLOTS; slot++)
        if (plan->owners[slot] != s->list.owners[slot])
            takes_part[s->list.owners[slot]] = receives[plan->owners[slot]] = true;
    for (unsigned i = 0; i < s->list.count; i++) {
        struct member *m = &s->members[i];
        unsigned primary = node_list_find(&s->list, s->list.nodes[i].primary_id);
        bool is_needed = takes_part[i] || receives[i] ||
                         (primary != NODE_NONE && receives[primary] && !s->list.nodes[i].failing);
        if (is_needed && !member_refresh(m) && m->usable)
            text_printf(&problems, "%s.\n", m->client.error);
    }
    profiles_read(s, &problems);
    for (unsigned i = 0; i < s->list.count; i++)
        if (receives[i])
            receiver_check(s, plan, i, &problems);
    return problems_flush(&problems);
}
