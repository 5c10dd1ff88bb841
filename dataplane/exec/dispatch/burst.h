/* Commands of one burst: what those that are alike have in common is done once for all of them.
 *
 * That is, their admission (admit_checks.h has the conditions), and what they cost: their
 * statistics, the slow log, latency. A look at the clock costs as much as a tenth of a GET. So
 * quick reads, or short writes, of one kind that follow each other in a burst are timed together:
 * each counts, with its share of the time they took. Whatever comes between them, or may take
 * longer, is timed alone.
 *
 * Owner: the lcore. */
#pragma once
#include "admit_checks.h"
#include "command_prefetch.h"
#include "cluster_view.h"
#include "command.h"
#include "exec_worker.h"
#include "metrics.h"
#include "monitor_line.h"
#include "permit.h"
#include "repl_feed.h"
#include "session.h"

#define BURST_TIMED_MAX 16  /* together: some 2 us. Runs of GETs and SETs are as long as a burst */
#define BURST_SLOW_US 1000  /* each is timed alone where the slow log wants shorter ones */
#define BURST_WRITE_MAX 128 /* bytes of a short write's value */

/* Counts those that were not timed yet; worker->tsc is now. */
void burst_flush_stats_slow(struct worker *w);
/* Counts a call, and those before it that were timed with it. */
void burst_account(struct call *c, uint64_t cycles);

static inline void burst_flush_stats(struct worker *w)
{
    if (likely_false(w->exec->burst.count > 0))
        burst_flush_stats_slow(w);
}

/* In a cluster: the slot is this node's, and does not move. */
static inline bool burst_has_slot(const struct worker *w, uint16_t slot)
{
    struct cluster_shared *shared = w->node->cluster;
    if (likely_true(!shared))
        return true;
    const struct cluster_view *view = cluster_view_get(shared);
    return view && view->ok && cluster_view_entry(view, slot) == CLUSTER_VIEW_SELF &&
           cluster_lease_holds(shared, w->now_us);
}

/* Returns true if the previous command of this burst was the same one, with as many arguments, from
 * a client in the same plain state. Changes to the node's state wait until bursts have ended. */
static inline bool burst_repeats(const struct session *s, const struct command *command,
                                 uint32_t argc)
{
    const struct burst *b = &s->worker->exec->burst;
    return b->count > 0 && b->command == command && b->argc == argc &&
           b->session->flags == s->flags && admit_session_is_plain(s) && session_is_unrestricted(s);
}

/* Returns true if the call repeats an admitted read, and so does not need admit(). */
static inline bool burst_admits(const struct call *c)
{
    return burst_repeats(c->session, c->command, c->argc) && c->command->flags & CMD_LOCK_NONE &&
           admit_skippable(c->worker, ADMIT_PATH_READ_AGAIN) &&
           (!c->worker->node->cluster ||
            (c->first_key && burst_has_slot(c->worker, c->first_key->slot)));
}

/* SET, INCR, APPEND … of a few bytes, without options. */
static inline bool burst_writes(const struct call *c)
{
    const uint32_t write = CMD_LOCK_SELF | CMD_ONE_KEY;
    return (c->command->flags & write) == write && c->argc <= 3 &&
           c->argv[c->argc - 1].len <= BURST_WRITE_MAX;
}

/* Of INCR, APPEND …; and of SET, where its expiry may stand behind it. */
static inline size_t burst_value_len(const struct slice *argv, uint32_t argc)
{
    return argv[argc <= 3 ? argc - 1 : 2].len;
}

/* Returns true if the command repeats an admitted quick read or short write with a known key, and
 * so needs neither admit() nor burst_counts(). */
static inline bool burst_continues(const struct session *s, const struct command_hint *hint,
                                   const struct slice *argv, uint32_t argc)
{
    const struct worker *w = s->worker;
    if (!burst_repeats(s, hint->command, argc) || !command_hint_has_key(hint) ||
        hint->database != s->database || !burst_has_slot(w, hint->first.key.slot))
        return false;
    if (hint->command->flags & CMD_LOCK_NONE)
        return admit_skippable(w, ADMIT_PATH_READ_AGAIN);
    return burst_value_len(argv, argc) <= BURST_WRITE_MAX &&
           admit_skippable(w, ADMIT_PATH_WRITE_AGAIN);
}

