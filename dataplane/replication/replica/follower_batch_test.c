/* Parallel apply on four lcores, which one thread runs in turn. A claim on a key stops a batch
 * half-way, so that a test can act in the middle of it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include "apply_batch.h"
#include "apply_run.h"
#include "barrier.h"
#include "claim.h"
#include "follower_batch.h"
#include "metrics.h"
#include "testing/test_primary.h"

#define LCORES 4
#define BACKLOG 1200 /* SETs: enough for a batch, and few enough for a single one */

static struct test_primary primary, *const p = &primary;
static struct test_client *client;
static struct claim *obstacle;
static uint64_t batches_before, commands_before;

static uint64_t batches(void)
{
    return metric_sum(METRIC_apply_batches) - batches_before;
}

static uint64_t batch_commands(void)
{
    return metric_sum(METRIC_apply_batch_commands) - commands_before;
}

static void begin(unsigned lcores)
{
    primary_init(p, lcores);
    client = test_connect(p->node, 0);
    batches_before = metric_sum(METRIC_apply_batches);
    commands_before = metric_sum(METRIC_apply_batch_commands);
}

static int setup(void **state)
{
    begin(LCORES);
    return 0;
}

static int teardown(void **state)
{
    primary_fini(p);
    return 0;
}

static void run(void)
{
    if (p->tcp)
        primary_send(p, SIZE_MAX);
    test_node_run(p->node);
    primary_poll(p);
}

/* For a node that does not become idle, because a client is held back. */
static void run_briefly(void)
{
    for (unsigned i = 0; i < 200 * LCORES; i++)
        test_lcore_run(p->node, i % LCORES);
    primary_poll(p);
}

static void backlog_say(void)
{
    for (unsigned i = 0; i < BACKLOG; i++)
        primary_say(p, "SET key:%u %u", i, i);
}

/* Starts a batch that stops at its first command, a write to {a}. */
static void batch_stall(const char *last_command)
{
    const struct key key = key_of(slice_str("{a}"));
    obstacle = claim_new(1);
    claim_add_key(obstacle, &key, false);
    assert_true(ks_claim(p->worker->ks, obstacle, NULL, NULL));
    primary_say(p, "INCR {a}");
    primary_say(p, "SET {a}later 1");
    primary_say(p, "SET b 1");
    backlog_say();
    primary_say(p, "%s", last_command);
    run();
    assert_int_equal(batches(), 1);
    assert_int_equal(apply_pending(p->worker), UINT64_C(1) << apply_partition(key.slot));
    assert_int_equal(primary_applied(p), 0);
}

static void batch_resume(void)
{
    ks_claim_release(p->worker->ks, obstacle);
    claim_free(obstacle);
    run();
}

/* ---- results ---- */

static void random_say(struct rng *rng, bool in_transaction)
{
    unsigned a = (unsigned)(rng_next(rng) % 300), b = (unsigned)(rng_next(rng) % 300);
    unsigned kind = (unsigned)(rng_next(rng) % (in_transaction ? 12 : 13));
    if (kind < 3)
        primary_say(p, "SET s%u %u", a, b);
    else if (kind == 3)
        primary_say(p, "SET s%u %u PXAT 1%03u000000000000", a, b, b);
    else if (kind == 4)
        primary_say(p, "APPEND s%u %u", a, b);
    else if (kind == 5)
        primary_say(p, "MSET s%u 1 s%u 2 s%u 3", a, b, a);
    else if (kind == 6)
        primary_say(p, "%s s%u l%u", a % 2 ? "DEL" : "UNLINK", a, b);
    else if (kind == 7)
        primary_say(p, "RPUSH l%u %u", a, b);
    else if (kind == 8)
        primary_say(p, "LMOVE l%u {l%u}done LEFT RIGHT", a, a);
    else if (kind == 9)
        primary_say(p, "SET s%u %0*u", a, b < 20 ? 2000 : 200, b);
    else if (kind == 10 && a < 30)
        primary_say(p, "SELECT %u", b % 3);
    else if (kind == 10)
        primary_say(p, "MOVE s%u 7", a);
    else if (kind == 11)
        primary_say(p, "%s", a % 2 ? "PING" : "PUBLISH channel message");
    if (kind < 12)
        return;
    primary_say(p, "MULTI");
    for (unsigned i = 0; i < a % 5; i++)
        random_say(rng, true);
    primary_say(p, "EXEC");
}

