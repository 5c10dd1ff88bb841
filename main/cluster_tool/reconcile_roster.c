#include "reconcile_roster.h"
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include "beside.h"
#include "ip_addr.h"
#include "name_lookup.h"

#define QUERIES_MAX 128 /* threads, and so connections, at a time */
#define LOOKUP_POLL_MS 5
#define COMMAND_SIZE ((DOMAIN_WITNESSES_MAX + 1) * NODE_ID_SIZE) /* for CLUSTER VOTERS SET */

static int address_order(const void *a, const void *b)
{
    const struct roster_entry *first = a, *second = b;
    return strverscmp(first->address, second->address);
}

bool roster_init(struct roster *r, const struct tool_options *options)
{
    *r = (struct roster){.options = options,
                         .entries = calloc(options->address_count, sizeof(*r->entries)),
                         .members = calloc(options->address_count, sizeof(*r->members))};
    if (!r->entries || !r->members)
        return false;
    for (; r->count < options->address_count; r->count++)
        r->entries[r->count].address = options->addresses[r->count];
    qsort(r->entries, r->count, sizeof(*r->entries), address_order);
    LISTED_EACH (r, e) {
        e->member = &r->members[e - r->entries];
        (void)tool_address_parse(e->address, e->host, &e->port);
        struct ip_addr ip;
        e->is_name = !strchr(e->host, ':') && !ip_addr_parse(e->host, &ip, NULL);
    }
    return true;
}

void roster_free(struct roster *r)
{
    LISTED_EACH (r, e) {
        node_list_free(&e->view);
        name_lookup_end(e->lookup);
        free(e->member->report.data);
    }
    free(r->entries);
    free(r->members);
}

/* ---- queries ---- */

static bool answers(const struct roster_entry *e)
{
    return e->view.count > 0;
}

struct roster_entry *roster_find(const struct roster *r, const char *id)
{
    LISTED_EACH (r, e)
        if (answers(e) && strcmp(entry_self(e)->id, id) == 0)
            return e;
    return NULL;
}

unsigned roster_count(const struct roster *r, enum presence presence)
{
    unsigned count = 0;
    LISTED_EACH (r, e)
        count += e->presence == presence;
    return count;
}

bool entry_knows(const struct roster_entry *e, const char *id)
{
    return node_list_find(&e->view, id) != NODE_NONE;
}

bool entry_names(const struct roster_entry *e, const struct listed_node *node)
{
    size_t len = strlen(e->host);
    len -= e->host[len - 1] == '.';
    if (strcmp(node->ip, e->host) == 0 || strcmp(node->internal_ip, e->host) == 0)
        return true;
    if (strncasecmp(node->hostname, e->host, len) != 0)
        return false;
    const char *rest = node->hostname + len;
    if (e->member->client.options->connect_only)
        return rest[0] == '\0' || strcmp(rest, ".") == 0;
    return rest[0] == '\0' || rest[0] == '.';
}

bool node_is_marked(struct tool_client *c)
{
    const redisReply *values = client_call(c, REDIS_REPLY_ARRAY, "CONFIG GET " MARK_DIRECTIVE);
    const char *name = reply_text(values, MARK_DIRECTIVE);
    if (strncmp(name, PRUNE_MARK, strlen(PRUNE_MARK)) != 0)
        return false;
    char line[sizeof("\nrun_id:\r") + NODE_ID_SIZE];
    snprintf(line, sizeof(line), "\nrun_id:%s\r", name + strlen(PRUNE_MARK));
    const redisReply *info = client_call(c, REDIS_REPLY_STRING, "INFO server");
    return info && strstr(info->str, line);
}

/* Returns NULL with the client's error set. A lookup that exceeds the timeout continues, so that a
 * later pass gets its answer. */
