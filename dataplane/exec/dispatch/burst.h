/* Fast paths for a burst: the commands that an lcore has parsed and prefetched together. Work that
 * similar commands have in common is done once (docs/internals/fast-paths.md).
 *
 * That work is admission (admit_checks.h has the conditions) and accounting: statistics, the slow
 * log and latency. Reading the clock costs a tenth of a GET, so consecutive short calls of the
 * same fast command are timed as a group, and each is charged an equal share. Any other command is
 * timed individually.
 *
 * Functions that take hint and count work on an array of count hints.
 *
 * Owner: the lcore. */
#pragma once
#include "account.h"
#include "admit_checks.h"
#include "command_prefetch.h"
#include "cluster_view.h"
#include "command.h"
#include "exec_worker.h"
#include "gate.h"
#include "hot.h"
#include "metrics.h"
#include "monitor_line.h"
#include "permit.h"
#include "primary_redirect.h"
#include "repl_feed.h"
#include "session.h"

/* Most commands in a timing group (about 2 us). The GET and SET fast paths are not limited. */
#define BURST_TIMED_MAX 16
/* A command in a timing group has at most this many arguments. Each argument after the key, and the
 * reply, has at most this many bytes. */
#define BURST_ARGS_MAX 6
#define BURST_WRITE_MAX 1024

/* Bracket the commands of a burst, immediately after their prefetch. Their arguments must stay in
 * place until the end. */
void command_burst_begin(struct worker *w);
void command_burst_end(struct worker *w);

/* ---- GETs and SETs ---- */

/* Discards the cached fast path conditions. Called before any command outside burst_gets() and
 * burst_sets(), because such a command may change them. */
static inline void burst_reset_fast_path(struct worker *w)
{
    struct burst *b = &w->exec->burst;
    b->reader = b->writer = NULL;
    b->fast_path_ok = b->set_fast_path_ok = false;
    b->fresh = false;
}

/* Called for the first GET or SET of a burst, or the first one after another command. Both return
 * false if the node's state rules out the fast path. */
bool burst_begins_gets(const struct command_hint *hint);
bool burst_begins_sets(const struct command_hint *hint);

/* Returns true if the node's state lets short writes to the slot skip admit() and join a timing
 * group. The caller checks the client and the memory. */
bool burst_admits_writes(struct worker *w, uint16_t slot);

/* Returns true if the client's restricted ACL user may run this command on its key. */
bool burst_permits(const struct command_hint *hint);
/* For a restricted user that may run the GET at hint: returns how many of the client's consecutive
 * GETs it may run, that one included. */
uint32_t burst_permitted_gets(const struct command_hint *hint, uint32_t count);
/* A sentinel for burst.reader and burst.writer: the node's state has been checked, but the client
 * has a restricted user, so permissions are checked for every key. */
extern const struct session burst_each_time;

/* Returns true if both the client and the node qualify for the fast path. checked points to
 * burst.reader or burst.writer, which caches the result. */
static inline bool burst_allows_fast_path(const struct session **checked,
                                          const struct command_hint *hint,
                                          bool (*begins)(const struct command_hint *hint))
{
    struct session *s = hint->session;
    bool unrestricted = session_is_unrestricted(s);
    if (!admit_session_is_plain(s) || (likely_false(!unrestricted) && !burst_permits(hint)) ||
        (!*checked && !begins(hint)))
        return false;
    *checked = unrestricted ? s : &burst_each_time;
    s->last_command = hint->command->id;
    return true;
}

static inline bool burst_allows_gets(struct burst *b, const struct command_hint *hint)
{
    if (!burst_allows_fast_path(&b->reader, hint, burst_begins_gets))
        return false;
    if (likely_true(b->owner == CLUSTER_VIEW_SELF) || hint->session->flags & SESSION_READONLY)
        return true;
    if (!b->view && primary_redirect_spares_reads(hint->session))
        return true;
    b->reader = NULL; /* the replica redirects this client */
    return false;
}

static inline bool burst_has_view(const struct burst *b, const struct command_hint *hint)
{
    return !b->view || cluster_view_entry(b->view, hint->first.key.slot) == b->owner;
}

