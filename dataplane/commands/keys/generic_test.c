#include "one_client.h"
#include <stdio.h>

static void test_counting_and_deleting(void **state)
{
    SAYS("MSET a 1 b 2 c 3", OK);
    SAYS("EXISTS a a no b", ":3\r\n");
    SAYS("TOUCH a no", ":1\r\n");
    SAYS("DEL a a b", ":2\r\n");
    SAYS("UNLINK c no", ":1\r\n");
    SAYS("DBSIZE", ":0\r\n");
    SAYS("TYPE a", "+none\r\n");
    SAYS("RANDOMKEY", NIL);
    SAYS("RPUSH l 1", ":1\r\n");
    SAYS("TYPE l", "+list\r\n");
    SAYS("RANDOMKEY", "$1\r\nl\r\n");
    SAYS("FLUSHALL now", "-ERR syntax error\r\n");
    SAYS("FLUSHALL ASYNC", OK);
    SAYS("EXISTS l", ":0\r\n");
    SAYS("FLUSHDB", OK);
}

static void old_keys(unsigned count)
{
    char text[64];
    for (unsigned i = 0; i < count; i++) {
        int len = snprintf(text, sizeof(text), "SET old:%u v PX 10\r\n", i);
        test_send(client, text, (size_t)len);
    }
    test_replies(client, NULL);
    test_node_advance(node, 20);
}

/* The command to its end, while others are served; its rounds. */
static unsigned rounds_until_replied(const char *command, size_t len)
{
    static const char ping[] = "PING\r\n";
    struct test_client *other = test_connect(node, 0);
    test_node_job_budget(node, 0);
    test_stream_push(client->stream, command, len);
    unsigned rounds = 0;
    for (; rounds == 0 || test_is_waiting(client); rounds++) {
        test_stream_push(other->stream, ping, sizeof(ping) - 1);
        test_lcore_run(node, 0);
        assert_string_equal(test_replies(other, NULL), "+PONG\r\n");
    }
    test_node_job_budget(node, 1000);
    return rounds;
}

/* As Redis: what has expired is deleted until a live key is found, or none is left. Here in pieces,
 * while others are served. */
static void test_random_key_among_expired(void **state)
{
    old_keys(5000);
    SAYS("SET live v", OK);
    assert_true(rounds_until_replied("RANDOMKEY\r\n", 11) > 10);
    assert_string_equal(test_replies(client, NULL), "$4\r\nlive\r\n");
    SAYS("DEL live", ":1\r\n");
    SAYS("RANDOMKEY", NIL);
    SAYS("DBSIZE", ":0\r\n");
    old_keys(300);
    SAYS("MULTI\r\nRANDOMKEY\r\nEXEC", OK "+QUEUED\r\n*1\r\n" NIL);
}

static void test_expire_conditions(void **state)
{
    SAYS("EXPIRE k 10", ":0\r\n");
    SAYS("SET k v", OK);
    SAYS("EXPIRE k 10 XX", ":0\r\n");
    SAYS("EXPIRE k 10 GT", ":0\r\n");
    SAYS("EXPIRE k 10 NX", ":1\r\n");
    SAYS("EXPIRE k 20 NX", ":0\r\n");
    SAYS("EXPIRE k 5 GT", ":0\r\n");
    SAYS("EXPIRE k 20 GT", ":1\r\n");
    SAYS("EXPIRE k 30 LT", ":0\r\n");
    SAYS("TTL k", ":20\r\n");
    SAYS("PERSIST k", ":1\r\n");
    SAYS("PERSIST k", ":0\r\n");
    SAYS("EXPIRE k 30 LT", ":1\r\n");
    SAYS("EXPIRE k 1 NX GT",
         "-ERR NX and XX, GT or LT options at the same time are not compatible\r\n");
    SAYS("EXPIRE k 1 GT LT", "-ERR GT and LT options at the same time are not compatible\r\n");
    SAYS("EXPIRE k 1 foo", "-ERR Unsupported option foo\r\n");
    SAYS("EXPIRE k x", "-ERR value is not an integer or out of range\r\n");
    SAYS("EXPIRE k 9223372036854775807", "-ERR invalid expire time in 'expire' command\r\n");
    SAYS("PEXPIRE k 9223372036854775807", "-ERR invalid expire time in 'pexpire' command\r\n");
    SAYS("EXPIRE k -1", ":1\r\n");
    SAYS("EXISTS k", ":0\r\n");
}