static const struct name_answer *lookup_await(struct roster_entry *e)
{
    struct tool_client *c = &e->member->client;
    uint64_t until_ms = tool_now_ms() + c->options->timeout_s * UINT64_C(1000);
    if (!e->lookup)
        e->lookup = name_lookup_begin(slice_str(e->host), AF_UNSPEC, c->options->address_count);
    const struct name_answer *answer = NULL;
    while (e->lookup && !(answer = name_lookup_answer(e->lookup)) && tool_now_ms() < until_ms)
        tool_sleep_ms(LOOKUP_POLL_MS);
    if (answer && answer->count > 0)
        return answer;
    const char *cause = e->lookup ? "The resolver has not answered" : "Cannot start a lookup";
    snprintf(c->error, sizeof(c->error), "Cannot resolve %s: %s", c->name,
             answer ? answer->why : cause);
    return NULL;
}

/* Reads the node's report, at the first address of its name that accepts a connection. */
static bool named_member_refresh(struct roster_entry *e)
{
    struct tool_client *c = &e->member->client;
    const struct name_answer *answer = lookup_await(e);
    bool has_report = false;
    e->member->report.len = 0;
    memcpy(c->certificate_name, e->host, NODE_HOST_SIZE);
    for (unsigned i = 0; answer && i < answer->count && (i == 0 || c->unreachable); i++) {
        struct ip_addr ip;
        memcpy(ip.b, answer->addresses[i], sizeof(ip.b));
        ip_addr_format(&ip, c->host);
        has_report = member_refresh(e->member);
    }
    if (e->lookup && name_lookup_answer(e->lookup)) {
        name_lookup_end(e->lookup);
        e->lookup = NULL;
    }
    return has_report;
}

/* Runs on a thread of its own, and touches only its entry. */
static void *entry_query(void *entry)
{
    struct roster_entry *e = entry;
    struct tool_client *c = &e->member->client;
    bool has_report = e->is_name ? named_member_refresh(e) : member_refresh(e->member);
    if (has_report && survey_view(c, &e->view)) {
        e->marked = node_is_marked(c);
        if (!c->reader) /* the connection has failed */
            node_list_free(&e->view);
    }
    client_close(c);
    return NULL;
}

static void entries_query(struct roster *r)
{
    pthread_t threads[QUERIES_MAX];
    for (unsigned next = 0; next < r->count;) {
        unsigned started = 0;
        for (; next < r->count && started < QUERIES_MAX; next++) {
            if (beside_start(&threads[started], entry_query, &r->entries[next]))
                started++;
            else
                (void)entry_query(&r->entries[next]);
        }
        while (started > 0)
            pthread_join(threads[--started], NULL);
    }
}

/* An outdated DNS record may lead to another node, even of another cluster. */
static void identity_check(const struct roster *r, struct roster_entry *e)
{
    struct tool_client *c = &e->member->client;
    const struct roster_entry *first = roster_find(r, entry_self(e)->id);
    bool is_checked = entry_self(e)->hostname[0] || r->options->connect_only;
    if (is_checked && e->is_name && !entry_names(e, entry_self(e)))
        snprintf(c->error, sizeof(c->error), "%s: the node at %s announces another host name",
                 c->name, c->host);
    else if (first != e)
        snprintf(c->error, sizeof(c->error), "%s is the same node as %s", c->name, first->address);
    else
        return;
    node_list_free(&e->view);
}

/* ---- who belongs to the cluster ---- */

static bool is_empty_primary(const struct roster_entry *e)
{
    return entry_self(e)->primary && entry_self(e)->slots == 0 &&
           member_key_count(e->member) == 0 && !member_shows(e->member, "loading", "1");
}

bool entry_lacks_role(const struct roster_entry *e)
{
    return is_empty_primary(e) && !member_shows(e->member, "cluster_my_arbiter", "1");
}

bool roster_has_all_roles(const struct roster *r)
{
    LISTED_EACH (r, e)
        if (e->presence != PRESENCE_MEMBER || entry_lacks_role(e))
            return false;
    return true;
}

static bool is_blank(const struct roster_entry *e)
{
    unsigned known = 0;
    for (unsigned i = 0; i < e->view.count; i++)
        known += !e->view.nodes[i].handshake;
    return known == 1 && is_empty_primary(e);
}

static bool serves(const struct roster_entry *e)
{
    return entry_self(e)->slots > 0 && member_shows(e->member, "cluster_state", "ok");
}

