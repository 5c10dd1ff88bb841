/* A script or transaction that has started does all of its work, with complete replies to the
 * commands that it calls, whatever happens to its client in the meantime. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <cmocka.h>
#include "job.h"
#include "park.h"
#include "test_log.h"

enum loss { LOSS_RESET, LOSS_KILL, LOSS_OUTPUT_LIMIT, LOSS_REPLY_OFF, LOSSES };

static struct test_node *node;
static struct test_client *observer;

static const char *ask(struct test_client *c, const char *text)
{
    test_send(c, text, strlen(text));
    return test_replies(c, NULL);
}

static int setup(void **state)
{
    node = test_node_new(2);
    observer = test_connect(node, 1);
    TEST_SAYS(observer,
              "EVAL \"for i = 1, 700 do redis.call('XADD', 'x', '*', 'f', i) "
              "redis.call('RPUSH', 'l', i) redis.call('ZADD', 'z', i, i) "
              "redis.call('HSET', 'h', i, i) redis.call('SADD', 's', i) end return 1\" 0\r\n",
              ":1\r\n");
    test_node_job_budget(node, 0);
    return 0;
}

static int teardown(void **state)
{
    test_node_free(node);
    return 0;
}

/* Sends the request from a new client, loses that client once the request runs, and lets the node
 * finish. */
static void run_and_lose(const char *request, enum loss loss)
{
    struct test_client *c = test_connect(node, 0);
    struct session *s = c->stream->stream.user;
    char kill[64];
    if (loss == LOSS_REPLY_OFF)
        TEST_SAYS(c, "CLIENT REPLY OFF\r\n", "");
    test_stream_push(c->stream, request, strlen(request));
    for (unsigned i = 0; i < 100 && !session_is_kept(s); i++)
        test_lcore_run(node, 0);
    assert_true(session_is_kept(s));
    if (loss == LOSS_RESET) {
        test_stream_reset(c->stream);
    } else if (loss == LOSS_OUTPUT_LIMIT) {
        session_close(s, false); /* as the output limits and client eviction do */
    } else if (loss == LOSS_KILL) {
        snprintf(kill, sizeof(kill), "CLIENT KILL ID %llu\r\n", (unsigned long long)s->id);
        assert_string_equal(ask(observer, kill), ":1\r\n");
    }
    test_node_run(node);
    if (loss == LOSS_REPLY_OFF)
        assert_string_equal(test_replies(c, NULL), "");
}

/* Stores the number of elements of each reply in keys[1]. */
#define COUNT_REPLIES                                                                \
    "for _ = 1, 100000 do end "                                                      \
    "local n = {#redis.call('XRANGE', keys[2], '-', '+'), "                          \
    "#redis.call('LRANGE', keys[3], 0, -1), #redis.call('SORT', keys[3]), "          \
    "#redis.call('LPOS', keys[3], 700, 'COUNT', 0), "                                \
    "#redis.call('ZRANGEBYSCORE', keys[4], '-inf', '+inf'), "                        \
    "redis.call('ZINTERCARD', 2, keys[4], keys[4]), #redis.call('HKEYS', keys[5]), " \
    "#redis.call('SMEMBERS', keys[6]), #redis.call('SRANDMEMBER', keys[6], -700)} "  \
    "redis.call('COPY', keys[3], keys[1]) "                                          \
    "n[#n + 1] = #redis.call('LMPOP', 1, keys[1], 'LEFT', 'COUNT', 700)[2] "         \
    "redis.call('SET', keys[1], table.concat(n, ' '))"
#define KEYS " 6 counts x l z h s\r\n"
#define EVAL_COUNT "EVAL \"local keys = KEYS " COUNT_REPLIES "\"" KEYS

static void expect_complete_replies(const char *request)
{
    for (enum loss loss = 0; loss < LOSSES; loss++) {
        for (unsigned run = 0; run < 2; run++) { /* the second one starts under its keys' locks */
            run_and_lose(request, loss);
            TEST_SAYS(observer, "GETDEL counts\r\n",
                      "$37\r\n700 700 700 1 700 700 700 700 700 700\r\n");
        }
    }
}

static void a_script_gets_complete_replies(void **state)
{
    expect_complete_replies(EVAL_COUNT);
}

static void a_function_gets_complete_replies(void **state)
{
    TEST_SAYS(observer,
              "FUNCTION LOAD \"#!lua name=lib\\n"
              "redis.register_function('f', function(keys) " COUNT_REPLIES " end)\"\r\n",
              "$3\r\nlib\r\n");
    expect_complete_replies("FCALL f" KEYS);
}

static void a_script_in_a_transaction_gets_complete_replies(void **state)
{
    expect_complete_replies("MULTI\r\n" EVAL_COUNT "EXEC\r\n");
}