static void test_time_passes(void **state)
{
    SAYS("SET k v", OK);
    SAYS("PEXPIREAT k 1700000001500", ":1\r\n");
    SAYS("PTTL k", ":1500\r\n");
    SAYS("TTL k", ":2\r\n");
    SAYS("PEXPIRETIME k", ":1700000001500\r\n");
    SAYS("EXPIRETIME k", ":1700000002\r\n");
    test_node_advance(node, 1500); /* the last millisecond counts, as in Redis */
    SAYS("EXISTS k", ":1\r\n");
    test_node_advance(node, 1);
    SAYS("EXISTS k", ":0\r\n");
    SAYS("TTL k", ":-2\r\n");
    SAYS("RPUSH l a b", ":2\r\n");
    SAYS("EXPIRE l 1", ":1\r\n");
    test_node_advance(node, 1001);
    SAYS("LLEN l", ":0\r\n");
}

static void test_rename(void **state)
{
    SAYS("RENAME a b", "-ERR no such key\r\n");
    SAYS("MSET a 1 b 2", OK);
    SAYS("RENAMENX a b", ":0\r\n");
    SAYS("RENAMENX a a", ":0\r\n");
    SAYS("RENAME a a", OK);
    SAYS("EXPIRE a 100", ":1\r\n");
    SAYS("RENAME a b", OK);
    SAYS("GET b", "$1\r\n1\r\n");
    SAYS("TTL b", ":100\r\n");
    SAYS("EXISTS a", ":0\r\n");
    SAYS("RPUSH l 1 2", ":2\r\n");
    SAYS("EXPIRE l 50", ":1\r\n");
    SAYS("RENAME l b", OK);
    SAYS("LRANGE b 0 -1", "*2\r\n$1\r\n1\r\n$1\r\n2\r\n");
    SAYS("TTL b", ":50\r\n");
    SAYS("DBSIZE", ":1\r\n");
}

static void test_copy(void **state)
{
    SAYS("COPY a b", ":0\r\n");
    SAYS("COPY a a", "-ERR source and destination objects are the same\r\n");
    SAYS("HSET a f v", ":1\r\n");
    SAYS("EXPIRE a 100", ":1\r\n");
    SAYS("COPY a b", ":1\r\n");
    SAYS("HSET a f w", ":0\r\n");
    SAYS("HGET b f", "$1\r\nv\r\n");
    SAYS("TTL b", ":100\r\n");
    SAYS("COPY a b", ":0\r\n");
    SAYS("COPY a b REPLACE", ":1\r\n");
    SAYS("HGET b f", "$1\r\nw\r\n");
    SAYS("COPY a b DB 0 REPLACE", ":1\r\n");
    SAYS("COPY a b DB 16", "-ERR DB index is out of range\r\n");
    SAYS("COPY a b foo", "-ERR syntax error\r\n");
}

static void test_object(void **state)
{
    SAYS("OBJECT ENCODING no", NIL);
    SAYS("SET k v", OK);
    SAYS("OBJECT IDLETIME k", ":0\r\n");
    test_node_advance(node, 30000);
    SAYS("OBJECT IDLETIME k", ":30\r\n");
    SAYS("TYPE k", "+string\r\n");
    SAYS("OBJECT IDLETIME k", ":30\r\n");
    SAYS("GET k", "$1\r\nv\r\n");
    SAYS("OBJECT IDLETIME k", ":0\r\n");
    SAYS("OBJECT FREQ k",
         "-ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note "
         "that when switching between policies at runtime LRU and LFU data will take some time to "
         "adjust.\r\n");
    test_node_config(node, "maxmemory-policy", "allkeys-lfu");
    SAYS("SET f v", OK);
    SAYS("OBJECT FREQ f", ":5\r\n");
    SAYS("OBJECT foo k", "-ERR unknown subcommand 'foo'. Try OBJECT HELP.\r\n");
}

/* ---- SCAN, KEYS ---- */

static void fill(int count)
{
    char text[64];
    for (int i = 0; i < count; i++) {
        int len = snprintf(text, sizeof(text), "SET key:%d %d\r\n", i, i);
        test_send(client, text, (size_t)len);
        assert_string_equal(test_replies(client, NULL), OK);
    }
}

/* Marks the keys of a reply; how many bulks of "key:N" there were. */
static int mark(const char *reply, bool *seen, int count)
{
    int found = 0;
    for (const char *at = strstr(reply, "key:"); at; at = strstr(at + 1, "key:")) {
        int n = atoi(at + 4);
        assert_true(n >= 0 && n < count);
        seen[n] = true;
        found++;
    }
    return found;
}

