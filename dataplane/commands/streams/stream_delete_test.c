/* XDELEX and XACKDEL. Replies are those of Redis 8.12. */
#include "one_client.h"

#define ROWS(n, rows) "*" n "\r\n" rows
#define NONE "*4\r\n:0\r\n$-1\r\n$-1\r\n*-1\r\n"
/* The XPENDING reply for one entry of consumer c. */
#define ONE_PENDING(id) \
    "*4\r\n:1\r\n$3\r\n" id "\r\n$3\r\n" id "\r\n*1\r\n*2\r\n$1\r\nc\r\n$1\r\n1\r\n"

/* Groups g and h have read 1-0 to 3-0. No group has read 4-0. */
static int setup_groups(void **state)
{
    setup(state);
    for (char id = '1'; id <= '4'; id++) {
        char text[] = "XADD s 1-0 a 1\r\n", want[] = "$3\r\n1-0\r\n";
        text[7] = want[4] = id;
        test_send(client, text, sizeof(text) - 1);
        assert_string_equal(test_replies(client, NULL), want);
    }
    SAYS("XGROUP CREATE s g 0\r\nXGROUP CREATE s h 0", OK OK);
    TEST_SEND(client, "XREADGROUP GROUP g c COUNT 3 STREAMS s >\r\n"
                      "XREADGROUP GROUP h c COUNT 3 STREAMS s >\r\n");
    test_replies(client, NULL);
    return 0;
}

static void test_keepref(void **state)
{
    SAYS("XDELEX s IDS 2 1-0 9-0", ROWS("2", ":1\r\n:-1\r\n"));
    SAYS("XDELEX s KEEPREF IDS 1 1-0", ROWS("1", ":-1\r\n"));
    SAYS("XACKDEL s g IDS 2 2-0 4-0", ROWS("2", ":1\r\n:-1\r\n"));
    SAYS("XACKDEL s g IDS 2 1-0 2-0 KEEPREF", ROWS("2", ":1\r\n:-1\r\n"));
    SAYS("XPENDING s g", ONE_PENDING("3-0"));
    SAYS("XLEN s", ":2\r\n");
}

static void test_delref(void **state)
{
    SAYS("XDELEX s DELREF IDS 1 1-0", ROWS("1", ":1\r\n"));
    SAYS("XACKDEL s g DELREF IDS 1 2-0", ROWS("1", ":1\r\n"));
    SAYS("XPENDING s g", ONE_PENDING("3-0"));
    SAYS("XPENDING s h", ONE_PENDING("3-0"));
    SAYS("XDEL s 3-0", ":1\r\n");
    SAYS("XDELEX s DELREF IDS 1 3-0", ROWS("1", ":-1\r\n"));
    SAYS("XPENDING s h", NONE);
}

static void test_acked(void **state)
{
    SAYS("XDELEX s ACKED IDS 3 1-0 4-0 9-0", ROWS("3", ":2\r\n:2\r\n:-1\r\n"));
    SAYS("XACKDEL s g ACKED IDS 1 1-0", ROWS("1", ":2\r\n"));
    SAYS("XACKDEL s h ACKED IDS 1 1-0", ROWS("1", ":1\r\n"));
    SAYS("XLEN s", ":3\r\n");
    SAYS("XADD t 1-0 a 1", "$3\r\n1-0\r\n");
    SAYS("XDELEX t ACKED IDS 1 1-0", ROWS("1", ":1\r\n"));
}

static void test_acked_of_a_deleted_entry(void **state)
{
    SAYS("XDEL s 1-0", ":1\r\n");
    SAYS("XDELEX s ACKED IDS 1 1-0", ROWS("1", ":-1\r\n"));
    SAYS("XACKDEL s g ACKED IDS 1 1-0", ROWS("1", ":1\r\n"));
    SAYS("XACK s h 1-0", ":1\r\n");
}

/* With three entries in a node, the first node has enough entries, but all of them are pending. */
static void test_acked_trim_passes_a_node(void **state)
{
    test_node_config(node, "stream-node-max-entries", "3");
    TEST_SEND(client, "XADD t 1 a 1\r\nXADD t 2 a 1\r\nXADD t 3 a 1\r\nXADD t 4 a 1\r\n"
                      "XADD t 5 a 1\r\nXGROUP CREATE t g 0\r\nXREADGROUP GROUP g c STREAMS t >\r\n"
                      "XACK t g 4 5\r\n");
    test_replies(client, NULL);
    SAYS("XTRIM t MAXLEN 4 ACKED", ":1\r\n");
    SAYS("XRANGE t 4 4", "*0\r\n");
}

static void test_nothing_there(void **state)
{
    SAYS("XDELEX no IDS 2 1-0 x", ROWS("2", ":-1\r\n:-1\r\n"));
    SAYS("XACKDEL no g IDS 1 1-0", ROWS("1", ":-1\r\n"));
    SAYS("XACKDEL s no IDS 1 1-0", ROWS("1", ":-1\r\n"));
    SAYS("SADD x 1", ":1\r\n");
    SAYS("XDELEX x IDS 1 1-0", WRONG_TYPE);
    SAYS("XACKDEL x g IDS 1 1-0", WRONG_TYPE);
}

#define SYNTAX "-ERR syntax error\r\n"

static void test_bad_arguments(void **state)
{
    SAYS("XDELEX s IDS 2 4-0",
         "-ERR The `numids` parameter must match the number of arguments\r\n");
    SAYS("XDELEX s IDS 0 4-0", "-ERR Number of IDs must be a positive integer\r\n");
    SAYS("XDELEX s IDS x 4-0", "-ERR Number of IDs must be a positive integer\r\n");
    SAYS("XDELEX s IDS 1 4-0 5-0", SYNTAX);
    SAYS("XDELEX s KEEPREF DELREF IDS 1 4-0", SYNTAX);
    SAYS("XDELEX s FOO IDS 1 4-0", SYNTAX);
    SAYS("XDELEX s ACKED ACKED ACKED", SYNTAX);
    SAYS("XDELEX s IDS 2 4-0 x", "-ERR Invalid stream ID specified as stream command argument\r\n");
    SAYS("XLEN s", ":4\r\n");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup_groups, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_keepref),
        TEST(test_delref),
        TEST(test_acked),
        TEST(test_nothing_there),
        TEST(test_bad_arguments),
        TEST(test_acked_of_a_deleted_entry),
        TEST(test_acked_trim_passes_a_node),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
