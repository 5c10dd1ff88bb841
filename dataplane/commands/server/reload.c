#include "reload.h"
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include "admin_mail.h"
#include "admit.h"
#include "aof_commit.h"
#include "aof_resume.h"
#include "aof_rewrite.h"
#include "blocking.h"
#include "check.h"
#include "cluster_view.h"
#include "job.h"
#include "load_place.h"
#include "log.h"
#include "persistence_worker.h"
#include "rdb_save.h"
#include "repl_log.h"
#include "replication_shared.h"
#include "reserve.h"

#define POLL_US 1000

enum reload_stage {
    RELOAD_HOLD,
    RELOAD_HOLDING,
    RELOAD_SAVE,
    RELOAD_SAVING,
    RELOAD_LOAD,
    RELOAD_LOADING,
    RELOAD_NOTIFYING, /* waiting for the control thread */
    RELOAD_DONE,
};

/* State of one DEBUG RELOAD. In the stages HOLDING, SAVING, LOADING and NOTIFYING a callback is
 * pending. If the client disconnects then, abandoned is set and that callback frees the state. */
struct reload {
    struct job job;
    enum reload_stage stage;
    bool saves, ok, abandoned;
    bool holds; /* writes are paused: any between the save and the load would be lost */
    int fd;
    struct load *load;
};

static void reload_end(struct reload *r)
{
    if (r->holds)
        atomic_fetch_and_explicit(&r->job.worker->node->holds, (uint8_t)~HOLD_RELOAD,
                                  memory_order_release);
    if (r->load)
        load_free(r->load);
    if (r->fd >= 0)
        close(r->fd);
    free(r);
}

static void reload_advance(struct reload *r, enum reload_stage stage)
{
    r->stage = stage;
    if (r->abandoned)
        reload_end(r);
}

/* Called when every lcore has seen that writes are paused. */
static void on_writes_paused(void *arg, uint64_t log_end)
{
    struct reload *r = arg;
    reload_advance(r, r->saves ? RELOAD_SAVE : RELOAD_LOAD);
}

/* Pauses writes on a primary. A replica keeps applying its replication stream, and its offset is
 * checked after the load. */
static void hold_begin(struct reload *r)
{
    struct node *node = r->job.worker->node;
    if (atomic_load_explicit(&node->follows, memory_order_relaxed)) {
        r->stage = r->saves ? RELOAD_SAVE : RELOAD_LOAD;
        return;
    }
    if (atomic_fetch_or_explicit(&node->holds, HOLD_RELOAD, memory_order_acq_rel) & HOLD_RELOAD)
        return; /* another client's reload is running: retry when it has finished */
    r->holds = true;
    r->stage = RELOAD_HOLDING;
    write_barrier(r->job.worker, on_writes_paused, r);
}

static void on_saved(void *arg, bool ok)
{
    reload_advance(arg, ok ? RELOAD_LOAD : RELOAD_DONE);
}

/* ---- replicas, whose stream may have advanced ---- */

/* Returns true if the file's replication ID and offset match the current end of the stream. */
static bool matches_stream(struct node *node, const struct rdb_load_info *info, uint64_t log_end)
{
    const struct repl_view *view = repl_view_get(&node->repl);
    return view && info->repl_offset == (int64_t)log_end &&
           strcmp(info->repl_id, view->replid) == 0;
}

static void on_resync_requested(struct mail *mail, void *receiver)
{
    struct admin_request *request = container_from(mail, struct admin_request, mail);
    struct reload *r;
    memcpy(&r, request->words[0].data, sizeof(r));
    admin_request_free(request);
    reload_advance(r, RELOAD_DONE);
}

/* Requests a full resync from the control thread. The client's reply waits for the confirmation, so
 * the replication link is already down when the client receives it. */
static void request_resync(struct reload *r)
{
    const struct slice self = slice_from(&r, sizeof(r));
    struct admin_request *request;
    MUST(request = admin_request_new(ADMIN_REPLICA_SPOILT, &self, 1));
    request->reply_to = &r->job.worker->mailbox;
    request->reply = on_resync_requested;
    r->stage = RELOAD_NOTIFYING;
    admin_request_post(r->job.worker->node->control, request);
}

/* ---- saving and loading ---- */

static void on_placed(void *arg, uint64_t log_end)
{
    struct reload *r = arg;
    struct node *node = r->job.worker->node;
    rdb_saves_loaded(r->job.worker);
    aof_resume_forbid(node);
    struct aof *aof = node->persistence->aof;
    if (aof_is_on(aof)) /* rewrite the AOF: its commands may not produce the loaded data set */
        atomic_store_explicit(&aof->scheduled, true, memory_order_relaxed);
    if (!r->saves || !r->holds)
        aof_break(node);
    aof_gap_announce(r->job.worker);
    r->ok = true;
    if (atomic_load_explicit(&node->follows, memory_order_relaxed) &&
        !matches_stream(node, &load_result(r->load)->info, log_end))
        request_resync(r);
    else
        reload_advance(r, RELOAD_DONE);
}

