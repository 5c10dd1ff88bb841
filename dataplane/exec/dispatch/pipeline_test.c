/* Commands in a timing group are accounted for as if each had been timed individually. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <cmocka.h>
#include "pipeline.h"
#include "clock.h"
#include "dispatch.h"
#include "latency.h"
#include "pass.h"
#include "slowlog.h"
#include "stats.h"
#include "test_node.h"

#define BATCH_MAX 128

static struct test_node *node;
static struct test_client *client;

static int setup(void **state)
{
    node = test_node_new(1);
    client = test_connect(node, 0);
    /* Separately, because the burst after a mixed group would time each command alone. */
    TEST_SAYS(client, "SET k v\r\n", "+OK\r\n");
    TEST_SAYS(client, "LPUSH l x\r\n", ":1\r\n");
    command_stats_reset(test_node_shared(node));
    return 0;
}

static int teardown(void **state)
{
    test_node_free(node);
    return 0;
}

static void run_by(struct test_client *sender, const char *name, const char *key)
{
    /* Static, because the end of a burst may read the commands' arguments again. */
    static struct slice slices[BATCH_MAX][2];
    static unsigned used;
    struct slice *argv = slices[used++ % BATCH_MAX];
    argv[0] = slice_str(name), argv[1] = slice_str(key);
    /* A batch looks all of its commands up before the first one starts the clock. */
    struct worker *w = test_worker(node, 0);
    uint64_t started = w->tsc;
    struct command_hint hint = {.session = sender->stream->stream.user, .argv = argv, .argc = 2};
    command_prefetch(&hint, 1);
    w->tsc = w->exec->burst.timing.calls > 0 ? started : 0;
    pipeline_run(hint.session->worker, &hint, 1);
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
    for (unsigned i = 0; i < 2 * TIMING_CALLS_MAX + 3; i++)
        run("strlen", "k");
    assert_int_equal(w->exec->burst.timing.calls, 3);
    for (unsigned i = 0; i < 2 * TIMING_CALLS_MAX + 3; i++)
        run("get", "k");
    assert_int_equal(w->exec->burst.timing.calls, 3 + 2 * TIMING_CALLS_MAX + 3);
    command_burst_end(w);
    assert_int_equal(totals("strlen").calls, 2 * TIMING_CALLS_MAX + 3);
    assert_int_equal(totals("get").calls, 2 * TIMING_CALLS_MAX + 3);
    assert_int_equal(metric_sum(METRIC_commands_processed) - processed,
                     2 * (2 * TIMING_CALLS_MAX + 3));
    struct latency_summary s;
    assert_true(latency_summarise(w->exec->latency, command_lookup(slice_str("get")), &s));
    assert_int_equal(s.count, 2 * TIMING_CALLS_MAX + 3);
    latency_summary_free(&s);
}

static void fast_commands_with_at_most_one_key_are_grouped(void **state)
{
    static const char *const names[] = {"echo", "exists", "watch"};
    struct worker *w = test_worker(node, 0);
    for (size_t i = 0; i < count_of(names); i++) {
        command_burst_begin(w);
        run(names[i], "k");
        run(names[i], "k");
        assert_int_equal(w->exec->burst.timing.calls, strcmp(names[i], "watch") == 0 ? 0 : 2);
        command_burst_end(w);
        assert_int_equal(totals(names[i]).calls, 2);
    }
}

static void different_commands_share_a_group_until_a_long_one(void **state)
{
    struct worker *w = test_worker(node, 0);
    command_burst_begin(w);
    run("get", "k");
    run("strlen", "k");
    run("get", "k");
    run("incr", "n");
    assert_int_equal(w->exec->burst.timing.calls, 4);
    run("info", "commandstats");
    assert_int_equal(totals("incr").calls, 1);
    command_burst_end(w);
    session_flush(client->stream->stream.user);
    test_node_run(node);
    const char *replies = test_replies(client, NULL);
    assert_non_null(strstr(replies, "cmdstat_get:calls=2,"));
    assert_non_null(strstr(replies, "cmdstat_strlen:calls=1,"));
}

