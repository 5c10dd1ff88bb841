#include "rdb_save.h"
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include "aof_commit.h"
#include "barrier.h"
#include "beside.h"
#include "dir_sync.h"
#include "functions.h"
#include "last_save.h"
#include "log.h"
#include "persistence_worker.h"
#include "rdb_file_writer.h"
#include "snapshot.h"

#define RETRY_US 5000000 /* after one that failed */

struct rdb_saves *rdb_saves_new(void)
{
    struct rdb_saves *s = calloc(1, sizeof(*s));
    if (s)
        atomic_init(&s->took_s, -1);
    return s;
}

void rdb_saves_free(struct rdb_saves *s)
{
    free(s);
}

/* One save; freed when its writer has ended. */
struct save {
    struct worker *worker;
    struct snapshot *snapshot;
    struct rdb_writer_thread *writer;
    uint64_t changes; /* at the cut */
    bool given_up;
    bool copy; /* to another file than dbfilename */
    void (*done)(void *arg, bool ok);
    void *arg;
};

static struct rdb_saves *saves_of(const struct worker *w)
{
    return w->node->persistence->rdb_saves;
}

uint64_t rdb_changes_ever(const struct node *node)
{
    return ks_changes(node->workers[0]->ks->shared) + functions_generation(node->persistence) +
           atomic_load_explicit(&node->persistence->rdb_saves->swaps, memory_order_relaxed);
}

void rdb_swap_count(const struct node *node)
{
    atomic_fetch_add_explicit(&node->persistence->rdb_saves->swaps, 1, memory_order_relaxed);
}

static void succeed(struct rdb_saves *s, const struct save *save)
{
    log_notice("Background saving terminated with success");
    atomic_store_explicit(&s->last_ms, save->worker->now_ms, memory_order_relaxed);
    atomic_store_explicit(&s->last_us, save->worker->now_us, memory_order_relaxed);
    atomic_store_explicit(&s->changes_saved, save->changes, memory_order_relaxed);
    atomic_fetch_add_explicit(&s->count, 1, memory_order_relaxed);
}

/* The file is there, or is not. One that gave way to the node's last save has not failed: should
 * the node stay, writes would be refused without a reason. As in Redis, only a failed background
 * save stops writes: SAVE and SHUTDOWN report the failure to their caller. */
static void on_written(void *arg, const char *error)
{
    struct save *save = arg;
    struct worker *w = save->worker;
    struct rdb_saves *s = saves_of(w);
    bool given_up = error && save->given_up;
    bool cancelled = atomic_exchange_explicit(&s->cancellation, RDB_NOT_CANCELLABLE,
                                              memory_order_relaxed) == RDB_CANCELLED;
    uint64_t began_us = atomic_load_explicit(&s->began_us, memory_order_relaxed);
    atomic_store_explicit(&s->took_s, (int64_t)((w->now_us - began_us) / 1000000),
                          memory_order_relaxed);
    if (!error && save->copy)
        log_notice("Background saving of a copy terminated with success");
    else if (!error)
        succeed(s, save);
    else if (cancelled)
        log_notice("Background saving was cancelled");
    else
        log_warning("Background saving error: %s", error);
    if (given_up && !cancelled && !save->copy)
        atomic_store_explicit(&s->scheduled, true, memory_order_relaxed);
    else if (error ? !cancelled && !save->done : !save->copy)
        atomic_store_explicit(&s->failed, error != NULL, memory_order_release);
    atomic_store_explicit(&s->running, false, memory_order_release);
    if (save->done)
        save->done(save->arg, !error);
    free(save);
}

static void on_cut(void *arg, uint64_t log_end)
{
    struct save *save = arg;
    save->changes = rdb_changes_ever(save->worker->node);
    rdb_writer_thread_begin(save->writer, snapshot_bytes(save->snapshot));
}

static void on_end(void *arg, bool ok)
{
    struct save *save = arg;
    atomic_store_explicit(&saves_of(save->worker)->snapshot_owner, NULL, memory_order_relaxed);
    save->given_up = !ok && snapshot_was_given_up(save->snapshot);
    rdb_writer_thread_end(save->writer, ok ? byte_chain_end(snapshot_bytes(save->snapshot)) : 0);
}

/* What is being loaded from the file must not be replaced by what is there until then: nothing. */
static bool has_data_set(const struct worker *w)
{
    return !load_state_empty(load_state_get(&w->node->load));
}

