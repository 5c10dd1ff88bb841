#include "admit.h"
#include <stdio.h>
#include <stdlib.h>
#include "acl_log.h"
#include "admit_checks.h"
#include "aof.h"
#include "apply_readers.h"
#include "check.h"
#include "client_names.h"
#include "cluster_view.h"
#include "eviction_policy.h"
#include "exec_worker.h"
#include "gate.h"
#include "hot.h"
#include "import_session.h"
#include "log.h"
#include "meter.h"
#include "metrics.h"
#include "numbers.h"
#include "park.h"
#include "pause.h"
#include "permit.h"
#include "primary_redirect.h"
#include "propagate.h"
#include "rdb_save.h"
#include "redirect.h"
#include "repl_feed.h"
#include "reservation.h"
#include "reserve.h"
#include "site_admit.h"
#include "slot_pause.h"
#include "slowlog.h"
#include "stats.h"
#include "subscribe.h"
#include "call_tracking.h"
#include "transaction.h"
#include "handler.h"
#include "upcalls.h"

/* Redis' words. */
#define REPLY_MISCONF                                                                              \
    "MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to "  \
    "disk. Commands that may modify the data set are disabled, because this instance is "          \
    "configured to report errors during writes if RDB snapshotting fails "                         \
    "(stop-writes-on-bgsave-error option). Please check the Redis logs for details about the RDB " \
    "error."

#define REPLY_NOREPLICAS "NOREPLICAS Not enough good replicas to write."
#define REPLY_NO_MULTI "ERR Command not allowed inside a transaction"

/* ---- refusing ---- */

/* A refused command inside MULTI makes EXEC fail; a refused EXEC ends the transaction, even when
 * there is none, and says so. */
static enum admit_result refuse(struct call *c, const char *text)
{
    struct session *s = c->session;
    if (s->flags & SESSION_MULTI)
        s->flags |= SESSION_MULTI_FAILED;
    if (c->command)
        stat_add(&c->worker->exec->command_stats[c->command->id].rejected, 1);
    if (c->command && c->command->flags & CMD_EXEC) {
        transaction_discard(s);
        reply_oom_count += text == REPLY_OOM; /* a replica must not skip the transaction */
        reply_errorf(c->reply, "EXECABORT Transaction discarded because of: %s",
                     strncmp(text, "ERR ", 4) == 0 ? text + 4 : text);
    } else {
        reply_error(c->reply, text);
    }
    return ADMIT_DONE;
}

/* Applies the limits of the client's user. Invalid commands count too. */
static hot_noinline enum admit_result check_limits(struct call *c)
{
    if (!(c->session->flags & SESSION_METERED))
        return ADMIT_RUN;
    bool logs_in = c->command && c->command->flags & CMD_NO_AUTH;
    enum meter_verdict verdict = meter_admit(c->session, slowlog_request_bytes(c, false), logs_in);
    if (verdict == METER_FULL) {
        (void)refuse(c, REPLY_USER_FULL);
        session_close(c->session, true);
    }
    return verdict == METER_RUN ? ADMIT_RUN : ADMIT_DONE;
}

static enum admit_result refuse_unknown(struct call *c)
{
    if (check_limits(c) != ADMIT_RUN)
        return ADMIT_DONE;
    char text[COMMAND_UNKNOWN_SIZE];
    command_unknown_text(c, text);
    c->command = NULL;
    return refuse(c, text);
}

/* A browser was tricked into talking to this port: nothing of the rest may be executed. */
static enum admit_result refuse_http(struct call *c)
{
    log_warning(
        "Possible SECURITY ATTACK detected. It looks like somebody is sending POST or Host: "
        "commands to this node: an attempt at cross protocol scripting. Connection closed.");
    session_protocol_error(c->session, "POST and Host: are not commands");
    return ADMIT_DONE;
}

/* ---- postponing ---- */

static enum admit_result retry_soon(struct call *c)
{
    session_hold(c->session);
    return ADMIT_DONE;
}