/* A pruned node knows more members than the cluster does, but fewer members know it. It has no
 * slots, unless it was pruned while it was down, so the slots of a forgotten node do not count. */
static unsigned authority_of(const struct roster *r, const struct roster_entry *e)
{
    unsigned known = 0, known_by = 0, base = r->count + 1;
    bool is_forgotten = false;
    LISTED_EACH (r, other) {
        if (!answers(other))
            continue;
        bool knows = entry_knows(e, entry_self(other)->id);
        bool is_known = entry_knows(other, entry_self(e)->id);
        known += knows;
        known_by += is_known;
        is_forgotten |= knows && !is_known && !is_blank(other);
    }
    unsigned rank = entry_self(e)->slots > 0 && !is_forgotten ? base + serves(e) : known_by;
    return rank * base + known;
}

static void reference_choose(struct roster *r)
{
    unsigned best = 0;
    r->reference = NULL;
    LISTED_EACH (r, e) {
        unsigned authority = answers(e) && !is_blank(e) ? authority_of(r, e) : 0;
        if (authority > best) {
            best = authority;
            r->reference = e;
        }
    }
}

static enum presence presence_of(const struct roster *r, const struct roster_entry *e)
{
    if (!answers(e))
        return PRESENCE_SILENT;
    if (!r->reference)
        return PRESENCE_NEW;
    /* The reference may not know a new member yet. */
    LISTED_EACH (r, other)
        if (answers(other) && entry_knows(r->reference, entry_self(other)->id) &&
            entry_knows(other, entry_self(e)->id))
            return PRESENCE_MEMBER;
    bool knows_cluster = false;
    for (unsigned i = 0; i < e->view.count; i++)
        knows_cluster |= entry_knows(r->reference, e->view.nodes[i].id);
    /* A crash may have undone the cluster's half of a handshake. */
    bool is_joining = knows_cluster && entry_lacks_role(e) && entry_self(e)->epoch == 0;
    if (is_blank(e) || is_joining)
        return PRESENCE_NEW;
    return knows_cluster ? PRESENCE_PRUNED : PRESENCE_FOREIGN;
}

static bool is_pruned(const struct roster_entry *e)
{
    return answers(e) && (e->marked || e->presence == PRESENCE_PRUNED);
}

/* A node that this run has seen as a member was pruned later, and so by a newer list. */
bool entry_is_barred(const struct roster *r, const struct roster_entry *e)
{
    return is_pruned(e) && (!r->options->readmit || e->was_member);
}

/* Work that stalls, or that fails and starts again, does not exceed its earlier measures. */
static bool work_advances(struct roster_entry *e)
{
    const struct member *m = e->member;
    bool migrates = member_number(m, "cluster_slot_migrations_active") > 0 &&
                    member_number(m, "cluster_slots_in_doubt") == 0;
    e->migration_passes = migrates ? e->migration_passes + 1 : 0;
    const uint64_t done[WORK_KINDS] = {
        [WORK_RESYNC_BYTES] = member_number(m, "master_sync_read_bytes"),
        [WORK_LOADED_BYTES] = member_number(m, "loading_loaded_bytes"),
        [WORK_MIGRATION_PASSES] = e->migration_passes};
    if (answers(e) && entry_self(e)->slots != e->slots) {
        e->slots = entry_self(e)->slots;
        memset(e->furthest, 0, sizeof(e->furthest));
    }
    bool advances = false;
    for (enum work kind = 0; kind < WORK_KINDS; kind++) {
        if (done[kind] > e->furthest[kind]) {
            e->furthest[kind] = done[kind];
            advances = true;
        }
    }
    return advances;
}

void roster_work_reset(struct roster *r)
{
    LISTED_EACH (r, e)
        memset(e->furthest, 0, sizeof(e->furthest));
}

/* Valkey reports no internal addresses, so only a probe shows that its address is for
 * clients. It may have to time out, so one failure counts for the whole roster. */
