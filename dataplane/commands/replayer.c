#include "replayer.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "clock.h"
#include "follower.h"
#include "job.h"
#include "qsbr.h"
#include "repl_log.h"
#include "session.h"
#include "worker_tables.h"

#define MAIL_BURST 64
#define JOB_BUDGET_US 1000
#define RECLAIM_BUDGET 4096

struct load_replayer {
    struct worker worker;
    struct node node;
    struct metrics metrics, *thread_metrics;
    struct primary_link link;
    struct stream stream;
    struct slice input;
    uint64_t input_bytes; /* in total */
    bool gone;
};

/* ---- the input as a stream ---- */

static void input_discard_output(struct stream *s)
{
    outbuf_clear(&s->out);
}

static struct slice input_peek(struct stream *s)
{
    return container_from(s, struct load_replayer, stream)->input;
}

static void input_consume(struct stream *s, size_t len)
{
    struct slice *input = &container_from(s, struct load_replayer, stream)->input;
    *input = slice_from(input->data + len, input->len - len);
}

static void input_name(const struct stream *s, char *buf)
{
    snprintf(buf, STREAM_NAME_SIZE, "?:0");
}

static const struct stream_ops input_ops = {
    .kick = input_discard_output,
    .peek = input_peek,
    .consume = input_consume,
    .close = input_discard_output,
    .abort = input_discard_output,
    .name_peer = input_name,
    .name_local = input_name,
};

/* ---- the node ---- */

static void on_gone(struct mail *mail, void *worker)
{
    container_from(mail, struct load_replayer, link.gone)->gone = true;
}

/* One loop iteration. now_us stands still, so no timeout ends the link. Returns true if there is
 * more to do. */
static bool replayer_loop(struct load_replayer *r)
{
    struct worker *w = &r->worker;
    w->config = config_get();
    w->now_ms = w->ks->now_ms = clock_wall_refresh_ms();
    bool busy = follower_run(w);
    busy |= jobs_any(w);
    (void)jobs_run(w, JOB_BUDGET_US);
    busy |= session_reap(w);
    busy |= mailbox_run(&w->mailbox, w, MAIL_BURST) > 0;
    (void)ks_reclaim(w->ks, false, RECLAIM_BUDGET);
    qsbr_quiescent();
    return busy;
}

static const char *replayer_run(struct load_replayer *r, struct slice commands)
{
    r->input = commands;
    r->input_bytes += commands.len;
    while (!r->gone && (replayer_loop(r) || r->input.len > 0))
        continue;
    r->input = slice_from(NULL, 0);
    return r->gone ? r->link.why : NULL;
}

static bool replayer_is_between_commands(const struct load_replayer *r)
{
    return repl_log_end(r->node.repl_log) == r->input_bytes;
}

static void replayer_free(struct load_replayer *r)
{
    r->worker.config = config_get();
    worker_tables_free(&r->worker);
    outbuf_clear(&r->stream.out);
    mailbox_fini(&r->worker.mailbox);
    metrics_mine = r->thread_metrics;
    free(r);
}

static struct load_replayer *replayer_new(struct ks *ks)
{
    struct load_replayer *r = worker_part_new(sizeof(*r));
    if (!r || !mailbox_init(&r->worker.mailbox)) {
        free(r);
        return NULL;
    }
    struct worker *w = &r->worker;
    r->thread_metrics = metrics_mine;
    metrics_mine = &r->metrics;
    r->node.lcore_count = 1;
    r->node.workers[0] = w;
    atomic_init(&r->node.follows, true);
    w->node = &r->node;
    w->ks = ks;
    w->config = config_get();
    w->now_us = clock_now_us();
    rng_seed(&w->rng, w->now_us);
    ks_follow(ks->shared, true);
    if (!worker_tables_new(w)) {
        replayer_free(r);
        return NULL;
    }
    r->stream = (struct stream){.ops = &input_ops, .kind = STREAM_MEMORY};
    r->link = (struct primary_link){.payload = true, .gone.run = on_gone, .control = &w->mailbox};
    follower_take(&r->link, w, &r->stream, slice_from(NULL, 0));
    return r;
}

const struct load_replayer_ops replayer_ops = {.open = replayer_new,
                                               .run = replayer_run,
                                               .is_between_commands = replayer_is_between_commands,
                                               .close = replayer_free};
