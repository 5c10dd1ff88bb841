/* MIGRATE: host name resolution, and the reuse and failure of connections to targets. */
#include "migrate_fixture.h"
#include "migrate_link.h"
#include "migrate_names.h"

/* The resolver runs in its own thread, and the command polls for the answer every millisecond. */
static void poll_resolver(unsigned answers)
{
    while (atomic_load(&test_resolver.answered) < answers)
        usleep(1000);
    usleep(1000);
    test_node_advance(node, 1);
    test_node_run(node);
}

static void poll_until_opened(unsigned count)
{
    while (targets.count < count)
        poll_resolver(0);
}

/* Times out the running migrations, whose targets never respond. */
static void time_out_all(void)
{
    test_node_advance(node, 60001);
    test_node_run(node);
}

static void assert_opened_to(unsigned last)
{
    assert_memory_equal(targets.address, "\0\0\0\0\0\0\0\0\0\0\xff\xff\x0a\0\0", 15);
    assert_int_equal(targets.address[15], last);
}

static void test_a_name(void **state)
{
    SAYS("MSET a hello b hello c hello", OK);
    SEND("MIGRATE db.test 7001 a 0 60000");
    poll_until_opened(1);
    assert_opened_to(7);
    accept_it(0);
    answer(0, "+OK\r\n+OK\r\n");
    assert_replied(OK);
    /* A cached answer serves several commands, but expires. */
    SEND("MIGRATE db.test 7001 b 0 60000");
    answer(0, "+OK\r\n");
    assert_replied(OK);
    assert_int_equal(atomic_load(&test_resolver.asked), 1);
    atomic_store(&test_resolver.moved, 1);
    test_node_advance(node, 1001);
    SEND("MIGRATE db.test 7001 c 0 60000");
    poll_until_opened(2);
    assert_opened_to(8);
    accept_it(1);
    answer(1, "+OK\r\n+OK\r\n");
    assert_replied(OK);
    SAYS("DBSIZE", ":0\r\n");
}

static void test_a_name_without_an_address(void **state)
{
    SAYS("SET k hello", OK);
    SAYS("MIGRATE none.test 7001 none 0 60000", "+NOKEY\r\n");
    assert_int_equal(atomic_load(&test_resolver.asked), 0);
    SEND("MIGRATE none.test 7001 k 0 60000");
    while (test_is_waiting(client))
        poll_resolver(1);
    assert_replied("-IOERR error or timeout connecting to the client\r\n");
    SAYS("EXISTS k", ":1\r\n");
}

/* Other clients are served meanwhile, and the command times out on schedule. */
static void test_a_resolver_that_hangs(void **state)
{
    SAYS("MSET a hello b hello", OK);
    pthread_mutex_lock(&test_resolver.slow);
    SEND("MIGRATE slow.test 7001 a 0 1000");
    test_node_advance(node, 999);
    test_node_run(node);
    assert_client_waits();
    TEST_SAYS(other, "GET a\r\n", "$5\r\nhello\r\n");
    TEST_SEND(other, "MIGRATE db.test 7001 b 0 60000\r\n");
    poll_until_opened(1);
    assert_replied("-IOERR error or timeout connecting to the client\r\n");
    SAYS("SET a other", OK);
    pthread_mutex_unlock(&test_resolver.slow);
    SEND("MIGRATE slow.test 7002 a 0 60000");
    poll_until_opened(2);
    time_out_all();
}

/* More concurrent host names than the cache has entries. */
static void test_many_names(void **state)
{
    struct test_client *clients[MIGRATE_NAMES_MAX + 2];
    char command[100];
    for (unsigned i = 0; i < count_of(clients); i++) {
        clients[i] = test_connect(node, 0);
        int len = snprintf(command, sizeof(command),
                           "SET k%u v\r\nMIGRATE host-%u %u k%u 0 60000\r\n", i, i, 7000 + i, i);
        test_send(clients[i], command, (size_t)len);
    }
    poll_until_opened(count_of(clients));
    assert_int_equal(atomic_load(&test_resolver.asked), count_of(clients));
    time_out_all();
}

static void test_a_link_is_kept(void **state)
{
    SAYS("MSET a hello b hello", OK);
    SEND("MIGRATE 10.0.0.2 7001 a 0 1000");
    accept_it(0);
    free(test_stream_take(target(0), NULL));
    answer(0, "+OK\r\n+OK\r\n");
    assert_replied(OK);
    SEND("MIGRATE 10.0.0.2 7001 b 0 1000");
    assert_sent(0, "*4\r\n$7\r\nRESTORE\r\n$1\r\nb\r\n$1\r\n0\r\n$17\r\n", HELLO_LEN, "\r\n");
    answer(0, "+OK\r\n");
    assert_replied(OK);
    assert_int_equal(targets.count, 1);
    test_node_advance(node, 9000);
    migrate_links_cron(test_worker(node, 0));
    assert_false(target(0)->aborted);
    test_node_advance(node, 2000);
    migrate_links_cron(test_worker(node, 0));
    assert_true(target(0)->aborted);
}

