/* At the end of a burst, takes back the replies that must wait. */
#include "gate_private.h"

static void runs_clear(struct gate *g)
{
    g->run_count = 0;
    g->run_session = NULL;
    g->may_hold = false;
}

/* Returns the session's held replies, to which the run's replies from that offset on are moved. */
static struct held_replies *run_take_back(const struct gate_run *run, size_t from)
{
    struct session *s = run->session;
    return session_is_gated(s) ? held_replies_of(s)
                               : held_replies_begin(s, s->stream->out.len - from);
}

void gate_runs_abandon(struct worker *w)
{
    struct gate *g = w->exec->gate;
    for (const struct gate_run *run = g->runs; run < g->runs + g->run_count; run++) {
        (void)run_take_back(run, run->from);
        gate_abandon(run->session);
    }
    runs_clear(g);
}

static void run_hold(struct worker *w, const struct gate_run *run, bool serves)
{
    struct gate *g = w->exec->gate;
    struct session *s = run->session;
    uint64_t dependency = run->dependency;
    if (dependency != DEPENDENCY_LOST)
        dependency = repl_dependency_resolve(w->node, dependency);
    size_t from = serves ? run->waits_from : run->from;
    /* After CLIENT REPLY OFF, the client's next reply confirms its writes. */
    bool barrier = g->aof != AOF_HOLD_NONE && dependency != 0 && dependency >= g->pending_from;
    if (!session_is_gated(s) && !barrier &&
        ((serves && dependency < g->pending_from) || from == s->stream->out.len))
        return;
    struct held_replies *h = run_take_back(run, from);
    if (likely_false(dependency == DEPENDENCY_LOST))
        gate_abandon(s);
    (barrier ? held_replies_barrier : held_replies_seal)(h, dependency);
    g->must_pass |= dependency < g->pending_from || dependency >= REPL_UNPLACED;
}

void gate_settle(struct worker *w)
{
    struct gate *g = w->exec->gate;
    uint64_t now_us;
    if (g->run_count == 0)
        return;
    bool leased = gate_lease_check(w, &now_us);
    if (likely_true(w->repl->gated)) {
        (void)gate_commit_update(w);
        bool serves = leased && g->pending_from > 0;
        uint32_t count = !serves || g->may_hold ? g->run_count : 0;
        for (const struct gate_run *run = g->runs; run < g->runs + count; run++) {
            if (!serves || run->waits_from != SIZE_MAX || session_is_gated(run->session))
                run_hold(w, run, serves);
        }
    }
    runs_clear(g);
}
