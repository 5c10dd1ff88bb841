/* Databases, as clients see them. Replies are those of redis-server 7.0.15. */
#include "cluster_view.h"
#include "one_client.h"
#include "test_log.h"

#define RANGE "-ERR DB index is out of range\r\n"

static void each_has_its_own_keys(void **state)
{
    SAYS("set k zero", "+OK\r\n");
    SAYS("select 1", "+OK\r\n");
    SAYS("get k", "$-1\r\n");
    SAYS("set k one", "+OK\r\n");
    SAYS("set only x", "+OK\r\n");
    SAYS("dbsize", ":2\r\n");
    SAYS("select 15", "+OK\r\n");
    SAYS("dbsize", ":0\r\n");
    SAYS("randomkey", "$-1\r\n");
    SAYS("select 16", RANGE);
    SAYS("select -1", RANGE);
    SAYS("select x", "-ERR value is not an integer or out of range\r\n");
    SAYS("select 0", "+OK\r\n");
    SAYS("get k", "$4\r\nzero\r\n");
    SAYS("keys *", "*1\r\n$1\r\nk\r\n");
    /* Commands that follow SELECT in the same burst use the new database. */
    TEST_SAYS(client, "SELECT 1\r\nGET k\r\nSELECT 0\r\nGET k\r\n",
              "+OK\r\n$3\r\none\r\n+OK\r\n$4\r\nzero\r\n");
    SAYS("reset", "+RESET\r\n");
    SAYS("get k", "$4\r\nzero\r\n");
}

static void keys_move_and_are_copied(void **state)
{
    SAYS("rpush l a b", ":2\r\n");
    SAYS("set s v px 100000", "+OK\r\n");
    SAYS("move l 0", "-ERR source and destination objects are the same\r\n");
    SAYS("move l 99", RANGE);
    SAYS("move none 3", ":0\r\n");
    SAYS("move l 3", ":1\r\n");
    SAYS("move s 3", ":1\r\n");
    SAYS("exists l s", ":0\r\n");
    SAYS("set s again", "+OK\r\n");
    SAYS("move s 3", ":0\r\n"); /* the destination key exists */
    SAYS("copy s s", "-ERR source and destination objects are the same\r\n");
    SAYS("copy s s db 16", RANGE);
    SAYS("copy s s db 4", ":1\r\n");
    SAYS("copy s t db 3", ":1\r\n");
    SAYS("copy s s db 3", ":0\r\n");
    SAYS("select 3", "+OK\r\n");
    SAYS("lrange l 0 -1", "*2\r\n$1\r\na\r\n$1\r\nb\r\n");
    SAYS("ttl s", ":100\r\n");
    SAYS("get t", "$5\r\nagain\r\n");
    SAYS("select 4", "+OK\r\n");
    SAYS("get s", "$5\r\nagain\r\n");
}

static void one_is_flushed_or_all(void **state)
{
    for (unsigned d = 0; d < 3; d++) {
        char command[64];
        test_send(client, command, (size_t)snprintf(command, sizeof(command), "select %u\r\n", d));
        assert_string_equal(test_replies(client, NULL), "+OK\r\n");
        SAYS("mset a 1 b 2 c 3", "+OK\r\n");
    }
    SAYS("flushdb now", "-ERR syntax error\r\n");
    SAYS("flushdb", "+OK\r\n");
    SAYS("dbsize", ":0\r\n");
    SAYS("select 1", "+OK\r\n");
    SAYS("dbsize", ":3\r\n");
    SAYS("mget a b c", "*3\r\n$1\r\n1\r\n$1\r\n2\r\n$1\r\n3\r\n");
    SAYS("flushall", "+OK\r\n");
    SAYS("dbsize", ":0\r\n");
    SAYS("select 0", "+OK\r\n");
    SAYS("dbsize", ":0\r\n");
}

