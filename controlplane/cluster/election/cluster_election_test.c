/* Automatic elections as timelines: who is elected, and when. */
#include "cluster_test_election.h"

static void a_primary_dies(void **state)
{
    (void)state;
    begin(3, 6);
    trace_begin(trace);
    test_net_crash(net, 0);
    uint64_t ms = test_net_until(net, 5000, writes_again);
    assert_true(ms <= 1300);
    test_net_run(net, 2000);
    assert_true(trace_is(trace, NULL, TRACE_3_REPLACES_0));
    assert_int_equal(owner_of(0, 3), 3);
    assert_true(test_net_all_ok(net));
    /* The old one is told, and follows. */
    trace_begin(trace);
    test_net_restart(net, 0);
    test_net_run(net, 3000);
    assert_int_equal(owner_of(0, 3), 3);
    assert_true(!cluster_is_primary(test_net_node(net, 0)));
    assert_int_equal(counts(3, false), 1);
}

/* Its address answers with a new ID before any node suspects the old one. */
static void a_primary_restarts_without_its_files(void **state)
{
    (void)state;
    begin(3, 6);
    test_net_crash(net, 0);
    test_net_restart_empty(net, 0);
    test_net_run(net, 5000);
    assert_int_equal(test_net_owner(net, 1, 0), 3);
}

/* Their files then have no address for it, so they never send it a PING. */
static void the_voters_restart_after_a_primary_without_its_files(void **state)
{
    (void)state;
    begin(3, 6);
    test_net_crash(net, 0);
    test_net_restart_empty(net, 0);
    test_net_run(net, 500);
    for (unsigned voter = 1; voter < 3; voter++) {
        test_net_crash(net, voter);
        test_net_restart(net, voter);
    }
    test_net_run(net, 8000);
    assert_int_equal(test_net_owner(net, 1, 0), 3);
}

/* The replica has missed the FAIL message, so only gossip can inform it. */
static void the_replica_returns_after_a_primary_without_its_files(void **state)
{
    (void)state;
    begin(3, 6);
    char lost_id[BUS_NAME_SIZE + 1];
    strcpy(lost_id, cluster_self_id(test_net_node(net, 0)));
    test_net_crash(net, 0);
    test_net_crash(net, 3);
    test_net_restart_empty(net, 0);
    test_net_run(net, 8000);
    test_net_restart(net, 3);
    test_net_run(net, 8000);
    struct cluster_peer peer;
    assert_true(cluster_peer_get(test_net_node(net, 3), lost_id, &peer));
    assert_true(peer.flags & BUS_NODE_FAIL);
}

/* A voter has one vote per epoch: the elections overlap, in distinct epochs. */
static void two_die_at_once(void **state)
{
    (void)state;
    begin(5, 10);
    name_shards(5);
    test_net_run(net, 120); /* to a moment after which both replicas see it in one round */
    trace_begin(trace);
    test_net_crash(net, 0);
    test_net_crash(net, 1);
    test_net_run(net, 3000);
    assert_true(trace_is(trace, "ab",
                         "[   0] a reserves +10\n"
                         "[   0] b reserves +6\n"
                         "[   2] a > 2 3 4 7 8 9 b: fail A, auth-req +5\n"
                         "[   2] b > 2 3 4 7 8 9 a: fail B, auth-req +1\n"
                         "[   7] a wins\n"
                         "[   7] a follows nobody\n"
                         "[   7] a persists vote +5\n"
                         "[   7] b wins\n"
                         "[   7] b follows nobody\n"
                         "[   7] b persists vote +1\n"
                         "[   9] a shows master +5\n"
                         "[   9] b shows master +1\n"));
    assert_true(test_net_all_ok(net));
}

static bool all_ok(struct test_net *n)
{
    return test_net_all_ok(n);
}

/* A minority of the primaries dies together: no shard waits for an election that was split. */
static void seven_of_fifteen_die_at_once(void **state)
{
    (void)state;
    begin(15, 30);
    for (unsigned i = 0; i < 7; i++)
        test_net_crash(net, i);
    test_net_run(net, 1100);
    uint64_t ms = test_net_until(net, 20000, all_ok);
    assert_true(ms < 1000);
    test_net_run(net, 100);
    for (unsigned i = 0; i < 7; i++) {
        assert_int_equal(owner_of(i, 15), 15 + (int)i);
        assert_int_equal(counts(15 + i, false), 1);
    }
}