/* Returns the digest after a random stream. The caller frees it. */
static char *random_stream_apply(void)
{
    static const char *const alone[] = {"LMOVE l1 l2 LEFT RIGHT", "SWAPDB 0 1", "FLUSHDB",
                                        "EVAL redis.call('incr','n') 0", "MSETNX x 1 y 2"};
    struct rng rng;
    rng_seed(&rng, 1);
    test_node_config(p->node, "enable-debug-command", "yes");
    for (unsigned i = 0; i < 15000; i++) {
        random_say(&rng, false);
        if (i % 2000 == 1999)
            primary_say(p, "%s", alone[i / 2000 % count_of(alone)]);
    }
    run();
    assert_false(p->gone);
    assert_int_equal(primary_applied(p), p->len);
    TEST_SEND(client, "DEBUG DIGEST\r\n");
    const char *digest = test_replies(client, NULL);
    assert_int_equal(strlen(digest), 43);
    return strdup(digest);
}

static void test_result_is_that_of_one_lcore(void **state)
{
    char *parallel = random_stream_apply();
    assert_in_range(batch_commands(), 14000, 30000); /* transactions and PINGs end no batch */
    primary_fini(p);
    begin(1);
    char *serial = random_stream_apply();
    assert_int_equal(batches(), 0);
    assert_string_equal(parallel, serial);
    free(parallel);
    free(serial);
}

/* Runs of similar SETs are framed by a fast path. Each SET must follow an APPEND to its key, which
 * is not. */
static void test_runs_of_sets_keep_the_order_of_each_key(void **state)
{
    static const char *const prefixes[] = {"k", "a:short:", "{t}tag:", "a:key:of:medium:length:"};
    for (unsigned pass = 0; pass < 2; pass++) {
        for (unsigned i = 0; i < BACKLOG; i++) {
            const char *prefix = prefixes[i / 150 % count_of(prefixes)];
            int width = i % 300 < 200 ? 40 : (int)(i * 7 % 120);
            if (pass == 0)
                primary_say(p, "APPEND %s%04u old", prefix, i);
            else
                primary_say(p, "SET %s%04u %0*u", prefix, i, width, i);
        }
    }
    backlog_say(); /* the tag fills a partition, and the rest must be worth another batch */
    run();
    assert_int_equal(primary_applied(p), p->len);
    assert_int_equal(batch_commands(), 3 * BACKLOG);
    for (unsigned i = 0; i < BACKLOG; i++) {
        char get[64];
        const char *prefix = prefixes[i / 150 % count_of(prefixes)];
        test_send(client, get, (size_t)sprintf(get, "GET %s%04u\r\n", prefix, i));
        char *end;
        assert_int_equal(strtoul(strchr(test_replies(client, NULL), '\n'), &end, 10), i);
        assert_string_equal(end, "\r\n");
    }
}

static void test_malformed_command_in_a_run(void **state)
{
    for (unsigned i = 0; i < BACKLOG; i++)
        primary_say(p, "SET key:%04u value", i);
    size_t len = p->len / BACKLOG;
    p->bytes[1001 * len - 1] = 'x';
    run();
    assert_true(p->link.lost);
    assert_int_equal(batch_commands(), 1000);
    assert_int_equal(primary_applied(p), 1000 * len);
}

/* Neighbours have equal lengths, but their arguments may not. Each RPUSH must precede its LPOP. */
static void test_runs_with_any_number_of_arguments(void **state)
{
    for (unsigned i = 0; i < BACKLOG; i++)
        primary_say(p, "RPUSH key:%04u%.*s %s", i, (int)(i / 150 * 2), " x x x x x x x",
                    i % 5 ? "a bb" : "aa b");
    for (unsigned i = 0; i < BACKLOG; i++)
        primary_say(p, "LPOP key:%04u", i);
    run();
    assert_int_equal(batch_commands(), 2 * BACKLOG);
    for (unsigned i = 0; i < BACKLOG; i++) {
        char llen[64];
        test_send(client, llen, (size_t)sprintf(llen, "LLEN key:%04u\r\n", i));
        assert_int_equal(strtoul(test_replies(client, NULL) + 1, NULL, 10), i / 150 + 1);
    }
}

