/* An operator's commands and files cannot take the slots or the data of a synchronous shard
 * (sync_ownership.h). Nodes 0, 1 and 2 are primaries with the replicas 3, 4 and 5; all have the
 * mode on. Node 6 has not joined. T = 1000 ms. */
#include "cluster_messages.h"
#include "cluster_state.h"
#include "cluster_test_election.h"

#define IMPORT (MIGRATION_ID_IMPORT | 1)
#define SLOT_OF_1 6000
#define LAST_OF_0 5460
#define SPARE 6

#define OK(node, ...) assert_string_equal(test_net_command(net, node, __VA_ARGS__), "+OK\r\n")
#define REFUSED(node, text, ...) contains(test_net_command(net, node, __VA_ARGS__), text)
#define AWAIT(limit_ms, condition)                           \
    for (unsigned ms = 0; !(condition); ms += 10) {          \
        if (ms > (limit_ms))                                 \
            fail_msg("not within the time: %s", #condition); \
        test_net_run(net, 10);                               \
    }

static char ids[SPARE + 1][BUS_NAME_SIZE + 1], job_name[BUS_NAME_SIZE + 1], log_text[1 << 16];
static uint64_t export_id;

static void contains(const char *text, const char *part)
{
    if (!strstr(text, part))
        fail_msg("\"%s\" lacks \"%s\"", text, part);
}

static struct sync_status status(unsigned i)
{
    struct sync_status s;
    cluster_sync_status(test_net_node(net, i), &s);
    return s;
}

static bool serves(unsigned i, unsigned slot)
{
    const struct cluster_view *view = test_net_running(net, i) ? test_net_view(net, i) : NULL;
    return view && view->ok && view->primary && !sync_refuses_reads(view->sync.refusal) &&
           cluster_entry_is_ours(cluster_view_entry(view, slot)) &&
           (!view->sync.holds || status(i).lease_until_us > test_net_now_us(net));
}

static void action_note(void *ctx, unsigned node, const struct cluster_action *action)
{
    size_t len = strlen(log_text);
    (void)ctx, (void)node;
    if (action->kind == CLUSTER_ACTION_LOG)
        snprintf(log_text + len, sizeof(log_text) - len, "%s\n", action->log.text);
    if (action->kind == CLUSTER_ACTION_MIGRATION && action->migration.kind == MIGRATION_CONNECT)
        export_id = action->migration.id;
    if (action->kind == CLUSTER_ACTION_MIGRATION && action->migration.kind == MIGRATION_REQUEST)
        snprintf(job_name, sizeof(job_name), "%s", action->migration.text);
}

static void configure(unsigned i, bool on)
{
    struct cluster_config config = *test_net_config(net, i);
    config.sync_switch_off = config.sync_replication && !on;
    config.sync_replication = on;
    config.min_sync_replicas = 0;
    config.require_full_coverage = false;
    test_net_configure(net, i, &config);
}

static int start(void **state)
{
    (void)state;
    net = test_net_new(SPARE + 1, 49);
    test_net_run(net, 100);
    for (unsigned i = 0; i <= SPARE; i++)
        memcpy(ids[i], cluster_self_id(test_net_node(net, i)), sizeof(ids[i]));
    for (unsigned i = 0; i < 3; i++) {
        OK(i, "set-config-epoch %u", i + 1);
        OK(i, "addslotsrange %u %u", SLOTS * i / 3, SLOTS * (i + 1) / 3 - 1);
    }
    for (unsigned i = 1; i < SPARE; i++)
        OK(i, "meet 10.0.0.1 6379");
    test_net_run(net, 4000);
    for (unsigned i = 3; i < SPARE; i++)
        OK(i, "replicate %s", ids[i - 3]);
    for (unsigned i = 0; i < SPARE; i++)
        configure(i, true);
    test_net_run(net, 3000);
    for (unsigned i = 3; i < SPARE; i++)
        assert_int_equal(status(i).state, SYNC_STATE_IN_SYNC);
    test_net_keys(net, 0, 1, 5);
    test_net_keys(net, 3, 1, 5);
    log_text[0] = '\0';
    test_net_watch_actions(net, action_note, NULL);
    return 0;
}

static void event(unsigned node, uint64_t job, enum migration_event_kind kind, const char *text)
{
    const struct migration_event e = {
        .kind = kind, .id = job, .text = text, .offset = test_net_offset(net, node)};
    test_net_migration(net, node, &e);
    test_net_run(net, 120);
}

/* Plays the data path until the source has granted the failover. */
static void move_until_grant(unsigned source, unsigned target, unsigned first, unsigned last)
{
    uint8_t slots[BUS_SLOTS_SIZE] = {0};
    for (unsigned slot = first; slot <= last; slot++)
        bus_slot_set(slots, slot, true);
    OK(source, "migrateslots slotsrange %u %u node %s", first, last, ids[target]);
    event(source, export_id, MIGRATION_CONNECTED, "");
    const struct migration_event establish = {.kind = MIGRATION_ESTABLISH,
                                              .id = IMPORT,
                                              .source = ids[source],
                                              .name = job_name,
                                              .slots = slots,
                                              .fenced = true};
    test_net_migration(net, target, &establish);
    event(source, export_id, MIGRATION_REPLY, "+OK");
    event(source, export_id, MIGRATION_SNAPSHOT_SENT, "");
    event(target, IMPORT, MIGRATION_MESSAGE, "SNAPSHOT-EOF");
    event(source, export_id, MIGRATION_MESSAGE, "REQUEST-PAUSE");
    event(source, export_id, MIGRATION_PAUSED, "");
    event(target, IMPORT, MIGRATION_MESSAGE, "PAUSED");
    event(source, export_id, MIGRATION_MESSAGE, "REQUEST-FAILOVER");
}

static void move(unsigned source, unsigned target, unsigned slot)
{
    move_until_grant(source, target, slot, slot);
    event(target, IMPORT, MIGRATION_MESSAGE, "FAILOVER-GRANTED");
    event(target, IMPORT, MIGRATION_ENDED, "");
    AWAIT(3000, serves(target, slot) && !test_net_node(net, target)->handovers.list &&
                    !test_net_node(net, source)->handovers.list);
    test_net_keys(net, target, slot, 1);
}

static void replica_cut_off(void)
{
    test_net_partition(net, 1 << 3);
    AWAIT(3000, status(0).lease_until_us == UINT64_MAX);
}

/* The failed elections give the replica the greatest epoch. */
static void replica_takes_over(void)
{
    for (unsigned i = 0; i < 3; i++) {
        OK(3, "failover force");
        test_net_run(net, 100);
    }
    OK(3, "failover takeover");
}

static void spare_joins(void)
{
    OK(SPARE, "meet 10.0.0.2 6379");
    test_net_run(net, 3000);
}

static void shard_crash(void)
{
    test_net_crash(net, 0);
    test_net_crash(net, 3);
    test_net_run(net, 3000);
}

/* ---- a replica with an outdated table ---- */

static void takeover_does_not_bring_back_a_moved_slot(void **state)
{
    (void)state;
    replica_cut_off();
    move(0, 1, 0);
    replica_takes_over();
    /* The target has no lease until it has removed its replica, which must take long. */
    struct cluster_config config = *test_net_config(net, 1);
    config.node_timeout_ms = 8000;
    test_net_configure(net, 1, &config);
    test_net_pause(net, 4, 3000);
    AWAIT(1500, status(1).lease_until_us < test_net_now_us(net));
    test_net_partition(net, 0);
    for (unsigned ms = 0; ms < 8000; ms += 10, test_net_run(net, 10))
        assert_false(serves(0, 0) || serves(3, 0));
    assert_true(serves(1, 0) && serves(0, 1));
    assert_int_equal(test_net_owner(net, 3, 0), 1);
    assert_int_equal(test_net_deleted(net), 0);
}

static void a_restarted_importer_regains_its_slots(void **state)
{
    (void)state;
    replica_cut_off();
    move(1, 0, SLOT_OF_1);
    replica_takes_over();
    test_net_crash(net, 0);
    test_net_partition(net, 0);
    test_net_run(net, 2000);
    test_net_restart(net, 0);
    AWAIT(10000, serves(0, 1) && serves(0, SLOT_OF_1) && status(3).state == SYNC_STATE_IN_SYNC);
    assert_int_equal(test_net_deleted(net), 0);
}

static void a_drained_shard_completes_its_import(void **state)
{
    (void)state;
    struct cluster_config config = *test_net_config(net, 0);
    config.allow_replica_migration = true;
    test_net_configure(net, 0, &config);
    move_until_grant(0, 2, 0, LAST_OF_0);
    test_net_keys(net, 0, 1, 0);
    move_until_grant(1, 0, SLOT_OF_1, SLOT_OF_1);
    event(2, IMPORT, MIGRATION_MESSAGE, "FAILOVER-GRANTED");
    test_net_run(net, 500);
    event(0, IMPORT, MIGRATION_MESSAGE, "FAILOVER-GRANTED");
    AWAIT(5000, serves(2, 0) && serves(0, SLOT_OF_1));
}

/* ---- commands ---- */

static void commands_cannot_reassign_a_listed_slot(void **state)
{
    (void)state;
    const char *why = "Slot 0 belongs to a shard with sync-replication yes";
    test_net_keys(net, 0, 1, 0);
    REFUSED(0, why, "flushslots");
    shard_crash();
    configure(SPARE, false);
    spare_joins();
    REFUSED(SPARE, why, "addslotsrange 0 %d", LAST_OF_0);
    REFUSED(SPARE, "reassigned in a shard with sync-replication yes", "setslot 0 node %s",
            ids[SPARE]);
    REFUSED(1, why, "setslot 0 node %s", ids[2]);
    REFUSED(4, why, "delslots 0");
    REFUSED(1, "last member", "forget %s", ids[0]);
    REFUSED(1, "Fail over first", "forget %s", ids[2]);
}

static void setslot_cannot_return_a_slot_to_a_replaced_primary(void **state)
{
    (void)state;
    test_net_crash(net, 0);
    AWAIT(5000, serves(3, 0) && test_net_owner(net, 1, 0) == 3);
    REFUSED(1, "belongs to a shard with sync-replication yes", "setslot 0 node %s", ids[0]);
    assert_int_equal(test_net_owner(net, 1, 0), 3);
}

static void a_claim_of_a_new_node_deletes_nothing(void **state)
{
    for (unsigned on = 0; on < 2; on++, end(state)) {
        start(state);
        shard_crash();
        configure(SPARE, on);
        OK(SPARE, "set-config-epoch 100");
        OK(SPARE, "addslotsrange 0 %d", LAST_OF_0);
        spare_joins();
        test_net_run(net, 3000);
        assert_false(serves(SPARE, 1));
        assert_int_equal(test_net_owner(net, 1, 1), 0);
        test_net_restart(net, 0);
        test_net_restart(net, 3);
        AWAIT(10000,
              (serves(0, 1) || serves(3, 1)) && !cluster_self_has_slots(test_net_node(net, SPARE)));
        assert_true(status(0).member || status(3).member);
        assert_int_equal(test_net_deleted(net), 0);
    }
}

static void a_new_node_serves_no_reads_while_it_joins(void **state)
{
    (void)state;
    configure(SPARE, true);
    OK(SPARE, "set-config-epoch 100");
    OK(SPARE, "addslots 1");
    test_net_run(net, 3000);
    for (unsigned i = 1; i <= 3; i++)
        OK(SPARE, "meet 10.0.0.%u 6379", i);
    for (unsigned ms = 0; ms < 3000; ms++, test_net_run(net, 1))
        assert_false(serves(SPARE, 1));
}

static void a_reset_primary_is_replaced(void **state)
{
    (void)state;
    test_net_keys(net, 0, 1, 0);
    OK(0, "reset soft");
    AWAIT(5000, serves(3, 1));
}

static bool is_no_lease_of_0(void *ctx, unsigned from, unsigned to, const struct bus_message *m)
{
    (void)ctx, (void)to;
    return from != 0 || m->header.type != BUS_MODULE ||
           (m->module.type != SYNC_LEASE && m->module.type != DETOUR_FORWARD);
}

static void a_moved_replica_keeps_its_data_until_its_primary_confirms(void **state)
{
    (void)state;
    test_net_watch(net, is_no_lease_of_0, NULL);
    OK(3, "replicate %s", ids[1]);
    test_net_wants_resync(net, 3, true);
    const struct sync_record *record = NULL;
    AWAIT(1000, (record = cluster_sync_record(test_net_node(net, 3), status(0).record->shard)) &&
                    record->member_count == 1);
    OK(3, "saveconfig");
    test_net_crash(net, 3);
    test_net_restart(net, 3);
    test_net_wants_resync(net, 3, true);
    for (unsigned ms = 0; ms < 1500; ms += 10, test_net_run(net, 10))
        assert_false(status(3).may_drop_data);
    test_net_watch(net, NULL, NULL);
    AWAIT(800, status(3).may_drop_data);
}

static void reset_needs_a_primary_with_a_term(void **state)
{
    (void)state;
    test_net_watch(net, is_no_lease_of_0, NULL);
    test_net_run(net, 1100);
    REFUSED(3, "last copy", "reset soft");
    test_net_watch(net, NULL, NULL);
    test_net_run(net, 5000);
    assert_int_equal(status(3).state, SYNC_STATE_IN_SYNC);
    OK(3, "reset soft");
}

/* Leaves slot 0 without an owner, and the mode on. */
static void slot_free(void)
{
    configure(0, false);
    test_net_run(net, 500);
    for (unsigned i = 0; i < SPARE; i++)
        OK(i, "delslots 0");
    configure(0, true);
    test_net_run(net, 2000);
}

static void an_added_slot_survives_a_crash(void **state)
{
    (void)state;
    slot_free();
    OK(0, "addslots 0");
    assert_true(serves(0, 0));
    test_net_crash(net, 0);
    AWAIT(4000, serves(3, 0));
}

static void two_shards_never_serve_an_added_slot(void **state)
{
    (void)state;
    slot_free();
    test_net_partition(net, 1 << 0 | 1 << 3);
    REFUSED(0, "witnesses have not stored", "addslots 0");
    OK(1, "addslots 0");
    test_net_keys(net, 1, 0, 1);
    test_net_command(net, 0, "bumpepoch");
    test_net_partition(net, 0);
    for (unsigned ms = 0; ms < 5000; ms++, test_net_run(net, 1))
        assert_false(serves(0, 0));
    assert_true(serves(1, 0) && serves(0, 1));
    assert_int_equal(test_net_owner(net, 0, 0), 1);
    assert_int_equal(test_net_deleted(net), 0);
}

static void deleted_keys_are_logged_in_either_mode(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 2; i++)
        configure(i, false);
    test_net_run(net, 500);
    OK(1, "setslot 1 node %s", ids[1]);
    test_net_command(net, 1, "bumpepoch");
    AWAIT(4000, test_net_deleted(net) == 1);
    contains(log_text, "Deleting 5 keys of 1 slots");
}

