#include "one_client.h"

#define CORRUPT "-INVALIDOBJ Corrupted HLL object detected\r\n"
#define NOT_ONE "-WRONGTYPE Key is not a valid HyperLogLog string value.\r\n"

static void test_add_and_count(void **state)
{
    SAYS("PFADD k", ":1\r\n");
    SAYS("PFADD k", ":0\r\n");
    SAYS("PFCOUNT k", ":0\r\n");
    SAYS("PFADD k a b c d e f g", ":1\r\n");
    SAYS("PFADD k a b c", ":0\r\n");
    SAYS("PFCOUNT k", ":7\r\n");
    SAYS("PFCOUNT k", ":7\r\n");
    SAYS("OBJECT ENCODING k", "$3\r\nraw\r\n");
    SAYS("PFADD l g h i", ":1\r\n");
    SAYS("PFCOUNT k l no", ":9\r\n");
    SAYS("PFCOUNT no", ":0\r\n");
    SAYS("PFDEBUG DECODE l", "$45\r\nZ:4184 v:1,1 Z:4193 v:2,1 Z:3581 v:1,1 Z:4423\r\n");
    SAYS("EXPIRE k 100", ":1\r\n");
    SAYS("PFADD k x", ":1\r\n");
    SAYS("TTL k", ":100\r\n");
    SAYS("PFSELFTEST", OK);
}

static void test_merge(void **state)
{
    SAYS("PFADD a 1 2 3", ":1\r\n");
    SAYS("PFADD b 3 4 5", ":1\r\n");
    SAYS("PFMERGE to a b no", OK);
    SAYS("PFCOUNT to", ":5\r\n");
    SAYS("PFDEBUG ENCODING to", "+sparse\r\n");
    SAYS("PFDEBUG TODENSE b", ":1\r\n");
    SAYS("PFDEBUG TODENSE b", ":0\r\n");
    SAYS("STRLEN b", ":12304\r\n");
    SAYS("PFMERGE to b", OK);
    SAYS("PFDEBUG ENCODING to", "+dense\r\n");
    SAYS("PFCOUNT to", ":5\r\n");
    SAYS("PFMERGE alone", OK);
    SAYS("PFCOUNT alone", ":0\r\n");
    SAYS("PFCOUNT a b to alone no a b to alone no a", ":5\r\n");
    SAYS("PFMERGE x a b to alone no a b to alone no a", OK);
    SAYS("PFCOUNT x", ":5\r\n");
    SAYS("PFADD b 6", ":1\r\n");
    SAYS("PFCOUNT b", ":4\r\n");
}

/* It becomes dense when hll-sparse-max-bytes says so. */
static void test_becomes_dense(void **state)
{
    test_node_config(node, "hll-sparse-max-bytes", "30");
    SAYS("PFADD k 1 2 3 4", ":1\r\n");
    SAYS("PFDEBUG ENCODING k", "+sparse\r\n");
    SAYS("PFADD k 5 6", ":1\r\n");
    SAYS("PFDEBUG ENCODING k", "+dense\r\n");
    SAYS("PFCOUNT k", ":6\r\n");
    SAYS("PFADD k 1 2 3 4 5 6", ":0\r\n");
    SAYS("PFDEBUG DECODE k", "-ERR HLL encoding is not sparse\r\n");
}

static void test_refused(void **state)
{
    SAYS("SET s abc", OK);
    SAYS("PFADD s x", NOT_ONE);
    SAYS("PFCOUNT s", NOT_ONE);
    SAYS("PFMERGE to s", NOT_ONE);
    SAYS("EXISTS to", ":0\r\n");
    SAYS("RPUSH l 1", ":1\r\n");
    SAYS("PFADD l x", WRONG_TYPE);
    SAYS("PFCOUNT k l", WRONG_TYPE);
    SAYS("PFDEBUG GETREG no", "-ERR The specified key does not exist\r\n");
    SAYS("PFADD k a", ":1\r\n");
    SAYS("PFDEBUG NO k", "-ERR Unknown PFDEBUG subcommand 'NO'\r\n");
    SAYS("SETRANGE k 14 \"\"", ":21\r\n");
    SAYS("SETRANGE k 4 \"\\x02\"", ":21\r\n");
    SAYS("PFADD k a", NOT_ONE);
    SAYS("SETRANGE k 4 \"\\x00\"", ":21\r\n");
    SAYS("PFCOUNT k", NOT_ONE);
}

