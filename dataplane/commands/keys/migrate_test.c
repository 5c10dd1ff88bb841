/* MIGRATE: options, replies, propagation, and other clients during a transfer. */
#include "migrate_fixture.h"

static void test_one_key(void **state)
{
    SAYS("SET k hello", OK);
    SEND("MIGRATE 10.0.0.2 7001 k 0 1000");
    assert_int_equal(targets.port, 7001);
    assert_memory_equal(targets.address, "\0\0\0\0\0\0\0\0\0\0\xff\xff\x0a\0\0\2", 16);
    accept_it(0);
    assert_sent(0, SELECT_0 "*4\r\n$7\r\nRESTORE\r\n$1\r\nk\r\n$1\r\n0\r\n$17\r\n", HELLO_LEN,
                "\r\n");
    assert_client_waits();
    answer(0, "+OK\r\n+O");
    assert_client_waits();
    TEST_SAYS(other, "EXISTS k\r\n", ":1\r\n");
    answer(0, "K\r\n");
    assert_replied(OK);
    SAYS("EXISTS k", ":0\r\n");
}

/* MIGRATE is propagated as DEL. */
static void test_propagated(void **state)
{
    struct test_log *log = test_log_new(node);
    SAYS("SET k hello\r\nSET l hello", OK OK);
    SEND("MIGRATE 10.0.0.2 7001 \"\" 0 1000 KEYS k none l");
    accept_it(0);
    answer(0, "+OK\r\n+OK\r\n+OK\r\n");
    assert_replied(OK);
    assert_string_equal(test_log_take(log), "SELECT 0\nSET k hello\nSET l hello\nDEL k l\n");
    test_log_free(log);
}

static void test_nothing_to_do(void **state)
{
    SAYS("MIGRATE 10.0.0.2 7001 k 0 1000", "+NOKEY\r\n");
    SAYS("MIGRATE 10.0.0.2 7001 \"\" 0 1000 KEYS a b", "+NOKEY\r\n");
    SAYS("MIGRATE 10.0.0.2 7001 \"\" 0 1000 KEYS", "+NOKEY\r\n");
    assert_int_equal(targets.count, 0);
}

static void test_invalid_arguments(void **state)
{
    SAYS("SET k hello", OK);
    SAYS("MIGRATE 10.0.0.2 7001 k 0 x", "-ERR value is not an integer or out of range\r\n");
    SAYS("MIGRATE 10.0.0.2 7001 k x 1", "-ERR value is not an integer or out of range\r\n");
    SAYS("MIGRATE 10.0.0.2 7001 k 0 1 BAD", "-ERR syntax error\r\n");
    SAYS("MIGRATE 10.0.0.2 7001 k 0 1 AUTH", "-ERR syntax error\r\n");
    SAYS("MIGRATE 10.0.0.2 7001 k 0 1 AUTH2 a", "-ERR syntax error\r\n");
    SAYS("MIGRATE 10.0.0.2 7001 k 0 1 KEYS k",
         "-ERR When using MIGRATE KEYS option, the key argument must be set to the empty "
         "string\r\n");
    SAYS("MIGRATE \"no where\" 7001 k 0 1", "-IOERR error or timeout connecting to the client\r\n");
    SAYS("MIGRATE 10.0.0.2 0 k 0 1", "-IOERR error or timeout connecting to the client\r\n");
    SAYS("MULTI", OK);
    SAYS("MIGRATE 10.0.0.2 7001 k 0 1", "-ERR Command not allowed inside a transaction\r\n");
    SAYS("DISCARD", OK);
    SAYS("COMMAND GETKEYS MIGRATE h 1 k 0 10", "*1\r\n$1\r\nk\r\n");
    SAYS("COMMAND GETKEYS MIGRATE h 1 \"\" 0 10 AUTH KEYS KEYS KEYS a",
         "*2\r\n$4\r\nKEYS\r\n$1\r\na\r\n");
    assert_int_equal(targets.count, 0);
    SAYS("EXISTS k", ":1\r\n");
}

static void test_all_options(void **state)
{
    SAYS("SET a hello", OK);
    SAYS("SET b hello PX 5000", OK);
    SEND("MIGRATE fd77::2 7001 \"\" 3 1000 REPLACE COPY AUTH2 me secret KEYS a no b");
    assert_memory_equal(targets.address, "\xfd\x77\0\0\0\0\0\0\0\0\0\0\0\0\0\2", 16);
    accept_it(0);
    size_t len;
    char *sent = test_stream_take(target(0), &len);
    static const char greeting[] = "*3\r\n$4\r\nAUTH\r\n$2\r\nme\r\n$6\r\nsecret\r\n"
                                   "*2\r\n$6\r\nSELECT\r\n$1\r\n3\r\n";
    static const char first[] = "*5\r\n$7\r\nRESTORE\r\n$1\r\na\r\n$1\r\n0\r\n$17\r\n";
    static const char second[] = "*5\r\n$7\r\nRESTORE\r\n$1\r\nb\r\n$4\r\n5000\r\n$17\r\n";
    static const char end[] = "\r\n$7\r\nREPLACE\r\n";
    size_t each = HELLO_LEN + sizeof(end) - 1, at = sizeof(greeting) - 1;
    assert_int_equal(len, at + sizeof(first) - 1 + sizeof(second) - 1 + 2 * each);
    assert_memory_equal(sent, greeting, at);
    assert_memory_equal(sent + at, first, sizeof(first) - 1);
    at += sizeof(first) - 1 + each;
    assert_memory_equal(sent + at, second, sizeof(second) - 1);
    assert_memory_equal(sent + len - sizeof(end) + 1, end, sizeof(end) - 1);
    free(sent);
    answer(0, "+OK\r\n+OK\r\n+OK\r\n+OK\r\n");
    assert_replied(OK);
    SAYS("EXISTS a b", ":2\r\n");
}

