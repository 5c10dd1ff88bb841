/* When a shard has a record, and how it changes between the modes auto, yes and no. */
#include "testing/cluster_test_sync.h"

/* Bit i of `old`: node i acts like release 0.6.0. */
static void begin_mixed(unsigned primaries, unsigned count, uint32_t old)
{
    net = test_net_new(count, 7);
    for (unsigned i = 0; i < count; i++)
        CONFIGURE(i, epochs_only, old >> i & 1);
    test_net_join(net);
    test_net_spread(net, primaries);
    test_net_run(net, 1000);
}

static bool holds(unsigned i)
{
    return test_net_view(net, i)->sync.holds;
}

static void mode_set(unsigned i, enum sync_mode mode)
{
    CONFIGURE(i, sync_replication, mode);
    CONFIGURE(i, sync_switch_off, mode != SYNC_MODE_YES);
}

static void every_shard_is_protected_by_default(void **state)
{
    begin(3, 6);
    for (unsigned i = 0; i < 3; i++) {
        assert_int_equal(members(i), 2);
        assert_true(status(i).mode == SYNC_MODE_AUTO && status(i).record->minimum == 0);
        assert_null(status(i).obstacle);
        assert_true(holds(i) && !test_net_view(net, i)->sync.strict);
        assert_int_equal(status(i + 3).state, SYNC_STATE_IN_SYNC);
        assert_true(disk_has(i, "vars shard-register"));
        /* 0.6.0 must see no record that is on. */
        assert_true(disk_has(i, "sync-register") && disk_has(i, ":off:") && !disk_has(i, ":on:"));
    }
}

static void save_forbid(void *ctx, unsigned node, const struct cluster_action *action)
{
    assert_int_not_equal(action->kind, CLUSTER_ACTION_PERSIST);
}

static void an_idle_cluster_saves_nothing(void **state)
{
    begin(3, 6);
    test_net_run(net, 5000);
    test_net_watch_actions(net, save_forbid, nullptr);
    test_net_run(net, 30000);
}

static void a_primary_without_replicas_holds_no_reply(void **state)
{
    begin(3, 4);
    assert_true(members(1) == 1 && answers(1, 6000));
    assert_false(holds(1));
}

static void a_lost_replica_delays_writes_for_at_most_500_ms(void **state)
{
    begin(3, 6);
    test_net_replica_stop(net, 3, true);
    test_net_write(net, 0, 100);
    uint64_t tenure = status(0).policy.tenure;
    AWAIT(500, status(0).policy.replica_count == 0);
    assert_true(answers(0, 0));
    assert_int_equal(status(0).policy.tenure, tenure);
}

static void a_replica_that_cannot_be_elected_is_no_member(void **state)
{
    begin(3, 6);
    CONFIGURE(3, replica_no_failover, true);
    AWAIT(1000, members(0) == 1);
    HOLDS(3000, status(0).policy.replica_count == 0);
    OK(3, "failover");
    AWAIT(1000, answers(3, 0));
}

static void each_obstacle_is_reported(void **state)
{
    static const struct {
        unsigned primaries, count;
        uint32_t old;
        const char *obstacle;
    } cases[] = {
        {2, 4, 0, "fewer than three primaries"},
        {3, 6, 1 << 3, "a node of this shard runs"},
        {3, 6, 1 << 1, "too many voters run"},
        {6, 7, 1 << 1 | 1 << 2 | 1 << 3, "too many voters run"},
    };
    for (size_t i = 0; i < count_of(cases); i++, end(state)) {
        begin_mixed(cases[i].primaries, cases[i].count, cases[i].old);
        assert_true(!status(0).on && answers(0, 0));
        assert_false(holds(0));
        expect_part(status(0).obstacle, cases[i].obstacle);
    }
}

static void an_old_minority_gets_no_record(void **state)
{
    begin_mixed(4, 8, 1 << 1 | 1 << 5);
    assert_int_equal(members(0), 2);
    assert_false(sync_witnesses_has(&status(0).record->witnesses, id(1)));
    assert_false(status(1).on || disk_has(1, ":auto:"));
}

static void listed_voters_protect_a_small_cluster(void **state)
{
    begin(2, 4);
    OK(0, "voters set %s %s %s", id(0), id(1), id(2));
    AWAIT(2000, members(0) == 2 && members(1) == 2);
    restart_as(1, true);
    AWAIT(3000, !status(0).on);
    expect_part(status(0).obstacle, "too many voters run");
}

static void the_last_upgrade_opens_the_record_without_a_pause(void **state)
{
    begin_mixed(3, 6, 1 << 3);
    restart_as(3, false);
    HOLDS(3000, test_net_view(net, 0)->sync.refusal == SYNC_REFUSAL_NONE);
    assert_true(members(0) == 2 && holds(0));
}

