/* CLIENT PAUSE. Its reply promises that the data no longer changes, so it follows the writes that
 * were running or queued when the pause began. */
#include <stdlib.h>
#include "barrier.h"
#include "exec_worker.h"
#include "pause.h"
#include "reserve.h"
#include "visit.h"
#include "work.h"
#include "work_private.h"

/* Outlives the command if the node shuts down. */
struct pause_wait {
    struct worker *worker;
    const struct work *token; /* for job_answer() */
    struct work_pause pause;
};

void call_pause_clients(struct call *c, uint64_t duration_us, bool all)
{
    struct work_pause *p = &c->work->pause;
    uint64_t unpauses = atomic_load(&c->worker->node->exec->unpauses);
    if (!c->nested && unpauses != p->unpauses)
        return; /* an UNPAUSE has overtaken the command, which waited for its claim */
    p->unpauses = unpauses;
    pause_extend(c->worker, duration_us, all);
    p->duration_us = duration_us > p->duration_us ? duration_us : p->duration_us;
    p->all |= all;
}

void call_unpause_clients(struct call *c)
{
    atomic_fetch_add(&c->worker->node->exec->unpauses, 1);
    atomic_store(&c->worker->node->pause_until_us, 0);
    if (c->work)
        c->work->pause = (struct work_pause){};
}

/* A long write may have outlasted the pause, which therefore counts from here. An UNPAUSE on
 * another lcore counts itself before it clears the pause. The second check is a read-modify-write,
 * so it either sees that count, or orders the renewal before the UNPAUSE's store. */
static void pause_renew(const struct pause_wait *wait)
{
    struct node *node = wait->worker->node;
    if (atomic_load(&node->exec->unpauses) != wait->pause.unpauses)
        return;
    pause_extend(wait->worker, wait->pause.duration_us, wait->pause.all);
    if (atomic_fetch_add(&node->exec->unpauses, 0) != wait->pause.unpauses)
        atomic_store(&node->pause_until_us, 0);
}

static void on_writes_ended(void *arg, uint64_t log_end)
{
    struct pause_wait *wait = arg;
    pause_renew(wait);
    (void)job_answer(wait->worker, wait->token);
    free(wait);
}

/* Every command that was admitted before the pause has now ended or queued its claim, so the
 * barrier follows it. */
static void on_visited(struct worker *w, void *wait)
{
    write_barrier(w, on_writes_ended, wait);
}

void work_await_writes(struct work *w)
{
    struct pause_wait *wait = must_malloc(sizeof(*wait));
    *wait = (struct pause_wait){.worker = w->call.worker, .token = w, .pause = w->pause};
    w->stage = WORK_AWAITS_WRITES;
    w->job.waits_for = w;
    w->job.due_us = UINT64_MAX;
    workers_visit(wait->worker, nullptr, on_visited, wait);
}
