/* Commands that are timed together count as if each had been timed alone. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <cmocka.h>
#include "burst.h"
#include "clock.h"
#include "latency.h"
#include "slowlog.h"
#include "stats.h"
#include "test_node.h"

static struct test_node *node;
static struct test_client *client;

static int setup(void **state)
{
    node = test_node_new(1);
    client = test_connect(node, 0);
    TEST_SAYS(client, "SET k v\r\nLPUSH l x\r\n", "+OK\r\n:1\r\n");
    command_stats_reset(test_node_shared(node));
    return 0;
}

static int teardown(void **state)
{
    test_node_free(node);
    return 0;
}

static void run_by(struct test_client *who, const char *name, const char *key)
{
    /* The end of a burst may look at its last command once more. */
    static struct slice argv[2];
    argv[0] = slice_str(name), argv[1] = slice_str(key);
    /* A batch looks all of its commands up before the first one starts the clock. */
    struct worker *w = test_worker(node, 0);
    uint64_t started = w->tsc;
    struct command_hint hint = {.session = who->stream->stream.user, .argv = argv, .argc = 2};
    command_prefetch(&hint, 1, sizeof(hint));
    w->tsc = w->exec->burst.count > 0 ? started : 0;
    burst_execute(&hint);
}

static void run(const char *name, const char *key)
{
    run_by(client, name, key);
}

static struct command_totals totals(const char *name)
{
    return command_stats_sum(test_node_shared(node), command_lookup(slice_str(name)));
}

static void each_call_counts(void **state)
{
    struct worker *w = test_worker(node, 0);
    uint64_t processed = metric_sum(METRIC_commands_processed);
    latency_histograms_reset(w->exec->latency);
    command_burst_begin(w);
    for (unsigned i = 0; i < 2 * BURST_TIMED_MAX + 3; i++)
        run("strlen", "k");
    assert_int_equal(w->exec->burst.count, 3);
    for (unsigned i = 0; i < 2 * BURST_TIMED_MAX + 3; i++)
        run("get", "k");
    assert_int_equal(w->exec->burst.count, 2 * BURST_TIMED_MAX + 3);
    command_burst_end(w);
    assert_int_equal(totals("strlen").calls, 2 * BURST_TIMED_MAX + 3);
    assert_int_equal(totals("get").calls, 2 * BURST_TIMED_MAX + 3);
    assert_int_equal(metric_sum(METRIC_commands_processed) - processed,
                     2 * (2 * BURST_TIMED_MAX + 3));
    struct latency_summary s;
    assert_true(latency_summarise(w->exec->latency, command_lookup(slice_str("get")), &s));
    assert_int_equal(s.count, 2 * BURST_TIMED_MAX + 3);
    latency_summary_free(&s);
}

static void another_command_finds_them_counted(void **state)
{
    struct worker *w = test_worker(node, 0);
    command_burst_begin(w);
    run("get", "k");
    run("get", "k");
    run("strlen", "k");
    assert_int_equal(totals("get").calls, 2);
    assert_int_equal(totals("strlen").calls, 0);
    run("info", "commandstats");
    assert_int_equal(totals("strlen").calls, 1);
    command_burst_end(w);
    session_flush(client->stream->stream.user);
    test_node_run(node);
    const char *said = test_replies(client, NULL);
    assert_non_null(strstr(said, "cmdstat_get:calls=2,"));
    assert_non_null(strstr(said, "cmdstat_strlen:calls=1,"));
}

/* For some seconds if not NULL. */
static void run_set_until(const char *value, const char *seconds)
{
    /* As in run_by(). Those of the next one stand behind them, as in a batch. */
    static struct slice room[32];
    static unsigned used;
    struct slice *argv = &room[used];
    uint32_t argc = seconds ? 5 : 3;
    argv[0] = slice_str("set"), argv[1] = slice_str("w"), argv[2] = slice_str(value);
    if (seconds)
        argv[3] = slice_str("ex"), argv[4] = slice_str(seconds);
    struct worker *w = test_worker(node, 0);
    uint64_t started = w->tsc;
    struct command_hint hint = {.session = client->stream->stream.user, .argv = argv, .argc = argc};
    command_prefetch(&hint, 1, sizeof(hint));
    w->tsc = w->exec->burst.count > 0 ? started : 0;
    burst_execute(&hint);
    used = (used + argc) % (count_of(room) - 5);
}

