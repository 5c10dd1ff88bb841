#include "replica_wait.h"
#include <stdlib.h>
#include "aggregate.h"
#include "aof_rewrite.h"
#include "blocking.h"
#include "check.h"
#include "families.h"
#include "handler.h"
#include "job.h"
#include "numbers.h"
#include "park.h"
#include "persistence_worker.h"
#include "repl_feed.h"
#include "repl_log.h"
#include "reserve.h"
#include "shard_ack.h"

#define OFFSET_UNKNOWN UINT64_MAX /* the client's last write is not in the log yet */

#define POLL_US 5000 /* for the local AOF and the cluster view, which wake no lcore */

struct replica_wait {
    struct replica_wait *next;
    struct session *session;
    uint64_t offset, deadline_us; /* deadline_us is 0 without a timeout */
    int64_t wanted;               /* number of replicas */
    bool stored;                  /* WAITAOF: the replicas must have synced their AOFs */
    bool local;                   /* WAITAOF: the local AOF must be synced too */
    bool shard;                   /* MIGRATE: the cluster view determines wanted */
    bool ack_requested;           /* GETACK has been requested for this offset */
};

static int64_t acked_replicas(struct worker *w, const struct replica_wait *wait)
{
    if (wait->offset == OFFSET_UNKNOWN)
        return 0;
    return wait->stored ? repl_replicas_stored(&w->node->repl, wait->offset)
                        : repl_replicas_acked(&w->node->repl, wait->offset);
}

static bool local_aof_synced(const struct worker *w, const struct replica_wait *wait)
{
    const struct node *node = w->node;
    return wait->offset != OFFSET_UNKNOWN && aof_is_on(node->persistence->aof) &&
           aof_is_whole(node) && aof_stored(node) >= wait->offset;
}

static bool is_fulfilled(struct worker *w, const struct replica_wait *wait)
{
    if (wait->shard)
        return shard_has_acked(w->node, wait->offset);
    return acked_replicas(w, wait) >= wait->wanted && (!wait->local || local_aof_synced(w, wait));
}

static void reply_shard(struct worker *w, const struct replica_wait *wait, struct reply *r)
{
    if (is_fulfilled(w, wait))
        reply_ok(r);
    else if (shard_replicas_failed(w->node))
        reply_error(r, "NOREPLICAS All replicas of the target have failed, so the keys were not "
                       "moved. Restore or forget them, or set migrate-replica-timeout 0 on the "
                       "target.");
    else
        reply_error(r, "NOREPLICAS The target's replicas did not confirm the keys in time, so the "
                       "keys were not moved. Check its replication links, the timeout of MIGRATE "
                       "and migrate-replica-timeout.");
}

static void reply_state(struct worker *w, const struct replica_wait *wait, struct reply *r)
{
    if (wait->shard) {
        reply_shard(w, wait, r);
        return;
    }
    if (wait->stored) {
        reply_array(r, 2);
        reply_i64(r, local_aof_synced(w, wait));
    }
    reply_i64(r, acked_replicas(w, wait));
}

/* ---- the list of waiting clients ---- */

static void lcore_waits(struct worker *w, bool waits)
{
    uint64_t bit = UINT64_C(1) << w->id;
    if (waits)
        atomic_fetch_or(&w->node->repl.waiting_lcores, bit);
    else
        atomic_fetch_and(&w->node->repl.waiting_lcores, ~bit);
}

static void wait_remove(struct replica_wait *wait)
{
    struct worker *w = wait->session->worker;
    struct replica_wait **at = &w->server->replica_waits;
    while (*at != wait)
        at = &(*at)->next;
    *at = wait->next;
    if (!w->server->replica_waits)
        lcore_waits(w, false);
    atomic_fetch_sub_explicit(&w->node->repl.waiting_clients, 1, memory_order_relaxed);
    free(wait);
}

static void wait_cancel(struct session *s)
{
    wait_remove(s->parked);
}

static void wait_end(struct replica_wait *wait, const char *error)
{
    struct session *s = wait->session;
    if (error)
        reply_error(&s->reply, error);
    else
        reply_state(s->worker, wait, &s->reply);
    wait_remove(wait);
    session_unpark(s);
}

/* ---- each loop iteration ---- */

#define REPLY_AOF_IS_OFF \
    "ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled."

static bool wait_over(struct replica_wait *wait)
{
    struct worker *w = wait->session->worker;
    if (wait->offset == OFFSET_UNKNOWN)
        wait->offset = repl_client_offset(wait->session);
    return is_fulfilled(w, wait) || (wait->deadline_us && wait->deadline_us <= w->now_us) ||
           (wait->shard && shard_replicas_failed(w->node));
}

/* Fails all waits and closes their connections. On a replica, acknowledgements refer to a different
 * stream, and only the primary's data may enter the log, so no GETACK. The view shows the new role
 * before the write barrier at which the role changes. */
static void role_lost(struct worker *w)
{
    while (w->server->replica_waits) {
        struct session *s = w->server->replica_waits->session;
        wait_end(w->server->replica_waits, BLOCKING_ROLE_ERROR);
        session_close(s, true);
    }
}