static void test_malformed_separator_in_a_run(void **state)
{
    for (unsigned i = 0; i < BACKLOG; i++)
        primary_say(p, "HSET key:%04u field value", i);
    size_t len = p->len / BACKLOG;
    p->bytes[1001 * len - strlen("5\r\nvalue\r\n")] = 'x';
    run();
    assert_true(p->link.lost);
    assert_int_equal(batch_commands(), 1000);
    assert_int_equal(primary_applied(p), 1000 * len);
}

/* This separator is longer than the word in which a run compares separators. */
static void test_malformed_separator_before_a_long_value(void **state)
{
    struct apply_pipe pipe;
    struct follower_batch b = {.pipe = &pipe};
    assert_true(apply_pipe_init(&pipe, p->worker, true));
    for (unsigned i = 0; i < 10; i++)
        primary_say(p, "SET key:%u %01000u", i, i);
    size_t len = p->len / 10;
    p->bytes[8 * len - strlen("\n\r\n") - 1000] = 'x';
    follower_frame(p->worker->follower, &b, slice_from(p->bytes, p->len));
    assert_int_equal(apply_batch_count(pipe.next), 7);
    apply_pipe_fini(&pipe);
}

static void test_relative_ttl_ends_a_run_with_the_aof(void **state)
{
    struct apply_pipe pipe;
    struct follower_batch b = {.pipe = &pipe, .notes_ttls = true};
    assert_true(apply_pipe_init(&pipe, p->worker, true));
    for (unsigned i = 0; i < 10; i++)
        primary_say(p, "SET key:%u value %s 5000", i, i == 7 ? "PX" : "PXAT");
    follower_frame(p->worker->follower, &b, slice_from(p->bytes, p->len));
    assert_true(b.closed);
    assert_int_equal(apply_batch_count(pipe.next), 7);
    apply_pipe_fini(&pipe);
}

static void test_no_batch_where_it_gains_nothing(void **state)
{
    for (unsigned i = 0; i < 300; i++)
        primary_say(p, "SET key:%u 1", i);
    run();
    for (unsigned i = 0; i < 2 * BACKLOG; i++)
        primary_say(p, "INCR {one}%u", i);
    run();
    assert_int_equal(primary_applied(p), p->len);
    assert_int_equal(batches(), 0);
}

static void test_incomplete_transaction_is_left_out(void **state)
{
    backlog_say();
    primary_say(p, "SELECT 1");
    size_t complete = p->len;
    primary_say(p, "MULTI");
    primary_say(p, "SELECT 2");
    primary_say(p, "INCR n");
    run();
    assert_int_equal(batch_commands(), BACKLOG);
    assert_int_equal(primary_applied(p), complete);
    assert_int_equal(repl_log_database(test_node_shared(p->node)->repl_log), 1);
    primary_say(p, "EXEC");
    run();
    TEST_SAYS(client, "SELECT 2\r\nGET n\r\n", "+OK\r\n$1\r\n1\r\n");
}

/* ---- readers that began earlier ---- */

static void test_batch_waits_for_a_grace_period(void **state)
{
    backlog_say();
    primary_send(p, SIZE_MAX);
    for (unsigned i = 0; i < 10; i++) /* without a quiescent state */
        assert_true(follower_run(p->worker));
    assert_int_equal(batches(), 0);
    run();
    assert_int_equal(batches(), 1);
}

static void test_batch_grows_during_its_grace_period(void **state)
{
    for (unsigned i = 0; i < 3; i++) {
        backlog_say();
        primary_send(p, SIZE_MAX);
        assert_true(follower_run(p->worker));
    }
    run();
    assert_int_equal(batches(), 1);
    assert_int_equal(batch_commands(), 3 * BACKLOG);
    assert_int_equal(primary_applied(p), p->len);
}

