#include "exec_worker.h"
#include "job.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include "check.h"
#include "clock.h"
#include "stats.h"
#include "test_node.h"

struct counted_job {
    struct job job;
    char name;
    int left;
    uint64_t piece_us; /* that each takes at least */
};

static char trace[64];
static size_t trace_len;
static int live;

static bool counted_step(struct job *j)
{
    struct counted_job *k = container_from(j, struct counted_job, job);
    assert_true(trace_len < sizeof(trace) - 1);
    trace[trace_len++] = k->name;
    trace[trace_len] = '\0';
    uint64_t until = clock_tsc() + k->piece_us * clock_tsc_hz() / 1000000 + 1;
    while (k->piece_us > 0 && clock_tsc() < until)
        ;
    if (--k->left > 0)
        return false;
    reply_ok(j->reply);
    return true;
}

static void counted_free(struct job *j)
{
    free(container_from(j, struct counted_job, job));
    live--;
}

static struct counted_job *start(struct test_client *client, char name, int steps, uint64_t due_us)
{
    struct session *s = client->stream->stream.user;
    const struct slice argv[] = {slice_str("KEYS"), slice_str("*")};
    struct call c = {.worker = s->worker,
                     .session = s,
                     .ks = s->worker->ks,
                     .reply = &s->reply,
                     .command = command_lookup(argv[0]),
                     .argv = argv,
                     .argc = 2};
    s->worker->tsc = clock_tsc();
    struct counted_job *k = calloc(1, sizeof(*k));
    k->job = (struct job){.step = counted_step, .free = counted_free, .due_us = due_us};
    k->name = name;
    k->left = steps;
    live++;
    job_start(&c, &k->job);
    return k;
}

static int setup(void **state)
{
    *state = test_node_new(1);
    trace_len = 0;
    trace[0] = '\0';
    return 0;
}

static int teardown(void **state)
{
    test_node_free(*state);
    assert_int_equal(live, 0);
    return 0;
}

static void test_short_work_is_done_at_once(void **state)
{
    struct test_client *a = test_connect(*state, 0);
    start(a, 'a', 1, 0);
    assert_string_equal(trace, "a");
    assert_int_equal(live, 0);
    assert_int_equal(jobs_next_us(test_worker(*state, 0)), UINT64_MAX);
    assert_string_equal(test_replies(a, NULL), "+OK\r\n");
}

static void test_jobs_take_turns(void **state)
{
    struct test_client *a = test_connect(*state, 0), *b = test_connect(*state, 0);
    start(a, 'a', 4, 0);
    start(b, 'b', 3, 0);
    assert_string_equal(trace, "ab");
    test_node_run(*state);
    assert_string_equal(trace, "abababa");
    assert_string_equal(test_replies(a, NULL), "+OK\r\n");
    assert_string_equal(test_replies(b, NULL), "+OK\r\n");
}

static void test_a_wait_holds_up_nobody(void **state)
{
    struct test_client *a = test_connect(*state, 0), *b = test_connect(*state, 0);
    struct worker *w = test_worker(*state, 0);
    start(a, 'a', 1, w->now_us + 5000);
    start(b, 'b', 3, 0);
    test_node_run(*state);
    assert_string_equal(trace, "bbb");
    assert_int_equal(jobs_next_us(w), w->now_us + 5000);
    test_node_advance(*state, 5);
    test_node_run(*state);
    assert_string_equal(trace, "bbba");
}

static void test_abandoned_jobs_are_freed(void **state)
{
    struct test_client *a = test_connect(*state, 0), *b = test_connect(*state, 0);
    start(a, 'a', 1, test_worker(*state, 0)->now_us + 5000);
    start(b, 'b', 10, 0);
    test_stream_reset(a->stream);
    test_stream_reset(b->stream);
    session_reap(test_worker(*state, 0));
    test_node_run(*state);
    assert_string_equal(trace, "b");
    assert_int_equal(live, 0);
}

/* What is left at the end of the node is freed by jobs_free(). */
static void test_unfinished_at_the_end(void **state)
{
    struct test_client *a = test_connect(*state, 0);
    start(a, 'a', 1, UINT64_MAX);
    test_node_run(*state);
    assert_int_equal(live, 1);
}

/* A script has found that it needs the whole keyspace, and waits for a reader, when the node ends.
 */
