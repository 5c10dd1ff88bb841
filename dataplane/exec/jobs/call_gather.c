#include "call_gather.h"
#include "work.h"

/* During shutdown the waiting command may be gone; the result is then freed here. */
static void on_gathered(struct gather *g)
{
    if (!work_answer(g->home, g))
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
    if (!work_wait(c->work, g))
        return;
    g->to = c->reply;
    g->reply(g, c->session);
    g->free(g);
}
