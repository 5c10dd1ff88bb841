/* Applies the writes of a busy import link on all lcores (apply_batch.h). Each command is admitted
 * as usual and then copied into a batch. A command that cannot join, and a message that depends on
 * the data, waits until the batches have finished. Clients do not see the keys, so the batches are
 * not isolated. */
#include <stdlib.h>
#include <string.h>
#include "apply_batch.h"
#include "apply_run.h"
#include "handler.h"
#include "import_private.h"
#include "numbers.h"
#include "park.h"
#include "repl_feed.h"

/* After so many writes without an idle loop iteration, the link is the bottleneck. Only then are
 * batches worth the copy. */
#define BUSY_COMMANDS 4096
/* A source that sends one large slot at a time gains nothing from batches. After such a batch, a
 * multiple of its commands runs serially. */
#define REST_FACTOR 32
/* The batches may take this multiple of their size in the keyspace without reaching maxmemory. */
#define GROWTH_FACTOR 16
#define HEADER_BYTES 10 /* at most, of an array or a bulk string with its CRLF */

struct import_batch {
    struct apply_batch *apply;
    uint8_t *bytes; /* [apply_bytes_max()] */
    size_t len;
};

struct import_batches {
    struct import_batch both[2];
    struct import_batch *last, *next; /* last->len is 0 unless it runs */
    bool due;                         /* the link waits for the next batch */
    bool prepares;
};

void import_batches_free(struct import *job)
{
    for (unsigned i = 0; job->batches && i < count_of(job->batches->both); i++) {
        apply_batch_free(job->batches->both[i].apply);
        free(job->batches->both[i].bytes);
    }
    free(job->batches);
    job->batches = NULL;
}

/* Returns false when out of memory. */
static bool batches_make(struct import *job)
{
    struct import_batches *all = job->batches = calloc(1, sizeof(*all));
    for (unsigned i = 0; all && i < count_of(all->both); i++) {
        all->both[i].apply = apply_batch_new(job->worker);
        all->both[i].bytes = malloc(apply_bytes_max(job->worker->node));
        if (!all->both[i].apply || !all->both[i].bytes) {
            import_batches_free(job);
            return false;
        }
        all->last = &all->both[0];
        all->next = &all->both[1];
    }
    return all != NULL;
}

bool import_batches_are_active(const struct import *job)
{
    return job->batches && job->batches->last->len + job->batches->next->len > 0;
}

bool import_batches_await(struct import *job, struct session *s)
{
    if (!import_batches_are_active(job))
        return false;
    job->batches->due = true;
    session_hold(s);
    return true;
}

/* ---- collecting ---- */

static uint8_t *header_write(uint8_t *to, uint8_t sign, size_t number)
{
    char digits[NUMBER_TEXT_SIZE];
    size_t len = format_u64(digits, number);
    *to = sign;
    return mempcpy(mempcpy(to + 1, digits, len), "\r\n", 2);
}

static void command_write(struct import_batch *b, const struct call *c)
{
    uint8_t *to = header_write(b->bytes + b->len, '*', c->argc);
    for (uint32_t i = 0; i < c->argc; i++) {
        to = header_write(to, '$', c->argv[i].len);
        to = mempcpy(mempcpy(to, c->argv[i].data, c->argv[i].len), "\r\n", 2);
    }
    b->len = (size_t)(to - b->bytes);
}

/* Near maxmemory, each command needs its own eviction (import_memory.c). */
static bool node_allows_batch(const struct import *job)
{
    const struct worker *w = job->worker;
    uint64_t max = (uint64_t)w->config->maxmemory_bytes;
    uint64_t growth = 2 * GROWTH_FACTOR * (uint64_t)apply_bytes_max(w->node);
    return !job->evicted && !(w->write_limits & WRITES_NO_MEMORY) && !apply_order_is_observed(w) &&
           (max == 0 || ks_used_bytes(w->ks->shared) + growth <= max - max / 32);
}