static void run_set(const char *value)
{
    run_set_until(value, NULL);
}

/* A long value may take its time, and is timed alone. */
static void short_writes_count_together(void **state)
{
    struct worker *w = test_worker(node, 0);
    char value[BURST_WRITE_MAX + 2];
    memset(value, 'v', sizeof(value) - 1);
    value[sizeof(value) - 1] = '\0';
    uint64_t before = totals("set").calls;
    command_burst_begin(w);
    run_set("1");
    run_set("2");
    assert_int_equal(w->exec->burst.count, 2);
    run_set(value);
    assert_int_equal(w->exec->burst.count, 0);
    assert_int_equal(totals("set").calls - before, 3);
    run_set("3");
    command_burst_end(w);
    assert_int_equal(totals("set").calls - before, 4);
    command_burst_begin(w);
    run_set_until("1", "100");
    run_set_until("2", "100");
    assert_int_equal(w->exec->burst.count, 2);
    run_set_until(value, "100");
    assert_int_equal(w->exec->burst.count, 0);
    command_burst_end(w);
    assert_int_equal(totals("set").calls - before, 7);
}

/* Whatever comes behind it, and does not run. */
static void a_slow_one_is_shown_with_its_own_arguments(void **state)
{
    struct worker *w = test_worker(node, 0);
    slowlog_clear(w->exec->slowlog);
    command_burst_begin(w);
    run_set("1");
    assert_int_equal(w->exec->burst.count, 1);
    w->tsc -= clock_tsc_hz();
    w->write_limits = WRITES_REFUSED;
    run_set_until("2", "100");
    w->write_limits = 0;
    command_burst_end(w);
    session_flush(client->stream->stream.user);
    test_node_run(node);
    test_replies(client, NULL);
    TEST_SEND(client, "SLOWLOG GET\r\n");
    assert_non_null(
        strstr(test_replies(client, NULL), "*3\r\n$3\r\nset\r\n$1\r\nw\r\n$1\r\n1\r\n"));
}

static void a_write_is_refused_though_the_last_was_let_in(void **state)
{
    struct worker *w = test_worker(node, 0);
    command_burst_begin(w);
    run_set("1");
    run_set("2");
    w->write_limits = WRITES_REFUSED;
    run_set("3");
    w->write_limits = 0;
    command_burst_end(w);
    session_flush(client->stream->stream.user);
    test_node_run(node);
    assert_non_null(strstr(test_replies(client, NULL), "+OK\r\n+OK\r\n-MISCONF "));
    TEST_SAYS(client, "GET w\r\n", "$1\r\n2\r\n");
}

static void one_that_fails_counts_with_them(void **state)
{
    struct worker *w = test_worker(node, 0);
    command_burst_begin(w);
    run("get", "k");
    run("get", "l");
    run("get", "k");
    command_burst_end(w);
    assert_int_equal(totals("get").calls, 3);
    assert_int_equal(totals("get").failed, 1);
}

static void the_slow_log_has_each_that_it_wants(void **state)
{
    struct worker *w = test_worker(node, 0);
    test_node_config(node, "slowlog-log-slower-than", "0");
    slowlog_clear(w->exec->slowlog);
    command_burst_begin(w);
    for (unsigned i = 0; i < BURST_TIMED_MAX; i++)
        run("get", "k");
    command_burst_end(w);
    assert_int_equal(slowlog_len(w->exec->slowlog), BURST_TIMED_MAX);
    test_node_config(node, "slowlog-log-slower-than", "10000");
}

