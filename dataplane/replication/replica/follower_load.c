/* A payload. Its bytes go through a pipe to another thread; a full pipe holds the primary back.
 *
 * Directly (an empty replica, or repl-diskless-load swapdb): that thread loads them
 * (persistence/load_thread.h), and the new data set replaces the old one when it is complete.
 * Through a file: that thread stores them; the file is validated, the old data set is dropped, and
 * the file is loaded. An invalid payload never costs the old data. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>
#include "aof_payload.h"
#include "aof_rewrite.h"
#include "check.h"
#include "dual_channel.h"
#include "follower_guard.h"
#include "load_place.h"
#include "load_thread.h"
#include "log.h"
#include "module_keys.h"
#include "payload.h"
#include "payload_store.h"
#include "rdb_save.h"
#include "reserve.h"

#define PIPE_BYTES (1 << 20)
#define ROUND_BYTES (256 * 1024)
#define FULL_WAIT_US 500 /* until the pipe is looked at again */
#define MAIL_BURST 64    /* not all: some is posted again until the next round */

enum load_stage {
    STAGE_HEAD,
    STAGE_BYTES,  /* a thread reads them as they come */
    STAGE_CHECK,  /* the file is looked at */
    STAGE_KEEP,   /* the old data set is saved to a file first */
    STAGE_ALONE,  /* our data set is going, or gone */
    STAGE_LOADED, /* until the write barrier */
    STAGE_PLACED,
};

struct follower_load {
    struct payload payload;
    enum load_stage stage;
    struct load *thread;         /* NULL: it was not started, or has ended */
    struct payload_store *store; /* the same */
    struct placing *placing;     /* NULL: none waits for its barrier */
    int file;                    /* -1: none */
    int from, to;                /* of the pipe; to -1: closed */
    bool refuses_clients;        /* a direct load has set LOAD_ALL */
    bool keeps;                  /* the save of STAGE_KEEP has started */
    bool has_moves;              /* the payload describes slot migrations */
    uint64_t full_us;            /* the pipe was full then; 0: it is not */
};

void follower_load_begin(struct follower *f)
{
    f->phase = FOLLOWER_LOADS;
    f->load = must_calloc(1, sizeof(*f->load));
    f->load->from = f->load->to = f->load->file = -1;
    atomic_store_explicit(&f->worker->node->repl.incoming.bytes, 0, memory_order_relaxed);
    atomic_store_explicit(&f->worker->node->repl.incoming.complete, false, memory_order_relaxed);
}

static void pipe_close(struct follower_load *l)
{
    if (l->to >= 0)
        close(l->to);
    l->to = -1;
}

/* ---- the end of loading ---- */

/* Selects the JSON rules of the primary's module. Returns false if a start from the payload would
 * have other rules. */
static bool json_rules_adopt(struct keyspace *k, const struct primary_link *link)
{
    enum json_rules rules = ks_json_rules(k);
    unsigned quirks = json_quirks_of(ks_json_version(k));
    if (link->module == JSON_MODULE_VALKEY) {
        ks_set_json_rules(k, JSON_RULES_VALKEY);
    } else if (link->module == JSON_MODULE_REDIS) {
        ks_set_json_rules(k, JSON_RULES_REDIS);
        ks_set_json_version(k, link->json_version);
    }
    return rules == ks_json_rules(k) && quirks == json_quirks_of(ks_json_version(k));
}

/* In a write barrier. A start would not restore the primary's slot migrations. */
static void base_offer(struct follower *f)
{
    struct follower_load *l = f->load;
    int *fd = l->file >= 0 ? &l->file : &load_result(l->thread)->copy;
    if (*fd < 0 || l->has_moves || !aof_payload_is_wanted(f->worker->node))
        return;
    aof_payload_offer(f->worker->node, *fd);
    *fd = -1;
}

/* In a write barrier. */
static void on_placed(void *arg, uint64_t log_end)
{
    struct follower *f = arg;
    f->load->placing = NULL;
    bool keeps_rules = json_rules_adopt(f->worker->ks->shared, f->link);
    int64_t database = load_result(f->load->thread)->info.repl_database;
    repl_log_restart(f->worker->node->repl_log, f->link->offset,
                     database >= 0 ? (uint16_t)database : 0);
    if (keeps_rules)
        base_offer(f);
    load_state_set(&f->worker->node->load, LOAD_NONE);
    f->load->refuses_clients = false;
    f->load->stage = STAGE_PLACED;
    load_free(f->load->thread);
    f->load->thread = NULL;
    mail_post(f->link->control, &f->link->synced);
}

static void on_ended(void *arg, struct load *thread);

