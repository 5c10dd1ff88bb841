#include "tool_site.h"
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include "tool_cutover.h"

#define POLL_MS 50
#define REVERSE_LINK_MS 3000
#define PEERS_MAX 16
#define PEERS_SIZE 1024
#define TIME_SIZE 64

/* A cluster, and the member that the tool currently talks to. */
struct site {
    struct survey *survey;
    unsigned at;
    const char *until_role; /* a command is not repeated in this role; may be NULL */
};

/* The cluster at the addresses that a standby has for its source. */
struct source {
    struct site site;
    struct survey survey;
    struct tool_options options;
    char names[PEERS_MAX][CLIENT_NAME_SIZE], *addresses[PEERS_MAX];
};

static struct member *contact(const struct site *s)
{
    return &s->survey->members[s->at];
}

static bool has_role(const struct site *s, const char *role)
{
    return member_shows(contact(s), "site_role", role);
}

static bool is_server(const struct listed_node *n)
{
    return !n->arbiter && !n->failing && !n->handshake && (n->slots > 0 || !n->primary);
}

static void contact_next(struct site *s)
{
    const struct node_list *list = &s->survey->list;
    for (unsigned i = 0; i < list->count; i++) {
        s->at = (s->at + 1) % list->count;
        if (is_server(&list->nodes[s->at]))
            return;
    }
}

/* Reads the INFO of any member. Returns false with the contact's error set. */
static bool site_refresh(struct site *s)
{
    for (unsigned left = s->survey->list.count; !member_refresh(contact(s)); contact_next(s))
        if (--left == 0)
            return false;
    return true;
}

static bool site_open(struct site *s, struct survey *survey)
{
    if (!survey_list(survey))
        return false;
    *s = (struct site){.survey = survey, .at = survey->list.myself};
    if (!is_server(&survey->list.nodes[s->at]))
        contact_next(s);
    return site_refresh(s) || TOOL_FAIL("%s", contact(s)->client.error);
}

static bool source_locate(struct source *source, const struct site *standby)
{
    char peers[PEERS_SIZE], host[NODE_HOST_SIZE];
    unsigned port, count = 0;
    snprintf(peers, sizeof(peers), "%s", member_field(contact(standby), "site_peers"));
    for (char *rest = peers; rest && count < PEERS_MAX; count++) {
        if (!node_address_parse(strsep(&rest, ","), host, &port))
            return TOOL_FAIL("%s reports no address of its source", contact(standby)->client.name);
        source->addresses[count] = source->names[count];
        snprintf(source->names[count], CLIENT_NAME_SIZE, "[%s]:%u", host, port);
    }
    source->options = *standby->survey->options;
    source->options.addresses = source->addresses;
    source->options.address_count = count;
    source->survey.options = &source->options;
    source->survey.tls = standby->survey->tls;
    return true;
}

static bool source_open(struct source *source, const struct site *standby)
{
    return source_locate(source, standby) && site_open(&source->site, &source->survey);
}

static uint64_t deadline_ms(const struct site *s)
{
    return tool_now_ms() + s->survey->options->wait_s * UINT64_C(1000);
}

/* Repeats a command until a member accepts or rejects it. Returns NULL with the contact's error. */
static const redisReply *site_order(struct site *s, int type, const char *command)
{
    for (uint64_t until_ms = deadline_ms(s), tries = 0;; tries++) {
        struct tool_client *c = &contact(s)->client;
        const redisReply *reply = client_call(c, type, command);
        if (reply || (c->refused && !strstr(c->error, ": TRYAGAIN")) || tool_now_ms() >= until_ms)
            return reply;
        if (tries == 0)
            tool_print("%s. Retrying.", c->error);
        contact_next(s);
        tool_sleep_ms(4 * POLL_MS);
        if (s->until_role && site_refresh(s) && has_role(s, s->until_role))
            return NULL;
    }
}

static enum tool_outcome order_failed(const struct site *s)
{
    tool_error("%s", contact(s)->client.error);
    return TOOL_FAILED;
}

/* Sends a command that names up to `most` members of another site. */
static bool order_about(struct site *s, const char *verb, struct site about, unsigned most)
{
    struct text command = {0};
    text_printf(&command, "CLUSTER SITE %s", verb);
    for (unsigned i = 0; i < most; i++, contact_next(&about)) {
        const struct listed_node *n = &about.survey->list.nodes[about.at];
        text_printf(&command, " %s %u", n->ip[0] ? n->ip : contact(&about)->client.host, n->port);
    }
    bool ok = site_order(s, REDIS_REPLY_STATUS, command.data) != NULL;
    free(command.data);
    return ok;
}

