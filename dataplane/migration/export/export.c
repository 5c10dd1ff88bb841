/* The life of a job on its lcore: orders, the fiber, and the memory limit. */
#include <inttypes.h>
#include <sched.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include "clock.h"
#include "export_private.h"
#include "fiber.h"
#include "repl_log.h"
#include "reserve.h"

#define POLL_US 1000 /* for changes that other lcores log while this one sleeps */
/* Output of one time slice for each microsecond of its budget. Transmitting costs more than
 * producing, and happens outside the budget. */
#define BYTES_PER_US 2048
/* With more of the log waiting, the time slices are longer, so that the reader catches up. */
#define LAG_URGENT_BYTES ((uint64_t)512 << 10)
#define URGENT_BUDGET_US 200
#define DRAIN_US 1000000 /* for which writes continue while the pause waits for the queue */

/* ---- events ---- */

void export_report(struct export *x, enum export_event_kind kind)
{
    export_event_post(x->job, &(struct export_event){.kind = kind});
}

static void fail_with(struct export *x, const struct export_event *event)
{
    if (x->failed)
        return;
    x->failed = true;
    export_link_close(x);
    export_event_post(x->job, event);
}

void export_fail(struct export *x, const char *format, ...)
{
    struct export_event event = {.kind = EXPORT_FAILED};
    va_list args;
    va_start(args, format);
    vsnprintf(event.text, sizeof(event.text), format, args);
    va_end(args);
    fail_with(x, &event);
}

void export_disconnected(struct export *x, const char *text)
{
    struct export_event event = {.kind = EXPORT_FAILED, .disconnected = true};
    snprintf(event.text, sizeof(event.text), "%s", text);
    fail_with(x, &event);
}

/* ---- the fiber ---- */

void export_yield(struct export *x, bool busy)
{
    x->busy = busy;
    fiber_yield(x->fiber);
}

bool export_is_late(const struct export *x)
{
    return x->failed || x->out->len >= x->until_len || clock_tsc() >= x->until_tsc;
}

void export_pace(struct export *x)
{
    if (!x->failed && export_is_late(x))
        export_yield(x, true);
}

void export_await(struct export *x)
{
    while (!x->answered)
        export_yield(x, false);
    x->answered = false;
}

static void granted_run(struct mail *mail, void *worker)
{
    container_from(mail, struct export, granted)->answered = true;
}

/* Runs on any lcore. */
static void on_granted(void *arg)
{
    struct export *x = arg;
    mail_post(&x->worker->mailbox, &x->granted);
}

/* Returns false if the job has failed and the claim was withdrawn. */
static bool claim_await(struct export *x, struct claim *claim)
{
    while (!x->answered) {
        if (x->failed && ks_claim_cancel(x->worker->ks, claim))
            return false;
        export_yield(x, false);
        export_changes_drain(x);
    }
    x->answered = false;
    return true;
}

bool export_claim(struct export *x, struct claim *claim)
{
    struct ks *ks = x->worker->ks;
    if (!claim)
        export_fail(x, "Out of memory on the source");
    if (x->failed || !(ks_claim(ks, claim, on_granted, x) || claim_await(x, claim))) {
        claim_free(claim);
        return false;
    }
    /* Opening waits for short commands that hold a slot's lock. Every change to the claimed keys
     * then has its ticket. */
    ks_claim_enter(ks, claim, ks->now_ms);
    (void)ks_claim_open(ks, claim, UINT32_MAX);
    ks_claim_leave(ks);
    export_changes_sync(x);
    if (x->failed)
        export_release(x, claim);
    return !x->failed;
}

