/* Filters of CLIENT LIST and CLIENT KILL. Replies are those of Valkey 9.1. */
#include "one_client.h"

static struct test_client *other;

static int setup_clients(void **state)
{
    setup(state);
    other = test_connect(node, 0);
    SAYS("CLIENT SETNAME one", OK);
    TEST_SAYS(other,
              "CLIENT SETNAME two\r\nCLIENT SETINFO LIB-NAME lib\r\nCLIENT SETINFO LIB-VER 2\r\n",
              OK OK OK);
    TEST_SAYS(other, "SELECT 3\r\n", OK);
    return 0;
}

/* Asserts the names, in order, of the clients that CLIENT LIST returns for the filters. */
static void lists(const char *filters, const char *want)
{
    char names[64] = "";
    test_send(client, "CLIENT LIST ", 12);
    test_send(client, filters, strlen(filters));
    test_send(client, "\r\n", 2);
    const char *got = test_replies(client, NULL);
    assert_int_equal(got[0], '$');
    for (const char *at = got; (at = strstr(at, " name=")) != NULL;) {
        at += 6;
        strncat(names, at, strcspn(at, " "));
        strcat(names, " ");
    }
    if (strcmp(names, want) != 0)
        fail_msg("%s: %s, not %s", filters, names, want);
}

#define MANY_N "NNNNNNNNNNNNNNNNNNNN"

static void test_filters(void **state)
{
    lists("NAME two", "two ");
    lists("name \"\"", "");
    lists("NOT-NAME two", "one ");
    lists("LIB-NAME lib LIB-VER 2", "two ");
    lists("NOT-LIB-NAME lib", "one ");
    lists("DB 3", "two ");
    lists("NOT-DB 3 TYPE normal", "one ");
    lists("ID 1 2 3 NAME two", "two ");
    lists("NOT-ID 1 7", "two ");
    lists("SKIPME yes", "two ");
    lists("SKIPME no", "one two ");
    lists("IP 10.0.0.1", "one two ");
    lists("IP 10.0.0", "");
    lists("FLAGS N", "one two ");
    lists("FLAGS Nx", "");
    lists("FLAGS " MANY_N MANY_N MANY_N MANY_N MANY_N MANY_N MANY_N "x", "");
    lists("USER default", "one two ");
    lists("TYPE normal NOT-TYPE normal", "");
    lists("TYPE pubsub TYPE normal", "one two ");
}

static void test_times(void **state)
{
    lists("MAXAGE 10", "");
    test_node_advance(node, 10000);
    TEST_SAYS(other, "PING\r\n", "+PONG\r\n");
    lists("MAXAGE 10", "one two ");
    lists("MAXAGE 11", "");
    test_node_advance(node, 5000);
    lists("IDLE 5", "two ");
    SAYS("CLIENT KILL MAXAGE 100", ":0\r\n");
    SAYS("CLIENT KILL MAXAGE 15", ":1\r\n");
    assert_true(test_is_closed(other));
}

static void test_kill(void **state)
{
    SAYS("CLIENT KILL NAME one", ":0\r\n"); /* the caller is skipped */
    SAYS("CLIENT KILL ID 1 2 NOT-LIB-NAME lib", ":0\r\n");
    SAYS("CLIENT KILL LIB-NAME lib DB 3", ":1\r\n");
    assert_true(test_is_closed(other));
}

/* Unlike the other filters, where the last one counts, ID and NOT-ID accumulate. */
static void test_repeated_ids(void **state)
{
    struct test_client *third = test_connect(node, 0), *fourth = test_connect(node, 0);
    lists("ID 1 ID 2", "one two ");
    lists("ID 2 ID 2", "two ");
    lists("NOT-ID 1 NOT-ID 3 4", "two ");
    SAYS("CLIENT KILL ID 2 ID 0", "-ERR client-id should be greater than 0\r\n");
    SAYS("CLIENT KILL ID 2 3 NOT-ID 2 NOT-ID 3", ":0\r\n");
    SAYS("CLIENT KILL ID 2 ID 3 ID 4", ":3\r\n");
    assert_true(test_is_closed(other) && test_is_closed(third) && test_is_closed(fourth));
}

