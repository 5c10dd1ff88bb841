#include "reload_aof.h"
#include <stdio.h>
#include <time.h>
#include "aof_commit.h"
#include "aof_rewrite.h"
#include "aof_watch.h"
#include "barrier.h"
#include "clock.h"
#include "config.h"
#include "load_place.h"
#include "log.h"
#include "persistence_worker.h"
#include "repl_log.h"

#define TIMEOUT_US 10000000
#define POLL_NS 50000
#define POLLS_MAX 1000 /* 50 ms in total; the file lags by about 2 ms */

static struct aof *aof_of(const struct reload_aof *r)
{
    return r->node->persistence->aof;
}

static void post_control(struct reload_aof *r, void (*run)(struct mail *mail, void *control))
{
    r->mail.run = run;
    mail_post(r->control, &r->mail);
}

static void answer(struct reload_aof *r, const char *error)
{
    struct admin_request *request = r->request;
    r->stage = RELOAD_AOF_NONE;
    r->request = NULL;
    snprintf(request->error, sizeof(request->error), "%s", error);
    admin_request_answer(request);
}

/* ---- on the first lcore, which owns the AOF switch ---- */

static void on_dropped(struct mail *mail, void *control)
{
    struct reload_aof *r = container_from(mail, struct reload_aof, mail);
    r->stage = RELOAD_AOF_CLOSES;
    r->notify(r->arg, false);
}

static void dropped(void *arg, uint64_t log_end)
{
    post_control(arg, on_dropped);
}

static void on_refused(struct mail *mail, void *control)
{
    container_from(mail, struct reload_aof, mail)->stage = RELOAD_AOF_RETRY;
}

/* Returns true if the AOF contains the whole dataset up to log_end. Waits briefly for the
 * writer. */
static bool is_complete(const struct reload_aof *r, uint64_t log_end)
{
    const struct node *node = r->node;
    struct aof *a = aof_of(r);
    if (!aof_is_on(a) || !aof_is_whole(node) || aof_fails(node) ||
        atomic_load_explicit(&node->follows, memory_order_relaxed) ||
        atomic_load_explicit(&a->rewriting, memory_order_acquire))
        return false;
    aof_watch_request(a); /* the files may have been deleted since their last periodic check */
    for (unsigned i = 0; i < POLLS_MAX; i++) {
        if (!aof_watch_is_pending(a) &&
            atomic_load_explicit(&a->written, memory_order_relaxed) >= log_end &&
            aof_durable(node) >= log_end)
            return aof_is_whole(node);
        nanosleep(&(struct timespec){.tv_nsec = POLL_NS}, NULL);
    }
    return false;
}

/* Runs in a write barrier. From here on, only commands from the AOF may write (admit_reloads()). */
static void still(void *arg, uint64_t log_end)
{
    struct reload_aof *r = arg;
    struct node *node = r->node;
    if (load_state_get(&node->load) != LOAD_NONE || !is_complete(r, log_end)) {
        post_control(r, on_refused);
        return;
    }
    load_state_set(&node->load, LOAD_ALL);
    atomic_store_explicit(&node->follows, true, memory_order_relaxed);
    ks_follow(r->node->workers[0]->ks->shared, true);
    aof_end(aof_of(r), node->repl_log, log_end);
    repl_log_switch(node->repl_log, false); /* as on a replica; boot_aof.c switches it on again */
    load_drop_old(r->node->workers[0], dropped, r);
}

static void stop_run(struct mail *mail, void *worker)
{
    write_barrier(worker, still, container_from(mail, struct reload_aof, mail));
}

static void stop_order(struct reload_aof *r)
{
    r->stage = RELOAD_AOF_STOPS;
    r->mail.run = stop_run;
    mail_post(&r->node->workers[0]->mailbox, &r->mail);
}

/* ---- control thread ---- */

static void on_loaded(void *arg, const struct rdb_load_info *info)
{
    struct reload_aof *r = arg;
    log_warning("Append Only File loaded by DEBUG LOADAOF");
    r->notify(r->arg, true);
    answer(r, "");
}

static void on_failed(void *arg)
{
    struct reload_aof *r = arg;
    reload_aof_drop(r);
    r->failed(r->arg);
}

static void load(struct reload_aof *r)
{
    r->stage = RELOAD_AOF_LOADS;
    *r->files = (struct boot_aof){
        .node = r->node, .control = r->control, .loaded = on_loaded, .failed = on_failed, .arg = r};
    boot_aof_again(r->files);
}

void reload_aof_tick(struct reload_aof *r, uint64_t now_us)
{
    if (r->stage == RELOAD_AOF_RETRY && now_us >= r->until_us)
        answer(r, "ERR The append-only file does not contain the whole dataset");
    else if (r->stage == RELOAD_AOF_RETRY)
        stop_order(r);
    else if (r->stage == RELOAD_AOF_CLOSES && !aof_runs(aof_of(r)))
        load(r);
}

static const char *why_not(const struct reload_aof *r)
{
    if (!config_get()->appendonly)
        return "ERR DEBUG LOADAOF needs appendonly yes";
    if (atomic_load_explicit(&r->node->follows, memory_order_relaxed))
        return "ERR DEBUG LOADAOF is not possible on a replica";
    return r->stage != RELOAD_AOF_NONE ? "ERR The append-only file is being loaded" : NULL;
}

enum admin_outcome reload_aof_request(struct reload_aof *r, struct admin_request *request)
{
    const char *error = why_not(r);
    if (error) {
        snprintf(request->error, sizeof(request->error), "%s", error);
        return ADMIN_DONE;
    }
    r->request = request;
    r->until_us = clock_now_us() + TIMEOUT_US;
    stop_order(r);
    return ADMIN_LATER;
}

void reload_aof_drop(struct reload_aof *r)
{
    if (r->request)
        admin_request_free(r->request);
    r->request = NULL;
    r->stage = RELOAD_AOF_NONE;
}
