#include "gate_loop.h"
#include "aof_commit.h"
#include "cluster_view.h"
#include "field_expiry.h"
#include "gate_private.h"
#include "park.h"
#include "replicas_worker.h"

/* Neither a new lease nor a new policy wakes an lcore. */
#define POLL_US 1000
#define STALLED_POLL_US 100000
#define DELETIONS_MAX 32 /* per loop iteration */

/* Deletes keys and fields that readers have seen as expired. Returns true if it did. */
static bool expired_delete(struct worker *w)
{
    struct gate *g = w->exec->gate;
    unsigned steps = 0;
    for (; g->hidden_first && steps < DELETIONS_MAX; steps++) {
        uint32_t hidden = g->hidden;
        /* A standby only hides expired keys, like a replica. Its source may be unreachable. */
        enum expired_step step = site_is_read_only(w->node->cluster)
                                     ? EXPIRED_GONE
                                     : expired_delete_step(w, gate_expiry_first(g));
        /* A pause that begins during the step hides the key again. */
        if (step == EXPIRED_LATER || g->hidden != hidden)
            break;
        if (step == EXPIRED_GONE)
            gate_expiry_remove_first(w);
    }
    return steps > 0;
}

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
    if (!gate_holds(w) && !g->messages_first && !g->listens)
        return false;
    struct held_table *t = held_table_of(w);
    bool work = expired_delete(w);
    work |= gate_written_seal(t);
    if (g->aof != AOF_HOLD_NONE && is_waiting(w))
        aof_listen(w);
    bool again = gate_holds(w) && gate_commit_update(w);
    work |= gate_messages_run(w);
    work |= gate_replies_release(w, t);
    bool waits = is_waiting(w);
    work |= waits && again;
    if (waits && !work && g->policy.holds && w->node->lcore_count > 1 &&
        atomic_load_explicit(&w->mailbox.sleeping, memory_order_relaxed))
        return listen_begin(w);
    if (g->listens)
        listen_end(w);
    return work;
}

uint64_t gate_next_us(const struct worker *w)
{
    if (!w->repl->gate_used)
        return UINT64_MAX;
    if (gate_holds(w) && !LIST_EMPTY(&held_table_of(w)->written))
        return 0; /* a job has ended after gate_run() */
    uint64_t poll_us = w->write_limits & WRITES_STALLED ? STALLED_POLL_US : POLL_US;
    return is_waiting(w) ? w->now_us + poll_us : UINT64_MAX;
}

void gate_stop(struct worker *w)
{
    (void)gate_run(w);
    held_replies_each(w, gate_abandon_held);
}
