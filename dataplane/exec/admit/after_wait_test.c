/* A command is admitted when it runs. Each check of admit_list.h is crossed with each way in which
 * a command can wait: the check begins to fail during the wait, and the command must not run. */
#include "admit_checks.h"
#include "backlog.h"
#include "barrier.h"
#include "claim.h"
#include "cluster_view.h"
#include "import_session.h"
#include "job.h"
#include "one_client.h"
#include "slot_pause.h"
#include "test_log.h"
#include "users_change.h"

constexpr uint16_t SLOT_A = 15495; /* of the hash tag {a} */
constexpr unsigned OTHER_NODE = 2;

static struct test_client *admin, *helper;
static struct test_log *log_reader;
static struct cluster_shared cluster;
static struct cluster_view *view;
static struct worker *worker;

/* Held commands keep the node busy, so it never runs until it is idle. */
static void run_loops(void)
{
    for (unsigned i = 0; i < 200; i++) {
        test_lcore_run(node, 0);
        if (i % 50 == 0)
            test_node_advance(node, 10);
    }
}

static void request(struct test_client *c, const char *text)
{
    test_stream_push(c->stream, text, strlen(text));
    run_loops();
}

static struct key key_named(const char *name)
{
    return key_in(worker->ks->databases[0], slice_str(name));
}

static bool exists(const char *name)
{
    struct key key = key_named(name);
    return ks_get(worker->ks, &key, KS_READ_NO_TOUCH | KS_READ_NO_STATS) != nullptr;
}

/* ---- the ways of waiting ---- */

static struct claim *claims[2];
static struct write_barrier *barrier;
static struct fiber *fibers[JOB_FIBERS_MAX];

static void claim_take(unsigned index, const char *name)
{
    struct key key = key_named(name);
    claims[index] = claim_new(1);
    claim_add_key(claims[index], &key, true);
    assert_true(ks_claim(worker->ks, claims[index], nullptr, nullptr));
}

static void claim_give(unsigned index)
{
    ks_claim_release(worker->ks, claims[index]);
    claim_free(claims[index]);
}

static void key_take(void)
{
    claim_take(0, "{a}k");
}

static void key_give(void)
{
    claim_give(0);
}

static void on_held(void *arg, uint64_t log_end)
{
}

static void barrier_take(void)
{
    barrier = write_barrier_begin(worker, on_held, nullptr);
    run_loops();
}

static void barrier_give(void)
{
    write_barrier_end(barrier);
}

static void fibers_take(void)
{
    bool none_out;
    for (unsigned i = 0; i < JOB_FIBERS_MAX; i++)
        assert_non_null(fibers[i] = job_fiber_take(worker, &none_out));
}

static void fibers_give(void)
{
    for (unsigned i = 0; i < JOB_FIBERS_MAX; i++)
        job_fiber_give(worker, fibers[i]);
}

/* The script writes its key, after it has read the one that ARGV names. */
#define SCRIPT "EVAL \"#!lua\\nredis.call('GET', ARGV[1]) return redis.call('INCR', KEYS[1])\" 1 "

/* The script starts under a claim on its key, and restarts when it reaches the other key. */
static void script_keys_take(void)
{
    request(helper, SCRIPT "{a}x {a}x\r\n");
    assert_string_equal(test_replies(helper, nullptr), ":1\r\n");
    claim_take(0, "{a}k");
    claim_take(1, "{a}undeclared");
}

static void script_keys_give(void)
{
    claim_give(1);
}

static void growth_queue_take(void)
{
    test_node_config(node, "maxmemory", "1gb");
    test_node_config(node, "enable-debug-command", "yes");
    request(helper, "MULTI\r\nSET {a}x 1\r\nDEBUG SLEEP 5\r\nEXEC\r\n");
}

static void growth_queue_give(void)
{
    test_node_advance(node, 5000);
}

/* The command gets its claim during a pause, and gives it up again. */
static void claim_then_pause(void)
{
    atomic_fetch_or(&worker->node->holds, HOLD_RELOAD);
    key_give();
}

static void pause_give(void)
{
    atomic_fetch_and(&worker->node->holds, (uint8_t)~HOLD_RELOAD);
}

#define TIMES_10(text) text text text text text text text text text text
#define LONG_WRITE "RPUSH {a}k" TIMES_10(TIMES_10(" e e")) "\r\n"

