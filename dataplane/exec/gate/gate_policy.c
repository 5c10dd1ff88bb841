/* Follows the published policy, and decides what a change means for the replies that are held. */
#include <stdlib.h>
#include "aof.h"
#include "aof_commit.h"
#include "gate_private.h"
#include "hot.h"
#include "park.h"
#include "persistence_worker.h"

struct gate *gate_new(void)
{
    return worker_part_new(sizeof(struct gate));
}

void gate_free(struct worker *w)
{
    if (!w->exec->gate)
        return;
    gate_expiry_drop(w);
    gate_messages_free(w->exec->gate);
    free(w->exec->gate);
}

void gate_clock_set(struct worker *w, uint64_t (*now_us)(void))
{
    w->exec->gate->now_us = now_us;
}

void gate_abandon(struct session *s)
{
    if (!s->stream || (session_is_gated(s) && held_replies_of(s)->discards))
        return;
    metric_inc(sync_clients_closed);
    session_close_dropping_held(s);
}

/* ---- all clients ---- */

void gate_abandon_held(struct held_replies *h)
{
    gate_abandon(h->session);
}

/* A parked command that has not replied yet is judged by the policy at its end (gate_seal()), so
 * that blocked clients survive a change of the in-sync set. */
void gate_abandon_replied(struct held_replies *h)
{
    if (h->first || h->open.len > 0)
        gate_abandon(h->session);
}

static const struct command *command_in(const struct command *command, uint16_t id)
{
    const struct command *found = command->id == id ? command : NULL;
    for (const struct command *sub = command->subcommands; !found && sub && sub->name; sub++)
        found = command_in(sub, id);
    return found;
}

/* Holds the future reply of a command that was parked before the mode was switched on. */
static void parked_adopt(void *arg, struct session *s)
{
    if (!session_is_suspended(s) || s->flags & (SESSION_PRIMARY | SESSION_REPLICA) ||
        session_is_gated(s))
        return;
    const struct command *command = NULL;
    for (unsigned i = 0; !command && i < command_count(); i++)
        command = command_in(command_at(i), s->last_command);
    struct reply_source source = gate_source_of(s->worker, command);
    source.refusal = SYNC_REFUSAL_NONE;
    if (source.scope != SCOPE_NOTHING)
        held_replies_begin(s, 0)->parked = source;
}

/* ---- a new policy ---- */

static void on_change(void *worker, uint16_t slot)
{
    repl_pending_change(worker, slot);
}

static void holds_begin(struct worker *w)
{
    w->exec->gate->on_change = w->ks->on_change;
    w->ks->on_change = on_change;
    w->repl->gated = w->repl->gate_used = true;
    session_each(w, parked_adopt, NULL);
}

static void holds_end(struct worker *w)
{
    w->ks->on_change = w->exec->gate->on_change;
    w->repl->gated = false;
    held_replies_each(w, gate_release_all);
}

/* Applies g->policy and g->aof. The AOF needs no on_hidden, because it has the absolute TTLs. */
static void holds_update(struct worker *w)
{
    struct gate *g = w->exec->gate;
    bool holds = g->policy.holds || g->aof != AOF_HOLD_NONE;
    g->must_pass = true;
    w->exec->burst.gated = holds || g->policy.refusal;
    w->exec->burst.pass.is_current = false;
    w->repl->gated_sync = g->policy.holds;
    w->repl->gated_reads = g->policy.holds || g->aof == AOF_HOLD_SYNCED;
    w->ks->on_hidden = g->policy.holds ? gate_on_hidden : NULL;
    if (!g->policy.holds)
        gate_expiry_drop(w);
    if (holds && !gate_holds(w))
        holds_begin(w);
    else if (!holds && gate_holds(w))
        holds_end(w);
}

static hot_noinline void aof_hold_change(struct worker *w, enum aof_hold hold)
{
    struct gate *g = w->exec->gate;
    if (hold == AOF_HOLD_NONE)
        aof_hold_lift(w);
    if (hold > g->aof) {
        gate_commit_reset(w);
        aof_hold_restore(w);
        mailbox_wake(&w->node->persistence->aof->orders); /* it may have unsynced bytes */
    }
    g->aof = hold;
    holds_update(w);
}

/* A running script may write from now on, so a refusal that returns must apply to it. */
static void parked_readmit(struct held_replies *h)
{
    enum sync_refusal refusal = h->session->worker->exec->gate->policy.refusal;
    if (h->parked.refusal > refusal)
        h->parked.refusal = (uint8_t)refusal;
}

static hot_noinline void policy_change(struct worker *w, const struct sync_policy *policy)
{
    struct gate *g = w->exec->gate;
    bool held = g->policy.holds;
    bool breaks = policy->tenure != g->policy.tenure || policy->refusal > g->policy.refusal;
    bool relaxes = policy->refusal < g->policy.refusal;
    g->resumes |= g->policy.postpones;
    g->policy = *policy;
    if (held && breaks) {
        gate_runs_abandon(w);
        held_replies_each(w, policy->holds ? gate_abandon_replied : gate_abandon_held);
    }
    if (held && relaxes)
        held_replies_each(w, parked_readmit);
    if (policy->holds && (breaks || !held))
        gate_commit_reset(w);
    holds_update(w);
}

static const struct sync_policy *policy_of(const struct cluster_view *view)
{
    static const struct sync_policy off;
    return view ? &view->sync : &off;
}

bool gate_is_current(const struct worker *w, const struct cluster_view *view)
{
    const struct sync_policy *own = &w->exec->gate->policy, *policy = policy_of(view);
    return own->holds == policy->holds && own->refusal == policy->refusal &&
           own->tenure == policy->tenure && own->postpones == policy->postpones;
}

void gate_follow_slow(struct worker *w)
{
    struct gate *g = w->exec->gate;
    const struct cluster_view *view = w->node->cluster ? cluster_view_get(w->node->cluster) : NULL;
    const struct sync_policy *policy = policy_of(view);
    enum aof_hold hold = config_aof_hold();
    if (likely_false(hold != g->aof))
        aof_hold_change(w, hold);
    if (likely_false(!gate_is_current(w, view)))
        policy_change(w, policy);
    else if (policy->holds)
        g->policy = *policy; /* its replicas may have changed */
}

/* The lease may belong to a later tenure than the one that this lcore knows, so the policy is read
 * after it. */
bool gate_lease_check(struct worker *w, uint64_t *now_us)
{
    const struct gate *g = w->exec->gate;
    *now_us = w->now_us;
    if (!w->node->cluster)
        return true;
    if (g->now_us)
        *now_us = g->now_us();
    uint64_t until_us =
        atomic_load_explicit(&w->node->cluster->sync_lease_until_us, memory_order_acquire);
    gate_follow_slow(w);
    return *now_us < until_us || !g->policy.holds;
}