/* Names the replicas 3 and 6 of the primary 0: a has the smaller id. */
static void name_siblings(void)
{
    unsigned first = smaller(3, 6);
    trace_name(trace, first, 'a');
    trace_name(trace, 9 - first, 'b');
}

static void a_tie_goes_to_the_smaller_id(void **state)
{
    (void)state;
    begin(3, 7);
    name_siblings();
    trace_begin(trace);
    test_net_crash(net, 0);
    test_net_run(net, 3000);
    assert_true(trace_is(trace, "ab",
                         "[   0] a reserves +1\n"
                         "[   0] b reserves +1\n"
                         "[   0] b waits, rank 1\n"
                         "[   2] a > 1 2 4 5 b: fail 0, auth-req +1\n"
                         "[   5] a wins\n"
                         "[   5] a follows nobody\n"
                         "[   5] a persists vote +1\n"
                         "[   7] a shows master +1\n"
                         "[   9] b follows a\n"
                         "[   9] b shows replica of a\n"));
    assert_int_equal(counts(3, false) + counts(6, false), 1);
}

static void a_diverged_replica_ranks_last_until_it_is_repaired(void **state)
{
    for (unsigned repaired = 0; repaired < 2; repaired++, end(state)) {
        begin(3, 7);
        unsigned first = smaller(3, 6);
        test_net_diverged(net, first, true);
        test_net_run(net, 500);
        test_net_diverged(net, first, !repaired);
        test_net_run(net, 2000);
        test_net_crash(net, 0);
        test_net_run(net, 4000);
        assert_int_equal(owner_of(0, 3), repaired ? first : 9 - first);
    }
}

/* The disk of the first is slow: its epoch is not durable, so it does not ask. */
static void the_second_of_a_tie_waits_100_ms(void **state)
{
    (void)state;
    begin(3, 7);
    name_siblings();
    test_net_disk(net, smaller(3, 6), 700, true);
    trace_begin(trace);
    test_net_crash(net, 0);
    test_net_run(net, 3000);
    assert_true(trace_is(trace, "ab",
                         "[   0] a reserves +1\n"
                         "[   0] b reserves +1\n"
                         "[   0] b waits, rank 1\n"
                         "[ 100] b > 1 2 4 5 a: fail 0, auth-req +1\n"
                         "[ 103] b wins\n"
                         "[ 103] b follows nobody\n"
                         "[ 103] b persists vote +1\n"
                         "[ 105] b shows master +1\n"
                         "[1400] a follows b\n"
                         "[1400] a shows replica of b\n"));
}

static void the_replica_with_more_data_wins(void **state)
{
    (void)state;
    begin(3, 7);
    test_net_replica_stop(net, 3, true);
    test_net_run(net, 500);
    assert_true(test_net_offset(net, 3) < test_net_offset(net, 6));
    trace_begin(trace);
    test_net_crash(net, 0);
    test_net_run(net, 3000);
    assert_true(trace_is(trace, "36",
                         "[   0] 6 reserves +1\n"
                         "[   0] 3 reserves +1\n"
                         "[   0] 3 waits, rank 1\n"
                         "[   2] 6 > 1 2 3 4 5: fail 0, auth-req +1\n"
                         "[   4] 6 wins\n"
                         "[   4] 6 follows nobody\n"
                         "[   4] 6 persists vote +1\n"
                         "[   6] 6 shows master +1\n"
                         "[   9] 3 follows 6\n"
                         "[   9] 3 shows replica of 6\n"));
}