static const struct way {
    const char *name;
    void (*take)(void);
    const char *request;
    void (*then)(void); /* after the request; may be null */
    void (*give)(void);
    const char *reply; /* if the command runs */
} ways[] = {
    {"a short write that meets a claim", key_take, "SET {a}k 1\r\n", nullptr, key_give, OK},
    {"a write barrier", barrier_take, "SET {a}k 1\r\n", nullptr, barrier_give, OK},
    {"a long write's claim", key_take, LONG_WRITE, nullptr, key_give, ":200\r\n"},
    {"a fiber", fibers_take, LONG_WRITE, nullptr, fibers_give, ":200\r\n"},
    {"the growth queue", growth_queue_take, LONG_WRITE, nullptr, growth_queue_give, ":200\r\n"},
    {"a transaction's claim", key_take, "MULTI\r\nINCR {a}k\r\nEXEC\r\n", nullptr, key_give,
     "*1\r\n:1\r\n"},
    {"a script's claim", key_take, SCRIPT "{a}k {a}k\r\n", nullptr, key_give, ":1\r\n"},
    {"a script's restart", script_keys_take, SCRIPT "{a}k {a}undeclared\r\n", key_give,
     script_keys_give, ":1\r\n"},
    {"a claim and then a pause", key_take, "SET {a}k 1\r\n", claim_then_pause, pause_give, OK},
    {"MIGRATE's claim", key_take, "MIGRATE 10.0.0.2 6379 {a}k 0 1000\r\n", nullptr, key_give,
     "+NOKEY\r\n"},
    {"MIGRATE's claim and then a pause", key_take, "MIGRATE 10.0.0.2 6379 {a}k 0 1000\r\n",
     claim_then_pause, pause_give, "+NOKEY\r\n"},
};

/* ---- the checks: each function makes its check fail, or pass again ---- */

static void user_denied(bool on)
{
    char error[USERS_ERROR_SIZE];
    struct slice rule = slice_str(on ? "-@all" : "+@all");
    assert_true(users_change(slice_str("victim"), &rule, 1, false, error));
}

static void slot_moved(bool on)
{
    view->slots[SLOT_A] = on ? OTHER_NODE : CLUSTER_VIEW_SELF;
}

static void slot_held(bool on)
{
    view->slots[SLOT_A] = CLUSTER_VIEW_SELF | (on ? CLUSTER_VIEW_HELD : 0);
}

static void lease_ended(bool on)
{
    atomic_store(&cluster.lease_until_us, on ? 0 : UINT64_MAX);
}

static void out_of_sync(bool on)
{
    view->sync.refusal = on ? SYNC_REFUSAL_FEW_REPLICAS : SYNC_REFUSAL_NONE;
}

static void over_maxmemory(bool on)
{
    test_node_config(node, "maxmemory", on ? "2" : "0");
}

static void limit_set(enum write_limits limit, bool on)
{
    worker->write_limits =
        (uint8_t)(on ? worker->write_limits | limit : worker->write_limits & ~limit);
}

static void no_memory(bool on)
{
    limit_set(WRITES_NO_MEMORY, on);
}

static void snapshot_behind(bool on)
{
    limit_set(WRITES_HELD, on);
}

static void slot_state_set(enum slot_pause state)
{
    uint64_t slots[SLOTS / 64] = {[SLOT_A / 64] = UINT64_C(1) << SLOT_A % 64};
    slot_pause_order(worker->node, slots, state);
}

static void slot_paused(bool on)
{
    slot_state_set(on ? SLOTS_PAUSED : SLOTS_OPEN);
}

static void few_replicas(bool on)
{
    test_node_config(node, "min-replicas-to-write", on ? "1" : "0");
}

static void demoted(bool on)
{
    atomic_store(&worker->node->follows, on);
}

static void messages_behind(bool on)
{
    atomic_store(&worker->publish_in_flight_bytes, on ? 2 * PUBLISH_IN_FLIGHT_MAX : 0);
    worker->backlog = (struct backlog){.full = on, .excess_bytes = 2 * BACKLOG_EXCESS_MAX};
}

static void events_behind(bool on)
{
    test_node_config(node, "notify-keyspace-events", "KA");
    messages_behind(on);
}

