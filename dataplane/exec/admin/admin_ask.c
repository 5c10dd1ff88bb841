#include "admin_ask.h"
#include <stdatomic.h>
#include <stdlib.h>
#include "account.h"
#include "check.h"
#include "clock.h"
#include "exec_worker.h"
#include "acl_recheck.h"
#include "job.h"
#include "kept_replies.h"
#include "latency.h"
#include "park.h"
#include "redirect.h"
#include "reserve.h"
#include "slowlog.h"
#include "tracking.h"
#include "slot_stats.h"
#include "stats.h"
#include "transaction.h"
#include "work.h"

/* What the lcores count is reset here, the node's counters were on the control thread. Two at a
 * time would get in each other's way, and mean the same. */
static void statistics_reset(const struct node *node)
{
    static atomic_flag busy = ATOMIC_FLAG_INIT;
    if (atomic_flag_test_and_set_explicit(&busy, memory_order_acquire))
        return;
    command_stats_reset(node);
    slot_stats_reset(node);
    latency_histograms_reset(node->exec->latency);
    atomic_flag_clear_explicit(&busy, memory_order_release);
}

static bool answers_in_resp(enum admin_kind kind)
{
    return kind == ADMIN_CLUSTER || kind == ADMIN_REPLICAOF || kind == ADMIN_USERS_DELETE;
}

static void ask_answer(struct reply *r, const struct admin_request *request)
{
    if (request->error[0])
        reply_error(r, request->error);
    else if (request->shared)
        reply_shared(r, request->shared);
    else if (request->text && answers_in_resp(request->kind))
        reply_raw(r, slice_from(request->text, request->text_len));
    else if (request->text)
        reply_verbatim(r, slice_from(request->text, request->text_len));
    else
        reply_ok(r);
}

static bool changes_users(enum admin_kind kind)
{
    return kind == ADMIN_USER_SET || kind == ADMIN_USERS_DELETE || kind == ADMIN_USERS_LOAD;
}

/* Back on the client's lcore. */
static struct admin_request *answered(struct mail *mail, struct worker *w)
{
    struct admin_request *request = container_from(mail, struct admin_request, mail);
    if (request->kind == ADMIN_CONFIG_RESETSTAT)
        statistics_reset(w->node);
    if (changes_users(request->kind) && !request->error[0])
        clients_recheck_acl(w);
    kept_cluster_store(w, request);
    return request;
}

/* CONFIG SET may have switched the slow log on or off, RESETSTAT begun to count anew: both are
 * counted by what holds behind them. */
static bool counts_later(enum admin_kind kind)
{
    return kind == ADMIN_CONFIG_SET || kind == ADMIN_CONFIG_RESETSTAT;
}

static void ask_account(struct worker *w, struct session *s, const struct admin_request *request,
                        size_t reply_bytes)
{
    bool sets = request->kind == ADMIN_CONFIG_SET;
    struct slice *argv = must_malloc((2 + request->word_count) * sizeof(*argv));
    argv[0] = slice_str("CONFIG");
    argv[1] = slice_str(sets ? "SET" : "RESETSTAT");
    for (uint32_t i = 0; i < request->word_count; i++)
        argv[2 + i] = request->words[i];
    struct call c = {.worker = w,
                     .session = s,
                     .ks = w->ks,
                     .reply = &s->reply,
                     .command = request->command,
                     .argv = argv,
                     .argc = 2 + request->word_count};
    command_account(&c, request->cycles);
    slowlog_note_call(&c, reply_bytes);
    free(argv);
}

static void ask_reply(struct mail *mail, void *receiver)
{
    struct admin_request *request = answered(mail, receiver);
    struct session *s = session_parked_on(receiver, request->session_id, request);
    if (request->kind == ADMIN_CONFIG_SET)
        tracking_enforce_limit(receiver);
    if (s) {
        size_t before = s->reply.out->len;
        s->reply.failed = false;
        ask_answer(&s->reply, request);
        if (request->command)
            ask_account(receiver, s, request, s->reply.out->len - before);
        session_unpark(s);
    }
    admin_request_free(request);
}

