/* Commands whose effect on a replica depends on their source: a primary, an AOF or a client. */
#include <stdio.h>
#include "command.h"
#include "local_expiry.h"
#include "testing/follower_fixture.h"

/* The primary sends no DEL for keys that it does not know. */
static void test_a_writable_replica_expires_its_own_keys(void **state)
{
    struct worker *w = test_worker(node, 1);
    atomic_store(&test_node_shared(node)->follows, true);
    ks_follow(w->ks->shared, true);
    test_node_config(node, "replica-read-only", "no");
    begin(SET_A_B);
    feed("*3\r\n$7\r\nPEXPIRE\r\n$1\r\na\r\n$3\r\n500\r\n");
    uint64_t offset = applied();
    TEST_SAYS(client, "SET direct 1 PX 500\r\nCOPY a copied\r\n", "+OK\r\n:1\r\n");
    TEST_SAYS(client, "SET later 1 PX 5000\r\nSET kept 1 PX 500\r\nPERSIST kept\r\n",
              "+OK\r\n+OK\r\n:1\r\n");
    TEST_SAYS(client, "EVAL \"return redis.call('SET', 'scripted', 1, 'PX', 500)\" 0\r\n",
              "+OK\r\n");
    TEST_SAYS(client, "MULTI\r\nSADD queued m\r\nPEXPIRE queued 500\r\n",
              "+OK\r\n+QUEUED\r\n+QUEUED\r\n");
    assert_int_equal(local_expiry_cycle(w, 100), 2); /* kept has no TTL, queued does not exist */
    TEST_SAYS(client, "EXEC\r\nDBSIZE\r\n", "*2\r\n:1\r\n:1\r\n:7\r\n");
    test_node_advance(node, 1000);
    run();
    assert_int_equal(local_expiry_cycle(w, 100), 4);
    TEST_SAYS(client, "DBSIZE\r\nEXISTS later kept\r\n", ":3\r\n:2\r\n");
    assert_int_equal(applied(), offset);
    feed("*2\r\n$7\r\nPERSIST\r\n$1\r\na\r\n"); /* the primary's key was only hidden */
    TEST_SAYS(client, "GET a\r\n", "$1\r\nb\r\n");
}

/* A time-sliced command is admitted again. That must not make its key one of the replica's own. */
static void test_a_long_write_of_the_primary_does_not_expire_locally(void **state)
{
    constexpr unsigned MEMBERS = 600;
    char text[32 + 16 * MEMBERS];
    int len = sprintf(text, "*%u\r\n$4\r\nSADD\r\n$1\r\ns\r\n", 2 + MEMBERS);
    for (unsigned i = 0; i < MEMBERS; i++)
        len += sprintf(text + len, "$3\r\n%03u\r\n", i);
    struct worker *w = test_worker(node, 0);
    atomic_store(&test_node_shared(node)->follows, true);
    ks_follow(w->ks->shared, true);
    begin(SET_A_B);
    feed(text);
    feed("*3\r\n$7\r\nPEXPIRE\r\n$1\r\ns\r\n$3\r\n500\r\n");
    test_node_advance(node, 1000);
    run();
    assert_int_equal(local_expiry_cycle(w, 100) + local_expiry_cycle(test_worker(node, 1), 100), 0);
    TEST_SAYS(client, "DBSIZE\r\n", ":2\r\n");
}

/* proto-max-bulk-len limits only clients, not the primary. */
static void test_strings_longer_than_those_of_clients(void **state)
{
    test_node_config(node, "proto-max-bulk-len", "1mb");
    begin(SET_A_B);
    feed("*4\r\n$8\r\nSETRANGE\r\n$1\r\na\r\n$7\r\n2000000\r\n$1\r\nx\r\n"
         "*3\r\n$6\r\nAPPEND\r\n$1\r\na\r\n$1\r\ny\r\n"
         "*4\r\n$6\r\nSETBIT\r\n$1\r\nb\r\n$8\r\n24000000\r\n$1\r\n1\r\n");
    TEST_SAYS(client, "STRLEN a\r\nSTRLEN b\r\n", ":2000002\r\n:3000001\r\n");
    TEST_SAYS(client, "APPEND a z\r\n",
              "-ERR string exceeds maximum allowed size (proto-max-bulk-len)\r\n");
}

