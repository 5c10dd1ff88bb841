/* The target's side of MIGRATE's confirmation. keys/migrate_cluster_test.c covers the source. */
#include <stdlib.h>
#include <string.h>
#include "cluster_view.h"
#include "handler.h"
#include "one_replica.h"

#define SLOT_A 15495
#define SOURCE 2
#define WRITE "ASKING\r\nSET a 1\r\n"
#define CONFIRM(ms) "RESTORE-ASKING a 0 \"\" CONFIRM " ms "\r\n"
#define DISCARD "RESTORE-ASKING a 0 \"\" DISCARD\r\n"
#define LATE "-NOREPLICAS The target's replicas did not confirm"
#define ALL_FAILED "-NOREPLICAS All replicas of the target have failed"

static struct cluster_shared shared;
static struct cluster_view *view;

/* The node imports the slot of the key "a", and has one replica, which is online. */
static int importing_setup(void **state)
{
    char *text;
    setup(state);
    ask("PSYNC ? -1\r\n");
    answer(REPLICA_CONTINUE, repl_log_end(log_of()));
    view = cluster_view_alloc(3, 1, 0, &text);
    view->ok = view->primary = true;
    view->self_primary = CLUSTER_VIEW_SELF;
    view->replicas = 1;
    view->slots[SLOT_A] = SOURCE | CLUSTER_VIEW_IMPORTING;
    view->moves[0] = (struct cluster_view_move){SLOT_A, SOURCE};
    view->nodes[SOURCE].redirect = slice_str("10.0.0.2:7001");
    atomic_store(&shared.view, view);
    atomic_store(&shared.lease_until_us, UINT64_MAX);
    test_node_shared(node)->cluster = &shared;
    test_node_config(node, "migrate-replica-timeout", "1000");
    TEST_SAYS(client, WRITE, OK OK);
    return 0;
}

static int importing_teardown(void **state)
{
    teardown(state);
    free(view);
    return 0;
}

static void acknowledge(void)
{
    char ack[64];
    snprintf(ack, sizeof(ack), "REPLCONF ACK %llu\r\n", (unsigned long long)repl_log_end(log_of()));
    ask(ack);
}

/* An empty start means that the client must still be waiting. */
static void assert_reply_after(int64_t ms, const char *start)
{
    test_node_advance(node, ms);
    run();
    const char *got = test_replies(client, NULL);
    if (strncmp(got, start, start[0] ? strlen(start) : 1) != 0)
        fail_msg("got \"%s\", expected \"%s\"", got, start);
}

static void test_waits_for_the_replica(void **state)
{
    TEST_SAYS(client, CONFIRM("500"), "");
    ask("REPLCONF ACK 1\r\n");
    assert_reply_after(100, "");
    acknowledge();
    assert_reply_after(0, OK);
    TEST_SAYS(client, "ASKING\r\nGET a\r\n", OK "$1\r\n1\r\n");
}

static void test_the_shorter_timeout_applies(void **state)
{
    TEST_SAYS(client, CONFIRM("500"), "");
    assert_reply_after(499, "");
    assert_reply_after(1, LATE);
    TEST_SAYS(client, CONFIRM("9223372036854775807"), "");
    assert_reply_after(999, "");
    assert_reply_after(1, LATE);
    test_node_config(node, "migrate-replica-timeout", "0");
    TEST_SAYS(client, CONFIRM("500"), OK);
}

static void test_which_replicas_count(void **state)
{
    view->replicas = 0;
    TEST_SAYS(client, CONFIRM("500"), OK);
    view->replicas = 1;
    TEST_SAYS(client, CONFIRM("500"), "");
    view->replicas_failed = 1;
    assert_reply_after(5, ALL_FAILED);
    /* The second replica is not connected. */
    view->replicas = 2;
    view->replicas_failed = 0;
    TEST_SAYS(client, CONFIRM("500"), "");
    acknowledge();
    assert_reply_after(5, "");
    view->replicas_failed = 1;
    assert_reply_after(5, OK);
}

/* A long key makes the command run on a fiber. */
static void test_on_a_fiber(void **state)
{
    enum { KEY_LEN = WORK_BYTES_MAX + 10 };
    static char request[KEY_LEN + 128];
    size_t len = (size_t)snprintf(request, sizeof(request),
                                  "*6\r\n$14\r\nRESTORE-ASKING\r\n$%d\r\n{a}%0*d\r\n$1\r\n0\r\n"
                                  "$0\r\n\r\n$7\r\nCONFIRM\r\n$3\r\n500\r\n",
                                  KEY_LEN, KEY_LEN - 3, 0);
    test_send(client, request, len);
    assert_reply_after(100, "");
    assert_reply_after(500, LATE);
    test_send(client, request, len);
    acknowledge();
    assert_reply_after(10, OK);
}

static void test_discard(void **state)
{
    view->slots[SLOT_A] = CLUSTER_VIEW_SELF;
    TEST_SAYS(client, DISCARD "EXISTS a\r\n", OK ":1\r\n");
    view->slots[SLOT_A] = SOURCE | CLUSTER_VIEW_IMPORTING;
    run();
    test_replies(replica, NULL);
    TEST_SAYS(client, DISCARD DISCARD "DBSIZE\r\n", OK OK ":0\r\n");
    run();
    assert_string_equal(test_replies(replica, NULL), "*2\r\n$3\r\nDEL\r\n$1\r\na\r\n");
}

static void test_with_full_memory(void **state)
{
    test_node_config(node, "maxmemory", "2");
    TEST_SEND(client, "RESTORE-ASKING a 0 payload REPLACE\r\n");
    assert_reply_after(0, "-OOM");
    run();
    acknowledge();
    TEST_SAYS(client, CONFIRM("500") DISCARD "DBSIZE\r\n", OK OK ":0\r\n");
}

static void test_bad_requests(void **state)
{
    static const char syntax[] = "-ERR syntax error\r\n";
    TEST_SAYS(client, CONFIRM("0"), syntax);
    TEST_SAYS(client, CONFIRM("soon"), syntax);
    TEST_SAYS(client, CONFIRM(""), syntax);
    TEST_SAYS(client, "RESTORE-ASKING a 0 payload DISCARD\r\n", syntax);
    TEST_SAYS(client, "ASKING\r\nMULTI\r\n" CONFIRM("500") "EXEC\r\n",
              OK OK "+QUEUED\r\n*1\r\n-ERR syntax error\r\n");
    test_node_shared(node)->cluster = NULL;
    TEST_SAYS(client, DISCARD, syntax);
}

#define IMPORTING(name) cmocka_unit_test_setup_teardown(name, importing_setup, importing_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        IMPORTING(test_waits_for_the_replica),
        IMPORTING(test_the_shorter_timeout_applies),
        IMPORTING(test_which_replicas_count),
        IMPORTING(test_on_a_fiber),
        IMPORTING(test_discard),
        IMPORTING(test_with_full_memory),
        IMPORTING(test_bad_requests),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
