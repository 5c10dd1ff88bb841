/* A replica's part of a scrub (docs/internals/scrub.md). At a mark it claims the keys in question,
 * and the stream continues while a task reads them. Only a write to one of those keys waits. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "follower_private.h"
#include "replicas_worker.h"
#include "reserve.h"
#include "scrub_read.h"

/* The primary has limited the step by its own data. These leave room for other encodings, and for
 * another number of slots in the database. */
#define COST_MAX (32 * SCRUB_STEP_COST)
#define PARTS_MAX 1024

struct answer {
    struct scrub_task task; /* first */
    uint64_t token;
    struct scrub_view view;
    struct scrub_mark mark;
    struct scrub_report report;
    struct scrub_listing listing;
    uint8_t bytes[]; /* of the mark */
};

/* Each link has a new token, so marks that a partial resync repeats are ignored. So are the marks
 * that reach a replica's own replicas. Returns 0 if no stream is being applied. */
static uint64_t token_of(const struct worker *w)
{
    const struct follower *f = w->follower;
    if (!f || f->phase != FOLLOWER_APPLIES || !f->session || !f->tcp)
        return 0;
    return (key_hash(slice_str(w->node->run_id)) + 2 * f->session->id) | 1;
}

static void report_send(struct follower *f, struct scrub_report *report)
{
    size_t names = scrub_names_bytes(report->names, report->name_count);
    uint8_t *bytes = malloc(SCRUB_OVERHEAD_BYTES + names);
    char head[80];
    if (!bytes) {
        report->outcome = SCRUB_NO_MEMORY;
        report->name_count = 0;
        bytes = must_malloc(SCRUB_OVERHEAD_BYTES);
    }
    size_t len = scrub_report_encode(report, bytes);
    int head_len =
        snprintf(head, sizeof(head),
                 "*5\r\n$8\r\nREPLCONF\r\n$3\r\nACK\r\n$1\r\n0\r\n$5\r\nSCRUB\r\n$%zu\r\n", len);
    outbuf_append(&f->tcp->out, head, (size_t)head_len);
    outbuf_append_ref(&f->tcp->out, bytes, len, free, bytes);
    outbuf_append(&f->tcp->out, "\r\n", 2);
    f->tcp->ops->kick(f->tcp);
}

/* ---- the task ---- */

static void slots_read(struct answer *a)
{
    const struct scrub_hasher h = scrub_hasher_of(&a->task, &a->mark);
    struct scrub_sum sum = {.cost_max = COST_MAX};
    for (uint32_t i = 0; i < a->view.parts && a->report.outcome == SCRUB_ANSWERED; i++) {
        if (!scrub_read_sum(&h, &a->view, i, &sum))
            a->report.outcome = SCRUB_TOO_LARGE;
    }
    a->report.digest = sum.digest;
    a->report.keys = sum.keys;
}

static void answer_read(struct answer *a)
{
    scrub_claim_open(&a->task);
    if (a->mark.question == SCRUB_ASK_SLOTS)
        slots_read(a);
    else if (a->mark.question == SCRUB_ASK_COUNT)
        scrub_read_count(&a->task, &a->view, &a->report);
    else if (a->mark.question == SCRUB_ASK_LIST)
        scrub_read_list(&a->task, &a->view, &a->mark, &a->listing, &a->report);
    else if (a->mark.question == SCRUB_ASK_KEYS)
        scrub_read_keys(&a->task, &a->view, &a->mark, &a->report);
    else
        scrub_read_functions(&a->task, &a->mark, &a->report);
}

static void answer_run(struct scrub_task *t)
{
    struct answer *a = (struct answer *)t;
    while (!scrub_claim_is_granted(t) && scrub_wait(t))
        continue;
    if (!t->stopped)
        answer_read(a);
    if (!t->stopped) { /* under the claim, which keeps a list's names valid */
        a->report.rest_us = scrub_rest_us(t);
        report_send(t->worker->follower, &a->report);
    }
    scrub_claim_end(t);
}

/* A later mark means that the primary no longer waits for this answer. */
static bool answer_is_wanted(struct scrub_task *t)
{
    return ((struct answer *)t)->token == token_of(t->worker) &&
           t->worker->replicas->scrub.answer == t;
}

