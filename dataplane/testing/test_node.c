#include "test_node.h"
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include "admin_mail.h"
#include "aof_rewrite.h"
#include "apply_run.h"
#include "blocking.h"
#include "channels.h"
#include "check.h"
#include "clock.h"
#include "command.h"
#include "follower.h"
#include "gate.h"
#include "pipeline.h"
#include "short_command.h"
#include "gate_loop.h"
#include "handler.h"
#include "import.h"
#include "job.h"
#include "object_defrag.h"
#include "object.h"
#include "one_lcore.h"
#include "park.h"
#include "qsbr.h"
#include "repl_feed.h"
#include "rdb_save.h"
#include "script_log.h"
#include "slot_stats.h"
#include "snapshot.h"
#include "replica_link.h"
#include "replica_wait.h"
#include "session_queue.h"
#include "table.h"
#include "turn.h"
#include "upcalls_register.h"
#include "users_change.h"
#include "work.h"
#include "worker_tables.h"

#define ROUNDS_MAX 100000
#define DEFRAG_STEPS 3 /* per loop */

struct test_lcore {
    struct worker worker;
    struct session_queue ready;
    bool cron_goes_on;
    struct ks_defrag defrag; /* ops is NULL unless SLOTWIRE_DEFRAG_FORCE is set */
};

struct test_node {
    struct node node;
    struct keyspace *keyspace;
    struct mailbox control; /* for what users ask of the control thread */
    struct admin_server admin;
    struct test_client *clients;
    char *replies;
    unsigned clients_ever;
    uint32_t job_budget_us;
    struct test_lcore lcores[];
};

static const struct ks_defrag forced_pass = {.ops = &object_defrag_ops, .mover.forced = true};

static void wake(struct session *s)
{
    struct test_lcore *l = container_from(s->worker, struct test_lcore, worker);
    if (s->flags & SESSION_READABLE)
        return;
    s->flags |= SESSION_READABLE;
    session_queue_put(&l->ready, s);
}

static void lcore_start(struct test_node *n, unsigned id)
{
    struct worker *w = &n->lcores[id].worker;
    if (getenv("SLOTWIRE_DEFRAG_FORCE"))
        n->lcores[id].defrag = forced_pass;
    w->id = id;
    w->node = &n->node;
    CHECK(mailbox_init(&w->mailbox));
    w->config = config_get();
    rng_seed(&w->rng, 1 + id);
    w->ks = ks_new(n->keyspace, id, 1 + id);
    w->ks->master = true;
    CHECK(ks_turns_start(w->ks, &w->mailbox));
    if (n->node.lcore_count == 1)
        ks_declare_alone(w->ks);
    n->node.workers[id] = w;
    CHECK(worker_tables_new(w));
}

/* ACL SETUSER and DELUSER, as controlplane/admin/users_serve.c has them. */
static enum admin_outcome serve_admin(struct admin_server *server, struct admin_request *request)
{
    char err[USERS_ERROR_SIZE];
    CHECK(request->kind == ADMIN_USER_SET || request->kind == ADMIN_USERS_DELETE);
    if (request->kind == ADMIN_USERS_DELETE)
        request->text_len = (size_t)asprintf(&request->text, ":%u\r\n",
                                             users_remove(request->words, request->word_count));
    else if (!users_change(request->words[0], request->words + 1, request->word_count - 1, false,
                           err))
        snprintf(request->error, sizeof(request->error), "ERR %.500s", err);
    return ADMIN_DONE;
}

struct test_node *test_node_new(unsigned lcore_count)
{
    size_t size = sizeof(struct test_node) + lcore_count * sizeof(struct test_lcore);
    struct test_node *n =
        aligned_alloc(CACHE_LINE, (size + CACHE_LINE - 1) & ~(size_t)(CACHE_LINE - 1));
    CHECK(n);
    memset(n, 0, size);
    if (getenv("SLOTWIRE_TINY_SLICES")) {
#ifdef SW_TINY_SLICES
        work_tiny_slices = true;
#else
        CHECK(!"SLOTWIRE_TINY_SLICES requires a build without LTO");
#endif
    }
    clock_init();
    commands_init();
    qsbr_register();
    upcalls_register(wake, NULL);
    config_publish(config_new());
    users_publish(users_draft());
    CHECK(mailbox_init(&n->control));
    n->admin.serve = serve_admin;
    n->node.control = &n->control;
    /* A test turns persistence on itself, and then gets its replies without the disk. */
    test_node_config(n, "save", "");
    test_node_config(n, "appendonly", "no");
    test_node_config(n, "appendfsync", "everysec");
    test_node_config(n, "aof-write-before-reply", "no");
    n->keyspace = keyspace_new(object_ops, 16);
    n->node.lcore_count = lcore_count;
    n->job_budget_us = 1000;
    for (unsigned i = 0; i < lcore_count; i++)
        lcore_start(n, i);
    test_node_advance(n, 1700000000000);
    return n;
}