static void test_corrupt(void **state)
{
    SAYS("PFADD k a b c", ":1\r\n");
    SAYS("APPEND k \"\\x80\"", ":28\r\n");
    SAYS("PFCOUNT k", CORRUPT);
    SAYS("PFCOUNT k k", CORRUPT);
    SAYS("PFMERGE to k", CORRUPT);
    SAYS("PFDEBUG TODENSE k", CORRUPT);
    SAYS("PFADD k a", ":0\r\n");
    SAYS("PFADD k q", ":1\r\n");
    SAYS("PFADD short", ":1\r\n");
    SAYS("SETRANGE short 16 \"\\x00\\x00\"", ":18\r\n");
    SAYS("PFADD short a", CORRUPT);
    SAYS("PFCOUNT short", CORRUPT);
    SAYS("PFADD long", ":1\r\n");
    SAYS("PFCOUNT long", ":0\r\n");
    SAYS("SETRANGE long 40000 x", ":40001\r\n");
    SAYS("PFADD long", ":0\r\n");
    SAYS("PFADD long a", CORRUPT);
    SAYS("PFCOUNT long", ":0\r\n");
    SAYS("PFCOUNT long no", CORRUPT);
    SAYS("SETRANGE long 15 \"\\x80\"", ":40001\r\n");
    SAYS("PFCOUNT long", CORRUPT);
}

/* All registers are present, and the first byte of a two-byte run follows them. */
static void test_truncated_run(void **state)
{
    SAYS("PFADD k a b c", ":1\r\n");
    SAYS("APPEND k A", ":28\r\n");
    SAYS("PFCOUNT k", CORRUPT);
    SAYS("PFCOUNT k k", CORRUPT);
    SAYS("PFMERGE to k", CORRUPT);
    SAYS("PFMERGE k", CORRUPT);
    SAYS("PFDEBUG TODENSE k", CORRUPT);
    SAYS("EXISTS to", ":0\r\n");
    /* As in Redis, PFADD notices the damage only when it converts the encoding. */
    SAYS("PFADD k q", ":1\r\n");
    test_node_config(node, "hll-sparse-max-bytes", "30");
    SAYS("PFADD k 1 2 3 4", CORRUPT);
    SAYS("PFDEBUG ENCODING k", "+sparse\r\n");
}

/* One long enough to be counted in pieces, in and outside of transactions. */
static void test_many(void **state)
{
    static char text[40000];
    int at = snprintf(text, sizeof(text), "PFADD k");
    for (int i = 0; i < 5000; i++)
        at += snprintf(text + at, sizeof(text) - (size_t)at, " %d", i);
    snprintf(text + at, sizeof(text) - (size_t)at, "\r\n");
    test_send(client, text, strlen(text));
    assert_string_equal(test_replies(client, NULL), ":1\r\n");
    SAYS("PFCOUNT k", ":4985\r\n");
    SAYS("PFDEBUG ENCODING k", "+dense\r\n");
    SAYS("MULTI", OK);
    SAYS("PFCOUNT k k k k k k k k k k k k", "+QUEUED\r\n");
    SAYS("PFSELFTEST", "+QUEUED\r\n");
    SAYS("EXEC", "*2\r\n:4985\r\n+OK\r\n");
}

/* A count that a replica's client cached would make the replica differ from its primary. */
static void test_replica_keeps_no_count(void **state)
{
    SAYS("PFADD k a b c", ":1\r\n");
    atomic_store(&test_node_shared(node)->follows, true);
    SAYS("PFCOUNT k", ":3\r\n");
    SAYS("EVAL \"return redis.call('pfcount', KEYS[1])\" 1 k", ":3\r\n");
    SAYS("BITFIELD_RO k GET u8 #8", "*1\r\n:0\r\n");
    atomic_store(&test_node_shared(node)->follows, false);
    SAYS("PFCOUNT k", ":3\r\n");
    SAYS("BITFIELD_RO k GET u8 #8", "*1\r\n:3\r\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_add_and_count, setup, teardown),
        cmocka_unit_test_setup_teardown(test_replica_keeps_no_count, setup, teardown),
        cmocka_unit_test_setup_teardown(test_merge, setup, teardown),
        cmocka_unit_test_setup_teardown(test_becomes_dense, setup, teardown),
        cmocka_unit_test_setup_teardown(test_refused, setup, teardown),
        cmocka_unit_test_setup_teardown(test_corrupt, setup, teardown),
        cmocka_unit_test_setup_teardown(test_truncated_run, setup, teardown),
        cmocka_unit_test_setup_teardown(test_many, setup, teardown),
    };
    return cmocka_run_group_tests_name("hyperloglog", tests, NULL, NULL);
}