/* Returns true once the site has settled in this role, or as a standby above that generation. */
static bool site_await(struct site *s, const char *role, uint64_t generation)
{
    for (uint64_t until_ms = deadline_ms(s);; tool_sleep_ms(POLL_MS)) {
        bool settled = site_refresh(s) && member_shows(contact(s), "site_settled", "1");
        if (settled &&
            (has_role(s, role) ||
             (has_role(s, "standby") && member_number(contact(s), "site_generation") > generation)))
            return true;
        if (tool_now_ms() >= until_ms)
            return false;
        if (!settled)
            contact_next(s);
    }
}

static bool await_current(struct site *s, uint64_t until_ms)
{
    while (site_refresh(s) && !member_shows(contact(s), "site_current", "1") &&
           tool_now_ms() < until_ms)
        tool_sleep_ms(POLL_MS);
    return member_shows(contact(s), "site_current", "1");
}

static const char *time_text(char text[TIME_SIZE], uint64_t unix_ms)
{
    time_t seconds = (time_t)(unix_ms / 1000);
    struct tm parts;
    if (unix_ms == 0 || !gmtime_r(&seconds, &parts))
        return "an unknown time";
    size_t len = strftime(text, TIME_SIZE, "%Y-%m-%d %H:%M:%S", &parts);
    snprintf(text + len, TIME_SIZE - len, ".%03u UTC", (unsigned)(unix_ms % 1000));
    return text;
}

static bool may_proceed(const struct site *s, const char *question, enum tool_outcome *outcome)
{
    const struct tool_options *o = s->survey->options;
    *outcome = o->dry_run ? TOOL_DONE : tool_consent(o->yes, question, "proceed");
    return *outcome == TOOL_DONE && !o->dry_run;
}

/* ---- site-status ---- */

/* Returns true if the primary has no problem. */
static bool primary_print(struct member *m, unsigned slots)
{
    char time[TIME_SIZE];
    if (!member_refresh(m)) {
        tool_print("  %s", m->client.error);
        return false;
    }
    bool copies = member_has(m, "site_link_up"), up = member_shows(m, "site_link_up", "1");
    if (!copies)
        tool_print("  %s: outgoing feeds: %s", m->client.name,
                   member_field(m, "site_outgoing_feeds"));
    else if (member_number(m, "site_slots_missing") > 0)
        tool_print("  %s: link %s, %s of %u slots without a complete copy", m->client.name,
                   up ? "up" : "down", member_field(m, "site_slots_missing"), slots);
    else if (member_number(m, "site_data_time_ms") > 0)
        tool_print("  %s: link %s, lag %.3f s, data up to %s", m->client.name, up ? "up" : "down",
                   (double)member_number(m, "site_lag_ms") / 1000,
                   time_text(time, member_number(m, "site_data_time_ms")));
    if (member_has(m, "site_error"))
        tool_print("  %s reports: %s", m->client.name, member_field(m, "site_error"));
    if (member_shows(m, "site_backlog_too_small", "1"))
        tool_print("  Warning: the source's repl-backlog-size is too small; see the log of %s",
                   m->client.name);
    return copies ? up && !member_has(m, "site_error")
                  : member_number(m, "site_outgoing_feeds") > 0;
}

static enum tool_outcome status_print(struct site *s)
{
    const struct member *m = contact(s);
    bool active = has_role(s, "active"), promotable = member_shows(m, "site_promotable", "1");
    bool fenced = has_role(s, "fenced");
    bool healthy = active || (has_role(s, "standby") && promotable);
    tool_print("Role: %s, generation %s", member_field(m, "site_role"),
               member_field(m, "site_generation"));
    if (member_has(m, "site_awaited_node"))
        tool_print("Node %s has not confirmed the role.", member_field(m, "site_awaited_node"));
    for (unsigned i = 0; i < s->survey->list.count; i++)
        if (s->survey->list.nodes[i].slots > 0)
            healthy &= primary_print(&s->survey->members[i], s->survey->list.nodes[i].slots);
    if (!active)
        tool_print("This site %s.", promotable ? "can be promoted"
                                    : fenced ? "has been replaced; make it a standby with 'follow'"
                                             : "has no complete copy");
    return healthy ? TOOL_DONE : TOOL_AT_RISK;
}

/* ---- the commands that change a role ---- */