/* Its only trace is the error that it returns if a reply is short. */
static void a_read_only_script_gets_complete_replies(void **state)
{
    for (enum loss loss = 0; loss < LOSS_REPLY_OFF; loss++)
        run_and_lose("EVAL_RO \"for _ = 1, 100000 do end "
                     "if #redis.call('XRANGE', 'x', '-', '+') ~= 700 or "
                     "#redis.call('LRANGE', 'l', 0, -1) ~= 700 then "
                     "return redis.error_reply('SHORT reply') end\" 0\r\n",
                     loss);
    assert_null(strstr(ask(observer, "INFO errorstats\r\n"), "errorstat_"));
}

/* Commands that use the connection find it gone. */
static void a_transaction_runs_to_its_end(void **state)
{
    for (enum loss loss = 0; loss < LOSS_REPLY_OFF; loss++) {
        run_and_lose("MULTI\r\nSORT l\r\nCLIENT INFO\r\nCLIENT LIST\r\nHELLO 3\r\n"
                     "CLIENT SETNAME n\r\nCLIENT TRACKING ON\r\nLRANGE l 0 -1\r\nSUBSCRIBE c\r\n"
                     "PUBLISH c m\r\nKEYS *\r\nDUMP l\r\nSORT l STORE copy\r\nEXEC\r\n",
                     loss);
        TEST_SAYS(observer, "LLEN copy\r\nDEL copy\r\n", ":700\r\n:1\r\n");
    }
}

/* LREM and LINSERT share their search with LPOS, which stops when its client is gone. */
static void a_search_that_writes_runs_to_its_end(void **state)
{
    TEST_SAYS(observer, "EVAL \"for i = 701, 5000 do redis.call('RPUSH', 'l', i) end\" 0\r\n",
              "$-1\r\n");
    for (enum loss loss = 0; loss < LOSSES; loss++) {
        run_and_lose("LINSERT l AFTER 5000 x\r\n", loss);
        TEST_SAYS(observer, "LPUSH l x\r\n", ":5002\r\n");
        run_and_lose("LREM l 2 x\r\n", loss);
        TEST_SAYS(observer, "LLEN l\r\n", ":5000\r\n");
    }
}

/* A shutdown closes its clients after their replies. Part of a range would look like all of it. */
static void a_read_that_stops_early_sends_no_reply(void **state)
{
    static const char *const reads[] = {"XRANGE x - +\r\n", "LRANGE l 0 -1\r\n", "HKEYS h\r\n",
                                        "ZRANGEBYSCORE z -inf +inf\r\n"};
    for (size_t i = 0; i < sizeof(reads) / sizeof(*reads); i++) {
        struct test_client *c = test_connect(node, 0);
        struct session *s = c->stream->stream.user;
        test_stream_push(c->stream, reads[i], strlen(reads[i]));
        for (unsigned turn = 0; turn < 100 && !session_is_kept(s); turn++)
            test_lcore_run(node, 0);
        assert_true(session_is_kept(s));
        session_close(s, true);
        test_node_run(node);
        assert_string_equal(test_replies(c, NULL), "");
    }
}

static void reply_off_silences_a_long_command_that_has_waited(void **state)
{
    struct test_client *c = test_connect(node, 0);
    TEST_SAYS(c, "CLIENT REPLY OFF\r\nBLMPOP 0 1 queue LEFT COUNT 700\r\n", "");
    TEST_SAYS(observer, "RENAME l queue\r\n", "+OK\r\n");
    TEST_SAYS(observer, "EXISTS queue\r\n", ":0\r\n");
    TEST_SAYS(c, "CLIENT REPLY ON\r\n", "+OK\r\n");
}

static void a_transaction_that_the_shutdown_aborts_stays_out_of_the_log(void **state)
{
    static const char request[] = "MULTI\r\nSET a 1\r\nEVAL \"while true do end\" 0\r\n"
                                  "SET b 1\r\nEXEC\r\n";
    struct test_log *log = test_log_new(node);
    struct test_client *c = test_connect(node, 0);
    test_stream_push(c->stream, request, sizeof(request) - 1);
    for (unsigned i = 0; i < 20; i++)
        test_lcore_run(node, 0);
    assert_true(test_is_waiting(c));
    jobs_finish(test_worker(node, 0));
    test_node_run(node);
    assert_string_equal(test_log_take(log), "");
    test_log_free(log);
}

int main(void)
{
#define WITH_NODE(test) cmocka_unit_test_setup_teardown(test, setup, teardown)
    const struct CMUnitTest tests[] = {
        WITH_NODE(a_script_gets_complete_replies),
        WITH_NODE(a_function_gets_complete_replies),
        WITH_NODE(a_script_in_a_transaction_gets_complete_replies),
        WITH_NODE(a_read_only_script_gets_complete_replies),
        WITH_NODE(a_transaction_runs_to_its_end),
        WITH_NODE(a_search_that_writes_runs_to_its_end),
        WITH_NODE(a_read_that_stops_early_sends_no_reply),
        WITH_NODE(reply_off_silences_a_long_command_that_has_waited),
        WITH_NODE(a_transaction_that_the_shutdown_aborts_stays_out_of_the_log),
    };
    return cmocka_run_group_tests_name("disconnect", tests, NULL, NULL);
}
