/* Slot 0 moves key by key from node 0 (replicas 3 and 6) to node 1 (replica 4). */
#include "cluster_test_election.h"
#include "open_slots.h"

enum { SOURCE, TARGET, SOURCE_REPLICA = 3, TARGET_REPLICA, SECOND_REPLICA = 6 };

static const char *id(unsigned i)
{
    return cluster_self_id(test_net_node(net, i));
}

/* test_net_command() may return well after the reply. */
static uint64_t replied_ms;

static void reply_note(void *ctx, unsigned node, const struct cluster_action *action)
{
    (void)ctx;
    (void)node;
    if (action->kind == CLUSTER_ACTION_REPLY)
        replied_ms = test_net_now_ms(net);
}

static void start(unsigned nodes)
{
    begin(3, nodes);
    test_net_watch(net, NULL, NULL);
    test_net_watch_actions(net, reply_note, NULL);
}

/* Returns how many milliseconds the reply took. */
static uint64_t setslot(unsigned i, const char *action, unsigned peer)
{
    uint64_t start_ms = test_net_now_ms(net);
    assert_string_equal(test_net_command(net, i, "setslot 0 %s %s", action, id(peer)), "+OK\r\n");
    return replied_ms - start_ms;
}

static void open_slot(unsigned nodes)
{
    start(nodes);
    assert_in_range(setslot(TARGET, "importing", SOURCE), 0, 20);
    assert_in_range(setslot(SOURCE, "migrating", TARGET), 0, 20);
}

static bool shows(unsigned i, const char *text)
{
    return strstr(test_net_command(net, i, "nodes"), text) != NULL;
}

/* Without the source's mark, a moved key appears missing, and a client can create it again. */
static void assert_moving(unsigned from, unsigned to)
{
    char mark[64];
    assert_true(test_net_view(net, from)->slots[0] & CLUSTER_VIEW_MIGRATING);
    assert_true(test_net_view(net, to)->slots[0] & CLUSTER_VIEW_IMPORTING);
    snprintf(mark, sizeof(mark), "[0->-%s]", id(to));
    assert_true(shows(from, mark));
    snprintf(mark, sizeof(mark), "[0-<-%s]", id(from));
    assert_true(shows(to, mark));
    assert_int_equal(owner_of(0, 3), from);
    assert_true(test_net_all_ok(net));
}

static void crash(unsigned i)
{
    test_net_crash(net, i);
    test_net_run(net, 5000);
}

static void fail_over_to(unsigned i)
{
    assert_string_equal(test_net_command(net, i, "failover"), "+OK\r\n");
    test_net_run(net, 2000);
}

static void the_source_fails(void **state)
{
    (void)state;
    open_slot(6);
    crash(SOURCE);
    assert_moving(SOURCE_REPLICA, TARGET);
    setslot(TARGET, "node", TARGET);
    setslot(SOURCE_REPLICA, "node", TARGET);
    test_net_run(net, 1000);
    assert_int_equal(owner_of(0, 3), TARGET);
    assert_false(shows(SOURCE_REPLICA, "[0-"));
}

static void the_target_fails_and_then_the_source(void **state)
{
    (void)state;
    open_slot(6);
    crash(TARGET);
    assert_moving(SOURCE, TARGET_REPLICA);
    crash(SOURCE);
    assert_moving(SOURCE_REPLICA, TARGET_REPLICA);
}

static void manual_failovers_there_and_back(void **state)
{
    (void)state;
    open_slot(7);
    assert_false(shows(SOURCE_REPLICA, "[0-"));
    fail_over_to(SOURCE_REPLICA);
    fail_over_to(TARGET_REPLICA);
    assert_moving(SOURCE_REPLICA, TARGET_REPLICA);
    fail_over_to(SECOND_REPLICA);
    fail_over_to(TARGET);
    assert_moving(SECOND_REPLICA, TARGET);
}

static void a_restarted_replica_learns_again(void **state)
{
    (void)state;
    open_slot(6);
    test_net_crash(net, SOURCE_REPLICA);
    test_net_restart(net, SOURCE_REPLICA);
    test_net_run(net, 2000);
    crash(SOURCE);
    assert_moving(SOURCE_REPLICA, TARGET);
}

