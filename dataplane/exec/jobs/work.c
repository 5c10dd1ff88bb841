#include "work.h"
#include <stdlib.h>
#include "acl_log.h"
#include "admin_ask.h"
#include "admit.h"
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
#include "propagate.h"
#include "redirect.h"
#include "reserve.h"
#include "session.h"
#include "slot_stats.h"
#include "call_tracking.h"
#include "transaction.h"
#include "deferred_messages.h"

/* Elements between two looks at the clock. */
#define WORK_LOOK 16
/* Slots made ready for a change of many per piece. */
#define SLOTS_PER_PIECE 64

struct work {
    struct job job;
    struct mail mail; /* "granted", posted by whoever let the claim in */
    struct call call;
    struct kept_args args;
    struct key room[COMMAND_KEYS_INLINE], *keys;
    struct claim *claim; /* NULL: the command needs none */
    bool whole;          /* the claim is one of the whole keyspace */
    bool keys_found;
    bool no_memory;            /* for its claim */
    enum call_verdict verdict; /* that made it work */
    uint32_t swaps;            /* ks_swaps() when the claim was made */
    bool cancelled;            /* the client has gone, the mail is still under way */
    bool begins_anew;          /* waits for its second claim, among the jobs */
    const void *waits_for;     /* work_wait(); NULL: nothing */
    struct work *waiting_next, **waiting_from; /* for its claim: worker->exec->waiting */
    struct admin_request *ahead;
    bool handed; /* it has waited before (blocking.h) */
    struct fiber *fiber;
    struct reply reply; /* aside */
    struct outbuf out;
    int64_t now_ms;                     /* of the whole command */
    uint64_t cycles, part_cycles;       /* of all, and of the command at hand in EXEC */
    uint32_t units, looked;             /* of the piece; of them when the clock was read last */
    struct deferred_messages *deferred; /* worker->exec->deferred, between pieces */
    struct repl_unit repl;              /* what it has to say to replicas, between pieces */
};

static void work_free(struct work *w)
{
    CHECK(!w->fiber);
    admin_ahead_drop(w->ahead);
    claim_free(w->claim);
    outbuf_clear(&w->out);
    free(w->keys);
    kept_args_free(&w->args);
    free(w);
}

/* Of one that was to begin anew when the node ended: the mail that grants its claim, if that is
 * under way, frees it. */
static void work_job_free(struct job *j)
{
    struct work *w = container_from(j, struct work, job);
    w->cancelled = w->begins_anew && !ks_claim_cancel(w->call.ks, w->claim);
    if (!w->cancelled)
        work_free(w);
}

/* ---- the claim ---- */

static void keys_find(struct work *w)
{
    w->keys_found = true;
    if (w->call.command->keys[0].begin != 0)
        command_keys_find(&w->call, w->room, &w->keys);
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

/* For one that has begun, and found out that it needs it. */
static struct claim *claim_anew(struct work *w)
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

/* False: out of memory. */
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
        w->claim = claim_anew(w);
    } else if (c->command->claims) {
        w->claim = c->command->claims->make(c, &w->whole);
    } else if (flags & CMD_LOCK_ALL || verdict == CALL_WHOLE ||
               (c->command->any_key && c->command->any_key(c->argv, c->argc)) ||
               (c->argc > WORK_WHOLE_ARGS && !(flags & CMD_ONE_KEY))) {
        w->claim = claim_whole(w, write);
    } else if (c->command->keys[0].begin != 0) {
        keys_find(w);
        if (c->key_count == 0)
            return true; /* malformed: the handler says so */
        w->claim = c->key_count > KS_LOCK_MANY_MAX ? claim_whole(w, write) : claim_keys(w);
    } else {
        return true;
    }
    /* Its ticket comes at the end, so nobody may see before what it has changed. */
    if (w->claim && repl_is_on(c->worker))
        claim_show(w->claim);
    return w->claim != NULL;
}

/* What is going to change, for readers. False: out of memory. */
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

/* EXEC ends its transaction, whatever it answers. */
static void work_refuse(struct call *c, const char *text)
{
    if (c->command->flags & CMD_EXEC)
        transaction_discard(c->session);
    reply_error(c->reply, text);
}

/* On the fiber: the command is done. */
static void claim_end(struct call *c)
{
    blocking_serve_claimed(c);
    while (!ks_claim_close(c->ks, c->work->claim, SLOTS_PER_PIECE))
        call_pace(c, WORK_SLICE);
}

/* On the fiber. A claim of the whole keyspace can be granted between a push on another lcore and
 * the service of the client that is blocked on its key. Returns true if such a client waits behind
 * the claim: it must get its element first. */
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
    /* The keys may have moved to another node meanwhile. */
    char text[REDIRECT_TEXT_SIZE];
    if (!redirect_check(c, text)) {
        work_refuse(c, text);
        return;
    }
    /* So may its role: who waited behind the barrier of that writes no more. */
    if (!c->wait && !admit_may_write(c)) {
        work_refuse(c, admit_write_refusal(c));
        return;
    }
    /* And what its user may do; of many keys it is asked only here. */
    uint32_t at;
    enum permit permit = c->wait ? PERMIT_GIVEN : call_permit(c, &at);
    if (permit != PERMIT_GIVEN) {
        char refusal[PERMIT_TEXT_SIZE];
        acl_log_refused(c, permit, at, ACL_IN_NOTHING);
        work_refuse(c, permit_text(permit, c->command, refusal));
        return;
    }
    while (!ks_claim_open(c->ks, w->claim, SLOTS_PER_PIECE))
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

