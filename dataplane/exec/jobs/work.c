#include "work.h"
#include <stdlib.h>
#include "acl_log.h"
#include "admin_ask.h"
#include "admit.h"
#include "apply_run.h"
#include "blocking.h"
#include "check.h"
#include "claim.h"
#include "client_memory.h"
#include "clock.h"
#include "each_lcore.h"
#include "exec_worker.h"
#include "fiber.h"
#include "job.h"
#include "lent.h"
#include "metrics.h"
#include "permit.h"
#include "primary_redirect.h"
#include "propagate.h"
#include "redirect.h"
#include "reserve.h"
#include "session.h"
#include "slot_pause.h"
#include "key_costs.h"
#include "call_tracking.h"
#include "slowlog.h"
#include "transaction.h"
#include "deferred_messages.h"

/* Elements processed between two clock checks. */
#define CLOCK_CHECK_ELEMENTS 16
/* Slots opened or closed for a multi-key write per time slice. */
#define SLOTS_PER_SLICE 64

struct work {
    struct job job;
    struct mail mail; /* announces the grant; posted by the lcore that granted the claim */
    struct call call;
    struct kept_args args;
    struct key inline_keys[COMMAND_KEYS_INLINE], *keys;
    struct claim *claim; /* NULL: the command needs none */
    bool whole;          /* the claim covers the whole keyspace */
    bool keys_found;
    bool no_memory;            /* the claim could not be allocated */
    enum call_verdict verdict; /* the reason why the call was deferred */
    uint32_t swaps;            /* ks_swaps() when the claim was made */
    bool cancelled;            /* the client is gone, but the grant mail is still in flight */
    bool restarting;           /* is in the job list, waiting for its second claim */
    bool restarted;            /* its claim is not the one from its admission */
    const void *waits_for;     /* the token of work_wait(); NULL: not waiting */
    struct work *waiting_next, **waiting_from; /* in worker->exec->waiting */
    struct admin_request *early_requests;
    bool handed; /* a blocked command that was handed over (blocking.h) */
    struct fiber *fiber;
    struct reply reply; /* writes to out, not to the client's send queue */
    struct outbuf out;
    int64_t now_ms;                     /* fixed for the whole command */
    size_t request_bytes;               /* for the command log */
    uint64_t cycles, part_cycles;       /* in total, and of the current command of an EXEC */
    uint32_t units, units_checked;      /* cost of this slice so far, and at the last clock check */
    struct deferred_messages *deferred; /* worker->exec->deferred, saved between slices */
    struct repl_unit repl;              /* its replication record, saved between slices */
};

static void work_free(struct work *w)
{
    CHECK(!w->fiber);
    admin_ahead_drop(w->early_requests);
    claim_free(w->claim);
    outbuf_clear(&w->out);
    free(w->keys);
    kept_args_free(&w->args);
    free(w);
}

/* At shutdown, a restarting command may have a grant mail in flight. That mail then frees it. */
static void work_job_free(struct job *j)
{
    struct work *w = container_from(j, struct work, job);
    w->cancelled = w->restarting && !ks_claim_cancel(w->call.ks, w->claim);
    if (!w->cancelled)
        work_free(w);
}

/* ---- the claim ---- */

static void keys_find(struct work *w)
{
    w->keys_found = true;
    if (w->call.command->keys[0].begin != 0)
        command_keys_find(&w->call, w->inline_keys, &w->keys);
}

static void keys_forget(struct work *w)
{
    free(w->keys);
    w->keys = w->call.keys = NULL;
    w->call.key_count = 0;
    w->keys_found = false;
}

static struct claim *claim_whole(struct work *w, bool exclusive)
{
    struct claim *claim = claim_new(1);
    if (claim)
        claim_add_all(claim, exclusive);
    w->whole = true;
    return claim;
}

/* Makes an exclusive claim on the whole keyspace for a command that has started and found that it
 * needs one. */
static struct claim *claim_for_restart(struct work *w)
{
    struct claim *claim = claim_whole(w, true);
    if (claim)
        claim_show(claim);
    return claim;
}