/* The better one cannot; the stale one waits for it a second, then takes over. */
static void a_stale_replica_waits_a_second(void **state)
{
    (void)state;
    begin(3, 7);
    test_net_replica_stop(net, 3, true);
    test_net_disk(net, 6, 1700, true);
    test_net_run(net, 500);
    trace_begin(trace);
    test_net_crash(net, 0);
    test_net_run(net, 2500);
    assert_true(trace_is(trace, "3",
                         "[   0] 3 reserves +1\n"
                         "[   0] 3 waits, rank 1\n"
                         "[1000] 3 > 1 2 4 5 6: fail 0, auth-req +1\n"
                         "[1003] 3 wins\n"
                         "[1003] 3 follows nobody\n"
                         "[1003] 3 persists vote +1\n"
                         "[1005] 3 shows master +1\n"));
}

static void a_dead_sibling_is_not_waited_for(void **state)
{
    (void)state;
    begin(3, 7);
    trace_begin(trace);
    test_net_crash(net, 6);
    test_net_run(net, 30);
    test_net_crash(net, 0);
    test_net_run(net, 3000);
    assert_true(trace_is(trace, "3",
                         "[   0] 3 reserves +1\n"
                         "[   2] 3 > 1 2 4 5: fail 0, auth-req +1\n"
                         "[   4] 3 wins\n"
                         "[   4] 3 follows nobody\n"
                         "[   4] 3 persists vote +1\n"
                         "[   6] 3 shows master +1\n"));
}

/* It stopped too late to be suspected: its offset is waited for, but not for ever. */
static void a_silent_sibling_is_waited_for_500_ms(void **state)
{
    (void)state;
    begin(3, 7);
    name_siblings();
    trace_begin(trace);
    test_net_crash(net, 0);
    test_net_run(net, 990);
    test_net_pause(net, smaller(3, 6), 5000);
    test_net_run(net, 3000);
    assert_true(trace_is(trace, "b",
                         "[   0] b reserves +1\n"
                         "[ 500] b waits, rank 1\n"
                         "[ 600] b > 1 2 4 5 a: fail 0, auth-req +1\n"
                         "[ 603] b wins\n"
                         "[ 603] b follows nobody\n"
                         "[ 603] b persists vote +1\n"
                         "[ 605] b shows master +1\n"));
}

static void an_unsynchronised_replica_never_stands(void **state)
{
    (void)state;
    begin(3, 7);
    test_net_unsynced(net, 3, true);
    test_net_crash(net, 6);
    test_net_run(net, 3000);
    trace_begin(trace);
    test_net_crash(net, 0);
    test_net_run(net, 10000);
    assert_true(trace_is(
        trace, "3",
        "[   0] 3 cannot: this replica has never completed a synchronization with its primary\n"));
    assert_int_equal(owner_of(0, 3), 0);
    /* It stands behind no one who has data. */
    test_net_restart(net, 6);
    test_net_run(net, 5000);
    assert_int_equal(owner_of(0, 3), 6);
}

static void old_data_is_no_data(void **state)
{
    (void)state;
    begin(3, 6);
    struct cluster_config config = *test_net_config(net, 3);
    config.repl_ping_period_s = 1;
    config.replica_validity_factor = 2;
    test_net_configure(net, 3, &config);
    test_net_replica_stop(net, 3, true);
    test_net_run(net, 4000);
    trace_begin(trace);
    test_net_crash(net, 0);
    test_net_run(net, 5000);
    assert_true(trace_is(trace, "3",
                         "[   0] 3 cannot: this replica was disconnected from its primary for "
                         "longer than cluster-replica-validity-factor allows\n"));
    /* 0: better old data than none. */
    config.replica_validity_factor = 0;
    test_net_configure(net, 3, &config);
    test_net_run(net, 1000);
    assert_int_equal(owner_of(0, 3), 3);
}

static void restarted_replica_stands_without_a_validity_limit(void **state)
{
    (void)state;
    begin(3, 6);
    test_net_unsynced(net, 3, true);
    test_net_restored(net, 3, true);
    test_net_crash(net, 0);
    test_net_run(net, 5000);
    assert_int_equal(owner_of(0, 3), 0);
    /* An empty replica does not stand even then. */
    struct cluster_config config = *test_net_config(net, 3);
    config.replica_validity_factor = 0;
    test_net_restored(net, 3, false);
    test_net_run(net, 200);
    test_net_configure(net, 3, &config);
    test_net_run(net, 5000);
    assert_int_equal(owner_of(0, 3), 0);
    test_net_restored(net, 3, true);
    test_net_run(net, 2000);
    assert_int_equal(owner_of(0, 3), 3);
}