/* From the pipe, or from the file's beginning. */
static bool load_start(struct follower *f, int fd)
{
    struct follower_load *l = f->load;
    struct stat file;
    const struct load_options options = {
        .fd = fd,
        .size =
            l->file >= 0 && fstat(l->file, &file) == 0 ? (uint64_t)file.st_size : l->payload.size,
        .threads = f->worker->node->lcore_count,
        .check_only = l->stage == STAGE_CHECK,
        .place_of = f->worker->ks->shared,
        .keep_expired = true,
        .followed = true,
        .copies = l->file < 0 && aof_payload_is_wanted(f->worker->node),
        .progress = l->stage == STAGE_CHECK ? NULL : &f->worker->node->load,
        .mailbox = &f->worker->mailbox,
        .ended = on_ended,
        .arg = f};
    l->thread = load_new(&options);
    return l->thread != NULL;
}

/* Loading failed after the payload had been validated and the old dataset dropped. */
static void lost(struct follower *f, const char *why)
{
    log_warning(
        "Cannot load the primary's dataset: %s. This node has no data until the next full resync",
        why);
    load_state_set(&f->worker->node->load, LOAD_NONE);
    f->load->stage = STAGE_HEAD;
    follower_fail(f, FOLLOWER_LOST, "cannot load the primary's dataset: %s", why);
}

/* In a write barrier. */
static void on_dropped(void *arg, uint64_t log_end)
{
    struct follower *f = arg;
    f->load->placing = NULL;
    load_state_set(&f->worker->node->load, LOAD_ALL);
    f->link->emptied = true;
    aof_spoil(f->worker->node);
    if (lseek(f->load->file, 0, SEEK_SET) != 0 || !load_start(f, f->load->file))
        lost(f, "cannot start the loader thread (out of memory or threads)");
}

/* Why it may not take the place of ours. */
static bool is_refused(struct follower *f, const struct load_result *result, bool complete)
{
    if (!result->good)
        follower_fail(f, FOLLOWER_LOST, "the primary's dataset was rejected: %s", result->error);
    else if (!complete || result->behind > 0)
        follower_fail(f, FOLLOWER_LOST,
                      "the full resync payload has extra bytes after the end of the RDB data");
    else if (result->info.repl_database >= REPL_SAME_DATABASE)
        follower_fail(f, FOLLOWER_STUCK, "invalid database %lld in the dataset's repl-stream-db",
                      (long long)result->info.repl_database);
    return f->phase == FOLLOWER_ENDS;
}

/* The pipe's reader has ended. True: and has read everything. */
static bool pipe_is_read(struct follower *f)
{
    struct follower_load *l = f->load;
    int unread = 0;
    if (l->from < 0)
        return true;
    (void)ioctl(l->from, FIONREAD, &unread);
    close(l->from);
    l->from = -1;
    return l->payload.done && f->next == f->len && unread == 0;
}

static void thread_free(struct follower_load *l)
{
    load_free(l->thread);
    l->thread = NULL;
}

/* There is nothing left that could be lost: it goes on although the link may have ended. */
static void on_ended_alone(struct follower *f, struct load_result *result)
{
    if (result->good) {
        f->load->stage = STAGE_LOADED;
        f->load->placing = load_place(f->worker, result, on_placed, f);
        return;
    }
    lost(f, result->error);
    thread_free(f->load);
}

static void replace(struct follower *f)
{
    struct follower_load *l = f->load;
    if (l->file >= 0) {
        thread_free(l);
        l->stage = STAGE_ALONE;
        l->placing = load_drop_old(f->worker, on_dropped, f);
    } else {
        l->stage = STAGE_LOADED;
        l->placing = load_place(f->worker, load_result(l->thread), on_placed, f);
    }
}

/* The link that began the save may be gone. No other one can have begun a save meanwhile. */
static void on_kept(void *worker, bool ok)
{
    struct follower *f = ((struct worker *)worker)->follower;
    if (!f || !f->load || !f->load->keeps || f->phase == FOLLOWER_ENDS)
        return;
    f->load->keeps = false;
    if (!ok) {
        follower_fail(f, FOLLOWER_GOES_ON,
                      "cannot save %s, which keeps the writes that the primary may lack. To "
                      "discard them, set empty-primary-restart serve",
                      f->link->discarded_file);
        return;
    }
    log_warning("The primary may lack writes that this node has. Its previous data is kept in %s",
                f->link->discarded_file);
    replace(f);
}

/* It is repeated while another snapshot is running. */
static void keep_try(struct follower *f)
{
    enum save_start start =
        rdb_save_copy_start(f->worker, f->link->discarded_file, on_kept, f->worker);
    f->load->keeps = start != SAVE_LATER;
    if (start == SAVE_FAILED)
        on_kept(f->worker, false);
}