static void test_begins_anew_at_the_end(void **state)
{
    static const char read[] = "LRANGE list 0 -1\r\n";
    static const char eval[] = "EVAL \"for i = 1, 30000 do end if redis.call('GET', KEYS[1]) then "
                               "return redis.call('INCR', 'other') end return 0\" 1 k\r\n";
    struct test_client *a = test_connect(*state, 0), *b = test_connect(*state, 0);
    TEST_SAYS(a, "EVAL \"for i = 1, 50000 do redis.call('RPUSH', KEYS[1], i) end\" 1 list\r\n",
              "$-1\r\n");
    test_send(b, eval, sizeof(eval) - 1); /* known to keep to its key from now on */
    assert_string_equal(test_replies(b, NULL), ":0\r\n");
    TEST_SAYS(b, "SET k v\r\n", "+OK\r\n");
    test_node_job_budget(*state, 0);
    test_stream_push(a->stream, read, sizeof(read) - 1);
    test_lcore_run(*state, 0);
    test_stream_push(b->stream, eval, sizeof(eval) - 1);
    for (int i = 0; i < 100; i++)
        test_lcore_run(*state, 0);
    assert_true(test_is_waiting(a) && test_is_waiting(b));
    jobs_finish(test_worker(*state, 0));
    assert_string_equal(test_replies(b, NULL), "-ERR the node is shutting down\r\n");
    assert_memory_equal(test_replies(a, NULL), "*50000\r\n", 8);
    TEST_SAYS(a, "EXISTS other\r\n", ":0\r\n");
}

static const struct command_stats *keys_stats(struct test_node *n)
{
    return &test_worker(n, 0)->exec->command_stats[command_lookup(slice_str("keys"))->id];
}

static uint64_t us_of(uint64_t cycles)
{
    return cycles * 1000000 / clock_tsc_hz();
}

static void test_all_pieces_are_charged_together(void **state)
{
    struct test_client *a = test_connect(*state, 0), *b = test_connect(*state, 0);
    command_stats_reset(test_node_shared(*state));
    start(a, 'a', 4, 0)->piece_us = 500;
    assert_int_equal(keys_stats(*state)->calls, 0);
    test_node_run(*state);
    assert_string_equal(test_replies(a, NULL), "+OK\r\n");
    assert_int_equal(keys_stats(*state)->calls, 1);
    assert_true(us_of(keys_stats(*state)->cycles) >= 1500);
    start(b, 'b', 4, 0);
    test_stream_reset(b->stream);
    session_reap(test_worker(*state, 0));
    test_node_run(*state);
    assert_int_equal(keys_stats(*state)->calls, 2);
}

/* As Redis, where the wait blocks the server. */
static void test_debug_sleep_is_seen(void **state)
{
    struct test_client *a = test_connect(*state, 0);
    test_node_config(*state, "enable-debug-command", "yes");
    TEST_SEND(a, "DEBUG SLEEP 0.1\r\n");
    assert_string_equal(test_replies(a, NULL), "");
    test_node_advance(*state, 100);
    test_node_run(*state);
    assert_string_equal(test_replies(a, NULL), "+OK\r\n");
    TEST_SEND(a, "SLOWLOG GET\r\n");
    static const char first[] = "*1\r\n*6\r\n:0\r\n:";
    const char *log = test_replies(a, NULL);
    assert_true(strncmp(log, first, sizeof(first) - 1) == 0);
    const char *duration = strchr(log + sizeof(first) - 1, ':');
    assert_non_null(duration);
    assert_true(strtol(duration + 1, NULL, 10) >= 100000);
    assert_non_null(strstr(log, "*3\r\n$5\r\nDEBUG\r\n$5\r\nSLEEP\r\n$3\r\n0.1\r\n"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_short_work_is_done_at_once, setup, teardown),
        cmocka_unit_test_setup_teardown(test_jobs_take_turns, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_wait_holds_up_nobody, setup, teardown),
        cmocka_unit_test_setup_teardown(test_abandoned_jobs_are_freed, setup, teardown),
        cmocka_unit_test_setup_teardown(test_unfinished_at_the_end, setup, teardown),
        cmocka_unit_test_setup_teardown(test_begins_anew_at_the_end, setup, teardown),
        cmocka_unit_test_setup_teardown(test_all_pieces_are_charged_together, setup, teardown),
        cmocka_unit_test_setup_teardown(test_debug_sleep_is_seen, setup, teardown),
    };
    return cmocka_run_group_tests_name("job", tests, NULL, NULL);
}