static void monitor_behind(bool on)
{
    atomic_store(&worker->node->monitor_lcores, on);
    messages_behind(on);
}

static void loading(bool on)
{
    load_state_set(&worker->node->load, on ? LOAD_ALL : LOAD_NONE);
}

static void paused(bool on)
{
    atomic_store(&worker->node->pause_until_us, on ? UINT64_MAX : 0);
}

/* The test's loop would clear the flag, because the log is not really behind. */
static bool log_is_behind;
bool __real_repl_feed_holds(struct worker *w);
bool __wrap_repl_feed_holds(struct worker *w);
bool __wrap_repl_feed_holds(struct worker *w)
{
    return __real_repl_feed_holds(w) || log_is_behind;
}

static void log_behind(bool on)
{
    log_is_behind = on;
}

constexpr unsigned CHECK_USER = ADMIT_CHECK_COUNT;

static const struct check {
    const char *name;
    unsigned check; /* enum admit_check, or CHECK_USER */
    void (*set)(bool on);
    const char *error; /* nullptr: the command waits until the check passes again */
} checks[] = {
    {"the user", CHECK_USER, user_denied, "NOPERM"},
    {"a moved slot", ADMIT_CHECK_CLUSTER, slot_moved, "MOVED 15495 10.0.0.2:6379"},
    {"a slot that changes hands", ADMIT_CHECK_CLUSTER, slot_held, nullptr},
    {"the lease", ADMIT_CHECK_CLUSTER, lease_ended, "CLUSTERDOWN"},
    {"the in-sync set", ADMIT_CHECK_CLUSTER, out_of_sync, "NOSYNCREPLICAS"},
    {"maxmemory", ADMIT_CHECK_MEMORY, over_maxmemory, "OOM"},
    {"the kernel's memory", ADMIT_CHECK_MEMORY, no_memory, "OOM"},
    {"a snapshot's backpressure", ADMIT_CHECK_MEMORY, snapshot_behind, nullptr},
    {"a migration's pause", ADMIT_CHECK_MEMORY, slot_paused, nullptr},
    {"the log's backpressure", ADMIT_CHECK_LOG, log_behind, nullptr},
    {"min-replicas-to-write", ADMIT_CHECK_REPLICAS, few_replicas, "NOREPLICAS"},
    {"a demotion", ADMIT_CHECK_IS_REPLICA, demoted, "READONLY"},
    {"the backpressure of events", ADMIT_CHECK_EVENTS, events_behind, nullptr},
    {"the backpressure of MONITOR", ADMIT_CHECK_MONITOR, monitor_behind, nullptr},
    {"loading", ADMIT_CHECK_LOADING, loading, "LOADING"},
    {"a pause", ADMIT_CHECK_PAUSE, paused, nullptr},
};

/* ---- the crossing ---- */

static void node_start(bool in_cluster)
{
    char *text;
    setup(nullptr);
    worker = test_worker(node, 0);
    log_reader = test_log_new(node);
    admin = test_connect(node, 0);
    helper = test_connect(node, 0);
    TEST_SAYS(admin, "ACL SETUSER victim on nopass ~* +@all\r\nSET {a}data 1\r\n", OK OK);
    SAYS("AUTH victim any", OK);
    view = cluster_view_alloc(OTHER_NODE + 1, 0, 0, &text);
    view->ok = view->primary = true;
    view->self_primary = view->slots[SLOT_A] = CLUSTER_VIEW_SELF;
    view->nodes[OTHER_NODE].redirect = slice_str("10.0.0.2:6379");
    cluster = (struct cluster_shared){.view = view, .lease_until_us = UINT64_MAX};
    worker->node->cluster = in_cluster ? &cluster : nullptr;
}

static void node_stop(void)
{
    test_node_disconnect(node);
    ks_claims_validate(worker->ks->shared);
    test_log_free(log_reader);
    teardown(nullptr);
    free(view);
}

static bool only_deletes(const struct way *way)
{
    return strncmp(way->request, "MIGRATE", 7) == 0;
}

static bool limits_growth(const struct check *c)
{
    return c->error && strcmp(c->error, "OOM") == 0;
}

#define EXPECT(condition, what)                                            \
    do {                                                                   \
        if (!(condition))                                                  \
            fail_msg("%s, %s: %s: '%s'", way->name, c->name, what, reply); \
    } while (0)