/* The clock is moved so that STRLEN takes a millisecond, first alone and then in a group. */
static void a_mixed_group_is_charged_to_its_usually_slow_command(void **state)
{
    struct worker *w = test_worker(node, 0);
    const uint64_t millisecond = clock_tsc_hz() / 1000;
    test_node_config(node, "slowlog-log-slower-than", "100000");
    slowlog_clear(w, SLOWLOG_SLOW);
    command_burst_begin(w);
    run("strlen", "k");
    w->tsc -= millisecond;
    command_burst_end(w);
    command_stats_reset(test_node_shared(node));
    command_burst_begin(w);
    run("get", "k");
    run("strlen", "k");
    run("get", "k");
    w->tsc -= 1000 * millisecond;
    command_burst_end(w);
    assert_true(totals("strlen").usec > 100 * totals("get").usec);
    /* The burst after the first mixed group learns the usual times. */
    command_burst_begin(w);
    run("ttl", "k");
    assert_int_equal(totals("ttl").calls, 1);
    command_burst_end(w);
    session_flush(client->stream->stream.user);
    test_node_run(node);
    test_replies(client, NULL);
    TEST_SEND(client, "SLOWLOG GET\r\n");
    assert_non_null(strstr(test_replies(client, NULL), "*2\r\n$6\r\nstrlen\r\n"));
}

static void a_pause_within_a_burst_stops_the_next_write(void **state)
{
    struct worker *w = test_worker(node, 0);
    command_burst_begin(w);
    run("incr", "n");
    atomic_store(&w->node->pause_until_us, UINT64_MAX);
    run("incr", "n");
    command_burst_end(w);
    assert_int_equal(totals("incr").calls, 1);
}

/* Runs SET, with EX seconds unless seconds is NULL. */
static void run_set_with_ttl(const char *value, const char *seconds)
{
    /* Static as in run_by(). The next command's arguments follow these, as in a batch. */
    static struct slice slices[32];
    static unsigned used;
    struct slice *argv = &slices[used];
    uint32_t argc = seconds ? 5 : 3;
    argv[0] = slice_str("set"), argv[1] = slice_str("w"), argv[2] = slice_str(value);
    if (seconds)
        argv[3] = slice_str("ex"), argv[4] = slice_str(seconds);
    struct worker *w = test_worker(node, 0);
    uint64_t started = w->tsc;
    struct command_hint hint = {.session = client->stream->stream.user, .argv = argv, .argc = argc};
    command_prefetch(&hint, 1);
    w->tsc = w->exec->burst.timing.calls > 0 ? started : 0;
    pipeline_run(hint.session->worker, &hint, 1);
    used = (used + argc) % (count_of(slices) - 5);
}

static void run_set(const char *value)
{
    run_set_with_ttl(value, NULL);
}

/* A long value may be slow, so it is timed individually. */
static void short_writes_count_together(void **state)
{
    struct worker *w = test_worker(node, 0);
    char value[REQUEST_SMALL_BYTES + 2];
    memset(value, 'v', sizeof(value) - 1);
    value[sizeof(value) - 1] = '\0';
    uint64_t before = totals("set").calls;
    command_burst_begin(w);
    run_set("1");
    run_set("2");
    assert_int_equal(w->exec->burst.timing.calls, 2);
    run_set(value);
    assert_int_equal(w->exec->burst.timing.calls, 0);
    assert_int_equal(totals("set").calls - before, 3);
    run_set("3");
    command_burst_end(w);
    assert_int_equal(totals("set").calls - before, 4);
    command_burst_begin(w);
    run_set_with_ttl("1", "100");
    run_set_with_ttl("2", "100");
    assert_int_equal(w->exec->burst.timing.calls, 2);
    run_set_with_ttl(value, "100");
    assert_int_equal(w->exec->burst.timing.calls, 0);
    command_burst_end(w);
    assert_int_equal(totals("set").calls - before, 7);
}