/* Redis 7.0 and slotwire 0.6.0 let XSETID go below a deleted ID, and then use that ID again. */
static void test_last_id_below_a_deleted_one(void **state)
{
    begin("");
    feed("*5\r\n$4\r\nXADD\r\n$1\r\ns\r\n$3\r\n5-0\r\n$1\r\nf\r\n$1\r\nv\r\n"
         "*3\r\n$4\r\nXDEL\r\n$1\r\ns\r\n$3\r\n5-0\r\n"
         "*3\r\n$6\r\nXSETID\r\n$1\r\ns\r\n$3\r\n2-0\r\n"
         "*5\r\n$4\r\nXADD\r\n$1\r\ns\r\n$3\r\n3-0\r\n$1\r\nf\r\n$1\r\nv\r\n");
    assert_int_equal(gone, 0);
    TEST_SAYS(client, "XLEN s\r\n", ":1\r\n");
    TEST_SAYS(client, "XSETID s 4-0\r\n",
              "-ERR The ID specified in XSETID is smaller than current max_deleted_entry_id\r\n");
}

#define SCRIPT_LOAD \
    "*3\r\n$6\r\nSCRIPT\r\n$4\r\nLOAD\r\n$43\r\nreturn redis.call('INCRBY',KEYS[1],ARGV[1])\r\n"
#define EVALSHA                                                                              \
    "*5\r\n$7\r\nEVALSHA\r\n$40\r\nfb8144401c089a1dbddf5fc7eb24a42b93c7cb92\r\n$1\r\n1\r\n$" \
    "1\r\nn\r\n"                                                                             \
    "$2\r\n10\r\n"

/* Primaries before Redis 7.0 propagate scripts verbatim, also to their AOFs. */
static void test_scripts_of_older_primaries(void **state)
{
    static const char fails[] = "*4\r\n$4\r\nEVAL\r\n$72\r\nredis.call('SET',KEYS[1],'x') "
                                "redis.call('SET','m','y') return nothing.x\r\n"
                                "$1\r\n1\r\n$1\r\ns\r\n";
    atomic_store(&test_node_shared(node)->follows, true);
    begin(SCRIPT_LOAD EVALSHA "*1\r\n$5\r\nMULTI\r\n" EVALSHA EVALSHA "*1\r\n$4\r\nEXEC\r\n");
    feed(fails);
    assert_int_equal(gone, 0);
    assert_int_equal(applied(),
                     strlen(SCRIPT_LOAD) + 3 * strlen(EVALSHA) + 15 + 14 + strlen(fails));
    TEST_SAYS(client, "GET n\r\nGET s\r\nGET m\r\n", "$2\r\n30\r\n$1\r\nx\r\n$1\r\ny\r\n");
    feed("*2\r\n$6\r\nSCRIPT\r\n$5\r\nFLUSH\r\n");
    TEST_SAYS(client, "SCRIPT EXISTS fb8144401c089a1dbddf5fc7eb24a42b93c7cb92\r\n", "*1\r\n:0\r\n");
    feed("*2\r\n$6\r\nSELECT\r\n$2\r\n99\r\n" EVALSHA);
    assert_int_equal(gone, 1);
    assert_true(link.stuck);
}

/* The stream uses the original command names, because rename-command is local to each node. */
static void test_renamed_commands_keep_their_names(void **state)
{
    static const char script[] = "*5\r\n$4\r\nEVAL\r\n$33\r\nredis.call('set',KEYS[1],ARGV[1])\r\n"
                                 "$1\r\n1\r\n$1\r\ns\r\n$1\r\nx\r\n";
    assert_null(command_rename(slice_str("SET"), slice_str("put")));
    assert_null(command_rename(slice_str("EVAL"), slice_str("")));
    atomic_store(&test_node_shared(node)->follows, true);
    begin(SET_A_B "*1\r\n$5\r\nMULTI\r\n" SET_A_B "*1\r\n$4\r\nEXEC\r\n");
    feed(script);
    feed(script); /* a cached script takes another code path */
    assert_int_equal(gone, 0);
    TEST_SAYS(client, "GET a\r\nGET s\r\n", "$1\r\nb\r\n$1\r\nx\r\n");
    end();
    stops("*3\r\n$3\r\nPUT\r\n$1\r\na\r\n$1\r\nb\r\n",
          "unknown command 'PUT' in the command stream");
}