/* ---- GETs and SETs ---- */

/* Something else than burst_gets() and burst_sets() is about to run, which may change anything. */
static inline void burst_reset_fast_path(struct worker *w)
{
    struct burst *b = &w->exec->burst;
    b->reader = b->writer = NULL;
    b->fast_path_ok = b->set_fast_path_ok = false;
    b->fresh = false;
}

/* The first one, or the first behind another command. False: something is unusual about the node.
 */
bool burst_begins_gets(const struct command_hint *hint);
bool burst_begins_sets(const struct command_hint *hint);

/* Its user is limited, and may have this key. */
bool burst_permits(const struct command_hint *hint);
/* In the place of one that has been asked: such a user's, who is asked about each key. */
extern const struct session burst_each_time;

/* Whether nothing is unusual about a client, nor about the node. asked: reader or writer. */
static inline bool burst_allows_fast_path(const struct session **asked,
                                          const struct command_hint *hint,
                                          bool (*begins)(const struct command_hint *hint))
{
    struct session *s = hint->session;
    bool is_free = session_is_unrestricted(s);
    if (!admit_session_is_plain(s) || (likely_false(!is_free) && !burst_permits(hint)) ||
        (!*asked && !begins(hint)))
        return false;
    *asked = is_free ? s : &burst_each_time;
    s->last_command = hint->command->id;
    return true;
}

static inline bool burst_has_view(const struct burst *b, const struct command_hint *hint)
{
    return !b->view || cluster_view_entry(b->view, hint->first.key.slot) == CLUSTER_VIEW_SELF;
}

/* The next commands are another client's, who has had none run since the keys were looked up. What
 * others have changed since he may miss: he asked before they had an answer. */
static inline void burst_switch_client(struct worker *w)
{
    w->exec->burst.fresh = true;
}

/* Behind other commands of the same client: finds what stands there now, for this GET and those of
 * his that follow it, of count commands, up to one that is not there. How many. */
uint32_t burst_refresh_lookups(struct command_hint *hint, uint32_t count, size_t stride);

/* Answers a GET that burst_allows_fast_path() in, and those of the same client that follow it. How
 * many. */
static inline uint32_t burst_reply_gets(struct burst *b, const struct command_hint *hint,
                                        uint32_t count, size_t stride)
{
    struct session *s = hint->session;
    struct ks *ks = s->worker->ks;
    const struct command_hint *last = hint;
    struct reply_bulks replies = {.reply = NULL}; /* not for a single one */
    uint32_t clock = b->clock, done = 0;
    bool more = true;
    while (more) {
        struct slice value = ks_prefetched_value(ks, &hint->first, clock);
        if (likely_false(!value.data))
            break;
        last = hint;
        hint = (const struct command_hint *)(const void *)((const char *)hint + stride);
        more = ++done < count && hint->session == s && hint->is_get && hint->first.seen &&
               burst_has_view(b, hint);
        if (!replies.reply) {
            if (!more) {
                reply_bulk(&s->reply, value);
                break;
            }
            reply_bulks_begin(&replies, &s->reply);
        }
        reply_bulks_add(&replies, value);
    }
    if (replies.reply)
        reply_bulks_end(&replies);
    if (likely_false(done == 0))
        return 0;
    b->count += done;
    b->session = s;
    b->argv = last->argv;
    metric_add(keyspace_hits, done);
    return done;
}

/* Answers a GET of a string that lies in its entry, as most do, and those that follow it, of count
 * commands that lie so many bytes apart. How many; 0: command_execute() does it.
 *
 * What it reads was found when the keys of the whole burst were looked up: as long as its client
 * has had only such GETs run since, they all read in that order, and nobody can tell. */