static void test_no_batch_while_a_claim_has_not_begun(void **state)
{
    const struct key key = key_of(slice_str("key:1"));
    struct claim *claim = claim_new(1);
    claim_add_key(claim, &key, false);
    claim_begin_later(claim);
    assert_true(ks_claim(p->worker->ks, claim, NULL, NULL));
    backlog_say();
    run();
    ks_claim_release(p->worker->ks, claim);
    claim_free(claim);
    assert_int_equal(primary_applied(p), p->len);
    assert_int_equal(batches(), 0);
}

/* ---- in the middle of a batch ---- */

static void test_readers_wait_only_for_unfinished_partitions(void **state)
{
    static const char *const waiting[][2] = {
        {"GET {a}later\r\n", "$1\r\n1\r\n"},
        {"MGET b {a}later\r\n", "*2\r\n$1\r\n1\r\n$1\r\n1\r\n"},
        {"DBSIZE\r\n", ":1203\r\n"},
        {"EVAL_RO \"return redis.call('get','{a}later')\" 0\r\n", "$1\r\n1\r\n"},
        {"CLIENT PAUSE 0\r\n", "+OK\r\n"},
    };
    struct test_client *others[count_of(waiting)];
    batch_stall("PING");
    TEST_SAYS(client, "GET b\r\nPING\r\n", "$1\r\n1\r\n+PONG\r\n");
    TEST_SEND(client, "INFO clients\r\n");
    assert_non_null(strstr(test_replies(client, NULL), "connected_clients:2\r\n"));
    for (unsigned i = 0; i < count_of(waiting); i++) {
        others[i] = test_connect(p->node, i % LCORES);
        test_stream_push(others[i]->stream, waiting[i][0], strlen(waiting[i][0]));
    }
    run_briefly();
    for (unsigned i = 0; i < count_of(waiting); i++)
        assert_string_equal(test_replies(others[i], NULL), "");
    batch_resume();
    for (unsigned i = 0; i < count_of(waiting); i++)
        assert_string_equal(test_replies(others[i], NULL), waiting[i][1]);
}

static void test_waiting_reader_comes_before_the_next_batch(void **state)
{
    batch_stall("PING");
    test_stream_push(client->stream, "GET {a}\r\n", 9);
    primary_say(p, "INCR {a}");
    backlog_say();
    primary_send(p, SIZE_MAX);
    run_briefly();
    ks_claim_release(p->worker->ks, obstacle);
    claim_free(obstacle);
    while (apply_pending(p->worker) != 0 && primary_applied(p) == 0)
        for (unsigned lcore = 0; lcore < LCORES && apply_pending(p->worker) != 0; lcore++)
            test_lcore_run(p->node, lcore);
    for (unsigned i = 0; i < 100; i++) /* the reader's lcore is slow */
        test_lcore_run(p->node, LCORES - 1);
    run();
    assert_string_equal(test_replies(client, NULL), "$1\r\n1\r\n");
    assert_int_equal(batches(), 2);
}

static void test_serial_for_a_while_after_a_stall(void **state)
{
    batch_stall("PING");
    test_node_advance(p->node, 5);
    batch_resume();
    backlog_say();
    run();
    assert_int_equal(primary_applied(p), p->len);
    assert_int_equal(batches(), 1);
    test_node_advance(p->node, 1000);
    backlog_say();
    run();
    assert_int_equal(batches(), 2);
}

static void test_acknowledges_whole_batches(void **state)
{
    char expected[80];
    batch_stall("REPLCONF GETACK *");
    free(test_stream_take(p->tcp, NULL));
    test_node_advance(p->node, 1000);
    run();
    char *sent = test_stream_take(p->tcp, NULL);
    assert_string_equal(sent, "*3\r\n$8\r\nREPLCONF\r\n$3\r\nACK\r\n$1\r\n0\r\n");
    free(sent);
    batch_resume();
    sent = test_stream_take(p->tcp, NULL);
    snprintf(expected, sizeof(expected), "*3\r\n$8\r\nREPLCONF\r\n$3\r\nACK\r\n$5\r\n%zu\r\n",
             p->len);
    assert_string_equal(sent, expected);
    free(sent);
}