static void transactions_go_through_several(void **state)
{
    struct test_client *other = test_connect(node, 0);
    SAYS("multi", "+OK\r\n");
    SAYS("set k 0", "+QUEUED\r\n");
    SAYS("select 2", "+QUEUED\r\n");
    SAYS("set k 2", "+QUEUED\r\n");
    SAYS("select 77", "+QUEUED\r\n");
    SAYS("incr k", "+QUEUED\r\n");
    SAYS("exec", "*5\r\n+OK\r\n+OK\r\n+OK\r\n" RANGE ":3\r\n");
    SAYS("get k", "$1\r\n3\r\n");
    SAYS("select 0", "+OK\r\n");
    SAYS("get k", "$1\r\n0\r\n");
    /* A key of the same name in another database does not affect WATCH. */
    SAYS("watch k", "+OK\r\n");
    TEST_SAYS(other, "SELECT 2\r\nSET k x\r\n", "+OK\r\n+OK\r\n");
    SAYS("multi", "+OK\r\n");
    SAYS("ping", "+QUEUED\r\n");
    SAYS("exec", "*1\r\n+PONG\r\n");
    SAYS("watch k", "+OK\r\n");
    TEST_SAYS(other, "SELECT 0\r\nSET k x\r\n", "+OK\r\n+OK\r\n");
    SAYS("multi", "+OK\r\n");
    SAYS("ping", "+QUEUED\r\n");
    SAYS("exec", "*-1\r\n");
}

static void swapdb_exchanges_databases(void **state)
{
    struct test_client *waits = test_connect(node, 0), *watches = test_connect(node, 0);
    SAYS("swapdb x 1", "-ERR invalid first DB index\r\n");
    SAYS("swapdb 0 x", "-ERR invalid second DB index\r\n");
    SAYS("swapdb 0 16", RANGE);
    SAYS("set k zero", "+OK\r\n");
    SAYS("select 1", "+OK\r\n");
    SAYS("rpush list a", ":1\r\n");
    TEST_SAYS(watches, "WATCH k\r\nMULTI\r\nPING\r\n", "+OK\r\n+OK\r\n+QUEUED\r\n");
    TEST_SEND(waits, "BLPOP list 0\r\n"); /* in database 0, which does not have the list yet */
    test_node_run(node);
    assert_true(test_is_waiting(waits));
    SAYS("swapdb 0 1", "+OK\r\n");
    test_node_run(node);
    assert_string_equal(test_replies(waits, NULL), "*2\r\n$4\r\nlist\r\n$1\r\na\r\n");
    TEST_SAYS(watches, "EXEC\r\n", "*-1\r\n");
    SAYS("get k", "$4\r\nzero\r\n"); /* the client stays in 1 */
    SAYS("select 0", "+OK\r\n");
    SAYS("dbsize", ":0\r\n");
    SAYS("swapdb 1 1", "+OK\r\n");
    SAYS("swapdb 1 0", "+OK\r\n");
    SAYS("get k", "$4\r\nzero\r\n");
    /* Within a transaction, too. */
    TEST_SAYS(client, "MULTI\r\nSET a 1\r\nSWAPDB 0 5\r\nDBSIZE\r\nSET b 2\r\nEXEC\r\n",
              "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n"
              "*4\r\n+OK\r\n+OK\r\n:0\r\n+OK\r\n");
    SAYS("select 5", "+OK\r\n");
    SAYS("get a", "$1\r\n1\r\n");
}

/* A command that arrives while SWAPDB is pending uses the database as it is after the swap. */
static void queued_commands_see_the_swap(void **state)
{
    struct test_client *other = test_connect(node, 0), *long_one = test_connect(node, 0);
    struct test_log *log = test_log_new(node);
    SAYS("set k zero", "+OK\r\n");
    static const char swap[] = "SWAPDB 0 1\r\n", set[] = "SET k new\r\n",
                      exec[] = "MULTI\r\nSET l new\r\nAPPEND k er\r\nEXEC\r\n";
    test_stream_push(client->stream, swap, strlen(swap)); /* in the same loop iteration */
    test_stream_push(other->stream, set, strlen(set));
    test_stream_push(long_one->stream, exec, strlen(exec));
    test_node_run(node);
    assert_string_equal(test_replies(client, NULL), "+OK\r\n");
    assert_string_equal(test_replies(other, NULL), "+OK\r\n");
    assert_string_equal(test_replies(long_one, NULL),
                        "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n:5\r\n");
    assert_string_equal(test_log_take(log), "SELECT 0\nset k zero\nSWAPDB 0 1\nSET k new\nMULTI\n"
                                            "SET l new\nAPPEND k er\nEXEC\n");
    SAYS("mget k l", "*2\r\n$5\r\nnewer\r\n$3\r\nnew\r\n");
    SAYS("select 1", "+OK\r\n");
    SAYS("mget k l", "*2\r\n$4\r\nzero\r\n$-1\r\n");
    test_log_free(log);
}