static bool link_is_busy(struct import *job)
{
    const struct node *node = job->worker->node;
    job->wrote = true;
    return node->lcore_count > 1 && (++job->streak > BUSY_COMMANDS || apply_is_forced(node));
}

bool import_batch_take(struct import *job, const struct call *c)
{
    size_t bytes = job->running_bytes + c->argv[0].len + HEADER_BYTES * ((size_t)c->argc + 1);
    uint64_t partitions = 0;
    if (link_is_busy(job) && bytes <= APPLY_COMMAND_BYTES_MAX &&
        c->argc <= APPLY_COMMAND_ARGS_MAX && node_allows_batch(job))
        partitions = apply_partitions_of(c->command, c->argv, c->argc);
    if (partitions == 0 || partitions & (partitions - 1) || (!job->batches && !batches_make(job)))
        return import_batches_await(job, c->session);
    struct import_batch *b = job->batches->next;
    if (b->len + bytes > apply_bytes_max(job->worker->node) ||
        !apply_batch_add(b->apply, (unsigned)__builtin_ctzll(partitions),
                         apply_item_of(b->len, c->database, false)))
        return import_batches_await(job, c->session);
    command_write(b, c);
    if (c->argc > WORK_CHANGES_MAX) /* it runs in time slices, so its growth is not measured */
        job->stored_bytes += (int64_t)job->running_bytes;
    return true;
}

/* ---- running ---- */

static void batch_clear(struct import_batch *b)
{
    apply_batch_truncate(b->apply, 0);
    b->len = 0;
}

static void last_finish(struct import *job)
{
    struct import_batch *b = job->batches->last;
    job->stored_bytes += atomic_load_explicit(&b->apply->grown_bytes, memory_order_relaxed);
    if (atomic_load_explicit(&b->apply->failures, memory_order_relaxed) > 0)
        import_command_failed(job, atomic_load_explicit(&b->apply->failed, memory_order_relaxed),
                              atomic_load_explicit(&b->apply->no_memory, memory_order_relaxed));
    if (job->batches->due && !apply_batch_is_worthwhile(b->apply, b->len))
        job->streak = -(int64_t)(REST_FACTOR * apply_batch_count(b->apply));
    batch_clear(b);
}

static bool is_receiving(const struct import *job)
{
    return job->phase == PHASE_RECEIVING && !job->broken && job->session;
}

/* The node's state is checked under the batch's claim, which keeps a change of role away. */
static void next_start(struct import *job)
{
    struct import_batches *all = job->batches;
    struct import_batch *b = all->next;
    struct worker *w = job->worker;
    all->prepares = apply_batch_prepare(b->apply) == APPLY_WAITS;
    if (all->prepares)
        return;
    if (is_receiving(job) && import_is_sound(job) && w->write_limits & WRITES_NO_MEMORY)
        import_break(job, IMPORT_NO_MEMORY);
    if (!is_receiving(job) || !apply_admits_writes(w) || (repl_is_on(w) && repl_feed_holds(w))) {
        apply_batch_cancel(b->apply);
        if (!is_receiving(job))
            batch_clear(b);
        return;
    }
    apply_batch_start(b->apply, slice_from(b->bytes, b->len));
    all->next = all->last;
    all->last = b;
    all->due = false;
}

bool import_batches_run(struct import *job)
{
    struct import_batches *all = job->batches;
    bool wrote = job->wrote;
    job->wrote = false;
    if (!wrote && job->streak > 0 && job->session && !session_is_suspended(job->session))
        job->streak = 0;
    if (!import_batches_are_active(job))
        return false;
    if (all->last->len > 0 && !apply_batch_finish(all->last->apply)) {
        if (wrote && !all->due)
            apply_skip_turn(job->worker);
        return wrote;
    }
    if (all->last->len > 0)
        last_finish(job);
    if (all->next->len > 0 && (all->due || all->prepares || !wrote))
        next_start(job);
    all->due &= import_batches_are_active(job);
    return true;
}
