/* Slots that move between records without a handover. Slot 5 begins in the shard of node 0. */
#include "testing/cluster_test_sync.h"

constexpr unsigned SLOT = 5;

static int start(void **state)
{
    begin(3, 6);
    for (unsigned i = 0; i < 6; i++)
        CONFIGURE(i, require_full_coverage, false);
    return 0;
}

static bool lists(unsigned primary, unsigned slot)
{
    return status(primary).has_term && bus_slot_get(status(primary).record->slots, slot);
}

static void one_server_check(void *ctx, unsigned node, const struct cluster_action *action)
{
    unsigned servers = 0;
    for (unsigned i = 0; i < 6; i++)
        servers += answers(i, SLOT);
    assert_true(servers <= 1);
}

static void expect_owner(unsigned owner)
{
    test_net_run(net, 3000);
    assert_true(test_net_agrees(net) && answers(owner, SLOT) && lists(owner, SLOT));
    for (unsigned i = 0; i < 6; i++)
        assert_true(i == owner || !test_net_running(net, i) || !lists(i, SLOT));
}

static void move_begin(void)
{
    OK(1, "setslot %u importing %s", SLOT, id(0));
    OK(0, "setslot %u migrating %s", SLOT, id(1));
}

static void a_migrating_slot_is_served_but_not_listed(void **state)
{
    move_begin();
    assert_true(answers(0, SLOT) && lists(0, SLOT + 1));
    assert_false(lists(0, SLOT));
    OK(0, "setslot %u stable", SLOT);
    OK(1, "setslot %u stable", SLOT);
    expect_owner(0);
}

static void a_move_survives_the_failover_of_both_shards(void **state)
{
    move_begin();
    OK(1, "setslot %u node %s", SLOT, id(1));
    OK(0, "setslot %u node %s", SLOT, id(1));
    assert_true(lists(1, SLOT));
    test_net_crash(net, 1);
    AWAIT(4000, answers(4, SLOT));
    test_net_run(net, 1000);
    test_net_crash(net, 0);
    AWAIT(4000, answers(3, 0));
    expect_owner(4);
}

static void a_move_cannot_begin_in_a_minority(void **state)
{
    test_net_partition(net, 1 << 0 | 1 << 3);
    expect_part(test_net_command(net, 0, "setslot %u migrating %s", SLOT, id(1)),
                "witnesses have not stored");
}

/* The restarted primary waits for its replica, which may have more data. */
static void a_move_without_a_term_fails_and_blocks_no_election(void **state)
{
    test_net_crash(net, 3);
    test_net_crash(net, 0);
    test_net_data_lost(net, 0);
    test_net_restart(net, 0);
    test_net_run(net, 100);
    OK(1, "setslot %u importing %s", SLOT, id(0));
    expect_part(test_net_command(net, 0, "setslot %u migrating %s", SLOT, id(1)),
                "witnesses have not stored");
    for (unsigned i = 0; i < 3; i++)
        (void)test_net_command(net, (i + 1) % 3, "setslot %u node %s", SLOT, id(1));
    test_net_run(net, 2000);
    test_net_partition(net, 1 << 1 | 1 << 4);
    test_net_restart(net, 3);
    AWAIT(8000, answers(3, 0));
    test_net_run(net, 1000);
    test_net_partition(net, 0);
    expect_owner(3);
}

static void a_deleted_slot_can_be_added_elsewhere(void **state)
{
    test_net_watch_actions(net, one_server_check, nullptr);
    OK(0, "delslots %u", SLOT);
    assert_false(lists(0, SLOT) || answers(0, SLOT));
    test_net_run(net, 100);
    (void)test_net_command(net, 1, "delslots %u", SLOT);
    OK(1, "addslots %u", SLOT);
    (void)test_net_command(net, 1, "bumpepoch");
    expect_owner(1);
}

/* As in Redis, the command has an effect only on a node with a greater epoch than the owner's. */
static void a_greater_epoch_seizes_the_slot(void **state)
{
    test_net_watch_actions(net, one_server_check, nullptr);
    (void)test_net_command(net, 1, "setslot %u node %s", SLOT, id(1));
    expect_owner(1);
    (void)test_net_command(net, 0, "setslot %u node %s", SLOT, id(0));
    expect_owner(1);
}