struct worker *test_worker(struct test_node *n, unsigned lcore)
{
    return &n->lcores[lcore].worker;
}

struct node *test_node_shared(struct test_node *n)
{
    return &n->node;
}

void test_node_config(struct test_node *n, const char *name, const char *value)
{
    char err[CONFIG_ERROR_SIZE];
    struct slice word = slice_str(value);
    struct config *config = config_copy(config_get());
    CHECK(config_set(config, slice_str(name), &word, 1, true, err));
    config_publish(config);
    if (strcmp(name, "requirepass") == 0)
        users_set_default_password(config->requirepass);
    for (unsigned i = 0; i < n->node.lcore_count; i++)
        test_worker(n, i)->config = config_get();
}

void test_node_job_budget(struct test_node *n, uint32_t budget_us)
{
    n->job_budget_us = budget_us;
}

void test_node_clock_set(struct test_node *n, int64_t by_ms)
{
    for (unsigned i = 0; i < n->node.lcore_count; i++) {
        struct worker *w = test_worker(n, i);
        w->now_ms += by_ms;
        w->ks->now_ms = w->now_ms;
    }
}

void test_node_advance(struct test_node *n, int64_t ms)
{
    test_node_clock_set(n, ms);
    for (unsigned i = 0; i < n->node.lcore_count; i++)
        test_worker(n, i)->now_us += (uint64_t)ms * 1000;
}

/* Commands that are looked up before the first of them runs, as the lcore's batch does it. */
#define AHEAD 8
struct ahead {
    struct command_hint hints[AHEAD];
    size_t ends[AHEAD]; /* in the bytes */
    struct slice room[AHEAD][64];
    uint32_t count;
    size_t parsed;
    struct resp_command last;
};

static enum resp_result ahead_parse(struct session *s, struct slice in, struct ahead *a)
{
    struct resp_limits limits = session_parse_limits(s);
    enum resp_result r = RESP_NOTHING;
    for (a->count = 0; a->count < AHEAD && a->parsed < in.len;) {
        struct slice rest = slice_from(in.data + a->parsed, in.len - a->parsed);
        struct slice *argv = a->room[a->count];
        uint32_t argc;
        size_t bytes = resp_parser_idle(&s->input->parser)
                           ? short_command_parse(rest, NULL, argv, count_of(a->room[0]), &argc)
                           : 0;
        r = resp_parse(&s->input->parser, rest, &limits, argv, count_of(a->room[0]), &a->last);
        if (r == RESP_INVALID || r == RESP_MORE)
            break;
        a->parsed += a->last.consumed;
        if (r == RESP_NOTHING)
            continue;
        a->hints[a->count] = (struct command_hint){.session = s,
                                                   .argv = a->last.argv,
                                                   .argc = a->last.argc,
                                                   .request_bytes = (uint32_t)bytes};
        a->ends[a->count++] = a->parsed;
        if (resp_parser_lends(&s->input->parser) || !limits.authenticated)
            break;
    }
    return r;
}

static bool may_run(const struct session *s)
{
    return !(s->flags & (SESSION_CLOSING | SESSION_PARKED));
}

/* How many have run: the others come again. */
static uint32_t ahead_run(struct session *s, struct ahead *a)
{
    uint32_t done = 0;
    if (a->count == 0)
        return 0;
    command_prefetch(a->hints, a->count);
    command_burst_begin(s->worker);
    while (done < a->count && may_run(s))
        done += pipeline_run(a->hints[done].session->worker, &a->hints[done], a->count - done);
    command_burst_end(s->worker);
    return done;
}

static void serve(struct session *s)
{
    struct slice in = session_input_begin(s);
    struct ahead a = {.parsed = 0};
    enum resp_result r = RESP_NOTHING;
    bool held = false;
    while (a.parsed < in.len && r != RESP_INVALID && r != RESP_MORE && !held && may_run(s)) {
        size_t before = a.parsed;
        r = ahead_parse(s, in, &a);
        uint32_t done = ahead_run(s, &a);
        held = done < a.count;
        if (held)
            a.parsed = done > 0 ? a.ends[done - 1] : before;
    }
    if (r == RESP_INVALID && !held && !(s->flags & SESSION_CLOSE_AFTER_REPLY))
        session_protocol_error(s, a.last.error);
    session_input_parsed(s, held || r == RESP_INVALID);
    bool goes_on = session_input_done(s, a.parsed);
    session_flush(s);
    if (goes_on && may_run(s) && session_input_pending(s))
        wake(s);
}

