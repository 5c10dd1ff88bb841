#include "load_thread.h"
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include "beside.h"
#include "check.h"
#include "clock.h"
#include "config.h"
#include "eviction_policy.h"
#include "functions.h"
#include "hash_slots.h"
#include "ks_memory.h"
#include "log.h"
#include "metrics.h"
#include "qsbr.h"
#include "reserve.h"

#define TELL_US 5000000 /* between two lines in the log */
#define RECLAIM_BUDGET 4096
#define CROWDED_WAIT_US 1000
#define DELAY_PIECE_US 10000

struct load {
    struct mail mail;
    struct load_options options;
    struct load_result result;
    pthread_t thread;
    _Atomic(bool) cancelled;
    /* The thread's. */
    struct ks *ks; /* NULL: check_only */
    struct rdb_load load;
    uint64_t bytes, told_us;
    size_t kept; /* at the buffer's begin: what the last step left */
    uint8_t buffer[LOAD_BUFFER_BYTES];
};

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
    char share[16] = "";
    if (size > 0)
        snprintf(share, sizeof(share), ", %u %%", (unsigned)(100 * l->bytes / size));
    log_notice("%s: %llu MB%s, %llu keys", l->ks ? "Loading" : "Validating the dataset",
               (unsigned long long)(l->bytes >> 20), share, (unsigned long long)l->load.info.keys);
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

/* At least one byte more in the buffer; 0: the end. */
static ssize_t buffer_fill(struct load *l)
{
    ssize_t len;
    qsbr_offline();
    do {
        len = read(l->options.fd, l->buffer + l->kept, LOAD_BUFFER_BYTES - l->kept);
    } while (len < 0 && errno == EINTR);
    qsbr_online();
    if (len < 0)
        snprintf(l->result.error, sizeof(l->result.error), "at byte %llu: read error: %s",
                 (unsigned long long)l->bytes, strerror(errno));
    return len;
}

/* What growing indexes leave behind; a reader somewhere that does not end holds it back. */
static void reclaim(struct load *l)
{
    if (!l->ks)
        return;
    l->ks->now_ms = clock_wall_refresh_ms();
    (void)ks_reclaim(l->ks, false, RECLAIM_BUDGET);
    while (l->ks->crowded && !atomic_load_explicit(&l->cancelled, memory_order_relaxed)) {
        qsbr_offline();
        usleep(CROWDED_WAIT_US);
        qsbr_online();
        (void)ks_reclaim(l->ks, true, RECLAIM_BUDGET);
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

/* One buffer; false: that was the last, or one too many. */
static bool load_some(struct load *l)
{
    if (atomic_load_explicit(&l->cancelled, memory_order_relaxed)) {
        snprintf(l->result.error, sizeof(l->result.error), "loading was cancelled");
        return false;
    }
    ssize_t len = buffer_fill(l);
    if (len < 0)
        return false;
    l->bytes += (uint64_t)len;
    uint64_t keys = l->load.info.keys;
    struct slice in = slice_from(l->buffer, l->kept + (size_t)len);
    enum rdb_load_result result = rdb_load_step(&l->load, &in, len == 0);
    if (result == RDB_LOAD_FAILED)
        memcpy(l->result.error, l->load.error, sizeof(l->result.error));
    l->result.good = result == RDB_LOAD_DONE;
    l->result.behind = in.len;
    l->result.end = l->bytes - in.len;
    progress_tell(l);
    delay(l, l->load.info.keys - keys);
    if (result != RDB_LOAD_MORE)
        return false;
    memmove(l->buffer, in.data, in.len);
    l->kept = in.len;
    reclaim(l);
    return true;
}

static void load_begin(struct load *l)
{
    const struct config *config = config_get();
    int policy = config->maxmemory_policy;
    if (!l->options.check_only) {
        struct keyspace *k;
        MUST(k = keyspace_new_configured(object_ops, config));
        if (l->options.place_of)
            ks_lay_as(k, l->options.place_of);
        MUST(l->ks = ks_new(k, 0, (uint64_t)clock_now_us()));
        l->ks->now_ms = clock_wall_refresh_ms();
    }
    struct rdb_load_options options = {
        .ks = l->ks,
        .databases = ks_databases_wanted(config),
        .limits = type_limits_of(config),
        .keep_expired = l->options.keep_expired,
        .followed = l->options.followed,
        .lfu = eviction_is_lfu(policy),
    };
    rdb_load_init(&l->load, &options);
    l->told_us = clock_now_us();
    progress_begin(l);
}

static void load_end(struct load *l)
{
    l->result.info = l->load.info;
    l->load.info.functions = NULL;
    l->load.info.scripts = NULL;
    l->load.info.moves = NULL;
    rdb_load_fini(&l->load);
    progress_end(l);
    if (!l->ks)
        return;
    l->result.data = l->ks->shared;
    ks_free(l->ks);
    if (!l->result.good) {
        keyspace_free(l->result.data);
        l->result.data = NULL;
    }
}

static void *thread_main(void *arg)
{
    struct load *l = arg;
    qsbr_register();
    load_begin(l);
    unsigned turn = 0;
    do {
        ks_mem_attach_bulk(turn++);
        qsbr_quiescent();
    } while (load_some(l));
    load_end(l);
    if (functions_inspect && l->result.good)
        functions_inspect(l->result.info.functions, false);
    qsbr_unregister();
    mail_post(l->options.mailbox, &l->mail);
    return NULL;
}

/* ---- the other side ---- */

static void on_ended(struct mail *mail, void *receiver)
{
    struct load *l = container_from(mail, struct load, mail);
    pthread_join(l->thread, NULL);
    l->options.ended(l->options.arg, l);
}

struct load *load_new(const struct load_options *options)
{
    struct load *l = calloc(1, sizeof(*l));
    if (!l)
        return NULL;
    l->options = *options;
    l->mail.run = on_ended;
    if (beside_start(&l->thread, thread_main, l))
        return l;
    free(l);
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
    keyspace_free(l->result.data);
    free(l);
}