static void cross(const struct way *way, const struct check *c)
{
    node_start(c->check == ADMIT_CHECK_CLUSTER);
    way->take();
    request(client, way->request);
    if (way->then)
        way->then();
    run_loops();
    const char *reply = test_replies(client, nullptr);
    EXPECT(test_is_waiting(client), "the command does not wait");

    c->set(true);
    way->give();
    run_loops();
    reply = test_replies(client, nullptr);
    EXPECT(!exists("{a}k"), "the command has written");
    if (c->error) {
        EXPECT(reply[0] == '-' && strstr(reply, c->error), "wrong reply");
    } else {
        EXPECT(reply[0] == '\0', "the command has not waited");
        claim_take(0, "{a}k"); /* so it has given up its own claim */
        claim_give(0);
    }

    c->set(false);
    run_loops();
    reply = test_replies(client, nullptr);
    EXPECT(strcmp(reply, c->error ? "" : way->reply) == 0, "wrong reply when the check passes");
    EXPECT(exists("{a}k") == (!c->error && !only_deletes(way)), "wrong data");
    node_stop();
}

static void every_check_applies_after_every_wait(void **state)
{
    unsigned covered = 0;
    for (const struct check *c = checks; c < checks + count_of(checks); c++) {
        covered |= 1u << c->check;
        for (const struct way *way = ways; way < ways + count_of(ways); way++) {
            if (!limits_growth(c) || !only_deletes(way))
                cross(way, c);
        }
    }
    assert_int_equal(covered, (2u << CHECK_USER) - 1);
}

/* ---- reads ---- */

static void a_read_behind_a_resync_is_refused(void **state)
{
    static const char *const reads[] = {"HGET {a}hash f\r\n", "SUNION {a}x {a}y\r\n",
                                        "MULTI\r\nGET {a}data\r\nEXEC\r\n"};
    for (size_t i = 0; i < count_of(reads); i++) {
        node_start(false);
        claims[0] = claim_new(1);
        claim_add_all(claims[0], true);
        assert_true(ks_claim(worker->ks, claims[0], nullptr, nullptr));
        request(client, reads[i]);
        assert_true(test_is_waiting(client));
        test_replies(client, nullptr);
        loading(true);
        claim_give(0);
        run_loops();
        assert_non_null(strstr(test_replies(client, nullptr), "LOADING"));
        loading(false);
        node_stop();
    }
}

static void a_walk_that_a_resync_interrupts_is_refused(void **state)
{
    static const char *const walks[] = {"KEYS *\r\n", "SCAN 0 COUNT 100000\r\n"};
    for (size_t i = 0; i < count_of(walks); i++) {
        node_start(false);
        test_node_config(node, "enable-debug-command", "yes");
        TEST_SAYS(admin, "DEBUG POPULATE 20000\r\n", OK);
        test_node_job_budget(node, 0);
        test_stream_push(client->stream, walks[i], strlen(walks[i]));
        for (unsigned loops = 0; loops < 3; loops++)
            test_lcore_run(node, 0);
        assert_true(test_is_waiting(client));
        loading(true);
        test_lcore_run(node, 0);
        loading(false);
        test_node_run(node);
        assert_memory_equal(test_replies(client, nullptr), "-LOADING", 8);
        node_stop();
    }
}

/* ---- maxmemory ---- */

constexpr unsigned WRITERS = 100;
constexpr unsigned MEMBERS = 3000;