struct orders {
    unsigned all, resuming;
};

static void count_orders_of_3(void *ctx, unsigned node, const struct cluster_action *action)
{
    struct orders *orders = ctx;
    if (node != 3 || action->kind != CLUSTER_ACTION_REPLICATE)
        return;
    orders->all++;
    orders->resuming += action->replicate.resumes;
}

static bool node_3_asks(struct test_net *n)
{
    return counts(3, false) > 0;
}

/* Only the return from an abandoned promotion leaves the data a copy of the primary's. */
static void an_abandoned_promotion_resumes_replication(void **state)
{
    (void)state;
    struct orders orders = {0, 0};
    begin(3, 6);
    test_net_watch_actions(net, count_orders_of_3, &orders);
    test_net_crash(net, 0);
    assert_true(test_net_until(net, 5000, node_3_asks) != UINT64_MAX);
    test_net_disk(net, 3, 700, true);
    test_net_run(net, 600);
    assert_int_equal(counts(3, true), 1);
    assert_false(cluster_is_primary(test_net_node(net, 3)));
    assert_int_equal(orders.resuming, 1);
    test_net_disk(net, 3, 1, true);
    assert_true(test_net_until(net, 10000, writes_again) != UINT64_MAX);
    /* The old primary returns as a replica, and then takes its slots back. */
    test_net_restart(net, 0);
    test_net_run(net, 3000);
    assert_string_equal(test_net_command(net, 0, "failover takeover"), "+OK\r\n");
    test_net_run(net, 1000);
    assert_int_equal(orders.all, 2);
    assert_int_equal(orders.resuming, 1);
}

static void replica_no_failover_means_it(void **state)
{
    (void)state;
    begin(3, 6);
    struct cluster_config config = *test_net_config(net, 3);
    config.replica_no_failover = true;
    test_net_configure(net, 3, &config);
    trace_begin(trace);
    test_net_crash(net, 0);
    test_net_run(net, 5000);
    assert_true(trace_is(trace, "3", "[   0] 3 cannot: replica-no-failover is set\n"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(a_primary_dies, end),
        cmocka_unit_test_teardown(a_primary_restarts_without_its_files, end),
        cmocka_unit_test_teardown(the_voters_restart_after_a_primary_without_its_files, end),
        cmocka_unit_test_teardown(the_replica_returns_after_a_primary_without_its_files, end),
        cmocka_unit_test_teardown(seven_of_fifteen_die_at_once, end),
        cmocka_unit_test_teardown(a_diverged_replica_ranks_last_until_it_is_repaired, end),
        cmocka_unit_test_teardown(a_tie_goes_to_the_smaller_id, end),
        cmocka_unit_test_teardown(the_second_of_a_tie_waits_100_ms, end),
        cmocka_unit_test_teardown(a_dead_sibling_is_not_waited_for, end),
        cmocka_unit_test_teardown(a_silent_sibling_is_waited_for_500_ms, end),
        cmocka_unit_test_teardown(an_abandoned_promotion_resumes_replication, end),
        cmocka_unit_test_teardown(replica_no_failover_means_it, end),
    };
    /* These expect the timing and the rules of an election without a term. */
    const struct CMUnitTest without_records[] = {
        cmocka_unit_test_teardown(two_die_at_once, end),
        cmocka_unit_test_teardown(the_replica_with_more_data_wins, end),
        cmocka_unit_test_teardown(a_stale_replica_waits_a_second, end),
        cmocka_unit_test_teardown(an_unsynchronised_replica_never_stands, end),
        cmocka_unit_test_teardown(old_data_is_no_data, end),
        cmocka_unit_test_teardown(restarted_replica_stands_without_a_validity_limit, end),
    };
    int failed = TEST_NET_RUN_BOTH(tests);
    return failed + cmocka_run_group_tests(without_records, test_net_use_epochs_only, NULL);
}