/* ---- accepting loss ---- */

static void a_new_node_replaces_a_lost_shard(void **state)
{
    (void)state;
    spare_joins();
    REFUSED(SPARE, "may still have a working node", "sync accept-loss %s", ids[0]);
    OK(SPARE, "reset hard");
    shard_crash();
    spare_joins();
    REFUSED(SPARE, "add the ID", "sync accept-loss");
    REFUSED(1, "Only a primary without slots", "sync accept-loss %s", ids[0]);
    OK(SPARE, "sync accept-loss %s", ids[3]);
    AWAIT(5000, serves(SPARE, 0) && serves(SPARE, LAST_OF_0) && test_net_owner(net, 1, 0) == SPARE);
    OK(1, "forget %s", ids[3]);
    /* A node that was only down does not take the slots back. */
    test_net_restart(net, 0);
    for (unsigned ms = 0; ms < 8000; ms += 10, test_net_run(net, 10))
        assert_false(serves(0, 0));
    assert_true(serves(SPARE, 0));
}

static void a_lost_majority_is_replaced(void **state)
{
    (void)state;
    OK(5, "reset hard");
    for (unsigned i = 1; i <= 4; i++)
        test_net_crash(net, i);
    test_net_run(net, 3000);
    contains(status(0).reason, "witnesses");
    REFUSED(0, "replace the lost shards", "sync accept-loss");
    OK(5, "meet 10.0.0.1 6379");
    OK(SPARE, "meet 10.0.0.1 6379");
    test_net_run(net, 5000);
    OK(5, "sync accept-loss %s", ids[1]);
    test_net_run(net, 2000);
    OK(SPARE, "sync accept-loss %s", ids[2]);
    AWAIT(8000, serves(5, SLOT_OF_1) && serves(SPARE, SLOTS - 1));
    OK(0, "sync accept-loss");
    AWAIT(8000, serves(0, 1) && status(0).reason[0] == '\0');
    assert_int_equal(test_net_deleted(net), 0);
}

