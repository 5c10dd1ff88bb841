#include "scrub_task.h"
#include "clock.h"
#include "fiber.h"
#include "metrics.h"
#include "replicas_worker.h"

#define POLL_US 1000
#define CLOCK_EVERY_COST 32
#define LOAD_WINDOW_US 20000
#define BUSY_PERCENT 25
/* The estimated work of sending a mark and receiving its report, which happens outside the task. */
#define MESSAGE_US 20
#define REST_MAX_US 60000000

static void task_main(void *arg)
{
    struct scrub_task *t = arg;
    t->run(t);
}

bool scrub_task_start(struct scrub_task *t)
{
    struct scrub_lcore *s = &t->worker->replicas->scrub;
    t->fiber = s->spare ? s->spare : fiber_new();
    if (!t->fiber)
        return false;
    s->spare = NULL;
    fiber_start(t->fiber, task_main, t);
    t->next = s->tasks;
    s->tasks = t;
    return true;
}

void scrub_tasks_wake(struct worker *w)
{
    atomic_store_explicit(&w->replicas->scrub.woken, true, memory_order_release);
    mailbox_wake(&w->mailbox);
}

/* Returns true if the task has ended. */
static bool task_resume(struct scrub_task *t, uint32_t budget_us)
{
    struct worker *w = t->worker;
    uint64_t start = t->slice_tsc = clock_tsc();
    t->stopped = t->stopped || !t->is_wanted(t);
    t->until_tsc = start + clock_tsc_hz() / 1000000 * budget_us;
    t->due_us = 0;
    repl_unit_swap(w, &t->unit);
    bool ended = fiber_resume(t->fiber);
    repl_unit_swap(w, &t->unit);
    uint64_t end = clock_tsc();
    t->used_cycles += end - t->slice_tsc;
    w->replicas->scrub.own_cycles += end - start;
    return ended;
}

bool scrub_tasks_run(struct worker *w, uint32_t budget_us)
{
    struct scrub_lcore *s = &w->replicas->scrub;
    bool woken = atomic_load_explicit(&s->woken, memory_order_relaxed) &&
                 atomic_exchange_explicit(&s->woken, false, memory_order_acquire);
    bool worked = false;
    for (struct scrub_task **at = &s->tasks, *t; (t = *at) != NULL;) {
        bool due = woken || t->stopped || w->now_us >= t->due_us;
        worked |= due;
        if (!due || !task_resume(t, budget_us)) {
            at = &t->next;
            continue;
        }
        *at = t->next;
        if (s->spare)
            fiber_free(s->spare);
        s->spare = t->fiber;
        t->free(t);
    }
    return worked;
}

uint64_t scrub_tasks_next_us(const struct worker *w)
{
    uint64_t next_us = UINT64_MAX;
    for (const struct scrub_task *t = w->replicas->scrub.tasks; t; t = t->next)
        next_us = t->due_us < next_us ? t->due_us : next_us;
    return next_us;
}

void scrub_tasks_finish(struct worker *w)
{
    struct scrub_lcore *s = &w->replicas->scrub;
    for (struct scrub_task *t = s->tasks; t; t = t->next)
        t->stopped = true;
    while (s->tasks)
        (void)scrub_tasks_run(w, POLL_US);
    if (s->spare)
        fiber_free(s->spare);
    s->spare = NULL;
}

/* ---- pacing ---- */

bool scrub_pace(void *task, uint32_t cost)
{
    struct scrub_task *t = task;
    t->unchecked_cost += cost;
    if (t->unchecked_cost >= CLOCK_EVERY_COST) {
        t->unchecked_cost = 0;
        if (clock_tsc() >= t->until_tsc)
            fiber_yield(t->fiber);
    }
    return !t->stopped;
}

bool scrub_wait(struct scrub_task *t)
{
    if (t->stopped)
        return false;
    t->due_us = t->worker->now_us + POLL_US;
    fiber_yield(t->fiber);
    return !t->stopped;
}

static bool lcore_is_busy(struct worker *w, uint64_t now_tsc)
{
    struct scrub_lcore *s = &w->replicas->scrub;
    uint64_t elapsed = now_tsc - s->sample_tsc;
    if (elapsed < clock_tsc_hz() / 1000000 * LOAD_WINDOW_US)
        return s->busy;
    /* The difference can fall, because the loop counts an iteration only at its end. */
    uint64_t others = atomic_load_explicit(&metrics_mine->lcore_busy_cycles, memory_order_relaxed) -
                      s->own_cycles;
    s->busy = (int64_t)(others - s->sample_cycles) > (int64_t)(elapsed / 100 * BUSY_PERCENT);
    s->sample_tsc = now_tsc;
    s->sample_cycles = others;
    return s->busy;
}

uint32_t scrub_rest_us(struct scrub_task *t)
{
    uint64_t now_tsc = clock_tsc(), percent = (uint64_t)t->worker->config->scrub_cpu_percent;
    uint64_t used_us = (t->used_cycles + now_tsc - t->slice_tsc) / (clock_tsc_hz() / 1000000);
    uint64_t rest_us = (used_us + MESSAGE_US) * (100 - percent) / percent;
    t->used_cycles = 0;
    t->slice_tsc = now_tsc;
    if (!lcore_is_busy(t->worker, now_tsc))
        return 0;
    return rest_us < REST_MAX_US ? (uint32_t)rest_us : REST_MAX_US;
}

/* ---- the claim ---- */

struct claim *scrub_claim_new(unsigned parts, uint16_t slot)
{
    struct claim *claim = claim_new(parts + 1);
    const struct key none = {.slot = slot > 0 ? (uint16_t)(slot - 1) : SLOTS - 1};
    if (claim)
        claim_add_key(claim, &none, true);
    return claim;
}

/* Runs on any lcore. The task may be freed as soon as it sees the flag. */
static void on_granted(void *arg)
{
    struct scrub_task *t = arg;
    struct worker *w = t->worker;
    atomic_store_explicit(&t->granted, true, memory_order_release);
    scrub_tasks_wake(w);
}

void scrub_claim_request(struct scrub_task *t, struct claim *claim)
{
    t->claim = claim;
    if (ks_claim(t->worker->ks, claim, on_granted, t))
        atomic_store_explicit(&t->granted, true, memory_order_relaxed);
}

void scrub_claim_open(struct scrub_task *t)
{
    struct ks *ks = t->worker->ks;
    ks_claim_enter(ks, t->claim, ks->now_ms);
    (void)ks_claim_open(ks, t->claim, UINT32_MAX);
    ks_claim_leave(ks);
}

void scrub_claim_end(struct scrub_task *t)
{
    struct ks *ks = t->worker->ks;
    if (!t->claim)
        return;
    if (scrub_claim_is_granted(t) || !ks_claim_cancel(ks, t->claim)) {
        while (!scrub_claim_is_granted(t)) /* another lcore is about to call on_granted() */
            fiber_yield(t->fiber);
        ks_claim_release(ks, t->claim);
    }
    claim_free(t->claim);
    t->claim = NULL;
    atomic_store_explicit(&t->granted, false, memory_order_relaxed);
}

const struct entry *scrub_claimed_entry(struct scrub_task *t, const struct key *key)
{
    struct ks *ks = t->worker->ks;
    ks_claim_enter(ks, t->claim, ks->now_ms);
    ks->applying = true;
    const struct entry *e = ks_get(ks, key, KS_READ_NO_TOUCH | KS_READ_NO_STATS);
    ks->applying = false;
    ks_claim_leave(ks);
    return e;
}
