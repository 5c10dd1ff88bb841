/* A shard whose members have all lost their incarnations. Node 0 has the replicas 3 and 6. */
#include "testing/cluster_test_sync.h"

static void one_server_check(void *ctx, unsigned node, const struct cluster_action *action)
{
    assert_true(answers(0, 0) + answers(3, 0) + answers(6, 0) <= 1);
}

static int start(void **state)
{
    begin(3, 7);
    for (unsigned i = 0; i <= 6; i += 3)
        test_net_keys(net, i, 0, 5);
    test_net_write(net, 0, 1000);
    test_net_run(net, 500);
    assert_int_equal(members(0), 3);
    test_net_watch_actions(net, one_server_check, nullptr);
    return 0;
}

/* Each argument is the number of bytes that the node's AOF loses. */
static void power_cut(uint64_t primary, uint64_t first, uint64_t second)
{
    test_net_power_cut(net, 0, primary);
    test_net_power_cut(net, 3, first);
    test_net_power_cut(net, 6, second);
}

static void restart_all(void)
{
    for (unsigned i = 0; i <= 6; i += 3)
        test_net_restart(net, i);
}

static bool is_served(void)
{
    return answers(0, 0) || answers(3, 0) || answers(6, 0);
}

static void the_most_complete_copy_resumes(void **state)
{
    for (unsigned best = 0; best <= 6; best += 3, end(state)) {
        start(state);
        power_cut(best == 0 ? 50 : 100, best == 3 ? 50 : 100, best == 6 ? 50 : 100);
        restart_all();
        AWAIT(3000, is_served());
        assert_true(answers(best, 0));
        assert_int_equal(status(best).counts.resumes, 1);
        AWAIT(3000, members(best) == 3);
    }
}

static void the_primary_wins_a_tie(void **state)
{
    power_cut(test_net_offset(net, 0) - 500, test_net_offset(net, 3) - 500,
              test_net_offset(net, 6) - 500);
    restart_all();
    AWAIT(3000, answers(0, 0));
}

static void a_later_term_outranks_a_greater_offset(void **state)
{
    test_net_partition(net, 1 << 0);
    test_net_write(net, 0, 100000);
    AWAIT(4000, members(3) == 2 || members(6) == 2);
    test_net_run(net, 500);
    unsigned heir = members(3) == 2 ? 3 : 6;
    power_cut(0, heir == 3 ? 0 : 50, heir == 6 ? 0 : 50);
    test_net_partition(net, 0);
    restart_all();
    AWAIT(4000, is_served());
    assert_true(answers(heir, 0));
}

static void an_intact_member_takes_over_instead(void **state)
{
    test_net_crash(net, 6);
    test_net_power_cut(net, 0, 0);
    test_net_power_cut(net, 3, 0);
    restart_all();
    AWAIT(4000, is_served());
    assert_true(answers(6, 0));
    assert_int_equal(status(6).counts.resumes, 0);
}

static void stop_without_node_6(void)
{
    power_cut(100, 200, 0);
    test_net_restart(net, 0);
    test_net_restart(net, 3);
}

static void an_unreachable_member_is_awaited(void **state)
{
    stop_without_node_6();
    HOLDS(10000, !is_served());
    expect_part(status(0).reason, "an unreachable node of the shard may have more");
    assert_false(status(3).may_drop_data);
    test_net_restart(net, 6);
    AWAIT(4000, answers(6, 0));
}

static void the_timeout_bounds_that_wait(void **state)
{
    CONFIGURE(0, sync_resume_timeout_s, 5);
    stop_without_node_6();
    assert_true(AWAIT(5500, answers(0, 0)) >= 5000);
}

static void validity_factor_0_does_not_wait(void **state)
{
    CONFIGURE(0, replica_validity_factor, 0);
    stop_without_node_6();
    AWAIT(2500, answers(0, 0));
}

/* It may have the writes up to its removal, so only a copy that lacks some of those waits for it.
 */
static void a_former_member_is_awaited_only_by_an_older_copy(void **state)
{
    for (unsigned is_older = 0; is_older < 2; is_older++, end(state)) {
        start(state);
        test_net_power_cut(net, 6, 0);
        AWAIT(1000, members(0) == 2);
        test_net_write(net, 0, 200);
        test_net_run(net, 500);
        test_net_power_cut(net, 0, is_older ? 400 : 100);
        test_net_power_cut(net, 3, 500);
        test_net_restart(net, 0);
        test_net_restart(net, 3);
        test_net_run(net, 6000);
        assert_int_equal(is_served(), !is_older);
    }
}

static void a_joining_replica_is_awaited(void **state)
{
    test_net_crash(net, 6);
    AWAIT(1000, members(0) == 2);
    test_net_write(net, 0, 200);
    test_net_views_late(net, 0, 200); /* the replica is listed only after that */
    test_net_restart(net, 6);
    AWAIT(3000, test_net_view(net, 0)->sync.replica_count == 2);
    test_net_write(net, 0, 200);
    test_net_run(net, 50);
    assert_int_equal(members(0), 2);
    power_cut(100, 100, 0);
    test_net_views_late(net, 0, 0);
    test_net_restart(net, 0);
    test_net_restart(net, 3);
    HOLDS(6000, !is_served());
    test_net_restart(net, 6);
    AWAIT(6000, answers(6, 0));
}

static void a_copy_with_keys_outranks_an_empty_one(void **state)
{
    power_cut(0, 0, 0);
    for (unsigned i = 0; i <= 6; i += 3) {
        test_net_data_lost(net, i);
        test_net_keys(net, i, 0, i == 6);
    }
    restart_all();
    AWAIT(3000, is_served());
    assert_true(answers(6, 0));
}

static void an_empty_primary_spares_a_replica_that_cannot_be_elected(void **state)
{
    CONFIGURE(3, replica_no_failover, true);
    CONFIGURE(6, replica_no_failover, true);
    AWAIT(1000, members(0) == 1);
    test_net_crash(net, 0);
    test_net_data_lost(net, 0);
    test_net_keys(net, 0, 0, 0);
    test_net_restart(net, 0);
    HOLDS(5000, !is_served());
    expect_part(status(0).reason, "Run CLUSTER FAILOVER FORCE there");
    OK(3, "failover force");
    AWAIT(2000, answers(3, 0));
    assert_int_equal(status(3).counts.losses_accepted, 1);
}

static void a_restored_backup_counts(void **state)
{
    power_cut(900, 0, 0);
    test_net_appoint(net, 0);
    test_net_restart(net, 0);
    AWAIT(3000, answers(0, 0));
    assert_int_equal(status(0).counts.resumes, 0);
}

static void yes_never_resumes(void **state)
{
    CONFIGURE(0, sync_replication, SYNC_MODE_YES);
    test_net_run(net, 1000);
    power_cut(100, 0, 100);
    restart_all();
    HOLDS(10000, !is_served());
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, start, end)
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(the_most_complete_copy_resumes, end),
        TEST(the_primary_wins_a_tie),
        TEST(a_later_term_outranks_a_greater_offset),
        TEST(an_intact_member_takes_over_instead),
        TEST(an_unreachable_member_is_awaited),
        TEST(the_timeout_bounds_that_wait),
        TEST(validity_factor_0_does_not_wait),
        cmocka_unit_test_teardown(a_former_member_is_awaited_only_by_an_older_copy, end),
        TEST(a_joining_replica_is_awaited),
        TEST(a_copy_with_keys_outranks_an_empty_one),
        TEST(an_empty_primary_spares_a_replica_that_cannot_be_elected),
        TEST(a_restored_backup_counts),
        TEST(yes_never_resumes),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