static enum admit_result retry_after_pause(struct call *c)
{
    session_pause(c->session);
    return ADMIT_DONE;
}

/* ---- the checks ---- */

static enum admit_result refuse_arity(struct call *c)
{
    if (check_limits(c) != ADMIT_RUN)
        return ADMIT_DONE;
    char text[128];
    snprintf(text, sizeof(text), "ERR wrong number of arguments for '%s' command",
             c->command->full_name);
    return refuse(c, text);
}

/* Finds the subcommand; ADMIT_RUN: c->command is what is to run. */
static enum admit_result resolve(struct call *c)
{
    if (!c->command) {
        if (slice_equal_word(c->argv[0], "post") || slice_equal_word(c->argv[0], "host:"))
            return refuse_http(c);
        return refuse_unknown(c);
    }
    if (!c->command->subcommands || c->argc == 1)
        return ADMIT_RUN;
    const struct command *sub = command_sub_lookup(c->command, c->argv[1]);
    if (!sub)
        return refuse_unknown(c);
    c->command = sub;
    return ADMIT_RUN;
}

/* Its client has to say who it is first; or its user may not do this. */
static enum admit_result check_user(struct call *c)
{
    char text[PERMIT_TEXT_SIZE];
    uint32_t at;
    if (permit_check_fast(c))
        return ADMIT_RUN;
    if (session_needs_auth(c->session) && !(c->command->flags & CMD_NO_AUTH))
        return refuse(c, REPLY_NOAUTH);
    enum permit permit = permit_check_slow(c, &at);
    if (likely_true(permit == PERMIT_GIVEN))
        return ADMIT_RUN;
    if (!session_user(c->session)) { /* deleted, but acl_recheck.h has not reached the client yet */
        session_close(c->session, false);
        return ADMIT_DONE;
    }
    acl_log_refused(c, permit, at,
                    c->session->flags & SESSION_MULTI ? ACL_IN_MULTI : ACL_IN_NOTHING);
    return refuse(c, permit_text(permit, c, text));
}

static enum admit_result check_protected(struct call *c)
{
    enum { PROTECTED_NO, PROTECTED_YES, PROTECTED_LOCAL };
    int mode = c->worker->config->enable_debug_command;
    if (mode == PROTECTED_YES || (mode == PROTECTED_LOCAL && session_is_local(c->session)))
        return ADMIT_RUN;
    return refuse(c, "ERR DEBUG command not allowed. If the enable-debug-command option is set to "
                     "\"local\", you can run it from a local connection, otherwise you need to set "
                     "this option in the configuration file, and then restart the server.");
}

/* The usual case in a cluster: all keys are in one slot, which this node owns and is not migrating.
 */
static inline bool is_in_own_slot(const struct call *c)
{
    struct cluster_shared *shared = c->worker->node->cluster;
    const struct cluster_view *view = cluster_view_get(shared);
    return c->first_key && view && view->ok && c->worker->config->fast_paths &&
           cluster_view_entry(view, c->first_key->slot) == CLUSTER_VIEW_SELF &&
           cluster_lease_holds(shared, c->worker->now_us) && !site_is_read_only(shared);
}

/* Unlike other refusals this one leaves no EXECABORT behind: EXEC itself is redirected. */
static enum admit_result redirect(struct call *c, const char *text)
{
    stat_add(&c->worker->exec->command_stats[c->command->id].rejected, 1);
    if (c->command->flags & CMD_EXEC)
        transaction_discard(c->session);
    else if (c->session->flags & SESSION_MULTI)
        c->session->flags |= SESSION_MULTI_FAILED;
    reply_error(c->reply, text);
    return ADMIT_DONE;
}

static enum admit_result check_redirect(struct call *c)
{
    char text[REDIRECT_TEXT_SIZE];
    bool waits = false;
    if (redirect_admit(c, text, &waits) != REDIRECT_NONE)
        return redirect(c, text);
    return likely_true(!waits) ? ADMIT_RUN : retry_soon(c);
}

