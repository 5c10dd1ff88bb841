/* A write is propagated as its result if another server could compute a different one, and
 * otherwise as the command, which is shorter. tests/conformance/mixed_servers.py runs such writes
 * with real replicas, but cannot vary their CPU and C library. */
#include "one_client.h"
#include "test_log.h"

static struct test_log *repl_log;

static int setup_log(void **state)
{
    setup(state);
    repl_log = test_log_new(node);
    return 0;
}

static int teardown_log(void **state)
{
    test_log_free(repl_log);
    return teardown(state);
}

/* Runs a command that must succeed, and returns what was propagated. */
static const char *run(const char *command)
{
    test_send(client, command, strlen(command));
    TEST_SEND(client, "\r\n");
    assert_int_not_equal(test_replies(client, nullptr)[0], '-');
    return test_log_take(repl_log);
}

#define AS_COMMAND(command) assert_string_equal(run(command), command "\n")
#define AS(command, propagated) assert_string_equal(run(command), propagated "\n")
#define AS_RESULT(command, result) AS(command, "MULTI\nDEL d\n" result "\nEXEC")
#define AS_SOME_RESULT(command) assert_non_null(strstr(run(command), "DEL d\nZADD d "))

static void test_infinity_times_zero(void **state)
{
    run("ZADD a 5 m\r\nZADD b inf m 1 n\r\nZADD c 2 m 1 n");
    AS_RESULT("ZINTERSTORE d 2 a b WEIGHTS 1 0", "ZADD d 5 m");
    AS_RESULT("ZINTERSTORE d 2 a b WEIGHTS 1 0 AGGREGATE MIN", "ZADD d 0 m");
    AS_COMMAND("ZINTERSTORE d 2 a c WEIGHTS 1 0");
    AS_COMMAND("ZINTERSTORE d 2 a b");
    AS_COMMAND("ZUNIONSTORE d 2 a b WEIGHTS 1 0");
    run("ZADD c 0 m");
    AS_RESULT("ZINTERSTORE d 2 a c WEIGHTS 1 inf", "ZADD d 5 m");
}

static void test_order_of_a_sum(void **state)
{
    run("ZADD a 0.1 m\r\nZADD b 0.2 m\r\nZADD c 0.3 m\r\nZADD two 0.3 m 1 n\r\n"
        "ZADD i 1 m\r\nSADD s m\r\nZADD large 1e16 m\r\nZADD inf inf m");
    AS_RESULT("ZUNIONSTORE d 3 a b c", "ZADD d 0.60000000000000009 m");
    AS_RESULT("ZINTERSTORE d 3 c b a", "ZADD d 0.59999999999999998 m");
    AS_SOME_RESULT("ZUNIONSTORE d 3 i s large");
    AS_SOME_RESULT("ZUNIONSTORE d 3 inf inf i WEIGHTS 1 -1 1");
    AS_COMMAND("ZUNIONSTORE d 3 a b two");
    AS_COMMAND("ZUNIONSTORE d 5 a b none none none");
    AS_COMMAND("ZUNIONSTORE d 3 a b c AGGREGATE MAX");
    AS_COMMAND("ZUNIONSTORE d 3 i s i WEIGHTS 2 3 4");
}

/* One such result could make every replica resynchronise. */
static void test_large_sum_stays_a_command(void **state)
{
    for (int i = 0; i < 1200; i++) {
        char command[1100];
        snprintf(command, sizeof(command), "ZADD a 0.1 m%01000d", i);
        run(command);
    }
    AS_COMMAND("ZUNIONSTORE d 3 a a a");
    AS_COMMAND("ZINTERSTORE d 3 a a a");
}

static void test_geo_stores(void **state)
{
    run("GEOADD g 13 38 a 13.01 38 b 15 37 far");
    AS_COMMAND("GEOSEARCHSTORE d g FROMLONLAT 13 38 BYRADIUS 10 km");
    AS_COMMAND("GEOSEARCHSTORE d g FROMLONLAT 13 38 BYBOX 10 10 km COUNT 3");
    AS_COMMAND("GEORADIUS g 13 38 10 km STORE d");
    AS_SOME_RESULT("GEORADIUS g 13 38 10 km STOREDIST d");
    AS_SOME_RESULT("GEOSEARCHSTORE d g FROMLONLAT 13 38 BYRADIUS 10 km COUNT 1");
    AS_SOME_RESULT("GEOSEARCHSTORE d g FROMLONLAT 13 38 BYRADIUS 10 km COUNT 1 ANY");
    AS_SOME_RESULT("GEOSEARCHSTORE d g FROMMEMBER a BYRADIUS 0 m");
    AS_SOME_RESULT("GEOSEARCHSTORE d g FROMMEMBER a BYBOX 10 0 km");
    AS_SOME_RESULT("GEOSEARCHSTORE d g FROMMEMBER a BYBOX 0 10 km");
}