/* A later command that is rejected must not change the logged arguments. */
static void the_slow_log_shows_the_right_arguments(void **state)
{
    struct worker *w = test_worker(node, 0);
    slowlog_clear(w, SLOWLOG_SLOW);
    command_burst_begin(w);
    run_set("1");
    assert_int_equal(w->exec->burst.timing.calls, 1);
    w->tsc -= clock_tsc_hz();
    w->write_limits = WRITES_UNWRITTEN;
    run_set_with_ttl("2", "100");
    w->write_limits = 0;
    command_burst_end(w);
    session_flush(client->stream->stream.user);
    test_node_run(node);
    test_replies(client, NULL);
    TEST_SEND(client, "SLOWLOG GET\r\n");
    assert_non_null(
        strstr(test_replies(client, NULL), "*3\r\n$3\r\nset\r\n$1\r\nw\r\n$1\r\n1\r\n"));
}

static void a_write_can_be_rejected_after_an_admitted_one(void **state)
{
    struct worker *w = test_worker(node, 0);
    command_burst_begin(w);
    run_set("1");
    run_set("2");
    w->write_limits = WRITES_UNWRITTEN;
    run_set("3");
    w->write_limits = 0;
    command_burst_end(w);
    session_flush(client->stream->stream.user);
    test_node_run(node);
    assert_non_null(strstr(test_replies(client, NULL), "+OK\r\n+OK\r\n-MISCONF "));
    TEST_SAYS(client, "GET w\r\n", "$1\r\n2\r\n");
}

static void a_failed_call_is_counted_with_its_group(void **state)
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

static void a_low_slow_log_threshold_logs_every_call(void **state)
{
    struct worker *w = test_worker(node, 0);
    test_node_config(node, "slowlog-log-slower-than", "0");
    slowlog_clear(w, SLOWLOG_SLOW);
    command_burst_begin(w);
    for (unsigned i = 0; i < TIMING_CALLS_MAX; i++)
        run("get", "k");
    command_burst_end(w);
    assert_int_equal(slowlog_len(w, SLOWLOG_SLOW), TIMING_CALLS_MAX);
    test_node_config(node, "slowlog-log-slower-than", "10000");
}

/* The admission of one client does not carry over to another. */
static void each_client_must_authenticate(void **state)
{
    struct worker *w = test_worker(node, 0);
    test_node_config(node, "requirepass", "secret");
    struct test_client *unauthenticated = test_connect(node, 0);
    command_burst_begin(w);
    run("get", "k");
    run_by(unauthenticated, "get", "k");
    run("get", "k");
    command_burst_end(w);
    session_flush(client->stream->stream.user);
    session_flush(unauthenticated->stream->stream.user);
    test_node_run(node);
    assert_string_equal(test_replies(client, NULL), "$1\r\nv\r\n$1\r\nv\r\n");
    assert_string_equal(test_replies(unauthenticated, NULL),
                        "-NOAUTH Authentication required.\r\n");
    test_node_config(node, "requirepass", "");
}

/* A restricted user is checked for each key, even after a key that it may read. */
static void a_restricted_user_is_checked_for_each_key(void **state)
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
    assert_int_equal(w->exec->burst.timing.calls, 3);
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
                        "-NOPERM No permissions to access a key\r\n$1\r\nv\r\n");
}

static void every_key_of_a_list_is_checked(void **state)
{
    const char *no_key = "-NOPERM No permissions to access a key\r\n";
    struct test_client *limited = test_connect(node, 0);
    TEST_SAYS(client, "ACL SETUSER eve on nopass +mget +mset ~a* %R~k\r\n", "+OK\r\n");
    TEST_SAYS(limited, "AUTH eve x\r\nMSET a1 x a2 y\r\n", "+OK\r\n+OK\r\n");
    TEST_SAYS(limited, "MGET a2 k\r\n", "*2\r\n$1\r\ny\r\n$1\r\nv\r\n");
    TEST_SAYS(limited, "MGET l a1\r\n", no_key);
    TEST_SAYS(limited, "MGET a1 k l\r\n", no_key);
    TEST_SAYS(limited, "MSET a1 a k a\r\n", no_key);
    TEST_SAYS(limited, "DEL a1 a2\r\n",
              "-NOPERM User eve has no permissions to run the 'del' command\r\n");
}

/* An unrestricted user is checked once, and never for individual keys. */
static void an_unrestricted_user_is_cached_on_the_first_read(void **state)
{
    struct test_client *other = test_connect(node, 0);
    assert_false(session_is_unrestricted(other->stream->stream.user));
    TEST_SAYS(other, "GET k\r\n", "$1\r\nv\r\n");
    assert_true(session_is_unrestricted(other->stream->stream.user));
}

