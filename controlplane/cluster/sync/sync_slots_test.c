/* Moving slots with synchronous replication. Nodes 0, 1 and 2 are primaries with the replicas 3, 4
 * and 5, and node 0 has the mode on. The test plays the data path. tests/nodesim runs migrations
 * under faults. */
#include "cluster_test_election.h"
#include "sync.h"

#define IMPORT (MIGRATION_ID_IMPORT | 1)
#define OK "+OK\r\n"
#define BY_KEY "-ERR Slots cannot be moved key by key"
#define SLOT_OF_1 6000

static char orders[1024]; /* that decide a job's course */
static uint64_t export_id;

static const char *id(unsigned i)
{
    return cluster_self_id(test_net_node(net, i));
}

static void order_note(void *ctx, unsigned node, const struct cluster_action *action)
{
    const struct migration_order *order = &action->migration;
    size_t len = strlen(orders);
    (void)ctx, (void)node;
    if (action->kind != CLUSTER_ACTION_MIGRATION)
        return;
    if (order->kind == MIGRATION_CONNECT)
        export_id = order->id;
    else if (order->kind == MIGRATION_PAUSE || order->kind == MIGRATION_ACCEPT)
        snprintf(orders + len, sizeof(orders) - len, "%s;",
                 order->kind == MIGRATION_PAUSE ? "pause" : "accept");
    else if (order->text && order->kind != MIGRATION_REQUEST && strcmp(order->text, "ACK") != 0)
        snprintf(orders + len, sizeof(orders) - len, "%s;", order->text);
}

static void starts_with(const char *text, const char *start)
{
    if (strncmp(text, start, strlen(start)) != 0)
        fail_msg("got \"%s\", expected \"%s\"", text, start);
}

static void orders_are(const char *expected)
{
    assert_string_equal(orders, expected);
    orders[0] = '\0';
}

static void switch_on(unsigned i, uint32_t minimum)
{
    struct cluster_config config = *test_net_config(net, i);
    config.sync_replication = true;
    config.min_sync_replicas = minimum;
    test_net_configure(net, i, &config);
    test_net_run(net, 1000);
}

static int start(void **state)
{
    (void)state;
    begin(3, 6);
    test_net_watch(net, NULL, NULL);
    test_net_watch_actions(net, order_note, NULL);
    switch_on(0, 0);
    orders[0] = '\0';
    return 0;
}

static bool is_member(unsigned i)
{
    return sync_is_member(test_net_node(net, 0), cluster_node_find(test_net_node(net, 0), id(i)));
}

static void event(unsigned node, uint64_t job, enum migration_event_kind kind, const char *text)
{
    const struct migration_event e = {
        .kind = kind, .id = job, .text = text, .offset = test_net_offset(net, node)};
    test_net_migration(net, node, &e);
    test_net_run(net, 20);
}

static void export_until_fence(unsigned target)
{
    assert_string_equal(
        test_net_command(net, 0, "migrateslots slotsrange 10 19 node %s", id(target)), OK);
    event(0, export_id, MIGRATION_CONNECTED, "");
    event(0, export_id, MIGRATION_REPLY, "+OK");
    event(0, export_id, MIGRATION_SNAPSHOT_SENT, "");
    event(0, export_id, MIGRATION_MESSAGE, "REQUEST-PAUSE");
}

static void establish(unsigned target, unsigned source, unsigned slot, bool fenced)
{
    uint8_t slots[BUS_SLOTS_SIZE] = {0};
    bus_slot_set(slots, slot, true);
    const struct migration_event e = {.kind = MIGRATION_ESTABLISH,
                                      .id = IMPORT,
                                      .source = id(source),
                                      .name = "00000000000000000000000000000000000000aa",
                                      .slots = slots,
                                      .fenced = fenced};
    test_net_migration(net, target, &e);
}

/* Turns node 5 into a primary without slots. */
static void spare_add(void)
{
    assert_string_equal(test_net_command(net, 5, "reset hard"), OK);
    assert_string_equal(test_net_command(net, 5, "meet 10.0.0.1 6379"), OK);
    test_net_run(net, 5000);
}

/* ---- refusals ---- */

