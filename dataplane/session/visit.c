#include "visit.h"
#include <stdlib.h>
#include "check.h"
#include "reserve.h"

struct round;

struct visit {
    struct mail mail;
    struct round *round;
};

struct round {
    struct mail done; /* to the caller's lcore */
    struct worker *worker;
    void (*run)(struct worker *w);
    void (*visited)(struct worker *w, void *arg);
    void *arg;
    _Atomic(uint32_t) left; /* release by each lcore, acquire by the last */
    struct visit visits[];
};

static void round_done(struct mail *mail, void *receiver)
{
    struct round *r = container_from(mail, struct round, done);
    r->visited(receiver, r->arg);
    free(r);
}

static void round_visit(struct mail *mail, void *receiver)
{
    struct round *r = container_from(mail, struct visit, mail)->round;
    if (r->run)
        r->run(receiver);
    if (atomic_fetch_sub_explicit(&r->left, 1, memory_order_acq_rel) == 1)
        mail_post(&r->worker->mailbox, &r->done);
}

void workers_visit(struct worker *w, void (*run)(struct worker *w),
                   void (*visited)(struct worker *w, void *arg), void *arg)
{
    const struct node *node = w->node;
    struct round *r = must_calloc(1, sizeof(*r) + node->lcore_count * sizeof(r->visits[0]));
    r->done.run = round_done;
    r->worker = w;
    r->run = run;
    r->visited = visited;
    r->arg = arg;
    atomic_init(&r->left, node->lcore_count);
    for (unsigned i = 0; i < node->lcore_count; i++) {
        r->visits[i] = (struct visit){.mail.run = round_visit, .round = r};
        mail_post(&node->workers[i]->mailbox, &r->visits[i].mail);
    }
}

void clients_hold_back(struct node *node, bool hold)
{
    if (hold)
        atomic_fetch_or_explicit(&node->holds, HOLD_ALL, memory_order_release);
    else
        atomic_fetch_and_explicit(&node->holds, (uint8_t)~HOLD_ALL, memory_order_release);
}
