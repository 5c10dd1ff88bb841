#include "load_thread.h"
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include "aof_files.h"
#include "beside.h"
#include "check.h"
#include "clock.h"
#include "config.h"
#include "eviction_policy.h"
#include "file_mode.h"
#include "file_write.h"
#include "functions.h"
#include "hash_slots.h"
#include "ks_memory.h"
#include "log.h"
#include "metrics.h"
#include "one_lcore.h"
#include "qsbr.h"
#include "reserve.h"
#include "upcalls.h"

#define TELL_US 5000000 /* between two lines in the log */
#define RECLAIM_BUDGET 4096
#define CROWDED_WAIT_US 1000
#define DELAY_PIECE_US 10000

/* The state of one thread. */
struct loader {
    struct load *load;
    unsigned index;
    pthread_t thread;
    struct ks *ks;           /* NULL: check_only */
    struct rdb_load decoder; /* of its spans */
    uint64_t keys_reported;  /* of those, in load->span_keys */
    struct rdb_spans spans;  /* in the buffer */
    uint8_t buffer[LOAD_BUFFER_BYTES];
};

struct load {
    struct mail mail;
    struct load_options options;
    struct load_result result;
    struct keyspace *keyspace; /* NULL: check_only */
    struct loader *loaders[LCORES_MAX];
    unsigned threads;
    _Atomic(bool) cancelled;
    /* Its holder reads the next buffer and finds the spans. It protects the remaining fields, and
     * the result. */
    pthread_mutex_t lock;
    struct rdb_load load;
    struct loader *alone; /* the file has commands, and the other threads end */
    struct load_replayer *replayer;
    bool ended;
    uint64_t error_offset; /* of the first error in the file; UINT64_MAX: none */
    uint64_t bytes, span_keys, began_us, told_us;
    size_t kept; /* what the last step has left */
    uint8_t kept_bytes[RDB_SPAN_RECORD_MAX];
};

static_assert(LOAD_BUFFER_BYTES >= 2 * RDB_SPAN_RECORD_MAX, "a read must make progress");

/* ---- telling ---- */

static void progress_begin(const struct load *l)
{
    struct load_progress *p = l->options.progress;
    if (!p)
        return;
    atomic_store_explicit(&p->start_ms, clock_wall_ms(), memory_order_relaxed);
    atomic_store_explicit(&p->size, l->options.size, memory_order_relaxed);
    atomic_store_explicit(&p->bytes, 0, memory_order_relaxed);
    atomic_store_explicit(&p->used_mem, 0, memory_order_relaxed);
}

static void progress_tell(struct load *l)
{
    struct load_progress *p = l->options.progress;
    uint64_t now_us = clock_now_us(), size = l->options.size;
    if (p) {
        atomic_store_explicit(&p->bytes, l->bytes, memory_order_relaxed);
        atomic_store_explicit(&p->used_mem, l->load.info.used_mem, memory_order_relaxed);
    }
    if (now_us < l->told_us + TELL_US)
        return;
    l->told_us = now_us;
    char share[48] = "";
    /* A diskless payload has no size, but says how much memory its writer has used. */
    uint64_t done = size > 0 || !l->keyspace ? l->bytes : ks_used_bytes(l->keyspace);
    uint64_t total = size > 0 || !l->keyspace ? size : (uint64_t)l->load.info.used_mem;
    if (total >= done && done > 0)
        snprintf(share, sizeof(share), ", %u %%, about %.0f s left", (unsigned)(100 * done / total),
                 (double)(now_us - l->began_us) / 1e6 * (double)(total - done) / (double)done);
    log_notice("%s: %llu MB%s, %llu keys", l->keyspace ? "Loading" : "Validating the dataset",
               (unsigned long long)(l->bytes >> 20), share,
               (unsigned long long)(l->load.info.keys + l->span_keys));
}

static void progress_end(const struct load *l)
{
    struct load_progress *p = l->options.progress;
    if (!p || !l->result.good)
        return;
    atomic_store_explicit(&p->keys, l->result.info.keys, memory_order_relaxed);
    atomic_store_explicit(&p->expired, l->result.info.expired, memory_order_relaxed);
}

