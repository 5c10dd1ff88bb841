/* Conditional writes of strings, and MSETEX. Replies are those of Redis 8.8 and, where it has the
 * command or the option, Valkey 9.1. */
#include "one_client.h"

#define LARGE_DIGEST "2e249ef736ae0cb1"
#define SYNTAX "-ERR syntax error\r\n"

static void test_set_if_equal(void **state)
{
    SAYS("SET k a", OK);
    SAYS("SET k b IFEQ a", OK);
    SAYS("SET k c IFEQ a", NIL);
    SAYS("SET k c IFEQ b GET", ONE("b"));
    SAYS("SET k d GET IFEQ x", ONE("c"));
    SAYS("GET k", ONE("c"));
    SAYS("SET no d IFEQ x GET", NIL);
    SAYS("SET no d IFEQ \"\"", NIL);
    SAYS("EXISTS no", ":0\r\n");
    SAYS("SET k d IFEQ C", NIL);
    SAYS("SET k get IFEQ c", OK);
    SAYS("SET k 1 IFEQ GET", NIL);
    SAYS("SET k 12 IFEQ get", OK);
    SAYS("SET k 13 IFEQ 12", OK);
    SAYS("SET k e IFEQ 13 NX", SYNTAX);
    SAYS("SET k e NX IFEQ 13", SYNTAX);
    SAYS("SET k e IFEQ 13 IFEQ 13", SYNTAX);
    SAYS("SET k e IFEQ", SYNTAX);
}

static void test_set_if_not_equal(void **state)
{
    SAYS("SET k a IFNE b", OK);
    SAYS("SET k b IFNE a", NIL);
    SAYS("SET k b IFNE a GET", ONE("a"));
    SAYS("SET k b IFNE c GET", ONE("a"));
    SAYS("GET k", ONE("b"));
}

static void test_set_if_with_time(void **state)
{
    SAYS("SET k a", OK);
    SAYS("SET k b EX 100 IFEQ x", NIL);
    SAYS("TTL k", ":-1\r\n");
    SAYS("SET k b IFEQ a EX 100", OK);
    SAYS("SET k c KEEPTTL IFEQ b", OK);
    SAYS("TTL k", ":100\r\n");
    SAYS("SET k d IFEQ c", OK);
    SAYS("TTL k", ":-1\r\n");
    SAYS("SET k e IFEQ x EX 0", "-ERR invalid expire time in 'set' command\r\n");
    SAYS("SET k old PX 10", OK);
    test_node_advance(node, 11);
    SAYS("SET k new IFEQ old", NIL);
    SAYS("SET k new IFNE old", OK);
}

#define BAD_DIGEST "-ERR must be exactly 16 hexadecimal characters\r\n"

static void test_digests(void **state)
{
    SAYS("DIGEST k", NIL);
    SAYS("SET k hello", OK);
    SAYS("DIGEST k", "$16\r\n9555e8555c62dcfd\r\n");
    SAYS("SET k hello IFDEQ 9555E8555C62DCFD", OK);
    SAYS("SET k hello IFDNE 9555e8555c62dcfd", NIL);
    SAYS("SET k hello IFDEQ zz55e8555c62dcfd", NIL);
    SAYS("SET k hello IFDEQ 1", BAD_DIGEST);
    SAYS("SET no 1 IFDEQ 1", NIL);
    SAYS("SET k 12345 IFDNE 0000000000000000", OK);
    SAYS("DIGEST k", "$16\r\nf34099ede96b5581\r\n");
    SAYS("SET k \"\"", OK);
    SAYS("DIGEST k", "$16\r\n2d06800538d394c2\r\n");
}

static void test_other_types(void **state)
{
    SAYS("SADD s 1", ":1\r\n");
    SAYS("SET s x IFEQ 1", WRONG_TYPE);
    SAYS("SET s x IFNE 1", WRONG_TYPE);
    SAYS("SET s x IFDEQ 1", WRONG_TYPE);
    SAYS("DIGEST s", WRONG_TYPE);
    SAYS("DELIFEQ s 1", WRONG_TYPE);
    SAYS("DELEX s IFEQ 1", "-ERR Key should be of string type if conditions are specified\r\n");
    SAYS("DELEX s", ":1\r\n");
    SAYS("DELEX s", ":0\r\n");
}

