/* PFAIL, FAIL by majority, cluster state, partitions, stalls. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>
#include <cmocka.h>
#include "cluster_test_net.h"

#define TIMEOUT_MS 1000

static struct test_net *three_primaries(uint64_t seed)
{
    struct test_net *net = test_net_new(3, seed);
    test_net_join(net);
    test_net_spread(net, 3);
    return net;
}

static bool first_sees_third_failed(struct test_net *net)
{
    return test_net_flags(net, 0, 2) & BUS_NODE_FAIL && test_net_flags(net, 1, 2) & BUS_NODE_FAIL;
}

/* Killed at any phase: FAIL within the timeout and the time that a round of news takes. */
static void fail_comes_in_time(void **state)
{
    uint64_t worst = 0;
    for (uint64_t seed = 1; seed <= 30; seed++) {
        struct test_net *net = three_primaries(seed);
        test_net_run(net, seed * 7);
        test_net_crash(net, 2);
        uint64_t ms = test_net_until(net, 5000, first_sees_third_failed);
        assert_true(ms != UINT64_MAX && ms >= TIMEOUT_MS - 100);
        worst = ms > worst ? ms : worst;
        assert_false(cluster_state_ok(test_net_node(net, 0)));
        test_net_free(net);
    }
    assert_true(worst <= TIMEOUT_MS + 150);
}

/* The same among ten, three of them replicas of others: what failover starts from. */
static void fail_comes_in_time_among_ten(void **state)
{
    uint64_t worst = 0;
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct test_net *net = test_net_new(10, 400 + seed);
        test_net_join(net);
        test_net_spread(net, 7);
        test_net_run(net, seed * 17);
        test_net_crash(net, 2);
        uint64_t ms = test_net_until(net, 5000, first_sees_third_failed);
        worst = ms > worst ? ms : worst;
        test_net_free(net);
    }
    assert_true(worst <= TIMEOUT_MS + 200);
}

/* An own change is told to all at once, and by the ring alone within a probe interval or two. */
static bool all_know_the_name(struct test_net *net)
{
    for (unsigned i = 0; i < 9; i++)
        if (!strstr(test_net_command(net, i, "nodes"), ",nine.example "))
            return false;
    return true;
}

static void news_spread(void **state)
{
    for (unsigned spread = CLUSTER_SPREAD_BOTH; spread <= CLUSTER_SPREAD_RING; spread++) {
        struct test_net *net = test_net_new(10, 500);
        for (unsigned i = 0; i < 10; i++) {
            struct cluster_config config = *test_net_config(net, i);
            config.spread = spread;
            test_net_configure(net, i, &config);
        }
        test_net_join(net);
        struct cluster_config config = *test_net_config(net, 9);
        strcpy(config.announce_hostname, "nine.example");
        test_net_configure(net, 9, &config);
        assert_true(test_net_until(net, 5000, all_know_the_name) <= 250);
        test_net_free(net);
    }
}

static void one_of_two_suspects_but_cannot_convict(void **state)
{
    struct test_net *net = test_net_new(2, 5);
    test_net_join(net);
    test_net_spread(net, 2);
    test_net_crash(net, 1);
    test_net_run(net, 5000);
    assert_int_equal(test_net_flags(net, 0, 1) & (BUS_NODE_PFAIL | BUS_NODE_FAIL), BUS_NODE_PFAIL);
    assert_false(cluster_state_ok(test_net_node(net, 0)));
    test_net_free(net);
}

/* Primaries without slots have no say. */
static void reports_of_those_without_slots_do_not_count(void **state)
{
    struct test_net *net = test_net_new(6, 6);
    test_net_join(net);
    for (unsigned i = 0; i < 3; i++) {
        test_net_command(net, i, "addslotsrange %u %u", i * 5000, i * 5000 + 4999);
        test_net_command(net, i, "bumpepoch");
    }
    test_net_run(net, 3000);
    /* Only one primary with slots is left with the three without. */
    test_net_partition(net, 1u << 1 | 1u << 2);
    test_net_run(net, 6000);
    for (unsigned i = 3; i < 6; i++)
        assert_int_equal(test_net_flags(net, i, 1) & (BUS_NODE_PFAIL | BUS_NODE_FAIL),
                         BUS_NODE_PFAIL);
    assert_int_equal(test_net_flags(net, 0, 1) & BUS_NODE_FAIL, 0);
    /* The two with a majority convict the third. */
    assert_true(test_net_flags(net, 1, 0) & BUS_NODE_FAIL);
    test_net_free(net);
}

static bool minority_is_down(struct test_net *net)
{
    return !cluster_state_ok(test_net_node(net, 0));
}