void export_release(struct export *x, struct claim *claim)
{
    ks_claim_release(x->worker->ks, claim);
    claim_free(claim);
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

static void snapshot_begin(struct export *x)
{
    if (x->failed)
        return;
    x->fiber = fiber_new();
    if (x->fiber)
        fiber_start(x->fiber, export_main, x);
    else
        export_fail(x, "Out of memory on the source");
}

static void order_run(struct export_job *job, enum export_order order, void *worker)
{
    struct export *x = job->lcore_state;
    if (order == EXPORT_SNAPSHOT) {
        snapshot_begin(x);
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

static void start_run(struct mail *mail, void *worker)
{
    struct export_job *job = container_from(mail, struct export_mail, mail)->job;
    struct worker *w = worker;
    struct export *x = must_calloc(1, sizeof(*x));
    x->worker = w;
    x->job = job;
    x->granted.run = granted_run;
    x->database = EXPORT_NO_DATABASE;
    x->next = w->exports;
    w->exports = job->lcore_state = x;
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

/* ---- each loop iteration ---- */

static void source_check(struct export *x)
{
    const struct node *node = x->worker->node;
    if (atomic_load_explicit(&node->follows, memory_order_relaxed))
        export_fail(x, "The source is no longer a primary");
    else if (x->changes.reader.block && x->changes.restarts != repl_log_restarts(node->repl_log))
        export_fail(x, "The source has discarded its replication log, and changes are missing");
}

/* Writes to the slots wait from half of the limit on, so the job fails only if that does not help:
 * when the lcore cannot keep up with the writes to other slots, for example. */
static void buffer_check(struct export *x)
{
    const struct stream_ops *ops = x->stream->ops;
    uint64_t limit = (uint64_t)x->worker->config->slot_migration_buffer_limit_bytes;
    uint64_t queued = x->out->len + (ops->held_bytes ? ops->held_bytes(x->stream) : 0);
    uint64_t bytes = x->out->len + export_changes_lag(x) + x->pending.bytes;
    atomic_store_explicit(&x->job->remaining_bytes, queued, memory_order_relaxed);
    atomic_store_explicit(&x->job->buffer_bytes, bytes, memory_order_relaxed);
    if (bytes > limit)
        export_fail(x,
                    "The migration needs more than slot-migration-buffer-limit (%" PRIu64
                    " bytes): %zu are queued for the target, and %" PRIu64
                    " of the replication log, for any slot, are unread",
                    limit, x->out->len, export_changes_lag(x));
    else if (bytes > limit / 2 || bytes < limit / 4)
        x->overfull = bytes > limit / 2;
}

static void fiber_run(struct export *x, uint32_t budget_us)
{
    size_t len = x->failed ? 0 : x->out->len;
    if (export_changes_lag(x) > LAG_URGENT_BYTES || x->overfull)
        budget_us = URGENT_BUDGET_US;
    x->until_tsc = clock_tsc() + clock_tsc_hz() / 1000000 * budget_us;
    size_t bytes = (size_t)budget_us * BYTES_PER_US;
    size_t most = (size_t)x->worker->config->slot_migration_buffer_limit_bytes / 16;
    x->until_len = len + (bytes < most ? bytes : most);
    if (fiber_resume(x->fiber)) {
        fiber_free(x->fiber);
        x->fiber = NULL;
    }
    if (!export_out_check(x) || x->out->len == len)
        return;
    x->busy = true; /* the next iteration transmits it */
    x->stream->ops->kick(x->stream);
    atomic_fetch_add_explicit(&x->job->sent_bytes, x->out->len - len, memory_order_relaxed);
    atomic_store_explicit(&x->job->sent_keys, x->sent_keys, memory_order_relaxed);
}

/* Frees what a failed job no longer needs. Its pause continues. */
static void data_free(struct export *x)
{
    export_changes_close(x);
    while (x->pending.first)
        pending_drop_first(&x->pending);
    x->overfull = x->contended = false;
}

static void export_run(struct export *x, uint32_t budget_us)
{
    x->busy = false;
    export_link_read(x);
    if (!x->failed)
        source_check(x);
    if (x->fiber)
        fiber_run(x, budget_us);
    if (!x->failed)
        buffer_check(x);
    if (x->failed && !x->fiber)
        data_free(x);
    export_gate_update(x);
    /* Paused commands are retried in every iteration, so the lcore does not sleep. The control
     * thread ends the pause; on a shared CPU it would otherwise wait for the next kernel tick. */
    if (x->paused && !x->busy)
        sched_yield();
}

bool exports_run(struct worker *w, uint32_t budget_us)
{
    bool busy = false;
    for (struct export **at = &w->exports, *x; (x = *at) != NULL;) {
        export_run(x, budget_us);
        busy |= x->busy;
        if (!x->ending || x->fiber) {
            at = &x->next;
            continue;
        }
        *at = x->next;
        export_resume(x);
        export_report(x, EXPORT_RELEASED);
        free(x);
    }
    return busy;
}

uint64_t exports_next_us(const struct worker *w)
{
    return w->exports ? w->now_us + POLL_US : UINT64_MAX;
}

/* ---- shutdown ---- */

void exports_stop(struct worker *w)
{
    for (struct export *x = w->exports; x; x = x->next)
        export_fail(x, "The source is shutting down");
}

void exports_free(struct worker *w)
{
    while (w->exports) {
        struct export *x = w->exports;
        w->exports = x->next;
        export_link_close(x);
        data_free(x);
        free(x);
    }
}