static bool may_be_behind_nat(struct roster *r, const struct roster_entry *e)
{
    const struct listed_node *self = entry_self(e);
    const struct tool_client *given = &e->member->client;
    if (r->is_behind_nat || member_has(e->member, "cluster_internal_addresses"))
        return true;
    if (!self->ip[0] || (self->port == given->port && strcmp(self->ip, given->host) == 0))
        return false;
    struct tool_client announced = {.options = given->options, .tls = given->tls};
    client_address_set(&announced, self->ip, self->port);
    memcpy(announced.certificate_name, self->hostname, NODE_HOST_SIZE);
    r->is_behind_nat = !survey_probe(&announced, self->id);
    return r->is_behind_nat;
}

void roster_read(struct roster *r, SSL_CTX *tls, struct text *problems)
{
    LISTED_EACH (r, e) {
        node_list_free(&e->view);
        e->member->client = (struct tool_client){.options = r->options, .tls = tls};
        client_address_set(&e->member->client, e->host, e->port);
    }
    entries_query(r);
    LISTED_EACH (r, e)
        if (answers(e))
            identity_check(r, e);
    reference_choose(r);
    r->work_advances = false;
    LISTED_EACH (r, e) {
        const struct tool_client *c = &e->member->client;
        e->presence = presence_of(r, e);
        e->member->self = answers(e) && may_be_behind_nat(r, e) ? entry_self(e) : NULL;
        r->work_advances |= work_advances(e);
        if (e->presence == PRESENCE_SILENT)
            text_printf(problems, "%s.\n", c->error);
        else if (entry_is_barred(r, e))
            text_printf(problems,
                        "%s was pruned, or is being pruned. Omit it, or take it back with "
                        "--readmit.\n",
                        c->name);
        else if (e->presence == PRESENCE_PRUNED && member_awaits_replicas(e->member))
            text_printf(problems,
                        "%s was pruned, and has lost the data of its former slots. Restart it "
                        "with an empty dir.\n",
                        c->name);
        else if (e->presence == PRESENCE_FOREIGN && !roster_needs_creation(r))
            text_printf(problems, "%s is in another cluster than %s, or has data of its own.\n",
                        c->name, r->reference->address);
        bool is_member = e->presence == PRESENCE_MEMBER && serves(r->reference);
        e->was_member |= (is_member || e->presence == PRESENCE_NEW) && !e->marked;
    }
}

/* Keys, or the ID of a node that is gone, are the remains of a cluster. */
bool roster_needs_creation(const struct roster *r)
{
    LISTED_EACH (r, e) {
        if (!answers(e) || member_key_count(e->member) > 0 ||
            member_number(e->member, "cluster_slots_assigned") == SLOTS ||
            member_shows(e->member, "loading", "1"))
            return false;
        for (unsigned i = 0; i < e->view.count; i++)
            if (!e->view.nodes[i].handshake && !roster_find(r, e->view.nodes[i].id))
                return false;
    }
    return true;
}

/* ---- reconnecting ---- */

bool member_has_replicate_options(const struct member *m)
{
    return member_has(m, "slotwire_version");
}

bool member_order(struct member *m, const char *format, ...)
{
    char command[COMMAND_SIZE];
    va_list args;
    va_start(args, format);
    vsnprintf(command, sizeof(command), format, args);
    va_end(args);
    bool done = client_call(&m->client, REDIS_REPLY_STATUS, command) != NULL;
    client_close(&m->client);
    return done;
}

bool member_may_run(struct member *m, const char *command)
{
    return client_may_run(&m->client, command) || TOOL_FAIL("%s", m->client.error);
}

bool entry_meet(struct roster_entry *from, const struct roster_entry *to)
{
    return member_order(from->member, "CLUSTER MEET %s %u %u", to->member->client.host, to->port,
                        entry_self(to)->bus_port) ||
           TOOL_FAIL("%s", from->member->client.error);
}

/* Makes the node forget those that the reference does not know: all, or those that gossip would not
 * bring into the reference's view. */
