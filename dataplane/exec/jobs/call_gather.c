#include "call_gather.h"
#include "job.h"

/* During shutdown the waiting command may be gone; the result is then freed here. */
static void on_gathered(struct gather *g)
{
    if (!job_answer(g->home, g))
        g->free(g);
}

void call_gather(struct call *c, struct gather *g)
{
    if (!c->nested) {
        gather_start(g, c->session);
        return;
    }
    g->gathered = on_gathered;
    gather_start(g, c->session);
    if (!call_wait(c, g))
        return;
    g->to = c->reply;
    g->reply(g, c->session);
    g->free(g);
}