static void a_handover_in_doubt_ends_only_with_accept_loss(void **state)
{
    (void)state;
    move_until_grant(0, 1, 0, 0);
    test_net_crash(net, 1);
    test_net_crash(net, 4);
    test_net_run(net, 4000);
    REFUSED(0, "ACCEPT-LOSS", "cancelslotmigrations force");
    assert_false(serves(0, 0));
    OK(0, "sync accept-loss");
    AWAIT(3000, serves(0, 0));
}

/* ---- files ---- */

static void an_older_aof_ends_the_membership(void **state)
{
    (void)state;
    test_net_files(net, 0, 200, false);
    test_net_run(net, 2000);
    shard_crash();
    test_net_files(net, 0, 100, false);
    test_net_restart(net, 0);
    for (unsigned ms = 0; ms < 8000; ms += 10, test_net_run(net, 10))
        assert_false(serves(0, 1));
    assert_int_not_equal(cluster_sync_revoked(test_net_node(net, 0)), 0);
    test_net_data_lost(net, 0);
    test_net_restart(net, 3);
    AWAIT(5000, serves(3, 1));
}

static void touched_files_yield_but_remain_valid(void **state)
{
    for (unsigned heir = 0; heir <= 3; heir += 3, end(state)) {
        start(state);
        test_net_files(net, 0, 200, false);
        test_net_run(net, 2000);
        shard_crash();
        test_net_files(net, 0, 200, true);
        test_net_restart(net, 0);
        test_net_run(net, 1000);
        assert_true(status(0).member);
        if (heir == 3)
            test_net_restart(net, 3);
        AWAIT(8000, serves(0, 1) || serves(3, 1));
        assert_true(serves(heir, 1));
    }
}