/* EXEC goes on, or will find the answer when it comes there. */
static void ask_reply_exec(struct mail *mail, void *receiver)
{
    struct admin_request *request = answered(mail, receiver);
    request->answered = true;
    if (!job_answer(receiver, request) && !request->ahead_for)
        admin_request_free(request);
}

static struct admin_request *ask_new(const struct call *c, enum admin_kind kind,
                                     const struct slice *words, uint32_t word_count)
{
    enum { COPIES = 8, UNCHECKED_BYTES = 65536 };
    size_t bytes = 0;
    for (uint32_t i = 0; i < word_count; i++)
        bytes += sizeof(words[i]) + words[i].len;
    /* The control thread's copies (configuration, users) must not exhaust the reserve. */
    if (bytes > UNCHECKED_BYTES && !reserve_can_map(COPIES * bytes + RESERVE_LAST_HEADROOM))
        return NULL;
    struct admin_request *request = admin_request_new(kind, words, word_count);
    if (!request)
        return NULL;
    request->reply_to = &c->worker->mailbox;
    request->reply = c->nested ? ask_reply_exec : ask_reply;
    request->session_id = c->session->id;
    request->in_exec = c->nested;
    request->resp3 = c->reply->protocol == 3;
    request->family = client_family(c->session);
    request->local = session_is_local(c->session);
    return request;
}

/* ---- before their turn ---- */

/* Those of the queue that follow the call without another between. */
static void ask_ahead(struct call *c, struct admin_request *first)
{
    struct admin_request **also = &first->also, **ahead = work_early_request(c->work);
    const struct queued_command *q = c->session->transaction->first;
    for (q = q->next; q && q->command->nesting == NESTING_BATCHED; q = q->next) {
        struct admin_request *request = ask_new(c, ADMIN_CLUSTER, q->argv + 1, q->argc - 1);
        if (!request)
            return; /* it is asked for in its turn */
        request->ahead_for = q->argv;
        *also = request;
        also = &request->also;
        *ahead = request;
        ahead = &request->ahead_next;
    }
}

static struct admin_request *ahead_take(struct call *c)
{
    struct admin_request **ahead = work_early_request(c->work), *request = *ahead;
    if (!request || request->ahead_for != c->argv)
        return NULL;
    *ahead = request->ahead_next;
    request->ahead_for = NULL;
    return request;
}

static void ask_in_exec(struct call *c, struct admin_request *request)
{
    if (!request->answered && !call_wait(c, request)) {
        reply_error(c->reply, "ERR the node is shutting down");
        return;
    }
    ask_answer(c->reply, request);
    admin_request_free(request);
}

void admin_ask(struct call *c, enum admin_kind kind, const struct slice *words, uint32_t word_count)
{
    struct admin_request *request = c->nested ? ahead_take(c) : NULL;
    if (request) {
        ask_in_exec(c, request);
        return;
    }
    if (kind == ADMIN_CLUSTER && word_count == 1 && kept_cluster_reply(c, words[0]))
        return;
    request = ask_new(c, kind, words, word_count);
    if (!request) {
        reply_error(c->reply, REPLY_OOM);
        return;
    }
    if (c->nested) {
        CHECK(c->work);
        if (c->nested == NESTED_IN_EXEC && c->command->nesting == NESTING_BATCHED)
            ask_ahead(c, request);
        admin_request_post(c->worker->node->control, request);
        ask_in_exec(c, request);
        return;
    }
    if (counts_later(kind)) {
        request->command = c->command;
        request->cycles = clock_tsc() - c->worker->tsc;
        c->verdict = CALL_PARKED;
    }
    session_park(c->session, &park_for_mail, request);
    admin_request_post(c->worker->node->control, request);
}
