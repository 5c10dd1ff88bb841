/* Commands that only a primary or an AOF of another server sends in this form. */
#include "keyspace.h"
#include "one_client.h"
#include "worker.h"

#define APPLIED(command, reply)                     \
    do {                                            \
        test_worker(node, 0)->ks->applying = true;  \
        SAYS(command, reply);                       \
        test_worker(node, 0)->ks->applying = false; \
    } while (0)

#define SYNTAX "-ERR syntax error\r\n"
#define ONE_ID "*1\r\n$3\r\n1-0\r\n"

static void test_pending_id_of_a_deleted_entry(void **state)
{
    SAYS("XGROUP CREATE s g 0 MKSTREAM", OK);
    SAYS("XCLAIM s g c 0 1-0 FORCE JUSTID", "*0\r\n");
    APPLIED("XCLAIM s g c 0 1-0 FORCE", "*0\r\n");
    APPLIED("XCLAIM s g c 0 1-0 RETRYCOUNT 3 FORCE JUSTID", ONE_ID);
    SAYS("XPENDING s g - + 9", "*1\r\n*4\r\n$3\r\n1-0\r\n$1\r\nc\r\n:0\r\n:3\r\n");
    /* The same command for a pending ID means that the primary has dropped it. */
    APPLIED("XCLAIM s g c 0 1-0 RETRYCOUNT 3 FORCE JUSTID", "*0\r\n");
    SAYS("XPENDING s g - + 9", "*0\r\n");
}

static void test_repeated_options(void **state)
{
    SAYS("SET k a\r\nSET k b IFEQ x IFEQ a", OK SYNTAX);
    APPLIED("SET k b IFEQ x IFEQ a\r\nSET k c IFEQ b XX\r\nGET k", OK OK "$1\r\nc\r\n");
    APPLIED("HSETEX h PXAT 9000000000001 PXAT 9000000000002 FIELDS 1 f a", ":1\r\n");
    APPLIED("HSETEX h FXX FXX KEEPTTL KEEPTTL FIELDS 1 f b", ":1\r\n");
    SAYS("HPEXPIRETIME h FIELDS 1 f", "*1\r\n:9000000000002\r\n");
}

static void test_combined_conditions(void **state)
{
    SAYS("HSET h a 1 b 2\r\nHPEXPIREAT h 9000000000002 FIELDS 1 a", ":2\r\n*1\r\n:1\r\n");
    APPLIED("HPEXPIREAT h 9000000000001 XX LT FIELDS 2 a b", "*2\r\n:1\r\n:0\r\n");
    SAYS("HPEXPIREAT h 9000000000003 GT XX FIELDS 2 a b", "*2\r\n:1\r\n:0\r\n");
}

static void test_negative_expiry_time(void **state)
{
    SAYS("SET k v", OK);
    APPLIED("PEXPIREAT k -1", ":1\r\n");
    SAYS("EXISTS k", ":0\r\n");
}

/* The field was alive when the primary ran the command. */
static void test_persist_of_an_expired_field(void **state)
{
    SAYS("HSETEX h PX 5 FIELDS 1 f v", ":1\r\n");
    ks_follow(test_worker(node, 0)->ks->shared, true);
    test_node_advance(node, 10);
    APPLIED("HPERSIST h FIELDS 1 f", "*1\r\n:1\r\n");
    SAYS("HGET h f", "$1\r\nv\r\n");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_pending_id_of_a_deleted_entry), TEST(test_repeated_options),
        TEST(test_combined_conditions),           TEST(test_negative_expiry_time),
        TEST(test_persist_of_an_expired_field),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
