/* Creates a time-sliced command, and queues it until its claim is granted. */
#include <stdlib.h>
#include "admin_mail.h"
#include "admit.h"
#include "apply_readers.h"
#include "blocking.h"
#include "check.h"
#include "claim.h"
#include "clock.h"
#include "exec_worker.h"
#include "metrics.h"
#include "park.h"
#include "propagate.h"
#include "reserve.h"
#include "slowlog.h"
#include "transaction.h"
#include "work.h"
#include "work_private.h"

/* If the node shuts down during EXEC. A request that is still unanswered is freed by its mail. */
static void early_requests_drop(struct admin_request *ahead)
{
    while (ahead) {
        struct admin_request *next = ahead->ahead_next;
        ahead->ahead_for = NULL;
        if (ahead->answered)
            admin_request_free(ahead);
        ahead = next;
    }
}

static void work_free(struct work *w)
{
    CHECK(!w->fiber);
    work_growth_leave(w);
    early_requests_drop(w->early_requests);
    claim_free(w->claim);
    outbuf_clear(&w->out);
    if (w->keys) /* jemalloc takes its slow path for NULL */
        free(w->keys);
    if (w->published)
        free(w->published);
    kept_args_free(&w->args);
    free(w);
}

/* At shutdown, a queued command may have a grant mail in flight. That mail then frees it. */
static void work_job_free(struct job *j)
{
    struct work *w = container_from(j, struct work, job);
    w->cancelled = w->stage == WORK_QUEUED && !ks_claim_cancel(w->call.ks, w->claim);
    if (!w->cancelled)
        work_free(w);
}

/* ---- waiting ---- */

static void waiting_add(struct work *w)
{
    LIST_INSERT_HEAD(&w->call.worker->exec->waiting, w, waiting_link);
    w->waiting = true;
}

static void waiting_remove(struct work *w)
{
    if (w->waiting)
        LIST_REMOVE(w, waiting_link);
    w->waiting = false;
}

/* If a SWAPDB has preceded the grant, the keys are in slots that the claim does not cover. Returns
 * false if the command waits for a new claim. */
static bool grant_accept(struct work *w)
{
    if (!work_claim_is_outdated(w))
        return true;
    ks_claim_release(w->call.ks, w->claim);
    work_claim_follow_swaps(w);
    return !w->claim || ks_claim(w->call.ks, w->claim, work_granted, w);
}

static void mail_run(struct mail *mail, void *receiver)
{
    struct work *w = container_from(mail, struct work, mail);
    waiting_remove(w);
    if (w->cancelled) {
        ks_claim_release(w->call.ks, w->claim);
        work_free(w);
        return;
    }
    if (!grant_accept(w))
        return;
    if (w->stage == WORK_QUEUED) {
        w->stage = WORK_GRANTED;
        w->job.due_us = 0;
    } else {
        job_add(&w->job);
    }
}

bool work_claim_request(struct work *w)
{
    bool granted = !w->claim || ks_claim(w->call.ks, w->claim, work_granted, w);
    w->stage = granted ? WORK_GRANTED : WORK_QUEUED;
    if (!granted)
        w->job.due_us = w->call.worker->now_us + ADMIT_POLL_US;
    return granted;
}

void work_granted(void *arg)
{
    struct work *w = arg;
    mail_post(&w->call.worker->mailbox, &w->mail);
}

/* Called when the client disconnects before its command has started. */
static void work_cancel(struct session *s)
{
    struct work *w = s->parked;
    waiting_remove(w);
    if (ks_claim_cancel(w->call.ks, w->claim))
        work_free(w);
    else
        w->cancelled = true;
}

static size_t work_mem_bytes(const struct session *s)
{
    const struct work *w = s->parked;
    return w->args.size;
}

static const struct park_reason for_claim = {.cancel = work_cancel, .mem_bytes = work_mem_bytes};

/* ---- starting ---- */

