#include "cluster_view_ack.h"
#include <stdatomic.h>
#include <stdlib.h>
#include "check.h"
#include "reserve.h"

struct visit {
    struct mail mail;
    struct cluster_view_ack *seen;
};

struct cluster_view_ack {
    struct mail done; /* to the control thread */
    struct mailbox *control;
    cluster_view_ack_fn fn;
    void *arg;
    struct mailbox *const *lcores;
    unsigned lcore_count;
    struct visit *visits;     /* one for each lcore */
    _Atomic(uint32_t) left;   /* release by each lcore, acquire by the last */
    uint64_t in_flight, next; /* view versions: being confirmed, and to confirm next; 0: none */
    bool stopped;
};

static void on_visit(struct mail *mail, void *lcore)
{
    struct cluster_view_ack *s = container_from(mail, struct visit, mail)->seen;
    (void)lcore;
    if (atomic_fetch_sub_explicit(&s->left, 1, memory_order_acq_rel) == 1)
        mail_post(s->control, &s->done);
}

static void confirmation_begin(struct cluster_view_ack *s)
{
    s->in_flight = s->next;
    s->next = 0;
    atomic_store_explicit(&s->left, s->lcore_count, memory_order_relaxed);
    for (unsigned i = 0; i < s->lcore_count; i++)
        mail_post(s->lcores[i], &s->visits[i].mail);
    if (s->lcore_count == 0)
        mail_post(s->control, &s->done);
}

static void on_done(struct mail *mail, void *control)
{
    struct cluster_view_ack *s = container_from(mail, struct cluster_view_ack, done);
    uint64_t version = s->in_flight;
    (void)control;
    s->in_flight = 0;
    if (s->stopped)
        return;
    if (s->next != 0)
        confirmation_begin(s);
    s->fn(s->arg, version);
}

struct cluster_view_ack *cluster_view_ack_new(struct mailbox *control, cluster_view_ack_fn fn,
                                              void *arg)
{
    struct cluster_view_ack *s = must_calloc(1, sizeof(*s));
    s->done.run = on_done;
    s->control = control;
    s->fn = fn;
    s->arg = arg;
    return s;
}

void cluster_view_ack_start(struct cluster_view_ack *s, struct mailbox *const *lcores,
                            unsigned count)
{
    s->lcores = lcores;
    s->lcore_count = count;
    s->visits = must_calloc(count + 1, sizeof(*s->visits));
    for (unsigned i = 0; i < count; i++)
        s->visits[i] = (struct visit){.mail.run = on_visit, .seen = s};
}

void cluster_view_ack_request(struct cluster_view_ack *s, uint64_t version)
{
    s->next = version;
    if (s->in_flight == 0)
        confirmation_begin(s);
}

void cluster_view_ack_stop(struct cluster_view_ack *s)
{
    s->stopped = true;
}

void cluster_view_ack_free(struct cluster_view_ack *s)
{
    free(s->visits);
    free(s);
}