static enum admit_result check_site(struct call *c)
{
    if (likely_true(!site_is_read_only(c->worker->node->cluster)))
        return ADMIT_RUN;
    const char *error = site_refusal(c, admit_flags(c));
    return error ? refuse(c, error) : ADMIT_RUN;
}

static hot_noinline enum admit_result check_primary_redirect(struct call *c)
{
    char text[PRIMARY_REDIRECT_SIZE];
    switch (primary_redirect(c->session, admit_flags(c), text)) {
    case PRIMARY_REDIRECT_NOW:
        return redirect(c, text);
    case PRIMARY_REDIRECT_LATER:
        return retry_after_pause(c);
    default:
        return ADMIT_RUN;
    }
}

/* A replica's own lack of memory or disk space must not keep a client from finding the primary. */
static enum admit_result refuse_write(struct call *c, const char *text)
{
    return check_primary_redirect(c) == ADMIT_RUN ? refuse(c, text) : ADMIT_DONE;
}

/* Whether an old copy will do, for each command of a transaction that ends. */
static bool bears_old_data(const struct call *c)
{
    const struct session *s = c->session;
    uint32_t flags = call_flags(c);
    if (flags & CMD_EXEC && s->flags & SESSION_MULTI && s->transaction->count > 0)
        flags &= s->transaction->common_flags;
    return flags & CMD_STALE;
}

/* About what the command adds. */
static size_t request_bytes(const struct call *c)
{
    const struct session *s = c->session;
    size_t bytes = 0;
    if (c->command->flags & CMD_EXEC && s->flags & SESSION_MULTI)
        return s->transaction->queue_bytes;
    if (c->argc > WORK_ARGS_MAX)
        return s->input->query_len;
    for (uint32_t i = 1; i < c->argc; i++)
        bytes += c->argv[i].len;
    return bytes;
}

static enum admit_result hold(struct call *c)
{
    metric_inc(writes_held);
    return retry_soon(c);
}

/* The reply gate. It comes after the slot's check, so its view is not an older one. */
static hot_noinline enum admit_result check_gate(struct call *c)
{
    const char *error;
    switch (gate_admit(c, admit_flags(c), &error)) {
    case GATE_REFUSE:
        return refuse(c, error);
    case GATE_LATER:
        return hold(c);
    case GATE_POSTPONE:
        return retry_after_pause(c);
    default:
        return ADMIT_RUN;
    }
}

/* A script without a shebang does not declare whether it writes, and cannot wait once it runs. So
 * backpressure treats it as a write, also in a transaction. */
static bool may_write(const struct call *c, uint32_t flags)
{
    return flags & CMD_WRITE ||
           (flags & CMD_MAY_REPLICATE && (flags & CMD_EXEC || c->command->acl & ACL_SCRIPTING));
}

/* SPUBLISH lacks CMD_MAY_REPLICATE, because read-only scripts may call it. A transaction's flags
 * show it only as CMD_PUBSUB. */
static bool may_publish(const struct call *c)
{
    const struct session *s = c->session;
    return command_publishes(c->command) ||
           (c->command->flags & CMD_EXEC && s->flags & SESSION_MULTI &&
            s->transaction->command_flags & CMD_PUBSUB);
}

/* Besides writes, the log gets PFCOUNT, which updates its key's cached count, and outside a cluster
 * PUBLISH and SPUBLISH. */
static bool may_log(const struct call *c, uint32_t flags)
{
    bool alone = !c->worker->node->cluster;
    if (command_publishes(c->command))
        return alone;
    return flags & (CMD_WRITE | CMD_MAY_REPLICATE) || (alone && may_publish(c));
}

/* Records pile up behind those of a descheduled lcore, or a replica is too far behind. */
static enum admit_result check_log(struct call *c)
{
    bool holds = repl_feed_holds(c->worker);
    return holds && may_log(c, admit_flags(c)) ? hold(c) : ADMIT_RUN;
}

