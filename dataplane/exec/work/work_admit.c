/* Admits a time-sliced command again after it has waited, immediately before it begins.
 *
 * The result of a long command counts against maxmemory only when it is complete, so concurrent
 * ones would all pass the check before any has used memory. Under maxmemory, the long commands of
 * an lcore that can add data therefore run one at a time, in the order of its *growth queue*. Its
 * members hold their claims, so the first never waits for a later one. */
#include "admit.h"
#include "claim.h"
#include "exec_worker.h"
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

/* ---- waiting ---- */

/* Returns WORK_WAITS, unless the command would wait in vain. Then it writes the error. */
static enum work_admission wait_for(struct work *w, uint64_t delay_us)
{
    struct call *c = &w->call;
    const char *busy = work_busy(c->worker->node);
    if (jobs_ending(c->worker) || c->session->flags & SESSION_CLOSING) {
        work_refuse(c, REPLY_SHUTTING_DOWN);
        return WORK_REJECTED;
    }
    if (busy && !(c->command->flags & CMD_ALLOW_BUSY)) {
        work_refuse_busy(c, busy);
        return WORK_REJECTED;
    }
    w->job.due_us = delay_us > 0 ? c->worker->now_us + delay_us : 0;
    return WORK_WAITS;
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
    /* A blocking command must not take an element for a client that has left. */
    if (w->call.command->flags & CMD_BLOCKING && s->flags & SESSION_EOF)
        session_close(s, true);
    if (s->flags & SESSION_CLOSING)
        return WORK_REJECTED;
    enum admit_decision decision = decide(w, nullptr);
    if (admit_waits(decision))
        return postpone(w, decision);
    if (decision != ADMIT_PASS)
        return WORK_REJECTED;
    w->job.due_us = 0;
    work_claim_follow_swaps(w);
    return work_claim_request(w) ? WORK_ADMITTED : WORK_WAITS;
}

enum work_admission work_await_start(struct work *w)
{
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
