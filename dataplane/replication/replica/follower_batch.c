#include "follower_batch.h"
#include <stdlib.h>
#include <string.h>
#include "aof.h"
#include "apply_run.h"
#include "clock.h"
#include "metrics.h"
#include "persistence_worker.h"

/* With less input waiting, one lcore keeps up, and a batch would only add latency. */
#define BACKLOG_BYTES (32 * 1024)
/* With so much new input, the link's lcore frames again before it runs a partition. */
#define BUSY_BYTES (16 * 1024)
/* A batch waits for its slowest lcore. If lcores share their CPUs with other processes, that can
 * take a scheduler's time slice for each batch, which is far slower than serial apply. When the
 * link's lcore has waited so much longer than it has worked, it applies serially for a multiple of
 * that time. */
#define STALL_US 5000
#define TURN_MAX_US 500 /* in a longer loop iteration, this lcore was probably descheduled too */
#define STALL_FACTOR 16
#define STALL_REST_MAX_US 1000000

enum last_state { LAST_LOGGED, LAST_RUNS, LAST_FINISHED };

struct follower_batches {
    struct apply_pipe pipe;
    struct follower_batch both[2];
    struct follower_batch *last; /* has started; its bytes are no longer in the follower's buffer */
    struct follower_batch *next; /* covers the start of the follower's buffer */
    enum last_state state;
    uint64_t retry_offset; /* no batch is tried before the stream has passed it */
    uint64_t retry_us;     /* nor before this time */
    uint64_t turn_us;      /* of the last stall_follow() */
    uint64_t stalled_us;   /* time spent waiting, less the time spent working since */
    bool waits;            /* since turn_us, this lcore only waits for others */
};

/* ---- memory ---- */

static void batches_free(struct follower_batches *all)
{
    if (!all)
        return;
    apply_pipe_fini(&all->pipe);
    free(all->both[0].buffer);
    free(all->both[1].buffer);
    free(all);
}

/* Returns NULL when out of memory. */
static struct follower_batches *batches_new(struct worker *w)
{
    struct follower_batches *all = calloc(1, sizeof(*all));
    if (!all || !apply_pipe_init(&all->pipe, w, true)) {
        batches_free(all);
        return NULL;
    }
    if (w->node->cluster)
        all->pipe.last->on_key = all->pipe.next->on_key = follower_count_foreign;
    all->both[0].pipe = all->both[1].pipe = &all->pipe;
    all->last = &all->both[0];
    all->next = &all->both[1];
    return all;
}

void follower_batch_free(struct follower *f)
{
    batches_free(f->batches);
}

/* Makes the last batch's buffer large enough for the input that follows the next batch. Returns
 * false when out of memory. */
static bool spare_reserve(struct follower *f)
{
    struct follower_batch *last = f->batches->last;
    size_t rest = f->len - f->batches->next->span.len;
    size_t usual = apply_bytes_max(f->worker->node) + 2 * (size_t)FOLLOWER_RECEIVE_BYTES;
    if (last->buffer && last->buffer_size >= rest && last->buffer_size <= 4 * usual)
        return true;
    follower_batch_log(f);
    free(last->buffer);
    last->buffer_size = rest > usual ? rest : usual;
    last->buffer = malloc(last->buffer_size);
    return last->buffer != NULL;
}

/* Gives the follower's buffer to the batch that has started, and moves the rest of the input to the
 * buffer of the previous batch, which has been logged. */
static void buffers_swap(struct follower *f)
{
    struct follower_batches *all = f->batches;
    struct follower_batch *started = all->next, *spare = all->last;
    f->len -= started->span.len;
    memcpy(spare->buffer, f->bytes + started->span.len, f->len);
    started->buffer = f->bytes - f->dropped;
    started->buffer_size = f->size + f->dropped;
    started->buffer_skip = f->dropped;
    f->bytes = spare->buffer;
    f->size = spare->buffer_size;
    f->dropped = 0;
    spare->buffer = NULL;
    all->last = started;
    all->next = spare;
}