static void test_deleting(void **state)
{
    SAYS("MSET a 1 b 2 c 3 d 4", OK);
    SAYS("DELIFEQ a 2", ":0\r\n");
    SAYS("DELIFEQ a 1", ":1\r\n");
    SAYS("DELIFEQ a 1", ":0\r\n");
    SAYS("DELEX b IFEQ 1", ":0\r\n");
    SAYS("DELEX b IFEQ 2", ":1\r\n");
    SAYS("DELEX b IFNE 2", ":0\r\n");
    SAYS("DELEX c IFNE 3", ":0\r\n");
    SAYS("DELEX c IFNE 4", ":1\r\n");
    SAYS("DELEX d IFDEQ 0000000000000000", ":0\r\n");
    SAYS("DELEX d IFDNE 1", BAD_DIGEST);
    SAYS("DELEX d IFDNE 0000000000000000", ":1\r\n");
    SAYS("DELEX d IFEQ", "-ERR wrong number of arguments for 'delex' command\r\n");
    SAYS("DELEX d IFDNE 1", ":0\r\n");
    SAYS("DELEX d NX 1", "-ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE\r\n");
    SAYS("DBSIZE", ":0\r\n");
}

/* A value of several chunks, long enough to be compared in time slices, also inside EXEC. */
static void test_large(void **state)
{
    enum { LEN = 2000000 };
    static char command[2 * LEN + 200];
    char *value = command + 100;
    SAYS("SETRANGE k 1999999 x", ":2000000\r\n");
    SAYS("DIGEST k", "$16\r\n" LARGE_DIGEST "\r\n");
    SAYS("MULTI", OK);
    SAYS("DIGEST k", "+QUEUED\r\n");
    SAYS("SET k v IFDEQ 0000000000000000", "+QUEUED\r\n");
    SAYS("EXEC", "*2\r\n$16\r\n" LARGE_DIGEST "\r\n$-1\r\n");
    memset(value, 0, LEN);
    for (char last = 'y'; last >= 'x'; last--) {
        const char *head = "*5\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n$4\r\nIFEQ\r\n$2000000\r\n";
        value[LEN - 1] = last;
        memcpy(value + LEN, "\r\n", 2);
        test_send(client, head, strlen(head));
        test_send(client, value, LEN + 2);
        assert_string_equal(test_replies(client, NULL), last == 'x' ? OK : NIL);
    }
    SAYS("GET k", ONE("v"));
}

static void test_msetex(void **state)
{
    SAYS("MSETEX 2 a 1 b 2", ":1\r\n");
    SAYS("TTL a", ":-1\r\n");
    SAYS("MSETEX 2 a 3 b 4 EX 100", ":1\r\n");
    SAYS("MGET a b", "*2\r\n$1\r\n3\r\n$1\r\n4\r\n");
    SAYS("SADD s 1", ":1\r\n");
    SAYS("MSETEX 3 a 5 c 6 s 7 KEEPTTL", ":1\r\n");
    SAYS("TTL a", ":100\r\n");
    SAYS("TTL c", ":-1\r\n");
    SAYS("GET s", ONE("7"));
    SAYS("MSETEX 2 a 0 d 0 NX", ":0\r\n");
    SAYS("MSETEX 2 a 0 d 0 EX 10 XX", ":0\r\n");
    SAYS("MGET a d", "*2\r\n$1\r\n5\r\n$-1\r\n");
    SAYS("MSETEX 2 d 1 d 2 NX PX 10", ":1\r\n");
    SAYS("GET d", ONE("2"));
    test_node_advance(node, 11);
    SAYS("GET d", NIL);
    SAYS("MSETEX 2 a 1 b 2 PXAT 1", ":1\r\n");
    SAYS("EXISTS a b", ":0\r\n");
}

