/* Admits a time-sliced command again after it has waited, immediately before it begins.
 *
 * The result of a long command counts against maxmemory only when it is complete, so concurrent
 * ones would all pass the check before any has used memory. Under maxmemory, the long commands of
 * an lcore that can add data therefore run one at a time, in the order of its *growth queue*. Its
 * members hold their claims, so the first never waits for a later one. */
#include "admit.h"
#include "claim.h"
#include "client_memory.h"
#include "exec_worker.h"
#include "import_session.h"
#include "park.h"
#include "work.h"
#include "work_private.h"

/* ---- the growth queue ---- */

/* Such a command is here only because it has met a claim, and ends in its first time slice. */
static bool is_small_write(const struct work *w)
{
    const struct call *c = &w->call;
    return (c->command->flags & CMD_FAST || c->command->role == ROLE_SET) &&
           c->argc <= WORK_CHANGES_MAX && w->args.size <= WORK_BYTES_MAX;
}

/* A replica applies its stream whatever maxmemory says. */
static bool is_limited(const struct call *c)
{
    return c->worker->config->maxmemory_bytes > 0 && !(c->session->flags & SESSION_PRIMARY) &&
           admit_may_grow(c);
}

bool work_may_grow_now(const struct call *c)
{
    return TAILQ_EMPTY(&c->worker->exec->growing) || !is_limited(c);
}

void work_growth_join(struct work *w)
{
    if (w->grows || !is_limited(&w->call) || is_small_write(w))
        return;
    TAILQ_INSERT_TAIL(&w->call.worker->exec->growing, w, growing_link);
    w->grows = true;
}

void work_growth_leave(struct work *w)
{
    struct growing_works *queue = &w->call.worker->exec->growing;
    if (!w->grows)
        return;
    bool was_first = TAILQ_FIRST(queue) == w;
    TAILQ_REMOVE(queue, w, growing_link);
    w->grows = false;
    if (was_first && !TAILQ_EMPTY(queue))
        TAILQ_FIRST(queue)->job.due_us = 0;
}

/* ---- the client of a command that has not begun ---- */

static size_t waiting_mem_bytes(const struct session *s)
{
    const struct work *w = container_from(s->parked, struct work, job);
    return w->fiber ? 0 : w->args.size;
}

/* The job is freed at its next turn. It has no claim. */
static void pop_abandon(struct session *s)
{
    struct job *j = s->parked;
    j->session = nullptr;
    j->due_us = 0;
}

/* As in Redis, CLIENT UNBLOCK does not end a pause. */
static bool pop_unblock(struct session *s, const char *error)
{
    return false;
}

static const struct park_reason for_start = {.keeps_session = true, .mem_bytes = waiting_mem_bytes};
/* A blocking command must not take an element for a client that has left. The session of a blocked
 * client reads ahead to notice that (park.h). */
static const struct park_reason for_pop = {
    .cancel = pop_abandon, .unblock = pop_unblock, .mem_bytes = waiting_mem_bytes};

/* Call it whenever the command waits, or stops being postponed. It may evict the client. */
static void client_repark(struct work *w)
{
    constexpr uint32_t POPS = CMD_BLOCKING | CMD_WRITE;
    struct session *s = w->call.session;
    bool pops = (w->call.command->flags & POPS) == POPS;
    const struct park_reason *reason = pops && w->stage == WORK_POSTPONED ? &for_pop : &for_start;
    /* The client of a fresh command is not parked yet. */
    if (w->is_fresh || s->park_reason == reason)
        return;
    session_repark(s, reason, &w->job);
    client_memory_update(s);
}

/* ---- waiting ---- */

/* Returns the error if the command must not wait, because a script is busy. */
static const char *busy_refusal(const struct call *c)
{
    return c->command->flags & CMD_ALLOW_BUSY ? nullptr : work_busy(c->worker->node);
}

static enum work_admission sleep_for(struct work *w, uint64_t delay_us)
{
    w->job.due_us = delay_us > 0 ? w->call.worker->now_us + delay_us : 0;
    client_repark(w);
    return WORK_WAITS;
}