/* ---- the end of a batch ---- */

void follower_batch_log(struct follower *f)
{
    if (!f->batches || f->batches->state != LAST_FINISHED)
        return;
    const struct follower_batch *b = f->batches->last;
    f->batches->state = LAST_LOGGED;
    follower_log(f, slice_from(b->buffer + b->buffer_skip, b->span.len), b->span.database);
    if (b->span.acknowledges)
        follower_acknowledge(f);
}

/* Returns false while the last batch runs. */
static bool last_finish(struct follower *f)
{
    struct follower_batches *all = f->batches;
    const struct follower_batch *b = all->last;
    struct apply_result result;
    if (all->state != LAST_RUNS)
        return true;
    if (!apply_pipe_finish(&all->pipe, &result))
        return false;
    follower_frame_count(f->worker, b);
    metric_add(primary_commands_refused, result.failures);
    /* The link is still marked as running a batch, so that this reason replaces an earlier one. */
    if (result.failures > 0 && !follower_tolerates(f, result.failed, result.no_memory, true)) {
        all->state = LAST_LOGGED;
        return true;
    }
    all->state = LAST_FINISHED;
    f->applied_database = b->span.database;
    if (f->session)
        f->session->database = b->span.database;
    return true;
}

bool follower_batch_is_active(const struct follower *f)
{
    return f->batches && (f->batches->pipe.prepares || f->batches->state == LAST_RUNS);
}

bool follower_batch_end(struct follower *f)
{
    if (!f->batches)
        return true;
    apply_pipe_cancel(&f->batches->pipe);
    if (!last_finish(f))
        return false;
    follower_batch_log(f);
    return true;
}

/* ---- the start of a batch ---- */

/* A blocked client would be served in the order of the partitions. */
static bool node_allows_batch(const struct worker *w)
{
    return apply_admits_writes(w) && !apply_order_is_observed(w) &&
           ks_interest(w->ks->shared).waited == 0;
}

/* Checks the conditions again, now that no client can change them before the batch has ended. */
static bool next_may_start(const struct follower *f)
{
    const struct worker *w = f->worker;
    const struct follower_batch *b = f->batches->next;
    return f->session && !(f->session->flags & SESSION_CLOSING) && node_allows_batch(w) &&
           (b->notes_ttls || !aof_is_on(w->node->persistence->aof)) &&
           (b->span.skipped[SKIPPED_PUBLISH] == 0 || !apply_has_subscribers(w));
}

/* Frames a first batch if enough input is waiting. Returns false if it has not. */
static bool backlog_frame(struct follower *f)
{
    struct worker *w = f->worker;
    size_t backlog = apply_is_forced(w->node) ? 1 : BACKLOG_BYTES;
    if (w->node->lcore_count == 1 || f->len < backlog || f->next > 0 || f->foreign ||
        !node_allows_batch(w))
        return false;
    if (f->batches && (f->offset < f->batches->retry_offset || w->now_us < f->batches->retry_us))
        return false;
    if (!f->batches && !(f->batches = batches_new(w)))
        return false;
    follower_frame_begin(f, f->batches->next, f->applied_database);
    follower_frame(f, f->batches->next, slice_from(f->bytes, f->len));
    return true;
}

/* Leaves the next batch's commands to the serial path. They are not framed again. */
static void next_drop(struct follower *f)
{
    struct follower_batches *all = f->batches;
    apply_pipe_cancel(&all->pipe);
    follower_batch_log(f);
    all->retry_offset = f->offset + all->next->span.len + all->next->closed;
    f->whole = f->len > 0;
}

