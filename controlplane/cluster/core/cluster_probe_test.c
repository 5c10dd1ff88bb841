/* An idle cluster sends few PINGs, and detects a failure no later than a busy one. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>
#include "cluster_test_net.h"

#define NODES 6
#define PRIMARIES 3
#define TIMEOUT_MS 5000
#define CALM_MS 15000

static struct test_net *calm_cluster(uint64_t seed)
{
    struct test_net *net = test_net_new(NODES, seed);
    for (unsigned i = 0; i < NODES; i++) {
        struct cluster_config config = *test_net_config(net, i);
        config.node_timeout_ms = TIMEOUT_MS;
        test_net_configure(net, i, &config);
    }
    test_net_join(net);
    test_net_spread(net, PRIMARIES);
    test_net_run(net, CALM_MS + seed * 53);
    return net;
}

static bool count_ping(void *ctx, unsigned from, unsigned to, const struct bus_message *m)
{
    unsigned *pings = ctx;
    pings[from] += m->header.type == BUS_PING;
    pings[to] += m->header.type == BUS_PING;
    return true;
}

static void calm_cluster_sends_few_pings(void **state)
{
    struct test_net *net = calm_cluster(1);
    unsigned pings[NODES] = {0};
    test_net_watch(net, count_ping, pings);
    test_net_run(net, 10000);
    for (unsigned i = 0; i < NODES; i++) {
        unsigned per_second = pings[i] / 10;
        assert_in_range(per_second, i < PRIMARIES ? 8 : 4, i < PRIMARIES ? 11 : 5);
    }
    test_net_free(net);
}

static bool count_pong_to_replica(void *ctx, unsigned from, unsigned to,
                                  const struct bus_message *m)
{
    *(unsigned *)ctx += from == 0 && to == PRIMARIES && m->header.type == BUS_PONG;
    return true;
}

static void replica_with_a_lag_limit_hears_its_primary_every_100_ms(void **state)
{
    struct test_net *net = calm_cluster(2);
    struct cluster_config config = *test_net_config(net, PRIMARIES);
    config.limits_lag = true;
    test_net_configure(net, PRIMARIES, &config);
    test_net_run(net, CALM_MS);
    unsigned pongs = 0;
    test_net_watch(net, count_pong_to_replica, &pongs);
    test_net_run(net, 10000);
    assert_in_range(pongs, 98, 170);
    test_net_free(net);
}

static bool third_is_failed(struct test_net *net)
{
    return test_net_flags(net, 0, 2) & BUS_NODE_FAIL;
}

static void failure_is_detected_within_100_ms_of_the_timeout(void **state)
{
    for (uint64_t seed = 1; seed <= 24; seed++) {
        struct test_net *net = calm_cluster(seed);
        test_net_crash(net, 2);
        uint64_t ms = test_net_until(net, 2 * TIMEOUT_MS, third_is_failed);
        assert_in_range(ms, TIMEOUT_MS - TIMEOUT_MS / 16, TIMEOUT_MS + 120);
        test_net_free(net);
    }
}

static bool replica_suspects_third(struct test_net *net)
{
    return test_net_flags(net, 5, 2) & (BUS_NODE_PFAIL | BUS_NODE_FAIL);
}

/* With the voters gone too, no FAIL message can tell the replica. */
static void replica_suspects_its_primary_in_time_by_itself(void **state)
{
    for (uint64_t seed = 1; seed <= 24; seed++) {
        struct test_net *net = calm_cluster(seed);
        for (unsigned i = 0; i < PRIMARIES; i++)
            test_net_crash(net, i);
        uint64_t ms = test_net_until(net, 2 * TIMEOUT_MS, replica_suspects_third);
        assert_in_range(ms, TIMEOUT_MS - TIMEOUT_MS / 16, TIMEOUT_MS + 120);
        test_net_free(net);
    }
}

static void pause_below_the_margin_causes_no_failover(void **state)
{
    for (uint64_t seed = 1; seed <= 12; seed++) {
        struct test_net *net = calm_cluster(seed);
        test_net_pause(net, 2, TIMEOUT_MS - TIMEOUT_MS / 16 - 10);
        assert_int_equal(test_net_until(net, 2 * TIMEOUT_MS, third_is_failed), UINT64_MAX);
        assert_true(cluster_is_primary(test_net_node(net, 2)));
        test_net_free(net);
    }
}

static bool count_ping_of_replicas(void *ctx, unsigned from, unsigned to,
                                   const struct bus_message *m)
{
    *(unsigned *)ctx += from == PRIMARIES && to == PRIMARIES + 1 && m->header.type == BUS_PING;
    return true;
}

static void ping_interval_only_adds_pings(void **state)
{
    static const struct {
        uint32_t interval_ms, least, most;
    } rows[] = {{0, 2, 3}, {UINT32_MAX, 2, 3}, {500, 16, 21}, {1, 49, 101}};
    struct test_net *net = calm_cluster(3);
    struct cluster_config config = *test_net_config(net, PRIMARIES);
    unsigned pings = 0;
    test_net_watch(net, count_ping_of_replicas, &pings);
    for (unsigned i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        config.ping_interval_ms = rows[i].interval_ms;
        test_net_configure(net, PRIMARIES, &config);
        test_net_run(net, CALM_MS);
        pings = 0;
        test_net_run(net, 10000);
        assert_in_range(pings, rows[i].least, rows[i].most);
    }
    test_net_free(net);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(calm_cluster_sends_few_pings),
        cmocka_unit_test(replica_with_a_lag_limit_hears_its_primary_every_100_ms),
        cmocka_unit_test(failure_is_detected_within_100_ms_of_the_timeout),
        cmocka_unit_test(replica_suspects_its_primary_in_time_by_itself),
        cmocka_unit_test(pause_below_the_margin_causes_no_failover),
        cmocka_unit_test(ping_interval_only_adds_pings),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