/* What lets one client in does not let in another one. */
static void each_client_is_asked_for_the_password(void **state)
{
    struct worker *w = test_worker(node, 0);
    test_node_config(node, "requirepass", "secret");
    struct test_client *stranger = test_connect(node, 0);
    command_burst_begin(w);
    run("get", "k");
    run_by(stranger, "get", "k");
    run("get", "k");
    command_burst_end(w);
    session_flush(client->stream->stream.user);
    session_flush(stranger->stream->stream.user);
    test_node_run(node);
    assert_string_equal(test_replies(client, NULL), "$1\r\nv\r\n$1\r\nv\r\n");
    assert_string_equal(test_replies(stranger, NULL), "-NOAUTH Authentication required.\r\n");
    test_node_config(node, "requirepass", "");
}

/* Who is limited is asked about each key, also behind one that he may read. */
static void a_limited_user_is_asked_about_each_key(void **state)
{
    struct worker *w = test_worker(node, 0);
    struct test_client *limited = test_connect(node, 0);
    struct test_client *selective = test_connect(node, 0);
    TEST_SAYS(client, "ACL SETUSER ann on nopass +get %R~k\r\nSET l v\r\n", "+OK\r\n+OK\r\n");
    TEST_SAYS(client, "ACL SETUSER bob on nopass (+get ~[k])\r\n", "+OK\r\n");
    TEST_SAYS(selective, "AUTH bob x\r\n", "+OK\r\n");
    TEST_SAYS(limited, "AUTH ann x\r\n", "+OK\r\n");
    command_burst_begin(w);
    run("get", "l");
    run_by(limited, "get", "k");
    run_by(selective, "get", "k");
    assert_int_equal(w->exec->burst.count, 3);
    run_by(limited, "get", "l");
    run_by(limited, "get", "k");
    run("get", "l");
    command_burst_end(w);
    session_flush(client->stream->stream.user);
    session_flush(limited->stream->stream.user);
    test_node_run(node);
    assert_string_equal(test_replies(client, NULL), "$1\r\nv\r\n$1\r\nv\r\n");
    assert_string_equal(test_replies(limited, NULL),
                        "$1\r\nv\r\n"
                        "-NOPERM this user has no permissions to access one of the keys used as "
                        "arguments\r\n$1\r\nv\r\n");
}

/* He is asked for once, and then not even about keys. */
static void who_may_do_everything_is_known_by_his_first_read(void **state)
{
    struct test_client *other = test_connect(node, 0);
    assert_false(session_is_unrestricted(other->stream->stream.user));
    TEST_SAYS(other, "GET k\r\n", "$1\r\nv\r\n");
    assert_true(session_is_unrestricted(other->stream->stream.user));
}

/* Returns how many of two GETs, a SET and two STRLENs took a fast path. */
static unsigned fast_path_commands(void)
{
    struct worker *w = test_worker(node, 0);
    unsigned count = 0;
    command_burst_begin(w);
    run("get", "k");
    run("get", "k");
    count += w->exec->burst.reader ? w->exec->burst.count : 0;
    run_set_until("v", NULL);
    count += w->exec->burst.writer != NULL;
    command_burst_end(w);
    struct session *s = client->stream->stream.user;
    command_burst_begin(w);
    run("strlen", "k");
    count += burst_repeats(s, command_lookup(slice_str("strlen")), 2) ? 2 : 0;
    command_burst_end(w);
    return count;
}

static void fast_paths_can_be_turned_off(void **state)
{
    TEST_SAYS(client, "SET w v\r\n", "+OK\r\n");
    assert_int_equal(fast_path_commands(), 5);
    test_node_config(node, "fast-paths", "no");
    assert_int_equal(fast_path_commands(), 0);
    assert_int_equal(totals("get").calls, 4);
}

