/* BGSAVE, SAVE, LASTSAVE, BGREWRITEAOF. */
#include <stdlib.h>
#include "aof_rewrite.h"
#include "families.h"
#include "job.h"
#include "persistence_worker.h"
#include "rdb_save.h"
#include "snapshot.h"

#define POLL_US 1000

void cmd_lastsave(struct call *c)
{
    reply_i64(c->reply, rdb_last_save_ms(c->worker->node) / 1000);
}

static bool is_saving(const struct call *c)
{
    return atomic_load_explicit(&c->worker->node->persistence->rdb_saves->running,
                                memory_order_relaxed);
}

/* A snapshot for replicas is in the way: what Redis says of another child process. */
static void bgsave_later(struct call *c, bool schedule)
{
    if (!schedule) {
        reply_error(c->reply,
                    "ERR Another child process is active (AOF?): can't BGSAVE right now. Use "
                    "BGSAVE SCHEDULE in order to schedule a BGSAVE whenever possible.");
        return;
    }
    atomic_store_explicit(&c->worker->node->persistence->rdb_saves->scheduled, true,
                          memory_order_relaxed);
    reply_status(c->reply, "Background saving scheduled");
}

static void bgsave_cancel(struct call *c)
{
    struct rdb_saves *saves = c->worker->node->persistence->rdb_saves;
    if (rdb_save_cancel(c->worker))
        reply_status(c->reply, "Background saving cancelled");
    else if (atomic_exchange_explicit(&saves->scheduled, false, memory_order_relaxed))
        reply_status(c->reply, "Scheduled background saving cancelled");
    else
        reply_error(c->reply, "ERR Background saving is currently not in progress or scheduled");
}

void cmd_bgsave(struct call *c)
{
    bool schedule = c->argc == 2 && slice_equal_word(c->argv[1], "schedule");
    if (c->argc == 2 && slice_equal_word(c->argv[1], "cancel"))
        bgsave_cancel(c);
    else if (c->argc > 1 && !schedule)
        reply_error(c->reply, REPLY_SYNTAX);
    else if (is_saving(c))
        reply_error(c->reply, "ERR Background save already in progress");
    else if (snapshot_runs(c->worker->node))
        bgsave_later(c, schedule);
    else if (rdb_save_start(c->worker, NULL, NULL) == SAVE_STARTED)
        reply_status(c->reply, "Background saving started");
    else
        reply_error(c->reply, REPLY_OOM);
}

/* The first lcore begins with it, within a tenth of a second. */
void cmd_bgrewriteaof(struct call *c)
{
    bool waits;
    if (aof_is_rewritten(c->worker, &waits)) { /* or is about to be */
        reply_error(c->reply, "ERR Background append only file rewriting already in progress");
    } else {
        aof_rewrite_request(c->worker);
        (void)aof_is_rewritten(c->worker, &waits);
        reply_status(c->reply, waits ? "Background append only file rewriting scheduled"
                                     : "Background append only file rewriting started");
    }
}

/* ---- SAVE: the client waits, the others do not ---- */

struct save_wait {
    struct job job;
    bool begun, ended, ok;
    bool abandoned; /* by its job: the save frees it */
};

static void on_saved(void *arg, bool ok)
{
    struct save_wait *s = arg;
    s->ended = true;
    s->ok = ok;
    if (s->abandoned)
        free(s);
}

static bool save_step(struct job *j)
{
    struct save_wait *s = container_from(j, struct save_wait, job);
    if (!s->begun) {
        enum save_start start = rdb_save_start(j->worker, on_saved, s);
        s->begun = start == SAVE_STARTED;
        s->ended = start == SAVE_FAILED;
    }
    if (!s->ended) { /* or one for replicas must end first */
        j->due_us = j->worker->now_us + POLL_US;
        return false;
    }
    if (s->ok)
        reply_ok(j->reply);
    else
        reply_error(j->reply, "ERR");
    return true;
}

static void save_free(struct job *j)
{
    struct save_wait *s = container_from(j, struct save_wait, job);
    if (s->begun && !s->ended)
        s->abandoned = true;
    else
        free(s);
}

void cmd_save(struct call *c)
{
    if (is_saving(c)) {
        reply_error(c->reply, "ERR Background save already in progress");
        return;
    }
    struct save_wait *s = calloc(1, sizeof(*s));
    if (!s) {
        reply_error(c->reply, REPLY_OOM);
        return;
    }
    s->job.step = save_step;
    s->job.free = save_free;
    job_start(c, &s->job);
}
