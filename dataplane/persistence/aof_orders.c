/* Orders of the lcore that rewrites (aof_rewrite.h): a new increment from the cut on, then the base
 * that it stands behind. The manifest names what is a data set, at any moment. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include "aof_commit.h"
#include "aof_files.h"
#include "aof_move.h"
#include "aof_repair.h"
#include "aof_thread.h"
#include "aof_watch.h"
#include "check.h"
#include "clock.h"
#include "log.h"
#include "repl_log.h"
#include "reserve.h"

struct cut {
    struct mail mail; /* first */
    struct aof_cut at;
    bool disjoint; /* it goes on with nothing that is in the files */
};

struct base_done {
    struct mail mail; /* first */
    enum aof_outcome outcome;
};

static bool manifest_replace(struct aof *a)
{
    if (!aof_manifest_write(a))
        return false;
    if (!aof_directory_sync(a))
        aof_fatal(a, "synced");
    return true;
}

/* The old file goes on if there can be no new one. */
static bool incr_follow(struct aof *a)
{
    int old = a->fd;
    uint64_t old_size = a->fd_size; /* and all of it is synced */
    uint64_t old_seq = a->fd_seq;
    a->fd = -1;
    if (aof_incr_new(a)) {
        if (manifest_replace(a)) {
            close(old);
            return true;
        }
        a->manifest.count--;
    }
    log_warning("Cannot switch the append-only file to a new incremental file: %s",
                strerror(errno));
    if (a->fd >= 0)
        close(a->fd);
    a->fd = old;
    a->fd_seq = old_seq;
    a->fd_size = a->synced_size = old_size;
    return false;
}

/* The manifest names it with the new base. Until then the old files are a data set. False: the file
 * ends. */
static bool incr_begin_anew(struct aof *a)
{
    size_t useless = a->disjoint; /* the last one, of a base that has failed */
    a->manifest.count -= useless;
    while (!aof_incr_new(a)) {
        if (!aof_error(a, "switched to a new incremental file")) {
            a->manifest.count += useless;
            return false;
        }
    }
    aof_error_clear(a);
    a->disjoint = true;
    return true;
}

bool aof_cut_apply(struct aof *a, struct aof_cut *cut, bool disjoint)
{
    (void)aof_copy(a, UINT64_MAX);
    aof_sync_now(a);
    a->rewrite_seq = 0;
    /* Otherwise the node ends with a full disk, or a frame already has a message after the cut. */
    bool whole = a->log.offset == cut->log.offset && a->frame_left == 0;
    bool continues = !disjoint && !a->disjoint && a->log.block;
    bool begun = aof_watch_check(a) && (continues ? whole && incr_follow(a) : incr_begin_anew(a));
    if (begun) {
        chain_reader_close(&a->log);
        a->log = cut->log;
        a->rewrite_seq = aof_manifest_seq(&a->manifest, AOF_INCR);
        a->cut_history = cut->history;
        aof_timestamp_begin(a, cut->restarts);
        aof_label_begin(a, &cut->node->repl.copy, false);
        aof_history_begin(a, cut->node, nullptr);
        a->first_database = cut->database;
        a->select_due = true;
        (void)aof_select_write(a); /* aof_copy() tries again */
        aof_sync_now(a);
        atomic_store_explicit(&a->written, a->log.offset, memory_order_relaxed);
        atomic_store_explicit(&a->follows, cut->restarts, memory_order_release);
    } else {
        chain_reader_close(&cut->log);
    }
    atomic_store_explicit(&a->cut_at, UINT64_MAX, memory_order_relaxed);
    return begun;
}

static void cut_run(struct mail *mail, void *receiver)
{
    struct cut *cut = (struct cut *)mail;
    (void)aof_cut_apply(receiver, &cut->at, cut->disjoint);
    free(cut);
}

/* What the new base makes superfluous goes, once the manifest does not name it any more. */
static bool base_take(struct aof *a)
{
    struct aof_manifest old = a->manifest, new = {0};
    struct aof_file base = {.seq = aof_manifest_seq(&old, AOF_BASE) + 1, .type = AOF_BASE};
    aof_base_name(a, base.name);
    bool good = aof_manifest_add(&new, &base);
    for (size_t i = 0; i < old.count && good; i++) {
        if (old.files[i].type == AOF_INCR && old.files[i].seq >= a->rewrite_seq)
            good = aof_manifest_add(&new, &old.files[i]);
    }
    a->manifest = new;
    if (!good || !manifest_replace(a)) {
        log_warning("The manifest of the append-only file cannot be written: %s", strerror(errno));
        a->manifest = old;
        aof_manifest_free(&new);
        return false;
    }
    for (size_t i = 0; i < old.count; i++) {
        if (old.files[i].type == AOF_BASE || old.files[i].seq < a->rewrite_seq)
            aof_file_remove(a, old.files[i].name);
    }
    (void)aof_directory_sync(a); /* a start would keep files that a power cut has brought back */
    aof_manifest_free(&old);
    aof_doubt_end(a);
    return true;
}

