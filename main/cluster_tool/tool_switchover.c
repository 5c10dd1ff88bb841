#include "tool_switchover.h"
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include "site_verify.h"
#include "standby_search.h"
#include "tool_cutover.h"

static enum tool_outcome not_started(void)
{
    tool_error("The switchover has not started");
    return TOOL_FAILED;
}

static enum tool_outcome switchover_abort(struct site *standby, struct source *source)
{
    if (!site_order(standby, REDIS_REPLY_STATUS, "ABORT")) {
        (void)site_order_failed(standby);
        if (!site_refresh(standby) || !has_role(standby, "active"))
            tool_error("A switchover that has started may still complete. A demoted site stays "
                       "read-only until the standby aborts or takes over. If the standby is lost, "
                       "run 'promote --force' at the old site");
        return TOOL_FAILED;
    }
    if ((source->site.survey || (site_refresh(standby) && source_open(source, standby))) &&
        site_await(&source->site, "active", UINT64_MAX) &&
        site_verify_role(&source->site, "active", site_soon_ms(standby))) {
        tool_print("The switchover is aborted, and the old site is active.");
        return TOOL_DONE;
    }
    tool_error("The standby has aborted. The old site resumes when it can reach the standby and "
               "save its role");
    return TOOL_FAILED;
}

static enum tool_outcome abort_check(struct site *standby, struct source *source)
{
    if (!site_check(standby, "ABORT"))
        return site_order_failed(standby);
    return site_refresh(standby) && source_open(source, standby) ? TOOL_DONE : TOOL_FAILED;
}

static enum tool_outcome from_redis(struct site *standby, struct source *source)
{
    const struct tool_options *o = standby->survey->options;
    if (!source_locate(source, standby))
        return TOOL_FAILED;
    if (!o->abort && !site_verify_takeover(standby, NULL)) {
        tool_error(
            "This run has not fenced the source. --abort removes the fence of an earlier one");
        return TOOL_FAILED;
    }
    enum tool_outcome outcome = tool_cutover(standby->survey, &source->options);
    if (outcome != TOOL_DONE || o->abort || o->dry_run)
        return outcome;
    standby->at = standby->survey->list.owners[0];
    if (!site_order(standby, REDIS_REPLY_INTEGER, "PROMOTE FORCE")) {
        tool_print("The source stays fenced. Run the command again, or add --abort.");
        return site_order_failed(standby);
    }
    bool holds = site_verify_role(standby, "active", site_deadline_ms(standby));
    tool_print("The switchover is complete%s.", holds ? "" : ", but not every node confirms it");
    tool_print("A source node that restarts accepts writes again, so shut the source down.");
    return holds ? TOOL_DONE : TOOL_AT_RISK;
}

/* ---- between two slotwire sites ---- */

/* An earlier run, or an attempt without a reply, may have started it. */
static bool has_started(struct site *source, struct site *standby)
{
    char id[NODE_ID_SIZE];
    snprintf(id, sizeof(id), "%s", member_field(contact(standby), "site_id"));
    bool demoted = site_refresh(source) && !has_role(source, "active") &&
                   !has_role(source, "fenced") &&
                   member_shows(contact(source), "site_source_id", id);
    return (site_refresh(standby) && has_role(standby, "active")) || demoted;
}

/* Completes the words of DEMOTE. Returns false, after printing why, if it must not be sent. */
static bool demotion_prepare(struct site *source, struct site *standby, struct text *words)
{
    char error[CLIENT_ERROR_SIZE];
    text_printf(words, "DEMOTE");
    site_addresses_print(words, *standby, 3);
    bool passed = site_check(source, words->data);
    memcpy(error, contact(source)->client.error, sizeof(error));
    if (!passed)
        return TOOL_FAIL("%s",
                         has_role(source, "demoted") ? "Another switchover is in progress" : error);
    if (!site_verify_takeover(standby, source->survey))
        return false;
    /* An abort then also stops a command that still waits in the socket of a stalled node. */
    text_printf(words, " GENERATION %" PRIu64, member_number(contact(standby), "site_generation"));
    return true;
}

