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
        TEST(clients_that_read_are_not_evicted),
        TEST(the_largest_client_is_evicted_on_another_lcore),
        TEST(exempt_clients_do_not_count),
        TEST(replies_of_clients_that_have_quit_count),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
