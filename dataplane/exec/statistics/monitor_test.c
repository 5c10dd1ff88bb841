/* MONITOR: what is shown, to whom, and what is not. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include "test_node.h"

static struct test_node *node;
static struct test_client *client, *other, *watcher;

static int setup(void **state)
{
    node = test_node_new(2);
    client = test_connect(node, 0);
    other = test_connect(node, 1);
    watcher = test_connect(node, 1);
    TEST_SAYS(watcher, "MONITOR\r\n", "+OK\r\n");
    return 0;
}

static int teardown(void **state)
{
    test_node_free(node);
    return 0;
}

#define STAMP "+1700000000.000000 [0 10.0.0.1:1001] "

static void expect(const char *want)
{
    assert_string_equal(test_replies(watcher, NULL), want);
}

static void test_commands_are_shown(void **state)
{
    TEST_SEND(client, "SET k \"a b\\r\\n\\x01\\\"\\\\\"\r\nget k\r\n");
    expect(STAMP "\"SET\" \"k\" \"a b\\r\\n\\x01\\\"\\\\\"\r\n" STAMP "\"get\" \"k\"\r\n");
    TEST_SEND(other, "PING\r\n");
    expect("+1700000000.000000 [0 10.0.0.1:1002] \"PING\"\r\n");
    TEST_SEND(client, "NOSUCH x\r\nGET\r\n");
    expect("");
}

static void test_secrets_are_not_shown(void **state)
{
    TEST_SEND(client, "AUTH secret\r\nCONFIG GET x\r\nHELLO 2 AUTH default secret\r\n");
    const char *shown = test_replies(watcher, NULL);
    assert_null(strstr(shown, "secret"));
    assert_null(strstr(shown, "CONFIG"));
    assert_non_null(strstr(shown, "\"AUTH\" \"(redacted)\"\r\n"));
}

static void test_transactions(void **state)
{
    TEST_SEND(client, "MULTI\r\nINCR k\r\nEXEC\r\n");
    expect(STAMP "\"MULTI\"\r\n" STAMP "\"INCR\" \"k\"\r\n" STAMP "\"EXEC\"\r\n");
    test_replies(client, NULL);
    TEST_SAYS(client, "MULTI\r\nMONITOR\r\nEXEC\r\n",
              "+OK\r\n+QUEUED\r\n*1\r\n-ERR MONITOR isn't allowed for DENY BLOCKING client\r\n");
}

/* Once, when it begins. */
static void test_waiting_commands(void **state)
{
    TEST_SEND(client, "BLPOP k 0\r\n");
    expect(STAMP "\"BLPOP\" \"k\" \"0\"\r\n");
    TEST_SEND(other, "RPUSH k x\r\n");
    expect("+1700000000.000000 [0 10.0.0.1:1002] \"RPUSH\" \"k\" \"x\"\r\n");
}

static void test_it_only_watches(void **state)
{
    TEST_SAYS(watcher, "GET k\r\nSET k 1\r\nPUBLISH a b\r\n",
              "-ERR Replica can't interact with the keyspace\r\n"
              "-ERR Replica can't interact with the keyspace\r\n"
              "-ERR Replica can't interact with the keyspace\r\n");
    TEST_SEND(watcher, "PING\r\n");
    expect("+PONG\r\n+1700000000.000000 [0 10.0.0.1:1003] \"PING\"\r\n");
}

static void test_its_end(void **state)
{
    TEST_SEND(client, "CLIENT LIST ID 3\r\n");
    assert_non_null(strstr(test_replies(client, NULL), " flags=O "));
    test_replies(watcher, NULL);
    TEST_SAYS(watcher, "RESET\r\n", "+RESET\r\n");
    TEST_SEND(client, "PING\r\n");
    expect("");
    TEST_SAYS(watcher, "MONITOR\r\nMONITOR\r\n", "+OK\r\n+OK\r\n");
    test_stream_reset(watcher->stream);
    test_node_run(node);
    TEST_SEND(client, "PING\r\n");
}

/* It does not read: it is closed, and nobody else is the worse for it. */
static void test_output_limit(void **state)
{
    test_node_config(node, "client-output-buffer-limit", "normal 100000 0 0");
    char *text = malloc(20000);
    memset(text, 'x', 20000);
    memcpy(text, "ECHO ", 5);
    memcpy(text + 19998, "\r\n", 2);
    for (int i = 0; i < 20; i++) {
        test_send(client, text, 20000);
        test_replies(client, NULL);
    }
    assert_true(test_is_closed(watcher));
    free(text);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_commands_are_shown, setup, teardown),
        cmocka_unit_test_setup_teardown(test_secrets_are_not_shown, setup, teardown),
        cmocka_unit_test_setup_teardown(test_transactions, setup, teardown),
        cmocka_unit_test_setup_teardown(test_waiting_commands, setup, teardown),
        cmocka_unit_test_setup_teardown(test_it_only_watches, setup, teardown),
        cmocka_unit_test_setup_teardown(test_its_end, setup, teardown),
        cmocka_unit_test_setup_teardown(test_output_limit, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