static void test_scan_returns_all(void **state)
{
    enum { COUNT = 500 };
    bool seen[COUNT] = {false};
    char cursor[32] = "0", text[128];
    int calls = 0;
    fill(COUNT);
    do {
        int len = snprintf(text, sizeof(text), "SCAN %s COUNT 7\r\n", cursor);
        test_send(client, text, (size_t)len);
        const char *reply = test_replies(client, NULL);
        assert_int_equal(sscanf(reply, "*2\r\n$%*d\r\n%31[0-9]\r\n", cursor), 1);
        mark(reply, seen, COUNT);
        assert_true(++calls < 2 * COUNT);
    } while (strcmp(cursor, "0") != 0);
    assert_true(calls > 10);
    for (int i = 0; i < COUNT; i++)
        assert_true(seen[i]);
}

static void test_scan_filters(void **state)
{
    SAYS("MSET aa 1 ab 2", OK);
    SAYS("RPUSH ac 1", ":1\r\n");
    SAYS("SCAN 0 MATCH ?c COUNT 1000", "*2\r\n$1\r\n0\r\n*1\r\n$2\r\nac\r\n");
    SAYS("SCAN 0 TYPE list COUNT 1000", "*2\r\n$1\r\n0\r\n*1\r\n$2\r\nac\r\n");
    SAYS("SCAN 0 TYPE nosuch COUNT 1000", "*2\r\n$1\r\n0\r\n*0\r\n");
    SAYS("SCAN 0 COUNT 0", "-ERR syntax error\r\n");
    SAYS("SCAN 0 COUNT x", "-ERR value is not an integer or out of range\r\n");
    SAYS("SCAN 0 foo", "-ERR syntax error\r\n");
    SAYS("SCAN x", "-ERR invalid cursor\r\n");
    SAYS("SCAN 18446744073709551616", "-ERR invalid cursor\r\n");
    SAYS("KEYS a[ab]x", "*0\r\n");
    SAYS("KEYS ?c", "*1\r\n$2\r\nac\r\n");
}

/* A scan of all slots would need hundreds of calls. Database 1 has several hash slots in a slot. */
static void test_a_hash_tag_limits_the_scan(void **state)
{
    enum { TAGGED = 40 };
    for (int database = 0; database < 2; database++) {
        bool seen[TAGGED] = {false};
        char cursor[32] = "0", text[128];
        int calls = 0, found = 0;
        SAYS("EVAL \"for i=0,4999 do redis.call('set',(i<40 and 'x{a}key:' or 'o')..i,1) end\" 0",
             NIL);
        do {
            int len = snprintf(text, sizeof(text), "SCAN %s MATCH x{a}* COUNT 1\r\n", cursor);
            test_send(client, text, (size_t)len);
            const char *reply = test_replies(client, NULL);
            assert_int_equal(sscanf(reply, "*2\r\n$%*d\r\n%31[0-9]\r\n", cursor), 1);
            found += mark(reply, seen, TAGGED);
            assert_true(++calls <= TAGGED + 1);
        } while (strcmp(cursor, "0") != 0);
        assert_int_equal(found, TAGGED);
        assert_null(memchr(seen, false, TAGGED));
        test_stream_push(client->stream, "KEYS x{a}*\r\n", 12);
        test_node_job_budget(node, 0);
        test_lcore_run(node, 0);
        assert_false(test_is_waiting(client));
        assert_int_equal(mark(test_replies(client, NULL), seen, TAGGED), TAGGED);
        /* These patterns do not determine the tag. */
        SAYS("MSET {b}{c} 1 {}{d}1 1", OK);
        SAYS("KEYS *{c}", "*1\r\n$6\r\n{b}{c}\r\n");
        SAYS("KEYS {[b]}*", "*1\r\n$6\r\n{b}{c}\r\n");
        SAYS("KEYS {}{d}*", "*1\r\n$6\r\n{}{d}1\r\n");
        SAYS("SELECT 1", OK);
    }
}

