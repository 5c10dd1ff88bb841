/* Runs a time-sliced command on its fiber. */
#include "work.h"
#include "account.h"
#include "admit.h"
#include "blocking.h"
#include "call_stop.h"
#include "call_tracking.h"
#include "check.h"
#include "claim.h"
#include "client_memory.h"
#include "clock.h"
#include "each_lcore.h"
#include "exec_worker.h"
#include "fiber.h"
#include "free_pages.h"
#include "gate.h"
#include "lent.h"
#include "metrics.h"
#include "propagate.h"
#include "slowlog.h"
#include "transaction.h"
#include "work_private.h"

/* Slots opened or closed for a multi-key write per time slice. */
#define SLOTS_PER_SLICE 64

void work_refuse(struct call *c, const char *text)
{
    if (c->command->flags & CMD_EXEC)
        transaction_discard(c->session);
    reply_error(c->reply, text);
}

void work_refuse_busy(struct call *c, const char *text)
{
    gate_reveals_nothing(c->session);
    if (c->command->flags & CMD_EXEC) {
        transaction_discard(c->session);
        reply_errorf(c->reply, "EXECABORT Transaction discarded because of: %s", text);
    } else {
        reply_error(c->reply, text);
    }
}

void work_claim_end(struct call *c)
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

/* A write shares the keys that it only reads. Returns false if one of them has expired and has
 * another reader, so that the write needs an exclusive claim to delete it. */
static bool sources_are_settled(struct work *w)
{
    struct call *c = &w->call;
    return w->whole || w->handed || !(c->command->flags & CMD_WRITE) || call_may_enter(c);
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
        work_keys_find(w);
    if (!work_slots_note(w)) {
        work_refuse(c, REPLY_OOM);
        return;
    }
    w->is_rejected = !admit_all_keys(c);
    if (w->is_rejected)
        return;
    w->request_bytes = slowlog_request_bytes(c, true);
    while (!ks_claim_open(c->ks, w->claim, SLOTS_PER_SLICE))
        call_pace(c, WORK_SLICE);
    w->now_ms = ks_time_renew(c->ks);
    if (!sources_are_settled(w)) {
        call_restart(c);
        work_claim_end(c);
        return;
    }
    call_track(c);
    if (c->wait)
        blocking_run_handed(c);
    else
        call_handle(c);
    CHECK(c->verdict == CALL_DONE || c->verdict == CALL_WAITS || c->verdict == CALL_NEEDS_WHOLE);
    work_claim_end(c);
}