/* Messages, events or lines for MONITOR pile up faster than they are delivered. */
static enum admit_result check_publish(struct call *c)
{
    struct worker *w = c->worker;
    w->publisher = c->session->id;
    if (likely_true(w->backlog.full == 0))
        return ADMIT_RUN;
    bool shown = atomic_load_explicit(&w->node->monitor_lcores, memory_order_relaxed) != 0;
    uint32_t publishes = CMD_MAY_REPLICATE | (w->config->notify_events != 0 ? CMD_WRITE : 0u);
    if (!backlog_holds(c->session) || !(shown || admit_flags(c) & publishes || may_publish(c)))
        return ADMIT_RUN;
    return retry_soon(c);
}

/* Applications test their handling of -OOM with "maxmemory 1", which even an empty Redis exceeds.
 * An empty keyspace here uses no memory. */
static bool is_always_full(const struct call *c)
{
    return c->worker->config->maxmemory_bytes == 1 && ks_deletes_expired(c->ks);
}

/* RESTORE-ASKING without a payload stores nothing. MIGRATE needs it to confirm or discard the keys
 * that have just filled the memory. */
static hot_noinline enum admit_result refuse_oom(struct call *c)
{
    if (c->command->flags & CMD_ASKING && c->argc > 4 && c->argv[3].len == 0)
        return ADMIT_RUN;
    return refuse_write(c, REPLY_OOM);
}

/* The bound on retired memory applies only at admission, so that it cannot stop a script, a
 * transaction or a command half-way. */
static bool retired_memory_refuses(const struct call *c)
{
    bool stuck = ks_retired_is_stuck(c->ks);
    if (stuck)
        metric_inc(retire_limit_hits);
    return stuck;
}

static hot_noinline enum admit_result refuse_unwritten(struct call *c)
{
    gate_reveals_nothing(c->session);
    return refuse_write(c, aof_refusal(c->worker->node, false));
}

/* Writes wait before they run, so that the reads of their slots continue. Sentinel replaces a
 * primary only if PING fails, and names its connections "sentinel-ID-cmd". */
static hot_noinline enum admit_result check_stalled(struct call *c, uint32_t flags)
{
    if (c->command->role == ROLE_PING &&
        strncmp(client_attr(c->session, CLIENT_NAME), "sentinel-", 9) == 0)
        return refuse_unwritten(c);
    return flags & CMD_WRITE && repl_is_on(c->worker) ? retry_after_pause(c) : ADMIT_RUN;
}

static enum admit_result check_memory(struct call *c)
{
    uint32_t flags = admit_flags(c);
    bool grows = flags & CMD_DENYOOM; /* a queue has a bound of its own */
    /* A script, also in a transaction: each of its commands is asked. */
    bool may_grow = c->command->acl & ACL_SCRIPTING ||
                    (flags & (CMD_EXEC | CMD_MAY_REPLICATE)) == (CMD_EXEC | CMD_MAY_REPLICATE);
    uint8_t limits = c->worker->write_limits;
    /* A save may have succeeded since this lcore's last tick. */
    if (likely_false(limits & WRITES_REFUSED) && rdb_save_refusal_update(c->worker) &&
        (flags & CMD_WRITE || c->command->role == ROLE_PING))
        return refuse_write(c, REPLY_MISCONF);
    if (likely_false(limits & WRITES_UNWRITTEN) &&
        (flags & CMD_WRITE || c->command->role == ROLE_PING))
        return refuse_unwritten(c);
    if (likely_false(limits & WRITES_STALLED) && check_stalled(c, flags) != ADMIT_RUN)
        return ADMIT_DONE;
    if (may_write(c, flags) && (limits & WRITES_HELD || ks_crowded(c->ks)))
        return hold(c);
    if (likely_false(limits & WRITES_BEHIND) && may_log(c, flags))
        return hold(c);
    if (likely_false(c->ks->crowded) && flags & CMD_WRITE && retired_memory_refuses(c))
        return refuse_oom(c);
    if (likely_false(limits & WRITES_SLOTS_PAUSED) && flags & (CMD_WRITE | CMD_MAY_REPLICATE) &&
        slot_pause_holds(c))
        return hold(c);
    if (likely_false(limits & WRITES_NO_MEMORY) && grows)
        return refuse_oom(c);
    if (!(grows || may_grow) || !c->worker->config->maxmemory_bytes)
        return ADMIT_RUN;
    switch (ks_make_room(c->ks, request_bytes(c))) {
    case KS_ROOM_LATER:
        return hold(c);
    case KS_ROOM_NONE:
        return grows ? refuse_oom(c) : ADMIT_RUN;
    default:
        return grows && is_always_full(c) ? refuse_write(c, REPLY_OOM) : ADMIT_RUN;
    }
}