static enum save_start start_failed(struct worker *w, bool background)
{
    struct rdb_saves *s = saves_of(w);
    log_warning(
        "Can't save in background: no memory for the snapshot, or its thread cannot be started");
    atomic_store_explicit(&s->began_us, w->now_us, memory_order_relaxed);
    if (background)
        atomic_store_explicit(&s->failed, true, memory_order_release);
    return SAVE_FAILED;
}

static bool save_must_wait(const struct worker *w, bool last)
{
    bool is_held = rdb_last_save_runs(w->node) || rdb_discard_is_pending(w->node);
    return !has_data_set(w) || snapshot_runs(w->node) || (!last && is_held);
}

static enum save_start save_start(struct worker *w, bool last, const char *copy,
                                  void (*done)(void *arg, bool ok), void *arg)
{
    struct rdb_saves *s = saves_of(w);
    if (save_must_wait(w, last) ||
        atomic_exchange_explicit(&s->running, true, memory_order_acquire))
        return SAVE_LATER;
    struct save *save = calloc(1, sizeof(*save));
    if (save) {
        *save = (struct save){.worker = w, .copy = copy != NULL, .done = done, .arg = arg};
        const struct snapshot_options options = {
            .on_cut = on_cut, .on_end = on_end, .arg = save, .writers_stand = last};
        const struct rdb_place place = {.folder_fd = AT_FDCWD,
                                        .name = copy ? copy : w->config->db_filename,
                                        .cancellation = &s->cancellation};
        save->writer = rdb_writer_thread_new(w, &place, on_written, save);
        if (save->writer)
            save->snapshot = snapshot_start(w, &options);
    }
    if (!save || !save->snapshot) {
        if (save && save->writer)
            rdb_writer_thread_cancel(save->writer);
        free(save);
        enum save_start result = save_must_wait(w, last) ? SAVE_LATER : start_failed(w, !done);
        atomic_store_explicit(&s->running, false, memory_order_release);
        return result;
    }
    atomic_store_explicit(&s->began_us, w->now_us, memory_order_relaxed);
    s->snapshot = save->snapshot;
    atomic_store_explicit(&s->snapshot_owner, w, memory_order_relaxed);
    /* The writer cannot have committed yet: it waits for on_end(), which runs on this lcore. */
    if (!done)
        atomic_store_explicit(&s->cancellation, RDB_CANCELLABLE, memory_order_relaxed);
    log_notice("Background saving started");
    return SAVE_STARTED;
}

enum save_start rdb_save_start(struct worker *w, void (*done)(void *arg, bool ok), void *arg)
{
    return save_start(w, false, NULL, done, arg);
}

enum save_start rdb_save_copy_start(struct worker *w, const char *name,
                                    void (*done)(void *arg, bool ok), void *arg)
{
    return save_start(w, false, name, done, arg);
}

/* The writer discards the bytes of a cancelled save; this stops the lcores from encoding them. */
static void cancellation_follow(struct worker *w)
{
    struct rdb_saves *s = saves_of(w);
    if (atomic_load_explicit(&s->snapshot_owner, memory_order_relaxed) == w &&
        atomic_load_explicit(&s->cancellation, memory_order_relaxed) == RDB_CANCELLED)
        snapshot_give_up(s->snapshot);
}

bool rdb_save_cancel(struct worker *w)
{
    int state = RDB_CANCELLABLE;
    (void)atomic_compare_exchange_strong_explicit(&saves_of(w)->cancellation, &state, RDB_CANCELLED,
                                                  memory_order_relaxed, memory_order_relaxed);
    cancellation_follow(w);
    return state != RDB_NOT_CANCELLABLE;
}

void rdb_saves_loaded(struct worker *w)
{
    atomic_store_explicit(&saves_of(w)->changes_saved, rdb_changes_ever(w->node),
                          memory_order_relaxed);
}

uint64_t rdb_changes_unsaved(const struct node *node)
{
    return rdb_changes_ever(node) -
           atomic_load_explicit(&node->persistence->rdb_saves->changes_saved, memory_order_relaxed);
}

/* ---- discarding the file ---- */

/* Takes the place of a save, so that no writer can put an older snapshot back. */
struct removal {
    struct rdb_saves *saves;
    uint32_t discards;
    char name[];
};

