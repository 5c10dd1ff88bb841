#include "admit_list.h"
#include <stdio.h>
#include "acl_log.h"
#include "admit_checks.h"
#include "admit_copy.h"
#include "admit_writes.h"
#include "apply_readers.h"
#include "cluster_view.h"
#include "exec_worker.h"
#include "gate.h"
#include "hot.h"
#include "pause.h"
#include "permit.h"
#include "redirect.h"
#include "site_admit.h"
#include "subscribe.h"
#include "transaction.h"

/* ---- the user and the slot ---- */

static enum admit_decision check_user(struct call *c, struct admit_refusal *r)
{
    uint32_t at;
    if (permit_check_fast(c))
        return ADMIT_PASS;
    if (session_needs_auth(c->session) && !(c->command->flags & CMD_NO_AUTH))
        return admit_refuse(r, REPLY_NOAUTH);
    enum permit permit = permit_check_slow(c, &at);
    if (likely_true(permit == PERMIT_GIVEN))
        return ADMIT_PASS;
    if (!session_user(c->session)) /* deleted, but acl_recheck.h has not reached the client yet */
        return ADMIT_CLOSE;
    acl_log_refused(c, permit, at,
                    c->session->flags & SESSION_MULTI ? ACL_IN_MULTI : ACL_IN_NOTHING);
    return admit_refuse(r, permit_text(permit, c, r->buffer));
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

static enum admit_decision check_slot(struct call *c, struct admit_refusal *r)
{
    bool waits = false;
    r->text = r->buffer;
    if (redirect_admit(c, r->buffer, &waits) != REDIRECT_NONE)
        return ADMIT_REDIRECT;
    return likely_true(!waits) ? ADMIT_PASS : ADMIT_HOLD;
}

static enum admit_decision check_site(struct call *c, struct admit_refusal *r)
{
    if (likely_true(!site_is_read_only(c->worker->node->cluster)))
        return ADMIT_PASS;
    const char *error = site_refusal(c, admit_flags(c));
    return error ? admit_refuse(r, error) : ADMIT_PASS;
}

/* The reply gate. It comes after the slot's check, so its view is not an older one. */
static hot_noinline enum admit_decision check_gate(struct call *c, struct admit_refusal *r)
{
    const char *error;
    switch (gate_admit(c, admit_flags(c), &error)) {
    case GATE_REFUSE:
        return admit_refuse(r, error);
    case GATE_LATER:
        return admit_hold_write();
    case GATE_POSTPONE:
        return ADMIT_PAUSE;
    default:
        return ADMIT_PASS;
    }
}

/* ---- replicas ---- */

/* Whether an old copy will do, for each command of a transaction that ends. */
static bool bears_old_data(const struct call *c)
{
    const struct session *s = c->session;
    uint32_t flags = call_flags(c);
    if (flags & CMD_EXEC && s->flags & SESSION_MULTI && s->transaction->count > 0)
        flags &= s->transaction->common_flags;
    return flags & CMD_STALE;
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
static enum admit_decision check_copy(struct call *c, struct admit_refusal *r)
{
    struct node *node = c->worker->node;
    if (c->session->flags & SESSION_REDIRECTS)
        ADMIT_TRY(admit_check_primary(c, r));
    if (admit_flags(c) & CMD_WRITE && is_taking_over(node))
        return admit_refuse(r, "CLUSTERDOWN The cluster is down and only accepts read commands");
    if (!admit_may_write(c))
        return admit_refuse(r, admit_write_refusal(c));
    if (admit_is_stale(c) && !bears_old_data(c))
        return admit_refuse(
            r, "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set "
               "to 'no'.");
    if (admit_flags(c) & CMD_READONLY && admit_copy_is_missing(c->worker))
        return admit_refuse(r, ADMIT_NO_COPY);
    if (redirect_copy_lags(c->worker) && admit_flags(c) & CMD_READONLY)
        return admit_refuse(r, "MASTERDOWN The data of this replica may be older than "
                               "'replica-max-lag-ms' allows.");
    if (apply_pending(c->worker) == 0 || !apply_holds_call(c))
        return ADMIT_PASS;
    return ADMIT_HOLD;
}

/* ---- the client's mode, loading and pauses ---- */

/* Who follows the log has its data from there; MONITOR makes a client one of its kind, as in Redis.
 */
static enum admit_decision check_replica(struct call *c, struct admit_refusal *r)
{
    if (c->command->flags & (CMD_WRITE | CMD_READONLY | CMD_MAY_REPLICATE))
        return admit_refuse(r, "ERR Replica can't interact with the keyspace");
    return ADMIT_PASS;
}

/* The UNSUBSCRIBE commands, RESET, QUIT, and EXEC, which may contain them. */
static bool may_unsubscribe(const struct command *cmd)
{
    return cmd->flags & CMD_EXEC ||
           (cmd->flags & CMD_SUBSCRIBER && !cmd->channels && cmd->role != ROLE_PING);
}

static enum admit_decision check_subscriber(struct call *c, struct admit_refusal *r)
{
    if (may_unsubscribe(c->command) && subscriptions_must_stay(c->session))
        return ADMIT_HOLD;
    if (c->session->reply.protocol != 2 || c->command->flags & CMD_SUBSCRIBER)
        return ADMIT_PASS;
    snprintf(
        r->buffer, sizeof(r->buffer),
        "ERR Can't execute '%s': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are "
        "allowed in this context",
        c->command->full_name);
    return admit_refuse(r, r->buffer);
}

static enum admit_decision check_mode(struct call *c, struct admit_refusal *r)
{
    uint32_t flags = c->session->flags;
    if (flags & (SESSION_REPLICA | SESSION_MONITOR))
        ADMIT_TRY(check_replica(c, r));
    bool subscribes = flags & SESSION_PUBSUB && !(flags & SESSION_REPLICA);
    return subscribes ? check_subscriber(c, r) : ADMIT_PASS;
}

/* A primary without its data is asked to follow another one, or to serve. Sentinel takes -LOADING
 * for a sign of life, so PING gets another error. */
static enum admit_decision check_lost(struct call *c, struct admit_refusal *r)
{
    if (c->command->flags & (CMD_LOADING | CMD_EXEC) || c->command->role == ROLE_REPLICAOF)
        return ADMIT_PASS;
    return admit_refuse(
        r, c->command->role == ROLE_PING
               ? "ERR This primary has lost its data, which its replicas may have"
               : "LOADING This primary has lost its data, which its replicas may have");
}

/* As Redis: what does not look at keys is answered, and most when the old data set still serves.
 * That may then be the one to go on with, for Sentinel too. */
static enum admit_decision check_loading(struct call *c, struct admit_refusal *r)
{
    const struct session *s = c->session;
    enum load_state state = load_state_get(&c->worker->node->load);
    bool all = state == LOAD_ALL;
    if (state == LOAD_LOST)
        return check_lost(c, r);
    uint32_t flags = c->command->flags, common = flags;
    if (flags & CMD_EXEC && s->flags & SESSION_MULTI && s->transaction->count > 0) {
        flags |= s->transaction->command_flags;
        common &= s->transaction->common_flags;
    }
    if (all ? common & CMD_LOADING
            : !(flags & CMD_NO_ASYNC_LOADING) || c->command->role == ROLE_REPLICAOF)
        return ADMIT_PASS;
    return admit_refuse(r, ADMIT_LOADING);
}

enum admit_decision admit_check_pause(struct call *c)
{
    enum pause_kind kind = pause_now(c->worker);
    bool waits = kind == PAUSE_ALL ||
                 (kind == PAUSE_WRITES &&
                  (admit_flags(c) & (CMD_WRITE | CMD_MAY_REPLICATE) || admit_may_publish(c)));
    bool is_replica = c->session->flags & SESSION_REPLICA;
    /* Held replies need the replicas' acknowledgements, even during HOLD_ALL. */
    if (!waits || (is_replica && gate_replicates(c->worker)))
        return ADMIT_PASS;
    if (atomic_load_explicit(&c->worker->node->holds, memory_order_relaxed) & HOLD_ALL)
        return ADMIT_HOLD; /* it lasts for some microseconds */
    /* Without its acknowledgements, a healthy replica would time out. */
    return is_replica ? ADMIT_PASS : ADMIT_PAUSE;
}

/* ---- the list ---- */

/* Each check of the node's state needs an enum admit_check, or the pass would skip it. */
enum admit_decision admit_decide(struct call *c, struct admit_refusal *r)
{
    const struct session *s = c->session;
    const struct worker *w = c->worker;
    r->reveals_nothing = false;
    if (likely_false(!session_is_unrestricted(s)))
        ADMIT_TRY(check_user(c, r));
    if (admit_applies(w, ADMIT_CHECK_CLUSTER)) {
        if (!is_in_own_slot(c)) {
            ADMIT_TRY(check_slot(c, r));
            ADMIT_TRY(check_site(c, r));
        }
        if (likely_false(gate_applies(w, cluster_view_get(w->node->cluster))))
            ADMIT_TRY(check_gate(c, r));
    } else if (gate_holds(w)) {
        ADMIT_TRY(check_gate(c, r));
    }
    if (admit_applies(w, ADMIT_CHECK_MEMORY))
        ADMIT_TRY(admit_check_memory(c, r));
    if (admit_applies(w, ADMIT_CHECK_LOG))
        ADMIT_TRY(admit_check_log(c));
    if (likely_false(admit_applies(w, ADMIT_CHECK_REPLICAS)))
        ADMIT_TRY(admit_check_good_replicas(c, r));
    if (likely_false(admit_applies(w, ADMIT_CHECK_IS_REPLICA)))
        ADMIT_TRY(check_copy(c, r));
    if (likely_false(s->flags & (SESSION_PUBSUB | SESSION_REPLICA | SESSION_MONITOR)))
        ADMIT_TRY(check_mode(c, r));
    if (likely_false(c->command->flags & (CMD_MAY_REPLICATE | CMD_EXEC | CMD_PUBSUB) ||
                     admit_applies(w, ADMIT_CHECK_EVENTS) || admit_applies(w, ADMIT_CHECK_MONITOR)))
        ADMIT_TRY(admit_check_publish(c));
    if (likely_false(admit_applies(w, ADMIT_CHECK_LOADING)))
        ADMIT_TRY(check_loading(c, r));
    if (likely_false(admit_applies(w, ADMIT_CHECK_PAUSE)))
        ADMIT_TRY(admit_check_pause(c));
    return ADMIT_PASS;
}

/* A slot that is about to change hands waits for the command's claim, so the command need not. */
enum admit_decision admit_decide_keys(struct call *c, struct admit_refusal *r)
{
    r->reveals_nothing = false;
    if (!session_is_unrestricted(c->session))
        ADMIT_TRY(check_user(c, r));
    return check_slot(c, r) == ADMIT_REDIRECT ? ADMIT_REDIRECT : ADMIT_PASS;
}