static void minority_stops_within_the_timeout(void **state)
{
    struct test_net *net = test_net_new(5, 7);
    test_net_join(net);
    test_net_spread(net, 5);
    test_net_partition(net, 1u << 0 | 1u << 1);
    uint64_t ms = test_net_until(net, 5000, minority_is_down);
    assert_true(ms <= TIMEOUT_MS + 150);
    assert_false(test_net_view(net, 0)->ok);
    test_net_run(net, 3000);
    assert_false(cluster_state_ok(test_net_node(net, 1)));
    test_net_free(net);
}

static void heal_brings_it_back_after_a_delay(void **state)
{
    struct test_net *net = test_net_new(5, 8);
    test_net_join(net);
    test_net_spread(net, 5);
    test_net_partition(net, 1u << 0 | 1u << 1);
    test_net_run(net, 5000);
    assert_true(test_net_flags(net, 3, 0) & BUS_NODE_FAIL);
    test_net_partition(net, 0);
    test_net_run(net, 400);
    assert_false(cluster_state_ok(test_net_node(net, 0)));
    uint64_t ms = test_net_until(net, 10000, test_net_all_ok);
    assert_true(ms != UINT64_MAX);
    for (unsigned i = 0; i < 5; i++)
        for (unsigned j = 0; j < 5; j++)
            if (i != j)
                assert_int_equal(test_net_flags(net, i, j), BUS_NODE_MASTER);
    test_net_free(net);
}

/* A node that stood still accuses nobody, however long it was. */
static void stalled_node_does_not_accuse(void **state)
{
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct test_net *net = three_primaries(100 + seed);
        test_net_run(net, seed * 13);
        test_net_pause(net, 0, 700);
        for (unsigned ms = 0; ms < 3000; ms += 10) {
            test_net_run(net, 10);
            for (unsigned j = 1; j < 3; j++)
                assert_int_equal(test_net_flags(net, 0, j) & (BUS_NODE_PFAIL | BUS_NODE_FAIL), 0);
        }
        test_net_free(net);
    }
    struct test_net *net = three_primaries(200);
    test_net_pause(net, 0, 30000);
    test_net_run(net, 30050);
    for (unsigned ms = 0; ms < 3000; ms += 10) {
        test_net_run(net, 10);
        for (unsigned j = 1; j < 3; j++)
            assert_int_equal(test_net_flags(net, 0, j) & (BUS_NODE_PFAIL | BUS_NODE_FAIL), 0);
    }
    test_net_free(net);
}

/* Silence counts only while one is awake to hear it (found by simulation: seed 16). */
static void silence_during_a_stall_does_not_count(void **state)
{
    struct test_net *net = three_primaries(300);
    test_net_partition(net, 1u << 0);
    test_net_run(net, 600);
    test_net_pause(net, 0, 600);
    test_net_run(net, 700);
    for (unsigned j = 1; j < 3; j++)
        assert_int_equal(test_net_flags(net, 0, j) & (BUS_NODE_PFAIL | BUS_NODE_FAIL), 0);
    test_net_run(net, 600);
    for (unsigned j = 1; j < 3; j++)
        assert_true(test_net_flags(net, 0, j) & BUS_NODE_PFAIL);
    test_net_free(net);
}

/* It may have been replaced meanwhile: it serves again once a majority has spoken and a timeout has
 * passed, and its lcores know before (found by simulation: seed 86). */
static void primary_that_stood_still_looks_around(void **state)
{
    struct test_net *net = three_primaries(301);
    test_net_partition(net, 1u << 0);
    test_net_pause(net, 0, 700);
    test_net_run(net, 701);
    assert_false(test_net_view(net, 0)->ok);
    test_net_partition(net, 0);
    test_net_run(net, 500);
    assert_false(test_net_view(net, 0)->ok);
    test_net_run(net, 1000);
    assert_true(test_net_view(net, 0)->ok);
    test_net_free(net);
}

static void restarted_primary_waits_two_seconds(void **state)
{
    struct test_net *net = three_primaries(9);
    test_net_run(net, 1000);
    test_net_crash(net, 1);
    test_net_restart(net, 1);
    test_net_run(net, 1900);
    assert_false(cluster_state_ok(test_net_node(net, 1)));
    assert_false(test_net_view(net, 1)->ok);
    test_net_run(net, 400);
    assert_true(cluster_state_ok(test_net_node(net, 1)));
    test_net_free(net);
}