/* Copies the call, with its arguments but without its keys. */
static void work_init(struct work *w, const struct call *c)
{
    outbuf_init_for(&w->out, c->reply->out);
    w->call = *c;
    w->call.keys = NULL;
    w->call.first_key = NULL; /* points into the burst */
    w->call.key_count = 0;
    w->call.verdict = CALL_DONE;
    w->call.found = false;
    w->call.work = w;
    w->call.paced = w->call.held = true;
    w->call.reply = &w->reply;
    w->reply = *c->reply;
    w->reply.out = &w->out;
    w->reply.failed = false;
    w->published = lookups_published_swap(NULL);
    w->pause.unpauses = atomic_load(&c->worker->node->exec->unpauses);
    w->mail.run = mail_run;
    w->job = (struct job){
        .step = work_step,
        .free = work_job_free,
        .worker = c->worker,
        .session = c->session,
        .ks = c->ks,
        .must_end = true,
    };
}

static struct work *work_new(struct call *c)
{
    struct work *w = calloc(1, sizeof(*w));
    if (!w)
        return NULL;
    if (!session_args_keep(c->session, c->argv, c->argc, &w->args)) {
        free(w);
        return NULL;
    }
    work_init(w, c);
    w->needs_whole = c->verdict == CALL_NEEDS_WHOLE;
    w->call.argv = w->args.argv;
    /* Without a fiber the call cannot yield, so its keys are hashed in one step. */
    w->call.paced = false;
    if (!work_claim_make(w)) {
        session_args_return(c->session, &w->args);
        work_free(w);
        return NULL;
    }
    w->call.paced = true;
    if (w->claim && !w->whole)
        claim_begin_later(w->claim);
    /* A queued write barrier waits for the batch, so the batch must not wait for the barrier. */
    if (w->claim && apply_owns_session(c->session)) {
        CHECK(!w->whole);
        claim_go_ahead(w->claim);
    }
    return w;
}

/* The time for which a script runs inline if its claim is granted immediately. Most scripts finish
 * within it. */
#define INLINE_US 50

/* Runs the command inline for up to INLINE_US. Returns true if it has finished and was freed, so
 * that its client need not be parked. */
static bool work_run_inline(struct work *w)
{
    struct worker *worker = w->call.worker;
    time_slice_budget(&worker->exec->slice, INLINE_US);
    w->is_fresh = true;
    do {
        bool ended = work_step(&w->job);
        w->is_fresh = false;
        if (!ended)
            continue;
        session_args_return(w->call.session, &w->args);
        work_free(w);
        worker->tsc = clock_tsc(); /* the start time of the next command */
        return true;
    } while (w->fiber && w->job.due_us == 0 && !time_slice_is_late(&worker->exec->slice));
    return false;
}

bool work_awaits_disk(const struct call *c)
{
    const struct session *s = c->session;
    /* After a disk error, the write itself is refused. */
    const unsigned limits = WRITES_STALLED | WRITES_UNWRITTEN | WRITES_REFUSED;
    if (likely_true((c->worker->write_limits & limits) != WRITES_STALLED) ||
        s->flags & SESSION_PRIMARY || !repl_is_on(c->worker))
        return false;
    if (c->command->flags & CMD_EXEC)
        return s->flags & SESSION_MULTI && s->transaction->command_flags & CMD_MAY_REPLICATE;
    return c->command->acl & ACL_SCRIPTING && call_flags(c) & CMD_MAY_REPLICATE;
}

void work_start(struct call *c)
{
    if (work_awaits_disk(c)) {
        session_pause(c->session);
        return;
    }
    struct work *w = work_new(c);
    if (!w) {
        work_refuse(c, REPLY_OOM);
        return;
    }
    metric_inc(long_commands);
    bool granted = !w->claim || ks_claim(c->ks, w->claim, work_granted, w);
    if (granted && c->command->keys_suffice && work_run_inline(w))
        return;
    session_park(c->session, &for_claim, w);
    if (granted)
        job_add(&w->job);
    else
        waiting_add(w);
}

const char *work_busy(const struct node *node)
{
    const struct exec_node *exec = node->exec;
    uint32_t scripts = atomic_load_explicit(&exec->busy_scripts, memory_order_relaxed);
    uint32_t functions = atomic_load_explicit(&exec->busy_functions, memory_order_relaxed);
    if (scripts == 0)
        return NULL;
    return functions < scripts
               ? "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN "
                 "NOSAVE."
               : "BUSY Redis is busy running a script. You can only call FUNCTION KILL or "
                 "SHUTDOWN NOSAVE.";
}

