/* WAIT, and the replica side of WAITAOF. persistence/aof_test.c covers the local AOF. */
#include "one_replica.h"

static void test_wait(void **state)
{
    char ack[64];
    TEST_SAYS(client, "WAIT 0 0\r\n", ":0\r\n");
    TEST_SAYS(client, "WAIT x 0\r\n", "-ERR value is not an integer or out of range\r\n");
    TEST_SAYS(client, "WAIT 1 -1\r\n", "-ERR timeout is negative\r\n");
    ask("PSYNC ? -1\r\n");
    answer(REPLICA_CONTINUE, repl_log_end(log_of()));
    test_replies(replica, NULL);
    TEST_SAYS(client, "SET a 1\r\nWAIT 1 0\r\n", OK);
    uint64_t offset = repl_log_end(log_of());
    run();
    const char *got = test_replies(replica, NULL);
    assert_non_null(strstr(got, "$8\r\nREPLCONF\r\n$6\r\nGETACK\r\n$1\r\n*\r\n"));
    ask("REPLCONF ACK 1\r\n");
    assert_string_equal(test_replies(client, NULL), "");
    snprintf(ack, sizeof(ack), "REPLCONF ACK %llu\r\n", (unsigned long long)offset);
    ask(ack);
    assert_string_equal(test_replies(client, NULL), ":1\r\n");
    TEST_SAYS(client, "MULTI\r\nWAIT 5 0\r\nEXEC\r\n", OK "+QUEUED\r\n*1\r\n:1\r\n");
}

static void acknowledge(uint64_t offset)
{
    char ack[64];
    snprintf(ack, sizeof(ack), "REPLCONF ACK %llu\r\n", (unsigned long long)offset);
    ask(ack);
}

/* The control thread doubts a link when another one arrives from the same address. The first
 * acknowledgements may have been sent before the replica left this one. */
static void test_a_doubted_link_counts_after_it_acks_new_bytes(void **state)
{
    ask("PSYNC ? -1\r\n");
    answer(REPLICA_CONTINUE, repl_log_end(log_of()));
    for (unsigned doubts = 0; doubts < 2; doubts++) {
        TEST_SAYS(client, "SET a 1\r\n", OK);
        atomic_store(&test_node_shared(node)->repl.replicas[0].doubted, true);
        TEST_SAYS(client, "WAIT 1 0\r\n", "");
        run();
        test_replies(replica, nullptr);
        uint64_t before = repl_log_end(log_of());
        acknowledge(before);
        acknowledge(before);
        assert_string_equal(test_replies(client, nullptr), "");
        assert_string_equal(test_replies(replica, nullptr),
                            "*3\r\n$8\r\nREPLCONF\r\n$6\r\nGETACK\r\n$1\r\n*\r\n");
        acknowledge(repl_log_end(log_of()));
        assert_string_equal(test_replies(client, nullptr), ":1\r\n");
    }
}

static void test_wait_ignores_future_offsets(void **state)
{
    ask("PSYNC ? -1\r\n");
    answer(REPLICA_CONTINUE, repl_log_end(log_of()));
    ask("REPLCONF ACK 9223372036854775807\r\n");
    TEST_SAYS(client, "SET a 1\r\nWAIT 1 100\r\n", OK);
    test_node_advance(node, 100);
    run();
    assert_string_equal(test_replies(client, NULL), ":0\r\n");
}

static void test_wait_ends(void **state)
{
    TEST_SAYS(client, "WAIT 1 100\r\n", "");
    test_node_advance(node, 100);
    run();
    assert_string_equal(test_replies(client, NULL), ":0\r\n");
    TEST_SAYS(client, "WAIT 1 0\r\n", "");
    TEST_SAYS(replica, "CLIENT UNBLOCK 2\r\n", ":1\r\n");
    assert_string_equal(test_replies(client, NULL), ":0\r\n");
    TEST_SAYS(client, "WAIT 1 0\r\n", "");
    test_stream_eof(client->stream);
    run();
    assert_true(test_is_closed(client));
}

/* On a replica, acknowledgements refer to a different stream, and only that stream may enter the
 * log. */
static void test_wait_ends_with_the_role(void **state)
{
    static const struct repl_view view = {.role = REPL_ROLE_REPLICA};
    ask("PSYNC ? -1\r\n");
    answer(REPLICA_CONTINUE, repl_log_end(log_of()));
    TEST_SAYS(client, "SET a 1\r\nWAIT 1 0\r\n", OK);
    role_show(&view);
    uint64_t end = repl_log_end(log_of());
    assert_string_equal(test_replies(client, NULL),
                        "-UNBLOCKED force unblock from blocking operation, instance state changed "
                        "(master -> replica?)\r\n");
    run();
    assert_true(test_is_closed(client)); /* so that it reconnects to the primary */
    assert_int_equal(repl_log_end(log_of()), end);
    role_show(NULL);
}

/* Replies of Redis 8.8 and Valkey 9.1. */
static void test_waitaof(void **state)
{
    char ack[100];
    TEST_SAYS(client, "WAITAOF 0 0 0\r\n", "*2\r\n:0\r\n:0\r\n");
    TEST_SAYS(client, "WAITAOF 2 0 0\r\n",
              "-ERR value is out of range, value must between 0 and 1\r\n");
    TEST_SAYS(client, "WAITAOF 0 -1 0\r\n", "-ERR value is out of range, must be positive\r\n");
    TEST_SAYS(client, "WAITAOF 0 x 0\r\n", "-ERR value is out of range, must be positive\r\n");
    TEST_SAYS(client, "WAITAOF x 0 0\r\n", "-ERR value is not an integer or out of range\r\n");
    TEST_SAYS(client, "WAITAOF 0 0 -1\r\n", "-ERR timeout is negative\r\n");
    TEST_SAYS(client, "WAITAOF 1 0 0\r\n",
              "-ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled.\r\n");
    ask("PSYNC ? -1\r\n");
    answer(REPLICA_CONTINUE, repl_log_end(log_of()));
    TEST_SAYS(client, "SET a 1\r\nWAITAOF 0 1 0\r\n", OK);
    unsigned long long offset = repl_log_end(log_of());
    run();
    assert_non_null(strstr(test_replies(replica, NULL), "GETACK"));
    snprintf(ack, sizeof(ack), "REPLCONF ACK %llu\r\n", offset);
    ask(ack);
    snprintf(ack, sizeof(ack), "REPLCONF ACK %llu FACK 1\r\n", offset);
    ask(ack);
    assert_string_equal(test_replies(client, NULL), "");
    snprintf(ack, sizeof(ack), "REPLCONF ACK %llu FACK %llu\r\n", offset, offset);
    ask(ack);
    assert_string_equal(test_replies(client, NULL), "*2\r\n:0\r\n:1\r\n");
    TEST_SAYS(client, "EVAL \"return redis.call('waitaof', 0, 3, 0)\" 0\r\n", "*2\r\n:0\r\n:1\r\n");
    TEST_SAYS(client, "SET a 2\r\nWAITAOF 0 1 100\r\n", OK);
    ask("REPLCONF ACK 9223372036854775807 FACK x\r\n");
    test_node_advance(node, 100);
    run();
    assert_string_equal(test_replies(client, NULL), "*2\r\n:0\r\n:0\r\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_wait),
        TEST(test_wait_ignores_future_offsets),
        TEST(test_a_doubted_link_counts_after_it_acks_new_bytes),
        TEST(test_wait_ends),
        TEST(test_wait_ends_with_the_role),
        TEST(test_waitaof),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
