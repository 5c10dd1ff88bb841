/* The shell of scrub_round.h: performs each step under a claim, logs its mark, and waits for the
 * replicas' reports. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "pause.h"
#include "scrub_private.h"
#include "scrub_read.h"
#include "scrub_repair.h"
#include "site_slots.h"

/* A slot with more work is compared key by key, so that its writers wait for about 1 ms at most. */
#define SLOT_COST_MAX (8 * SCRUB_STEP_COST)
#define TIMEOUT_MIN_S 60
#define REST_MAX_US 60000000
#define PING_HEAD_SIZE 48
#define CLOCK_AHEAD_MAX_MS (INT64_C(1) << 40)

struct runner {
    struct scrub_task task; /* first */
    uint64_t number;
    const char *failure;
    struct {
        unsigned place;
        uint64_t client_id, token;
    } links[SCRUB_REPLICAS_MAX];
    struct scrub_view view; /* of the step */
    uint64_t mark_seq;      /* the log's bundle with the last mark, or a later one */
    uint64_t mark_end;      /* that bundle's end; UINT64_MAX until it is merged */
    uint64_t rest_until_us;
    struct scrub_mark mark;
    struct scrub_local local;
    struct scrub_report report;
    struct scrub_listing listing;
    struct scrub_round round;
    uint8_t *names;         /* the bytes of the last list */
    int64_t hello_ms;       /* our wall clock at the first mark */
    int64_t clock_ahead_ms; /* the most by which a replica's may be ahead */
};

static void fail(struct runner *r, const char *reason)
{
    if (!r->failure)
        r->failure = reason;
    r->task.stopped = true;
}

static bool is_wanted(struct scrub_task *t)
{
    struct runner *r = (struct runner *)t;
    struct node *node = t->worker->node;
    if (atomic_load_explicit(&node->follows, memory_order_relaxed) || repl_is_replica(&node->repl))
        fail(r, "this node has become a replica");
    return !r->failure && scrub_is_current(node, r->number);
}

/* ---- the claim ---- */

/* The log must not grow while writes are paused, for a failover for example. The source of an
 * atomic slot migration would forward a repair, or take it for a write during its pause. */
static bool may_append(const struct runner *r)
{
    const struct worker *w = r->task.worker;
    const struct repl_view *view = repl_view_get(&w->node->repl);
    bool repairs = r->round.step.kind >= SCRUB_STEP_REPAIR_KEYS;
    return pause_now(w) == PAUSE_NONE && (!view || view->failover == REPL_FAILOVER_NONE) &&
           !(repairs &&
             atomic_load_explicit(&w->node->exports, memory_order_relaxed) % SITE_FEED_EXPORT > 0);
}

/* Sets the view to the step's slot, and for a digest to as many more as make one step. */
static void view_choose(struct runner *r)
{
    const struct scrub_step *step = &r->round.step;
    const struct ks *ks = r->task.worker->ks;
    unsigned database = ks_database_of(ks->shared, (uint16_t)step->slot);
    struct ks_database in = ks->databases[database];
    struct scrub_scope scope = {(uint16_t)database, in.mask, (uint16_t)(step->slot & in.mask), 1};
    uint64_t keys = ks_slot_count(ks->shared, (uint16_t)step->slot);
    while (step->kind == SCRUB_STEP_SLOTS && scope.count < step->width &&
           scope.first + scope.count <= scope.mask) {
        keys += ks_slot_count(ks->shared, (uint16_t)(step->slot + scope.count));
        if (keys > SCRUB_STEP_COST)
            break;
        scope.count++;
    }
    r->view = (struct scrub_view){.scope = scope, .in = in, .parts = scope.count};
}

static struct claim *step_claim(const struct runner *r)
{
    const struct scrub_step *step = &r->round.step;
    switch (step->kind) {
    case SCRUB_STEP_SLOTS:
    case SCRUB_STEP_COUNT:
    case SCRUB_STEP_LIST:
        return scrub_slots_claim(&r->view, 0, r->view.parts);
    case SCRUB_STEP_KEYS:
    case SCRUB_STEP_LOOKUP:
    case SCRUB_STEP_REPAIR_KEYS:
        return scrub_keys_claim(&r->view, step->names, step->name_count);
    default:
        return scrub_claim_new(0, 0);
    }
}

/* Returns false if the step must be tried again. Under the claim, the node's role and the numbers
 * of its databases cannot change. */