/* Tables of a command's keys, and copies of names that it subscribes to, tracks or waits for, come
 * from the reserve if they must (reserve.h). A request that could exhaust it is refused before. */
static enum admit_result check_working_memory(struct call *c)
{
    enum { BYTES_PER_ARGUMENT = 64, NAME_COPIES = 3, UNCHECKED_BYTES = 1 << 20 };
    const struct session *s = c->session;
    bool exec = c->command->flags & CMD_EXEC && s->flags & SESSION_MULTI;
    size_t bytes = BYTES_PER_ARGUMENT * (size_t)(exec ? s->transaction->arg_count : c->argc);
    bool tracked = s->flags & SESSION_TRACKS && admit_flags(c) & CMD_READONLY;
    if (c->command->acl & (ACL_PUBSUB | ACL_BLOCKING) || tracked)
        bytes += NAME_COPIES * request_bytes(c);
    return bytes <= UNCHECKED_BYTES || reserve_can_allocate(bytes) ? ADMIT_RUN
                                                                   : refuse(c, REPLY_OOM);
}

bool admit_has_replicas(const struct worker *w)
{
    struct repl_shared *repl = &w->node->repl;
    int64_t good = atomic_load_explicit(&repl->good_replicas, memory_order_relaxed);
    return good >= w->config->min_replicas_to_write || w->config->min_replicas_max_lag_s == 0 ||
           repl_is_replica(repl);
}

bool admit_is_oom(const struct call *c)
{
    uint64_t most = (uint64_t)c->worker->config->maxmemory_bytes;
    return (most && ks_used_may_exceed(c->ks, most) && !ks_has_evictable_key(c->ks) &&
            ks_used_bytes(c->ks->shared) > most) ||
           is_always_full(c) || c->worker->write_limits & WRITES_NO_MEMORY;
}

const char *admit_within(const struct call *c, bool allows_oom)
{
    uint32_t flags = call_flags(c);
    uint8_t limits = c->worker->write_limits;
    if (!(flags & CMD_WRITE) || call_is_applied(c))
        return NULL;
    if (!admit_may_write(c))
        return admit_write_refusal(c);
    if (limits & (WRITES_REFUSED | WRITES_UNWRITTEN))
        return limits & WRITES_REFUSED ? REPLY_MISCONF : aof_refusal(c->worker->node, false);
    if (!admit_has_replicas(c->worker))
        return REPLY_NOREPLICAS;
    const char *refusal = c->worker->node->cluster ? gate_write_refusal(c->worker) : NULL;
    if (refusal)
        return refusal;
    if (retired_memory_refuses(c))
        return REPLY_OOM;
    return flags & CMD_DENYOOM && !allows_oom && admit_is_oom(c) ? REPLY_OOM : NULL;
}

/* Who follows the log has its data from there; MONITOR makes a client one of its kind, as in Redis.
 */
static enum admit_result check_replica(struct call *c)
{
    if (c->command->flags & (CMD_WRITE | CMD_READONLY | CMD_MAY_REPLICATE))
        return refuse(c, "ERR Replica can't interact with the keyspace");
    return ADMIT_RUN;
}