static void test_few_links_are_kept(void **state)
{
    char command[100];
    for (unsigned i = 0; i < MIGRATE_LINKS_IDLE_MAX + 2; i++) {
        SAYS("SET k hello", OK);
        test_send(client, command,
                  (size_t)snprintf(command, sizeof(command), "MIGRATE 10.0.0.2 %u k 0 1000\r\n",
                                   7000 + i));
        accept_it(i);
        answer(i, "+OK\r\n+OK\r\n");
        assert_replied(OK);
    }
    for (unsigned i = 0; i < targets.count; i++)
        assert_int_equal(target(i)->aborted, i < 2);
}

static void test_a_stale_link_is_replaced(void **state)
{
    SAYS("MSET a hello b hello", OK);
    SEND("MIGRATE 10.0.0.2 7001 a 0 1000");
    accept_it(0);
    answer(0, "+OK\r\n+OK\r\n");
    assert_replied(OK);
    SEND("MIGRATE 10.0.0.2 7001 b 0 1000");
    test_stream_reset(target(0));
    test_node_run(node);
    assert_client_waits();
    accept_it(1);
    assert_sent(1, SELECT_0 "*4\r\n$7\r\nRESTORE\r\n$1\r\nb\r\n$1\r\n0\r\n$17\r\n", HELLO_LEN,
                "\r\n");
    answer(1, "+OK\r\n+OK\r\n");
    assert_replied(OK);
    SAYS("DBSIZE", ":0\r\n");
    /* An idle link is dropped when the target closes it or sends unsolicited data. */
    test_stream_eof(target(1));
    SAYS("SET c hello", OK);
    SEND("MIGRATE 10.0.0.2 7001 c 0 1000");
    accept_it(2);
    answer(2, "+OK\r\n+OK\r\n");
    assert_replied(OK);
    answer(2, "+OK\r\n");
    assert_true(target(2)->aborted);
}

static void test_errors_of_the_link(void **state)
{
    SAYS("MSET a hello b hello", OK);
    SEND("MIGRATE 10.0.0.2 7001 a 0 1000");
    test_node_advance(node, 1001);
    test_node_run(node);
    assert_replied("-IOERR error or timeout connecting to the client\r\n");
    assert_true(target(0)->aborted);
    SEND("MIGRATE 10.0.0.2 7001 a 0 1000");
    test_stream_reset(target(1));
    test_node_run(node);
    assert_replied("-IOERR error or timeout connecting to the client\r\n");
    targets.unreachable = true;
    SAYS("MIGRATE 10.0.0.2 7001 a 0 1000", "-IOERR error or timeout connecting to the client\r\n");
    SEND("INFO commandstats");
    assert_non_null(strstr(test_replies(client, NULL), ",failed_calls=3\r\n"));
    targets.unreachable = false;
    /* The target reads nothing, so the timeout is a write error. */
    SEND("MIGRATE 10.0.0.2 7001 a 0 1000");
    accept_it(2);
    test_node_advance(node, 1001);
    test_node_run(node);
    assert_replied("-IOERR error or timeout writing to target instance\r\n");
    /* The target acknowledges the first key and then stops responding. */
    SEND("MIGRATE 10.0.0.2 7001 \"\" 0 1000 KEYS a b");
    accept_it(3);
    free(test_stream_take(target(3), NULL));
    answer(3, "+OK\r\n+OK\r\n");
    test_node_advance(node, 1001);
    test_node_run(node);
    assert_replied("-IOERR error or timeout reading to target instance\r\n");
    SAYS("MGET a b", "*2\r\n" NIL "$5\r\nhello\r\n");
}

static void test_malformed_replies(void **state)
{
    SAYS("SET a hello", OK);
    SEND("MIGRATE 10.0.0.2 7001 a 0 1000");
    accept_it(0);
    free(test_stream_take(target(0), NULL));
    answer(0, "+OK\r\n:1\r\n");
    assert_replied("-IOERR error or timeout reading to target instance\r\n");
    SEND("MIGRATE 10.0.0.2 7001 a 0 1000");
    accept_it(1);
    free(test_stream_take(target(1), NULL));
    for (unsigned i = 0; i < 30; i++)
        answer(1, "+OK without any end, for ever and ever and ever");
    assert_replied("-IOERR error or timeout reading to target instance\r\n");
    SAYS("EXISTS a", ":1\r\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_name),
        TEST(test_a_name_without_an_address),
        TEST(test_a_resolver_that_hangs),
        TEST(test_many_names),
        TEST(test_a_link_is_kept),
        TEST(test_few_links_are_kept),
        TEST(test_a_stale_link_is_replaced),
        TEST(test_errors_of_the_link),
        TEST(test_malformed_replies),
    };
    return cmocka_run_group_tests_name("migrate_link", tests, NULL, NULL);
}
