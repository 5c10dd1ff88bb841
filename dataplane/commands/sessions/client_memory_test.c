/* maxmemory-clients: the limit holds after every loop iteration, not only after a background scan.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include "metrics.h"
#include "test_node.h"

enum { LCORES = 2, CLIENTS = 200, IDLE_CLIENTS = 600, KB = 1024, LIMIT = 1024 * KB };

static struct test_node *node;
static struct test_client *admin, *clients[CLIENTS];

static int setup(void **state)
{
    node = test_node_new(LCORES);
    admin = test_connect(node, 0);
    /* With these, the background scan needs many loop iterations to reach the other clients. */
    for (unsigned i = 0; i < IDLE_CLIENTS; i++)
        (void)test_connect(node, i % LCORES);
    for (unsigned i = 0; i < CLIENTS; i++)
        clients[i] = test_connect(node, i % LCORES);
    test_node_config(node, "maxmemory-clients", "1mb");
    return 0;
}

static int teardown(void **state)
{
    test_node_free(node);
    return 0;
}

/* Queues a command without running the node. */
static void push(struct test_client *c, const char *text)
{
    test_stream_push(c->stream, text, strlen(text));
}

static void list_create(const char *key, unsigned elements, unsigned element_bytes)
{
    char text[200];
    snprintf(text, sizeof(text),
             "EVAL \"for i=1,%u do redis.call('rpush',KEYS[1],('x'):rep(%u)) end\" 1 %s\r\n",
             elements, element_bytes, key);
    test_send(admin, text, strlen(text));
    assert_string_equal(test_replies(admin, NULL), "$-1\r\n");
}

static unsigned closed_count(void)
{
    unsigned count = 0;
    for (unsigned i = 0; i < CLIENTS; i++)
        count += test_is_closed(clients[i]);
    return count;
}

static size_t unread_bytes(void)
{
    size_t bytes = 0;
    for (unsigned i = 0; i < CLIENTS; i++)
        bytes += test_is_closed(clients[i]) ? 0 : clients[i]->stream->stream.out.len;
    return bytes;
}

/* Runs the lcores until they are idle. Returns the peak of unread_bytes(). */
static size_t run_and_measure(void)
{
    size_t peak = 0;
    for (bool busy = true; busy;) {
        busy = false;
        for (unsigned lcore = 0; lcore < LCORES; lcore++) {
            busy |= test_lcore_run(node, lcore);
            peak = unread_bytes() > peak ? unread_bytes() : peak;
        }
    }
    return peak;
}

static void unread_replies_stay_within_the_limit(void **state)
{
    list_create("l", 50, 2 * KB);
    for (unsigned i = 0; i < CLIENTS; i++)
        push(clients[i], "LRANGE l 0 -1\r\n");
    assert_in_range(run_and_measure(), LIMIT / 4, LIMIT);
    assert_in_range(closed_count(), CLIENTS - 10, CLIENTS - 3);
    TEST_SAYS(admin, "PING\r\n", "+PONG\r\n");
}

/* Long commands take turns, so that many incomplete replies exist at the same time. */
static void incomplete_replies_count(void **state)
{
    static const char *const commands[] = {"LRANGE l 0 -1\r\n", "KEYS *\r\n",
                                           "SCAN 0 COUNT 99999\r\n",
                                           "MULTI\r\nLRANGE l 0 -1\r\nEXEC\r\n"};
    enum { GROUP = CLIENTS / 4 };
    list_create("l", 20000, 10);
    test_node_config(node, "enable-debug-command", "yes");
    TEST_SAYS(admin, "DEBUG POPULATE 20000\r\n", "+OK\r\n");
    test_node_job_budget(node, 0);
    for (unsigned group = 0; group < 4; group++) {
        struct test_client **first = &clients[group * GROUP];
        metrics_reset();
        for (unsigned i = 0; i < GROUP; i++)
            push(first[i], commands[group]);
        while (unread_bytes() < 250 * KB) { /* until the first reply is complete */
            for (unsigned lcore = 0; lcore < LCORES; lcore++)
                (void)test_lcore_run(node, lcore);
        }
        assert_in_range(metric_sum(METRIC_clients_evicted), GROUP - 6, GROUP - 1);
        test_node_run(node);
        for (unsigned i = 0; i < GROUP; i++)
            (void)test_replies(first[i], NULL);
    }
}