static struct claim *claim_keys(struct work *w)
{
    struct call *c = &w->call;
    bool written[KS_LOCK_MANY_MAX];
    struct claim *claim = claim_new(c->key_count);
    command_keys_written(c->command, c->argv, c->argc, written, c->key_count);
    for (uint32_t i = 0; claim && i < c->key_count; i++)
        claim_add_key(claim, &c->keys[i], written[i]);
    return claim;
}

static struct claim *claim_slot(uint16_t slot)
{
    struct claim *claim = claim_new(1);
    if (claim)
        claim_add_slot(claim, slot, false);
    return claim;
}

/* Makes the claim that the command needs, if any. Returns false when out of memory. */
static bool claim_make(struct work *w)
{
    struct call *c = &w->call;
    enum call_verdict verdict = w->verdict;
    w->swaps = ks_swaps(c->ks->shared);
    uint32_t flags = c->command->flags;
    bool write = (flags & CMD_WRITE) != 0;
    if (c->waits_for_slot) {
        w->claim = claim_slot(c->other_slot);
    } else if (c->command->claims && verdict == CALL_WHOLE) {
        w->claim = claim_for_restart(w);
    } else if (c->command->claims) {
        w->claim = c->command->claims->make(c, &w->whole);
    } else if (flags & CMD_LOCK_ALL || verdict == CALL_WHOLE ||
               (c->command->any_key && c->command->any_key(c->argv, c->argc)) ||
               (c->argc > WORK_WHOLE_ARGS && !(flags & CMD_ONE_KEY))) {
        w->claim = claim_whole(w, write);
    } else if (c->command->keys[0].begin != 0) {
        keys_find(w);
        if (c->key_count == 0)
            return true; /* malformed: the handler reports the error */
        w->claim = c->key_count > KS_LOCK_MANY_MAX ? claim_whole(w, write) : claim_keys(w);
    } else {
        return true;
    }
    /* The command takes its ticket at the end, so its writes must stay hidden from lock-free
     * readers until then. */
    if (w->claim && repl_is_on(c->worker))
        claim_show(w->claim);
    return w->claim != NULL;
}

/* For a claim on the whole keyspace, records the slots that will be written, so that lock-free
 * readers of those slots meet the claim. Returns false when out of memory. */
static bool slots_note(struct work *w)
{
    struct call *c = &w->call;
    if (!w->whole || !(c->command->flags & (CMD_WRITE | CMD_EXEC)))
        return true;
    if (c->command->claims)
        return c->command->claims->note_slots(c, w->claim);
    bool noted = true;
    for (uint32_t i = 0; noted && i < c->key_count; i++) {
        noted = claim_note_slot(w->claim, c->keys[i].slot);
        call_pace(c, 1);
    }
    return noted;
}

/* ---- running ---- */

/* Replies with an error. A rejected EXEC also discards its transaction. */
static void work_refuse(struct call *c, const char *text)
{
    if (c->command->flags & CMD_EXEC)
        transaction_discard(c->session);
    reply_error(c->reply, text);
}

/* On the fiber, after the command: serves blocked clients and closes the claim. */
static void claim_end(struct call *c)
{
    blocking_serve_claimed(c);
    while (!ks_claim_close(c->ks, c->work->claim, SLOTS_PER_SLICE))
        call_pace(c, WORK_SLICE);
}

/* On the fiber. A claim on the whole keyspace can be granted between a push on another lcore and
 * the service of the client that is blocked on its key. Returns true if such a client is queued
 * after the claim: it must get its element first. */
static bool overtakes_blocked_client(struct call *c)
{
    if (c->worker->node->lcore_count == 1 || !ks_claim_covers_all(c->ks))
        return false;
    for (uint32_t cursor = 0; ks_claim_awaits_push(c->ks, &cursor);)
        call_pace(c, WORK_SLICE);
    return ks_claims_ahead(c->ks);
}