/* Earlier versions can leave two shards with one ID. */
static void a_working_target_is_not_replaced_by_its_namesake(void **state)
{
    (void)state;
    start(6);
    struct cluster *source = test_net_node(net, SOURCE);
    struct cluster *other = test_net_node(net, 2);
    cluster_node_set_shard_id(other, other->self,
                              cluster_self_shard_id(test_net_node(net, TARGET)));
    (void)test_net_command(net, 2, "bumpepoch");
    test_net_run(net, 2000);
    assert_string_equal(cluster_node_find(source, id(2))->shard_id,
                        cluster_node_find(source, id(TARGET))->shard_id);
    setslot(TARGET, "importing", SOURCE);
    setslot(SOURCE, "migrating", TARGET);
    test_net_run(net, 500);
    assert_moving(SOURCE, TARGET);
}

static void a_closed_slot_is_not_inherited(void **state)
{
    (void)state;
    open_slot(6);
    assert_string_equal(test_net_command(net, SOURCE, "setslot 0 stable"), "+OK\r\n");
    crash(SOURCE);
    assert_int_equal(owner_of(0, 3), SOURCE_REPLICA);
    assert_false(shows(SOURCE_REPLICA, "[0-"));
}

static void the_replica_has_the_claim_when_the_move_ends(void **state)
{
    (void)state;
    open_slot(6);
    assert_in_range(setslot(TARGET, "node", TARGET), 0, 20);
    assert_int_equal(test_net_owner(net, TARGET_REPLICA, 0), TARGET);
}

static void a_successor_that_missed_the_end_reopens_the_slot(void **state)
{
    (void)state;
    open_slot(6);
    test_net_keys(net, TARGET, 0, 5);
    test_net_crash(net, SOURCE);
    test_net_partition(net, 1u << TARGET | 1u << TARGET_REPLICA);
    setslot(TARGET, "node", TARGET);
    test_net_node(net, SOURCE_REPLICA)->current_epoch += 2; /* outbids the target */
    assert_string_equal(test_net_command(net, SOURCE_REPLICA, "failover takeover"), "+OK\r\n");
    test_net_partition(net, 0);
    test_net_run(net, 5000);
    assert_int_equal(test_net_deleted(net), 0);
    assert_moving(SOURCE_REPLICA, TARGET);
}

/* The import stays open, because the target may already have some of the keys. */
static void the_target_learns_that_another_node_has_got_the_slot(void **state)
{
    enum { OTHER = 2 };
    open_slot(6);
    test_net_keys(net, TARGET, 0, 1);
    setslot(OTHER, "importing", SOURCE);
    setslot(OTHER, "node", OTHER);
    test_net_run(net, 2000);
    assert_int_equal(test_net_owner(net, TARGET, 0), OTHER);
    assert_true(shows(TARGET, "[0-<-"));
    assert_int_equal(test_net_deleted(net), 0);
}

static void the_replica_knows_the_new_owner_when_the_source_replies(void **state)
{
    (void)state;
    open_slot(6);
    setslot(SOURCE, "node", TARGET);
    assert_int_equal(test_net_owner(net, SOURCE_REPLICA, 0), TARGET);
}

static void the_wait_is_bounded(void **state)
{
    (void)state;
    start(6);
    test_net_pause(net, SOURCE_REPLICA, 300);
    assert_in_range(setslot(SOURCE, "migrating", TARGET), 290, 400);
    test_net_pause(net, SOURCE_REPLICA, 5000);
    assert_in_range(setslot(SOURCE, "migrating", 2), 500, OPEN_SLOTS_WAIT_MS + 100);
    assert_in_range(setslot(SOURCE, "migrating", TARGET), 0, 20);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(the_source_fails, end),
        cmocka_unit_test_teardown(the_target_fails_and_then_the_source, end),
        cmocka_unit_test_teardown(manual_failovers_there_and_back, end),
        cmocka_unit_test_teardown(a_restarted_replica_learns_again, end),
        cmocka_unit_test_teardown(a_working_target_is_not_replaced_by_its_namesake, end),
        cmocka_unit_test_teardown(a_closed_slot_is_not_inherited, end),
        cmocka_unit_test_teardown(the_replica_has_the_claim_when_the_move_ends, end),
        cmocka_unit_test_teardown(the_replica_knows_the_new_owner_when_the_source_replies, end),
        cmocka_unit_test_teardown(the_target_learns_that_another_node_has_got_the_slot, end),
        cmocka_unit_test_teardown(the_wait_is_bounded, end),
    };
    /* With a record, a slot cannot be taken in a minority. */
    const struct CMUnitTest without_records[] = {
        cmocka_unit_test_teardown(a_successor_that_missed_the_end_reopens_the_slot, end),
    };
    int failed = TEST_NET_RUN_BOTH(tests);
    return failed + cmocka_run_group_tests(without_records, test_net_use_epochs_only, NULL);
}