/* ---- loading ---- */

/* [locked] Keeps the error that comes first in the file, whichever thread has found it first. */
static void load_fail(struct load *l, uint64_t offset, const char *error)
{
    l->ended = true;
    if (offset >= l->error_offset)
        return;
    l->error_offset = offset;
    snprintf(l->result.error, sizeof(l->result.error), "%s", error);
}

/* [locked] Starts the writeback too, so that the final sync is short. */
static void copy_append(struct load *l, struct slice bytes)
{
    int *fd = &l->result.copy;
    if (l->options.copies && l->bytes == 0)
        *fd = open(".", O_TMPFILE | O_WRONLY | O_CLOEXEC, DATA_FILE_MODE);
    if (*fd < 0)
        return;
    if (file_write_all(*fd, bytes)) {
        file_writeback(*fd, l->bytes, bytes.len);
    } else {
        close(*fd);
        *fd = -1;
    }
}

/* [locked] Returns the number of new bytes after those that were kept, 0 at the end, or -1. */
static ssize_t buffer_fill(struct load *l, uint8_t *buffer)
{
    char error[RDB_LOAD_ERROR_SIZE];
    ssize_t len;
    memcpy(buffer, l->kept_bytes, l->kept);
    qsbr_offline();
    do {
        len = read(l->options.fd, buffer + l->kept, LOAD_BUFFER_BYTES - l->kept);
    } while (len < 0 && errno == EINTR);
    if (len < 0) {
        snprintf(error, sizeof(error), "at byte %llu: read error: %s", (unsigned long long)l->bytes,
                 strerror(errno));
        load_fail(l, l->bytes, error);
    } else if (len > 0) {
        copy_append(l, slice_from(buffer + l->kept, (size_t)len));
    }
    qsbr_online();
    return len;
}

/* What growing indexes leave behind; a reader somewhere that does not end holds it back. */
static void reclaim(struct loader *t)
{
    if (!t->ks)
        return;
    t->ks->now_ms = clock_wall_refresh_ms();
    (void)ks_reclaim(t->ks, false, RECLAIM_BUDGET);
    while (t->ks->crowded && !atomic_load_explicit(&t->load->cancelled, memory_order_relaxed)) {
        qsbr_offline();
        usleep(CROWDED_WAIT_US);
        qsbr_online();
        (void)ks_reclaim(t->ks, true, RECLAIM_BUDGET);
    }
}

/* key-load-delay: so that tests, and those who practise, see a node that loads. */
static void delay(const struct load *l, uint64_t keys)
{
    uint64_t left_us = keys * (uint64_t)config_get()->key_load_delay_us;
    qsbr_offline();
    while (left_us > 0 && !atomic_load_explicit(&l->cancelled, memory_order_relaxed)) {
        uint64_t piece_us = left_us < DELAY_PIECE_US ? left_us : DELAY_PIECE_US;
        usleep((useconds_t)piece_us);
        left_us -= piece_us;
    }
    qsbr_online();
}

/* [locked] */
static const char *commands_run(void *arg, struct slice text)
{
    struct loader *t = arg;
    struct load *l = t->load;
    if (!l->alone) {
        l->alone = t;
        ks_declare_alone(t->ks);
    }
    if (text.len == 0)
        return NULL;
    if (!l->replayer && !(l->replayer = upcalls.replayer->open(t->ks)))
        return "out of memory";
    return upcalls.replayer->run(l->replayer, text);
}

/* [locked] */
static void commands_end(struct load *l)
{
    if (!upcalls.replayer->is_between_commands(l->replayer))
        load_fail(l, l->bytes, "the payload ends in the middle of a command");
    upcalls.replayer->close(l->replayer);
    l->replayer = NULL;
    l->load.info.keys = ks_count(l->keyspace);
}