static enum admit_result check_good_replicas(struct call *c)
{
    return admit_has_replicas(c->worker) || !(admit_flags(c) & CMD_WRITE)
               ? ADMIT_RUN
               : refuse(c, REPLY_NOREPLICAS);
}

/* The UNSUBSCRIBE commands, RESET, QUIT, and EXEC, which may contain them. */
static bool may_unsubscribe(const struct command *cmd)
{
    return cmd->flags & CMD_EXEC ||
           (cmd->flags & CMD_SUBSCRIBER && !cmd->channels && cmd->role != ROLE_PING);
}

static enum admit_result check_subscriber(struct call *c)
{
    char text[192];
    if (may_unsubscribe(c->command) && subscriptions_must_stay(c->session))
        return retry_soon(c);
    if (c->session->reply.protocol != 2 || c->command->flags & CMD_SUBSCRIBER)
        return ADMIT_RUN;
    snprintf(
        text, sizeof(text),
        "ERR Can't execute '%s': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are "
        "allowed in this context",
        c->command->full_name);
    return refuse(c, text);
}

/* A primary without its data is asked to follow another one, or to serve. Sentinel takes -LOADING
 * for a sign of life, so PING gets another error. */
static enum admit_result check_lost(struct call *c)
{
    if (c->command->flags & (CMD_LOADING | CMD_EXEC) || c->command->role == ROLE_REPLICAOF)
        return ADMIT_RUN;
    return refuse(c, c->command->role == ROLE_PING
                         ? "ERR This primary has lost its data, which its replicas may have"
                         : "LOADING This primary has lost its data, which its replicas may have");
}

/* As Redis: what does not look at keys is answered, and most when the old data set still serves.
 * That may then be the one to go on with, for Sentinel too. */
static enum admit_result check_loading(struct call *c)
{
    const struct session *s = c->session;
    enum load_state state = load_state_get(&c->worker->node->load);
    bool all = state == LOAD_ALL;
    if (state == LOAD_LOST)
        return check_lost(c);
    uint32_t flags = c->command->flags, common = flags;
    if (flags & CMD_EXEC && s->flags & SESSION_MULTI && s->transaction->count > 0) {
        flags |= s->transaction->command_flags;
        common &= s->transaction->common_flags;
    }
    if (all ? common & CMD_LOADING
            : !(flags & CMD_NO_ASYNC_LOADING) || c->command->role == ROLE_REPLICAOF)
        return ADMIT_RUN;
    return refuse(c, ADMIT_LOADING);
}

static enum admit_result check_pause(struct call *c)
{
    enum pause_kind kind = pause_now(c->worker);
    bool waits =
        kind == PAUSE_ALL || (kind == PAUSE_WRITES &&
                              (admit_flags(c) & (CMD_WRITE | CMD_MAY_REPLICATE) || may_publish(c)));
    bool is_replica = c->session->flags & SESSION_REPLICA;
    /* Held replies need the replicas' acknowledgements, even during HOLD_ALL. */
    if (!waits || (is_replica && gate_replicates(c->worker)))
        return ADMIT_RUN;
    if (atomic_load_explicit(&c->worker->node->holds, memory_order_relaxed) & HOLD_ALL)
        return retry_soon(c); /* it lasts for some microseconds */
    /* Without its acknowledgements, a healthy replica would time out. */
    return is_replica ? ADMIT_RUN : retry_after_pause(c);
}

static enum admit_result enqueue(struct call *c)
{
    if (c->command->flags & (CMD_EXEC | CMD_ENDS_MULTI | CMD_NOT_QUEUED))
        return ADMIT_RUN;
    if (transaction_queue(c->session, c->command, call_flags(c), c->argv, c->argc))
        reply_raw(c->reply, slice_str("+QUEUED\r\n"));
    int64_t database;
    if (likely_false(c->command->role == ROLE_SELECT) && parse_i64(c->argv[1], &database) &&
        database >= 0 && database < ks_databases(c->ks->shared))
        transaction_select(c->session, (uint16_t)database);
    return ADMIT_DONE;
}