static void key_by_key_moves_are_refused_on_both_sides(void **state)
{
    (void)state;
    starts_with(test_net_command(net, 0, "setslot 0 migrating %s", id(1)), BY_KEY);
    starts_with(test_net_command(net, 1, "setslot 0 importing %s", id(0)), BY_KEY);
    starts_with(test_net_command(net, 0, "setslot %d importing %s", SLOT_OF_1, id(1)), BY_KEY);
    starts_with(test_net_command(net, 1, "setslot %d migrating %s", SLOT_OF_1, id(0)), BY_KEY);
    starts_with(test_net_command(net, 0, "setslot 0 node %s", id(1)), BY_KEY);
    starts_with(test_net_command(net, 1, "setslot 0 node %s", id(1)), BY_KEY);
    starts_with(test_net_command(net, 0, "delslots 0"), "-ERR Slot 0 belongs to a shard with sync");
    assert_string_equal(test_net_command(net, 0, "setslot 0 node %s", id(0)), OK);
    assert_string_equal(test_net_command(net, 0, "setslot 0 stable"), OK);
    /* Other shards are not affected, and may tell this one. */
    assert_string_equal(test_net_command(net, 1, "setslot %d migrating %s", SLOT_OF_1, id(2)), OK);
    assert_string_equal(test_net_command(net, 0, "setslot %d node %s", SLOT_OF_1, id(2)), OK);
}

static void the_target_must_have_the_mode_on(void **state)
{
    (void)state;
    starts_with(test_net_command(net, 0, "migrateslots slotsrange 1 1 node %s", id(1)),
                "-ERR The source has sync-replication yes, but the target does not");
    cluster_node_find(test_net_node(net, 0), id(2))->sync.unable = true;
    starts_with(test_net_command(net, 0, "migrateslots slotsrange 1 1 node %s", id(2)),
                "-ERR The source has sync-replication yes, which the target does not support");
    switch_on(1, 0);
    export_until_fence(1);
    orders_are("pause;");
}

static void a_target_without_slots_is_asked_first(void **state)
{
    (void)state;
    spare_add();
    export_until_fence(5);
    test_net_run(net, 4000);
    orders_are("");
    assert_non_null(strstr(test_net_command(net, 0, "getslotmigrations"), "target does not"));
    switch_on(5, 0);
    establish(5, 0, 10, true);
    orders_are("");
    export_until_fence(5);
    test_net_run(net, 500);
    orders_are("accept;pause;");
}

static void imports_need_a_fence_and_enough_replicas(void **state)
{
    (void)state;
    establish(0, 1, SLOT_OF_1, false);
    starts_with(orders, "ERR The target has sync-replication yes, which needs a slotwire");
    orders[0] = '\0';
    switch_on(0, 2);
    establish(0, 1, SLOT_OF_1, true);
    test_net_run(net, 5100);
    orders_are("ERR The target has fewer in-sync replicas than min-sync-replicas requires;");
}

static void a_claim_without_a_handover_is_outbid(void **state)
{
    (void)state;
    test_net_keys(net, 0, 0, 5);
    cluster_slot_set(test_net_node(net, 1), 0, test_net_node(net, 1)->self);
    test_net_node(net, 1)->current_epoch++;
    starts_with(test_net_command(net, 1, "bumpepoch"), "+BUMPED");
    test_net_run(net, 4000);
    assert_int_equal(owner_of(0, 3), 0);
    assert_int_equal(test_net_deleted(net), 0);
}

/* An open slot would block atomic migrations, and hide the slot's later owners from this shard. */
static void outdated_keys_open_no_slot(void **state)
{
    const struct cluster_event loaded = {.kind = CLUSTER_EVENT_LOADED};
    struct cluster_actions actions;
    (void)state;
    test_net_keys(net, 0, SLOT_OF_1, 5);
    cluster_actions_init(&actions);
    cluster_step(test_net_node(net, 0), &loaded, &actions);
    cluster_actions_free(&actions);
    assert_null(cluster_slot_importing(test_net_node(net, 0), SLOT_OF_1));
}

/* ---- the in-sync set ---- */

