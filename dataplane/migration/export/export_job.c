/* The export of a slot migration: its orders, its events and its memory limit. */
#include <inttypes.h>
#include <sched.h>
#include <stdlib.h>
#include "export_private.h"
#include "reserve.h"

#define DRAIN_US 1000000 /* for which writes continue while the pause waits for the queue */

void export_report(struct export *x, enum export_event_kind kind)
{
    export_event_post(x->job, &(struct export_event){.kind = kind});
}

static bool may_pause(const struct export *x)
{
    int64_t most = x->worker->config->slot_migration_max_failover_repl_bytes;
    return x->pause_ordered && (most < 0 || stream_unsent_bytes(x->stream) <= (uint64_t)most);
}

static void export_main(void *arg)
{
    struct export *x = arg;
    export_changes_open(x);
    /* A command on several slots could be neither forwarded nor dropped. */
    if (x->worker->config->cluster_allow_cross_slot)
        export_fail(x, "The source has cluster-allow-cross-slot yes. Restart it with no first");
    export_keys(x);
    EXPORT_COMMAND(x, slice_str("CLUSTER"), slice_str("SYNCSLOTS"), slice_str("SNAPSHOT-EOF"));
    /* Targets disagree on the database that is selected after the snapshot. */
    x->database = EXPORT_NO_DATABASE;
    if (export_out_check(x))
        export_report(x, EXPORT_SNAPSHOT_SENT);
    while (!x->failed) {
        /* Writers that outrun the target would keep the queue from ever draining. */
        if (x->pause_ordered &&
            (x->overfull || x->worker->now_us - x->pause_ordered_us >= DRAIN_US))
            x->pausing = true;
        if (!x->paused && may_pause(x))
            export_pause(x);
        export_changes_drain(x);
        export_yield(x, false);
    }
}

/* ---- orders ---- */

static void order_run(struct export_job *job, enum export_order order, void *worker)
{
    struct export *x = job->lcore_state;
    if (order == EXPORT_SNAPSHOT) {
        x->extended = job->extended;
        export_begin(x, export_main);
    } else if (order == EXPORT_PAUSE) {
        x->pause_ordered = true;
        x->pause_ordered_us = x->worker->now_us;
    } else {
        x->failed = x->ending = true;
        export_link_close(x);
    }
}

static void send_run(struct export_job *job, struct slice command)
{
    export_control(job->lcore_state, command);
}

/* ---- each loop iteration ---- */

/* Writes to the slots wait from half of the limit on, so the job fails only if that does not help:
 * when the lcore cannot keep up with the writes to other slots, for example. */
static void buffer_check(struct export *x)
{
    const struct stream_ops *ops = x->stream->ops;
    uint64_t limit = (uint64_t)x->worker->config->slot_migration_buffer_limit_bytes;
    uint64_t queued = x->out->len + (ops->held_bytes ? ops->held_bytes(x->stream) : 0);
    size_t unsent = x->out->len + x->deferred.commands.len;
    uint64_t bytes = unsent + export_changes_lag(x) + x->pending.bytes;
    atomic_store_explicit(&x->job->remaining_bytes, queued, memory_order_relaxed);
    atomic_store_explicit(&x->job->buffer_bytes, bytes, memory_order_relaxed);
    if (bytes < limit / 4 && !x->deferred.active)
        x->deferred.oversized_bytes = 0;
    if (bytes > limit + x->deferred.oversized_bytes)
        export_fail(x,
                    "The migration needs more than slot-migration-buffer-limit (%" PRIu64
                    " bytes): %zu are queued for the target, and %" PRIu64
                    " of the replication log, for any slot, are unread",
                    limit, unsent, export_changes_lag(x));
    else if (bytes > limit / 2 || bytes < limit / 4)
        x->overfull = bytes > limit / 2;
}

static void fiber_run(struct export *x, uint32_t budget_us)
{
    size_t len = x->failed ? 0 : x->out->len;
    export_slice(x, budget_us, (size_t)x->worker->config->slot_migration_buffer_limit_bytes / 16);
    if (!export_out_check(x) || x->out->len == len)
        return;
    x->busy = true; /* the next iteration transmits it */
    x->stream->ops->kick(x->stream);
    atomic_fetch_add_explicit(&x->job->sent_bytes, x->out->len - len, memory_order_relaxed);
    atomic_store_explicit(&x->job->sent_keys, x->sent_keys, memory_order_relaxed);
}

static void job_run(struct export *x, uint32_t budget_us)
{
    export_link_read(x);
    if (!x->failed)
        export_source_check(x);
    if (x->fiber)
        fiber_run(x, budget_us);
    if (!x->failed)
        buffer_check(x);
    if (x->failed && !x->fiber)
        export_data_free(x); /* its pause continues */
    export_gate_update(x);
    /* Paused commands are retried in every iteration, so the lcore does not sleep. The control
     * thread ends the pause; on a shared CPU it would otherwise wait for the next kernel tick. */
    if (x->paused && !x->busy)
        sched_yield();
}

/* ---- the kind ---- */

static bool key_send(struct export *x, const struct entry *e, unsigned database)
{
    export_select(x, database);
    return export_small_value(x, e);
}

static bool is_far_ahead(const struct export *x)
{
    if (x->worker->write_limits & WRITES_NO_MEMORY)
        return x->out->len >= EXPORT_WINDOW_BYTES;
    return x->out->len >= (size_t)x->worker->config->slot_migration_buffer_limit_bytes / 4;
}

static bool is_ahead(const struct export *x)
{
    return stream_unsent_bytes(x->stream) >= EXPORT_WINDOW_BYTES || is_far_ahead(x);
}

static void job_fail(struct export *x, const struct export_event *event)
{
    export_link_close(x);
    export_event_post(x->job, event);
}

static void job_end(struct export *x, bool stopped)
{
    if (stopped) {
        export_link_close(x);
    } else {
        export_resume(x);
        export_report(x, EXPORT_RELEASED);
    }
    free(x);
}

static const struct export_kind migration = {.key_send = key_send,
                                             .is_ahead = is_ahead,
                                             .is_far_ahead = is_far_ahead,
                                             .run = job_run,
                                             .fail = job_fail,
                                             .end = job_end};

static void start_run(struct mail *mail, void *worker)
{
    struct export_job *job = container_from(mail, struct export_mail, mail)->job;
    struct export *x = must_calloc(1, sizeof(*x));
    export_init(x, &migration, worker);
    x->job = job;
    job->lcore_state = x;
    export_link_open(x);
}

void export_start(struct worker *w, struct export_job *job)
{
    job->lcore = &w->mailbox;
    job->lcore_order = order_run;
    job->lcore_send = send_run;
    job->start.job = job;
    job->start.mail.run = start_run;
    mail_post(job->lcore, &job->start.mail);
}