/* A reply that is silenced would be missing from EXEC's array. */
static bool allowed_in_multi(const struct call *c)
{
    if (c->command->role == ROLE_CLIENT_REPLY && !slice_equal_word(c->argv[2], "on"))
        return false;
    return !(c->command->flags & CMD_NO_MULTI) && c->command->nesting != NESTING_REFUSED;
}

/* Many bytes are copied in pieces, like many arguments. */
static enum admit_result admit_long(struct call *c)
{
    size_t bytes = 0;
    if (c->command->keys[0].begin == 0 || c->command->flags & CMD_PARKS || c->argc > WORK_ARGS_MAX)
        return ADMIT_RUN;
    /* A client's string usually stays in its query buffer, and at worst is only copied. */
    bool cheap = c->command->acl & ACL_STRING && c->command->flags & CMD_WRITE &&
                 !(c->session->flags & SESSION_PRIMARY);
    size_t most = cheap ? WORK_LIMIT(2 * WORK_BYTES_MAX, WORK_BYTES_MAX) : WORK_BYTES_MAX;
    for (uint32_t i = 1; i < c->argc && bytes <= most; i++)
        bytes += c->argv[i].len;
    if (bytes > most)
        c->verdict = CALL_NEEDS_CLAIM;
    return ADMIT_RUN;
}

#define TRY(check)                           \
    do {                                     \
        enum admit_result result_ = (check); \
        if (result_ != ADMIT_RUN)            \
            return result_;                  \
    } while (0)

/* Our primary has decided already what may run; only what nobody here could bear waits. */
static enum admit_result admit_primary(struct call *c)
{
    struct session *s = c->session;
    if (apply_owns_session(s))
        return admit_long(c); /* the batch was admitted as a whole */
    if (session_imports(s) && !upcalls.import->admit(c))
        return ADMIT_DONE;
    bool held = c->worker->write_limits & (WRITES_HELD | WRITES_BEHIND) ||
                (!session_imports(s) && gate_events_are_behind(c->worker)) ||
                (c->ks->crowded && (ks_crowded(c->ks) || ks_retired_is_stuck(c->ks)));
    if (likely_false(held) && admit_flags(c) & CMD_WRITE)
        return hold(c);
    TRY(check_publish(c));
    if (pause_may_be(c->worker->node))
        TRY(check_pause(c));
    if (likely_false(s->flags & (SESSION_MULTI | SESSION_QUERY_LONG)))
        TRY(check_working_memory(c));
    if (!(s->flags & SESSION_MULTI))
        return admit_long(c);
    return c->command->nesting == NESTING_REFUSED ? refuse(c, REPLY_NO_MULTI) : enqueue(c);
}

/* The cluster's view has this node as a primary already; the write barrier behind which it is one
 * is a moment away. */
static bool is_taking_over(struct node *node)
{
    const struct cluster_view *view =
        node->cluster != NULL ? cluster_view_get(node->cluster) : NULL;
    return view != NULL && view->primary;
}

/* The data is a copy, and may be an old one. */
static enum admit_result check_copy(struct call *c)
{
    struct node *node = c->worker->node;
    if (c->session->flags & SESSION_REDIRECTS)
        TRY(check_primary_redirect(c));
    if (admit_flags(c) & CMD_WRITE && is_taking_over(node))
        return refuse(c, "CLUSTERDOWN The cluster is down and only accepts read commands");
    if (!admit_may_write(c))
        return refuse(c, admit_write_refusal(c));
    if (admit_is_stale(c) && !bears_old_data(c))
        return refuse(c, "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set "
                         "to 'no'.");
    if (redirect_copy_lags(c->worker) && admit_flags(c) & CMD_READONLY)
        return refuse(c, "MASTERDOWN The data of this replica may be older than "
                         "'replica-max-lag-ms' allows.");
    if (apply_pending(c->worker) == 0 || !apply_holds_call(c))
        return ADMIT_RUN;
    return retry_soon(c);
}