static void test_the_target_refuses(void **state)
{
    SAYS("MSET a hello b hello c hello", OK);
    SEND("MIGRATE 10.0.0.2 7001 \"\" 0 1000 KEYS a b c");
    accept_it(0);
    free(test_stream_take(target(0), NULL));
    answer(0, "+OK\r\n+OK\r\n-BUSYKEY Target key name already exists.\r\n+OK\r\n");
    assert_replied("-ERR Target instance replied with error: BUSYKEY Target key name already "
                   "exists.\r\n");
    SAYS("MGET a b c", "*3\r\n" NIL "$5\r\nhello\r\n" NIL);
    /* The link is reused, but after an error its selected database is unknown. */
    SEND("MIGRATE 10.0.0.2 7001 b 0 1000");
    assert_int_equal(targets.count, 1);
    assert_sent(0, SELECT_0 "*4\r\n$7\r\nRESTORE\r\n$1\r\nb\r\n$1\r\n0\r\n$17\r\n", HELLO_LEN,
                "\r\n");
    answer(0, "-ERR invalid DB index\r\n+OK\r\n");
    assert_replied("-ERR Target instance replied with error: ERR invalid DB index\r\n");
    SEND("MIGRATE 10.0.0.2 7001 b 0 1000 AUTH secret");
    answer(0, "-ERR unknown command 'AUTH', with args beginning with: 'secret' \r\n+OK\r\n+OK\r\n");
    assert_replied("-ERR Target instance replied with error: ERR unknown command 'AUTH'\r\n");
    SAYS("EXISTS b", ":1\r\n");
}

/* Writers of a key in transfer wait; readers do not. */
static void test_others_meanwhile(void **state)
{
    SAYS("SET k hello", OK);
    SAYS("RPUSH l 1 2 3", ":3\r\n");
    SEND("MIGRATE 10.0.0.2 7001 \"\" 0 1000 KEYS k l");
    accept_it(0);
    TEST_SAYS(other, "GET k\r\n", "$5\r\nhello\r\n");
    TEST_SAYS(other, "LLEN l\r\n", ":3\r\n");
    TEST_SAYS(other, "DUMP no\r\n", NIL);
    TEST_SAYS(other, "APPEND k more\r\n", "");
    struct test_client *third = test_connect(node, 0);
    TEST_SAYS(third, "SET other 1\r\nRPUSH l 4\r\n", OK);
    answer(0, "+OK\r\n+OK\r\n+OK\r\n");
    assert_replied(OK);
    assert_string_equal(test_replies(other, NULL), ":4\r\n");
    assert_string_equal(test_replies(third, NULL), ":1\r\n");
    SAYS("GET k", "$4\r\nmore\r\n");
    SAYS("LLEN l", ":1\r\n");
}

/* SWAPDB runs first, so the key is no longer in MIGRATE's database. */
static void test_concurrent_swapdb(void **state)
{
    static const char swap[] = "SWAPDB 0 1\r\n", migrate[] = "MIGRATE 10.0.0.2 7001 k 0 1000\r\n";
    SAYS("SET k hello", OK);
    test_stream_push(other->stream, swap, strlen(swap)); /* in the same loop iteration */
    test_stream_push(client->stream, migrate, strlen(migrate));
    test_node_run(node);
    assert_string_equal(test_replies(other, NULL), OK);
    assert_replied("+NOKEY\r\n");
    SAYS("SELECT 1", OK);
    SAYS("GET k", "$5\r\nhello\r\n");
}

/* One client disconnects while it waits for the key, another during the transfer. */
static void test_clients_vanish(void **state)
{
    SAYS("SET k hello", OK);
    SEND("MIGRATE 10.0.0.2 7001 k 0 1000");
    TEST_SEND(other, "MIGRATE 10.0.0.3 7001 k 0 1000\r\n");
    test_stream_reset(other->stream);
    test_node_run(node);
    accept_it(0);
    test_stream_reset(client->stream);
    test_node_run(node);
    answer(0, "+OK\r\n+OK\r\n");
    client = test_connect(node, 0);
    SAYS("EXISTS k", ":0\r\n");
    assert_int_equal(targets.count, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_one_key),           TEST(test_propagated),        TEST(test_nothing_to_do),
        TEST(test_invalid_arguments), TEST(test_all_options),       TEST(test_the_target_refuses),
        TEST(test_others_meanwhile),  TEST(test_concurrent_swapdb), TEST(test_clients_vanish),
    };
    return cmocka_run_group_tests_name("migrate", tests, NULL, NULL);
}