/* All writers are admitted before the first has added anything. */
static void long_writes_overshoot_by_one(const char *policy, const char *before, const char *after)
{
    char text[256];
    struct test_client *writers[WRITERS];
    node_start(false);
    size_t empty_bytes = ks_used_bytes(worker->ks->shared);
    for (unsigned i = 0; i < MEMBERS; i++) {
        snprintf(text, sizeof(text), "ZADD source %u member:%u\r\n", i, i);
        test_send(admin, text, strlen(text));
    }
    size_t result_bytes = ks_used_bytes(worker->ks->shared) - empty_bytes;
    size_t limit_bytes = empty_bytes + 5 * result_bytes, peak_bytes = 0;
    snprintf(text, sizeof(text), "%zu", limit_bytes);
    test_node_config(node, "maxmemory", text);
    test_node_config(node, "maxmemory-policy", policy);
    test_node_job_budget(node, 0);
    for (unsigned i = 0; i < WRITERS; i++) {
        writers[i] = test_connect(node, 0);
        snprintf(text, sizeof(text), "%s result:%u %s\r\n", before, i, after);
        test_stream_push(writers[i]->stream, text, strlen(text));
    }
    for (unsigned answered = 0, loops = 0; answered < WRITERS; loops++) {
        assert_true(loops < 10'000'000);
        test_lcore_run(node, 0);
        size_t used_bytes = ks_used_bytes(worker->ks->shared);
        peak_bytes = used_bytes > peak_bytes ? used_bytes : peak_bytes;
        answered += test_replies(writers[answered], nullptr)[0] != '\0';
    }
    assert_in_range(peak_bytes, limit_bytes - result_bytes, limit_bytes + 2 * result_bytes);
    node_stop();
}

static void concurrent_long_writes_keep_to_maxmemory(void **state)
{
    const char *script = "EVAL \"for i = 1, 3000 do redis.call('ZADD', KEYS[1], i, 'member:' .. i) "
                         "end\" 1";
    long_writes_overshoot_by_one("noeviction", "ZUNIONSTORE", "1 source");
    long_writes_overshoot_by_one("noeviction", "COPY source", "");
    long_writes_overshoot_by_one("noeviction", script, "");
    long_writes_overshoot_by_one("allkeys-lru", script, "");
}

/* Returns a command of 4 MB. */
static const char *large_write(void)
{
    constexpr int ELEMENTS = 400;
    constexpr int ELEMENT_BYTES = 10'000;
    static char text[ELEMENTS * (ELEMENT_BYTES + 16)];
    char *end = text + sprintf(text, "*%d\r\n$5\r\nRPUSH\r\n$4\r\n{a}k\r\n", 2 + ELEMENTS);
    for (int i = 0; i < ELEMENTS; i++)
        end += sprintf(end, "$%d\r\n%*s\r\n", ELEMENT_BYTES, ELEMENT_BYTES, "");
    return text;
}

/* It needs more eviction than one admission does. */
static void a_large_write_runs_long_before_eviction_ends(void **state)
{
    node_start(false);
    test_node_config(node, "enable-debug-command", "yes");
    TEST_SAYS(admin, "DEBUG POPULATE 100000 key 400\r\n", OK);
    size_t full_bytes = ks_used_bytes(worker->ks->shared);
    test_node_config(node, "maxmemory-policy", "allkeys-lru");
    test_node_job_budget(node, 0);
    test_node_config(node, "maxmemory", "10mb");
    const char *text = large_write();
    test_stream_push(client->stream, text, strlen(text));
    for (unsigned loops = 0; test_replies(client, nullptr)[0] == '\0'; loops++) {
        assert_true(loops < 10'000'000);
        test_lcore_run(node, 0);
    }
    assert_in_range(ks_used_bytes(worker->ks->shared), full_bytes / 2, full_bytes);
    node_stop();
}

/* ---- a standby's feed ---- */

/* The feed applies the transaction again later, without the slots that have left. */
static void a_feed_gets_back_a_transaction_for_a_sealed_slot(void **state)
{
    node_start(false);
    struct session *s = client->stream->stream.user;
    key_take();
    request(client, "MULTI\r\nINCR {b}k\r\nINCR {a}k\r\nEXEC\r\n");
    test_replies(client, nullptr);
    s->flags |= SESSION_IMPORT;
    slot_state_set(SLOTS_SEALED);
    key_give();
    run_loops();
    assert_false(exists("{a}k") || exists("{b}k"));
    assert_false(s->flags & SESSION_PARKED || s->reply.failed);

    s->flags &= ~SESSION_IMPORT;
    slot_state_set(SLOTS_OPEN);
    SAYS("EXEC", "*2\r\n:1\r\n:1\r\n");
    node_stop();
}

/* ---- CLIENT PAUSE ---- */

