/* INFO errorstats: codes of all lcores, bounded, in pieces; RESETSTAT. INFO memory: clients. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include "reply.h"
#include "stats.h"
#include "test_node.h"

#define LCORES 3

static struct test_node *node;
static struct test_client *client;

static int setup(void **state)
{
    node = test_node_new(LCORES);
    client = test_connect(node, 0);
    command_stats_reset(test_node_shared(node));
    return 0;
}

static int teardown(void **state)
{
    test_node_free(node);
    return 0;
}

static const char *errorstats(void)
{
    TEST_SEND(client, "INFO errorstats\r\n");
    return test_replies(client, NULL);
}

/* An lcore replies with an error of each code. */
static void errors_reply(unsigned lcore, unsigned first, unsigned count)
{
    struct outbuf out;
    outbuf_init(&out);
    struct reply r = {.out = &out, .protocol = 2, .errors = test_worker(node, lcore)->errors};
    for (unsigned i = first; i < first + count; i++) {
        char text[32];
        snprintf(text, sizeof(text), "E%03u went wrong", i);
        reply_error(&r, text);
    }
    outbuf_clear(&out);
}

static unsigned lines(const char *text)
{
    unsigned count = 0;
    for (; (text = strstr(text, "errorstat_")); text++)
        count++;
    return count;
}

static void user_text_cannot_break_the_format(void **state)
{
    TEST_SEND(client, "EVAL \"return redis.error_reply('LIMIT: too many')\" 0\r\n"
                      "EVAL \"return redis.error_reply('LIMIT# too many')\" 0\r\n"
                      "EVAL \"return redis.error_reply('A\\\\fB too many')\" 0\r\n"
                      "EVAL \"return redis.error_reply('other code')\" 0\r\n"
                      "EVAL \"return redis.error_reply('A_CODE_THAT_IS_TOO_LONG_X code')\" 0\r\n");
    (void)test_replies(client, NULL);
    assert_non_null(strstr(errorstats(), "# Errorstats\r\nerrorstat_A_B:count=1\r\n"
                                         "errorstat_LIMIT_:count=2\r\n"
                                         "errorstat_other:count=2\r\n\r\n"));
    strcpy(test_node_shared(node)->config_file, "/a\r\nrole:slave");
    TEST_SEND(client, "INFO server\r\n");
    assert_non_null(strstr(test_replies(client, NULL), "config_file:/a\r\nio_threads_active:"));
}

static void codes_of_all_lcores_are_added_up(void **state)
{
    assert_null(strstr(errorstats(), "errorstat_"));
    TEST_SAYS(client, "GET\r\n", "-ERR wrong number of arguments for 'get' command\r\n");
    errors_reply(1, 7, 2);
    errors_reply(2, 7, 1);
    assert_non_null(strstr(errorstats(), "# Errorstats\r\nerrorstat_E007:count=2\r\n"
                                         "errorstat_E008:count=1\r\n"
                                         "errorstat_ERR:count=1\r\n\r\n"));
    command_stats_reset(test_node_shared(node));
    assert_null(strstr(errorstats(), "errorstat_"));
    errors_reply(2, 8, 1);
    assert_non_null(strstr(errorstats(), "# Errorstats\r\nerrorstat_E008:count=1\r\n\r\n"));
}

/* More codes than are counted one by one: on one lcore, and on all together. */
static void more_codes_are_counted_together(void **state)
{
    errors_reply(0, 0, ERROR_CODES_OTHER + 5);
    const char *text = errorstats();
    assert_int_equal(lines(text), ERROR_CODES_OTHER + 1);
    assert_non_null(strstr(text, "errorstat_E063:count=1\r\nerrorstat_other:count=5\r\n"));
    errors_reply(1, 60, 10);
    text = errorstats();
    assert_int_equal(lines(text), ERROR_CODES_OTHER + 1);
    assert_non_null(strstr(text, "errorstat_E063:count=2\r\nerrorstat_other:count=11\r\n"));
    /* The node's own have room whatever scripts make up, on each lcore and in all. */
    TEST_SAYS(client, "GET\r\n", "-ERR wrong number of arguments for 'get' command\r\n");
    text = errorstats();
    assert_int_equal(lines(text), ERROR_CODES_OTHER + 2);
    assert_non_null(strstr(text, "errorstat_ERR:count=1\r\nerrorstat_other:count=11\r\n"));
    /* Those beyond the rows are reset, too. */
    command_stats_reset(test_node_shared(node));
    assert_null(strstr(errorstats(), "errorstat_"));
}

/* One lcore, then some lines, at a time: others are served meanwhile. */
static void they_are_written_in_pieces(void **state)
{
    struct test_client *other = test_connect(node, 0);
    errors_reply(1, 0, ERROR_CODES_OTHER);
    test_node_job_budget(node, 0);
    static const char info[] = "INFO errorstats\r\n", ping[] = "PING\r\n";
    test_stream_push(client->stream, info, sizeof(info) - 1);
    unsigned rounds = 0;
    for (; rounds == 0 || test_is_waiting(client); rounds++) {
        test_stream_push(other->stream, ping, sizeof(ping) - 1);
        test_lcore_run(node, 0);
        assert_string_equal(test_replies(other, NULL), "+PONG\r\n");
    }
    assert_true(rounds > LCORES);
    assert_int_equal(lines(test_replies(client, NULL)), ERROR_CODES_OTHER);
}

static unsigned long clients_bytes(void)
{
    TEST_SEND(client, "INFO memory\r\n");
    const char *line = strstr(test_replies(client, NULL), "mem_clients_normal:");
    assert_non_null(line);
    return strtoul(strchr(line, ':') + 1, NULL, 10);
}

/* Of all lcores: what their clients have sent but not finished, and have not read. */
static void memory_of_clients_is_told(void **state)
{
    static char part[100000] = "*2\r\n$4\r\nECHO\r\n$200000\r\n";
    struct test_client *other = test_connect(node, 2);
    test_node_run(node);
    unsigned long before = clients_bytes();
    assert_in_range(before, 1, 4000);
    test_send(other, part, sizeof(part));
    test_node_run(node);
    assert_in_range(clients_bytes(), before + sizeof(part), before + 4 * sizeof(part));
    test_stream_reset(other->stream);
    test_lcore_run(node, 2);
    test_lcore_run(node, 2);
    assert_in_range(clients_bytes(), 1, 10000);
}

int main(void)
{
#define WITH_NODE(test) cmocka_unit_test_setup_teardown(test, setup, teardown)
    const struct CMUnitTest tests[] = {
        WITH_NODE(codes_of_all_lcores_are_added_up), WITH_NODE(user_text_cannot_break_the_format),
        WITH_NODE(more_codes_are_counted_together),  WITH_NODE(they_are_written_in_pieces),
        WITH_NODE(memory_of_clients_is_told),
    };
    return cmocka_run_group_tests_name("stats", tests, NULL, NULL);
}