static void unfinished_commands_count(void **state)
{
    static char request[200 * KB] = "*2\r\n$3\r\nGET\r\n$9999999\r\n";
    for (unsigned i = 0; i < CLIENTS; i++)
        test_stream_push(clients[i]->stream, request, sizeof(request));
    for (unsigned lcore = 0; lcore < LCORES; lcore++)
        (void)test_lcore_run(node, lcore);
    assert_in_range(closed_count(), CLIENTS - 5, CLIENTS - 1);
}

/* Returns a command with an argument of len bytes between two texts. The caller frees it. */
static char *long_command(const char *before, size_t len, const char *after)
{
    char *text = malloc(strlen(before) + len + strlen(after) + 32);
    int at = sprintf(text, "%s$%zu\r\n", before, len);
    memset(text + at, 'x', len);
    sprintf(text + (size_t)at + len, "\r\n%s", after);
    return text;
}

static void send_from_twenty_clients(char *command)
{
    for (unsigned i = 0; i < 20; i++)
        test_send_pieces(clients[i], command, strlen(command), 16 * KB);
    free(command);
}

static void names_of_watched_keys_count(void **state)
{
    send_from_twenty_clients(long_command("*2\r\n$5\r\nWATCH\r\n", 200 * KB, ""));
    assert_in_range(closed_count(), 15, 17);
}

static void arguments_of_blocked_commands_count(void **state)
{
    send_from_twenty_clients(long_command("*3\r\n$5\r\nBLPOP\r\n", 100 * KB, "$1\r\n0\r\n"));
    assert_in_range(closed_count(), 15, 17);
}

/* Only lcore 1 runs, so the command on lcore 0 keeps its claim. */
static void arguments_of_commands_that_wait_for_a_claim_count(void **state)
{
    char *command = long_command("*3\r\n$5\r\nRPUSH\r\n$1\r\nl\r\n", 200 * KB, "");
    size_t len = strlen(command);
    list_create("l", 100000, 10);
    test_node_job_budget(node, 0);
    push(admin, "LREM l 0 y\r\n");
    for (unsigned i = 0; i < 2 * LCORES; i++)
        (void)test_lcore_run(node, i % LCORES);
    for (unsigned i = 0; i < 20; i++) {
        struct test_client *c = clients[i * LCORES + 1];
        test_stream_push(c->stream, command, len / 2);
        test_stream_push(c->stream, command + len / 2, len - len / 2);
        for (unsigned round = 0; round < 5; round++)
            (void)test_lcore_run(node, 1);
    }
    assert_in_range(closed_count(), 15, 17);
    test_node_run(node);
    free(command);
}

static void names_of_subscriptions_count(void **state)
{
    char *command = long_command("*2\r\n$9\r\nSUBSCRIBE\r\n", 100 * KB, "");
    for (unsigned i = 0; i < 20; i++) {
        command[KB] = (char)('a' + i);
        test_send_pieces(clients[i], command, strlen(command), 16 * KB);
        if (!test_is_closed(clients[i]))
            (void)test_replies(clients[i], NULL);
    }
    free(command);
    assert_in_range(closed_count(), 15, 17);
}

static void tracked_prefixes_count(void **state)
{
    char *command = malloc(64 * KB);
    int at = sprintf(command, "CLIENT TRACKING ON BCAST");
    for (int i = 0; i < 15; i++)
        at += sprintf(command + at, " PREFIX %04000d", i);
    sprintf(command + at, "\r\n");
    test_send(admin, command, strlen(command));
    free(command);
    assert_string_equal(test_replies(admin, NULL), "+OK\r\n");
    TEST_SEND(admin, "CLIENT INFO\r\n");
    const char *total = strstr(test_replies(admin, NULL), "tot-mem=");
    assert_in_range(atol(total + strlen("tot-mem=")), 15 * 4000, 80 * KB);
}

static void a_client_is_charged_once_for_a_buffer_that_its_command_keeps(void **state)
{
    char *set = long_command("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n", 600 * KB, "");
    test_send_pieces(clients[0], set, strlen(set), 1448);
    assert_string_equal(test_replies(clients[0], NULL), "+OK\r\n");
    TEST_SAYS(clients[0], "MULTI\r\n", "+OK\r\n");
    test_send_pieces(clients[0], set, strlen(set), 1448);
    TEST_SAYS(clients[0], "EXEC\r\n", "+QUEUED\r\n*1\r\n+OK\r\n");
    free(set);
}