/* In the write barrier. A replica has paused no writes, so its file may lack some that it has
 * acknowledged. It keeps its data then, because the stream would continue after a gap. */
static bool is_still_wanted(void *arg)
{
    struct reload *r = arg;
    struct node *node = r->job.worker->node;
    if (r->holds)
        return true;
    bool follows = atomic_load_explicit(&node->follows, memory_order_relaxed);
    const struct rdb_load_info *info = &load_result(r->load)->info;
    if (follows && (!r->saves || matches_stream(node, info, repl_log_end(node->repl_log))))
        return true;
    log_warning("DEBUG RELOAD: the file is not loaded, because this replica %s",
                follows ? "is no longer at its replication offset" : "has become a primary");
    r->ok = follows;
    reload_advance(r, RELOAD_DONE);
    return false;
}

static void on_loaded(void *arg, struct load *load)
{
    struct reload *r = arg;
    if (load_result(load)->good) {
        load_place_if(r->job.worker, load_result(load), is_still_wanted, on_placed, r);
        return;
    }
    log_warning("DEBUG RELOAD: cannot load the RDB file: %s", load_result(load)->error);
    reload_advance(r, RELOAD_DONE);
}

static void load_begin(struct reload *r)
{
    struct stat stat;
    bool follows = atomic_load_explicit(&r->job.worker->node->follows, memory_order_relaxed) ||
                   site_is_read_only(r->job.worker->node->cluster);
    const char *name = r->job.worker->config->db_filename;
    r->fd = open(name, O_RDONLY | O_CLOEXEC);
    if (r->fd >= 0 && fstat(r->fd, &stat) == 0) {
        const struct load_options options = {.fd = r->fd,
                                             .size = (uint64_t)stat.st_size,
                                             .threads = r->job.worker->node->lcore_count,
                                             .place_of = r->job.worker->ks->shared,
                                             .keep_expired = follows,
                                             .progress = &r->job.worker->node->load,
                                             .mailbox = &r->job.worker->mailbox,
                                             .ended = on_loaded,
                                             .arg = r};
        r->load = load_new(&options);
        if (!r->load)
            log_warning("DEBUG RELOAD: cannot start the loader thread");
    } else {
        log_warning("DEBUG RELOAD: cannot open the RDB file %s: %s", name, strerror(errno));
    }
    r->stage = r->load ? RELOAD_LOADING : RELOAD_DONE;
}

static bool reload_step(struct job *j)
{
    struct reload *r = container_from(j, struct reload, job);
    if (r->stage == RELOAD_HOLD)
        hold_begin(r);
    /* A save waits for a load, which the paused writes would stop, and two loads must not mix. */
    if (((r->stage == RELOAD_SAVE && r->holds) || r->stage == RELOAD_LOAD) &&
        load_state_get(&j->worker->node->load) != LOAD_NONE) {
        reply_error(j->reply, ADMIT_LOADING);
        return true;
    }
    if (r->stage == RELOAD_SAVE) {
        enum save_start start = rdb_save_start(j->worker, on_saved, r);
        if (start != SAVE_LATER)
            r->stage = start == SAVE_STARTED ? RELOAD_SAVING : RELOAD_DONE;
    }
    if (r->stage == RELOAD_LOAD)
        load_begin(r);
    if (r->stage != RELOAD_DONE) {
        j->due_us = j->worker->now_us + POLL_US;
        return false;
    }
    if (r->ok)
        reply_ok(j->reply);
    else
        reply_error(j->reply, "ERR Error trying to load the RDB dump, check server logs.");
    return true;
}

static void reload_free(struct job *j)
{
    struct reload *r = container_from(j, struct reload, job);
    if (r->stage == RELOAD_HOLDING || r->stage == RELOAD_SAVING || r->stage == RELOAD_LOADING ||
        r->stage == RELOAD_NOTIFYING)
        r->abandoned = true;
    else
        reload_end(r);
}

/* Returns true if the reload could take an in-sync node back in time. Only a primary that saves
 * first gets exactly its data back. */
static bool breaks_sync(const struct call *c, bool saves)
{
    struct cluster_shared *cluster = c->worker->node->cluster;
    const struct cluster_view *view = cluster ? cluster_view_get(cluster) : NULL;
    return view && view->sync.strict && !(view->primary && saves);
}

void debug_reload(struct call *c)
{
    bool saves = c->argc == 2;
    if (!saves && !slice_equal_word(c->argv[2], "nosave")) {
        reply_error(c->reply, "ERR DEBUG RELOAD only supports the NOSAVE option here.");
        return;
    }
    if (!call_may_block(c)) { /* EXEC's claim would block the snapshot */
        reply_error(c->reply, "ERR DEBUG RELOAD is not allowed inside MULTI");
        return;
    }
    if (breaks_sync(c, saves)) {
        reply_error(c->reply, "ERR With sync-replication yes, DEBUG RELOAD is allowed only on a "
                              "primary and without NOSAVE");
        return;
    }
    struct reload *r = must_calloc(1, sizeof(*r));
    r->fd = -1;
    r->saves = saves;
    r->job.step = reload_step;
    r->job.free = reload_free;
    job_start(c, &r->job);
}
