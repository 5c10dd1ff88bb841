/* Once per loop iteration: seals the replies of parked commands, and sends what is committed. */
#include "gate_private.h"
#include "park.h"
#include "replicas_worker.h"

/* Neither a new lease nor a new policy wakes an lcore. */
#define POLL_US 1000

/* ---- sealing ---- */

/* Returns true if the policy has begun to refuse the command since it was admitted. A write must
 * then not be acknowledged, because the in-sync set may be too small. */
static bool is_refused_since(const struct sync_policy *policy, const struct reply_source *source)
{
    return sync_refuses_reads(policy->refusal) ||
           (source->writes && policy->refusal > source->refusal);
}

void gate_seal(struct held_replies *h)
{
    struct session *s = h->session;
    struct gate *g = s->worker->exec->gate;
    bool reveals = h->parked.scope && (h->open.len > 0 || h->open.failed);
    uint64_t dependency = reveals ? gate_dependency(s, &h->parked) : 0;
    if (reveals && (dependency == DEPENDENCY_LOST || is_refused_since(&g->policy, &h->parked)))
        gate_abandon(s);
    else if (reveals || h->first)
        held_replies_seal(h, dependency);
    g->must_pass |= reveals;
    if (!session_is_suspended(s))
        h->parked = (struct reply_source){0};
}

static bool written_seal(struct held_table *t)
{
    bool any = !LIST_EMPTY(&t->written);
    for (struct held_replies *h; (h = held_table_take_written(t));) {
        gate_seal(h);
        if (!h->first)
            held_replies_flush(h);
    }
    return any;
}

/* ---- releasing ---- */

void gate_release_all(struct held_replies *h)
{
    h->parked = (struct reply_source){0};
    while (h->first)
        held_replies_release(h);
    held_replies_flush(h);
}

/* Returns true if it has released something. May free h. */
static bool client_release(struct worker *w, struct held_replies *h, uint64_t now_us)
{
    struct gate *g = w->exec->gate;
    bool released = false;
    for (struct held_segment *first; (first = h->first); released = true) {
        first->dependency = repl_dependency_resolve(w->node, first->dependency);
        g->must_pass |= first->dependency >= REPL_UNPLACED;
        if (first->dependency >= g->pending_from)
            break;
        metric_inc(sync_reply_waits);
        metric_add(sync_reply_wait_us, now_us - first->since_us);
        held_replies_release(h);
    }
    if (released)
        held_replies_flush(h);
    return released;
}

/* All segments were sealed before the clock is read. */
static bool replies_release(struct worker *w, struct held_table *t)
{
    struct gate *g = w->exec->gate;
    uint64_t now_us;
    if (LIST_EMPTY(&t->waiting) || g->pending_from == 0 ||
        (g->pending_from == g->released_below && !g->must_pass))
        return false;
    g->must_pass = true;
    if (!gate_lease_check(w, &now_us))
        return false;
    g->must_pass = false;
    g->released_below = g->pending_from;
    bool released = false;
    struct held_replies *next;
    for (struct held_replies *h = LIST_FIRST(&t->waiting); h; h = next) {
        next = LIST_NEXT(h, waiting_link);
        released |= client_release(w, h, now_us);
    }
    return released;
}

/* ---- the loop ---- */

static bool is_waiting(const struct worker *w)
{
    const struct gate *g = w->exec->gate;
    return !LIST_EMPTY(&held_table_of(w)->waiting) || g->messages_first || g->hidden_first;
}

/* Returns the commit offset from which this lcore can release something, or 0 if that is unknown.
 */
static uint64_t awaited_offset(const struct worker *w)
{
    const struct gate *g = w->exec->gate;
    uint64_t oldest = gate_messages_dependency(g);
    const struct held_replies *h;
    LIST_FOREACH(h, &held_table_of(w)->waiting, waiting_link)
    {
        if (h->first->dependency < oldest)
            oldest = h->first->dependency;
    }
    uint64_t end = g->pending_from > 0 ? repl_bundle_end(w->repl->log, oldest) : UINT64_MAX;
    return end == UINT64_MAX ? 0 : end;
}

/* Asks to be woken by an acknowledgement. An lcore runs its loop once more after it has announced
 * its sleep, so either it sees the acknowledgement here, or the lcore that records it sees the bit.
 * Returns true if the lcore must not sleep. */
static bool listen_begin(struct worker *w)
{
    struct gate *g = w->exec->gate;
    uint64_t pending_from = g->pending_from;
    atomic_store_explicit(&w->replicas->gate_awaits, awaited_offset(w), memory_order_relaxed);
    atomic_fetch_or(&w->node->replicas->gate_lcores, UINT64_C(1) << w->id);
    g->listens = true;
    return g->policy.holds && (gate_commit_update(w) || g->pending_from != pending_from);
}

static void listen_end(struct worker *w)
{
    w->exec->gate->listens = false;
    atomic_fetch_and(&w->node->replicas->gate_lcores, ~(UINT64_C(1) << w->id));
}

bool gate_run_slow(struct worker *w)
{
    struct gate *g = w->exec->gate;
    gate_follow_slow(w);
    if (likely_false(g->resumes)) {
        g->resumes = false;
        sessions_readmit_paused(w);
    }
    if (!g->policy.holds && !g->messages_first && !g->listens)
        return false;
    struct held_table *t = held_table_of(w);
    bool work = gate_expiry_run(w);
    work |= written_seal(t);
    bool again = g->policy.holds && gate_commit_update(w);
    work |= gate_messages_run(w);
    work |= replies_release(w, t);
    bool waits = is_waiting(w);
    work |= waits && again;
    if (waits && !work && w->node->lcore_count > 1 &&
        atomic_load_explicit(&w->mailbox.sleeping, memory_order_relaxed))
        return listen_begin(w);
    if (g->listens)
        listen_end(w);
    return work;
}

uint64_t gate_next_us(const struct worker *w)
{
    if (!w->node->cluster)
        return UINT64_MAX;
    if (gate_holds(w) && !LIST_EMPTY(&held_table_of(w)->written))
        return 0; /* a job has ended after gate_run() */
    return is_waiting(w) ? w->now_us + POLL_US : UINT64_MAX;
}