static void *removal_run(void *arg)
{
    struct removal *r = arg;
    struct rdb_saves *s = r->saves;
    if (unlink(r->name) == 0 && dir_sync_of(r->name))
        log_notice("Removed %s, whose keys this node has deleted", r->name);
    else if (errno != ENOENT)
        log_warning("Cannot remove %s: %s. Its keys may return at the next start", r->name,
                    strerror(errno));
    atomic_store_explicit(&s->running, false, memory_order_release);
    atomic_fetch_sub_explicit(&s->discards, r->discards, memory_order_release);
    free(r);
    atomic_fetch_sub_explicit(&s->threads, 1, memory_order_release);
    return NULL;
}

static bool removal_start(struct worker *w)
{
    struct rdb_saves *s = saves_of(w);
    size_t size = strlen(w->config->db_filename) + 1;
    struct removal *r = malloc(sizeof(*r) + size);
    if (!r)
        return false;
    r->saves = s;
    r->discards = s->discards_due;
    memcpy(r->name, w->config->db_filename, size);
    atomic_fetch_add_explicit(&s->threads, 1, memory_order_relaxed);
    if (beside_start(NULL, removal_run, r))
        return true;
    atomic_fetch_sub_explicit(&s->threads, 1, memory_order_relaxed);
    free(r);
    return false;
}

/* If the removal cannot start yet, rdb_save_cron() tries again. */
static void removal_try(struct worker *w)
{
    struct rdb_saves *s = saves_of(w);
    if (s->discards_due == 0 || rdb_last_save_runs(w->node) ||
        atomic_load_explicit(&s->threads_stop, memory_order_acquire) ||
        atomic_exchange_explicit(&s->running, true, memory_order_acquire))
        return;
    if (removal_start(w))
        s->discards_due = 0;
    else
        atomic_store_explicit(&s->running, false, memory_order_release);
}

void rdb_discard_announce(const struct node *node)
{
    atomic_fetch_add_explicit(&node->persistence->rdb_saves->discards, 1, memory_order_relaxed);
}

void rdb_discard(struct worker *w)
{
    struct rdb_saves *s = saves_of(w);
    /* An AOF that was enabled at run time replaces the RDB file only once it has a base. */
    if (w->config->appendonly && aof_state(w->node) != AOF_STATE_NONE) {
        atomic_fetch_sub_explicit(&s->discards, 1, memory_order_release);
        return;
    }
    s->discards_due++;
    (void)rdb_save_cancel(w);
    removal_try(w);
}

bool rdb_discard_is_pending(const struct node *node)
{
    return atomic_load_explicit(&node->persistence->rdb_saves->discards, memory_order_acquire) > 0;
}

/* ---- save points ---- */

int64_t rdb_last_save_ms(const struct node *node)
{
    int64_t last_ms =
        atomic_load_explicit(&node->persistence->rdb_saves->last_ms, memory_order_relaxed);
    return last_ms ? last_ms : node->start_ms;
}

static bool is_due(const struct worker *w, const struct save_point *point, uint64_t changes)
{
    const struct rdb_saves *s = saves_of(w);
    uint64_t last_us = atomic_load_explicit(&s->last_us, memory_order_relaxed);
    uint64_t began_us = atomic_load_explicit(&s->began_us, memory_order_relaxed);
    bool failed = atomic_load_explicit(&s->failed, memory_order_acquire);
    uint64_t since_ms = (w->now_us - (last_us ? last_us : w->node->start_us)) / 1000;
    return changes >= (uint64_t)point->changes && since_ms > (uint64_t)point->seconds * 1000 &&
           (!failed || w->now_us - began_us > RETRY_US);
}

/* A large data set would otherwise be in a snapshot for most of the time. */
static bool is_resting(const struct worker *w)
{
    const struct rdb_saves *s = saves_of(w);
    uint64_t last_us = atomic_load_explicit(&s->last_us, memory_order_relaxed);
    uint64_t began_us = atomic_load_explicit(&s->began_us, memory_order_relaxed);
    uint64_t percent = (uint64_t)w->config->save_time_percent;
    /* Otherwise the latest save has failed or was cancelled. */
    return last_us > began_us && percent < 100 &&
           w->now_us < began_us + (last_us - began_us) * 100 / percent;
}

bool rdb_save_stops_writes(const struct node *node, const struct config *config)
{
    return atomic_load_explicit(&node->persistence->rdb_saves->failed, memory_order_acquire) &&
           config->stop_writes_on_bgsave_error && config->save[0];
}

