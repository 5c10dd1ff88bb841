#include "role.h"
#include <stdlib.h>
#include "aof_rewrite.h"
#include "barrier.h"
#include "check.h"
#include "persistence_worker.h"
#include "repl_log.h"
#include "reserve.h"
#include "upcalls.h"

struct role_change {
    struct mail mail; /* first */
    struct worker *worker;
    bool follows, logs;
    void (*news_run)(struct mail *mail, void *control);
};

static void role_set(struct node *node, struct keyspace *keyspace, bool follows)
{
    atomic_store_explicit(&node->follows, follows, memory_order_relaxed);
    ks_follow(keyspace, follows);
}

/* In a write barrier. */
static void change(void *arg, uint64_t log_end)
{
    struct role_change *c = arg;
    struct node *node = c->worker->node;
    struct role_news *news = must_calloc(1, sizeof(*news));
    *news = (struct role_news){
        .mail.run = c->news_run, .follows = c->follows, .logged = repl_log_on(node->repl_log)};
    bool promoted = atomic_load_explicit(&node->follows, memory_order_relaxed) && !c->follows;
    role_set(node, c->worker->ks->shared, c->follows);
    bool logs = c->logs || (aof_is_on(node->persistence->aof) && !c->follows);
    if (news->logged != logs)
        repl_log_switch(node->repl_log, logs);
    if (promoted) {
        aof_promote(node);
        aof_gap_announce(c->worker);
        upcalls.promoted(c->worker);
    }
    mail_post(node->control, &news->mail);
    free(c);
}

static void order_run(struct mail *mail, void *worker)
{
    const struct worker *w = worker;
    if (w->writes_stand)
        change(mail, repl_log_end(w->node->repl_log));
    else
        write_barrier(worker, change, mail);
}

void role_order(struct worker *w, bool follows, bool logs,
                void (*news_run)(struct mail *mail, void *control))
{
    struct role_change *c = must_calloc(1, sizeof(*c));
    *c = (struct role_change){
        .mail.run = order_run, .worker = w, .follows = follows, .logs = logs, .news_run = news_run};
    mail_post(&w->mailbox, &c->mail);
}

void role_begin_as_replica(struct node *node, struct keyspace *keyspace)
{
    role_set(node, keyspace, true);
}