/* [locked] Reads one buffer, and decodes what is not in a span. */
static void buffer_take(struct loader *t)
{
    struct load *l = t->load;
    ssize_t len = buffer_fill(l, t->buffer);
    if (len < 0)
        return;
    l->bytes += (uint64_t)len;
    uint64_t keys = l->load.info.keys;
    struct slice in = slice_from(t->buffer, l->kept + (size_t)len);
    l->load.options.ks = t->ks;
    l->load.options.commands =
        (l->options.followed || l->options.is_base) && t->ks ? commands_run : NULL;
    l->load.options.arg = t;
    l->load.spans = l->threads > 1 && !l->alone ? &t->spans : NULL;
    enum rdb_load_result result = rdb_load_step(&l->load, &in, len == 0);
    if (result == RDB_LOAD_FAILED)
        load_fail(l, l->load.error_offset, l->load.error);
    l->ended = result != RDB_LOAD_MORE;
    l->result.behind = in.len;
    l->result.end = l->bytes - in.len;
    progress_tell(l);
    delay(l, l->load.info.keys - keys);
    if (l->ended)
        return;
    CHECK(in.len <= sizeof(l->kept_bytes));
    memcpy(l->kept_bytes, in.data, in.len);
    l->kept = in.len;
}

/* Each thread decodes the buffer that it has read, which is still in its CPU's cache. */
static void loader_run(struct loader *t)
{
    struct load *l = t->load;
    bool good = true, more = true;
    unsigned step = l->threads;
    for (unsigned turn = t->index; more || !good; turn += step) {
        ks_mem_attach_bulk(turn);
        qsbr_offline();
        pthread_mutex_lock(&l->lock);
        qsbr_online();
        if (!good)
            load_fail(l, t->decoder.error_offset, t->decoder.error);
        if (!l->ended && atomic_load_explicit(&l->cancelled, memory_order_relaxed))
            load_fail(l, l->bytes, "loading was cancelled");
        l->span_keys += t->decoder.info.keys - t->keys_reported;
        t->keys_reported = t->decoder.info.keys;
        t->spans.count = 0;
        bool excluded = l->alone && l->alone != t;
        uint64_t start = clock_tsc();
        if (!l->ended && !excluded)
            buffer_take(t);
        l->result.serial_cycles += clock_tsc() - start;
        if (l->ended && l->replayer && !excluded)
            commands_end(l);
        more = !l->ended && !excluded;
        step = l->alone ? 1 : l->threads;
        pthread_mutex_unlock(&l->lock);
        good = rdb_load_spans(&t->decoder, &t->spans);
        reclaim(t);
    }
}

static void *helper_main(void *arg)
{
    struct loader *t = arg;
    (void)beside_spread(t->index, t->load->threads);
    qsbr_register();
    loader_run(t);
    qsbr_unregister();
    return NULL;
}

/* Returns false if memory is exhausted. */
static bool loader_init(struct loader *t, struct rdb_load_options options)
{
    struct keyspace *k = t->load->keyspace;
    if (k && !(t->ks = ks_new(k, t->index, (uint64_t)clock_now_us())))
        return false;
    if (k)
        t->ks->now_ms = clock_wall_refresh_ms();
    options.ks = t->ks;
    rdb_load_init(&t->decoder, &options);
    return true;
}

static void loader_end(struct loader *t)
{
    struct rdb_load_info *info = &t->load->result.info;
    info->keys += t->decoder.info.keys;
    info->expired += t->decoder.info.expired;
    info->empty += t->decoder.info.empty;
    rdb_load_fini(&t->decoder);
    ks_free(t->ks);
}

static struct loader *loader_new(struct load *l, unsigned index)
{
    struct loader *t = calloc(1, sizeof(*t));
    if (t) {
        t->load = l;
        t->index = index;
    }
    return t;
}

/* The load continues with fewer threads if there is no memory or no thread. */
static void helper_start(struct load *l, unsigned index)
{
    struct loader *t = loader_new(l, index);
    bool ready = t && loader_init(t, l->loaders[0]->decoder.options);
    if (ready && beside_start(&t->thread, helper_main, t)) {
        l->loaders[index] = t;
        return;
    }
    if (ready)
        loader_end(t);
    free(t);
}