static void barrier_note(void *arg, uint64_t log_end)
{
    *(uint64_t *)arg = log_end;
}

/* The batch's long command claims its key while the barrier is queued. */
static void test_write_barrier_waits_for_the_batch(void **state)
{
    char long_command[2000] = "SADD {a}set";
    uint64_t log_end = UINT64_MAX;
    for (size_t i = 0, len = strlen(long_command); i < 300; i++)
        len += (size_t)sprintf(long_command + len, " %zu", i);
    batch_stall(long_command);
    write_barrier(test_worker(p->node, 1), barrier_note, &log_end);
    run();
    assert_int_equal(log_end, UINT64_MAX);
    batch_resume();
    assert_int_equal(log_end, p->len);
    TEST_SAYS(client, "SCARD {a}set\r\n", ":300\r\n");
}

static void test_link_loss_ends_after_the_batch(void **state)
{
    batch_stall("PING");
    test_stream_reset(p->tcp);
    primary_ask_end(p);
    run();
    assert_false(p->released);
    batch_resume();
    assert_true(p->released);
    assert_false(p->link.lost);
    assert_int_equal(p->link.applied, p->len);
    assert_int_equal(primary_applied(p), p->len);
}

static void test_killed_session_ends_after_the_batch(void **state)
{
    batch_stall("PING");
    TEST_SAYS(client, "CLIENT KILL TYPE master\r\n", ":1\r\n");
    batch_resume();
    assert_true(p->gone);
    assert_false(p->link.lost);
    assert_int_equal(primary_applied(p), p->len);
}

/* ---- failures ---- */

static void expect_spoilt(void)
{
    assert_true(p->gone);
    assert_true(p->link.lost);
    assert_true(p->link.stuck);
    assert_string_equal(p->link.why,
                        "the command 'sadd' failed on this node, so the data would diverge");
    assert_int_equal(primary_applied(p), 0);
}

static void test_failure_needs_a_full_resync(void **state)
{
    batch_stall("SADD {a} member");
    batch_resume();
    expect_spoilt();
}

static void test_failure_after_link_loss(void **state)
{
    batch_stall("SADD {a} member");
    test_stream_reset(p->tcp);
    run();
    assert_false(p->gone);
    batch_resume();
    expect_spoilt();
}

static void test_failure_during_promotion(void **state)
{
    batch_stall("SADD {a} member");
    primary_ask_end(p);
    run();
    batch_resume();
    assert_true(p->released);
    expect_spoilt();
}

static void test_writable_replica_tolerates_failures(void **state)
{
    uint64_t before = metric_sum(METRIC_primary_commands_refused);
    test_node_config(p->node, "replica-read-only", "no");
    batch_stall("SADD {a} member");
    batch_resume();
    assert_false(p->gone);
    assert_int_equal(primary_applied(p), p->len);
    assert_int_equal(metric_sum(METRIC_primary_commands_refused), before + 1);
}

static void memory_runs_out(void)
{
    for (unsigned i = 0; i < LCORES; i++)
        test_worker(p->node, i)->write_limits = WRITES_NO_MEMORY;
}

static void test_no_memory_in_a_batch(void **state)
{
    batch_stall("PING");
    memory_runs_out();
    batch_resume();
    assert_true(p->link.lost && p->link.spoilt);
    assert_false(p->link.stuck);
    assert_string_equal(p->link.why, "out of memory while applying the command 'set'");
    assert_int_equal(primary_applied(p), 0);
}

/* Clients read until the full resync, and must not see a key that has skipped a write. */
static void test_no_memory_ends_the_partition(void **state)
{
    batch_stall("DEL {a}");
    memory_runs_out();
    batch_resume();
    assert_true(p->link.spoilt);
    TEST_SAYS(client, "GET {a}later\r\n", "$-1\r\n");
    TEST_SAYS(client, "GET {a}\r\n", "$1\r\n1\r\n");
}

static void test_no_memory_before_a_batch(void **state)
{
    memory_runs_out();
    backlog_say();
    run();
    assert_true(p->gone);
    assert_false(p->link.lost);
    TEST_SAYS(client, "DBSIZE\r\n", ":0\r\n");
}