/* Returns WORK_WAITS, unless the command would wait in vain. Then it writes the error. */
static enum work_admission wait_for(struct work *w, uint64_t delay_us)
{
    struct call *c = &w->call;
    const char *busy = busy_refusal(c);
    if (jobs_ending(c->worker) || c->session->flags & SESSION_CLOSING) {
        work_refuse(c, REPLY_SHUTTING_DOWN);
        return WORK_REJECTED;
    }
    if (busy) {
        work_refuse_busy(c, busy);
        return WORK_REJECTED;
    }
    return sleep_for(w, delay_us);
}

/* The command's own claim, if it is granted, must not keep eviction from the keys that it covers,
 * which may be all. */
static enum admit_decision decide(struct work *w, struct claim *granted)
{
    struct call *c = &w->call;
    ks_claim_enter(c->ks, granted, ks_time_renew(c->ks));
    c->paced = false;
    enum admit_decision decision = admit_again(c);
    c->paced = true;
    ks_claim_leave(c->ks);
    return decision == ADMIT_PASS && work_awaits_disk(c) ? ADMIT_PAUSE : decision;
}

static enum work_admission postpone(struct work *w, enum admit_decision decision)
{
    w->stage = WORK_POSTPONED;
    return wait_for(w, decision == ADMIT_PAUSE ? ADMIT_POLL_US : 0);
}

/* Returns WORK_ADMITTED if the command has its claim again. */
static enum work_admission resume(struct work *w)
{
    struct session *s = w->call.session;
    if (s->flags & SESSION_CLOSING)
        return WORK_REJECTED;
    enum admit_decision decision = decide(w, nullptr);
    if (admit_waits(decision))
        return postpone(w, decision);
    if (decision != ADMIT_PASS)
        return WORK_REJECTED;
    w->job.due_us = 0;
    work_claim_follow_swaps(w);
    bool granted = work_claim_request(w);
    client_repark(w);
    return granted ? WORK_ADMITTED : WORK_WAITS;
}

/* For a command whose claim is queued. A replication stream must be applied, so it always waits. */
static enum work_admission await_grant(struct work *w)
{
    struct call *c = &w->call;
    uint32_t flags = c->session->flags;
    bool gives_up = !(flags & SESSION_PRIMARY) && (flags & SESSION_CLOSING || busy_refusal(c));
    if (gives_up && ks_claim_cancel(c->ks, w->claim))
        return postpone(w, ADMIT_HOLD);
    return sleep_for(w, ADMIT_POLL_US);
}

enum work_admission work_await_start(struct work *w)
{
    if (w->stage == WORK_QUEUED)
        return await_grant(w);
    if (w->stage == WORK_POSTPONED) {
        enum work_admission resumed = resume(w);
        if (resumed != WORK_ADMITTED)
            return resumed;
    }
    if (w->handed)
        return WORK_ADMITTED;
    work_growth_join(w);
    if (w->grows && TAILQ_FIRST(&w->call.worker->exec->growing) != w)
        return wait_for(w, ADMIT_POLL_US); /* to notice a busy script */
    w->job.due_us = 0;
    return WORK_ADMITTED;
}

enum work_admission work_admit(struct work *w)
{
    /* A blocked command that was handed over completes the write that has woken it. */
    if (w->handed || w->is_fresh)
        return WORK_ADMITTED;
    enum admit_decision decision = decide(w, w->claim);
    if (!admit_waits(decision))
        return decision == ADMIT_PASS ? WORK_ADMITTED : WORK_REJECTED;
    /* A standby's feed gets its transaction back, so that it can remove the slots that leave. */
    if (session_imports(w->call.session))
        return WORK_REJECTED;
    work_growth_leave(w);
    if (w->claim)
        blocking_claim_release(w->call.worker, w->claim);
    return postpone(w, decision);
}

/* ---- long reads without a claim ---- */

bool work_may_continue_unclaimed(struct work *w)
{
    /* During shutdown, no loop runs that could end a hold. */
    if (w->claim || !(w->call.command->flags & CMD_READONLY) || jobs_ending(w->call.worker))
        return true;
    enum admit_decision decision = admit_unclaimed_step(w->call.worker);
    w->missed_data |= decision == ADMIT_REFUSE;
    return decision != ADMIT_HOLD;
}