/* On the fiber. */
static void work_main(void *arg)
{
    struct work *w = arg;
    struct call *c = &w->call;
    if (overtakes_blocked_client(c)) {
        call_restart(c);
        return;
    }
    if (!w->keys_found)
        keys_find(w);
    if (!slots_note(w)) {
        work_refuse(c, REPLY_OOM);
        return;
    }
    /* The keys may have moved to another node while the command waited. */
    char text[REDIRECT_TEXT_SIZE];
    bool held = false, ours = redirect_admit(c, text, &held);
    /* A restart may have put it behind the barrier of a migration's write pause. */
    held = likely_false(w->restarted) && ours && (held || slot_seal_holds(c));
    if (held && !jobs_ending(c->worker) && !(c->session->flags & SESSION_CLOSING)) {
        call_restart(c);
        return;
    }
    if (!ours || held) {
        work_refuse(c, ours ? "ERR the node is shutting down" : text);
        return;
    }
    /* The node may also have become a replica, if the command waited for that write barrier. */
    if (!c->wait && !admit_may_write(c)) {
        char primary[PRIMARY_REDIRECT_SIZE];
        bool redirects = primary_redirect(c->session, CMD_WRITE, primary) != PRIMARY_REDIRECT_NONE;
        work_refuse(c, redirects ? primary : admit_write_refusal(c));
        return;
    }
    /* The user's permissions may have changed too. For a command with many keys, this is the only
     * check of the keys. */
    uint32_t at;
    enum permit permit = c->wait ? PERMIT_GIVEN : call_permit(c, &at);
    if (permit != PERMIT_GIVEN) {
        char refusal[PERMIT_TEXT_SIZE];
        acl_log_refused(c, permit, at, ACL_IN_NOTHING);
        work_refuse(c, permit_text(permit, c, refusal));
        return;
    }
    w->request_bytes = slowlog_request_bytes(c, true);
    while (!ks_claim_open(c->ks, w->claim, SLOTS_PER_SLICE))
        call_pace(c, WORK_SLICE);
    w->now_ms = ks_claim_time(c->ks);
    call_track(c);
    if (c->wait)
        blocking_run_handed(c);
    else
        command_run(c);
    CHECK(c->verdict == CALL_DONE || c->verdict == CALL_WAITS || c->verdict == CALL_WHOLE);
    claim_end(c);
}

/* Returns true if the reply to the client is the command's only result. A script uses the replies
 * of the commands that it calls, whether or not its client is still connected. */
static bool only_replies(const struct command *command)
{
    return (command->flags & (CMD_READONLY | CMD_MAY_REPLICATE)) == CMD_READONLY &&
           !(command->acl & ACL_SCRIPTING);
}

bool work_pace(struct work *w, uint32_t cost)
{
    const struct call *c = &w->call;
    w->units += cost;
    bool ends = w->units >= WORK_SLICE;
    if (!ends && w->units - w->units_checked >= CLOCK_CHECK_ELEMENTS) {
        w->units_checked = w->units;
        ends = jobs_late(c->worker);
    }
    if (ends)
        fiber_yield(w->fiber);
    return !(c->session->flags & SESSION_CLOSING) || !only_replies(c->command);
}

struct lent *work_lend(struct work *w, struct slice value)
{
    struct kept_args *args = &w->args;
    size_t most = args->size - args->size / 4;
    if (!args->bytes || value.len < most || value.data < args->bytes ||
        value.data > args->bytes + args->size)
        return NULL;
    if (!args->lent)
        args->lent = lent_new(args->bytes);
    return args->lent;
}

bool work_wait(struct work *w, const void *what)
{
    w->waits_for = what;
    while (w->waits_for && !jobs_ending(w->call.worker)) {
        w->job.due_us = UINT64_MAX;
        fiber_yield(w->fiber);
    }
    bool answered = !w->waits_for;
    w->waits_for = NULL;
    w->job.due_us = 0;
    return answered;
}

#define SLEEP_CHECK_US 100000 /* interval of the check for a disconnect or shutdown */