static enum tool_outcome follow(struct site *standby, struct source *source)
{
    const struct tool_options *o = standby->survey->options;
    char host[NODE_HOST_SIZE], command[NODE_HOST_SIZE + 64];
    enum tool_outcome outcome;
    unsigned port;
    if (!tool_address_parse(o->source, host, &port))
        return TOOL_MISUSED;
    tool_print("The cluster of %s will follow %s, and refuse writes.",
               contact(standby)->client.name, o->source);
    if (o->replace)
        tool_print("All of its keys that the source does not have will be deleted.");
    if ((o->replace || o->dry_run) && !may_proceed(standby, "Overwrite its keys?", &outcome))
        return outcome;
    bool diverged = has_role(standby, "fenced") || has_role(standby, "halted");
    snprintf(command, sizeof(command), "CLUSTER SITE FOLLOW %s %u%s", host, port,
             o->replace ? " REPLACE" : "");
    if (!site_order(standby, REDIS_REPLY_STATUS, command) || !site_refresh(standby))
        return order_failed(standby);
    if (!o->replace && (diverged || has_role(standby, "saving")))
        tool_print(
            "Writes that the source lacks are discarded. Each primary first saves its keys as "
            "diverged-*.rdb in its dir.");
    if (member_shows(contact(standby), "site_source_kind", "slotwire")) {
        bool open = source_open(source, standby);
        if (!open || !order_about(&source->site, "WATCH", *standby, 1))
            tool_print("Warning: the source cannot switch to this standby or notice its promotion "
                       "until this command succeeds there. %s",
                       open ? contact(&source->site)->client.error : "");
    }
    if (await_current(standby, deadline_ms(standby))) {
        tool_print("The standby is current.");
        return TOOL_DONE;
    }
    (void)status_print(standby);
    tool_print("The standby is not current yet. Watch it with 'slotwire cluster site-status'.");
    return o->wait_s == 0 ? TOOL_DONE : TOOL_AT_RISK;
}

static enum tool_outcome switchover_abort(struct site *standby, struct source *source)
{
    if (!site_order(standby, REDIS_REPLY_STATUS, "CLUSTER SITE ABORT") || !site_refresh(standby)) {
        tool_error("%s. A demoted site stays read-only until the standby aborts or takes over",
                   contact(standby)->client.error);
        return TOOL_FAILED;
    }
    if ((source->site.survey || source_open(source, standby)) &&
        site_await(&source->site, "active", UINT64_MAX)) {
        tool_print("The switchover is aborted, and the old site is active.");
        return TOOL_DONE;
    }
    tool_error("The standby has aborted. The old site resumes when it can reach the standby");
    return TOOL_FAILED;
}

static enum tool_outcome switchover_from_redis(struct site *standby, struct source *source)
{
    const struct tool_options *o = standby->survey->options;
    if (!source_locate(source, standby))
        return TOOL_FAILED;
    enum tool_outcome outcome = tool_cutover(standby->survey, &source->options);
    if (outcome != TOOL_DONE || o->abort || o->dry_run)
        return outcome;
    standby->at = standby->survey->list.owners[0];
    if (!site_order(standby, REDIS_REPLY_INTEGER, "CLUSTER SITE PROMOTE FORCE")) {
        tool_print("The source stays fenced. Run the command again, or add --abort.");
        return order_failed(standby);
    }
    bool settled = site_await(standby, "active", UINT64_MAX);
    tool_print("The switchover is complete%s.", settled ? "" : ", but not every node confirms it");
    return settled ? TOOL_DONE : TOOL_AT_RISK;
}

/* Returns true if the switchover has started, which an attempt without a reply may have done. */
static bool demote(struct site *source, struct site *standby)
{
    char error[CLIENT_ERROR_SIZE];
    source->until_role = "demoted";
    if (order_about(source, "DEMOTE", *standby, 3))
        return true;
    memcpy(error, contact(source)->client.error, sizeof(error));
    bool demoted = site_refresh(source) && has_role(source, "demoted");
    bool known = site_refresh(standby);
    const char *id = member_field(contact(standby), "site_id");
    if (has_role(standby, "active") ||
        (demoted && member_shows(contact(source), "site_source_id", id)))
        return true;
    if (demoted && !known)
        return TOOL_FAIL(
            "The old site is demoted, and the standby is unreachable. If it is lost, run "
            "'promote --force' at the old site");
    return TOOL_FAIL("%s", demoted ? "A switchover to another standby is in progress" : error);
}

static bool site_has_node(const struct site *s, const char *host, unsigned port)
{
    const struct node_list *list = &s->survey->list;
    for (unsigned i = 0; i < list->count; i++)
        if (list->nodes[i].port == port && (strcmp(list->nodes[i].ip, host) == 0 ||
                                            strcmp(s->survey->members[i].client.host, host) == 0))
            return true;
    return false;
}

/* A demotion replaces the addresses that a site polls with those of its successor. The active site
 * needs the others again to notice a forced promotion at a third site. */
static void others_watch(struct site *active, const struct site *successor, char *peers)
{
    char host[NODE_HOST_SIZE], command[NODE_HOST_SIZE + 64];
    unsigned port;
    while (peers && node_address_parse(strsep(&peers, ","), host, &port)) {
        if (site_has_node(successor, host, port))
            continue;
        snprintf(command, sizeof(command), "CLUSTER SITE WATCH %s %u", host, port);
        if (!client_call(&contact(active)->client, REDIS_REPLY_STATUS, command))
            tool_print("Warning: %s. If %s:%u belongs to another standby, repeat 'follow' for it.",
                       contact(active)->client.error, host, port);
    }
}

