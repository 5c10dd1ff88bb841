#include "barrier_hold.h"
#include "barrier.h"
#include "check.h"

void barrier_hold_clients(struct node *node, bool hold)
{
    if (hold)
        atomic_fetch_or_explicit(&node->holds, HOLD_WRITES, memory_order_release);
    else
        atomic_fetch_and_explicit(&node->holds, (uint8_t)~HOLD_WRITES, memory_order_release);
}

static void held(void *arg, uint64_t log_end)
{
    struct barrier_mail *s = arg;
    ((struct worker *)s->lcore_state)->writes_stand = true;
    mail_post(s->control, &s->held);
}

static void begin_run(struct mail *mail, void *worker)
{
    struct barrier_mail *s = container_from(mail, struct barrier_mail, begin);
    s->lcore_state = worker;
    barrier_hold_clients(((struct worker *)worker)->node,
                         true); /* the end of the previous hold may have cleared the flag */
    s->barrier = write_barrier_begin(worker, held, s);
}

static void end_run(struct mail *mail, void *worker)
{
    struct barrier_mail *s = container_from(mail, struct barrier_mail, end);
    struct worker *w = worker;
    w->writes_stand = false;
    write_barrier_end(s->barrier);
    barrier_hold_clients(w->node, false);
    mail_post(s->control, &s->released);
}

void barrier_hold(struct worker *w, struct barrier_mail *s)
{
    s->begin.run = begin_run;
    s->end.run = end_run;
    s->lcore = &w->mailbox;
    barrier_hold_clients(w->node, true);
    mail_post(s->lcore, &s->begin);
}