/* KEYS runs in pieces; what the same client sends behind it waits for its turn. */
static void test_keys_of_many(void **state)
{
    enum { COUNT = 3000 };
    static bool seen[COUNT];
    fill(COUNT);
    test_send(client, "KEYS *\r\nPING\r\n", 14);
    const char *reply = test_replies(client, NULL);
    assert_int_equal(strncmp(reply, "*3000\r\n", 7), 0);
    assert_int_equal(mark(reply, seen, COUNT), COUNT);
    assert_string_equal(reply + strlen(reply) - 7, "+PONG\r\n");
    for (int i = 0; i < COUNT; i++)
        assert_true(seen[i]);
    test_send(client, "MULTI\r\nKEYS key:17\r\nEXEC\r\n", 26);
    assert_string_equal(test_replies(client, NULL),
                        "+OK\r\n+QUEUED\r\n*1\r\n*1\r\n$6\r\nkey:17\r\n");
}

#define LONG_KEYS 20
#define LONG_NAME 4000
#define LONG_PATTERN 300

/* Names and patterns that take a million steps to compare, each; every second name matches. */
static void test_patterns_that_take_long(void **state)
{
    static char name[LONG_NAME + 1], pattern[LONG_PATTERN + 1], text[LONG_NAME + 200];
    static char command[LONG_NAME + 200];
    memset(name, 'a', LONG_NAME);
    memset(pattern, 'a', LONG_PATTERN);
    pattern[0] = '*';
    pattern[LONG_PATTERN - 1] = '[';
    for (unsigned i = 0; i < LONG_KEYS; i++) {
        memcpy(name + LONG_NAME - 2, i % 2 ? "b" : "c", 1);
        name[LONG_NAME - 1] = (char)('A' + i);
        int len = snprintf(text, sizeof(text), "SET %s 1\r\n", name);
        test_send(client, text, (size_t)len);
    }
    test_replies(client, NULL);
    int len = snprintf(text, sizeof(text), "KEYS %sb]?\r\n", pattern);
    assert_true(rounds_until_replied(text, (size_t)len) > 100);
    const char *reply = test_replies(client, NULL);
    assert_memory_equal(reply, "*10\r\n$4000\r\n", 12);
    assert_non_null(strstr(reply, "abB\r\n"));
    assert_null(strstr(reply, "acA\r\n"));
    len = snprintf(text, sizeof(text), "SCAN 0 MATCH %sb]? COUNT 100\r\n", pattern);
    assert_true(rounds_until_replied(text, (size_t)len) > 100);
    reply = test_replies(client, NULL);
    assert_memory_equal(reply, "*2\r\n$1\r\n0\r\n*10\r\n$4000\r\n", 20);
    assert_non_null(strstr(reply, "abD\r\n"));
    /* Inside a transaction. */
    SAYS("MULTI\r\nKEYS [", OK "+QUEUED\r\n");
    test_send(client, text, (size_t)len);
    assert_string_equal(test_replies(client, NULL), "+QUEUED\r\n");
    assert_true(rounds_until_replied("EXEC\r\n", 6) > 100);
    assert_memory_equal(test_replies(client, NULL), "*2\r\n*0\r\n*2\r\n$1\r\n0\r\n*10\r\n$4000\r\n",
                        28);
    /* Of fields, too. */
    for (unsigned i = 0; i < LONG_KEYS; i++) {
        memcpy(name + LONG_NAME - 2, i % 2 ? "b" : "c", 1);
        name[LONG_NAME - 1] = (char)('A' + i);
        int sadd_len = snprintf(command, sizeof(command), "SADD s %s\r\n", name);
        test_send(client, command, (size_t)sadd_len);
    }
    test_replies(client, NULL);
    int sscan_len =
        snprintf(command, sizeof(command), "SSCAN s 0 MATCH %sb]? COUNT 100\r\n", pattern);
    assert_true(rounds_until_replied(command, (size_t)sscan_len) > 100);
    reply = test_replies(client, NULL);
    assert_memory_equal(reply, "*2\r\n$1\r\n0\r\n*10\r\n$4000\r\n", 20);
    assert_non_null(strstr(reply, "abD\r\n"));
    /* A client that leaves meanwhile. */
    test_stream_push(client->stream, text, (size_t)len);
    test_node_job_budget(node, 0);
    for (unsigned i = 0; i < 10; i++)
        test_lcore_run(node, 0);
    assert_true(test_is_waiting(client));
    test_stream_reset(client->stream);
    test_node_run(node);
    client = test_connect(node, 0);
    SAYS("PING", "+PONG\r\n");
}