static void answer_free(struct scrub_task *t)
{
    if (t->worker->replicas->scrub.answer == t)
        t->worker->replicas->scrub.answer = NULL;
    free(t);
}

static struct claim *answer_claim(const struct answer *a)
{
    const struct scrub_mark *m = &a->mark;
    if (m->question == SCRUB_ASK_SLOTS || m->question == SCRUB_ASK_COUNT)
        return scrub_slots_claim(&a->view, 0, a->view.parts);
    if (m->question == SCRUB_ASK_LIST)
        return scrub_slots_claim(&a->view, m->cursor.part, m->cursor.part < a->view.parts);
    return scrub_keys_claim(&a->view, m->names, m->name_count);
}

/* Returns SCRUB_ANSWERED if a task will send the report. */
static enum scrub_outcome answer_start(struct worker *w, struct slice bytes,
                                       const struct scrub_mark *mark)
{
    struct scrub_view view = scrub_view_of(w->ks, mark->scope);
    if (view.parts > PARTS_MAX && mark->question != SCRUB_ASK_LIST)
        return SCRUB_TOO_LARGE;
    struct answer *a = malloc(sizeof(*a) + bytes.len);
    if (!a)
        return SCRUB_NO_MEMORY;
    a->task = (struct scrub_task){
        .worker = w, .run = answer_run, .is_wanted = answer_is_wanted, .free = answer_free};
    a->token = token_of(w);
    a->view = view;
    a->report = (struct scrub_report){
        .sequence = mark->sequence, .token = a->token, .cursor = mark->cursor};
    if (mark->question == SCRUB_ASK_FUNCTIONS)
        (void)scrub_read_scripts(w->node, mark->seed, &a->report);
    memcpy(a->bytes, bytes.data, bytes.len);
    (void)scrub_mark_decode(slice_from(a->bytes, bytes.len), &a->mark);
    struct claim *claim = answer_claim(a);
    if (!claim || !scrub_task_start(&a->task)) {
        claim_free(claim);
        free(a);
        return SCRUB_NO_MEMORY;
    }
    scrub_claim_request(&a->task, claim);
    w->replicas->scrub.answer = &a->task;
    return SCRUB_ANSWERED;
}

/* ---- marks ---- */

static bool is_addressed(const struct scrub_mark *mark, uint64_t token)
{
    for (uint32_t i = 0; i < mark->token_count; i++) {
        if (mark->tokens[i] == token)
            return true;
    }
    return mark->question == SCRUB_ASK_HELLO;
}

static void mark_accept(struct follower *f, struct slice bytes, const struct scrub_mark *mark)
{
    struct worker *w = f->worker;
    bool hello = mark->question == SCRUB_ASK_HELLO;
    enum scrub_outcome outcome = SCRUB_WRITABLE;
    w->replicas->scrub.answer = NULL;
    if (w->config->replica_read_only)
        outcome = hello ? SCRUB_ANSWERED : answer_start(w, bytes, mark);
    if (hello || outcome != SCRUB_ANSWERED)
        report_send(f, &(struct scrub_report){.is_version_1 = mark->is_version_1,
                                              .sequence = mark->sequence,
                                              .token = token_of(w),
                                              .outcome = outcome,
                                              .digest = (uint64_t)w->now_ms,
                                              .keys = SCRUB_VERSION});
}

enum inspected follower_scrub_inspect(struct follower *f, const struct command_hint *c)
{
    struct scrub_lcore *s = &f->worker->replicas->scrub;
    struct scrub_mark mark;
    uint64_t token = token_of(f->worker);
    if (f->link->file || token == 0 || f->session->flags & SESSION_MULTI ||
        !scrub_mark_decode(c->argv[1], &mark) || !is_addressed(&mark, token))
        return INSPECTED_DONE;
    /* A mark that had to wait is inspected again. */
    if (mark.question == SCRUB_ASK_HELLO || mark.sequence != s->sequence)
        mark_accept(f, c->argv[1], &mark);
    s->sequence = mark.sequence;
    /* Short writes pass a claim that is still queued, so the stream must wait for the grant. */
    return s->answer && !scrub_claim_is_granted(s->answer) ? INSPECTED_WAIT : INSPECTED_DONE;
}