static void a_seizure_in_a_minority_is_undone(void **state)
{
    test_net_watch_actions(net, one_server_check, nullptr);
    test_net_keys(net, 0, SLOT, 7);
    test_net_partition(net, 1 << 1 | 1 << 4);
    (void)test_net_command(net, 1, "setslot %u node %s", SLOT, id(1));
    (void)test_net_command(net, 1, "bumpepoch");
    test_net_run(net, 2000);
    test_net_partition(net, 0);
    expect_owner(0);
    assert_int_equal(test_net_deleted(net), 0);
}

static void the_slot_of_a_lost_shard_can_be_reassigned(void **state)
{
    test_net_crash(net, 0);
    test_net_crash(net, 3);
    AWAIT(4000, test_net_flags(net, 2, 0) & BUS_NODE_FAIL);
    OK(2, "setslot %u node %s", SLOT, id(2));
    expect_owner(2);
}

/* Without the record, a less complete copy could lead the shard. */
static void a_shard_with_a_working_member_keeps_its_record(void **state)
{
    test_net_power_cut(net, 0, 5);
    test_net_power_cut(net, 3, 0);
    test_net_restart(net, 3);
    AWAIT(4000, test_net_flags(net, 2, 0) & BUS_NODE_FAIL);
    (void)test_net_command(net, 2, "setslot %u node %s", SLOT, id(2));
    HOLDS(3000, status(3).on);
    test_net_restart(net, 0);
    AWAIT(5000, answers(3, 0));
}

static void a_strict_shard_gives_up_no_slot(void **state)
{
    CONFIGURE(0, sync_replication, SYNC_MODE_YES);
    test_net_run(net, 1500);
    expect_part(test_net_command(net, 1, "setslot %u node %s", SLOT, id(1)),
                "sync-replication yes");
    expect_part(test_net_command(net, 0, "delslots %u", SLOT), "sync-replication yes");
    expect_owner(0);
}

static void inject(unsigned from, unsigned to, enum cluster_message type, const char *ranges)
{
    struct cluster_frame *frame =
        cluster_build_module(test_net_node(net, from), type, slice_str(ranges));
    assert_true(test_net_inject(net, from, to, slice_from(frame->bytes, frame->len)));
    cluster_frame_put(frame);
}

static void invalid_requests_move_nothing(void **state)
{
    static const char *const ranges[] = {"", "x", "5-4", "5-16384", "5-5,", "-5"};
    for (size_t i = 0; i < count_of(ranges); i++) {
        inject(1, 0, SYNC_SEIZE, ranges[i]);
        inject(3, 0, SYNC_BEQUEST, ranges[i]);
    }
    inject(4, 0, SYNC_SEIZE, "5-5");   /* from a replica */
    inject(0, 1, SYNC_BEQUEST, "5-5"); /* from another shard */
    inject(4, 1, SYNC_BEQUEST, "5-5"); /* for a slot that a record lists */
    HOLDS(500, answers(0, SLOT) && lists(0, SLOT) && test_net_owner(net, 1, SLOT) == 0);
}

static void a_release_that_no_node_takes_up_is_undone(void **state)
{
    inject(1, 0, SYNC_SEIZE, "5-5");
    AWAIT(200, !answers(0, SLOT) && !lists(0, SLOT));
    expect_owner(0);
}

static void a_successor_takes_a_bequeathed_slot(void **state)
{
    OK(0, "delslots %u", SLOT);
    test_net_run(net, 2000);
    assert_int_equal(test_net_owner(net, 0, SLOT), -1);
    inject(3, 0, SYNC_BEQUEST, "5-5");
    expect_owner(0);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, start, end)
    const struct CMUnitTest tests[] = {
        TEST(a_migrating_slot_is_served_but_not_listed),
        TEST(a_move_survives_the_failover_of_both_shards),
        TEST(a_move_cannot_begin_in_a_minority),
        TEST(a_move_without_a_term_fails_and_blocks_no_election),
        TEST(a_deleted_slot_can_be_added_elsewhere),
        TEST(a_greater_epoch_seizes_the_slot),
        TEST(a_seizure_in_a_minority_is_undone),
        TEST(the_slot_of_a_lost_shard_can_be_reassigned),
        TEST(a_shard_with_a_working_member_keeps_its_record),
        TEST(a_strict_shard_gives_up_no_slot),
        TEST(invalid_requests_move_nothing),
        TEST(a_release_that_no_node_takes_up_is_undone),
        TEST(a_successor_takes_a_bequeathed_slot),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