/* Also places the first thread. key-load-delay is meant to make the load slow. */
static unsigned threads_choose(const struct load *l, const struct config *config)
{
    if (l->options.threads == 0 || config->key_load_delay_us > 0)
        return 1;
    return beside_spread(0, l->options.threads);
}

static void load_begin(struct load *l)
{
    const struct config *config = config_get();
    struct loader *first = l->loaders[0];
    if (!l->options.check_only) {
        MUST(l->keyspace = keyspace_new_configured(object_ops, config));
        if (l->options.place_of)
            ks_lay_as(l->keyspace, l->options.place_of);
    }
    const struct rdb_load_options options = {
        .databases = ks_databases_wanted(config),
        .limits = type_limits_of(config),
        .keep_expired = l->options.keep_expired,
        .followed = l->options.followed,
        .lfu = eviction_is_lfu(config->maxmemory_policy),
    };
    MUST(loader_init(first, options));
    rdb_load_init(&l->load, &first->decoder.options);
    l->began_us = l->told_us = clock_now_us();
    progress_begin(l);
    l->threads = threads_choose(l, config);
    if (l->threads == 1 && first->ks)
        ks_declare_alone(first->ks);
    for (unsigned i = 1; i < l->threads; i++)
        helper_start(l, i);
}

static void load_end(struct load *l)
{
    qsbr_offline();
    for (unsigned i = 1; i < l->threads; i++)
        if (l->loaders[i])
            pthread_join(l->loaders[i]->thread, NULL);
    qsbr_online();
    l->result.good = l->error_offset == UINT64_MAX;
    l->result.had_commands = l->load.has_commands;
    l->result.info = l->load.info;
    l->load.info.functions = NULL;
    l->load.info.scripts = NULL;
    l->load.info.moves = NULL;
    l->load.info.site = NULL;
    rdb_load_fini(&l->load);
    for (unsigned i = 0; i < l->threads; i++) {
        if (l->loaders[i])
            loader_end(l->loaders[i]);
        if (i > 0)
            free(l->loaders[i]);
    }
    progress_end(l);
    if (l->result.good)
        l->result.data = l->keyspace;
    else
        keyspace_free(l->keyspace);
}

static void *thread_main(void *arg)
{
    struct load *l = arg;
    qsbr_register();
    load_begin(l);
    loader_run(l->loaders[0]);
    load_end(l);
    if (upcalls.functions_inspect && l->result.good)
        upcalls.functions_inspect(l->result.info.functions, false);
    qsbr_unregister();
    mail_post(l->options.mailbox, &l->mail);
    return NULL;
}

/* ---- the other side ---- */

static void on_ended(struct mail *mail, void *receiver)
{
    struct load *l = container_from(mail, struct load, mail);
    pthread_join(l->loaders[0]->thread, NULL);
    l->options.ended(l->options.arg, l);
}

struct load *load_new(const struct load_options *options)
{
    struct load *l = calloc(1, sizeof(*l));
    if (!l)
        return NULL;
    CHECK(options->threads <= LCORES_MAX);
    l->options = *options;
    l->mail.run = on_ended;
    l->error_offset = UINT64_MAX;
    l->result.copy = -1;
    pthread_mutex_init(&l->lock, NULL);
    l->loaders[0] = loader_new(l, 0);
    if (l->loaders[0] && beside_start(&l->loaders[0]->thread, thread_main, l))
        return l;
    load_free(l);
    return NULL;
}

void load_cancel(struct load *l)
{
    atomic_store_explicit(&l->cancelled, true, memory_order_relaxed);
}

struct load_result *load_result(struct load *l)
{
    return &l->result;
}

void load_free(struct load *l)
{
    function_libraries_free(l->result.info.functions);
    saved_scripts_free(l->result.info.scripts);
    slot_move_list_free(l->result.info.moves);
    free(l->result.info.site);
    keyspace_free(l->result.data);
    if (l->result.copy >= 0)
        aof_close_large(l->result.copy);
    pthread_mutex_destroy(&l->lock);
    free(l->loaders[0]);
    free(l);
}