/* The same applies to a command with too many keys to claim individually. */
static void long_commands_see_the_swap(void **state)
{
    struct test_client *other = test_connect(node, 0);
    static const char swap[] = "SWAPDB 0 1\r\n";
    char many[16 * 400];
    size_t len = (size_t)sprintf(many, "DEL");
    for (int i = 0; i < 400; i++)
        len += (size_t)sprintf(many + len, " k%d", i);
    len += (size_t)sprintf(many + len, "\r\n");
    SAYS("mset k1 a k399 b", "+OK\r\n");
    test_stream_push(client->stream, swap, strlen(swap));
    test_stream_push(other->stream, many, len);
    test_node_run(node);
    assert_string_equal(test_replies(client, NULL), "+OK\r\n");
    assert_string_equal(test_replies(other, NULL), ":0\r\n");
    SAYS("select 1", "+OK\r\n");
    SAYS("mget k1 k399", "*2\r\n$1\r\na\r\n$1\r\nb\r\n");
}

static void watch_follows_the_database_number(void **state)
{
    struct test_client *watches = test_connect(node, 0);
    SAYS("set other 1", "+OK\r\n");
    TEST_SAYS(watches, "WATCH k\r\n", "+OK\r\n");
    SAYS("swapdb 0 1", "+OK\r\n"); /* k is in neither database, so WATCH is unaffected */
    TEST_SAYS(watches, "MULTI\r\nPING\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n*1\r\n+PONG\r\n");
    TEST_SAYS(watches, "WATCH k\r\n", "+OK\r\n");
    SAYS("swapdb 0 1", "+OK\r\n");
    SAYS("set k new", "+OK\r\n");
    TEST_SAYS(watches, "MULTI\r\nPING\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n*-1\r\n");
}

static void blocking_is_per_database(void **state)
{
    struct test_client *waits = test_connect(node, 0);
    TEST_SEND(waits, "SELECT 1\r\nBLPOP q 0\r\n");
    test_node_run(node);
    assert_string_equal(test_replies(waits, NULL), "+OK\r\n");
    SAYS("rpush q zero", ":1\r\n");
    assert_true(test_is_waiting(waits));
    SAYS("select 1", "+OK\r\n");
    SAYS("rpush q one", ":1\r\n");
    test_node_run(node);
    assert_string_equal(test_replies(waits, NULL), "*2\r\n$1\r\nq\r\n$3\r\none\r\n");
}

static void select_is_propagated(void **state)
{
    struct test_log *log = test_log_new(node);
    SAYS("set k 0", "+OK\r\n");
    SAYS("select 9", "+OK\r\n");
    SAYS("set k 9", "+OK\r\n");
    SAYS("set l 9", "+OK\r\n");
    SAYS("flushdb", "+OK\r\n");
    assert_string_equal(test_log_take(log),
                        "SELECT 0\nset k 0\nSELECT 9\nset k 9\nset l 9\nflushdb\n");
    TEST_SAYS(
        client, "MULTI\r\nSET a 1\r\nSELECT 0\r\nSET a 0\r\nSET b 0\r\nEXEC\r\n",
        "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*4\r\n+OK\r\n+OK\r\n+OK\r\n+OK\r\n");
    assert_string_equal(test_log_take(log), "MULTI\nSET a 1\nSELECT 0\nSET a 0\nSET b 0\nEXEC\n");
    SAYS("swapdb 0 9", "+OK\r\n");
    SAYS("move a 3", ":1\r\n");
    assert_string_equal(test_log_take(log), "swapdb 0 9\nmove a 3\n");
    test_log_free(log);
}