static void a_rolled_back_replica_closes_the_record(void **state)
{
    begin(3, 6);
    restart_as(3, true);
    AWAIT(3000, !status(0).on);
    AWAIT(10, answers(0, 0) && !holds(0));
    assert_int_equal(members(1), 2);
    test_net_run(net, 1000);
    test_net_crash(net, 0);
    AWAIT(3000, answers(3, 0));
}

static void a_rolled_back_primary_without_replicas_loses_its_record(void **state)
{
    begin(4, 4);
    char shard[BUS_NAME_SIZE + 1];
    strcpy(shard, cluster_self_shard_id(test_net_node(net, 0)));
    restart_as(0, true);
    AWAIT(4000, !cluster_sync_record(test_net_node(net, 1), shard)->on && answers(0, 0));
}

/* The primary has writes that the replica lacks, and cannot report its position. */
static void an_outsider_does_not_replace_a_rolled_back_primary(void **state)
{
    for (unsigned was_removed = 0; was_removed < 2; was_removed++, end(state)) {
        begin(4, 8);
        test_net_power_cut(net, 4, 5);
        test_net_run(net, was_removed ? 600 : 0);
        restart_as(0, true);
        test_net_restart(net, 4);
        HOLDS(4000, !cluster_is_primary(test_net_node(net, 4)));
        assert_true(!status(4).on && answers(0, 0));
    }
}

static void the_modes_follow_each_other_in_one_term(void **state)
{
    static const enum sync_mode modes[] = {SYNC_MODE_NO, SYNC_MODE_AUTO, SYNC_MODE_YES,
                                           SYNC_MODE_NO, SYNC_MODE_YES,  SYNC_MODE_AUTO};
    begin(3, 6);
    CONFIGURE(0, min_sync_replicas, 1);
    uint64_t term = status(0).record->term.number;
    for (size_t i = 0; i < count_of(modes); i++) {
        bool is_strict = modes[i] == SYNC_MODE_YES;
        mode_set(0, modes[i]);
        HOLDS(1500, answers(0, 0));
        assert_true(status(0).mode == modes[i] && status(3).mode == modes[i]);
        assert_true(members(0) == 2 && status(0).record->term.number == term);
        assert_int_equal(status(0).record->minimum, is_strict);
        assert_int_equal(holds(0), modes[i] != SYNC_MODE_NO);
        assert_int_equal(test_net_view(net, 0)->sync.strict, is_strict);
        assert_int_equal(disk_has(1, ":on:"), is_strict);
    }
}

static void a_successor_inherits_only_yes(void **state)
{
    for (enum sync_mode mode = SYNC_MODE_NO; mode <= SYNC_MODE_YES; mode++, end(state)) {
        begin(3, 6);
        mode_set(0, mode);
        test_net_run(net, 1000);
        test_net_crash(net, 0);
        AWAIT(3000, answers(3, 0));
        test_net_run(net, 500);
        assert_int_equal(status(3).mode, mode == SYNC_MODE_YES ? SYNC_MODE_YES : SYNC_MODE_AUTO);
    }
}

/* That node would keep the last record that says yes. */
static void leaving_yes_closes_the_record_for_an_old_node(void **state)
{
    begin_mixed(4, 8, 1 << 5);
    mode_set(0, SYNC_MODE_YES);
    AWAIT(3000, disk_has(5, ":on:"));
    mode_set(0, SYNC_MODE_AUTO);
    AWAIT(5000, disk_has(5, ":off:") && status(0).mode == SYNC_MODE_AUTO && members(0) == 2);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_teardown(name, end)
    const struct CMUnitTest tests[] = {
        TEST(every_shard_is_protected_by_default),
        TEST(an_idle_cluster_saves_nothing),
        TEST(a_primary_without_replicas_holds_no_reply),
        TEST(a_lost_replica_delays_writes_for_at_most_500_ms),
        TEST(a_replica_that_cannot_be_elected_is_no_member),
        TEST(each_obstacle_is_reported),
        TEST(an_old_minority_gets_no_record),
        TEST(listed_voters_protect_a_small_cluster),
        TEST(the_last_upgrade_opens_the_record_without_a_pause),
        TEST(a_rolled_back_replica_closes_the_record),
        TEST(a_rolled_back_primary_without_replicas_loses_its_record),
        TEST(an_outsider_does_not_replace_a_rolled_back_primary),
        TEST(the_modes_follow_each_other_in_one_term),
        TEST(a_successor_inherits_only_yes),
        TEST(leaving_yes_closes_the_record_for_an_old_node),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
