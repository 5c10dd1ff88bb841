/* XREADGROUP ... CLAIM. Replies are those of Redis 8.8, except that entries are in ID order. */
#include "one_client.h"

/* One stream's entries. */
#define STREAM(name, count) "*1\r\n*2\r\n$1\r\n" name "\r\n*" count "\r\n"
#define ENTRY(id, value) "*2\r\n$3\r\n" id "-0\r\n*2\r\n$1\r\na\r\n$1\r\n" value "\r\n"
#define CLAIMED(id, idle, deliveries) \
    "*4\r\n$3\r\n" id "-0\r\n*2\r\n$1\r\na\r\n$1\r\n" id "\r\n:" idle "\r\n:" deliveries "\r\n"
#define PENDING(id, consumer, idle, deliveries) \
    "*4\r\n$3\r\n" id "-0\r\n$1\r\n" consumer "\r\n:" idle "\r\n:" deliveries "\r\n"

static int setup_stream(void **state)
{
    setup(state);
    SAYS("XADD s 1-0 a 1", "$3\r\n1-0\r\n");
    SAYS("XADD s 2-0 a 2", "$3\r\n2-0\r\n");
    SAYS("XADD s 3-0 a 3", "$3\r\n3-0\r\n");
    SAYS("XGROUP CREATE s g 0", OK);
    SAYS("XREADGROUP GROUP g b COUNT 2 STREAMS s >",
         STREAM("s", "2") ENTRY("1", "1") ENTRY("2", "2"));
    return 0;
}

static void test_claims_then_reads(void **state)
{
    test_node_advance(node, 100);
    SAYS("XREADGROUP GROUP g c CLAIM 100 STREAMS s >",
         STREAM("s", "3") CLAIMED("1", "100", "1") CLAIMED("2", "100", "1") CLAIMED("3", "0", "0"));
    SAYS("XPENDING s g - + 10", "*3\r\n" PENDING("1", "c", "0", "2") PENDING("2", "c", "0", "2")
                                    PENDING("3", "c", "0", "1"));
    SAYS("XREADGROUP GROUP g d CLAIM 100 STREAMS s >", "*-1\r\n");
    test_node_advance(node, 99);
    SAYS("XREADGROUP GROUP g d CLAIM 100 STREAMS s >", "*-1\r\n");
    test_node_advance(node, 1);
    SAYS("XREADGROUP GROUP g d CLAIM 100 COUNT 1 STREAMS s >",
         STREAM("s", "1") CLAIMED("1", "100", "2"));
    SAYS("XREADGROUP GROUP g d CLAIM 100 STREAMS s 0", STREAM("s", "1") ENTRY("1", "1"));
}

/* New entries are acknowledged immediately; claimed entries stay pending. */
static void test_noack(void **state)
{
    SAYS("XREADGROUP GROUP g c CLAIM 0 NOACK STREAMS s >",
         STREAM("s", "3") CLAIMED("1", "0", "1") CLAIMED("2", "0", "1") CLAIMED("3", "0", "0"));
    SAYS("XPENDING s g - + 10", "*2\r\n" PENDING("1", "c", "0", "2") PENDING("2", "c", "0", "2"));
}

static void test_deleted_ones_stay(void **state)
{
    SAYS("XREADGROUP GROUP g b STREAMS s >", STREAM("s", "1") ENTRY("3", "3"));
    SAYS("XDEL s 1-0", ":1\r\n");
    SAYS("XREADGROUP GROUP g c CLAIM 0 STREAMS s >",
         STREAM("s", "2") CLAIMED("2", "0", "1") CLAIMED("3", "0", "1"));
    SAYS("XPENDING s g - + 1", "*1\r\n" PENDING("1", "b", "0", "1"));
    SAYS("XACK s g 2-0 3-0", ":2\r\n");
    SAYS("XREADGROUP GROUP g c CLAIM 0 STREAMS s >", "*-1\r\n");
}

/* An entry whose delivery time XCLAIM has backdated can be claimed immediately. */
static void test_after_xclaim(void **state)
{
    SAYS("XREADGROUP GROUP g b STREAMS s >", STREAM("s", "1") ENTRY("3", "3"));
    SAYS("XREADGROUP GROUP g c CLAIM 1000 STREAMS s >", "*-1\r\n");
    SAYS("XCLAIM s g b 0 2-0 IDLE 5000 JUSTID", "*1\r\n$3\r\n2-0\r\n");
    SAYS("XREADGROUP GROUP g c CLAIM 1000 STREAMS s >", STREAM("s", "1") CLAIMED("2", "5000", "1"));
}

#define NOTHING "*-1\r\n"

/* Pending entries fill several leaves of their map, and a first CLAIM has found them all young. */
static void pend_many(void)
{
    SAYS("EVAL \"for i=4,2000 do redis.call('XADD','s',i,'a',i) end "
         "redis.call('XREADGROUP','GROUP','g','b','STREAMS','s','>')\" 1 s",
         NIL);
    SAYS("XREADGROUP GROUP g c CLAIM 1000 STREAMS s >", NOTHING);
}

