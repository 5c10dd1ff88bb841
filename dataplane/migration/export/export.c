/* The exports of an lcore: their fibers, time slices and claims. */
#include <stdarg.h>
#include <stdio.h>
#include "clock.h"
#include "export_private.h"
#include "fiber.h"
#include "repl_log.h"
#include "visit.h"

#define POLL_US 1000 /* for changes that other lcores log while this one sleeps */
/* Output of one time slice for each microsecond of its budget. Transmitting costs more than
 * producing, and happens outside the budget. */
#define BYTES_PER_US 2048
/* With more of the log waiting, the time slices are longer, so that the reader catches up. */
#define LAG_URGENT_BYTES ((uint64_t)512 << 10)
#define URGENT_BUDGET_US 200
/* Clients that take one part in so many of the lcore's time keep it busy without a gap. */
#define CLIENTS_BUSY_PARTS 3
#define CLIENTS_BUSY_MAX_US 10000

/* ---- failures ---- */

static void fail_with(struct export *x, const struct export_event *event)
{
    if (x->failed)
        return;
    x->failed = true;
    x->kind->fail(x, event);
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

static void on_visited(struct worker *w, void *arg)
{
    ((struct export *)arg)->answered = true;
}

void export_visit(struct export *x)
{
    workers_visit(x->worker, NULL, on_visited, x);
    export_await(x);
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
    x->claims = true;
    if (!claim)
        export_fail(x, "Out of memory on the source");
    if (x->failed || !(ks_claim(ks, claim, on_granted, x) || claim_await(x, claim))) {
        claim_free(claim);
        return false;
    }
    /* Opening waits for short commands that hold a slot's lock. Every change to the claimed keys
     * is then in a bundle of the log. */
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
    x->claims = false;
    ks_claim_release(x->worker->ks, claim);
    claim_free(claim);
}

void export_init(struct export *x, const struct export_kind *kind, struct worker *w)
{
    x->kind = kind;
    x->worker = w;
    x->granted.run = granted_run;
    x->database = EXPORT_NO_DATABASE;
    x->next = w->exports;
    w->exports = x;
}

void export_begin(struct export *x, void (*produce)(void *x))
{
    if (x->failed)
        return;
    x->fiber = fiber_new();
    if (x->fiber)
        fiber_start(x->fiber, produce, x);
    else
        export_fail(x, "Out of memory on the source");
}

/* ---- each loop iteration ---- */

void export_slice(struct export *x, uint32_t budget_us, size_t max_bytes)
{
    if (export_changes_lag(x) > LAG_URGENT_BYTES || x->overfull)
        budget_us = URGENT_BUDGET_US;
    x->until_tsc = clock_tsc() + clock_tsc_hz() / 1000000 * budget_us;
    size_t bytes = (size_t)budget_us * BYTES_PER_US;
    x->until_len = (x->failed ? 0 : x->out->len) + (bytes < max_bytes ? bytes : max_bytes);
    if (fiber_resume(x->fiber)) {
        fiber_free(x->fiber);
        x->fiber = NULL;
    }
}

void export_source_check(struct export *x)
{
    const struct node *node = x->worker->node;
    if (atomic_load_explicit(&node->follows, memory_order_relaxed))
        export_fail(x, "The source is no longer a primary");
    else if (x->changes.reader.block && x->changes.restarts != repl_log_restarts(node->repl_log))
        export_fail(x, "The source has discarded its replication log, and changes are missing");
}

void export_data_free(struct export *x)
{
    export_changes_close(x);
    while (x->pending.first)
        pending_drop_first(&x->pending);
    x->overfull = x->contended = false;
}

bool exports_run(struct worker *w, uint32_t budget_us)
{
    bool busy = false;
    for (struct export **at = &w->exports, *x; (x = *at) != NULL;) {
        x->busy = false;
        x->kind->run(x, budget_us);
        busy |= x->busy;
        if (!x->ending || x->fiber) {
            at = &x->next;
            continue;
        }
        *at = x->next;
        x->kind->end(x, false);
    }
    return busy;
}

void exports_clients_served(struct worker *w, uint64_t round_us)
{
    uint64_t latest_us = w->now_us + CLIENTS_BUSY_MAX_US;
    for (struct export *x = w->exports; x; x = x->next) {
        uint64_t from_us = x->clients_until_us > w->now_us ? x->clients_until_us : w->now_us;
        uint64_t until_us = from_us + CLIENTS_BUSY_PARTS * round_us;
        x->clients_until_us = until_us < latest_us ? until_us : latest_us;
    }
}

uint64_t exports_next_us(const struct worker *w)
{
    uint64_t next_us = UINT64_MAX;
    for (const struct export *x = w->exports; x; x = x->next) {
        uint64_t due_us = w->now_us + (x->rest_us != 0 ? x->rest_us : POLL_US);
        next_us = due_us < next_us ? due_us : next_us;
    }
    return next_us;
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
        export_data_free(x);
        x->kind->end(x, true);
    }
}