static enum admit_result check_unusual(struct call *c)
{
    uint32_t flags = c->session->flags;
    c->ks->keeps_clocks = (flags & SESSION_NO_TOUCH) != 0; /* command_execute() ends it */
    if (flags & (SESSION_REPLICA | SESSION_MONITOR))
        TRY(check_replica(c));
    return flags & SESSION_REPLICA || !(flags & SESSION_PUBSUB) ? ADMIT_RUN : check_subscriber(c);
}

static enum admit_result admit_apart(struct call *c)
{
    const struct session *s = c->session;
    TRY(check_working_memory(c));
    enum admit_result result = s->flags & SESSION_MULTI ? enqueue(c) : admit_long(c);
    if (result == ADMIT_DONE || !(s->flags & SESSION_TRACKS))
        return result;
    c->tracks = tracked_kind(s);
    return ADMIT_TRACKED;
}

enum admit_result admit(struct call *c)
{
    struct session *s = c->session;
    const struct worker *w = c->worker;
    if (likely_false(!c->command || c->command->subcommands))
        TRY(resolve(c));
    s->last_command = c->command->id;
    if (likely_false(!command_arity_fits(c->command, c->argc)))
        return refuse_arity(c);
    if (likely_false(s->flags & (SESSION_PRIMARY | SESSION_METERED))) {
        if (s->flags & SESSION_PRIMARY)
            return admit_primary(c);
        TRY(check_limits(c));
    }
    if (likely_false(c->command->flags & CMD_PROTECTED))
        TRY(check_protected(c));
    if (likely_false(s->flags & SESSION_MULTI) && !allowed_in_multi(c))
        return refuse(c, REPLY_NO_MULTI);
    if (likely_false(!session_is_unrestricted(s)))
        TRY(check_user(c));
    /* Each check of the node's state needs an enum admit_check, or the pass would skip it. */
    if (admit_applies(w, ADMIT_CHECK_CLUSTER)) {
        if (!is_in_own_slot(c)) {
            TRY(check_redirect(c));
            TRY(check_site(c));
        }
        if (likely_false(gate_applies(w, cluster_view_get(w->node->cluster))))
            TRY(check_gate(c));
    } else if (gate_holds(w)) {
        TRY(check_gate(c));
    }
    if (admit_applies(w, ADMIT_CHECK_MEMORY))
        TRY(check_memory(c));
    if (admit_applies(w, ADMIT_CHECK_LOG))
        TRY(check_log(c));
    if (likely_false(admit_applies(w, ADMIT_CHECK_REPLICAS)))
        TRY(check_good_replicas(c));
    if (likely_false(admit_applies(w, ADMIT_CHECK_IS_REPLICA)))
        TRY(check_copy(c));
    if (likely_false(s->flags &
                     (SESSION_PUBSUB | SESSION_REPLICA | SESSION_MONITOR | SESSION_NO_TOUCH)))
        TRY(check_unusual(c));
    if (likely_false(c->command->flags & (CMD_MAY_REPLICATE | CMD_EXEC | CMD_PUBSUB) ||
                     admit_applies(w, ADMIT_CHECK_EVENTS) || admit_applies(w, ADMIT_CHECK_MONITOR)))
        TRY(check_publish(c));
    if (likely_false(admit_applies(w, ADMIT_CHECK_LOADING)))
        TRY(check_loading(c));
    if (likely_false(admit_applies(w, ADMIT_CHECK_PAUSE)))
        TRY(check_pause(c));
    if (likely_false(s->flags & (SESSION_MULTI | SESSION_QUERY_LONG | SESSION_TRACKS)))
        return admit_apart(c);
    return ADMIT_RUN;
}