static void test_few_old_among_many(void **state)
{
    pend_many();
    SAYS("XCLAIM s g b 0 9-0 IDLE 1000 JUSTID", "*1\r\n$3\r\n9-0\r\n");
    SAYS("XCLAIM s g b 0 2-0 IDLE 999 JUSTID", "*1\r\n$3\r\n2-0\r\n");
    SAYS("XREADGROUP GROUP g c CLAIM 1000 STREAMS s >", STREAM("s", "1") CLAIMED("9", "1000", "1"));
    SAYS("XREADGROUP GROUP g c CLAIM 1000 STREAMS s >", NOTHING);
    test_node_advance(node, 1);
    SAYS("XREADGROUP GROUP g c CLAIM 1000 STREAMS s >", STREAM("s", "1") CLAIMED("2", "1000", "1"));
    SAYS("XNACK s g FAIL IDS 1 1500-0", ":1\r\n");
    SAYS("EVAL \"return redis.call('XREADGROUP','GROUP','g','c','CLAIM',1000,'STREAMS','s','>')"
         "[1][2][1][1]\" 1 s",
         "$6\r\n1500-0\r\n");
}

/* CLAIM stops examining deleted entries, but XSETID lets their IDs return. */
static void test_deleted_id_returns(void **state)
{
    pend_many();
    SAYS("XTRIM s MAXLEN 0", ":2000\r\n");
    SAYS("XADD s 3000-0 a 1", "$6\r\n3000-0\r\n");
    SAYS("XGROUP SETID s g $", OK);
    SAYS("XREADGROUP GROUP g c CLAIM 0 STREAMS s >", NOTHING);
    SAYS("XTRIM s MAXLEN 0", ":1\r\n");
    SAYS("XSETID s 1-0", OK);
    SAYS("XADD s 2-0 a 2", "$3\r\n2-0\r\n");
    SAYS("XREADGROUP GROUP g c CLAIM 0 STREAMS s >", STREAM("s", "1") CLAIMED("2", "0", "1"));
    SAYS("XADD s 7-0 a 7", "$3\r\n7-0\r\n");
    SAYS("XADD s 2000-0 a 1", "$6\r\n2000-0\r\n");
    SAYS("XACK s g 2-0 7-0", ":2\r\n");
    SAYS("EVAL \"return redis.call('XREADGROUP','GROUP','g','c','CLAIM',0,'STREAMS','s','>')"
         "[1][2][1][1]\" 1 s",
         "$6\r\n2000-0\r\n");
}

/* The undeclared key restarts the script, whose first run has deleted an entry and skipped it. */
static void test_rolled_back_deletion(void **state)
{
    SAYS("XREADGROUP GROUP g b STREAMS s >", STREAM("s", "1") ENTRY("3", "3"));
    SAYS("XACK s g 2-0 3-0", ":2\r\n");
    SAYS("EVAL \"local function claim() return redis.call('XREADGROUP','GROUP','g','c','CLAIM',0,"
         "'STREAMS','s','>') end local first = claim() redis.call('XDEL','s',1) claim() "
         "redis.call('GET','other') return first[1][2][1][1]\" 1 s",
         "$3\r\n1-0\r\n");
}

static void some_time(int64_t ms)
{
    test_node_advance(node, ms);
    test_node_run(node);
}

static void test_waits_until_they_are_old(void **state)
{
    struct test_client *other = test_connect(node, 0);
    SAYS("XREADGROUP GROUP g b STREAMS s >", STREAM("s", "1") ENTRY("3", "3"));
    SAYS("XREADGROUP GROUP g c CLAIM 500 BLOCK 0 COUNT 1 STREAMS s >", "");
    TEST_SAYS(other, "XREADGROUP GROUP g d CLAIM 500 BLOCK 250 COUNT 1 STREAMS s >\r\n", "");
    some_time(200);
    assert_string_equal(test_replies(other, NULL), "");
    some_time(50);
    assert_string_equal(test_replies(other, NULL), "*-1\r\n");
    TEST_SAYS(other, "XREADGROUP GROUP g d CLAIM 500 BLOCK 0 COUNT 2 STREAMS s >\r\n", "");
    some_time(200);
    assert_string_equal(test_replies(client, NULL), "");
    some_time(50);
    some_time(100);
    assert_string_equal(test_replies(client, NULL), STREAM("s", "1") CLAIMED("1", "600", "1"));
    assert_string_equal(test_replies(other, NULL),
                        STREAM("s", "2") CLAIMED("2", "600", "1") CLAIMED("3", "600", "1"));
    SAYS("XREADGROUP GROUP g c CLAIM 500 BLOCK 0 STREAMS s >", "");
    TEST_SAYS(other, "XADD s 9-0 a 9\r\n", "$3\r\n9-0\r\n");
    assert_string_equal(test_replies(client, NULL), STREAM("s", "1") CLAIMED("9", "0", "0"));
}

static void test_bad_arguments(void **state)
{
    SAYS("XREADGROUP GROUP g c CLAIM -1 STREAMS s >",
         "-ERR min-idle-time must be a positive integer\r\n");
    SAYS("XREADGROUP GROUP g c CLAIM x STREAMS s >",
         "-ERR min-idle-time is not an integer or out of range\r\n");
    SAYS("XREAD CLAIM 0 STREAMS s 0",
         "-ERR The CLAIM option is only supported by XREADGROUP. You called XREAD instead.\r\n");
    SAYS("COMMAND GETKEYS XREADGROUP GROUP g c CLAIM 0 STREAMS s >", "*1\r\n" ONE("s"));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup_stream, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_claims_then_reads),        TEST(test_noack),
        TEST(test_deleted_ones_stay),        TEST(test_after_xclaim),
        TEST(test_waits_until_they_are_old), TEST(test_bad_arguments),
        TEST(test_few_old_among_many),       TEST(test_deleted_id_returns),
        TEST(test_rolled_back_deletion),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
