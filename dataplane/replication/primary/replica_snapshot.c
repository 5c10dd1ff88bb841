#include "replica_snapshot.h"
#include <stdio.h>
#include <stdlib.h>
#include "aof.h"
#include "aof_rewrite.h"
#include "barrier.h"
#include "check.h"
#include "persistence_worker.h"
#include "repl_log.h"
#include "replica_mail.h"
#include "replica_spool.h"
#include "reserve.h"
#include "snapshot.h"

struct snapshot_order {
    struct mail mail; /* first */
    struct worker *worker;
    struct snapshot *snapshot;
    void (*news_run)(struct mail *mail, void *control);
    char replid[REPL_ID_SIZE + 1];
    bool file, for_valkey;
    struct replica_spool *spool; /* with file; NULL: it could not begin */
};

static struct snapshot_news *news_new(const struct snapshot_order *order, enum snapshot_stage stage)
{
    struct snapshot_news *news = must_calloc(1, sizeof(*news));
    news->mail.run = order->news_run;
    news->stage = stage;
    return news;
}

static void news_post(const struct snapshot_order *order, struct snapshot_news *news)
{
    mail_post(order->worker->node->control, &news->mail);
}

/* A replica's log has what its primary sent, and nothing of its own. */
static void log_begin(struct node *node)
{
    if (atomic_load_explicit(&node->follows, memory_order_relaxed))
        return;
    if (!repl_log_on(node->repl_log))
        repl_log_switch(node->repl_log, true);
    repl_log_select(node->repl_log);
}

/* In a write barrier. */
static void on_cut(void *arg, uint64_t log_end)
{
    struct snapshot_order *order = arg;
    struct repl_log *log = order->worker->node->repl_log;
    /* A full resync has dropped this replica's data, or a command has been applied in part. */
    if (aof_is_spoilt(order->worker->node)) {
        snapshot_give_up(order->snapshot);
        return;
    }
    struct snapshot_news *news = news_new(order, SNAPSHOT_CUT);
    log_begin(order->worker->node);
    news->offset = log_end;
    news->database = repl_log_database(log);
    CHECK(repl_log_open(log, &news->log, log_end));
    CHECK(chain_reader_open(&news->payload, snapshot_bytes(order->snapshot), 0));
    if (order->file) {
        order->spool = replica_spool_start(order->worker->node, &news->payload);
        news->payload.block = NULL;
    }
    news_post(order, news);
}

static void on_end(void *arg, bool ok)
{
    struct snapshot_order *order = arg;
    uint64_t end = ok ? byte_chain_end(snapshot_bytes(order->snapshot)) : 0;
    bool good = ok && (!order->file || order->spool);
    struct snapshot_news *news = news_new(order, good ? SNAPSHOT_COMPLETE : SNAPSHOT_FAILED);
    news->payload_end = end;
    if (order->spool)
        replica_spool_end(order->spool, ok, end, news);
    else
        news_post(order, news);
    free(order);
}

static void order_run(struct mail *mail, void *worker)
{
    struct snapshot_order *order = (struct snapshot_order *)mail;
    const struct snapshot_options options = {.repl_id = order->replid,
                                             .on_cut = on_cut,
                                             .on_end = on_end,
                                             .arg = order,
                                             .for_valkey = order->for_valkey};
    order->snapshot = snapshot_start(worker, &options);
    if (!order->snapshot)
        on_end(order, false);
}

void replica_snapshot_order(struct worker *w, const char *replid, bool file, bool for_valkey,
                            void (*news_run)(struct mail *mail, void *control))
{
    struct snapshot_order *order = must_calloc(1, sizeof(*order));
    order->mail.run = order_run;
    order->worker = w;
    order->news_run = news_run;
    order->file = file;
    order->for_valkey = for_valkey;
    snprintf(order->replid, sizeof(order->replid), "%s", replid);
    mail_post(&w->mailbox, &order->mail);
}

/* ---- the log's end ---- */

/* A replica that has come since may have its snapshot's cut already: barriers may overtake each
 * other. */
static void off(void *arg, uint64_t log_end)
{
    const struct worker *w = arg;
    /* The append-only file and slot migrations read it too. */
    if (repl_replicas_count(&w->node->repl) == 0 && !aof_is_on(w->node->persistence->aof) &&
        atomic_load_explicit(&w->node->exports, memory_order_relaxed) == 0)
        repl_log_switch(w->node->repl_log, false);
}

static void off_run(struct mail *mail, void *worker)
{
    free(mail);
    write_barrier(worker, off, worker);
}

void replica_log_off_order(struct worker *w)
{
    struct mail *mail = must_calloc(1, sizeof(*mail));
    mail->run = off_run;
    mail_post(&w->mailbox, mail);
}

static void on(void *arg, uint64_t log_end)
{
    const struct worker *w = arg;
    if (!repl_log_on(w->node->repl_log) &&
        !atomic_load_explicit(&w->node->follows, memory_order_relaxed))
        repl_log_switch(w->node->repl_log, true);
}

static void on_run(struct mail *mail, void *worker)
{
    free(mail);
    write_barrier(worker, on, worker);
}

void replica_log_on_order(struct worker *w)
{
    struct mail *mail = must_calloc(1, sizeof(*mail));
    mail->run = on_run;
    mail_post(&w->mailbox, mail);
}