static void keep_begin(struct follower *f)
{
    struct follower_load *l = f->load;
    if (l->refuses_clients) /* no save starts in that state */
        load_state_set(&f->worker->node->load, LOAD_NONE);
    l->refuses_clients = false;
    l->stage = STAGE_KEEP;
    keep_try(f);
}

static void on_ended(void *arg, struct load *thread)
{
    struct follower *f = arg;
    struct follower_load *l = f->load;
    struct load_result *result = load_result(thread);
    l->has_moves = result->info.moves != NULL;
    if (l->stage == STAGE_ALONE) {
        on_ended_alone(f, result);
        return;
    }
    bool complete = pipe_is_read(f);
    if (f->link->direct && !f->link->dual && result->good &&
        result->info.repl_offset > (int64_t)f->link->offset)
        f->link->offset = (uint64_t)result->info.repl_offset;
    bool is_usable = f->phase != FOLLOWER_ENDS && !is_refused(f, result, complete);
    switch (is_usable ? follower_guard(f, &result->info) : GUARD_REFUSED) {
    case GUARD_REFUSED:
        thread_free(l);
        break;
    case GUARD_KEEP_FIRST:
        keep_begin(f);
        break;
    case GUARD_REPLACE:
        replace(f);
        break;
    }
}

static void on_stored(void *arg, struct payload_store *store)
{
    struct follower *f = arg;
    struct follower_load *l = f->load;
    int error = store->error;
    l->file = store->file;
    l->store = NULL;
    free(store);
    (void)pipe_is_read(f);
    if (f->phase == FOLLOWER_ENDS)
        return;
    l->stage = STAGE_CHECK;
    if (l->file < 0)
        follower_fail(f, FOLLOWER_GOES_ON, "cannot store the primary's dataset in dir: %s",
                      strerror(error));
    else if (!load_start(f, l->file))
        follower_fail(f, FOLLOWER_GOES_ON,
                      "cannot start the loader thread (out of memory or threads)");
}

/* ---- bytes ---- */

/* As repl-diskless-load says. */
static bool by_file(const struct worker *w)
{
    int mode = w->config->repl_diskless_load;
    return mode == REPL_LOAD_DISABLED ||
           (mode == REPL_LOAD_ON_EMPTY_DB && ks_count(w->ks->shared) > 0);
}

static bool thread_start(struct follower *f)
{
    struct follower_load *l = f->load;
    int fds[2];
    if (pipe2(fds, O_CLOEXEC) != 0)
        return false;
    l->from = fds[0];
    l->to = fds[1];
    (void)fcntl(l->to, F_SETPIPE_SZ, PIPE_BYTES);
    (void)fcntl(l->to, F_SETFL, O_NONBLOCK);
    if (f->link->direct || !by_file(f->worker)) {
        if (!by_file(f->worker))
            load_state_set(&f->worker->node->load, LOAD_ASIDE);
        return load_start(f, l->from);
    }
    l->store = payload_store_new(l->from, &f->worker->mailbox, on_stored, f);
    return l->store != NULL;
}

/* False: the pipe is full, or its reader has had enough, which it will say itself. */
[[nodiscard]] static bool bytes_write(struct follower *f)
{
    struct follower_load *l = f->load;
    l->full_us = 0;
    while (f->next < f->len) {
        ssize_t len = write(l->to, f->bytes + f->next, f->len - f->next);
        if (len < 0 && errno == EINTR)
            continue;
        if (len < 0) {
            l->full_us = f->heard_us = f->worker->now_us;
            return false;
        }
        f->next += (size_t)len;
    }
    f->next = f->len = 0;
    return true;
}

/* For INFO. */
static void progress_tell(const struct follower *f, size_t got)
{
    struct repl_incoming *in = &f->worker->node->repl.incoming;
    uint64_t bytes = atomic_load_explicit(&in->bytes, memory_order_relaxed);
    atomic_store_explicit(&in->size, f->load->payload.size, memory_order_relaxed);
    atomic_store_explicit(&in->bytes, bytes + got, memory_order_relaxed);
    atomic_store_explicit(&in->complete, f->load->payload.done, memory_order_relaxed);
}

/* Its disk or memory may be full just now, or ours: what we have stays a state of its data. */
static void take_fail(struct follower *f, enum payload_result result)
{
    const struct payload *p = &f->load->payload;
    if (result == PAYLOAD_BAD)
        follower_fail(f, FOLLOWER_LOST, "invalid full resync payload from the primary");
    else if (result == PAYLOAD_REFUSED)
        follower_fail(f, FOLLOWER_GOES_ON, "the primary sent an error instead of its dataset: %s",
                      LOG_BYTES(slice_from(p->head, p->reader.len)));
    else
        follower_fail(f, FOLLOWER_GOES_ON, "no memory to receive the primary's dataset");
}