static void test_maxmemory_does_not_apply(void **state)
{
    test_node_config(p->node, "maxmemory", "1000");
    test_node_config(p->node, "maxmemory-policy", "allkeys-lru");
    backlog_say();
    backlog_say();
    run();
    assert_true(batches() > 0);
    TEST_SAYS(client, "DBSIZE\r\n", ":1200\r\n");
}

/* ---- listeners ---- */

/* Checks that the client has received the texts for 0 to BACKLOG - 1, in this order. */
static void expect_in_order(const char *before, const char *after)
{
    const char *at = test_replies(client, NULL);
    for (unsigned i = 0; i < BACKLOG; i++) {
        char text[40];
        snprintf(text, sizeof(text), "%s%u%s", before, i, after);
        at = strstr(at, text);
        assert_non_null(at);
    }
}

static void test_notifications_keep_their_order(void **state)
{
    test_node_config(p->node, "notify-keyspace-events", "E$");
    backlog_say();
    run();
    assert_int_equal(batches(), 1); /* there is no subscriber yet */
    TEST_SEND(client, "SUBSCRIBE __keyevent@0__:set\r\n");
    backlog_say();
    run();
    expect_in_order("\nkey:", "\r");
}

static void test_monitor_keeps_its_order(void **state)
{
    TEST_SEND(client, "MONITOR\r\n");
    backlog_say();
    run();
    expect_in_order("\"key:", "\"");
}

static void test_messages_keep_their_order(void **state)
{
    TEST_SEND(client, "PSUBSCRIBE *\r\n");
    backlog_say();
    for (unsigned i = 0; i < BACKLOG; i++)
        primary_say(p, "PUBLISH channel:%u message", i);
    run();
    assert_int_equal(batches(), 1);
    expect_in_order("\nchannel:", "\r");
}

static void test_blocked_client_gets_the_first_entry(void **state)
{
    TEST_SEND(client, "XREAD BLOCK 0 STREAMS a b c d 0 0 0 0\r\n");
    primary_say(p, "XADD d 1-1 f v");
    primary_say(p, "XADD c 1-1 f v");
    primary_say(p, "XADD b 1-1 f v");
    primary_say(p, "XADD a 1-1 f v");
    backlog_say();
    run();
    assert_memory_equal(test_replies(client, NULL), "*1\r\n*2\r\n$1\r\nd\r\n", 15);
    assert_in_range(batch_commands(), 0, BACKLOG);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_result_is_that_of_one_lcore),
        TEST(test_runs_of_sets_keep_the_order_of_each_key),
        TEST(test_malformed_command_in_a_run),
        TEST(test_runs_with_any_number_of_arguments),
        TEST(test_malformed_separator_in_a_run),
        TEST(test_malformed_separator_before_a_long_value),
        TEST(test_relative_ttl_ends_a_run_with_the_aof),
        TEST(test_no_batch_where_it_gains_nothing),
        TEST(test_incomplete_transaction_is_left_out),
        TEST(test_batch_waits_for_a_grace_period),
        TEST(test_batch_grows_during_its_grace_period),
        TEST(test_no_batch_while_a_claim_has_not_begun),
        TEST(test_readers_wait_only_for_unfinished_partitions),
        TEST(test_waiting_reader_comes_before_the_next_batch),
        TEST(test_serial_for_a_while_after_a_stall),
        TEST(test_acknowledges_whole_batches),
        TEST(test_write_barrier_waits_for_the_batch),
        TEST(test_link_loss_ends_after_the_batch),
        TEST(test_killed_session_ends_after_the_batch),
        TEST(test_failure_needs_a_full_resync),
        TEST(test_failure_after_link_loss),
        TEST(test_failure_during_promotion),
        TEST(test_writable_replica_tolerates_failures),
        TEST(test_no_memory_in_a_batch),
        TEST(test_no_memory_ends_the_partition),
        TEST(test_no_memory_before_a_batch),
        TEST(test_maxmemory_does_not_apply),
        TEST(test_notifications_keep_their_order),
        TEST(test_monitor_keeps_its_order),
        TEST(test_messages_keep_their_order),
        TEST(test_blocked_client_gets_the_first_entry),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