/* Returns false if the batch has been dropped. */
static bool next_prepare(struct follower *f)
{
    struct follower_batches *all = f->batches;
    enum apply_readiness readiness = APPLY_REFUSED;
    if (all->pipe.prepares || (f->worker->now_us >= all->retry_us &&
                               apply_batch_is_worthwhile(all->pipe.next, all->next->span.len)))
        readiness = apply_pipe_prepare(&all->pipe);
    if (all->pipe.prepares)
        return true;
    if (readiness == APPLY_REFUSED || !next_may_start(f) || !spare_reserve(f)) {
        next_drop(f);
        return false;
    }
    follower_will_change(f, NULL);
    apply_pipe_start(&all->pipe, slice_from(f->bytes, all->next->span.len));
    follower_batch_log(f);
    buffers_swap(f);
    all->state = LAST_RUNS;
    resp_parser_free(&f->parser); /* it may have seen the start of the batch's first command */
    resp_parser_init(&f->parser);
    follower_frame_begin(f, all->next, all->last->span.database);
    return true;
}

/* ---- a loop iteration ---- */

/* Receives and frames input for the next batch. Returns false if there was none. */
static bool next_fill(struct follower *f)
{
    struct follower_batch *next = f->batches->next;
    size_t seen = next->seen;
    follower_frame(f, next, slice_from(f->bytes, f->len));
    if (!next->closed)
        (void)follower_receive(f);
    follower_frame(f, next, slice_from(f->bytes, f->len));
    if (next->seen - seen >= BUSY_BYTES && !next->closed)
        apply_skip_turn(f->worker);
    return next->seen != seen;
}

/* Accounts for the time since the last call. waits: what this lcore does from now on. */
static void stall_follow(struct follower *f, bool waits)
{
    struct follower_batches *all = f->batches;
    uint64_t now_us = f->worker->now_us, passed_us = now_us - all->turn_us;
    if (!all->waits && passed_us > TURN_MAX_US)
        passed_us = TURN_MAX_US;
    if (all->waits)
        all->stalled_us += passed_us;
    else
        all->stalled_us -= passed_us < all->stalled_us ? passed_us : all->stalled_us;
    all->turn_us = now_us;
    all->waits = waits;
    if (all->stalled_us < STALL_US || apply_is_forced(f->worker->node))
        return;
    uint64_t rest_us = STALL_FACTOR * all->stalled_us;
    all->retry_us = now_us + (rest_us < STALL_REST_MAX_US ? rest_us : STALL_REST_MAX_US);
    all->stalled_us = 0;
}

static enum follower_turn turn_run(struct follower *f)
{
    bool active = follower_batch_is_active(f);
    if (!active && !backlog_frame(f))
        return FOLLOWER_TURN_SERIAL;
    if (last_finish(f)) {
        if (f->phase != FOLLOWER_APPLIES)
            return FOLLOWER_TURN_WORKED;
        bool ran = f->batches->state == LAST_FINISHED;
        stall_follow(f, false); /* next_prepare() needs retry_us */
        bool continues = next_prepare(f);
        /* The next batch can still grow while it waits for its grace period. */
        stall_follow(f, f->batches->pipe.prepares && !next_fill(f));
        if (!continues)
            return ran ? FOLLOWER_TURN_BETWEEN : FOLLOWER_TURN_SERIAL;
        if (f->batches->pipe.prepares)
            return FOLLOWER_TURN_WORKED;
    } else {
        stall_follow(f, !apply_batch_has_untaken(f->batches->pipe.last));
    }
    return next_fill(f) || !active ? FOLLOWER_TURN_WORKED : FOLLOWER_TURN_WAITS;
}

enum follower_turn follower_batch_turn(struct follower *f)
{
    if (f->len == 0 && !follower_batch_is_active(f))
        return FOLLOWER_TURN_SERIAL;
    uint64_t start = clock_tsc();
    enum follower_turn turn = turn_run(f);
    if (turn == FOLLOWER_TURN_WORKED && !(f->batches->pipe.prepares && f->batches->waits))
        metric_add(apply_serial_cycles, clock_tsc() - start);
    return turn;
}