bool rdb_save_refusal_update(struct worker *w)
{
    bool refused = rdb_save_stops_writes(w->node, w->config) && w->ks->master;
    if (w->write_limits & WRITES_NO_MEMORY)
        refused = false; /* only deletions pass anyway, and the next save may depend on them */
    w->write_limits =
        (uint8_t)((w->write_limits & ~WRITES_REFUSED) | (refused ? WRITES_REFUSED : 0));
    return refused;
}

void rdb_save_cron(struct worker *w)
{
    struct rdb_saves *s = saves_of(w);
    const char *at = w->config->save;
    struct save_point point;
    (void)rdb_save_refusal_update(w);
    cancellation_follow(w);
    if (w->id == 0)
        removal_try(w);
    /* Acquire: the save points must be checked against the results of the last save. */
    if (w->id != 0 || atomic_load_explicit(&s->running, memory_order_acquire) ||
        save_must_wait(w, false))
        return;
    if (atomic_load_explicit(&s->scheduled, memory_order_relaxed)) {
        if (rdb_save_start(w, NULL, NULL) != SAVE_LATER)
            atomic_store_explicit(&s->scheduled, false, memory_order_relaxed);
        return;
    }
    /* While writes are refused, the changes may never reach a save point. */
    if (rdb_save_stops_writes(w->node, w->config) &&
        w->now_us > atomic_load_explicit(&s->began_us, memory_order_relaxed) + RETRY_US) {
        (void)rdb_save_start(w, NULL, NULL);
        return;
    }
    uint64_t changes = rdb_changes_unsaved(w->node);
    while (!is_resting(w) && save_point_next(&at, &point)) {
        if (!is_due(w, &point, changes))
            continue;
        log_notice("%lld changes in %lld seconds. Saving...", (long long)point.changes,
                   (long long)point.seconds);
        (void)rdb_save_start(w, NULL, NULL);
        return;
    }
}

/* ---- at the node's end ---- */

bool rdb_last_save_runs(const struct node *node)
{
    return atomic_load_explicit(&node->persistence->rdb_saves->last, memory_order_relaxed);
}

static void last_answer(struct last_save *last, bool ok)
{
    last->ok = ok;
    last->mail.run = last->saved;
    mail_post(last->control, &last->mail);
}

static void last_barrier_end(struct worker *w, void (*end)(struct write_barrier *p))
{
    struct rdb_saves *s = saves_of(w);
    if (s->last_worker != w || !s->last_barrier)
        return;
    end(s->last_barrier);
    s->last_barrier = NULL;
    atomic_store_explicit(&s->last, false, memory_order_relaxed);
}

static void rdb_saves_end(struct worker *w)
{
    last_barrier_end(w, write_barrier_end);
}

/* Writers wait for the end, or go on. */
static void on_last_saved(void *arg, bool ok)
{
    struct last_save *last = arg;
    if (!ok)
        rdb_saves_end(last->lcore);
    last_answer(last, ok);
}

/* Whatever snapshot is being taken makes room. */
static void last_try(struct mail *mail, void *receiver)
{
    struct last_save *last = container_from(mail, struct last_save, mail);
    struct worker *w = receiver;
    if (save_start(w, true, NULL, on_last_saved, last) == SAVE_STARTED)
        return;
    if (!snapshot_runs(w->node) &&
        !atomic_load_explicit(&saves_of(w)->running, memory_order_acquire)) {
        on_last_saved(last, false);
        return;
    }
    snapshot_give_up_any(w);
    mail_post(&w->mailbox, mail);
}

static void on_last_still(void *arg, uint64_t log_end)
{
    struct last_save *last = arg;
    if (last->hold) {
        last_answer(last, true);
        return;
    }
    last->mail.run = last_try;
    mail_post(&((struct worker *)last->lcore)->mailbox, &last->mail);
}

void rdb_last_save(struct mail *mail, void *worker)
{
    struct last_save *last = container_from(mail, struct last_save, mail);
    struct worker *w = worker;
    last->lcore = w;
    if (last->over)
        rdb_saves_end(w);
    if (last->over || !has_data_set(w)) {
        last_answer(last, true);
        return;
    }
    if (saves_of(w)->last_barrier) {
        last_try(mail, worker); /* writers stand already */
        return;
    }
    atomic_store_explicit(&saves_of(w)->last, true, memory_order_relaxed);
    snapshot_give_up_any(w); /* writers may wait for its readers, and the pause for them */
    saves_of(w)->last_worker = w;
    saves_of(w)->last_barrier = write_barrier_begin(w, on_last_still, last);
}

void rdb_saves_drop(struct worker *w)
{
    last_barrier_end(w, write_barrier_drop);
}
