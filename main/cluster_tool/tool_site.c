#include "tool_site.h"
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include "site_verify.h"
#include "standby_search.h"
#include "tool_switchover.h"

#define TIME_SIZE 64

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
    uint64_t stale = member_number(m, "site_slots_reconciling");
    if (up && stale > 0)
        tool_print("  %s: %" PRIu64 " slots do not follow yet", m->client.name, stale);
    if (member_has(m, "site_error"))
        tool_print("  %s reports: %s", m->client.name, member_field(m, "site_error"));
    if (member_shows(m, "site_backlog_too_small", "1"))
        tool_print("  Warning: the source's repl-backlog-size is too small; see the log of %s",
                   m->client.name);
    if (member_has(m, "site_node_error"))
        tool_print("  %s reports: %s", m->client.name, member_field(m, "site_node_error"));
    if (member_shows(m, "site_unfenced", "1")) {
        tool_print("  %s reports: %s", m->client.name,
                   copies ? "the source does not poll this site, so a promotion would not fence "
                            "it. Repeat 'follow'"
                          : "the old site still accepts writes. Repeat 'promote --force'");
        return false;
    }
    return copies ? up && stale == 0 && !member_has(m, "site_error")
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

/* Another command on the node, an earlier version or a user without the command is no finding. */
static bool could_take_over(struct site *s)
{
    struct tool_client *c = &contact(s)->client;
    if (client_call(c, REDIS_REPLY_STATUS, "CLUSTER SITE CHECK") ||
        (c->refused &&
         (!strstr(c->error, ": TRYAGAIN") || strstr(c->error, "Another CLUSTER SITE"))))
        return true;
    tool_print("A switchover would be refused. %s", c->error);
    return false;
}

static bool site_is_healthy(struct site *s)
{
    char role[32];
    snprintf(role, sizeof(role), "%s", member_field(contact(s), "site_role"));
    bool healthy = status_print(s) == TOOL_DONE;
    healthy &= site_verify_role(s, role, 0);
    for (unsigned i = 0; i < s->survey->list.count; i++) {
        const struct member *m = &s->survey->members[i];
        if (member_number(m, "site_saved_copies") > 0)
            tool_print("Warning: %s has saved data that its source may lack, last as %s (%s files "
                       "in all). Delete them when you no longer need them.",
                       m->client.name, member_field(m, "site_saved_copy_last"),
                       member_field(m, "site_saved_copies"));
    }
    return healthy;
}

static enum tool_outcome status(struct site *s)
{
    bool healthy = site_is_healthy(s);
    if (has_role(s, "standby"))
        healthy &= could_take_over(s);
    if (has_role(s, "active") && !member_has(contact(s), "site_peers")) {
        tool_print("This site %s.", member_shows(contact(s), "site_detached", "1")
                                        ? "is a detached copy"
                                        : "polls no standby, and would not notice a promotion");
        healthy = false;
    } else if (has_role(s, "active")) {
        /* A primary's count of feeds does not show which slots or standbys lack one. */
        tool_print("Its standbys:");
        healthy &= standbys_check(s, site_is_healthy);
    }
    return healthy ? TOOL_DONE : TOOL_AT_RISK;
}

/* ---- follow ---- */

/* Makes the source poll the standby, or in a dry run tests that. `source` is NULL if the tool
 * cannot reach it. */
static bool watch(struct site *source, const struct site *standby)
{
    struct text words = {0};
    text_printf(&words, "WATCH");
    site_addresses_print(&words, *standby, 1);
    bool ok = source && (standby->survey->options->dry_run
                             ? site_check(source, words.data)
                             : site_order(source, REDIS_REPLY_STATUS, words.data) != NULL);
    free(words.data);
    if (!ok)
        tool_print("Warning: the source is not fenced by a promotion of this standby until this "
                   "command succeeds there. %s%s",
                   source ? contact(source)->client.error : "The tool cannot reach it",
                   standby->survey->tls ? "."
                                        : ". With site-tls, add --tls and use the TLS ports.");
    return ok;
}

static enum tool_outcome follow_check(struct site *standby, struct source *source,
                                      const char *words)
{
    if (!site_check(standby, words))
        return site_order_failed(standby);
    if (strcmp(contact(standby)->client.reply->str, "slotwire") != 0)
        return TOOL_DONE;
    bool reached = source_open_at(source, standby->survey, standby->survey->options->source);
    return watch(reached ? &source->site : NULL, standby) ? TOOL_DONE : TOOL_AT_RISK;
}

/* The standby learns with its next poll that the source polls it. Returns false if it does not. */
static bool watch_await(struct site *standby)
{
    uint64_t until_ms = site_soon_ms(standby);
    bool known = true;
    for (unsigned i = 0; i < standby->survey->list.count; i++) {
        struct member *m = &standby->survey->members[i];
        while (member_shows(m, "site_unfenced", "1") && tool_now_ms() < until_ms &&
               member_refresh(m))
            tool_sleep_ms(POLL_MS);
        known &= !member_shows(m, "site_unfenced", "1");
    }
    return known;
}