/* Returns the traits that the pass allows to the test's client. */
static unsigned issued_traits(void)
{
    struct worker *w = test_worker(node, 0);
    struct command_hint hint = {.session = client->stream->stream.user};
    command_burst_begin(w);
    unsigned traits = pass_issue(hint.session->worker, &hint);
    command_burst_end(w);
    return traits;
}

static void fast_paths_can_be_turned_off(void **state)
{
    struct worker *w = test_worker(node, 0);
    assert_int_equal(issued_traits(), TRAITS_ALL);
    test_node_config(node, "fast-paths", "no");
    assert_int_equal(issued_traits(), 0);
    command_burst_begin(w);
    run("get", "k");
    assert_int_equal(totals("get").calls, 1);
    command_burst_end(w);
}

static void a_new_session_flag_turns_fast_paths_off(void **state)
{
    struct session *s = client->stream->stream.user;
    const uint32_t unlisted = 1 << 4; /* not assigned to a flag */
    s->flags |= unlisted;
    assert_int_equal(issued_traits(), 0);
    s->flags &= ~unlisted;
    s->flags |= SESSION_REDIRECTS; /* listed */
    assert_int_equal(issued_traits(), TRAITS_ALL);
}

static void a_feature_removes_only_the_traits_that_it_affects(void **state)
{
    test_node_config(node, "notify-keyspace-events", "KEA");
    assert_int_equal(issued_traits(), TRAITS_ALL & ~TRAIT_SET);
    test_node_config(node, "slowlog-log-slower-than", "0");
    assert_int_equal(issued_traits(), TRAITS_SIMPLE);
    test_node_config(node, "min-replicas-to-write", "1");
    assert_int_equal(issued_traits(), TRAIT_READS_KEY);
}

/* In subscriber mode, RESP3 allows reads and RESP2 does not. */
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

/* Another client writes between the prefetch of a burst and its first command. */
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
    command_prefetch(hints, 2);
    /* No quiescent state here, because a burst never contains one. */
    command_execute(writes->stream->stream.user, set_second, 3, NULL);
    command_execute(writes->stream->stream.user, set_first, 3, NULL);
    command_burst_begin(s->worker);
    pipeline_run(hints[0].session->worker, &hints[0], 1);
    pipeline_run(hints[1].session->worker, &hints[1], 1);
    command_burst_end(s->worker);
    session_flush(s);
    test_node_run(two);
    assert_string_equal(test_replies(reads, NULL), "$3\r\nnew\r\n$3\r\nnew\r\n");
    test_node_free(two);
}

/* In one burst, a client replaces one key and then edits another in place. The next client must not
 * see the edit without the earlier write. */
static void an_edit_in_place_shows_the_writes_before_it(void **state)
{
    const struct slice edits[][4] = {
        {slice_str("INCRBY"), slice_str("counter"), slice_str("1")},
        {slice_str("SETRANGE"), slice_str("long"), slice_str("0"), slice_str("x")},
    };
    const struct slice set[] = {slice_str("SET"), slice_str("k"), slice_str("new")};
    const struct slice get[] = {slice_str("GET"), slice_str("k")};
    struct test_client *writes = test_connect(node, 0);
    struct session *s = client->stream->stream.user;
    TEST_SAYS(writes, "SET counter 1\r\nSETRANGE long 299 x\r\n", "+OK\r\n:300\r\n");
    for (uint32_t i = 0; i < count_of(edits); i++) {
        const struct slice get_edited[] = {slice_str("GET"), edits[i][1]};
        struct command_hint hints[] = {{.session = s, .argv = get_edited, .argc = 2},
                                       {.session = s, .argv = get, .argc = 2}};
        TEST_SAYS(client, "SET k old\r\n", "+OK\r\n");
        command_prefetch(hints, 2);
        command_burst_begin(s->worker);
        command_execute(writes->stream->stream.user, set, 3, NULL);
        command_execute(writes->stream->stream.user, edits[i], 3 + i, NULL);
        burst_switch_client(s->worker);
        pipeline_run(hints[0].session->worker, &hints[0], 1);
        pipeline_run(hints[1].session->worker, &hints[1], 1);
        command_burst_end(s->worker);
        session_flush(s);
        test_node_run(node);
        size_t len;
        const char *replies = test_replies(client, &len);
        assert_string_equal(replies + len - strlen("new\r\n"), "new\r\n");
    }
}