static void a_new_session_flag_turns_fast_paths_off(void **state)
{
    struct session *s = client->stream->stream.user;
    const uint32_t unassigned = 1u << 31;
    TEST_SAYS(client, "SET w v\r\n", "+OK\r\n");
    s->flags |= unassigned;
    assert_int_equal(fast_path_commands(), 0);
    s->flags &= ~unassigned;
}

/* Among subscriptions RESP3 allows reads, RESP2 does not. */
static void subscribers_differ_by_their_protocol(void **state)
{
    struct worker *w = test_worker(node, 0);
    struct test_client *older = test_connect(node, 0);
    TEST_SEND(client, "HELLO 3\r\nSUBSCRIBE c\r\n");
    TEST_SEND(older, "PING\r\nSUBSCRIBE c\r\n");
    test_replies(client, NULL);
    test_replies(older, NULL);
    command_burst_begin(w);
    run("get", "k");
    run_by(older, "get", "k");
    command_burst_end(w);
    session_flush(client->stream->stream.user);
    session_flush(older->stream->stream.user);
    test_node_run(node);
    assert_string_equal(test_replies(client, NULL), "$1\r\nv\r\n");
    assert_string_equal(test_replies(older, NULL),
                        "-ERR Can't execute 'get': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / "
                        "QUIT / RESET are allowed in this context\r\n");
}

/* Keys of a burst are looked up before its first command runs; meanwhile others write. */
static void later_reads_see_nothing_older(void **state)
{
    struct test_node *two = test_node_new(2);
    struct test_client *reads = test_connect(two, 0), *writes = test_connect(two, 1);
    struct session *s = reads->stream->stream.user;
    const struct slice first[] = {slice_str("GET"), slice_str("first")};
    const struct slice second[] = {slice_str("GET"), slice_str("second")};
    const struct slice set_second[] = {slice_str("SET"), slice_str("second"), slice_str("new")};
    const struct slice set_first[] = {slice_str("SET"), slice_str("first"), slice_str("new")};
    struct command_hint hints[] = {{.session = s, .argv = first, .argc = 2},
                                   {.session = s, .argv = second, .argc = 2}};
    TEST_SAYS(writes, "SET second old\r\n", "+OK\r\n");
    TEST_SAYS(reads, "GET second\r\n", "$3\r\nold\r\n");
    command_prefetch(hints, 2, sizeof(hints[0]));
    /* Without a quiescent state, which no burst has in it. */
    command_execute(writes->stream->stream.user, set_second, 3, NULL);
    command_execute(writes->stream->stream.user, set_first, 3, NULL);
    command_burst_begin(s->worker);
    burst_execute(&hints[0]);
    burst_execute(&hints[1]);
    command_burst_end(s->worker);
    session_flush(s);
    test_node_run(two);
    assert_string_equal(test_replies(reads, NULL), "$3\r\nnew\r\n$3\r\nnew\r\n");
    test_node_free(two);
}

int main(void)
{
#define WITH_NODE(test) cmocka_unit_test_setup_teardown(test, setup, teardown)
    const struct CMUnitTest tests[] = {
        WITH_NODE(each_call_counts),
        WITH_NODE(another_command_finds_them_counted),
        WITH_NODE(short_writes_count_together),
        WITH_NODE(a_slow_one_is_shown_with_its_own_arguments),
        WITH_NODE(a_write_is_refused_though_the_last_was_let_in),
        WITH_NODE(one_that_fails_counts_with_them),
        WITH_NODE(the_slow_log_has_each_that_it_wants),
        WITH_NODE(each_client_is_asked_for_the_password),
        WITH_NODE(a_limited_user_is_asked_about_each_key),
        WITH_NODE(who_may_do_everything_is_known_by_his_first_read),
        WITH_NODE(fast_paths_can_be_turned_off),
        WITH_NODE(a_new_session_flag_turns_fast_paths_off),
        WITH_NODE(subscribers_differ_by_their_protocol),
        cmocka_unit_test(later_reads_see_nothing_older),
    };
    return cmocka_run_group_tests_name("burst", tests, NULL, NULL);
}
