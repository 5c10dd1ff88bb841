/* MIGRATE: large values, slow targets and the bound on queued memory. */
#include "migrate_fixture.h"
#include "migrate_link.h"

enum { CROWD = 60, CROWD_VALUE = 2 << 20 };

/* Starts CROWD migrations of a large value to one target, which reads nothing. */
static void crowd_start(struct test_client *crowd[CROWD])
{
    test_node_config(node, "rdbcompression", "no");
    SAYS("SETRANGE big 2097151 x", ":2097152\r\n");
    for (unsigned i = 0; i < CROWD; i++) {
        crowd[i] = test_connect(node, 0);
        TEST_SEND(crowd[i], "MIGRATE 10.0.0.2 7001 big 0 1000 COPY\r\n");
    }
    for (unsigned i = 0; i < CROWD; i++)
        target(i)->stream.user_ops->connected(&target(i)->stream);
    test_node_run(node);
}

static size_t crowd_queued_bytes(void)
{
    size_t bytes = 0;
    for (unsigned i = 0; i < CROWD; i++)
        bytes += target(i)->stream.out.len;
    return bytes;
}

static void test_a_stalled_target_holds_bounded_memory(void **state)
{
    struct test_client *crowd[CROWD];
    crowd_start(crowd);
    assert_in_range(crowd_queued_bytes(), CROWD_VALUE, (32 << 20) + CROWD_VALUE + 4096);
    /* Another target does not wait for it. */
    SAYS("SET k hello", OK);
    SEND("MIGRATE 10.0.0.3 7001 k 0 1000");
    accept_it(CROWD);
    assert_true(target(CROWD)->stream.out.len > 0);
    answer(CROWD, "+OK\r\n+OK\r\n");
    assert_replied(OK);
    /* All time out together, not one group after the other. */
    test_stream_reset(crowd[CROWD - 1]->stream);
    test_node_advance(node, 1001);
    test_node_run(node);
    for (unsigned i = 0; i < CROWD - 1; i++)
        assert_string_equal(test_replies(crowd[i], NULL),
                            "-IOERR error or timeout writing to target instance\r\n");
}

/* The wait for buffer space is longer than the timeout, but the target makes progress. */
static void test_a_slow_target_serves_all_migrations(void **state)
{
    struct test_client *crowd[CROWD];
    crowd_start(crowd);
    for (unsigned served = 0; served < CROWD;) {
        bool ready[CROWD];
        assert_in_range(crowd_queued_bytes(), CROWD_VALUE, (32 << 20) + CROWD_VALUE + 4096);
        test_node_advance(node, 900);
        test_node_run(node);
        for (unsigned i = 0; i < CROWD; i++)
            ready[i] = target(i)->stream.out.len > 0;
        for (unsigned i = 0; i < CROWD; i++) {
            if (!ready[i])
                continue;
            free(test_stream_take(target(i), NULL));
            answer(i, "+OK\r\n+OK\r\n");
            assert_string_equal(test_replies(crowd[i], NULL), OK);
            served++;
        }
    }
}

/* The values exceed the send queue limit, so the transfer continues as the target reads. */
static void test_large_values(void **state)
{
    char command[64];
    test_node_config(node, "rdbcompression", "no");
    SAYS("SETRANGE big 999999 x", ":1000000\r\n");
    for (unsigned i = 0; i < 3000; i++) {
        test_send(client, command,
                  (size_t)snprintf(command, sizeof(command), "SADD s member:%u\r\n", i));
        test_replies(client, NULL);
    }
    SEND("MIGRATE 10.0.0.2 7001 \"\" 0 1000 KEYS big s big");
    accept_it(0);
    size_t total = 0, len;
    do {
        free(test_stream_take(target(0), &len));
        test_node_run(node);
        total += len;
    } while (len > 0);
    assert_true(total > 2000000);
    answer(0, "+OK\r\n+OK\r\n+OK\r\n+OK\r\n");
    assert_replied(OK);
    SAYS("DBSIZE", ":0\r\n");
}

/* Encoding a value may take longer than the timeout, which applies only to the target. */
static void test_time_that_encoding_takes(void **state)
{
    SAYS("SETRANGE big 64000000 x", ":64000001\r\n");
    SEND("MIGRATE 10.0.0.2 7001 big 0 1000");
    struct stream *s = &target(0)->stream;
    s->user_ops->connected(s);
    for (unsigned i = 0; i < 100000 && s->out.len < 100000; i++) {
        test_lcore_run(node, 0);
        test_node_advance(node, 900);
    }
    assert_true(s->out.len > 100000);
    free(test_stream_take(target(0), NULL));
    answer(0, "+OK\r\n+OK\r\n");
    assert_replied(OK);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_stalled_target_holds_bounded_memory),
        TEST(test_a_slow_target_serves_all_migrations),
        TEST(test_large_values),
        TEST(test_time_that_encoding_takes),
    };
    return cmocka_run_group_tests_name("migrate_budget", tests, NULL, NULL);
}
