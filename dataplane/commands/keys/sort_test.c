#include "one_client.h"
#include "claim.h"
#include "metrics.h"

#define TWO(a, b) "*2\r\n$1\r\n" a "\r\n$1\r\n" b "\r\n"
#define THREE(a, b, c) "*3\r\n$1\r\n" a "\r\n$1\r\n" b "\r\n$1\r\n" c "\r\n"
#define BULK2(a) "$2\r\n" a "\r\n"
#define SYNTAX "-ERR syntax error\r\n"

static void test_numbers(void **state)
{
    SAYS("RPUSH l 3 1 2", ":3\r\n");
    SAYS("SORT l", THREE("1", "2", "3"));
    SAYS("SORT l DESC", THREE("3", "2", "1"));
    SAYS("SORT_RO l desc asc", THREE("1", "2", "3"));
    SAYS("SORT l LIMIT 1 1", "*1\r\n$1\r\n2\r\n");
    SAYS("SORT l LIMIT -1 5", THREE("1", "2", "3"));
    SAYS("SORT l LIMIT 0 -1", THREE("1", "2", "3"));
    SAYS("SORT l LIMIT 5 1", "*0\r\n");
    SAYS("SORT l LIMIT 1 9223372036854775807", TWO("2", "3"));
    SAYS("SORT l BY nosort DESC", THREE("2", "1", "3"));
    SAYS("SORT l BY nosort DESC LIMIT 1 5", TWO("1", "3"));
    SAYS("SORT l BY nosort LIMIT 1 2", TWO("1", "2"));
    SAYS("SORT no", "*0\r\n");
    SAYS("SADD s 5 3 1", ":3\r\n");
    SAYS("SORT s BY nosort DESC", THREE("1", "3", "5"));
    /* A script must not depend on the order of a set: it is sorted as text. */
    SAYS("SADD unordered c b d a", ":4\r\n");
    SAYS("EVAL \"return redis.call('SORT', KEYS[1], 'BY', 'nosort', 'LIMIT', 0, 2)\" 1 unordered",
         TWO("a", "b"));
    SAYS("EVAL \"return redis.call('SORT_RO', KEYS[1], 'BY', 'nosort', 'DESC', 'LIMIT', 0, 2)\" "
         "1 unordered",
         TWO("d", "c"));
    SAYS("RPUSH f 1.5 -inf 1e3 0x10", ":4\r\n");
    SAYS("SORT f", "*4\r\n$4\r\n-inf\r\n$3\r\n1.5\r\n$4\r\n0x10\r\n$3\r\n1e3\r\n");
    SAYS("RPUSH bad 1 x 2", ":3\r\n");
    SAYS("SORT bad", "-ERR One or more scores can't be converted into double\r\n");
    SAYS("SORT bad STORE d", "-ERR One or more scores can't be converted into double\r\n");
    SAYS("SORT bad ALPHA", THREE("1", "2", "x"));
}

/* Integers, whose weights come from the listpack, are mixed with texts of the same weights. */
static void test_equal_weights_compare_texts(void **state)
{
    SAYS("RPUSH l 0 -0 1.0 1 -1 -1.0", ":6\r\n");
    SAYS("SORT l",
         "*6\r\n" BULK2("-1") "$4\r\n-1.0\r\n" BULK2("-0") ONE("0") ONE("1") "$3\r\n1.0\r\n");
    SAYS("SORT l DESC LIMIT 1 3", "*3\r\n" ONE("1") ONE("0") BULK2("-0"));
    SAYS("RPUSH far 9007199254740993 9007199254740992", ":2\r\n");
    SAYS("SORT far LIMIT 0 1", "*1\r\n$16\r\n9007199254740992\r\n");
    SAYS("RPUSH t abcdefghz abcdefgha abcdefgh", ":3\r\n");
    SAYS("SORT t ALPHA", "*3\r\n$8\r\nabcdefgh\r\n$9\r\nabcdefgha\r\n$9\r\nabcdefghz\r\n");
}

/* The weights differ after a NUL byte, after the sixth byte, and in their high bits. */
static void test_alpha_compares_bytes(void **state)
{
    SAYS("RPUSH l 1 2 3", ":3\r\n");
    SAYS("MSET w1 \"a\\x01\" w2 \"a\\x00z\" w3 \"a\\x00b\"", OK);
    SAYS("SORT l BY w* ALPHA", THREE("2", "3", "1"));
    SAYS("SORT l BY w* ALPHA DESC", THREE("1", "2", "3"));
    SAYS("SORT l BY w* ALPHA STORE d", ":3\r\n");
    SAYS("LRANGE d 0 -1", THREE("3", "2", "1"));
    SAYS("MSET w1 abcdefh w2 abcdefg w3 abcdef", OK);
    SAYS("SORT l BY w* ALPHA", THREE("3", "2", "1"));
    SAYS("MSET x1 \"\\xff\" x2 \"\"", OK);
    SAYS("SORT l BY x* ALPHA", THREE("3", "2", "1"));
}