static void strangers_forget(const struct roster *r, struct roster_entry *e, bool all)
{
    for (unsigned i = 0; i < e->view.count; i++) {
        const struct listed_node *node = &e->view.nodes[i];
        bool has_failed = node->failing && !node->suspected && node->slots == 0;
        bool goes = all || !node->ip[0] || (r->options->prune && has_failed);
        if (goes && !node->handshake && !entry_knows(r->reference, node->id) &&
            !roster_find(r, node->id))
            (void)member_order(e->member, "CLUSTER FORGET %s", node->id);
    }
}

void roster_tidy(struct roster *r)
{
    if (roster_count(r, PRESENCE_MEMBER) == r->count && serves(r->reference))
        LISTED_EACH (r, e)
            strangers_forget(r, e, false);
}

static void entry_readmit(const struct roster *r, struct roster_entry *e)
{
    /* The space at the end gives the directive an empty value. */
    if (e->marked && !member_order(e->member, "CONFIG SET " MARK_DIRECTIVE " "))
        tool_error("%s", e->member->client.error);
    if (e->presence != PRESENCE_PRUNED)
        return;
    strangers_forget(r, e, true); /* its gossip would bring them back */
    (void)entry_meet(r->reference, e);
}

static bool readmission_is_permitted(const struct roster *r, struct roster_entry *e)
{
    if (e->marked && !member_may_run(e->member, "CONFIG SET " MARK_DIRECTIVE " name"))
        return false;
    return e->presence != PRESENCE_PRUNED || member_may_run(r->reference->member, MEET_SAMPLE);
}

/* Unlike serves(), this also holds for a reference without slots. */
static bool cluster_is_up(const struct roster *r)
{
    return r->reference && member_shows(r->reference->member, "cluster_state", "ok");
}

/* Of two nodes that do not know each other, either may be the one that was pruned. */
static bool remembers_member(const struct roster *r, const struct roster_entry *e)
{
    LISTED_EACH (r, other)
        if (other->presence == PRESENCE_MEMBER && entry_knows(e, entry_self(other)->id))
            return true;
    return false;
}

bool roster_readmit(struct roster *r, bool dry_run)
{
    bool any = false;
    LISTED_EACH (r, e) {
        if (!is_pruned(e) || entry_is_barred(r, e))
            continue;
        any = true;
        if (!cluster_is_up(r) || !remembers_member(r, e))
            continue;
        tool_print("Readmit %s.", e->member->client.name);
        if (dry_run)
            r->lacks_permission |= !readmission_is_permitted(r, e);
        else
            entry_readmit(r, e);
    }
    return any;
}

/* MEET also introduces strangers, so a node that the cluster has forgotten must not get or send
 * one. Gossip introduces members to each other, but not for a minute after one was forgotten. */
static bool needs_meeting(const struct roster *r, const struct roster_entry *from,
                          const struct roster_entry *to)
{
    if (from == to || !answers(from) || !answers(to))
        return false;
    unsigned seen = node_list_find(&from->view, entry_self(to)->id);
    if (seen != NODE_NONE) {
        const struct listed_node *peer = &from->view.nodes[seen];
        return (!peer->connected || peer->failing) && entry_knows(to, entry_self(from)->id);
    }
    bool may_introduce = r->options->readmit
                             ? cluster_is_up(r)
                             : r->reference && serves(r->reference) && !r->options->connect_only;
    return from->presence == PRESENCE_MEMBER && to->presence == PRESENCE_MEMBER && !from->marked &&
           !to->marked && may_introduce;
}

bool roster_reconnect(struct roster *r, bool dry_run)
{
    bool any = false;
    LISTED_EACH (r, from) {
        unsigned peers = 0;
        bool reachable = !dry_run;
        LISTED_EACH (r, to) {
            if (!needs_meeting(r, from, to))
                continue;
            peers++;
            reachable = reachable && entry_meet(from, to);
        }
        if (peers > 0)
            tool_print("Connect %s to %u node%s.", from->member->client.name, peers,
                       peers == 1 ? "" : "s");
        if (peers > 0 && dry_run)
            r->lacks_permission |= !member_may_run(from->member, MEET_SAMPLE);
        any |= peers > 0;
    }
    return any;
}