/* The replica is never flagged FAIL. */
static void an_import_waits_for_a_member_until_it_has_left(void **state)
{
    (void)state;
    establish(0, 1, SLOT_OF_1, true);
    test_net_replica_stop(net, 3, true);
    test_net_write(net, 0, 100);
    event(0, IMPORT, MIGRATION_MESSAGE, "SNAPSHOT-EOF");
    for (unsigned ms = 0; is_member(3); ms++) {
        assert_true(ms < 2000);
        assert_string_equal(orders, "accept;");
        test_net_run(net, 1);
    }
    test_net_run(net, 100);
    orders_are("accept;REQUEST-PAUSE;");
}

static void a_member_saves_the_commit_before_the_claim(void **state)
{
    (void)state;
    establish(0, 1, SLOT_OF_1, true);
    event(0, IMPORT, MIGRATION_MESSAGE, "SNAPSHOT-EOF");
    test_net_run(net, 300);
    event(0, IMPORT, MIGRATION_MESSAGE, "PAUSED");
    test_net_run(net, 300);
    orders_are("accept;REQUEST-PAUSE;REQUEST-FAILOVER;");
    test_net_disk(net, 3, 200, true);
    event(0, IMPORT, MIGRATION_MESSAGE, "FAILOVER-GRANTED");
    test_net_run(net, 100);
    assert_int_equal(test_net_owner(net, 0, SLOT_OF_1), 1);
    test_net_run(net, 500);
    assert_int_equal(test_net_owner(net, 0, SLOT_OF_1), 0);
}

/* Makes the acknowledgements of node 3 unreadable. */
static void acks_spoil(void *ctx, unsigned node, const struct cluster_action *action)
{
    (void)ctx;
    if (node != 3 || action->kind != CLUSTER_ACTION_SEND)
        return;
    uint8_t *frame = action->send.frame->bytes;
    if (bus_load16(frame + BUS_AT_TYPE) == BUS_MODULE &&
        frame[BUS_HEADER_SIZE + BUS_MODULE_TYPE] == HANDOVER_ACK)
        frame[BUS_HEADER_SIZE + BUS_MODULE_DATA] = 'x';
}

static void a_replica_joins_only_with_the_records(void **state)
{
    (void)state;
    switch_on(1, 0);
    test_net_crash(net, 3);
    test_net_run(net, 1000);
    export_until_fence(1);
    orders_are("pause;");
    test_net_watch_actions(net, acks_spoil, NULL);
    test_net_restart(net, 3);
    test_net_run(net, 5000);
    assert_false(is_member(3));
    test_net_watch_actions(net, NULL, NULL);
    test_net_run(net, 3000);
    assert_true(is_member(3));
    assert_non_null(test_net_node(net, 3)->handovers.list);
}

/* It would drop the fence, and could return to the shard as a member if its primary has died. */
static void a_member_with_a_fence_stays_in_its_shard(void **state)
{
    (void)state;
    switch_on(1, 0);
    export_until_fence(1);
    orders_are("pause;");
    starts_with(test_net_command(net, 3, "replicate %s", id(2)),
                "-ERR This replica is in the in-sync set, and its shard is handing over slots");
    assert_string_equal(test_net_command(net, 3, "replicate %s", id(0)), OK);
    assert_string_equal(test_net_command(net, 0, "cancelslotmigrations"), OK);
    test_net_run(net, 500);
    assert_string_equal(test_net_command(net, 3, "replicate %s", id(2)), OK);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, start, end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(key_by_key_moves_are_refused_on_both_sides),
        TEST(the_target_must_have_the_mode_on),
        TEST(a_target_without_slots_is_asked_first),
        TEST(imports_need_a_fence_and_enough_replicas),
        TEST(a_claim_without_a_handover_is_outbid),
        TEST(outdated_keys_open_no_slot),
        TEST(an_import_waits_for_a_member_until_it_has_left),
        TEST(a_member_saves_the_commit_before_the_claim),
        TEST(a_replica_joins_only_with_the_records),
        TEST(a_member_with_a_fence_stays_in_its_shard),
    };
    return TEST_NET_RUN_BOTH(tests);
}
