/* CLUSTER SLOT-STATS. Replies are those of Valkey 9.1; Redis 8.8 has the same. */
#include "cluster_view.h"
#include "one_client.h"
#include "slot_stats.h"

static struct cluster_shared shared;
static struct cluster_view *view;

static int setup_cluster(void **state)
{
    char *text;
    setup(state);
    view = cluster_view_alloc(3, 0, 0, &text);
    view->ok = view->primary = true;
    for (unsigned slot = 0; slot < SLOTS; slot++)
        view->slots[slot] = slot < 8192 ? CLUSTER_VIEW_SELF : 2;
    atomic_store(&shared.view, view);
    atomic_store(&shared.lease_until_us, UINT64_MAX);
    test_node_shared(node)->cluster = &shared;
    return 0;
}

static int teardown_cluster(void **state)
{
    test_node_shared(node)->cluster = NULL;
    free(view);
    return teardown(state);
}

/* {k} is slot 7629, {a}b 15495, {b} 3300, {c} 7365. */
#define KEYS(slot, count) "*2\r\n:" slot "\r\n*2\r\n$9\r\nkey-count\r\n:" count "\r\n"

static void test_keys(void **state)
{
    SAYS("SET k 1", OK);
    SAYS("MSET {b}1 1 {b}2 2", OK);
    SAYS("CLUSTER SLOT-STATS SLOTSRANGE 7629 7630", "*2\r\n" KEYS("7629", "1") KEYS("7630", "0"));
    SAYS("CLUSTER SLOT-STATS SLOTSRANGE 8191 8193", "*1\r\n" KEYS("8191", "0"));
    SAYS("CLUSTER SLOT-STATS ORDERBY key-count LIMIT 3",
         "*3\r\n" KEYS("3300", "2") KEYS("7629", "1") KEYS("0", "0"));
    SAYS("CLUSTER SLOT-STATS ORDERBY KEY-COUNT ASC LIMIT 2",
         "*2\r\n" KEYS("0", "0") KEYS("1", "0"));
}

/* A replica reports its primary's slots. */
static void test_replica(void **state)
{
    view->primary = false;
    view->self_primary = 2;
    SAYS("CLUSTER SLOT-STATS SLOTSRANGE 8191 8192", "*1\r\n" KEYS("8192", "0"));
}

/* Asserts the network byte counts of slot 7629. The CPU time may have any value. */
static void costs(const char *in, const char *out)
{
    char want[200];
    TEST_SEND(client, "CLUSTER SLOT-STATS SLOTSRANGE 7629 7629\r\n");
    const char *got = test_replies(client, NULL);
    snprintf(want, sizeof(want),
             "$16\r\nnetwork-bytes-in\r\n:%s\r\n$17\r\nnetwork-bytes-out\r\n:%s\r\n", in, out);
    if (!strstr(got, "\r\n$8\r\ncpu-usec\r\n:") || !strstr(got, want))
        fail_msg("%s is not in %s", want, got);
}

static void set_enabled(const char *value)
{
    test_node_config(node, "cluster-slot-stats-enabled", value);
    test_node_advance(node, 1000); /* lcores apply the setting in their periodic task */
    test_node_run(node);
}

static void test_costs(void **state)
{
    SAYS("SET k 1", OK);
    set_enabled("yes");
    costs("0", "0");
    SAYS("SET k 22\r\nGET k\r\nGET k", OK "$2\r\n22\r\n$2\r\n22\r\n");
    costs("68", "21");
    SAYS("EVAL \"return redis.call('get', KEYS[1])\" 1 k", "$2\r\n22\r\n");
    costs("136", "29");
    SAYS("MULTI\r\nGET k\r\nGET k\r\nEXEC",
         OK "+QUEUED\r\n+QUEUED\r\n*2\r\n$2\r\n22\r\n$2\r\n22\r\n");
    costs("176", "45");
    slot_stats_reset(test_node_shared(node)); /* CONFIG RESETSTAT */
    SAYS("GET k", "$2\r\n22\r\n");
    costs("20", "8");
    slot_stats_reset(test_node_shared(node));
    costs("0", "0");
    TEST_SEND(client, "HELLO 3\r\nCLUSTER SLOT-STATS ORDERBY network-bytes-in LIMIT 1\r\n");
    assert_non_null(
        strstr(test_replies(client, NULL), "*1\r\n*2\r\n:0\r\n%4\r\n$9\r\nkey-count\r\n:0\r\n"));
    set_enabled("no");
    SAYS("CLUSTER SLOT-STATS SLOTSRANGE 7629 7629",
         "*1\r\n*2\r\n:7629\r\n%1\r\n$9\r\nkey-count\r\n:1\r\n");
}

#define UNKNOWN \
    "-ERR unknown subcommand or wrong number of arguments for 'SLOT-STATS'. Try CLUSTER HELP.\r\n"
#define LIMITS "-ERR Limit has to lie in between 1 and 16384 (maximum number of slots).\r\n"
#define TWICE "-ERR Multiple filters of the same type are disallowed.\r\n"
#define NO_SLOT "-ERR Invalid or out of range slot\r\n"

static void test_bad_arguments(void **state)
{
    SAYS("CLUSTER SLOT-STATS SLOTSRANGE 102 99",
         "-ERR Start slot number 102 is greater than end slot number 99\r\n");
    SAYS("CLUSTER SLOT-STATS SLOTSRANGE 99 16384", NO_SLOT);
    SAYS("CLUSTER SLOT-STATS SLOTSRANGE -1 1", NO_SLOT);
    SAYS("CLUSTER SLOT-STATS SLOTSRANGE x 1", NO_SLOT);
    SAYS("CLUSTER SLOT-STATS SLOTSRANGE 1", UNKNOWN);
    SAYS("CLUSTER SLOT-STATS SLOTSRANGE 1 2 3", UNKNOWN);
    SAYS("CLUSTER SLOT-STATS foo bar baz", UNKNOWN);
    SAYS("CLUSTER SLOT-STATS ORDERBY",
         "-ERR wrong number of arguments for 'cluster|slot-stats' command\r\n");
    SAYS("CLUSTER SLOT-STATS ORDERBY cpu-usec", "-ERR Unrecognized sort metric for ORDERBY.\r\n");
    SAYS("CLUSTER SLOT-STATS ORDERBY key-count LIMIT 0", LIMITS);
    SAYS("CLUSTER SLOT-STATS ORDERBY key-count LIMIT 16385", LIMITS);
    SAYS("CLUSTER SLOT-STATS ORDERBY key-count LIMIT", "-ERR syntax error\r\n");
    SAYS("CLUSTER SLOT-STATS ORDERBY key-count LIMIT 1 LIMIT 1", TWICE);
    SAYS("CLUSTER SLOT-STATS ORDERBY key-count ASC LIMIT 1 DESC", TWICE);
    test_node_shared(node)->cluster = NULL;
    SAYS("CLUSTER SLOT-STATS SLOTSRANGE 1 2",
         "-ERR This instance has cluster support disabled\r\n");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup_cluster, teardown_cluster)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_keys),
        TEST(test_replica),
        TEST(test_costs),
        TEST(test_bad_arguments),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