/* Called when the burst moves on to a client that has run no command since the prefetch. Its GETs
 * may use the prefetched entries and so miss writes that other clients have made since. This is
 * linearizable: the GETs arrived before those writes were acknowledged. They must miss all of
 * those writes or none, and an edit in place would show through a prefetched entry. */
static inline void burst_switch_client(struct worker *w)
{
    w->exec->burst.fresh = w->exec->burst.unedited;
}

/* Repeats the lookup for this GET and the client's consecutive GETs after it, because the client
 * has run other commands since the prefetch. Stops at the first key that is not found. Returns the
 * number of keys found, or 1 with no entry if the client has changed its database. */
uint32_t burst_refresh_lookups(struct command_hint *hint, uint32_t count);

/* If this GET has found a string that is too large for its entry, prefetches the chunks of all such
 * strings that the next count commands read, once per burst. Their entries may have been replaced
 * since the burst's prefetch, but are not freed before it ends. */
void burst_prefetch_large(const struct command_hint *hint, uint32_t count);

/* Replies to a GET that burst_allows_fast_path() has accepted, and to the same client's consecutive
 * GETs after it. Returns the number of replies. */
static inline uint32_t burst_reply_gets(struct burst *b, const struct command_hint *hint,
                                        uint32_t count)
{
    struct session *s = hint->session;
    struct ks *ks = s->worker->ks;
    const struct command_hint *last = hint;
    struct reply_bulks replies = {.reply = NULL}; /* not started for a single reply */
    uint32_t clock = b->clock, done = 0;
    bool more = true;
    while (more) {
        struct slice value = ks_prefetched_value(ks, &hint->first, clock);
        if (likely_false(!value.data))
            break;
        if (likely_false(value.len > KS_VALUE_PREFETCHED) && done + KS_VALUES_AHEAD < count)
            ks_prefetch_value(hint[KS_VALUES_AHEAD].first.seen);
        last = hint;
        hint++;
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

/* The GET fast path, for strings stored inline in their entry. Replies to this GET and to the
 * client's consecutive GETs after it. Returns their number; if it is 0, the caller uses
 * command_execute().
 *
 * The values come from the entries found by the burst's prefetch. As long as the client has run
 * only such GETs since then, they take effect in request order at the time of the prefetch, which
 * the client cannot distinguish from reading now. */
static hot_inline uint32_t burst_gets(struct command_hint *hint, uint32_t count)
{
    struct session *s = hint->session;
    struct burst *b = &s->worker->exec->burst;
    if (!hint->is_get || !hint->first.seen)
        return 0;
    if (likely_false(!b->fresh)) {
        if (KS_VALUES_AHEAD < count)
            ks_prefetch_again(s->worker->ks, &hint[KS_VALUES_AHEAD].first);
        /* Refresh a whole run only after GETs and SETs. After another command, more commands of
         * other kinds are likely to follow. */
        count = burst_refresh_lookups(hint, b->reader == s || b->writer == s ? count : 1);
    }
    if (likely_false(!hint->first.seen || (b->reader != s && !burst_allows_gets(b, hint)) ||
                     !burst_has_view(b, hint)))
        return 0;
    if (likely_false(b->reader != s))
        count = burst_permitted_gets(hint, count);
    uint32_t done = burst_reply_gets(b, hint, count);
    if (likely_false(done == 0) && b->fresh)
        burst_prefetch_large(hint, count);
    return done;
}

/* As ks_replace(), and appends the command to the replication log. */
bool burst_replaces_logged(const struct command_hint *hint);
/* Called before and after a client's consecutive SETs, which form a series. burst_log_begin()
 * returns false if the log applies backpressure. */
bool burst_log_begin(struct session *s);
void burst_log_end(struct session *s, bool wrote);
/* The fast path for SET key value EX seconds or PX milliseconds. Returns false if the command needs
 * command_execute(). */
bool burst_sets_with_ttl(const struct command_hint *hint);

static inline bool burst_replaces(const struct burst *b, const struct command_hint *hint, bool logs)
{
    if (logs)
        return burst_replaces_logged(hint);
    return ks_replace(hint->session->worker->ks, &b->replaces, &hint->first, hint->argv[2]);
}

/* Runs up to count admitted SETs. `logs` is a parameter so that the usual caller has a constant. */
static inline uint32_t burst_run_sets(struct burst *b, const struct command_hint *hint,
                                      uint32_t count, bool logs)
{
    struct session *s = hint->session;
    const struct worker *w = s->worker;
    const struct command_hint *last = hint, *next = hint;
    uint32_t done = 0;
    if (logs && !burst_log_begin(s))
        return 0;
    while (likely_true(!w->write_limits && burst_has_view(b, next)) &&
           burst_replaces(b, next, logs)) {
        last = next;
        if (done + KS_REPLACES_AHEAD < count)
            ks_prefetch_again(w->ks, &next[KS_REPLACES_AHEAD].first);
        next++;
        if (++done == count || next->session != s || !next->again)
            break;
    }
    if (logs)
        burst_log_end(s, done > 0);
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

/* burst_run_sets() for a restricted user, or with the replication log. */
uint32_t burst_run_checked_sets(const struct command_hint *hint, uint32_t count);

/* The SET fast path, for a short string that replaces another. Runs this SET and the client's
 * consecutive SETs after it. Returns their number; if it is 0, the caller uses
 * command_execute(). */
static inline uint32_t burst_sets(struct command_hint *hint, uint32_t count)
{
    struct session *s = hint->session;
    struct burst *b = &s->worker->exec->burst;
    if (!hint->command || hint->command->role != ROLE_SET || (hint->argc != 3 && hint->argc != 5))
        return 0;
    if (likely_false(b->writer != s &&
                     !burst_allows_fast_path(&b->writer, hint, burst_begins_sets)))
        return 0;
    if (likely_false(hint->database != s->database))
        return 0;
    if (likely_false(hint->argc == 5))
        return burst_sets_with_ttl(hint);
    if (likely_false(b->logs || b->writer != s))
        return burst_run_checked_sets(hint, count);
    return burst_run_sets(b, hint, count, false);
}

/* As burst_sets(), for a session that applies a replication stream, outside a transaction. The
 * caller has checked that no pause applies. */
uint32_t burst_applies_sets(const struct command_hint *hint, uint32_t count);

/* Tries the GET and SET fast paths. Returns the number of commands executed, starting at hint. They
 * all belong to one client and have changed nothing except their keys. */
static inline uint32_t burst_serves(struct command_hint *hint, uint32_t count)
{
    uint32_t done = burst_gets(hint, count);
    return likely_true(done > 0) ? done : burst_sets(hint, count);
}

/* ---- timing groups ---- */

/* Checks the arguments after the key in pairs, which takes fewer instructions than a loop. */
static inline bool burst_args_are_short(const struct call *c)
{
    _Static_assert(BURST_ARGS_MAX == 6, "two pairs cover the arguments");
    const struct slice *argv = c->argv;
    uint32_t argc = c->argc;
    return argc < 3 || (argv[2].len + argv[argc - 1].len <= BURST_WRITE_MAX &&
                        (argc < 5 || (argc <= BURST_ARGS_MAX &&
                                      argv[3].len + argv[argc - 2].len <= BURST_WRITE_MAX)));
}

/* Some commands without CMD_ONE_KEY are flagged as fast, but change the client's state, visit
 * subscribers or reach other databases. */
static inline bool burst_command_is_short(const struct call *c)
{
    const uint32_t flags = c->command->flags, apart = CMD_NOSCRIPT | CMD_PUBSUB | CMD_LOCK_ALL;
    if (likely_true(flags & CMD_ONE_KEY))
        return flags & (CMD_FAST | CMD_LOCK_SELF);
    return (flags & (CMD_FAST | apart)) == CMD_FAST && c->key_count <= 1;
}

/* Called after a call. Returns true if the call has joined the pending timing group, false if the
 * caller must account for it. */
static inline bool burst_counts(const struct call *c, size_t reply_bytes)
{
    struct burst *b = &c->worker->exec->burst;
    bool is_short =
        burst_command_is_short(c) && reply_bytes <= BURST_WRITE_MAX && burst_args_are_short(c);
    if (!b->open || !is_short || c->nested || c->reply->failed || b->count >= BURST_TIMED_MAX - 1 ||
        monitor_is_on(c->worker) || c->worker->config->logs_short_commands)
        return false;
    b->count++;
    b->command = c->command;
    b->session = c->session;
    b->argv = c->argv;
    b->argc = c->argc;
    return true;
}