static void restarted_primary_waits_for_a_majority(void **state)
{
    struct test_net *net = three_primaries(10);
    struct cluster_config config = *test_net_config(net, 0);
    config.node_timeout_ms = 15 * TIMEOUT_MS;
    test_net_configure(net, 0, &config);
    test_net_run(net, 1000);
    test_net_crash(net, 0);
    test_net_partition(net, 1u << 0);
    test_net_restart(net, 0);
    for (unsigned ms = 0; ms < 10 * TIMEOUT_MS; ms += 10) {
        test_net_run(net, 10);
        assert_false(test_net_view(net, 0)->ok);
    }
    test_net_partition(net, 0);
    assert_int_not_equal(test_net_until(net, 10'000, test_net_all_ok), UINT64_MAX);
    test_net_free(net);
}

/* Stalls node 0 repeatedly, for too short a time to end its lease. Returns when it stopped serving,
 * in ms, or UINT64_MAX. */
static uint64_t stall_until_down(struct test_net *net, uint64_t stall_ms, uint64_t awake_ms)
{
    for (uint64_t ms = 0; ms < 8 * TIMEOUT_MS; ms += stall_ms + awake_ms) {
        if (!test_net_view(net, 0)->ok)
            return ms;
        test_net_pause(net, 0, stall_ms);
        test_net_run(net, stall_ms + awake_ms);
    }
    return UINT64_MAX;
}

static void stalls_do_not_keep_an_isolated_primary_serving(void **state)
{
    for (uint64_t stall_ms = 300; stall_ms < TIMEOUT_MS / 2; stall_ms += 45) {
        for (uint64_t awake_ms = 20; awake_ms < 200; awake_ms *= 2) {
            struct test_net *net = three_primaries(stall_ms + awake_ms);
            assert_int_equal(stall_until_down(net, stall_ms, awake_ms), UINT64_MAX);
            test_net_partition(net, 1u << 0);
            assert_in_range(stall_until_down(net, stall_ms, awake_ms), 1,
                            TIMEOUT_MS + stall_ms + awake_ms + 100);
            test_net_free(net);
        }
    }
}

/* The flag ends with the suspicion of either voter, because the other one is no majority. */
static void failed_owner_comes_back(void **state)
{
    struct test_net *net = three_primaries(10);
    test_net_crash(net, 2);
    test_net_until(net, 5000, first_sees_third_failed);
    test_net_run(net, 3 * TIMEOUT_MS);
    assert_true(test_net_flags(net, 0, 2) & BUS_NODE_FAIL);
    test_net_restart(net, 2);
    test_net_run(net, TIMEOUT_MS / 2);
    assert_int_equal(test_net_flags(net, 1, 2), BUS_NODE_MASTER);
    assert_int_equal(test_net_flags(net, 0, 2), BUS_NODE_MASTER);
    test_net_free(net);
}

static void failed_replica_comes_back_at_once(void **state)
{
    struct test_net *net = test_net_new(4, 11);
    test_net_join(net);
    test_net_spread(net, 3);
    test_net_run(net, 1000);
    test_net_crash(net, 3);
    test_net_run(net, 2000);
    assert_true(test_net_flags(net, 0, 3) & BUS_NODE_FAIL);
    assert_true(test_net_all_ok(net));
    test_net_restart(net, 3);
    test_net_run(net, 500);
    assert_int_equal(test_net_flags(net, 0, 3), BUS_NODE_SLAVE);
    test_net_free(net);
}

/* A few lost links in an hour are no reason to fail anyone. */
static void loss_makes_no_failure(void **state)
{
    struct test_net *net = test_net_new(4, 12);
    test_net_join(net);
    test_net_spread(net, 3);
    test_net_loss(net, 10);
    for (unsigned s = 0; s < 120; s++) {
        test_net_run(net, 1000);
        assert_true(test_net_all_ok(net));
        for (unsigned i = 0; i < 4; i++)
            for (unsigned j = 0; j < 4; j++)
                assert_int_equal(test_net_flags(net, i, j) & BUS_NODE_FAIL, 0);
    }
    test_net_free(net);
}

static void coverage_is_not_needed_when_not_required(void **state)
{
    struct test_net *net = test_net_new(3, 13);
    for (unsigned i = 0; i < 3; i++) {
        struct cluster_config config = *test_net_config(net, i);
        config.require_full_coverage = false;
        test_net_configure(net, i, &config);
    }
    test_net_join(net);
    test_net_command(net, 0, "addslots 1 2 3");
    test_net_run(net, 3000);
    assert_true(test_net_all_ok(net));
    test_net_free(net);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(fail_comes_in_time),
        cmocka_unit_test(fail_comes_in_time_among_ten),
        cmocka_unit_test(news_spread),
        cmocka_unit_test(one_of_two_suspects_but_cannot_convict),
        cmocka_unit_test(reports_of_those_without_slots_do_not_count),
        cmocka_unit_test(minority_stops_within_the_timeout),
        cmocka_unit_test(heal_brings_it_back_after_a_delay),
        cmocka_unit_test(stalled_node_does_not_accuse),
        cmocka_unit_test(silence_during_a_stall_does_not_count),
        cmocka_unit_test(primary_that_stood_still_looks_around),
        cmocka_unit_test(restarted_primary_waits_two_seconds),
        cmocka_unit_test(restarted_primary_waits_for_a_majority),
        cmocka_unit_test(stalls_do_not_keep_an_isolated_primary_serving),
        cmocka_unit_test(failed_owner_comes_back),
        cmocka_unit_test(failed_replica_comes_back_at_once),
        cmocka_unit_test(loss_makes_no_failure),
        cmocka_unit_test(coverage_is_not_needed_when_not_required),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