static void a_node_without_its_nodes_conf_serves_no_old_keys(void **state)
{
    (void)state;
    configure(SPARE, true);
    test_net_keys(net, SPARE, 1, 5);
    OK(SPARE, "addslots 1");
    test_net_run(net, 4000);
    assert_true(test_net_view(net, SPARE)->ok);
    assert_false(serves(SPARE, 1));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, start, end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(takeover_does_not_bring_back_a_moved_slot),
        TEST(a_restarted_importer_regains_its_slots),
        TEST(a_drained_shard_completes_its_import),
        TEST(commands_cannot_reassign_a_listed_slot),
        TEST(setslot_cannot_return_a_slot_to_a_replaced_primary),
        cmocka_unit_test_teardown(a_claim_of_a_new_node_deletes_nothing, end),
        TEST(a_new_node_serves_no_reads_while_it_joins),
        TEST(a_reset_primary_is_replaced),
        TEST(a_moved_replica_keeps_its_data_until_its_primary_confirms),
        TEST(reset_needs_a_primary_with_a_term),
        TEST(deleted_keys_are_logged_in_either_mode),
        TEST(a_new_node_replaces_a_lost_shard),
        TEST(a_lost_majority_is_replaced),
        TEST(a_handover_in_doubt_ends_only_with_accept_loss),
        TEST(an_older_aof_ends_the_membership),
        cmocka_unit_test_teardown(touched_files_yield_but_remain_valid, end),
        TEST(a_node_without_its_nodes_conf_serves_no_old_keys),
    };
    /* These begin with a slot that is deleted on each node. */
    const struct CMUnitTest without_records[] = {
        TEST(an_added_slot_survives_a_crash),
        TEST(two_shards_never_serve_an_added_slot),
    };
    int failed = TEST_NET_RUN_BOTH(tests);
    return failed + cmocka_run_group_tests(without_records, test_net_use_epochs_only, NULL);
}