static void info_and_events_name_them(void **state)
{
    struct test_client *subscriber = test_connect(node, 0);
    test_node_config(node, "notify-keyspace-events", "KEA");
    TEST_SEND(subscriber, "PSUBSCRIBE __key*__:*\r\n");
    (void)test_replies(subscriber, NULL);
    SAYS("select 12", "+OK\r\n");
    SAYS("set k v ex 100", "+OK\r\n");
    test_node_run(node);
    assert_non_null(strstr(test_replies(subscriber, NULL), "__keyspace@12__:k\r\n$3\r\nset"));
    TEST_SEND(client, "INFO keyspace\r\n");
    assert_non_null(strstr(test_replies(client, NULL), "db12:keys=1,expires=1,avg_ttl="));
    TEST_SEND(client, "CLIENT INFO\r\n");
    assert_non_null(strstr(test_replies(client, NULL), " db=12 "));
}

/* ---- CLUSTER FLUSHSLOT: replies are those of Valkey 9.1. {a} is slot 15495 ---- */

static struct cluster_shared cluster;
static struct cluster_view *view;

static int setup_cluster(void **state)
{
    char *text;
    setup(state);
    view = cluster_view_alloc(3, 0, 0, &text);
    view->ok = view->primary = true;
    for (unsigned slot = 0; slot < SLOTS; slot++)
        view->slots[slot] = CLUSTER_VIEW_SELF;
    atomic_store(&cluster.view, view);
    atomic_store(&cluster.lease_until_us, UINT64_MAX);
    test_node_shared(node)->cluster = &cluster;
    return 0;
}

static int teardown_cluster(void **state)
{
    test_node_shared(node)->cluster = NULL;
    free(view);
    return teardown(state);
}

static void flushslot_checks_its_arguments(void **state)
{
    SAYS("cluster flushslot 16384", "-ERR Invalid or out of range slot\r\n");
    SAYS("cluster flushslot x foo", "-ERR Invalid or out of range slot\r\n");
    SAYS("cluster flushslot 1 foo", "-ERR syntax error\r\n");
    SAYS("cluster flushslot 1 sync x", "-ERR unknown subcommand or wrong number of arguments for "
                                       "'flushslot'. Try CLUSTER HELP.\r\n");
    test_node_shared(node)->cluster = NULL;
    SAYS("cluster flushslot 1", "-ERR This instance has cluster support disabled\r\n");
}

static void flushslot_is_propagated_as_deletions(void **state)
{
    SAYS("mset a 1 {a}2 2", OK);
    SAYS("set b 1", OK);
    SAYS("del {a}2", ":1\r\n");
    struct test_log *log = test_log_new(node);
    SAYS("cluster flushslot 15495", OK);
    SAYS("cluster flushslot 15495", OK);
    assert_string_equal(test_log_take(log), "SELECT 0\nDEL a\n");
    TEST_SAYS(client, "MULTI\r\nSET a 1\r\nCLUSTER FLUSHSLOT 15495 ASYNC\r\nGET a\r\nEXEC\r\n",
              OK "+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n" OK OK NIL);
    assert_string_equal(test_log_take(log), "MULTI\nSET a 1\nUNLINK a\nEXEC\n");
    SAYS("eval \"for i=1,3000 do redis.call('set','{a}'..i,i) end\" 1 a", NIL);
    SAYS("eval \"return redis.call('cluster','flushslot',15495)\" 0", OK);
    SAYS("keys *", "*1\r\n" ONE("b"));
    test_log_free(log);
}

static void flushslot_notifies_clients(void **state)
{
    struct test_client *other = test_connect(node, 0);
    test_node_config(node, "notify-keyspace-events", "Eg");
    test_node_advance(node, 1000);
    test_node_run(node);
    SAYS("set a 1", OK);
    TEST_SEND(other, "HELLO 3\r\nCLIENT TRACKING ON\r\nGET a\r\nWATCH a\r\nPSUBSCRIBE *\r\n");
    (void)test_replies(other, NULL);
    SAYS("cluster flushslot 15495", OK);
    TEST_SEND(other, "MULTI\r\nEXEC\r\n");
    const char *got = test_replies(other, NULL);
    assert_non_null(strstr(got, "invalidate\r\n*1\r\n" ONE("a")));
    assert_non_null(strstr(got, "__keyevent@0__:del\r\n" ONE("a")));
    assert_non_null(strstr(got, OK "_\r\n"));
}