static enum tool_outcome follow(struct site *standby, struct source *source)
{
    const struct tool_options *o = standby->survey->options;
    char host[NODE_HOST_SIZE], words[NODE_HOST_SIZE + 64];
    enum tool_outcome outcome;
    unsigned port;
    if (!tool_address_parse(o->source, host, &port))
        return TOOL_MISUSED;
    tool_print("The cluster of %s will follow %s, and refuse writes.",
               contact(standby)->client.name, o->source);
    if (o->replace)
        tool_print("All of its keys that the source does not have will be deleted.");
    snprintf(words, sizeof(words), "FOLLOW %s %u%s", host, port, o->replace ? " REPLACE" : "");
    if (o->dry_run)
        return follow_check(standby, source, words);
    if (o->replace && !site_may_proceed(standby, "Overwrite its keys?", &outcome))
        return outcome;
    bool diverged = has_role(standby, "fenced") || has_role(standby, "halted");
    if (!site_order(standby, REDIS_REPLY_STATUS, words))
        return site_order_failed(standby);
    if (!site_refresh(standby)) {
        tool_error("%s. The cluster has become a standby; repeat the command to complete the setup",
                   contact(standby)->client.error);
        return TOOL_FAILED;
    }
    if (!o->replace && (diverged || has_role(standby, "saving")))
        tool_print(
            "Writes that the source lacks are discarded. Each primary first saves its keys as "
            "diverged-*.rdb in its dir.");
    bool watched = !member_shows(contact(standby), "site_source_kind", "slotwire") ||
                   watch(source_open(source, standby) ? &source->site : NULL, standby);
    if (site_await_current(standby, site_deadline_ms(standby)) &&
        site_verify_role(standby, "standby", site_soon_ms(standby))) {
        watched = watched && (o->wait_s == 0 || watch_await(standby));
        tool_print("The standby is current%s.",
                   watched ? "" : ", but may not be able to fence its source");
        return watched ? TOOL_DONE : TOOL_AT_RISK;
    }
    (void)status_print(standby);
    tool_print("The standby is not current yet. Watch it with 'slotwire cluster site-status'.");
    return o->wait_s == 0 && watched ? TOOL_DONE : TOOL_AT_RISK;
}

/* ---- promote ---- */

/* The nodes cannot refuse this, because a switchover from Redis ends with the same command. */
static bool redis_source_allows(const struct site *s)
{
    bool linked = true;
    for (unsigned i = 0; i < s->survey->list.count; i++) {
        const struct member *m = &s->survey->members[i];
        if (s->survey->list.nodes[i].slots > 0)
            linked &= member_shows(m, "site_link_up", "1") && !member_has(m, "site_error");
    }
    if (linked && !s->survey->options->accept_loss)
        return TOOL_FAIL("The source is running, and a promotion cannot fence Redis or Valkey. Use "
                         "a switchover, or --detach for an independent copy");
    tool_print("Warning: a Redis or Valkey source cannot be fenced, and accepts writes whenever it "
               "runs. Keep it shut down.");
    return true;
}

static enum tool_outcome promote(struct site *s)
{
    const struct tool_options *o = s->survey->options;
    char time[TIME_SIZE], words[64];
    enum tool_outcome outcome;
    bool from_redis = strstr(member_field(contact(s), "site_source_kind"), "redis") != NULL;
    (void)status_print(s);
    if (from_redis && !o->detach && !redis_source_allows(s))
        return TOOL_FAILED;
    snprintf(words, sizeof(words), "%s%s", o->detach ? "DETACH" : "PROMOTE FORCE",
             o->accept_loss ? " ACCEPT-LOSS" : "");
    if (o->dry_run) {
        if (!site_check(s, words))
            return site_order_failed(s);
        return site_verify_takeover(s, NULL) ? TOOL_DONE : TOOL_AT_RISK;
    }
    (void)site_verify_memory(s->survey, NULL); /* a partial copy may be better than no service */
    if (!site_may_proceed(s, "Make this site writable with that data?", &outcome))
        return outcome;
    const redisReply *reply = site_order(s, REDIS_REPLY_INTEGER, words);
    if (!reply)
        return site_order_failed(s);
    tool_print("This site is active.");
    if (reply->integer > 0)
        tool_print("%s all writes up to %s.", o->accept_loss ? "Its complete slots have" : "It has",
                   time_text(time, (uint64_t)reply->integer));
    bool sole = site_refresh(s) && site_verify_sole_writer(s);
    return site_verify_role(s, "active", site_soon_ms(s)) && sole ? TOOL_DONE : TOOL_AT_RISK;
}

/* Returns why a switchover or promotion of an active site is no repetition of an earlier one, or
 * NULL. */
static const char *repetition_obstacle(const struct member *m, bool detaches)
{
    bool detached = member_shows(m, "site_detached", "1");
    if (member_number(m, "site_generation") == 1)
        return "This cluster has never been a standby. Name a node of the standby";
    if (detaches && (!detached || member_number(m, "site_outgoing_feeds") > 0))
        return "This is the active site, not a copy. Name a node of the standby";
    if (!detaches && detached)
        return "This site is a detached copy, and its former source may be active too. Make it a "
               "standby again with 'follow --replace'";
    return NULL;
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
    const char *obstacle = repetition_obstacle(contact(&site), s->options->detach);
    if ((command == COMMAND_SWITCHOVER || command == COMMAND_PROMOTE) &&
        has_role(&site, "active") && obstacle) {
        tool_error("%s", obstacle);
        return TOOL_FAILED;
    }
    if (command == COMMAND_SITE_STATUS || command == COMMAND_PROMOTE)
        return command == COMMAND_PROMOTE ? promote(&site) : status(&site);
    struct source *source = calloc(1, sizeof(*source));
    if (!source) {
        tool_error("Out of memory");
        return TOOL_FAILED;
    }
    enum tool_outcome outcome =
        (command == COMMAND_FOLLOW ? follow : tool_switchover)(&site, source);
    survey_free(&source->survey);
    free(source);
    return outcome;
}