static void test_sort_ties(void **state)
{
    run("SADD s 2 1\r\nRPUSH l 2 1\r\nZADD z 1 2 2 1");
    AS_RESULT("SORT s BY w_* ALPHA STORE d", "RPUSH d 1 2");
    AS_RESULT("SORT l BY w_* ALPHA STORE d", "RPUSH d 2 1");
    AS_RESULT("SORT z BY w_* ALPHA LIMIT 0 1 STORE d", "RPUSH d 2");
    AS_COMMAND("SORT s BY w_* STORE d");
    AS_COMMAND("SORT s BY nosort ALPHA STORE d");
    run("MSET w_1 a w_2 b\r\nRPUSH l 2");
    AS_COMMAND("SORT s BY w_* ALPHA STORE d");
    AS_COMMAND("SORT l BY w_* ALPHA STORE d");
}

/* Such a result would disconnect the replicas. Only the order of a set leaves no choice. */
static void test_result_near_the_output_limit_stays_a_command(void **state)
{
    test_node_config(node, "client-output-buffer-limit", "replica 8kb 0 0");
    run("SADD s 2 1\r\nRPUSH l 2 1\r\nSETRANGE v_1 2000 x");
    for (int i = 0; i < 2; i++) {
        char command[1100];
        snprintf(command, sizeof(command), "GEOADD g 13 38 m%01000d", i);
        run(command);
    }
    AS_COMMAND("SORT l BY w_* ALPHA GET v_* STORE d");
    AS_RESULT("SORT l BY w_* ALPHA STORE d", "RPUSH d 2 1");
    assert_non_null(strstr(run("SORT s BY w_* ALPHA GET v_* STORE d"), "DEL d\nRPUSH d "));
    AS_COMMAND("GEORADIUS g 13 38 10 km STOREDIST d");
    AS_COMMAND("GEOSEARCHSTORE d g FROMLONLAT 13 38 BYRADIUS 10 km COUNT 2");
    test_node_config(node, "client-output-buffer-limit", "replica 0 0 0");
    AS_SOME_RESULT("GEORADIUS g 13 38 10 km STOREDIST d");
}

static void test_trims_lose_their_limit(void **state)
{
    test_node_config(node, "stream-node-max-entries", "1");
    run("XADD s 1 f v\r\nXADD s 2 f v\r\nXADD s 3 f v");
    AS("XADD s LIMIT 9 MAXLEN ~ 0 LIMIT 1 4 limit limit", "XADD s MAXLEN = 3 4 limit limit");
    AS("XADD s MINID ~ 9 LIMIT 1 NOMKSTREAM 4-* f v", "XADD s MINID = 3-0 NOMKSTREAM 4-1 f v");
    AS("XTRIM s MAXLEN ~ 0 LIMIT 1", "XTRIM s MAXLEN = 2");
}

static void test_entries_read_is_limited(void **state)
{
    run("XADD s MAXLEN 0 1 f v\r\nXADD s MAXLEN 0 2 f v");
    AS("XGROUP CREATE s g 2 ENTRIESREAD 9", "XGROUP CREATE s g 2 ENTRIESREAD 2");
    AS("XGROUP SETID s g 2 ENTRIESREAD 9", "XGROUP SETID s g 2 ENTRIESREAD 2");
    AS_COMMAND("XSETID s 2 ENTRIESADDED 2");
    AS("XSETID s 2 ENTRIESADDED 1",
       "MULTI\nXGROUP SETID s g 2-0 ENTRIESREAD 1\nXSETID s 2 ENTRIESADDED 1\nEXEC");
}

static void test_move_replace(void **state)
{
    run("SET k old");
    AS("MOVE k 1 REPLACE", "MOVE k 1");
    run("RPUSH k new\r\nPEXPIREAT k 99999999999999");
    AS("MOVE k 1 REPLACE", "SELECT 1\nMULTI\nDEL k\nSELECT 0\nMOVE k 1\nEXEC");
    SAYS("MOVE k 1 REPLACE", ":0\r\n");
    SAYS("MOVE k 1 KEEP", "-ERR wrong number of arguments for 'move' command\r\n");
    SAYS("SELECT 1\r\nTYPE k\r\nPEXPIRETIME k", OK "+list\r\n:99999999999999\r\n");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup_log, teardown_log)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_infinity_times_zero),
        TEST(test_order_of_a_sum),
        TEST(test_large_sum_stays_a_command),
        TEST(test_geo_stores),
        TEST(test_sort_ties),
        TEST(test_result_near_the_output_limit_stays_a_command),
        TEST(test_trims_lose_their_limit),
        TEST(test_entries_read_is_limited),
        TEST(test_move_replace),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