/* ---- TRIMSLOTS: replies are those of Redis 8.8. b is in slot 3300 ---- */

static void trimslots_checks_its_arguments(void **state)
{
    SAYS("trimslots range 1 2 3", "-ERR missing ranges argument\r\n");
    SAYS("trimslots ranges x 2 3", "-ERR value is not an integer or out of range\r\n");
    SAYS("trimslots ranges 2 2 3", "-ERR invalid number of ranges\r\n");
    SAYS("trimslots ranges 1 2 3 4", "-ERR invalid number of ranges\r\n");
    SAYS("trimslots ranges 1 2 16384", "-ERR Invalid or out of range slot\r\n");
    SAYS("trimslots ranges 1 3 2",
         "-ERR start slot number 3 is greater than end slot number 2\r\n");
    SAYS("trimslots ranges 2 2 5 4 9", "-ERR Slot 4 specified multiple times\r\n");
    view->slots[2] = 2;
    SAYS("trimslots ranges 1 2 3", "-ERR the slot 3 is served by this node\r\n");
    view->slots[2] |= CLUSTER_VIEW_IMPORTING;
    SAYS("trimslots ranges 1 2 2", "-ERR the slot 2 is served by this node\r\n");
    test_node_shared(node)->cluster = NULL;
    SAYS("trimslots ranges 1 2 2", "-ERR This instance has cluster support disabled\r\n");
}

static void trimslots_is_propagated_as_deletions(void **state)
{
    SAYS("set a 1", OK);
    SAYS("set b 1", OK);
    SAYS("eval \"for i=1,3000 do redis.call('set','{c}'..i,i) end\" 1 c", NIL);
    view->slots[15495] = view->slots[15496] = 2;
    view->slots[7365] = CLUSTER_VIEW_NONE;
    SAYS("trimslots ranges 1 7365 7365", OK);
    SAYS("dbsize", ":2\r\n");
    struct test_log *log = test_log_new(node);
    SAYS("trimslots ranges 2 15495 15496 7365 7365", OK);
    assert_string_equal(test_log_take(log), "SELECT 0\nUNLINK a\n");
    SAYS("keys *", "*1\r\n" ONE("b"));
    test_log_free(log);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(each_has_its_own_keys, setup, teardown),
        cmocka_unit_test_setup_teardown(keys_move_and_are_copied, setup, teardown),
        cmocka_unit_test_setup_teardown(one_is_flushed_or_all, setup, teardown),
        cmocka_unit_test_setup_teardown(transactions_go_through_several, setup, teardown),
        cmocka_unit_test_setup_teardown(swapdb_exchanges_databases, setup, teardown),
        cmocka_unit_test_setup_teardown(queued_commands_see_the_swap, setup, teardown),
        cmocka_unit_test_setup_teardown(long_commands_see_the_swap, setup, teardown),
        cmocka_unit_test_setup_teardown(watch_follows_the_database_number, setup, teardown),
        cmocka_unit_test_setup_teardown(blocking_is_per_database, setup, teardown),
        cmocka_unit_test_setup_teardown(select_is_propagated, setup, teardown),
        cmocka_unit_test_setup_teardown(info_and_events_name_them, setup, teardown),
        cmocka_unit_test_setup_teardown(flushslot_checks_its_arguments, setup_cluster,
                                        teardown_cluster),
        cmocka_unit_test_setup_teardown(flushslot_is_propagated_as_deletions, setup_cluster,
                                        teardown_cluster),
        cmocka_unit_test_setup_teardown(trimslots_checks_its_arguments, setup_cluster,
                                        teardown_cluster),
        cmocka_unit_test_setup_teardown(trimslots_is_propagated_as_deletions, setup_cluster,
                                        teardown_cluster),
        cmocka_unit_test_setup_teardown(flushslot_notifies_clients, setup_cluster,
                                        teardown_cluster),
    };
    return cmocka_run_group_tests_name("databases", tests, NULL, NULL);
}