void work_sleep(struct work *w, uint64_t until_us)
{
    const struct worker *worker = w->call.worker;
    while (worker->now_us < until_us && !jobs_ending(worker) &&
           !(w->call.session->flags & SESSION_CLOSING)) {
        uint64_t check_us = worker->now_us + SLEEP_CHECK_US;
        w->job.due_us = check_us < until_us ? check_us : until_us;
        fiber_yield(w->fiber);
    }
    w->job.due_us = 0;
}

void call_sleep(struct call *c, uint64_t until_us)
{
    work_sleep(c->work, until_us);
}

/* The incomplete reply counts against maxmemory-clients, because many commands may be building
 * replies concurrently. */
static void reply_account(struct work *w, bool ended)
{
    struct session *s = w->call.session;
    size_t bytes = w->out.mem_bytes;
    if (!ended && w->reply.out != &w->out) /* reply_defer_begin() */
        bytes += w->reply.out->mem_bytes;
    if (s && (bytes > CLIENT_LARGE_BYTES || client_is_large(s)))
        client_memory_set_pending(s, ended ? 0 : bytes);
    /* Writes and transactions continue without their client, but their replies must not grow. */
    if (s && s->flags & SESSION_CLOSING)
        w->reply.muted |= s->reply.muted;
}

/* Runs one time slice. Returns true if the command has finished. */
static bool work_run_slice(struct work *w)
{
    struct call *c = &w->call;
    struct worker *worker = c->worker;
    uint64_t start = clock_tsc();
    w->units = w->units_checked = 0;
    worker->tsc = start - w->part_cycles;
    defer_messages(worker, w->deferred);
    metric_inc(long_command_pieces);
    ks_claim_enter(c->ks, w->claim, w->now_ms);
    repl_unit_swap(worker, &w->repl);
    bool applying = c->ks->applying;
    c->ks->applying = c->session && c->session->flags & SESSION_PRIMARY;
    c->ks->keeps_clocks = c->session && c->session->flags & SESSION_NO_TOUCH;
    tracked_changes_begin(c);
    bool ended = fiber_resume(w->fiber);
    tracked_changes_end(c);
    c->ks->applying = applying;
    c->ks->keeps_clocks = false;
    repl_unit_swap(worker, &w->repl);
    ks_claim_leave(c->ks);
    c->ks->met_claim = false;
    w->deferred = worker->exec->deferred;
    defer_messages(worker, NULL);
    uint64_t end = clock_tsc();
    w->part_cycles = end - worker->tsc;
    w->cycles += end - start;
    worker->tsc = 0;
    reply_account(w, ended);
    return ended;
}

/* Releases the claim and moves the complete reply to the client's send queue. */
static void work_end(struct work *w)
{
    struct call *c = &w->call;
    if (w->handed)
        blocking_handed_end(c);
    else if (c->verdict == CALL_WAITS)
        blocking_park(c, true);
    if (w->whole && w->claim)
        call_exclusive_end(c); /* safe: no other command can be exclusive during this claim */
    if (w->claim)
        blocking_claim_release(c->worker, w->claim);
    w->job.stays_parked = c->verdict == CALL_WAITS;
    if (c->verdict == CALL_WAITS)
        return;
    command_account(c, w->cycles);
    key_costs_add(c, &(struct call_costs){w->cycles, w->request_bytes, w->out.len});
    slowlog_note_sizes(c, w->request_bytes, w->out.len);
    struct session *s = c->session;
    s->reply.failed = w->reply.failed;
    s->reply.failed_within = w->reply.failed_within;
    /* a blocked command's own writer is never muted */
    if (s->stream && !(w->handed && s->reply.muted))
        outbuf_splice(s->reply.out, &w->out);
    if (w->handed)
        blocking_handed_free(c);
}

static void work_granted(void *arg);