static void test_sorted_sets(void **state)
{
    SAYS("ZADD z 3 a 1 b 2 c", ":3\r\n");
    SAYS("OBJECT ENCODING z", "$8\r\nlistpack\r\n");
    SAYS("SORT z BY nosort", THREE("b", "c", "a"));
    SAYS("OBJECT ENCODING z", "$8\r\nskiplist\r\n");
    SAYS("SORT z BY nosort DESC", THREE("a", "c", "b"));
    SAYS("SORT z BY nosort LIMIT 1 1", "*1\r\n$1\r\nc\r\n");
    SAYS("SORT z BY nosort DESC LIMIT 0 2", TWO("a", "c"));
    SAYS("SORT z ALPHA DESC", THREE("c", "b", "a"));
}

static void test_patterns(void **state)
{
    SAYS("RPUSH l 1 2 3", ":3\r\n");
    SAYS("MSET w_1 30 w_2 20 w_3 10", OK);
    SAYS("HSET h1 f x", ":1\r\n");
    SAYS("HSET h2 f y n 1", ":2\r\n");
    SAYS("SORT l BY w_*", THREE("3", "2", "1"));
    SAYS("SORT l BY w_* GET # GET h*->f",
         "*6\r\n$1\r\n3\r\n$-1\r\n$1\r\n2\r\n$1\r\ny\r\n$1\r\n1\r\n"
         "$1\r\nx\r\n");
    SAYS("SORT_RO l GET nothing", "*3\r\n$-1\r\n$-1\r\n$-1\r\n");
    SAYS("SORT l BY h*->n DESC GET w_*", "*3\r\n$2\r\n20\r\n$2\r\n10\r\n$2\r\n30\r\n");
    SAYS("SORT l BY h*-> ALPHA LIMIT 0 1", "*1\r\n$1\r\n1\r\n");
    SAYS("SORT l BY h*->f ALPHA DESC", THREE("2", "1", "3"));
    SAYS("SORT l BY w_* STORE d GET h*->f", ":3\r\n");
    SAYS("LRANGE d 0 -1", "*3\r\n$0\r\n\r\n$1\r\ny\r\n$1\r\nx\r\n");
    SAYS("MULTI", OK);
    SAYS("SORT l BY w_* STORE d", "+QUEUED\r\n");
    SAYS("LINDEX d 0", "+QUEUED\r\n");
    SAYS("SORT_RO l BY w_* DESC", "+QUEUED\r\n");
    SAYS("EXEC", "*3\r\n:3\r\n$1\r\n3\r\n" THREE("1", "2", "3"));
}

/* Locks are enough where there are few of them; the rest claims the keyspace. */
static void test_patterns_lock(void **state)
{
    SAYS("RPUSH l 1 2 3", ":3\r\n");
    SAYS("MSET w_1 30 w_2 20 w_3 10", OK);
    uint64_t claims = metric_sum(METRIC_long_commands), misses = metric_sum(METRIC_keyspace_misses);
    uint64_t hits = metric_sum(METRIC_keyspace_hits);
    SAYS("SORT l BY w_* GET w_* GET x_*",
         "*6\r\n$2\r\n10\r\n$-1\r\n$2\r\n20\r\n$-1\r\n$2\r\n30\r\n$-1\r\n");
    SAYS("SORT l BY nosort GET w_* LIMIT 1 1 STORE d", ":1\r\n");
    SAYS("SORT no GET w_*", "*0\r\n");
    assert_int_equal(metric_sum(METRIC_long_commands), claims);
    assert_int_equal(metric_sum(METRIC_keyspace_hits), hits + 2 + 6 + 1);
    assert_int_equal(metric_sum(METRIC_keyspace_misses), misses + 1 + 3);
    char text[2000] = "RPUSH many";
    for (int i = 0; i < 64; i++)
        strcat(text, " 7");
    strcat(text, "\r\n");
    for (int i = 0; i < 4; i++)
        test_send(client, text, strlen(text));
    test_replies(client, NULL);
    SAYS("SORT many GET w_* LIMIT 0 1", "*1\r\n$-1\r\n");
    assert_int_equal(metric_sum(METRIC_long_commands), claims + 1);
}