static bool lcore_loop(struct test_node *n, struct test_lcore *l)
{
    struct worker *w = &l->worker;
    gate_follow(w);
    bool busy = mailbox_run(&w->mailbox, w, 64) > 0;
    for (uint32_t waiting = session_queue_count(&l->ready); waiting > 0; waiting--) {
        struct session *s = session_queue_take(&l->ready);
        s->flags &= ~(uint32_t)SESSION_READABLE;
        busy = true;
        if (may_run(s))
            serve(s);
        else
            session_read_ahead(s);
    }
    blocking_run(w);
    if (w->follower)
        busy |= follower_run(w);
    busy |= imports_run(w);
    busy |= apply_run(w);
    busy |= jobs_next_us(w) <= w->now_us; /* one that ends may have let others in */
    busy |= jobs_run(w, n->job_budget_us);
    busy |= mailbox_run(&w->mailbox, w, 64) > 0; /* whose claims were let in */
    busy |= ks_evict(w->ks);
    for (unsigned i = 0; l->defrag.ops && i < DEFRAG_STEPS; i++)
        if (!ks_defrag_step(w->ks, &l->defrag))
            l->defrag = forced_pass;
    busy |= script_log_run(w);
    busy |= repl_feed_run(w);
    busy |= snapshot_run(w, 0);
    rdb_save_cron(w);
    aof_cron(w);
    work_follow_busy(w);
    slot_stats_follow(w);
    busy |= replica_links_run(w);
    replica_waits_run(w);
    busy |= gate_run(w);
    /* That a background round begins, in every loop here, is nothing to go on for. */
    if (l->cron_goes_on)
        busy |= l->cron_goes_on = session_cron_go_on(w);
    else
        l->cron_goes_on = session_cron(w, 64);
    busy |= session_reap(w);
    busy |= ks_turns_run(w->ks);
    session_validate(w);
    ks_reclaim(w->ks, true, 1000);
    return busy || session_queue_count(&l->ready) > 0;
}

bool test_lcore_run(struct test_node *n, unsigned lcore)
{
    bool busy = lcore_loop(n, &n->lcores[lcore]);
    qsbr_quiescent();
    if (!busy)
        sched_yield();
    return busy;
}

void test_node_run(struct test_node *n)
{
    unsigned rounds = 0;
    for (bool busy = true; busy;) {
        CHECK(rounds++ < ROUNDS_MAX);
        busy = false;
        for (unsigned i = 0; i < n->node.lcore_count; i++)
            busy |= lcore_loop(n, &n->lcores[i]);
        busy |= mailbox_run(&n->control, &n->admin, 64) > 0;
        qsbr_quiescent();
    }
}

struct test_client *test_connect(struct test_node *n, unsigned lcore)
{
    char peer[64];
    struct test_client *c = calloc(1, sizeof(*c));
    CHECK(c);
    snprintf(peer, sizeof(peer), "10.0.0.1:%u", 1001 + n->clients_ever++);
    c->node = n;
    c->lcore = lcore;
    c->stream = test_stream_new(peer);
    c->next = n->clients;
    n->clients = c;
    session_new(test_worker(n, lcore), &c->stream->stream);
    return c;
}

bool test_is_closed(const struct test_client *c)
{
    return c->stream->closed || c->stream->aborted;
}

bool test_is_waiting(const struct test_client *c)
{
    const struct session *s = c->stream->stream.user;
    return s && session_is_suspended(s);
}

void test_send(struct test_client *c, const void *data, size_t len)
{
    test_stream_push(c->stream, data, len);
    test_node_run(c->node);
}

void test_send_pieces(struct test_client *c, const void *data, size_t len, size_t step)
{
    for (size_t at = 0; at < len; at += step)
        test_send(c, (const uint8_t *)data + at, step < len - at ? step : len - at);
}

const char *test_replies(struct test_client *c, size_t *len)
{
    free(c->node->replies);
    c->node->replies = test_stream_take(c->stream, len);
    return c->node->replies;
}

void test_node_disconnect(struct test_node *n)
{
    for (struct test_client *c = n->clients; c; c = c->next)
        test_stream_reset(c->stream);
    test_node_run(n);
    CHECK(atomic_load(&n->node.client_count) == 0);
    CHECK(channels_count(n->node.channels, CHANNEL_NAME) == 0);
    CHECK(channels_count(n->node.channels, CHANNEL_PATTERN) == 0);
    for (unsigned i = 0; i < n->node.lcore_count; i++)
        CHECK(atomic_load(&test_worker(n, i)->publish_in_flight_bytes) == 0);
    while (n->clients) {
        struct test_client *c = n->clients;
        n->clients = c->next;
        test_stream_free(c->stream);
        free(c);
    }
}

void test_node_free(struct test_node *n)
{
    test_node_disconnect(n);
    for (unsigned i = 0; i < n->node.lcore_count; i++) {
        struct worker *w = test_worker(n, i);
        worker_tables_free(w);
        session_queue_free(&n->lcores[i].ready);
        ks_free(w->ks);
        mailbox_fini(&w->mailbox);
    }
    keyspace_free(n->keyspace);
    qsbr_unregister();
    config_unpublish();
    users_unpublish();
    mailbox_fini(&n->control);
    free(n->replies);
    free(n);
}