static void a_value_is_charged_for_the_whole_buffer_that_it_keeps(void **state)
{
    char *key = long_command("*3\r\n$4\r\nMSET\r\n$1\r\nk\r\n", 400 * KB, "");
    char *mset = long_command(key, 80 * KB, "$1\r\n1\r\n");
    mset[1] = '5';
    test_send_pieces(admin, mset, strlen(mset), 1448);
    assert_string_equal(test_replies(admin, NULL), "+OK\r\n");
    TEST_SEND(admin, "MEMORY USAGE k\r\n");
    assert_in_range(atol(test_replies(admin, NULL) + 1), 480 * KB, 700 * KB);
    free(key);
    free(mset);
}

static void clients_that_read_are_not_evicted(void **state)
{
    list_create("l", 150, 2 * KB);
    for (unsigned i = 0; i < 20; i++) {
        size_t len;
        TEST_SEND(clients[i], "LRANGE l 0 -1\r\n");
        (void)test_replies(clients[i], &len);
        assert_true(len > 300 * KB);
    }
    assert_int_equal(closed_count(), 0);
}

static void the_largest_client_is_evicted_on_another_lcore(void **state)
{
    list_create("large", 300, 2 * KB);
    list_create("small", 20, 2 * KB);
    TEST_SEND(clients[1], "LRANGE large 0 -1\r\n");
    assert_false(test_is_closed(clients[1]));
    for (unsigned i = 0; i < 10; i++)
        push(clients[i * LCORES], "LRANGE small 0 -1\r\n");
    (void)test_lcore_run(node, 0);
    (void)test_lcore_run(node, 1);
    assert_true(test_is_closed(clients[1]));
    assert_int_equal(closed_count(), 1);
}

static void exempt_clients_do_not_count(void **state)
{
    list_create("l", 300, 2 * KB);
    TEST_SEND(clients[0], "LRANGE l 0 -1\r\n");
    TEST_SEND(clients[0], "CLIENT NO-EVICT on\r\nLRANGE l 0 -1\r\n");
    TEST_SEND(clients[1], "LRANGE l 0 -1\r\n");
    test_stream_reset(clients[1]->stream);
    test_node_run(node);
    TEST_SEND(clients[2], "LRANGE l 0 -1\r\n");
    test_node_config(node, "maxmemory-clients", "0");
    TEST_SEND(clients[3], "LRANGE l 0 -1\r\nLRANGE l 0 -1\r\n");
    assert_false(test_is_closed(clients[0]) || test_is_closed(clients[2]) ||
                 test_is_closed(clients[3]));
}

static void replies_of_clients_that_have_quit_count(void **state)
{
    list_create("l", 50, 2 * KB);
    for (unsigned i = 0; i < CLIENTS; i++) {
        push(clients[i], i % 4 < 2 ? "LRANGE l 0 -1\r\nQUIT\r\n" : "LRANGE l 0 -1\r\n");
        test_stream_eof(clients[i]->stream);
        test_node_run(node);
    }
    struct test_client *kept[CLIENTS];
    unsigned count = 0;
    for (unsigned i = 0; i < CLIENTS; i++) {
        if (!clients[i]->stream->aborted)
            kept[count++] = clients[i];
    }
    assert_in_range(count, 3, 10);
    /* One reads its reply, one resets the connection, and the others time out. */
    size_t len;
    (void)test_replies(kept[0], &len);
    assert_true(len > 100 * KB && kept[0]->stream->closed && !kept[0]->stream->aborted);
    test_stream_reset(kept[1]->stream);
    test_node_advance(node, 60001);
    test_node_run(node);
    for (unsigned i = 2; i < count; i++)
        assert_true(kept[i]->stream->aborted);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(unread_replies_stay_within_the_limit),
        TEST(incomplete_replies_count),
        TEST(unfinished_commands_count),
        TEST(names_of_watched_keys_count),
        TEST(arguments_of_blocked_commands_count),
        TEST(arguments_of_commands_that_wait_for_a_claim_count),
        TEST(names_of_subscriptions_count),
        TEST(tracked_prefixes_count),
        TEST(a_client_is_charged_once_for_a_buffer_that_its_command_keeps),
        TEST(a_value_is_charged_for_the_whole_buffer_that_it_keeps),
        TEST(clients_that_read_are_not_evicted),
        TEST(the_largest_client_is_evicted_on_another_lcore),
        TEST(exempt_clients_do_not_count),
        TEST(replies_of_clients_that_have_quit_count),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
