/* Applies the writes of a busy import link on all lcores (apply_batch.h). Each command is admitted
 * as usual and then copied into a batch. A command that cannot join, and a message that depends on
 * the data, waits until the batches have finished. Clients do not see the keys, so the batches are
 * not isolated. */
#include <stdlib.h>
#include "apply_pipe.h"
#include "apply_run.h"
#include "handler.h"
#include "import_private.h"
#include "park.h"
#include "repl_feed.h"
#include "request.h"

/* After so many writes without an idle loop iteration, the link is the bottleneck. Only then are
 * batches worth the copy. */
#define BUSY_COMMANDS 4096
/* A source that sends one large slot at a time gains nothing from batches. After such a batch, a
 * multiple of its commands runs serially. */
#define REST_FACTOR 32
/* The batches may take this multiple of their size in the keyspace without reaching maxmemory. */
#define GROWTH_FACTOR 16

struct import_batches {
    struct apply_pipe pipe;
    uint8_t *last, *next; /* the bytes of the two batches: [apply_bytes_max()] */
    size_t last_len, next_len;
    bool due; /* the link waits for the next batch */
};

void import_batches_free(struct import *job)
{
    if (!job->batches)
        return;
    apply_pipe_fini(&job->batches->pipe);
    free(job->batches->last);
    free(job->batches->next);
    free(job->batches);
    job->batches = NULL;
}

/* Returns false when out of memory. */
static bool batches_make(struct import *job)
{
    struct import_batches *all = job->batches = calloc(1, sizeof(*all));
    size_t size = apply_bytes_max(job->worker->node);
    if (all && !(apply_pipe_init(&all->pipe, job->worker, false) && (all->last = malloc(size)) &&
                 (all->next = malloc(size))))
        import_batches_free(job);
    return job->batches != NULL;
}

bool import_batches_are_active(const struct import *job)
{
    return job->batches && (job->batches->pipe.runs || job->batches->next_len > 0);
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
    size_t bytes = request_size_max(c->argv, c->argc);
    if (!link_is_busy(job) || bytes > APPLY_COMMAND_BYTES_MAX || c->argc > APPLY_COMMAND_ARGS_MAX ||
        !node_allows_batch(job) || (!job->batches && !batches_make(job)))
        return import_batches_await(job, c->session);
    struct import_batches *all = job->batches;
    if (all->next_len + bytes > apply_bytes_max(job->worker->node) ||
        apply_pipe_route(&all->pipe, c->command, c->argv, c->argc,
                         apply_item_of(all->next_len, c->database, false)) != APPLY_ROUTED)
        return import_batches_await(job, c->session);
    all->next_len += request_print((char *)all->next + all->next_len, c->argv, c->argc);
    if (c->argc > WORK_CHANGES_MAX) /* it runs in time slices, so its growth is not measured */
        job->stored_bytes += (int64_t)job->running_bytes;
    return true;
}

/* ---- running ---- */

/* Returns false while the last batch runs. */
static bool last_finish(struct import *job)
{
    struct import_batches *all = job->batches;
    struct apply_result result;
    if (!apply_pipe_finish(&all->pipe, &result))
        return false;
    job->stored_bytes += result.grown_bytes;
    if (result.failures > 0)
        import_command_failed(job, result.failed, result.no_memory);
    if (all->due && !apply_batch_is_worthwhile(all->pipe.last, all->last_len))
        job->streak = -(int64_t)(REST_FACTOR * apply_batch_count(all->pipe.last));
    return true;
}

static bool is_receiving(const struct import *job)
{
    return job->phase == PHASE_RECEIVING && !job->broken && job->session;
}

/* The node's state is checked under the batch's claim, which keeps a change of role away. */
static void next_start(struct import *job)
{
    struct import_batches *all = job->batches;
    uint8_t *bytes = all->next;
    struct worker *w = job->worker;
    if (apply_pipe_prepare(&all->pipe) == APPLY_WAITS)
        return;
    if (is_receiving(job) && import_is_sound(job) && w->write_limits & WRITES_NO_MEMORY)
        import_break(job, IMPORT_NO_MEMORY);
    if (!is_receiving(job) || !apply_admits_writes(w) || (repl_is_on(w) && repl_feed_holds(w))) {
        apply_pipe_cancel(&all->pipe);
        if (!is_receiving(job))
            all->next_len = 0; /* no further batch follows */
        return;
    }
    apply_pipe_start(&all->pipe, slice_from(bytes, all->next_len));
    all->next = all->last;
    all->last = bytes;
    all->last_len = all->next_len;
    all->next_len = 0;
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
    if (all->pipe.runs && !last_finish(job)) {
        if (wrote && !all->due)
            apply_skip_turn(job->worker);
        return wrote;
    }
    if (all->next_len > 0 && (all->due || all->pipe.prepares || !wrote))
        next_start(job);
    all->due &= import_batches_are_active(job);
    return true;
}