static inline uint32_t burst_gets(struct command_hint *hint, uint32_t count, size_t stride)
{
    struct session *s = hint->session;
    struct burst *b = &s->worker->exec->burst;
    if (!hint->is_get)
        return 0;
    if (likely_false(!b->fresh))
        /* Many only behind GETs and SETs: others mostly have others behind them. */
        count = burst_refresh_lookups(hint, b->reader == s || b->writer == s ? count : 1, stride);
    if (likely_false(
            !hint->first.seen ||
            (b->reader != s && !burst_allows_fast_path(&b->reader, hint, burst_begins_gets)) ||
            !burst_has_view(b, hint)))
        return 0;
    /* Who is limited is asked about each key. */
    return burst_reply_gets(b, hint, likely_true(b->reader == s) ? count : 1, stride);
}

/* The same as ks_replace(), and tells the replication log. */
bool burst_replaces_logged(const struct command_hint *hint);
/* SET key value EX seconds, or PX milliseconds. False: it is another one, or command_execute() does
 * it. */
bool burst_sets_with_ttl(const struct command_hint *hint);

static inline bool burst_replaces(const struct burst *b, const struct command_hint *hint)
{
    if (likely_false(b->logs))
        return burst_replaces_logged(hint);
    return ks_replace(hint->session->worker->ks, &b->replaces, &hint->first, hint->argv[2]);
}

/* Runs SET key value, where one short string takes the place of another, and those of its client
 * that follow it, of count commands that lie so many bytes apart. How many; 0: command_execute()
 * does it. */
static inline uint32_t burst_sets(struct command_hint *hint, uint32_t count, size_t stride)
{
    struct session *s = hint->session;
    struct worker *w = s->worker;
    struct burst *b = &w->exec->burst;
    uint32_t done = 0;
    if (!hint->command || hint->command->role != ROLE_SET || (hint->argc != 3 && hint->argc != 5))
        return 0;
    if (likely_false(b->writer != s &&
                     !burst_allows_fast_path(&b->writer, hint, burst_begins_sets)))
        return 0;
    if (likely_false(b->writer != s)) /* who is limited is asked about each key */
        count = 1;
    if (likely_false(hint->database != s->database))
        return 0;
    if (likely_false(hint->argc == 5))
        return burst_sets_with_ttl(hint);
    const struct command_hint *last = hint, *next = hint;
    while (likely_true(!w->write_limits && burst_has_view(b, next)) && burst_replaces(b, next)) {
        last = next;
        next = (const struct command_hint *)(const void *)((const char *)next + stride);
        if (++done == count || next->session != s || !next->again)
            break;
    }
    if (likely_false(done == 0))
        return 0;
    if (done == 1)
        reply_ok(&s->reply);
    else
        reply_oks(&s->reply, done);
    b->fresh = false;
    b->count += done;
    b->session = s;
    b->argv = last->argv;
    b->argc = 3;
    return done;
}

/* How many commands from this one on, of count that lie so many bytes apart, were such and have
 * run: all of one client, and nothing has changed but their keys. */
static inline uint32_t burst_serves(struct command_hint *hint, uint32_t count, size_t stride)
{
    uint32_t done = burst_gets(hint, count, stride);
    return likely_true(done > 0) ? done : burst_sets(hint, count, stride);
}

/* The next command of a burst, which command_prefetch() has looked up. */
static inline void burst_execute(struct command_hint *hint)
{
    if (burst_serves(hint, 1, 0) == 0)
        command_execute(hint->session, hint->argv, hint->argc, hint);
}

/* ---- */

/* After a call. True: it will be counted with those that follow. */
static inline bool burst_counts(const struct call *c)
{
    const uint32_t quick = CMD_FAST | CMD_LOCK_NONE | CMD_ONE_KEY;
    struct burst *b = &c->worker->exec->burst;
    if (!b->open || ((c->command->flags & quick) != quick && !burst_writes(c)) || c->nested ||
        c->reply->failed || b->count >= BURST_TIMED_MAX - 1 || monitor_is_on(c->worker) ||
        (uint64_t)c->worker->config->slowlog_log_slower_than_us < BURST_SLOW_US)
        return false;
    b->count++;
    b->command = c->command;
    b->session = c->session;
    b->argv = c->argv;
    b->argc = c->argc;
    return true;
}