static bool claim_get(struct runner *r)
{
    struct scrub_task *t = &r->task;
    if (!may_append(r)) /* also while SWAPDB changes the databases */
        return false;
    uint32_t swaps = ks_swaps(t->worker->ks->shared);
    view_choose(r);
    struct claim *claim = step_claim(r);
    if (!claim) {
        fail(r, "out of memory");
        return false;
    }
    scrub_claim_request(t, claim);
    while (!scrub_claim_is_granted(t)) {
        if (!scrub_wait(t) || !may_append(r))
            return false;
    }
    scrub_claim_open(t);
    if (!repl_is_on(t->worker))
        fail(r, "no replica is left to compare");
    return is_wanted(t) && may_append(r) && swaps == ks_swaps(t->worker->ks->shared);
}

/* ---- steps ---- */

static int64_t report_timeout_s(const struct worker *w)
{
    return w->config->repl_timeout_s > TIMEOUT_MIN_S ? w->config->repl_timeout_s : TIMEOUT_MIN_S;
}

/* Sets the fields of the mark that the primary's own answer needs too. */
static void mark_prepare(struct runner *r)
{
    const struct worker *w = r->task.worker;
    struct scrub_mark *m = &r->mark;
    if (r->round.step.kind == SCRUB_STEP_HELLO)
        r->hello_ms = w->now_ms;
    /* No replica's clock passes it before its report is due. */
    m->horizon_ms = w->now_ms + 1000 * report_timeout_s(w) + r->clock_ahead_ms;
    /* A report arrives as a client's command. */
    uint64_t max = UINT32_MAX;
    if (max > (uint64_t)w->config->proto_max_bulk_len)
        max = (uint64_t)w->config->proto_max_bulk_len;
    if (max > (uint64_t)w->config->client_query_buffer_limit_bytes / 2)
        max = (uint64_t)w->config->client_query_buffer_limit_bytes / 2;
    m->list_bytes_max = (uint32_t)(max - SCRUB_OVERHEAD_BYTES);
}

/* Copies a list's names out of the keyspace or a received report. Returns false if out of memory.
 */
static bool names_keep(struct runner *r, struct scrub_report *list)
{
    uint8_t *to = malloc(scrub_names_bytes(list->names, list->name_count) + 1);
    if (!to)
        return false;
    free(r->names);
    r->names = to;
    for (uint32_t i = 0; i < list->name_count; to += list->names[i++].len)
        list->names[i].data = memcpy(to, list->names[i].data, list->names[i].len);
    return true;
}

static void mark_log(struct runner *r, enum scrub_question question)
{
    const struct scrub_step *step = &r->round.step;
    struct repl_log *log = r->task.worker->node->repl_log;
    struct scrub_mark *m = &r->mark;
    m->question = question;
    m->sequence++;
    m->scope = r->view.scope;
    m->cursor = step->cursor;
    m->token_count = 0;
    for (unsigned i = 0; i < r->round.peer_count && question != SCRUB_ASK_HELLO; i++) {
        if (scrub_round_asks(&r->round, i))
            m->tokens[m->token_count++] = r->links[i].token;
    }
    m->name_count = question == SCRUB_ASK_KEYS ? step->name_count : 0;
    for (uint32_t i = 0; i < m->name_count; i++)
        m->names[i] = step->names[i];

    char head[PING_HEAD_SIZE];
    uint8_t *message = malloc(PING_HEAD_SIZE + SCRUB_OVERHEAD_BYTES +
                              scrub_names_bytes(m->names, m->name_count) + 2);
    if (!message) {
        fail(r, "out of memory");
        return;
    }
    uint8_t *body = message + PING_HEAD_SIZE;
    size_t len = scrub_mark_encode(m, body);
    size_t head_len = (size_t)snprintf(head, sizeof(head), "*2\r\n$4\r\nPING\r\n$%zu\r\n", len);
    memcpy(body - head_len, head, head_len);
    memcpy(body + len, "\r\n", 2);
    repl_log_append(log, slice_from(body - head_len, head_len + len + 2), REPL_SAME_DATABASE);
    free(message);
    r->mark_seq = repl_log_taken(log);
    r->mark_end = UINT64_MAX;
}

/* The mark follows the digest, because only then is it known how many slots fit into the step.
 * Returns false if a pause has begun meanwhile. */