struct lent *call_lend(const struct call *c, struct slice value)
{
    if (!c->work || c->nested || free_pages_wants_copy(value.len))
        return NULL;
    struct kept_args *args = &c->work->args;
    size_t most = args->size - args->size / 4;
    if (!args->bytes || value.len < most || value.data < args->bytes ||
        value.data > args->bytes + args->size)
        return NULL;
    if (!args->lent)
        args->lent = lent_new(args->bytes);
    return args->lent;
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

/* Resumes the fiber, and returns true if it has finished. Until then, the lcore's loop must not
 * serve the clients that wait for the keys that the command has made ready. */
static bool work_resume(struct work *w)
{
    struct worker *worker = w->call.worker;
    struct ready_keys others = blocking_ready_swap(worker, w->ready);
    bool ended = fiber_resume(w->fiber);
    w->ready = blocking_ready_swap(worker, others);
    if (ended) {
        blocking_ready_append(worker, w->ready);
        w->ready.first = NULL;
    }
    return ended;
}

/* Runs one time slice. Returns true if the command has finished. */
static bool work_run_slice(struct work *w)
{
    struct call *c = &w->call;
    struct worker *worker = c->worker;
    uint64_t start = clock_tsc();
    struct time_slice *slice = &worker->exec->slice;
    *slice = (struct time_slice){
        .call = c, .job = &w->job, .fiber = w->fiber, .until_tsc = slice->until_tsc};
    worker->tsc = start - w->part_cycles;
    defer_messages(worker, w->deferred);
    metric_inc(long_command_pieces);
    ks_claim_enter(c->ks, w->claim, w->now_ms);
    repl_unit_swap(worker, &w->repl);
    bool applying = c->ks->applying;
    c->ks->applying = c->session && c->session->flags & SESSION_PRIMARY;
    c->ks->keeps_clocks = c->session && c->session->flags & SESSION_NO_TOUCH;
    worker->publisher = c->session ? c->session->id : 0;
    tracked_changes_begin(c);
    c->ks->writes = w->writes;
    (void)lookups_published_swap(w->published);
    bool ended = work_resume(w);
    w->published = lookups_published_swap(NULL);
    w->writes = c->ks->writes;
    c->ks->writes = false;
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

static void work_release(struct work *w)
{
    struct call *c = &w->call;
    work_growth_leave(w);
    if (w->handed)
        blocking_handed_end(c);
    else if (c->verdict == CALL_WAITS)
        blocking_park(c);
    if (!w->claim || w->stage == WORK_POSTPONED)
        return;
    if (w->whole)
        call_exclusive_end(c); /* safe: no other command can be exclusive during this claim */
    blocking_claim_release(c->worker, w->claim);
}

/* Moves the complete reply to the client's send queue. */
static void work_reply(struct work *w)
{
    struct call *c = &w->call;
    if (likely_false(w->missed_data)) {
        outbuf_clear(&w->out);
        reply_error(c->reply, ADMIT_LOADING);
    }
    if (likely_true(!w->is_rejected)) {
        command_account(c, w->cycles);
        key_costs_add(c, &(struct call_costs){w->cycles, w->request_bytes, w->out.len});
        slowlog_note_sizes(c, w->request_bytes, w->out.len);
    }
    struct session *s = c->session;
    s->reply.failed = w->reply.failed;
    s->reply.failed_within = w->reply.failed_within;
    /* a blocked command's own writer is never muted */
    bool is_muted = w->handed && s->reply.muted;
    if (s->stream && !is_muted && !call_may_stop(c))
        outbuf_splice(s->reply.out, &w->out);
    if (w->handed)
        blocking_handed_free(c);
}

/* Returns false if the reply must wait. */
static bool work_end(struct work *w)
{
    work_release(w);
    if (likely_false(w->pause.duration_us > 0) && !jobs_ending(w->call.worker)) {
        work_await_writes(w);
        return false;
    }
    if (w->call.verdict != CALL_WAITS)
        work_reply(w);
    return true;
}

/* Restarts a command that needs the whole keyspace. It has left the data unchanged. */
static void work_restart(struct work *w)
{
    struct call *c = &w->call;
    c->verdict = CALL_DONE;
    work_growth_leave(w);
    outbuf_clear(&w->out);
    blocking_claim_release(c->worker, w->claim);
    claim_free(w->claim);
    work_keys_forget(w); /* SWAPDB may come before the new claim */
    w->claim = work_claim_for_restart(w);
    w->no_memory = !w->claim;
    (void)work_claim_request(w);
}

/* Starts the fiber if the result is WORK_ADMITTED. */
static enum work_admission work_begin(struct work *w)
{
    struct worker *worker = w->call.worker;
    enum work_admission admission = work_await_start(w);
    if (admission != WORK_ADMITTED)
        return admission;
    bool alone = w->no_memory;
    struct fiber *fiber = alone ? NULL : job_fiber_take(worker, &alone);
    if (!fiber && !alone)
        return WORK_WAITS;
    if (!fiber) {
        work_refuse(&w->call, REPLY_OOM);
        return WORK_REJECTED;
    }
    admission = work_admit(w);
    if (admission != WORK_ADMITTED) {
        job_fiber_give(worker, fiber);
        return admission;
    }
    if (w->claim)
        ks_claim_begin(w->call.ks, w->claim);
    w->now_ms = ks_time_renew(w->call.ks);
    w->fiber = fiber;
    fiber_start(fiber, work_main, w);
    return WORK_ADMITTED;
}

bool work_step(struct job *j)
{
    struct work *w = container_from(j, struct work, job);
    struct worker *worker = w->call.worker;
    if (likely_false(w->stage == WORK_QUEUED) && jobs_ending(worker)) {
        w->call.reply = j->reply;
        work_refuse(&w->call, REPLY_SHUTTING_DOWN);
        return true;
    }
    if (likely_false(w->stage == WORK_AWAITS_WRITES)) {
        work_reply(w);
        return true;
    }
    if (!w->fiber) {
        enum work_admission admission = work_begin(w);
        w->is_rejected = admission == WORK_REJECTED;
        if (admission != WORK_ADMITTED)
            return w->is_rejected && work_end(w);
    }
    if (!work_may_continue_unclaimed(w) || !work_run_slice(w))
        return false;
    job_fiber_give(worker, w->fiber);
    w->fiber = NULL;
    if (likely_false(w->call.verdict == CALL_NEEDS_WHOLE)) {
        work_restart(w);
        return false;
    }
    return work_end(w);
}

struct admin_request **work_early_request(struct work *w)
{
    return &w->early_requests;
}