/* Without a base, replies did not wait for a file until the cut was applied. Those writes must be
 * on the disk before INFO reports the dataset. */
static void whole_publish(struct aof *a)
{
    a->disjoint = false;
    aof_watch_base_installed(a);
    (void)aof_watch_check(a); /* records the identity of the base */
    if (config_aof_hold() != AOF_HOLD_NONE &&
        atomic_load_explicit(&a->whole, memory_order_relaxed) != a->cut_history) {
        (void)aof_copy(a, AOF_BEHIND_BYTES);
        aof_sync_now(a);
    }
    atomic_store_explicit(&a->whole, a->cut_history, memory_order_release);
    aof_listeners_wake(a);
    aof_sizes_read(a);
}

/* One that no manifest names. */
static void base_remove(const struct aof *a)
{
    char name[AOF_NAME_SIZE];
    aof_base_name(a, name);
    (void)unlinkat(a->folder_fd, name, 0);
}

bool aof_base_install(struct aof *a)
{
    bool ok = a->rewrite_seq > 0 && aof_watch_check(a) && base_take(a);
    if (ok)
        whole_publish(a);
    else
        base_remove(a);
    return ok;
}

void aof_rewrite_note(struct aof *a, bool ok)
{
    uint64_t began_us = atomic_load_explicit(&a->began_us, memory_order_relaxed);
    uint64_t failures = atomic_load_explicit(&a->failures, memory_order_relaxed);
    if (ok)
        log_notice("Background AOF rewrite finished successfully");
    atomic_store_explicit(&a->took_s, (int64_t)((clock_now_us() - began_us) / 1000000),
                          memory_order_relaxed);
    atomic_store_explicit(&a->rewrite_failed, !ok, memory_order_relaxed);
    atomic_fetch_add_explicit(&a->rewrites, 1, memory_order_relaxed);
    atomic_store_explicit(&a->failures, ok ? 0 : failures + 1, memory_order_relaxed);
}

static void base_done_run(struct mail *mail, void *receiver)
{
    struct base_done *done = (struct base_done *)mail;
    struct aof *a = receiver;
    bool intact = aof_watch_check(a), ok = done->outcome == AOF_REWRITTEN;
    if (!a->destination)
        ok = ok && aof_base_install(a);
    else if ((ok = aof_move_finish(a, ok && intact)))
        whole_publish(a);
    /* A loss of the files is no failure of this rewrite, and another one follows. */
    if (done->outcome != AOF_GIVEN_UP && !aof_is_lost(a))
        aof_rewrite_note(a, ok);
    atomic_store_explicit(&a->rewriting, false, memory_order_release);
    free(done);
}

struct aof_cut aof_cut_here(struct node *node, uint64_t log_end)
{
    struct repl_log *log = node->repl_log;
    struct aof_cut cut = {.restarts = repl_log_restarts(log),
                          .history = aof_history(node),
                          .database = repl_log_database(log),
                          .node = node};
    CHECK(repl_log_open(log, &cut.log, log_end));
    return cut;
}

void aof_cut(struct aof *a, const struct aof_cut *at)
{
    struct cut *cut = must_calloc(1, sizeof(*cut));
    uint64_t follows = atomic_load_explicit(&a->follows, memory_order_relaxed);
    *cut = (struct cut){.mail.run = cut_run, .at = *at, .disjoint = at->restarts != follows};
    if (!cut->disjoint) /* else nothing is added to what it reads */
        atomic_store_explicit(&a->cut_at, at->log.offset, memory_order_release);
    mail_post(&a->orders, &cut->mail);
}

void aof_base_done(struct aof *a, enum aof_outcome outcome)
{
    struct base_done *done = must_calloc(1, sizeof(*done));
    *done = (struct base_done){.mail.run = base_done_run, .outcome = outcome};
    mail_post(&a->orders, &done->mail);
}