/* The index of addresses follows clients that come and go between lookups, in several pieces. */
static void test_by_address(void **state)
{
    enum { CROWD = 200 };
    struct test_client *crowd[CROWD];
    lists("ADDR 10.0.0.1:1002", "two ");
    lists("ADDR 10.0.0.1:1002 NAME one", "");
    lists("ADDR 10.0.0.1:1002 ID 1 2", "two ");
    lists("NOT-ADDR 10.0.0.1:1002", "one ");
    lists("ADDR 10.0.0.1:1003", "");
    for (unsigned i = 0; i < CROWD; i++)
        crowd[i] = test_connect(node, 0);
    TEST_SAYS(crowd[0], "QUIT\r\n", OK);
    SAYS("CLIENT KILL ADDR 10.0.0.1:1003", ":0\r\n");
    SAYS("CLIENT KILL 10.0.0.1:1202", OK);
    assert_true(test_is_closed(crowd[CROWD - 1]) && !test_is_closed(crowd[CROWD - 2]));
    SAYS("CLIENT KILL ADDR 10.0.0.1:1202", ":0\r\n");
}

/* One peer can use the same port for two addresses of the node, and Unix sockets have one name. */
static void test_shared_address(void **state)
{
    static const char *const peers[] = {"10.0.0.9:7", "/run/node:0", "10.0.0.9:7", "/run/node:0"};
    for (unsigned i = 0; i < count_of(peers); i++) {
        char command[32];
        struct test_client *c = test_connect(node, 0);
        strcpy(c->stream->peer, peers[i]);
        test_send(c, command, (size_t)sprintf(command, "CLIENT SETNAME c%u\r\n", i));
        assert_string_equal(test_replies(c, NULL), OK);
    }
    lists("ADDR 10.0.0.9:7", "c0 c2 ");
    lists("ADDR /run/node:0", "c1 c3 ");
    SAYS("CLIENT KILL ADDR 10.0.0.9:7", ":2\r\n");
}

#define TEN "0123456789"
#define LONG TEN TEN TEN TEN TEN TEN TEN TEN TEN TEN TEN TEN TEN TEN

/* Names are compared in full: a long common prefix does not match, nor does a trailing NUL. */
static void test_whole_names(void **state)
{
    TEST_SAYS(other, "CLIENT SETNAME " LONG "\r\n", OK);
    SAYS("CLIENT KILL NAME " LONG "x", ":0\r\n");
    SAYS("CLIENT KILL NAME \"" LONG "\\x00\"", ":0\r\n");
    SAYS("CLIENT KILL NOT-NAME " LONG, ":0\r\n");
    SAYS("CLIENT KILL NAME " LONG, ":1\r\n");
    assert_true(test_is_closed(other));
}

static void test_bad_arguments(void **state)
{
    SAYS("CLIENT LIST IDLE x", "-ERR idle is not an integer or out of range\r\n");
    SAYS("CLIENT LIST IDLE 0", "-ERR idle should be greater than 0\r\n");
    SAYS("CLIENT KILL MAXAGE -1", "-ERR maxage should be greater than 0\r\n");
    SAYS("CLIENT LIST DB 16", "-ERR DB number should be between 0 and 15\r\n");
    SAYS("CLIENT LIST DB x", "-ERR DB is not an integer or out of range\r\n");
    SAYS("CLIENT LIST FLAGS ?", "-ERR Unknown flags found in the provided filter: ?\r\n");
    SAYS("CLIENT LIST USER nobody", "-ERR No such user 'nobody'\r\n");
    SAYS("CLIENT LIST NOT-TYPE foo", "-ERR Unknown client type 'foo'\r\n");
    SAYS("CLIENT LIST NOT-FLAGS z", "-ERR Unknown flags found in the NOT-FLAGS filter: z\r\n");
    SAYS("CLIENT LIST NOT-DB 99", "-ERR NOT-DB number should be between 0 and 15\r\n");
    SAYS("CLIENT LIST NOT-ID 0", "-ERR client-id should be greater than 0\r\n");
    SAYS("CLIENT LIST NOT-IDLE 1", "-ERR syntax error\r\n");
    SAYS("CLIENT LIST NOT-SKIPME yes", "-ERR syntax error\r\n");
    SAYS("CLIENT LIST SKIPME foo", "-ERR syntax error\r\n");
    SAYS("CLIENT LIST TYPE normal NAME", "-ERR syntax error\r\n");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup_clients, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_filters),     TEST(test_times),          TEST(test_kill),
        TEST(test_whole_names), TEST(test_bad_arguments),  TEST(test_repeated_ids),
        TEST(test_by_address),  TEST(test_shared_address),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