/* The first value is queued by reference before the command finds the second key claimed. */
static void test_retry_discards_a_large_value(void **state)
{
    static const char *const requests[][2] = {
        {"SORT l GET w_*\r\n", "*2\r\n$50000\r\n"},
        {"MULTI\r\nSORT_RO l GET w_*\r\nEXEC\r\n", OK "+QUEUED\r\n*1\r\n*2\r\n$50000\r\n"},
        {"EVAL \"return redis.call('SORT', KEYS[1], 'GET', 'w_*')\" 1 l\r\n", "*2\r\n$50000\r\n"},
    };
    static const char ending[] = "x\r\n" ONE("y");
    struct ks *ks = test_worker(node, 0)->ks;
    struct key key = key_of(slice_str("w_2"));
    SAYS("RPUSH l 1 2", ":2\r\n");
    SAYS("SETRANGE w_1 49999 x", ":50000\r\n");
    SAYS("SET w_2 y", OK);
    for (size_t i = 0; i < count_of(requests); i++) {
        struct claim *claim = claim_new(1);
        claim_add_key(claim, &key, true);
        assert_true(ks_claim(ks, claim, NULL, NULL));
        test_send(client, requests[i][0], strlen(requests[i][0]));
        assert_true(test_is_waiting(client));
        ks_claim_release(ks, claim);
        claim_free(claim);
        test_node_run(node);

        size_t len, beginning = strlen(requests[i][1]);
        const char *reply = test_replies(client, &len);
        assert_int_equal(len, beginning + 49999 + strlen(ending));
        assert_memory_equal(reply, requests[i][1], beginning);
        assert_string_equal(reply + beginning + 49999, ending);
    }
}

static void test_store(void **state)
{
    SAYS("SADD s c a b", ":3\r\n");
    SAYS("SET d x EX 100", OK);
    SAYS("SORT s BY nosort STORE d", ":3\r\n");
    SAYS("LRANGE d 0 -1", THREE("a", "b", "c"));
    SAYS("TTL d", ":-1\r\n");
    SAYS("OBJECT ENCODING d", "$8\r\nlistpack\r\n");
    SAYS("SORT d ALPHA DESC STORE d", ":3\r\n");
    SAYS("LRANGE d 0 -1", THREE("c", "b", "a"));
    SAYS("SORT d ALPHA LIMIT 9 9 STORE d", ":0\r\n");
    SAYS("EXISTS d", ":0\r\n");
    SAYS("COMMAND GETKEYS SORT a BY store GET store STORE b STORE c", TWO("a", "c"));
    SAYS(
        "COMMAND GETKEYSANDFLAGS SORT a STORE b",
        "*2\r\n*2\r\n$1\r\na\r\n*2\r\n+RO\r\n+access\r\n*2\r\n$1\r\nb\r\n*2\r\n+OW\r\n+update\r\n");
}

static void test_refused(void **state)
{
    SAYS("SET s x", OK);
    SAYS("SORT s", WRONG_TYPE);
    SAYS("SORT s BY w_*", WRONG_TYPE);
    SAYS("SORT s LIMIT 1", SYNTAX);
    SAYS("SORT s GET", SYNTAX);
    SAYS("SORT s BY", SYNTAX);
    SAYS("SORT s NO", SYNTAX);
    SAYS("SORT_RO s STORE d", SYNTAX);
    SAYS("SORT s LIMIT a b", "-ERR value is not an integer or out of range\r\n");
}

/* More than one go allows, with a value that lies in chunks. */
static void test_large(void **state)
{
    static char text[60000];
    int at = snprintf(text, sizeof(text), "RPUSH l");
    for (int i = 0; i < 1023; i++)
        at += snprintf(text + at, sizeof(text) - (size_t)at, " %d", i * 7919 % 1023);
    snprintf(text + at, sizeof(text) - (size_t)at, "\r\n");
    for (int i = 0; i < 4; i++) {
        test_send(client, text, strlen(text));
        test_replies(client, NULL);
    }
    SAYS("SORT l LIMIT 0 3", THREE("0", "0", "0"));
    SAYS("SORT l DESC LIMIT 4 1", "*1\r\n$4\r\n1021\r\n");
    SAYS("SORT l STORE d", ":4092\r\n");
    SAYS("LINDEX d 4088", "$4\r\n1022\r\n");
    SAYS("LINDEX d 2046", "$3\r\n511\r\n");
    SAYS("SETRANGE w_1 0 b", ":1\r\n");
    SAYS("SETRANGE w_2 20000 a", ":20001\r\n");
    SAYS("SETRANGE w_2 0 a", ":20001\r\n");
    SAYS("RPUSH s 1 2", ":2\r\n");
    SAYS("SORT s BY w_* ALPHA", TWO("2", "1"));
    SAYS("SORT s GET w_* STORE d", ":2\r\n");
    SAYS("LINDEX d 0", ONE("b"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_numbers, setup, teardown),
        cmocka_unit_test_setup_teardown(test_equal_weights_compare_texts, setup, teardown),
        cmocka_unit_test_setup_teardown(test_alpha_compares_bytes, setup, teardown),
        cmocka_unit_test_setup_teardown(test_sorted_sets, setup, teardown),
        cmocka_unit_test_setup_teardown(test_patterns, setup, teardown),
        cmocka_unit_test_setup_teardown(test_patterns_lock, setup, teardown),
        cmocka_unit_test_setup_teardown(test_retry_discards_a_large_value, setup, teardown),
        cmocka_unit_test_setup_teardown(test_store, setup, teardown),
        cmocka_unit_test_setup_teardown(test_refused, setup, teardown),
        cmocka_unit_test_setup_teardown(test_large, setup, teardown),
    };
    return cmocka_run_group_tests_name("sort", tests, NULL, NULL);
}
