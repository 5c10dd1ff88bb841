#include "barrier.h"
#include <stdlib.h>
#include "check.h"
#include "claim.h"
#include "repl_log.h"
#include "reserve.h"
#include "visit.h"

struct visit {
    struct mail mail;
    struct write_barrier *barrier;
};

struct write_barrier {
    struct mail mail; /* to the owner: granted, then: every lcore was visited */
    struct worker *worker;
    struct claim *claim;
    write_still_fn held;
    void *arg;
    bool ends; /* as soon as it is held */
    bool still;
    uint64_t last_seq;             /* of the bundles that were open after the visits */
    _Atomic(uint32_t) visits_left; /* release by each lcore, acquire by the last */
    struct visit visits[];
};

static void barrier_free(struct write_barrier *p)
{
    ks_claim_release(p->worker->ks, p->claim);
    claim_free(p->claim);
    free(p);
}

static void mail_still(struct mail *mail, void *receiver)
{
    struct write_barrier *p = container_from(mail, struct write_barrier, mail);
    struct repl_log *l = p->worker->node->repl_log;
    (void)repl_log_merge(l);
    if (repl_log_merged(l) < p->last_seq) { /* another lcore is merging */
        mail_post(&p->worker->mailbox, mail);
        return;
    }
    uint64_t end = repl_log_end(l);
    if (!p->ends && end != repl_log_boundary(l)) { /* within a message, which no file may split */
        mail_post(&p->worker->mailbox, mail);
        return;
    }
    bool wanted = !p->ends;
    p->still = !p->ends;
    if (wanted)
        p->held(p->arg, end);
    else
        barrier_free(p);
}

/* Later bundles hold only messages, which the claim does not stop. Waiting for them too might never
 * end. */
static void mail_visited(struct mail *mail, void *receiver)
{
    struct write_barrier *p = container_from(mail, struct write_barrier, mail);
    p->last_seq = repl_log_taken(p->worker->node->repl_log);
    mail->run = mail_still;
    mail_still(mail, receiver);
}

/* On each lcore, between two commands. */
static void mail_visit(struct mail *mail, void *receiver)
{
    struct write_barrier *p = container_from(mail, struct visit, mail)->barrier;
    struct worker *w = receiver;
    if (w->settle)
        w->settle(w);
    if (atomic_fetch_sub_explicit(&p->visits_left, 1, memory_order_acq_rel) == 1)
        mail_post(&p->worker->mailbox, &p->mail);
}

static void lcores_visit(struct write_barrier *p)
{
    const struct node *node = p->worker->node;
    atomic_store_explicit(&p->visits_left, node->lcore_count, memory_order_relaxed);
    p->mail.run = mail_visited;
    for (unsigned i = 0; i < node->lcore_count; i++) {
        p->visits[i] = (struct visit){.mail.run = mail_visit, .barrier = p};
        mail_post(&node->workers[i]->mailbox, &p->visits[i].mail);
    }
}

static void mail_granted(struct mail *mail, void *receiver)
{
    lcores_visit(container_from(mail, struct write_barrier, mail));
}

/* On whichever lcore let the claim in. */
static void granted(void *arg)
{
    struct write_barrier *p = arg;
    mail_post(&p->worker->mailbox, &p->mail);
}

static struct write_barrier *held_begin(struct worker *w, bool alone, write_still_fn held,
                                        void *arg)
{
    size_t visits = w->node->lcore_count * sizeof(struct visit);
    struct write_barrier *p = must_calloc(1, sizeof(*p) + visits);
    p->mail.run = mail_granted;
    p->worker = w;
    p->held = held;
    p->arg = arg;
    MUST(p->claim = claim_new(1));
    claim_add_all(p->claim, alone);
    if (ks_claim(w->ks, p->claim, granted, p))
        lcores_visit(p);
    return p;
}

struct write_barrier *write_barrier_begin(struct worker *w, write_still_fn held, void *arg)
{
    return held_begin(w, false, held, arg);
}

struct write_barrier *write_barrier_alone_begin(struct worker *w, write_still_fn held, void *arg)
{
    return held_begin(w, true, held, arg);
}

static void over(struct worker *w, void *arg)
{
    barrier_free(arg);
}

/* A command asks for the node's role, and whether there is a log, before it locks a slot. One that
 * has asked before held() still meets the claim then, and begins anew. */
void write_barrier_end(struct write_barrier *p)
{
    if (p->still) {
        workers_visit(p->worker, NULL, over, p);
    } else if (ks_claim_cancel(p->worker->ks, p->claim)) {
        claim_free(p->claim);
        free(p);
    } else {
        p->ends = true;
    }
}

void write_barrier_drop(struct write_barrier *p)
{
    if (!ks_claim_cancel(p->worker->ks, p->claim))
        ks_claim_release(p->worker->ks, p->claim);
    claim_free(p->claim);
    free(p);
}

/* One that ends by itself. */
struct moment {
    struct write_barrier *barrier;
    write_still_fn fn;
    void *arg;
};

static void moment_held(void *arg, uint64_t log_end)
{
    struct moment *m = arg;
    m->fn(m->arg, log_end);
    write_barrier_end(m->barrier);
    free(m);
}

void write_barrier(struct worker *w, write_still_fn fn, void *arg)
{
    struct moment *m = must_malloc(sizeof(*m));
    *m = (struct moment){.fn = fn, .arg = arg};
    m->barrier = write_barrier_begin(w, moment_held, m);
}