static bool slots_step(struct runner *r)
{
    const struct scrub_hasher h = scrub_hasher_of(&r->task, &r->mark);
    struct scrub_sum done = {.cost_max = SLOT_COST_MAX}, sum = done;
    uint16_t count = 0;
    while (count < r->view.parts && done.cost < SCRUB_STEP_COST &&
           scrub_read_sum(&h, &r->view, count, &sum)) {
        done = sum;
        count++;
    }
    r->local.slots = r->view.scope.count = count;
    r->local.report.digest = done.digest;
    r->local.report.keys = done.keys;
    if (r->task.stopped || !may_append(r))
        return false;
    if (count == 0)
        r->local.report.outcome = SCRUB_TOO_LARGE;
    else
        mark_log(r, SCRUB_ASK_SLOTS);
    return !r->task.stopped;
}

static void list_step(struct runner *r)
{
    struct scrub_local *local = &r->local;
    local->report.cursor = r->round.step.cursor;
    scrub_read_list(&r->task, &r->view, &r->mark, &r->listing, &local->report);
    if (!names_keep(r, &local->report))
        local->report.outcome = SCRUB_NO_MEMORY;
    local->omitted = r->listing.omitted;
    memcpy(local->costs, r->listing.costs, sizeof(local->costs));
}

static void names_step(struct runner *r)
{
    const struct scrub_step *step = &r->round.step;
    for (uint32_t i = 0; i < step->name_count && scrub_pace(&r->task, 2); i++) {
        const struct key key = key_in(r->view.in, step->names[i]);
        if (step->kind == SCRUB_STEP_LOOKUP)
            r->local.report.states[i].exists = scrub_claimed_entry(&r->task, &key) != NULL;
        else if (!scrub_repair_key(&r->task, r->view.scope.database, &key))
            r->local.report.outcome = SCRUB_NO_MEMORY;
    }
}

/* Returns false if the step must be tried again. */
static bool step_perform(struct runner *r)
{
    struct scrub_task *t = &r->task;
    struct scrub_report *own = &r->local.report;
    memset(own, 0, offsetof(struct scrub_report, states));
    r->local.database = r->view.scope.database;
    mark_prepare(r);
    switch (r->round.step.kind) {
    case SCRUB_STEP_HELLO:
        mark_log(r, SCRUB_ASK_HELLO);
        break;
    case SCRUB_STEP_FUNCTIONS:
        if (!scrub_read_scripts(t->worker->node, r->mark.seed, own))
            return false;
        mark_log(r, SCRUB_ASK_FUNCTIONS);
        scrub_read_functions(t, &r->mark, own);
        break;
    case SCRUB_STEP_SLOTS:
        return slots_step(r);
    case SCRUB_STEP_KEYS:
        mark_log(r, SCRUB_ASK_KEYS);
        scrub_read_keys(t, &r->view, &r->mark, own);
        break;
    case SCRUB_STEP_COUNT:
        mark_log(r, SCRUB_ASK_COUNT);
        scrub_read_count(t, &r->view, own);
        break;
    case SCRUB_STEP_LIST_REPLICA:
        mark_log(r, SCRUB_ASK_LIST);
        break;
    case SCRUB_STEP_LIST:
        list_step(r);
        break;
    case SCRUB_STEP_REPAIR_FUNCTIONS:
        if ((r->round.step.libraries && !scrub_repair_functions(t)) ||
            (r->round.step.scripts && !scrub_repair_scripts(t)))
            own->outcome = SCRUB_NO_MEMORY;
        break;
    default:
        names_step(r);
        break;
    }
    if (own->outcome == SCRUB_NO_MEMORY && !t->stopped)
        fail(r, "out of memory");
    return !t->stopped;
}

/* ---- reports ---- */

static void rest_extend(struct runner *r, uint32_t rest_us)
{
    uint64_t until_us = r->task.worker->now_us + (rest_us < REST_MAX_US ? rest_us : REST_MAX_US);
    if (until_us > r->rest_until_us)
        r->rest_until_us = until_us;
}

static void hello_note(struct runner *r, unsigned replica, const struct scrub_report *report)
{
    int64_t ahead_ms = (int64_t)(report->digest - (uint64_t)r->hello_ms);
    r->links[replica].token = report->token;
    if (ahead_ms > r->clock_ahead_ms)
        r->clock_ahead_ms = ahead_ms < CLOCK_AHEAD_MAX_MS ? ahead_ms : CLOCK_AHEAD_MAX_MS;
}

static void report_deliver(struct runner *r, unsigned replica, const struct scrub_received *bytes)
{
    struct scrub_report *report = &r->report;
    if (!scrub_report_decode(slice_from(bytes->bytes, bytes->len), report)) {
        scrub_round_skip(&r->round, replica, SCRUB_SKIP_BAD_REPORT);
        return;
    }
    if (report->sequence != r->mark.sequence)
        return; /* of a cancelled round */
    if (r->round.step.kind == SCRUB_STEP_HELLO)
        hello_note(r, replica, report);
    if (report->token != r->links[replica].token)
        return;
    rest_extend(r, report->rest_us);
    if (r->round.step.kind == SCRUB_STEP_LIST_REPLICA && !names_keep(r, report))
        fail(r, "out of memory");
    else
        scrub_round_report(&r->round, replica, report);
}

