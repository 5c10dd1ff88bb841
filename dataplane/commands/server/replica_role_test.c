/* Client-visible behaviour of a node that is, or was, a replica. */
#include "keyhash.h"
#include "one_replica.h"
#include "slot_drop.h"

/* Drops the slot's keys, one time slice per loop iteration. */
static void slot_drops(unsigned slot)
{
    struct worker *w = test_worker(node, 0);
    slot_drop_order(w, slot);
    for (unsigned i = 0; i < 3; i++) {
        w->now_us++;
        mailbox_run(&w->mailbox, w, 1);
    }
}

/* A primary incrementally deletes the keys of a slot that has moved. A replica deletes nothing. */
static void test_replica_keeps_moved_slots(void **state)
{
    _Atomic(bool) *follows = &test_node_shared(node)->follows;
    struct key key = key_of(slice_str("a"));
    TEST_SAYS(client, "SET a 1\r\n", OK);
    atomic_store(follows, true);
    slot_drops(key.slot);
    TEST_SAYS(client, "GET a\r\n", "$1\r\n1\r\n");
    atomic_store(follows, false);
    slot_drops(key.slot);
    TEST_SAYS(client, "GET a\r\n", "$-1\r\n");
}

/* The control thread's clock may be slightly ahead of an lcore's. */
static void test_info_of_a_link_just_lost(void **state)
{
    const struct repl_view view = {.role = REPL_ROLE_REPLICA,
                                   .link = REPL_LINK_CONNECT,
                                   .link_down_since_us = test_worker(node, 0)->now_us + 500};
    role_show(&view);
    test_send(client, "INFO replication\r\n", 18);
    assert_non_null(strstr(test_replies(client, NULL), "master_link_down_since_seconds:0\r\n"));
    role_show(NULL);
}

static bool answers_with(const char *request, const char *part)
{
    test_send(client, request, strlen(request));
    return strstr(test_replies(client, NULL), part) != NULL;
}

static void test_role_in_replies(void **state)
{
    static const struct repl_view view = {
        .role = REPL_ROLE_REPLICA, .link = REPL_LINK_CONNECT, .synced = true};
    static const struct repl_view without_data = {.role = REPL_ROLE_REPLICA,
                                                  .link = REPL_LINK_CONNECT};
    assert_true(answers_with("HELLO 2\r\n", "$4\r\nrole\r\n$6\r\nmaster\r\n"));
    role_show(&view);
    assert_true(answers_with("HELLO 2\r\n", "$4\r\nrole\r\n$7\r\nreplica\r\n"));
    assert_true(answers_with("ROLE\r\n", "$7\r\nconnect\r\n:-1\r\n"));
    assert_true(answers_with("INFO replication\r\n", "slave_repl_offset:0\r\n"));
    role_show(&without_data);
    assert_true(answers_with("INFO replication\r\n", "slave_repl_offset:1\r\n")); /* as in Redis */
    role_show(NULL);
    assert_true(answers_with("INFO clients\r\n", "connected_clients:2\r\n"));
    ask("PSYNC ? -1\r\n");
    answer(REPLICA_CONTINUE, repl_log_end(log_of()));
    assert_true(answers_with("INFO clients\r\n", "connected_clients:1\r\n"));
}

/* EXEC is rejected even if its commands were queued before the data became stale. */
static void test_transactions_do_not_read_stale_data(void **state)
{
    static const struct repl_view lost = {.role = REPL_ROLE_REPLICA, .link = REPL_LINK_CONNECT};
    _Atomic(bool) *follows = &test_node_shared(node)->follows;
    test_node_config(node, "replica-serve-stale-data", "no");
    TEST_SAYS(client, "MULTI\r\nGET a\r\n", "+OK\r\n+QUEUED\r\n");
    role_show(&lost);
    atomic_store(follows, true);
    assert_true(
        answers_with("EXEC\r\n", "-EXECABORT Transaction discarded because of: MASTERDOWN "));
    TEST_SAYS(client, "MULTI\r\nROLE\r\nDISCARD\r\n", "+OK\r\n+QUEUED\r\n+OK\r\n");
    TEST_SAYS(client, "MULTI\r\nECHO a\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n*1\r\n$1\r\na\r\n");
    atomic_store(follows, false);
    role_show(NULL);
}

/* While a primary reloads its AOF, it follows the file like a replication stream. Clients cannot
 * write, regardless of replica-read-only, and blocked clients stay blocked. */
static void test_a_primary_that_follows_its_file(void **state)
{
    static const struct repl_view leads = {.role = REPL_ROLE_PRIMARY};
    _Atomic(bool) *follows = &test_node_shared(node)->follows;
    struct test_client *waiter = test_connect(node, 0);
    test_node_config(node, "replica-read-only", "no");
    TEST_SAYS(waiter, "BLPOP queue 0\r\n", "");
    role_show(&leads);
    atomic_store(follows, true);
    assert_true(answers_with("SET a 1\r\n", "-LOADING "));
    test_node_advance(node, 1000);
    test_node_run(node);
    assert_true(test_is_waiting(waiter));
    atomic_store(follows, false);
    TEST_SAYS(client, "RPUSH queue 1\r\n", ":1\r\n");
    assert_string_equal(test_replies(waiter, NULL), "*2\r\n$5\r\nqueue\r\n$1\r\n1\r\n");
    role_show(NULL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_replica_keeps_moved_slots),
        TEST(test_info_of_a_link_just_lost),
        TEST(test_role_in_replies),
        TEST(test_transactions_do_not_read_stale_data),
        TEST(test_a_primary_that_follows_its_file),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