/* This node rejects the count from clients, but Redis 7.0 accepts and propagates it. */
static void test_lrem_with_int64_min(void **state)
{
    begin("*5\r\n$5\r\nRPUSH\r\n$1\r\nl\r\n$1\r\na\r\n$1\r\nb\r\n$1\r\na\r\n");
    feed("*4\r\n$4\r\nLREM\r\n$1\r\nl\r\n$20\r\n-9223372036854775808\r\n$1\r\na\r\n");
    assert_int_equal(gone, 0);
    TEST_SAYS(client, "LRANGE l 0 -1\r\n", "*1\r\n$1\r\nb\r\n");
}

/* The key "a" is in slot 15495. An expired key is deleted too: no DEL will come for it. */
static void test_flushdb(void **state)
{
    static const char flush[] = "*1\r\n$7\r\nFLUSHDB\r\n";
    atomic_store(&test_node_shared(node)->follows, true);
    ks_follow(test_worker(node, 0)->ks->shared, true);
    begin("");
    feed(flush); /* of an empty database */
    feed("*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\n*2\r\n$6\r\nSELECT\r\n$1\r\n1\r\n");
    feed(flush);
    TEST_SAYS(client, "DBSIZE\r\n", ":1\r\n");
    feed("*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n");
    feed(flush);
    TEST_SAYS(client, "DBSIZE\r\n", ":0\r\n");
    assert_int_equal(gone, 0);
    end();
}

static void test_flushslot(void **state)
{
    atomic_store(&test_node_shared(node)->follows, true);
    ks_follow(test_worker(node, 0)->ks->shared, true);
    begin(SET_A_B "*3\r\n$3\r\nSET\r\n$1\r\nb\r\n$1\r\nb\r\n"
                  "*5\r\n$3\r\nSET\r\n$4\r\n{a}1\r\n$1\r\nb\r\n$4\r\nPXAT\r\n$1\r\n1\r\n"
                  "*2\r\n$6\r\nSELECT\r\n$1\r\n1\r\n" SET_A_B);
    TEST_SAYS(client, "DBSIZE\r\n", ":3\r\n");
    feed("*3\r\n$7\r\ncluster\r\n$9\r\nflushslot\r\n$5\r\n15495\r\n");
    assert_int_equal(gone, 0);
    TEST_SAYS(client, "DBSIZE\r\nGET b\r\nSELECT 1\r\nDBSIZE\r\n",
              ":1\r\n$1\r\nb\r\n+OK\r\n:0\r\n");
}

/* Older versions ignored a stray byte after a HyperLogLog, so their streams and AOFs may rely on
 * it. */
static void test_truncated_hyperloglog_of_older_primaries(void **state)
{
    begin("*3\r\n$5\r\nPFADD\r\n$3\r\nhll\r\n$1\r\nx\r\n"
          "*3\r\n$6\r\nAPPEND\r\n$3\r\nhll\r\n$1\r\nA\r\n"
          "*3\r\n$7\r\nPFMERGE\r\n$5\r\nunion\r\n$3\r\nhll\r\n");
    assert_int_equal(gone, 0);
    TEST_SAYS(client, "PFCOUNT union\r\n", ":1\r\n");
}

/* Redis writes these lines with aof-timestamp-enabled. */
static void test_times_in_a_file(void **state)
{
    begin("");
    link.file = true;
    feed("#TS:1700000000\r\n" SET_A_B);
    assert_int_equal(gone, 0);
    TEST_SAYS(client, "GET a\r\n", "$1\r\nb\r\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_writable_replica_expires_its_own_keys),
        TEST(test_a_long_write_of_the_primary_does_not_expire_locally),
        TEST(test_strings_longer_than_those_of_clients),
        TEST(test_last_id_below_a_deleted_one),
        TEST(test_scripts_of_older_primaries),
        TEST(test_renamed_commands_keep_their_names),
        TEST(test_lrem_with_int64_min),
        TEST(test_flushdb),
        TEST(test_flushslot),
        TEST(test_truncated_hyperloglog_of_older_primaries),
        TEST(test_times_in_a_file),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