static enum tool_outcome switchover(struct site *standby, struct source *source)
{
    char watched[PEERS_SIZE];
    enum tool_outcome outcome;
    if (strstr(member_field(contact(standby), "site_source_kind"), "redis"))
        return switchover_from_redis(standby, source);
    if (standby->survey->options->abort)
        return standby->survey->options->dry_run ? TOOL_DONE : switchover_abort(standby, source);
    if (has_role(standby, "active")) {
        tool_print("This site is already active.");
        return TOOL_DONE;
    }
    uint64_t generation = member_number(contact(standby), "site_generation");
    if (has_role(standby, "fenced")) {
        tool_error("Another site has replaced this one. Run 'slotwire cluster follow' first");
        return TOOL_FAILED;
    }
    if (!source_open(source, standby)) {
        tool_error("A switchover needs the active site. If that is lost, use 'promote --force'");
        return TOOL_FAILED;
    }
    tool_print("The cluster of %s will become active, and that of %s its standby.",
               contact(standby)->client.name, contact(&source->site)->client.name);
    if (!may_proceed(standby, "Switch over?", &outcome))
        return outcome;
    snprintf(watched, sizeof(watched), "%s", member_field(contact(&source->site), "site_peers"));
    if (!demote(&source->site, standby))
        return TOOL_FAILED;
    if (site_refresh(&source->site) && has_role(&source->site, "demoted"))
        generation = member_number(contact(&source->site), "site_generation") - 1;
    if (!site_await(standby, "active", generation) && !has_role(standby, "active")) {
        tool_error("The standby has not taken over in time; aborting");
        if (switchover_abort(standby, source) == TOOL_DONE)
            others_watch(&source->site, standby, watched);
        return TOOL_FAILED;
    }
    if (!has_role(standby, "active")) {
        tool_error("The switchover has been aborted");
        return TOOL_FAILED;
    }
    bool reversed = site_await(&source->site, "standby", UINT64_MAX);
    if (reversed)
        (void)await_current(&source->site, tool_now_ms() + REVERSE_LINK_MS);
    tool_print("The switchover is complete%s.",
               reversed ? "" : ", but the old site does not follow yet");
    others_watch(standby, standby, watched);
    return reversed ? TOOL_DONE : TOOL_AT_RISK;
}

static enum tool_outcome promote(struct site *s)
{
    char time[TIME_SIZE];
    enum tool_outcome outcome;
    (void)status_print(s);
    if (!may_proceed(s, "Make this site writable with that data?", &outcome))
        return outcome;
    bool lossy = s->survey->options->accept_loss;
    char command[64];
    snprintf(command, sizeof(command), "CLUSTER SITE %s%s",
             s->survey->options->detach ? "DETACH" : "PROMOTE FORCE", lossy ? " ACCEPT-LOSS" : "");
    const redisReply *reply = site_order(s, REDIS_REPLY_INTEGER, command);
    if (!reply)
        return order_failed(s);
    tool_print("This site is active.");
    if (reply->integer > 0)
        tool_print("%s all writes up to %s.", lossy ? "Its complete slots have" : "It has",
                   time_text(time, (uint64_t)reply->integer));
    return TOOL_DONE;
}

enum tool_outcome tool_site(struct survey *s)
{
    enum tool_command command = s->options->command;
    struct site site;
    if (!site_open(&site, s))
        return TOOL_FAILED;
    if (!member_has(contact(&site), "slotwire_version")) {
        tool_error("%s is not a slotwire node. Give the address of the standby",
                   contact(&site)->client.name);
        return TOOL_FAILED;
    }
    if (command != COMMAND_FOLLOW && !member_has(contact(&site), "site_role")) {
        tool_error("This cluster neither is nor has a standby; see 'slotwire cluster follow'");
        return TOOL_FAILED;
    }
    if ((command == COMMAND_SWITCHOVER || command == COMMAND_PROMOTE) &&
        has_role(&site, "active") && member_number(contact(&site), "site_generation") == 1) {
        tool_error("This cluster has never been a standby. Name a node of the standby");
        return TOOL_FAILED;
    }
    if (command == COMMAND_SITE_STATUS || command == COMMAND_PROMOTE)
        return command == COMMAND_PROMOTE ? promote(&site) : status_print(&site);
    struct source *source = calloc(1, sizeof(*source));
    if (!source) {
        tool_error("Out of memory");
        return TOOL_FAILED;
    }
    enum tool_outcome outcome = (command == COMMAND_FOLLOW ? follow : switchover)(&site, source);
    survey_free(&source->survey);
    free(source);
    return outcome;
}