/* Restarts a command that needs the whole keyspace. It has left the data unchanged. */
static void work_restart(struct work *w)
{
    struct call *c = &w->call;
    c->verdict = CALL_DONE;
    w->restarted = true;
    outbuf_clear(&w->out);
    blocking_claim_release(c->worker, w->claim);
    claim_free(w->claim);
    keys_forget(w); /* SWAPDB may come before the new claim */
    w->claim = claim_for_restart(w);
    w->no_memory = !w->claim;
    if (w->no_memory || ks_claim(c->ks, w->claim, work_granted, w))
        return;
    w->restarting = true;
    w->job.due_us = UINT64_MAX;
}

static bool work_step(struct job *j)
{
    struct work *w = container_from(j, struct work, job);
    struct worker *worker = w->call.worker;
    if (likely_false(w->restarting)) { /* only runs in this state during shutdown */
        w->call.reply = j->reply;
        work_refuse(&w->call, "ERR the node is shutting down");
        return true;
    }
    if (!w->fiber) {
        bool alone = w->no_memory;
        if (!alone)
            w->fiber = job_fiber_take(worker, &alone);
        if (!w->fiber && !alone)
            return false;
        if (!w->fiber) {
            work_refuse(&w->call, REPLY_OOM);
            work_end(w);
            return true;
        }
        if (w->claim)
            ks_claim_begin(w->call.ks, w->claim);
        w->now_ms = ks_claim_time(w->call.ks);
        fiber_start(w->fiber, work_main, w);
    }
    if (!work_run_slice(w))
        return false;
    job_fiber_give(worker, w->fiber);
    w->fiber = NULL;
    if (likely_false(w->call.verdict == CALL_WHOLE)) {
        work_restart(w);
        return false;
    }
    work_end(w);
    return true;
}

static bool waits_for(const struct job *j, const void *what)
{
    return j->step == work_step && container_from(j, struct work, job)->waits_for == what;
}

struct admin_request **work_early_request(struct work *w)
{
    return &w->early_requests;
}

bool work_answer(struct worker *worker, const void *what)
{
    struct job *j = jobs_find(worker, waits_for, what);
    if (!j)
        return false;
    container_from(j, struct work, job)->waits_for = NULL;
    j->due_us = 0;
    return true;
}

/* ---- waiting ---- */

static void work_begin(struct work *w)
{
    job_add(&w->job);
}

/* A SWAPDB has run since the claim was made, so the keys are in other slots, which the claim does
 * not cover. Replaces the claim. Returns true if the new one was granted immediately, or if the
 * command will fail for lack of memory. */
static bool claim_again(struct work *w)
{
    struct call *c = &w->call;
    ks_claim_release(c->ks, w->claim);
    claim_free(w->claim);
    w->claim = NULL;
    keys_forget(w);
    w->whole = c->paced = c->waits_for_slot = false;
    w->no_memory = !claim_make(w);
    c->paced = true;
    return !w->claim || ks_claim(c->ks, w->claim, work_granted, w);
}

static void waiting_add(struct work *w)
{
    struct work **first = &w->call.worker->exec->waiting;
    w->waiting_next = *first;
    w->waiting_from = first;
    if (*first)
        (*first)->waiting_from = &w->waiting_next;
    *first = w;
}

static void waiting_remove(struct work *w)
{
    if (!w->waiting_from)
        return;
    *w->waiting_from = w->waiting_next;
    if (w->waiting_next)
        w->waiting_next->waiting_from = w->waiting_from;
    w->waiting_from = NULL;
}

static void mail_run(struct mail *mail, void *receiver)
{
    struct work *w = container_from(mail, struct work, mail);
    waiting_remove(w);
    if (w->restarting && !w->cancelled) {
        w->restarting = false;
        w->job.due_us = 0;
        return;
    }
    if (!w->cancelled) {
        bool knows_slots = w->keys_found || !w->whole;
        bool swapped = knows_slots && w->swaps != ks_swaps(w->call.ks->shared);
        if (!swapped || claim_again(w))
            work_begin(w);
        return;
    }
    ks_claim_release(w->call.ks, w->claim);
    work_free(w);
}

/* Runs on any lcore. */
static void work_granted(void *arg)
{
    struct work *w = arg;
    mail_post(&w->call.worker->mailbox, &w->mail);
}