/* False: the link ends. */
static bool bytes_take(struct follower *f, size_t *got)
{
    struct follower_load *l = f->load;
    struct slice in;
    while (!l->payload.done && *got < ROUND_BYTES && (in = follower_peek(f)).len > 0) {
        struct slice pieces[2];
        size_t before = in.len;
        enum payload_result result = payload_take(&l->payload, &in, pieces);
        if (result >= PAYLOAD_REFUSED || !follower_bytes_add(f, pieces[0]) ||
            !follower_bytes_add(f, pieces[1])) {
            take_fail(f, result);
            return false;
        }
        follower_consume(f, before - in.len);
        *got += before - in.len;
    }
    if (*got > 0)
        follower_heard(f);
    progress_tell(f, *got);
    return true;
}

static bool receive(struct follower *f)
{
    struct follower_load *l = f->load;
    size_t got = 0;
    if (!bytes_write(f))
        return false;
    if (!bytes_take(f, &got))
        return true;
    if (l->payload.done && dual_channel_of(f->tcp))
        dual_channel_payload_end(dual_channel_of(f->tcp));
    if (l->payload.begun && l->stage == STAGE_HEAD) {
        if (!thread_start(f)) {
            follower_fail(f, FOLLOWER_GOES_ON,
                          "cannot start the loader thread (out of memory or threads)");
            return true;
        }
        l->stage = STAGE_BYTES;
    }
    /* Clients see the phases of a load through a file, even if the load began earlier. */
    if (l->payload.done && l->thread && load_state_get(&f->worker->node->load) == LOAD_NONE) {
        l->refuses_clients = true;
        load_state_set(&f->worker->node->load, LOAD_ALL);
    }
    if (l->stage == STAGE_BYTES && bytes_write(f) && l->payload.done)
        pipe_close(l);
    return got > 0;
}

static void load_drop(struct follower *f)
{
    struct follower_load *l = f->load;
    struct load_progress *progress = &f->worker->node->load;
    if (l->refuses_clients || load_state_get(progress) == LOAD_ASIDE)
        load_state_set(progress, LOAD_NONE);
    if (l->file >= 0)
        close(l->file);
    if (l->from >= 0)
        close(l->from);
    free(l);
    f->load = NULL;
    f->len = f->next = 0;
}

bool follower_load(struct follower *f)
{
    struct follower_load *l = f->load;
    struct dual_channel *dual = dual_channel_of(f->tcp);
    const char *failure = dual ? dual_channel_run(dual) : NULL;
    if (failure) {
        follower_fail(f, FOLLOWER_GOES_ON, "%s", failure);
        return true;
    }
    if (l->stage == STAGE_PLACED) {
        load_drop(f);
        if (dual)
            dual_channel_stream_begin(dual);
        follower_apply_begin(f);
        return true;
    }
    if (l->stage == STAGE_KEEP && !l->keeps)
        keep_try(f);
    if (l->stage > STAGE_BYTES || (l->stage == STAGE_BYTES && l->to < 0)) {
        f->heard_us = f->worker->now_us; /* it is our turn */
        return false;
    }
    return receive(f);
}

bool follower_load_end(struct follower *f)
{
    struct follower_load *l = f->load;
    pipe_close(l);
    if (l->thread && l->stage <= STAGE_CHECK)
        load_cancel(l->thread);
    if (l->thread && l->stage == STAGE_KEEP)
        thread_free(l);
    if (l->thread || l->store || l->stage == STAGE_ALONE)
        return false;
    load_drop(f);
    return true;
}

/* Threads have mail for this lcore, and must be gone before the mailbox is. */
void follower_load_free(struct follower *f)
{
    struct follower_load *l = f->load;
    bool barrier = l->stage == STAGE_LOADED || (l->stage == STAGE_ALONE && !l->thread);
    if (barrier && l->thread)
        thread_free(l);
    while (!barrier && !follower_load_end(f))
        (void)mailbox_run(&f->worker->mailbox, f->worker, MAIL_BURST);
    if (f->load && f->load->placing)
        placing_abandon(f->load->placing);
    if (f->load)
        load_drop(f); /* no barrier comes any more */
}

uint64_t follower_load_next_us(const struct follower *f)
{
    const struct dual_channel *dual = dual_channel_of(f->tcp);
    bool awaits_snapshot = f->load && f->load->stage == STAGE_KEEP && !f->load->keeps;
    if (awaits_snapshot || (dual && dual_channel_is_full(dual)))
        return f->worker->now_us + FULL_WAIT_US;
    return f->load && f->load->full_us > 0 ? f->load->full_us + FULL_WAIT_US : UINT64_MAX;
}