/* COUNT counts keys, members and fields. Their values and scores are extra. */
static void test_scans_return_about_count_elements(void **state)
{
    static const struct {
        const char *command;
        unsigned strings_per_element;
    } scans[] = {{"SCAN", 1}, {"SSCAN s", 1}, {"HSCAN h", 2}, {"ZSCAN z", 2}};
    static const unsigned counts[] = {10, 400, 3000};
    SAYS("EVAL \"for i=1,5000 do local n='e'..i redis.call('set',n,i) redis.call('sadd','s',n) "
         "redis.call('hset','h',n,i) redis.call('zadd','z',i,n) end\" 0",
         NIL);
    for (size_t i = 0; i < count_of(scans); i++) {
        for (size_t j = 0; j < count_of(counts); j++) {
            char text[64];
            unsigned strings;
            int len =
                snprintf(text, sizeof(text), "%s 0 COUNT %u\r\n", scans[i].command, counts[j]);
            test_send(client, text, (size_t)len);
            assert_int_equal(sscanf(test_replies(client, NULL), "*2 $%*u %*u *%u", &strings), 1);
            assert_in_range(strings / scans[i].strings_per_element, counts[j], counts[j] + 32);
        }
    }
}

static void succeeds(const char *commands)
{
    char text[128];
    test_send(client, text, (size_t)snprintf(text, sizeof(text), "%s\r\n", commands));
    const char *replies = test_replies(client, NULL);
    assert_true(replies[0] != '\0' && replies[0] != '-' && !strstr(replies, "\n-"));
}

static void test_only_changes_reset_the_idle_time_under_lrm(void **state)
{
    static const struct {
        const char *create, *keeps, *resets;
    } rows[] = {
        {"SET k 10", "GET k", "SET k 10"},
        {"SET k 10", "MGET k k", "INCR k"},
        {"SET k 10", "TOUCH k", "EXPIRE k 99"},
        {"SET k 10 EXAT 9999999999", "GETEX k", "EXPIREAT k 9999999999"},
        {"SET k 10", "SET k 1 NX", "RENAME k j\r\nRENAME j k"},
        {"SETRANGE k 1000 a", "BITCOUNT k", "APPEND k a"},
        {"SETRANGE k 300000 a\r\nSETBIT k 0 1", "GETBIT k 0", "SETBIT k 1 1"},
        {"HSET k a 1", "HDEL k b", "HSET k a 2"},
        {"RPUSH k 1 2", "SORT k", "LPOP k"},
        {"SADD k 1", "SADD k 1", "SADD k 2"},
        {"XADD k 1 a b", "XRANGE k - +", "XADD k 2 a b"},
        {"JSON.SET k $ [1]", "JSON.GET k", "JSON.NUMINCRBY k $[0] 1"},
        {"BF.ADD k a", "BF.EXISTS k a", "BF.ADD k b"},
        {"ZADD k 1 a", "ZSCORE k a", "CLIENT NO-TOUCH ON\r\nZADD k 2 a"},
    };
    for (unsigned i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        test_node_config(node, "maxmemory-policy", i % 2 ? "allkeys-lrm" : "volatile-lrm");
        succeeds(rows[i].create);
        test_node_advance(node, 3000);
        succeeds(rows[i].keeps);
        SAYS("OBJECT IDLETIME k", ":3\r\n");
        succeeds(rows[i].resets);
        SAYS("OBJECT IDLETIME k", ":0\r\n");
        SAYS("DEL k", ":1\r\n");
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_counting_and_deleting, setup, teardown),
        cmocka_unit_test_setup_teardown(test_random_key_among_expired, setup, teardown),
        cmocka_unit_test_setup_teardown(test_expire_conditions, setup, teardown),
        cmocka_unit_test_setup_teardown(test_time_passes, setup, teardown),
        cmocka_unit_test_setup_teardown(test_rename, setup, teardown),
        cmocka_unit_test_setup_teardown(test_copy, setup, teardown),
        cmocka_unit_test_setup_teardown(test_object, setup, teardown),
        cmocka_unit_test_setup_teardown(test_scan_returns_all, setup, teardown),
        cmocka_unit_test_setup_teardown(test_scan_filters, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_hash_tag_limits_the_scan, setup, teardown),
        cmocka_unit_test_setup_teardown(test_scans_return_about_count_elements, setup, teardown),
        cmocka_unit_test_setup_teardown(test_keys_of_many, setup, teardown),
        cmocka_unit_test_setup_teardown(test_patterns_that_take_long, setup, teardown),
        cmocka_unit_test_setup_teardown(test_only_changes_reset_the_idle_time_under_lrm, setup,
                                        teardown),
    };
    return cmocka_run_group_tests_name("generic", tests, NULL, NULL);
}
