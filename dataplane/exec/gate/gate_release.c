/* Once per loop iteration: seals the replies of parked commands, and sends what is committed. */
#include "gate_private.h"
#include "park.h"

/* ---- sealing ---- */

/* Returns true if the policy has begun to refuse the command since it was admitted. A write must
 * then not be acknowledged, because the in-sync set may be too small. */
static bool is_refused_since(const struct sync_policy *policy, const struct reply_source *source)
{
    return policy->holds && (sync_refuses_reads(policy->refusal) ||
                             (source->writes && policy->refusal > source->refusal));
}

void gate_seal(struct held_replies *h)
{
    struct session *s = h->session;
    struct gate *g = s->worker->exec->gate;
    bool ended = g->aof != AOF_HOLD_NONE && !session_is_suspended(s); /* its reply may be muted */
    bool reveals = h->parked.scope && (h->open.len > 0 || h->open.failed || ended);
    uint64_t dependency = reveals ? gate_dependency(s, &h->parked) : 0;
    if (reveals && (dependency == DEPENDENCY_LOST || is_refused_since(&g->policy, &h->parked)))
        gate_abandon(s);
    else if (reveals)
        held_replies_barrier(h, dependency);
    else if (h->first)
        held_replies_seal(h, dependency);
    g->must_pass |= reveals;
    if (!session_is_suspended(s))
        h->parked = (struct reply_source){0};
}

bool gate_written_seal(struct held_table *t)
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
bool gate_replies_release(struct worker *w, struct held_table *t)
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
