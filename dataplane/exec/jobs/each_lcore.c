#include "each_lcore.h"
#include "check.h"
#include "job.h"
#include "visit.h"

/* During shutdown the waiting command may be gone. */
static void visited(struct worker *w, void *work)
{
    (void)job_answer(w, work);
}

bool call_each_lcore(struct call *c, void (*run)(struct worker *w))
{
    CHECK(c->work);
    workers_visit(c->worker, run, visited, c->work);
    if (call_wait(c, c->work))
        return true;
    reply_error(c->reply, "ERR the node is shutting down");
    return false;
}

bool call_exclusive_begin(struct call *c)
{
    clients_hold_back(c->worker->node, true);
    if (call_each_lcore(c, NULL))
        return true;
    call_exclusive_end(c);
    return false;
}

void call_exclusive_end(struct call *c)
{
    if (!c->nested)
        clients_hold_back(c->worker->node, false);
}