/* A command that repeats the previous key gets the same lookup as it would get alone. */
static void repeated_keys_get_their_own_lookups(void **state)
{
    enum { COUNT = 80 };
    static const char *const commands[][2] = {
        {"LLEN", "l"}, {"LLEN", "l"}, {"LLEN", "l"},    {"LLEN", "m"},   {"LLEN", "m"},
        {"LPOP", "m"}, {"GET", "k"},  {"GET", "k"},     {"STRLEN", "k"}, {"EXISTS", "k"},
        {"DEL", "k"},  {"DEL", "k"},  {"NOTHING", "k"}, {"ECHO", "k"},   {"EXISTS", "l"},
    };
    struct test_client *other = test_connect(node, 0);
    struct command_hint hints[COUNT];
    struct slice argv[COUNT][2];
    TEST_SAYS(other, "SELECT 1\r\nLPUSH l y\r\n", "+OK\r\n:1\r\n");
    for (size_t first = 0; first < count_of(commands); first++) {
        for (size_t i = 0; i < COUNT; i++) {
            const char *const *command = commands[(first + i / 2) % count_of(commands)];
            struct test_client *sender = i % 7 == 3 ? other : client;
            argv[i][0] = slice_str(command[0]);
            argv[i][1] = slice_str(command[1]);
            hints[i] = (struct command_hint){.session = sender->stream->stream.user,
                                             .argv = argv[i],
                                             .argc = 2,
                                             .again = i % 2 == 1};
        }
        command_prefetch(hints, COUNT);
        for (size_t i = 0; i < COUNT; i++) {
            struct command_hint alone = {.session = hints[i].session, .argv = argv[i], .argc = 2};
            command_prefetch(&alone, 1);
            assert_int_equal(hints[i].first.use, alone.first.use);
            assert_ptr_equal(hints[i].first.seen, alone.first.seen);
            if (!command_hint_has_key(&alone))
                continue;
            assert_int_equal(hints[i].first.key.slot, alone.first.key.slot);
            assert_int_equal(hints[i].first.key.hash, alone.first.key.hash);
        }
    }
}

int main(void)
{
#define WITH_NODE(test) cmocka_unit_test_setup_teardown(test, setup, teardown)
    const struct CMUnitTest tests[] = {
        WITH_NODE(each_call_counts),
        WITH_NODE(fast_commands_with_at_most_one_key_are_grouped),
        WITH_NODE(different_commands_share_a_group_until_a_long_one),
        WITH_NODE(a_mixed_group_is_charged_to_its_usually_slow_command),
        WITH_NODE(a_pause_within_a_burst_stops_the_next_write),
        WITH_NODE(short_writes_count_together),
        WITH_NODE(the_slow_log_shows_the_right_arguments),
        WITH_NODE(a_write_can_be_rejected_after_an_admitted_one),
        WITH_NODE(a_failed_call_is_counted_with_its_group),
        WITH_NODE(a_low_slow_log_threshold_logs_every_call),
        WITH_NODE(each_client_must_authenticate),
        WITH_NODE(a_restricted_user_is_checked_for_each_key),
        WITH_NODE(every_key_of_a_list_is_checked),
        WITH_NODE(an_unrestricted_user_is_cached_on_the_first_read),
        WITH_NODE(fast_paths_can_be_turned_off),
        WITH_NODE(a_new_session_flag_turns_fast_paths_off),
        WITH_NODE(a_feature_removes_only_the_traits_that_it_affects),
        WITH_NODE(subscribers_differ_by_their_protocol),
        WITH_NODE(repeated_keys_get_their_own_lookups),
        cmocka_unit_test(later_reads_see_nothing_older),
        WITH_NODE(an_edit_in_place_shows_the_writes_before_it),
    };
    return cmocka_run_group_tests_name("pipeline", tests, NULL, NULL);
}