/* Called when the client disconnects before its command has started. */
static void work_cancel(struct session *s)
{
    struct work *w = s->parked;
    CHECK(!(s->flags & SESSION_BUSY));
    waiting_remove(w);
    if (ks_claim_cancel(w->call.ks, w->claim))
        work_free(w);
    else
        w->cancelled = true;
}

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
    w->verdict = c->verdict;
    w->call.argv = w->args.argv;
    /* Without a fiber the call cannot yield, so its keys are hashed in one step. */
    w->call.paced = false;
    if (!claim_make(w)) {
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
    jobs_budget(worker, INLINE_US);
    do {
        if (!work_step(&w->job))
            continue;
        session_args_return(w->call.session, &w->args);
        work_free(w);
        worker->tsc = clock_tsc(); /* the start time of the next command */
        return true;
    } while (w->fiber && w->job.due_us == 0 && !jobs_late(worker));
    return false;
}

void work_start(struct call *c)
{
    struct work *w = work_new(c);
    if (!w) {
        work_refuse(c, REPLY_OOM);
        return;
    }
    metric_inc(long_commands);
    bool granted = !w->claim || ks_claim(c->ks, w->claim, work_granted, w);
    if (granted && c->command->keys_suffice && work_run_inline(w))
        return;
    session_park(c->session, w, work_cancel);
    if (granted)
        work_begin(w);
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
    if (c->command->flags & CMD_EXEC) {
        transaction_discard(s);
        reply_errorf(c->reply, "EXECABORT Transaction discarded because of: %s", text);
    } else {
        reply_error(c->reply, text);
    }
    work_free(w);
    session_unpark(s);
    session_flush(s);
}

void work_follow_busy(struct worker *w)
{
    const char *busy = work_busy(w->node);
    if (!busy)
        return;
    struct work *next;
    for (struct work *waiting = w->exec->waiting; waiting; waiting = next) {
        next = waiting->waiting_next;
        refuse_busy(waiting, busy);
    }
}

/* Returns NULL if the keys cannot be claimed immediately, or memory is short. */
static struct claim *claim_locked_keys(struct call *c)
{
    struct claim *claim = claim_new(c->key_count);
    if (!claim)
        return NULL;
    for (uint32_t i = 0; i < c->key_count; i++)
        claim_add_key(claim, &c->keys[i], true);
    claim_show(claim);
    claim_go_ahead(claim);
    if (ks_claim_at_once(c->ks, claim))
        return claim;
    claim_free(claim);
    return NULL;
}

/* Everything that work_take_over() needs is allocated here, where the call can still be undone. */
bool call_may_continue(struct call *c)
{
    struct claim *claim = claim_locked_keys(c);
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
    keys_find(w);
    w->request_bytes = slowlog_request_bytes(&w->call, false);
    w->call.paced = true;
    ks_claim_from_locks(c->ks, w->claim);
    repl_unit_swap(c->worker, &w->repl);
    w->deferred = c->worker->exec->deferred;
    defer_messages(c->worker, NULL);
    w->now_ms = c->ks->now_ms;
    w->fiber = stack->fiber;
    stack->moved(stack->arg, &w->call);
    session_park(c->session, w, work_cancel);
    work_begin(w);
}

void work_taken_end(struct call *c)
{
    if (repl_is_on(c->worker)) {
        repl_ran(c->worker, c->argv, c->argc);
        call_log_end(c);
    }
    claim_end(c);
}

void work_start_handed(struct call *c, struct claim *claim)
{
    struct session *s = c->session;
    struct work *w = must_calloc(1, sizeof(*w));
    metric_inc(long_commands);
    blocking_handed_begin(c);
    work_init(w, c);
    w->call.keys = c->keys;
    w->call.key_count = c->key_count;
    w->keys_found = true;
    w->handed = true;
    w->claim = claim;
    s->parked = w;
    s->parked_cancel = work_cancel;
    work_begin(w);
}