/* A replica answers the first mark before it acknowledges it, on the same connection. So the
 * acknowledgement is read first: if there is no report after that, none will come. */
static void replica_poll(struct runner *r, unsigned replica, bool late)
{
    struct node *node = r->task.worker->node;
    struct repl_replica *place = &node->repl.replicas[r->links[replica].place];
    bool passed = r->round.step.kind == SCRUB_STEP_HELLO &&
                  atomic_load_explicit(&place->ack_offset, memory_order_acquire) >= r->mark_end;
    struct scrub_received *bytes = scrub_report_take(node, r->number, r->links[replica].place);
    const struct repl_replica_info *card = atomic_load_explicit(&place->card, memory_order_acquire);
    if (!card || card->client_id != r->links[replica].client_id)
        scrub_round_skip(&r->round, replica, SCRUB_SKIP_DISCONNECTED);
    else if (bytes)
        report_deliver(r, replica, bytes);
    else if (passed || late)
        scrub_round_skip(&r->round, replica, passed ? SCRUB_SKIP_UNSUPPORTED : SCRUB_SKIP_TIMEOUT);
    free(bytes);
}

static bool reports_await(struct runner *r)
{
    const struct worker *w = r->task.worker;
    uint64_t until_us = w->now_us + (uint64_t)report_timeout_s(w) * 1000000;
    bool awaits;
    do {
        awaits = false;
        if (r->mark_end == UINT64_MAX)
            r->mark_end = repl_bundle_end(w->node->repl_log, r->mark_seq);
        for (unsigned i = 0; i < r->round.peer_count; i++) {
            if (r->round.peers[i].awaited)
                replica_poll(r, i, w->now_us >= until_us);
            awaits |= r->round.peers[i].awaited;
        }
    } while (awaits && scrub_wait(&r->task));
    return !awaits;
}

/* ---- the round ---- */

static void step_run(struct runner *r)
{
    struct scrub_task *t = &r->task;
    bool done = claim_get(r) && step_perform(r);
    scrub_claim_end(t);
    if (!done) {
        (void)scrub_wait(t);
        return;
    }
    rest_extend(r, scrub_rest_us(t));
    scrub_round_local(&r->round, &r->local);
    if (reports_await(r))
        scrub_round_advance(&r->round);
    scrub_show_progress(t->worker->node, r->number, &r->round);
}

static void round_run(struct scrub_task *t)
{
    struct runner *r = (struct runner *)t;
    while (r->round.step.kind != SCRUB_STEP_DONE && scrub_pace(t, SCRUB_STEP_COST)) {
        if (t->worker->now_us < r->rest_until_us)
            (void)scrub_wait(t);
        else
            step_run(r);
    }
    if (r->round.step.slot < r->round.slots)
        fail(r, t->stopped ? "this node is shutting down" : "no replica is left to compare");
    scrub_end(t->worker, r->number, r->failure);
}

static void on_finding(void *arg, const struct scrub_finding *finding)
{
    struct runner *r = arg;
    scrub_show_finding(r->task.worker->node, r->number, finding);
}

static void runner_free(struct scrub_task *t)
{
    free(((struct runner *)t)->names);
    free(t);
}

bool scrub_runner_start(struct worker *w, uint64_t number, bool repair,
                        const struct scrub_member *members, unsigned count)
{
    struct runner *r = calloc(1, sizeof(*r));
    if (!r)
        return false;
    r->task.worker = w;
    r->task.run = round_run;
    r->task.is_wanted = is_wanted;
    r->task.free = runner_free;
    r->number = number;
    r->mark.seed = rng_next(&w->rng);
    r->mark.sequence = rng_next(&w->rng);
    r->round.slots = ks_slots(w->ks->shared);
    r->round.repair = repair;
    r->round.peer_count = count;
    r->round.found = on_finding;
    r->round.arg = r;
    for (unsigned i = 0; i < count; i++) {
        r->links[i].place = members[i].place;
        r->links[i].client_id = members[i].client_id;
        r->round.peers[i].tally.skip = members[i].skip;
    }
    scrub_round_begin(&r->round);
    if (scrub_task_start(&r->task))
        return true;
    free(r);
    return false;
}