/* Returns true if the switchover runs or, with source->doubt, may yet start. */
static bool start(struct site *source, struct site *standby, enum tool_outcome *outcome)
{
    struct text words = {0};
    bool started = has_started(source, standby);
    source->until_role = "demoted";
    if (!started && !demotion_prepare(source, standby, &words) &&
        !(started = has_started(source, standby))) {
        *outcome = not_started();
    } else if (!site_may_proceed(standby, "Switch over?", outcome)) {
        if (started)
            tool_print("The switchover has already started, and continues.");
        started = false;
    } else if (started || site_order(source, REDIS_REPLY_STATUS, words.data)) {
        started = true;
        source->doubt[0] = '\0';
    } else {
        char error[CLIENT_ERROR_SIZE];
        memcpy(error, source->doubt[0] ? source->doubt : contact(source)->client.error,
               sizeof(error));
        if ((started = has_started(source, standby)))
            source->doubt[0] = '\0';
        else
            tool_error("%s", has_role(source, "demoted")
                                 ? "A switchover to another standby is in progress"
                                 : error);
        if (!started && !source->doubt[0])
            *outcome = not_started();
    }
    free(words.data);
    return started || source->doubt[0];
}

/* Waits until the site is a current standby. Otherwise it prints the errors of its nodes. */
static bool follows(struct site *s)
{
    uint64_t until_ms = site_deadline_ms(s);
    if (site_await(s, "standby", UINT64_MAX) && site_await_current(s, until_ms))
        return site_verify_role(s, "standby", site_soon_ms(s));
    tool_print("The site of %s is not a current standby.", contact(s)->client.name);
    (void)site_verify_role(s, "standby", 0);
    for (struct member *m = s->survey->members; m < s->survey->members + s->survey->list.count; m++)
        if (member_has(m, "site_error"))
            tool_print("%s reports: %s", m->client.name, member_field(m, "site_error"));
    return false;
}

static enum tool_outcome finish(struct site *active, struct site *old)
{
    bool reversed = follows(old);
    bool serves = site_verify_role(active, "active", site_deadline_ms(active));
    tool_print("The switchover is complete%s.", !serves ? ", but not every node confirms it"
                                                : reversed
                                                    ? ""
                                                    : ", but the old site does not follow yet");
    return serves && reversed ? TOOL_DONE : TOOL_AT_RISK;
}

static enum tool_outcome between_sites(struct site *standby, struct source *source)
{
    enum tool_outcome outcome;
    struct site *old = &source->site;
    uint64_t generation = member_number(contact(standby), "site_generation");
    tool_print("The cluster of %s will become active, and that of %s its standby.",
               contact(standby)->client.name, contact(old)->client.name);
    if (!start(old, standby, &outcome))
        return outcome;
    if (site_refresh(old) && has_role(old, "demoted"))
        generation = member_number(contact(old), "site_generation") - 1;
    if (old->doubt[0] ||
        (!site_await(standby, "active", generation) && !has_role(standby, "active"))) {
        tool_error("The standby has not taken over in time; aborting");
        (void)switchover_abort(standby, source);
        if (!has_role(standby, "active"))
            return TOOL_FAILED;
    }
    if (!has_role(standby, "active")) {
        tool_error("The switchover has been aborted");
        return TOOL_FAILED;
    }
    return finish(standby, old);
}

enum tool_outcome tool_switchover(struct site *standby, struct source *source)
{
    const struct tool_options *o = standby->survey->options;
    if (strstr(member_field(contact(standby), "site_source_kind"), "redis"))
        return from_redis(standby, source);
    if (o->abort)
        return (o->dry_run ? abort_check : switchover_abort)(standby, source);
    if (has_role(standby, "active")) {
        tool_print("This site is already active.");
        bool holds = site_verify_sole_writer(standby);
        holds &= site_verify_role(standby, "active", site_deadline_ms(standby));
        /* After a switchover from Redis, there is no other site. */
        if (member_has(contact(standby), "site_peers"))
            holds &= standbys_check(standby, follows);
        return holds ? TOOL_DONE : TOOL_AT_RISK;
    }
    if (has_role(standby, "fenced")) {
        tool_error("Another site has replaced this one. Run 'slotwire cluster follow' first");
        return TOOL_FAILED;
    }
    if (has_role(standby, "demoted")) {
        tool_error("A switchover away from this site is in progress. Wait for it, or run --abort "
                   "at its successor");
        return TOOL_FAILED;
    }
    if (!source_open(source, standby)) {
        tool_error("A switchover needs the active site. If that is lost, use 'promote --force'");
        return TOOL_FAILED;
    }
    return between_sites(standby, source);
}