/* Rejects a command that waits for a claim. If the claim has just been granted, the command runs
 * instead. */
static void refuse_busy(struct work *w, const char *text)
{
    struct call *c = &w->call;
    struct session *s = c->session;
    if (c->command->flags & CMD_ALLOW_BUSY || s->flags & SESSION_PRIMARY ||
        !ks_claim_cancel(c->ks, w->claim))
        return;
    waiting_remove(w);
    c->reply = &s->reply;
    work_refuse_busy(c, text);
    work_free(w);
    session_unpark(s);
}

void work_follow_busy(struct worker *w)
{
    const char *busy = work_busy(w->node);
    if (!busy)
        return;
    struct work *next;
    for (struct work *waiting = LIST_FIRST(&w->exec->waiting); waiting; waiting = next) {
        next = LIST_NEXT(waiting, waiting_link);
        refuse_busy(waiting, busy);
    }
}

bool work_drop_waiting(struct worker *w)
{
    struct work *waiting;
    LIST_FOREACH(waiting, &w->exec->waiting, waiting_link)
    {
        struct session *s = waiting->call.session;
        if (ks_claim_cancel(waiting->call.ks, waiting->claim)) {
            waiting_remove(waiting);
            work_free(waiting);
            session_unpark(s);
            return true;
        }
    }
    return false;
}

/* Returns NULL if the keys cannot be claimed immediately, or memory is short. The claim must not go
 * ahead of queued ones: overlapping scripts would keep a write barrier waiting forever. */
static struct claim *claim_locked_keys(struct call *c, bool slots)
{
    struct claim *claim = claim_new(c->key_count);
    if (!claim)
        return NULL;
    for (uint32_t i = 0; i < c->key_count; i++) {
        if (slots)
            claim_add_slot(claim, c->keys[i].slot, true);
        else
            claim_add_key(claim, &c->keys[i], true);
    }
    claim_show(claim);
    if (ks_claim_at_once(c->ks, claim))
        return claim;
    claim_free(claim);
    return NULL;
}

/* Everything that work_take_over() needs is allocated here, where the call can still be undone. */
bool call_may_continue(struct call *c, bool slots)
{
    bool waits = work_awaits_disk(c) || !work_may_grow_now(c);
    struct claim *claim = waits ? NULL : claim_locked_keys(c, slots);
    if (!claim)
        return false;
    struct work *w = calloc(1, sizeof(*w));
    if (!w || !session_args_keep(c->session, c->argv, c->argc, &w->args)) {
        ks_claim_release(c->ks, claim);
        claim_free(claim);
        free(w);
        return false;
    }
    w->claim = claim;
    c->worker->exec->stack->work = w;
    return true;
}

void work_take_over(struct call *c)
{
    struct call_stack *stack = c->worker->exec->stack;
    struct work *w = stack->work;
    metric_inc(long_commands);
    work_init(w, c);
    w->call.argv = w->args.argv;
    w->call.paced = false;
    work_keys_find(w);
    w->request_bytes = slowlog_request_bytes(&w->call, false);
    w->call.paced = true;
    work_growth_join(w);
    ks_claim_from_locks(c->ks, w->claim);
    repl_unit_swap(c->worker, &w->repl);
    w->deferred = c->worker->exec->deferred;
    defer_messages(c->worker, NULL);
    w->ready = blocking_ready_swap(c->worker, w->ready);
    w->now_ms = c->ks->now_ms;
    w->fiber = stack->fiber;
    stack->moved(stack->arg, &w->call);
    c->verdict = CALL_PARKED;
    session_park(c->session, &for_claim, w);
    job_add(&w->job);
}

void work_taken_end(struct call *c)
{
    if (repl_is_on(c->worker)) {
        repl_ran(c->worker, c->argv, c->argc);
        call_log_end(c);
    }
    work_claim_end(c);
}

void work_start_handed(struct call *c, struct claim *claim)
{
    struct work *w = must_calloc(1, sizeof(*w));
    metric_inc(long_commands);
    blocking_handed_begin(c);
    work_init(w, c);
    w->call.keys = c->keys;
    w->call.key_count = c->key_count;
    w->keys_found = true;
    w->handed = true;
    w->claim = claim;
    job_add(&w->job);
}
