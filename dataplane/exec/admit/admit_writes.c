#include "admit_writes.h"
#include <string.h>
#include "admit_checks.h"
#include "admit_copy.h"
#include "aof.h"
#include "client_names.h"
#include "eviction_policy.h"
#include "gate.h"
#include "handler.h"
#include "hot.h"
#include "metrics.h"
#include "propagate.h"
#include "rdb_save.h"
#include "repl_feed.h"
#include "reservation.h"
#include "slot_pause.h"
#include "subscribe.h"
#include "transaction.h"

/* Redis' words. */
#define REPLY_MISCONF                                                                              \
    "MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to "  \
    "disk. Commands that may modify the data set are disabled, because this instance is "          \
    "configured to report errors during writes if RDB snapshotting fails "                         \
    "(stop-writes-on-bgsave-error option). Please check the Redis logs for details about the RDB " \
    "error."

#define REPLY_NOREPLICAS "NOREPLICAS Not enough good replicas to write."

size_t admit_request_bytes(const struct call *c)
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

enum admit_decision admit_hold_write(void)
{
    metric_inc(writes_held);
    return ADMIT_HOLD;
}

/* A replica's own lack of memory or disk space must not keep a client from finding the primary. */
static enum admit_decision refuse_write(struct call *c, struct admit_refusal *r, const char *text)
{
    enum admit_decision redirected = admit_check_primary(c, r);
    return redirected == ADMIT_PASS ? admit_refuse(r, text) : redirected;
}

/* A script without a shebang does not declare whether it writes, and cannot wait once it runs. So
 * backpressure treats it as a write, also in a transaction. */
static bool may_write(const struct call *c, uint32_t flags)
{
    return flags & CMD_WRITE ||
           (flags & CMD_MAY_REPLICATE && (flags & CMD_EXEC || c->command->acl & ACL_SCRIPTING));
}

/* A transaction's flags show SPUBLISH only as CMD_PUBSUB. */
bool admit_may_publish(const struct call *c)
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
    return flags & (CMD_WRITE | CMD_MAY_REPLICATE) || (alone && admit_may_publish(c));
}

/* Records pile up behind those of a descheduled lcore, or a replica is too far behind. */
enum admit_decision admit_check_log(struct call *c)
{
    bool holds = repl_feed_holds(c->worker);
    return holds && may_log(c, admit_flags(c)) ? admit_hold_write() : ADMIT_PASS;
}

/* Messages, events or lines for MONITOR pile up faster than they are delivered. */
enum admit_decision admit_check_publish(struct call *c)
{
    struct worker *w = c->worker;
    w->publisher = c->session->id;
    if (likely_true(w->backlog.full == 0))
        return ADMIT_PASS;
    bool shown = atomic_load_explicit(&w->node->monitor_lcores, memory_order_relaxed) != 0;
    uint32_t publishes = CMD_MAY_REPLICATE | (w->config->notify_events != 0 ? CMD_WRITE : 0u);
    if (!backlog_holds(c->session) ||
        !(shown || admit_flags(c) & publishes || admit_may_publish(c)))
        return ADMIT_PASS;
    return ADMIT_HOLD;
}

/* Applications test their handling of -OOM with "maxmemory 1", which even an empty Redis exceeds.
 * An empty keyspace here uses no memory. */
static bool is_always_full(const struct call *c)
{
    return c->worker->config->maxmemory_bytes == 1 && ks_deletes_expired(c->ks);
}

/* RESTORE-ASKING without a payload stores nothing. MIGRATE needs it to confirm or discard the keys
 * that have just filled the memory. */