static void test_bad_msetex(void **state)
{
    SAYS("MSETEX 1 a", "-ERR wrong number of arguments for 'msetex' command\r\n");
    SAYS("MSETEX 0 a 1", "-ERR invalid numkeys value or out of range\r\n");
    SAYS("MSETEX -1 a 1", "-ERR invalid numkeys value or out of range\r\n");
    SAYS("MSETEX x a 1", "-ERR invalid numkeys value or out of range\r\n");
    SAYS("MSETEX 2147483648 a 1", "-ERR invalid numkeys value or out of range\r\n");
    SAYS("MSETEX 2147483647 a 1", SYNTAX);
    SAYS("MSETEX 2 a 1 b", SYNTAX);
    SAYS("MSETEX 1 a 1 b 1", SYNTAX);
    SAYS("MSETEX 1 a 1 GET", SYNTAX);
    SAYS("MSETEX 1 a 1 IFEQ 1", SYNTAX);
    SAYS("MSETEX 1 a 1 NX XX", SYNTAX);
    SAYS("MSETEX 1 a 1 EX 10 KEEPTTL", SYNTAX);
    SAYS("MSETEX 1 a 1 EX 0", "-ERR invalid expire time in 'msetex' command\r\n");
    SAYS("MSETEX 1 a 1 EX x", "-ERR value is not an integer or out of range\r\n");
    SAYS("DBSIZE", ":0\r\n");
}

static void test_in_scripts(void **state)
{
    SAYS("SET k a", OK);
    for (int i = 0; i < 3; i++) /* a script that has run before takes a different path */
        SAYS("EVAL \"return redis.call('set', KEYS[1], 'a', 'IFEQ', ARGV[1], 'GET')\" 1 k a",
             ONE("a"));
    SAYS("EVAL \"return redis.call('delifeq', KEYS[1], 'b')\" 1 k", ":0\r\n");
    SAYS("EVAL \"return redis.call('delifeq', KEYS[1], 'a')\" 1 k", ":1\r\n");
    SAYS("EVAL \"return redis.call('msetex', 1, KEYS[1], 'b', 'EX', 5)\" 1 k", ":1\r\n");
    SAYS("TTL k", ":5\r\n");
}

/* A comparison reveals information about the value, so it needs read permission. */
static void test_permissions(void **state)
{
    SAYS("ACL SETUSER w on nopass +@all %W~*", OK);
    SAYS("ACL DRYRUN w SET k v", OK);
    SAYS("ACL DRYRUN w DELEX k", OK);
    SAYS("ACL DRYRUN w MSETEX 1 k v", OK);
    static const char *const refused[] = {"SET k v IFEQ x", "SET k v EX 1 IFDNE x",
                                          "DELEX k IFNE x", "DELIFEQ k x", "DIGEST k"};
    for (unsigned i = 0; i < sizeof(refused) / sizeof(refused[0]); i++) {
        test_send(client, "ACL DRYRUN w ", 13);
        test_send(client, refused[i], strlen(refused[i]));
        test_send(client, "\r\n", 2);
        assert_string_equal(test_replies(client, NULL),
                            "$47\r\nUser w has no permissions to access the 'k' key\r\n");
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_set_if_equal, setup, teardown),
        cmocka_unit_test_setup_teardown(test_set_if_not_equal, setup, teardown),
        cmocka_unit_test_setup_teardown(test_set_if_with_time, setup, teardown),
        cmocka_unit_test_setup_teardown(test_digests, setup, teardown),
        cmocka_unit_test_setup_teardown(test_other_types, setup, teardown),
        cmocka_unit_test_setup_teardown(test_deleting, setup, teardown),
        cmocka_unit_test_setup_teardown(test_large, setup, teardown),
        cmocka_unit_test_setup_teardown(test_msetex, setup, teardown),
        cmocka_unit_test_setup_teardown(test_bad_msetex, setup, teardown),
        cmocka_unit_test_setup_teardown(test_in_scripts, setup, teardown),
        cmocka_unit_test_setup_teardown(test_permissions, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