static void pause_follows_a_queued_write(const char *pause, const char *reply)
{
    node_start(false);
    test_node_config(node, "enable-debug-command", "yes");
    request(helper, "MULTI\r\nDEBUG SLEEP 5\r\nSET {a}k 1\r\nEXEC\r\n");
    request(client, "SET {a}k 2\r\n");
    request(admin, pause);
    test_replies(helper, nullptr);
    assert_true(test_is_waiting(admin));
    test_replies(admin, nullptr);

    test_node_advance(node, 5000); /* longer than the pause */
    run_loops();
    assert_string_equal(test_replies(helper, nullptr), "*2\r\n" OK OK);
    assert_string_equal(test_replies(admin, nullptr), reply);
    test_replies(client, nullptr);
    request(helper, "SET {a}later 1\r\n");
    assert_false(exists("{a}later"));

    test_node_advance(node, 1000);
    run_loops();
    assert_true(exists("{a}later"));
    assert_false(pause_may_be(worker->node)); /* so the fast paths apply again */
    node_stop();
}

static void the_reply_to_a_pause_follows_earlier_writes(void **state)
{
    pause_follows_a_queued_write("CLIENT PAUSE 1000 WRITE\r\n", OK);
    pause_follows_a_queued_write("MULTI\r\nCLIENT PAUSE 1000 WRITE\r\nEXEC\r\n", "*1\r\n" OK);
}

static void a_transaction_can_end_its_own_pause(void **state)
{
    node_start(false);
    TEST_SEND(admin, "MULTI\r\nCLIENT PAUSE 1000 WRITE\r\nCLIENT UNPAUSE\r\nEXEC\r\n");
    SAYS("SET k 1", OK);
    node_stop();
}

static void unpause_cancels_a_pause_that_waits(void **state)
{
    node_start(false);
    key_take();
    request(admin, "CLIENT PAUSE 60000 WRITE\r\n");
    assert_true(test_is_waiting(admin));
    SAYS("CLIENT UNPAUSE", OK);
    key_give();
    run_loops();
    SAYS("SET k 1", OK);
    node_stop();
}

/* ---- busy scripts ---- */

#define LOOP "EVAL \"while ARGV[1] do end\" 1 {a}runaway"

constexpr unsigned BUSY_REPLY_THRESHOLD_MS = 5000; /* the default */

/* After one complete run, the script claims only its key. */
static void runaway_start(void)
{
    request(helper, LOOP "\r\n");
    test_node_job_budget(node, 0);
    request(helper, LOOP " forever\r\n");
}

static void expect_busy_then_kill(struct test_client *waiting)
{
    assert_true(test_is_waiting(waiting));
    test_node_advance(node, BUSY_REPLY_THRESHOLD_MS);
    run_loops();
    assert_non_null(strstr(test_replies(waiting, nullptr), "-BUSY"));
    request(waiting, "SCRIPT KILL\r\n");
    assert_string_equal(test_replies(waiting, nullptr), OK);
    assert_false(test_is_waiting(helper));
}

static void a_pause_behind_a_busy_script_is_refused(void **state)
{
    node_start(false);
    runaway_start();
    request(admin, "CLIENT PAUSE 60000 ALL\r\n");
    expect_busy_then_kill(admin);
    SAYS("SET k 1", OK);
    node_stop();
}

static void a_restart_behind_a_busy_script_is_refused(void **state)
{
    node_start(false);
    request(helper, SCRIPT "{a}x {a}x\r\n"); /* so that it starts under a claim on its key */
    runaway_start();
    key_take();
    request(client, SCRIPT "{a}k {a}runaway\r\n");
    key_give();
    run_loops();
    expect_busy_then_kill(client);
    assert_false(exists("{a}k"));
    node_stop();
}

/* ---- clients that leave or are evicted ---- */

static void request_postponed(const char *text)
{
    key_take();
    request(client, text);
    claim_then_pause();
    run_loops();
}

/* As in a real transport, the end of the connection follows all of its input. */
static void pop_takes_nothing(const char *trailing_input)
{
    struct stream *stream = &client->stream->stream;
    TEST_SAYS(admin, "RPUSH {a}k element\r\n", ":1\r\n");
    request_postponed("BLPOP {a}k 0\r\n");
    if (trailing_input)
        request(client, trailing_input);
    if (stream->ops->peek(stream).len == 0)
        test_stream_eof(client->stream);
    pause_give();
    run_loops();
    TEST_SAYS(admin, "LLEN {a}k\r\n", ":1\r\n");
    assert_true(test_is_closed(client));
}