void replica_waits_run(struct worker *w)
{
    struct replica_wait *next;
    if (repl_is_replica(&w->node->repl))
        role_lost(w);
    bool request_ack = false;
    for (struct replica_wait *wait = w->server->replica_waits; wait; wait = next) {
        next = wait->next;
        if (wait->local && !w->config->appendonly) {
            wait_end(wait, REPLY_AOF_IS_OFF);
        } else if (wait_over(wait)) {
            wait_end(wait, NULL);
        } else if (!wait->ack_requested && wait->offset != OFFSET_UNKNOWN) {
            wait->ack_requested = request_ack = true;
        }
    }
    if (request_ack)
        shard_ack_request(w->node);
}

uint64_t replica_waits_next_us(const struct worker *w)
{
    uint64_t next_us = UINT64_MAX;
    for (const struct replica_wait *wait = w->server->replica_waits; wait; wait = wait->next) {
        if (wait->offset == OFFSET_UNKNOWN)
            return 0;
        if (wait->deadline_us && wait->deadline_us < next_us)
            next_us = wait->deadline_us;
        if ((wait->local || wait->shard) && w->now_us + POLL_US < next_us)
            next_us = w->now_us + POLL_US;
    }
    return next_us;
}

static bool wait_unblock(struct session *s, const char *error)
{
    wait_end(s->parked, error);
    return true;
}

static const struct park_reason for_replicas = {.cancel = wait_cancel, .unblock = wait_unblock};

/* ---- WAIT, WAITAOF ---- */

static void wait_begin(struct call *c, const struct replica_wait *params, int64_t timeout_ms)
{
    struct worker *w = c->worker;
    struct replica_wait *wait = must_malloc(sizeof(*wait));
    *wait = *params;
    wait->session = c->session;
    wait->next = w->server->replica_waits;
    if (timeout_ms > 0 && timeout_ms < INT64_MAX / 1000)
        wait->deadline_us = w->now_us + (uint64_t)timeout_ms * 1000;
    w->server->replica_waits = wait;
    lcore_waits(w, true);
    atomic_fetch_add_explicit(&w->node->repl.waiting_clients, 1, memory_order_relaxed);
    session_park(c->session, &for_replicas, wait);
}

static void wait_or_reply(struct call *c, struct replica_wait *wait, int64_t timeout_ms)
{
    wait->offset = repl_client_offset(c->session);
    if (is_fulfilled(c->worker, wait) || !call_may_block(c))
        reply_state(c->worker, wait, c->reply);
    else
        wait_begin(c, wait, timeout_ms);
}

/* A command on a fiber has parked its client already. It polls for the acknowledgement that each
 * replica sends once per second. */
static void wait_on_fiber(struct call *c, struct replica_wait *wait, int64_t timeout_ms)
{
    struct worker *w = c->worker;
    wait->session = c->session;
    wait->offset = OFFSET_UNKNOWN;
    wait->deadline_us = w->now_us + (uint64_t)timeout_ms * 1000;
    while (!wait_over(wait) && !jobs_ending(w) && !(c->session->flags & SESSION_CLOSING))
        call_sleep(c, w->now_us + POLL_US);
    if (repl_is_replica(&w->node->repl))
        reply_error(c->reply, BLOCKING_ROLE_ERROR);
    else
        reply_state(w, wait, c->reply);
}

void replica_wait_shard(struct call *c, int64_t timeout_ms)
{
    struct replica_wait wait = {.shard = true};
    if (call_is_time_sliced(c))
        wait_on_fiber(c, &wait, timeout_ms);
    else
        wait_or_reply(c, &wait, timeout_ms);
}

void cmd_wait(struct call *c)
{
    struct replica_wait wait = {0};
    int64_t timeout_ms;
    if (repl_is_replica(&c->worker->node->repl))
        reply_error(c->reply,
                    "ERR WAIT cannot be used with replica instances. Please also note that since "
                    "Redis 4.0 if a replica is configured to be writable (which is not the "
                    "default) writes to replicas are just local and are not propagated.");
    else if (arg_i64(c, c->argv[1], &wait.wanted) && call_timeout_ms(c, c->argv[2], &timeout_ms))
        wait_or_reply(c, &wait, timeout_ms);
}

/* Returns false after an error reply. */
static bool waitaof_parse(struct call *c, struct replica_wait *wait, int64_t *timeout_ms)
{
    int64_t local;
    if (!arg_i64(c, c->argv[1], &local))
        return false;
    if (local < 0 || local > 1) {
        reply_error(c->reply, "ERR value is out of range, value must between 0 and 1");
        return false;
    }
    if (!parse_i64(c->argv[2], &wait->wanted) || wait->wanted < 0) {
        reply_error(c->reply, "ERR value is out of range, must be positive");
        return false;
    }
    *wait = (struct replica_wait){.wanted = wait->wanted, .stored = true, .local = local == 1};
    return call_timeout_ms(c, c->argv[3], timeout_ms);
}

void cmd_waitaof(struct call *c)
{
    struct replica_wait wait = {0};
    int64_t timeout_ms;
    if (!waitaof_parse(c, &wait, &timeout_ms))
        return;
    if (repl_is_replica(&c->worker->node->repl))
        reply_error(c->reply,
                    "ERR WAITAOF cannot be used with replica instances. Please also note that "
                    "writes to replicas are just local and are not propagated.");
    else if (wait.local && !c->worker->config->appendonly)
        reply_error(c->reply, REPLY_AOF_IS_OFF);
    else
        wait_or_reply(c, &wait, timeout_ms);
}