/* True if the reply to the client is the command's only result. A script uses the replies of the
 * commands that it calls, whether or not its client is still there. */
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
    if (!ends && w->units - w->looked >= WORK_LOOK) {
        w->looked = w->units;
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

#define SLEEP_LOOK_US 100000 /* whether anybody still waits for its end */

void work_sleep(struct work *w, uint64_t until_us)
{
    const struct worker *worker = w->call.worker;
    while (worker->now_us < until_us && !jobs_ending(worker) &&
           !(w->call.session->flags & SESSION_CLOSING)) {
        uint64_t look_us = worker->now_us + SLEEP_LOOK_US;
        w->job.due_us = look_us < until_us ? look_us : until_us;
        fiber_yield(w->fiber);
    }
    w->job.due_us = 0;
}

/* The incomplete reply counts against maxmemory-clients: many commands build theirs at once. */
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

/* One piece; true: the command has ended. */
static bool work_piece(struct work *w)
{
    struct call *c = &w->call;
    struct worker *worker = c->worker;
    uint64_t start = clock_tsc();
    w->units = w->looked = 0;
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

/* The reply goes out as a whole. */
static void work_end(struct work *w)
{
    struct call *c = &w->call;
    if (w->handed)
        blocking_handed_end(c);
    else if (c->verdict == CALL_WAITS)
        blocking_park(c, true);
    if (w->whole && w->claim)
        call_exclusive_end(c); /* nobody else can be alone meanwhile */
    if (w->claim)
        blocking_claim_release(c->worker, w->claim);
    w->job.stays_parked = c->verdict == CALL_WAITS;
    if (c->verdict == CALL_WAITS)
        return;
    command_account(c, w->cycles);
    slot_stats_note(c, w->cycles, w->out.len);
    struct session *s = c->session;
    s->reply.failed = w->reply.failed;
    s->reply.failed_within = w->reply.failed_within;
    if (s->stream && !(w->handed && s->reply.muted)) /* a wait's own reply is never muted */
        outbuf_splice(s->reply.out, &w->out);
    if (w->handed)
        blocking_handed_free(c);
}

static void work_granted(void *arg);

/* It has found that it needs the whole keyspace, and has left everything as it was. */
static void work_begin_anew(struct work *w)
{
    struct call *c = &w->call;
    c->verdict = CALL_DONE;
    outbuf_clear(&w->out);
    blocking_claim_release(c->worker, w->claim);
    claim_free(w->claim);
    keys_forget(w); /* SWAPDB may come before the new claim */
    w->claim = claim_anew(w);
    w->no_memory = !w->claim;
    if (w->no_memory || ks_claim(c->ks, w->claim, work_granted, w))
        return;
    w->begins_anew = true;
    w->job.due_us = UINT64_MAX;
}

static bool work_step(struct job *j)
{
    struct work *w = container_from(j, struct work, job);
    struct worker *worker = w->call.worker;
    if (likely_false(w->begins_anew)) { /* has its turn only when the node ends */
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
    if (!work_piece(w))
        return false;
    job_fiber_give(worker, w->fiber);
    w->fiber = NULL;
    if (likely_false(w->call.verdict == CALL_WHOLE)) {
        work_begin_anew(w);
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
    return &w->ahead;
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

/* SWAPDB was before it: where its keys are by now others may be at work. True: it has the claim of
 * those, or will end for want of memory. */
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
    if (w->begins_anew && !w->cancelled) {
        w->begins_anew = false;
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

/* On any lcore. */
static void work_granted(void *arg)
{
    struct work *w = arg;
    mail_post(&w->call.worker->mailbox, &w->mail);
}

/* The client goes before its command has begun. */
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

/* With c's arguments, without its keys. */
static void work_init(struct work *w, const struct call *c)
{
    outbuf_init_for(&w->out, c->reply->out);
    w->call = *c;
    w->call.keys = NULL;
    w->call.first_key = NULL; /* the burst's */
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
    /* Until it has a fiber nothing can be put off: keys are found in one go. */
    w->call.paced = false;
    if (!claim_make(w)) {
        session_args_return(c->session, &w->args);
        work_free(w);
        return NULL;
    }
    w->call.paced = true;
    if (w->claim && !w->whole)
        claim_begin_later(w->claim);
    return w;
}

/* What a script gets that has its claim already; most have ended by then. */
#define AT_ONCE_US 50

/* True: it has ended, and its client was not parked. */
static bool work_at_once(struct work *w)
{
    struct worker *worker = w->call.worker;
    jobs_budget(worker, AT_ONCE_US);
    do {
        if (!work_step(&w->job))
            continue;
        session_args_return(w->call.session, &w->args);
        work_free(w);
        worker->tsc = clock_tsc(); /* the next command's begin */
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
    if (granted && c->command->keys_suffice && work_at_once(w))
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

/* Its claim may be granted just now: then it goes on. */
static void refuse_busy(struct work *w, const char *text)
{
    struct call *c = &w->call;
    struct session *s = c->session;
    if (c->command->flags & CMD_ALLOW_BUSY || s->flags & SESSION_PRIMARY ||
        !ks_claim_cancel(c->ks, w->claim))
        return;
    waiting_remove(w);
    c->reply = &s->reply;
    work_refuse(c, text);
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

/* All that work_take_over() needs is allocated here, where the call can still be undone. */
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