static void a_postponed_pop_takes_nothing_for_a_client_that_has_left(void **state)
{
    static const char *const trailing_inputs[] = {nullptr, "PING\r\n"};
    for (size_t i = 0; i < count_of(trailing_inputs); i++) {
        node_start(false);
        pop_takes_nothing(trailing_inputs[i]);
        node_stop();
    }
}

static void a_postponed_pop_precedes_the_input_that_was_read_ahead(void **state)
{
    node_start(false);
    TEST_SAYS(admin, "RPUSH {a}k e\r\n", ":1\r\n");
    request_postponed("BLPOP {a}k 0\r\n");
    request(client, "LLEN {a}k\r\n");
    pause_give();
    run_loops();
    assert_string_equal(test_replies(client, nullptr), "*2\r\n$4\r\n{a}k\r\n" ONE("e") ":0\r\n");
    node_stop();
}

static void a_postponed_read_is_answered_after_a_half_close(void **state)
{
    node_start(false);
    TEST_SEND(admin, "XADD {a}k 1-1 f v\r\n");
    key_take();
    request(client, "XREAD STREAMS {a}k 0\r\n");
    test_stream_eof(client->stream);
    paused(true);
    atomic_store(&worker->node->pause_all, true);
    key_give();
    run_loops();
    paused(false);
    run_loops();
    assert_non_null(strstr(test_replies(client, nullptr), "1-1"));
    node_stop();
}

static void the_arguments_of_a_waiting_command_count_for_its_client(void **state)
{
    const char *text = large_write();
    for (unsigned is_postponed = 0; is_postponed < 2; is_postponed++) {
        node_start(false);
        if (is_postponed) {
            request_postponed(text);
        } else { /* in the growth queue */
            test_node_config(node, "maxmemory", "1gb");
            runaway_start();
            request(client, text);
        }
        assert_true(test_is_waiting(client));
        test_node_config(node, "maxmemory-clients", "2mb");
        test_node_advance(node, 1000);
        run_loops();
        assert_true(test_is_closed(client));
        pause_give();
        request(admin, "SCRIPT KILL\r\n");
        assert_false(exists("{a}k"));
        node_stop();
    }
}

/* ---- blocked clients ---- */

static void a_blocked_client_claims_nothing_during_a_pause(void **state)
{
    node_start(false);
    TEST_SEND(admin,
              "XADD s 1-1 f v\r\nXGROUP CREATE s g 0\r\nXREADGROUP GROUP g c STREAMS s >\r\n");
    SAYS("XREADGROUP GROUP g d BLOCK 0 CLAIM 1000 STREAMS s >", "");
    TEST_SEND(admin, "CLIENT PAUSE 5000 WRITE\r\n");
    test_node_advance(node, 2000);
    run_loops();
    assert_string_equal(test_replies(client, nullptr), "");
    test_node_advance(node, 4000);
    run_loops();
    assert_non_null(strstr(test_replies(client, nullptr), "1-1"));
    node_stop();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_check_applies_after_every_wait),
        cmocka_unit_test(a_read_behind_a_resync_is_refused),
        cmocka_unit_test(a_walk_that_a_resync_interrupts_is_refused),
        cmocka_unit_test(concurrent_long_writes_keep_to_maxmemory),
        cmocka_unit_test(a_large_write_runs_long_before_eviction_ends),
        cmocka_unit_test(a_feed_gets_back_a_transaction_for_a_sealed_slot),
        cmocka_unit_test(the_reply_to_a_pause_follows_earlier_writes),
        cmocka_unit_test(a_transaction_can_end_its_own_pause),
        cmocka_unit_test(unpause_cancels_a_pause_that_waits),
        cmocka_unit_test(a_pause_behind_a_busy_script_is_refused),
        cmocka_unit_test(a_restart_behind_a_busy_script_is_refused),
        cmocka_unit_test(a_postponed_pop_takes_nothing_for_a_client_that_has_left),
        cmocka_unit_test(a_postponed_pop_precedes_the_input_that_was_read_ahead),
        cmocka_unit_test(a_postponed_read_is_answered_after_a_half_close),
        cmocka_unit_test(the_arguments_of_a_waiting_command_count_for_its_client),
        cmocka_unit_test(a_blocked_client_claims_nothing_during_a_pause),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