static hot_noinline enum admit_decision refuse_oom(struct call *c, struct admit_refusal *r)
{
    if (c->command->flags & CMD_ASKING && c->argc > 4 && c->argv[3].len == 0)
        return ADMIT_PASS;
    return refuse_write(c, r, REPLY_OOM);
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

static hot_noinline enum admit_decision refuse_unwritten(struct call *c, struct admit_refusal *r)
{
    r->reveals_nothing = true;
    return refuse_write(c, r, aof_refusal(c->worker->node, false));
}

/* Writes wait before they run, so that the reads of their slots continue. Sentinel replaces a
 * primary only if PING fails, and names its connections "sentinel-ID-cmd". */
static hot_noinline enum admit_decision check_stalled(struct call *c, struct admit_refusal *r,
                                                      uint32_t flags)
{
    if (c->command->role == ROLE_PING &&
        strncmp(client_attr(c->session, CLIENT_NAME), "sentinel-", 9) == 0)
        return refuse_unwritten(c, r);
    return flags & CMD_WRITE && repl_is_on(c->worker) ? ADMIT_PAUSE : ADMIT_PASS;
}

/* Like a script alone, it is not refused for lack of memory. Each of the script's commands is. */
static bool is_scripted_transaction(uint32_t flags)
{
    return (flags & (CMD_EXEC | CMD_MAY_REPLICATE)) == (CMD_EXEC | CMD_MAY_REPLICATE);
}

bool admit_may_grow(const struct call *c)
{
    uint32_t flags = admit_flags(c);
    return flags & CMD_DENYOOM || is_scripted_transaction(flags) ||
           (c->command->acl & ACL_SCRIPTING && flags & CMD_MAY_REPLICATE);
}

enum admit_decision admit_check_memory(struct call *c, struct admit_refusal *r)
{
    uint32_t flags = admit_flags(c);
    bool grows = flags & CMD_DENYOOM; /* a queue has a bound of its own */
    bool may_grow = c->command->acl & ACL_SCRIPTING || is_scripted_transaction(flags);
    uint8_t limits = c->worker->write_limits;
    /* A save may have succeeded since this lcore's last tick. */
    if (likely_false(limits & WRITES_REFUSED) && rdb_save_refusal_update(c->worker) &&
        (flags & CMD_WRITE || c->command->role == ROLE_PING))
        return refuse_write(c, r, REPLY_MISCONF);
    if (likely_false(limits & WRITES_UNWRITTEN) &&
        (flags & CMD_WRITE || c->command->role == ROLE_PING))
        return refuse_unwritten(c, r);
    if (likely_false(limits & WRITES_STALLED))
        ADMIT_TRY(check_stalled(c, r, flags));
    if (may_write(c, flags) && (limits & WRITES_HELD || ks_crowded(c->ks)))
        return admit_hold_write();
    if (likely_false(limits & WRITES_BEHIND) && may_log(c, flags))
        return admit_hold_write();
    if (likely_false(c->ks->crowded) && flags & CMD_WRITE && retired_memory_refuses(c))
        return refuse_oom(c, r);
    if (likely_false(limits & WRITES_SLOTS_PAUSED) && flags & (CMD_WRITE | CMD_MAY_REPLICATE) &&
        slot_pause_holds(c))
        return admit_hold_write();
    if (likely_false(limits & WRITES_NO_MEMORY) && grows)
        return refuse_oom(c, r);
    if (!(grows || may_grow) || !c->worker->config->maxmemory_bytes)
        return ADMIT_PASS;
    /* A suspended command has paid for its arguments at its first admission. If each admission took
     * that much eviction credit, a large one would never pass two in a row. */
    switch (ks_make_room(c->ks, c->work ? 0 : admit_request_bytes(c))) {
    case KS_ROOM_LATER:
        return admit_hold_write();
    case KS_ROOM_NONE:
        return grows ? refuse_oom(c, r) : ADMIT_PASS;
    default:
        return grows && is_always_full(c) ? refuse_write(c, r, REPLY_OOM) : ADMIT_PASS;
    }
}

enum admit_decision admit_check_good_replicas(struct call *c, struct admit_refusal *r)
{
    return admit_has_replicas(c->worker) || !(admit_flags(c) & CMD_WRITE)
               ? ADMIT_PASS
               : admit_refuse(r, REPLY_NOREPLICAS);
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
