#include "aof_detached.h"
#include <fcntl.h>
#include "aof_files.h"
#include "config.h"
#include "log.h"
#include "persistence_worker.h"
#include "rdb_file_writer.h"
#include "rdb_save.h"
#include "snapshot.h"

static_assert(AOF_ERROR_SIZE == RDB_WRITER_ERROR_SIZE && AOF_NAME_SIZE == RDB_WRITER_NAME_SIZE,
              "the writer's buffers are passed to aof_files.h");

static uint64_t saves_count(const struct node *node)
{
    return atomic_load_explicit(&node->persistence->rdb_saves->count, memory_order_relaxed);
}

/* ---- on the writer's thread ---- */

static int files_open(void *arg, char name[AOF_NAME_SIZE], char error[AOF_ERROR_SIZE])
{
    struct aof *a = ((struct worker *)arg)->node->persistence->aof;
    a->detached.fingerprint = aof_rdb_fingerprint(AT_FDCWD, a->saved);
    if (!aof_files_open(a, AOF_TO_DETACH, error))
        return -1;
    aof_base_name(a, name);
    return a->folder_fd;
}

static void files_close(void *arg, char error[AOF_ERROR_SIZE])
{
    const struct node *node = ((struct worker *)arg)->node;
    struct aof *a = node->persistence->aof;
    /* A save that has overtaken this rewrite is newer, but may have preceded the fingerprint. */
    bool overtaken = saves_count(node) != a->detached.saves;
    const char *home = a->watch.home; /* dir may have changed during the rewrite */
    if (error[0] == '\0' &&
        aof_detach(a, overtaken ? AOF_FINGERPRINT_UNKNOWN : a->detached.fingerprint, error))
        outdated_path_record(&(struct outdated_path){0}, home, home); /* a renamed AOF is older */
    aof_files_close(a);
}

/* ---- on the first lcore ---- */

static void on_written(void *arg, const char *error)
{
    struct aof *a = ((struct worker *)arg)->node->persistence->aof;
    if (error && a->detached.given_up) {
        log_notice("Background AOF rewrite was cancelled");
        atomic_store_explicit(&a->detached.requested, true, memory_order_relaxed);
    } else {
        if (error)
            log_warning("Background AOF rewrite failed: %s", error);
        aof_rewrite_note(a, !error);
    }
    atomic_store_explicit(&a->detached.runs, false, memory_order_release);
}

static void on_cut(void *arg, uint64_t log_end)
{
    struct aof_detached *d = &((struct worker *)arg)->node->persistence->aof->detached;
    rdb_writer_thread_begin(d->writer, snapshot_bytes(d->snapshot));
}

static void on_end(void *arg, bool ok)
{
    struct aof_detached *d = &((struct worker *)arg)->node->persistence->aof->detached;
    d->given_up = !ok && snapshot_was_given_up(d->snapshot);
    rdb_writer_thread_end(d->writer, ok ? byte_chain_end(snapshot_bytes(d->snapshot)) : 0);
    d->snapshot = NULL;
}

/* A running save counts until its file is in place, because it is older than this rewrite. */
static bool is_hindered(const struct node *node)
{
    return snapshot_runs(node) || rdb_last_save_runs(node) ||
           atomic_load_explicit(&node->persistence->rdb_saves->running, memory_order_acquire);
}

/* Without memory or a thread, the request stays pending for the next attempt. */
static void start(struct worker *w, struct aof *a)
{
    static const struct rdb_place_ops ops = {.open = files_open, .close = files_close};
    const struct rdb_place place = {.folder_fd = -1, .ops = &ops};
    const struct snapshot_options options = {.on_cut = on_cut, .on_end = on_end, .arg = w};
    struct aof_detached *d = &a->detached;
    aof_names_set(a, w->config);
    d->saves = saves_count(w->node);
    d->writer = rdb_writer_thread_new(w, &place, on_written, w);
    if (!d->writer)
        return;
    d->snapshot = snapshot_start(w, &options);
    if (!d->snapshot) {
        rdb_writer_thread_cancel(d->writer);
        return;
    }
    atomic_store_explicit(&a->began_us, w->now_us, memory_order_relaxed);
    atomic_store_explicit(&d->runs, true, memory_order_relaxed);
    atomic_store_explicit(&d->requested, false, memory_order_release);
    log_notice("Background append only file rewriting started");
}

void aof_detached_cron(struct worker *w, bool may_start)
{
    struct aof *a = w->node->persistence->aof;
    struct aof_detached *d = &a->detached;
    if (w->config->appendonly && d->snapshot)
        snapshot_give_up(d->snapshot);
    if (!atomic_load_explicit(&d->requested, memory_order_relaxed) ||
        atomic_load_explicit(&d->runs, memory_order_relaxed))
        return;
    if (w->config->appendonly) { /* an ordinary rewrite takes over */
        atomic_store_explicit(&a->scheduled, true, memory_order_relaxed);
        atomic_store_explicit(&d->requested, false, memory_order_relaxed);
    } else if (may_start && !is_hindered(w->node)) {
        start(w, a);
    }
}

/* start() sets `runs` before it clears `requested`, and on_written() does the reverse. Reading
 * `requested` on both sides of `runs` therefore never shows an unfinished rewrite as done. */
bool aof_detached_rewrites(const struct worker *w, bool *waits)
{
    const struct aof_detached *d = &w->node->persistence->aof->detached;
    bool requested = atomic_load_explicit(&d->requested, memory_order_acquire);
    bool runs = atomic_load_explicit(&d->runs, memory_order_acquire);
    requested |= atomic_load_explicit(&d->requested, memory_order_relaxed);
    *waits = requested && !runs && is_hindered(w->node);
    return runs || (requested && !*waits);
}
