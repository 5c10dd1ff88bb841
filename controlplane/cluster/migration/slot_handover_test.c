/* Failovers of a target's shard while several slots move, or while one slot moves repeatedly. The
 * test plays the targets' data paths. The sources have no job, and give up a slot when they
 * receive the claim. */
#include "cluster_eligibility.h"
#include "cluster_state.h"
#include "cluster_test_election.h"

#define OK "+OK\r\n"
#define SLOT_OF_1 6000
#define SLOT_OF_2 12000
#define ALL UINT32_MAX

static uint32_t cuts[TEST_NET_NODES_MAX]; /* for each node, a bit for each peer that it has lost */
static bool
    cuts_claimant; /* no heartbeat may show node 0's new epoch before the test cuts it off */
static uint64_t last_import;
static unsigned awaited_node, awaited_slot;

static const char *id_of(unsigned i)
{
    return cluster_self_id(test_net_node(net, i));
}

static uint64_t epoch_of(unsigned i)
{
    return test_net_node(net, i)->self->config_epoch;
}

static bool is_not_cut(void *ctx, unsigned from, unsigned to, const struct bus_message *m)
{
    (void)ctx;
    if (cuts_claimant && from == 0 &&
        m->header.current_epoch > test_net_node(net, to)->current_epoch)
        return false;
    return !(cuts[from] >> to & 1) && !(cuts[to] >> from & 1);
}

static void start(unsigned primaries, unsigned count, bool replica_migration)
{
    begin(primaries, count);
    memset(cuts, 0, sizeof(cuts));
    test_net_watch(net, is_not_cut, NULL);
    test_net_watch_actions(net, NULL, NULL);
    for (unsigned i = 0; i < count; i++) {
        struct cluster_config config = *test_net_config(net, i);
        config.allow_replica_migration = replica_migration;
        config.migration_barrier = count;
        test_net_configure(net, i, &config);
    }
}

static bool slot_is_taken(struct test_net *n)
{
    return test_net_owner(n, awaited_node, awaited_slot) == (int)awaited_node;
}

/* Runs until the node binds the slot to itself. It has not saved or announced that yet. */
static void slot_await(unsigned node, unsigned slot)
{
    awaited_node = node;
    awaited_slot = slot;
    assert_true(test_net_until(net, 10000, slot_is_taken) != UINT64_MAX);
}

static void message(unsigned target, uint64_t job, const char *text)
{
    const struct migration_event e = {
        .kind = MIGRATION_MESSAGE, .id = job, .text = text, .offset = test_net_offset(net, target)};
    test_net_migration(net, target, &e);
}

/* Returns a job that waits for FAILOVER-GRANTED. */
static uint64_t import_prepare(unsigned slot, unsigned source, unsigned target)
{
    uint8_t slots[BUS_SLOTS_SIZE] = {0};
    char name[BUS_NAME_SIZE + 1];
    snprintf(name, sizeof(name), "%040x", (unsigned)++last_import);
    bus_slot_set(slots, slot, true);
    const struct migration_event e = {.kind = MIGRATION_ESTABLISH,
                                      .id = MIGRATION_ID_IMPORT | last_import,
                                      .source = id_of(source),
                                      .name = name,
                                      .slots = slots,
                                      .fenced = true};
    test_net_migration(net, target, &e);
    message(target, e.id, "SNAPSHOT-EOF");
    test_net_run(net, 300);
    message(target, e.id, "PAUSED");
    test_net_run(net, 300);
    return e.id;
}

static void import_finish(unsigned target, uint64_t job)
{
    const struct migration_event ended = {.kind = MIGRATION_ENDED, .id = job};
    message(target, job, "FAILOVER-GRANTED");
    test_net_run(net, 200);
    test_net_migration(net, target, &ended);
}

static void slot_move(unsigned slot, unsigned source, unsigned target)
{
    import_finish(target, import_prepare(slot, source, target));
    test_net_run(net, 3000);
    assert_null(test_net_node(net, target)->handovers.list);
    assert_int_equal(test_net_owner(net, source, slot), target);
}

/* Node 0 is cut off before any node has heard of its claim. */
static void claim_and_cut_off(unsigned slot, unsigned source)
{
    uint64_t id = import_prepare(slot, source, 0);
    cuts_claimant = true;
    message(0, id, "FAILOVER-GRANTED");
    slot_await(0, slot);
    cuts_claimant = false;
    cuts[0] = ALL;
}

/* Node 0 reaches one peer first. */
static void cut_heals_towards(unsigned peer)
{
    cuts[0] = ~(1u << peer);
    test_net_run(net, 3000);
}

/* Heals all cuts. Node 0 must end as a replica of its successor. */
static void ends_with_successor(unsigned successor)
{
    memset(cuts, 0, sizeof(cuts));
    test_net_run(net, 5000);
    assert_true(cluster_is_primary(test_net_node(net, successor)));
    assert_false(cluster_is_primary(test_net_node(net, 0)));
    assert_string_equal(test_net_node(net, 0)->self->primary->id, id_of(successor));
    assert_true(test_net_agrees(net));
    assert_int_equal(test_net_owner(net, 0, 0), successor);
    assert_null(test_net_node(net, 0)->handovers.list);
}

/* ---- a failover must not be undone ---- */

/* Node 3 acknowledges the commit and then stands for election. The acknowledgement of node 6
 * arrives while node 3 saves its victory. */
static void failover_during_commit(const char *command)
{
    start(3, 7, false);
    uint64_t job = import_prepare(SLOT_OF_1, 1, 0);
    test_net_pause(net, 6, 170);
    message(0, job, "FAILOVER-GRANTED");
    test_net_run(net, 20);
    test_net_disk(net, 3, 100, true);
    assert_string_equal(test_net_command(net, 3, "%s", command), OK);
    ends_with_successor(3);
    assert_int_equal(test_net_owner(net, 0, SLOT_OF_1), 3);
}

static void a_claim_does_not_undo_a_manual_failover(void **state)
{
    (void)state;
    failover_during_commit("failover");
}

static void a_claim_does_not_undo_a_forced_failover(void **state)
{
    (void)state;
    failover_during_commit("failover force");
}

/* The old primary returns before its successor has claimed the slots. */
static void two_claims_do_not_outbid_the_successor(void **state)
{
    (void)state;
    start(3, 4, false);
    uint64_t first = import_prepare(SLOT_OF_1, 1, 0), second = import_prepare(SLOT_OF_2, 2, 0);
    test_net_pause(net, 3, 10);
    message(0, first, "FAILOVER-GRANTED");
    message(0, second, "FAILOVER-GRANTED");
    slot_await(0, SLOT_OF_2);
    cuts[0] = ALL;
    slot_await(3, 0);
    test_net_disk(net, 1, 1000, true);
    test_net_disk(net, 2, 1000, true);
    ends_with_successor(3);
    assert_int_equal(test_net_owner(net, 0, SLOT_OF_1), 3);
    assert_int_equal(test_net_owner(net, 0, SLOT_OF_2), 3);
}

/* Both have the same epoch, and a commit. */
static void a_restarted_successor_wins_the_tie(void **state)
{
    (void)state;
    start(3, 4, false);
    claim_and_cut_off(SLOT_OF_1, 1);
    slot_await(3, 0);
    test_net_disk(net, 1, 1000, true);
    test_net_disk(net, 2, 1000, true);
    test_net_run(net, 50);
    test_net_crash(net, 3);
    test_net_restart(net, 3);
    assert_int_equal(epoch_of(3), epoch_of(0));
    ends_with_successor(3);
    assert_int_equal(test_net_owner(net, 0, SLOT_OF_1), 3);
}

/* Two concurrent imports take the same epoch. Node 0 completes its handover, and is cut off before
 * it has heard of the other one. */
static void a_former_target_does_not_resolve_a_collision(void **state)
{
    (void)state;
    start(3, 4, false);
    /* In a collision, the node with the smaller ID takes a new epoch. */
    unsigned other = smaller(0, 1) == 0 ? 1 : 2, source = 3 - other;
    unsigned slot = source == 1 ? SLOT_OF_1 : SLOT_OF_2;
    assert_int_equal(smaller(0, other), 0);
    uint64_t ours = import_prepare(slot, source, 0);
    uint64_t theirs = import_prepare(slot + 1, source, other);
    cuts[other] = ALL;
    message(other, theirs, "FAILOVER-GRANTED");
    import_finish(0, ours);
    assert_null(test_net_node(net, 0)->handovers.list);
    cuts[0] = ALL;
    cuts[other] = 0;
    slot_await(3, 0);
    test_net_run(net, 3000);
    assert_int_equal(epoch_of(other), epoch_of(0));
    uint64_t elected_epoch = epoch_of(3);
    cut_heals_towards(other);
    ends_with_successor(3);
    assert_int_equal(epoch_of(3), elected_epoch);
}

/* ---- a replaced primary must step down ---- */

/* Node 0 has no records, and the restart ends its successor's search for such nodes. The last
 * claim that node 0 hears comes from another shard. */
static void return_after_a_move(bool replica_migration)
{
    start(3, 4, replica_migration);
    cuts[0] = ALL;
    slot_await(3, 0);
    test_net_run(net, 1000);
    slot_move(10, 3, 2);
    test_net_crash(net, 3);
    test_net_restart(net, 3);
    test_net_run(net, 3000);
    cut_heals_towards(3);
    ends_with_successor(3);
}

static void a_primary_follows_its_successor_after_a_move(void **state)
{
    (void)state;
    return_after_a_move(false);
}

static void it_does_not_migrate_to_the_shard_with_its_last_slot(void **state)
{
    (void)state;
    return_after_a_move(true);
}

/* Node 6 has never acknowledged the commit to node 0, and the slot is back at its source. */
static void a_replaced_target_follows_a_later_successor(void **state)
{
    (void)state;
    start(3, 7, false);
    test_net_crash(net, 6);
    test_net_run(net, 3000);
    claim_and_cut_off(SLOT_OF_1, 1);
    slot_await(3, SLOT_OF_1);
    test_net_restart(net, 6);
    test_net_run(net, 5000);
    assert_string_equal(test_net_command(net, 6, "failover"), OK);
    slot_await(6, 0);
    test_net_run(net, 1000);
    slot_move(SLOT_OF_1, 6, 1);
    ends_with_successor(6);
    assert_int_equal(test_net_owner(net, 0, SLOT_OF_1), 1);
}

/* ---- a handover must end ---- */

/* Node 6 is down when node 0 is flagged FAIL. It answers only once node 0 is declared absent. */
static void a_source_that_missed_a_failure_answers(void **state)
{
    (void)state;
    start(3, 7, false);
    test_net_crash(net, 6);
    test_net_crash(net, 0);
    slot_await(3, 0);
    test_net_run(net, 3000);
    test_net_restart(net, 6);
    test_net_run(net, 5000);
    assert_string_equal(test_net_command(net, 6, "failover"), OK);
    slot_await(6, 0);
    test_net_run(net, 1000);
    slot_move(10, 6, 1);
}

/* The slot moves from node 1 over node 2 to node 0, whose replica does not hear node 2. */
static void a_successor_claims_a_slot_whose_last_move_it_missed(void **state)
{
    (void)state;
    start(5, 6, false);
    cuts[5] = 1u << 2;
    test_net_withhold_records(net, 5, true);
    slot_move(SLOT_OF_1, 1, 2);
    assert_int_equal(test_net_owner(net, 5, SLOT_OF_1), 1);
    claim_and_cut_off(SLOT_OF_1, 2);
    slot_await(5, 0);
    test_net_run(net, 1000);
    cuts[5] = 0;
    test_net_run(net, 3000);
    ends_with_successor(5);
    assert_int_equal(test_net_owner(net, 0, SLOT_OF_1), 5);
}

/* The slot returns while node 3 has only its replication link to the primary. An import waits for
 * such a replica for only a node timeout. */
static void deletions_expire_within_a_short_node_timeout(void **state)
{
    start(3, 6, false);
    for (unsigned i = 0; i < 6; i++) {
        struct cluster_config config = *test_net_config(net, i);
        config.node_timeout_ms = 200;
        test_net_configure(net, i, &config);
    }
    test_net_run(net, 1000);
    test_net_keys(net, 3, 0, 5);
    cuts[0] = 1u << 3;
    test_net_command(net, 1, "setslot 0 importing %s", id_of(0));
    test_net_command(net, 1, "setslot 0 node %s", id_of(1));
    test_net_run(net, 50);
    assert_int_equal(test_net_node(net, 3)->lost_count, 1);
    test_net_keys(net, 3, 0, 0);
    test_net_run(net, 150);
    test_net_keys(net, 3, 0, 5);
    test_net_crash(net, 0);
    test_net_run(net, 4000);
    assert_true(cluster_is_primary(test_net_node(net, 3)));
    assert_int_equal(test_net_deleted(net), 0);
}

/* ---- a barred replica must report its ban ---- */

static struct readiness readiness_of(unsigned i)
{
    return cluster_readiness(test_net_node(net, i));
}

/* Node 3 misses an import, and then node 0 and its other replica fail. */
static void replica_bar(void)
{
    start(3, 7, false);
    cuts[0] = 1u << 3;
    test_net_run(net, 2000);
    slot_move(SLOT_OF_1, 1, 0);
    test_net_crash(net, 6);
    test_net_crash(net, 0);
    test_net_run(net, 10000);
    assert_false(cluster_is_primary(test_net_node(net, 3)));
    assert_non_null(readiness_of(3).lead_obstacle);
    assert_string_equal(readiness_of(3).lead_obstacle,
                        "this replica has missed a slot migration of its shard");
    assert_string_equal(readiness_of(3).lead_override, "CLUSTER FAILOVER TAKEOVER");
}

static void a_replica_reports_its_ban_until_its_primary_returns(void **state)
{
    (void)state;
    replica_bar();
    cuts[0] = 0;
    test_net_restart(net, 0);
    test_net_run(net, 8000);
    assert_false(cluster_is_primary(test_net_node(net, 3)));
    assert_null(readiness_of(3).lead_obstacle);
    /* The next failure does not revive the report. */
    test_net_disk(net, 1, 3000, true);
    test_net_crash(net, 0);
    for (unsigned ms = 0; ms < 2000; ms += 10) {
        test_net_run(net, 10);
        assert_null(readiness_of(3).lead_obstacle);
    }
    test_net_disk(net, 1, 1, true);
    slot_await(3, 0);
}

static void a_takeover_ends_the_report_of_a_ban(void **state)
{
    (void)state;
    replica_bar();
    assert_string_equal(test_net_command(net, 3, "failover takeover"), OK);
    test_net_run(net, 100);
    assert_null(readiness_of(3).lead_obstacle);
    assert_null(readiness_of(3).lead_override);
}

/* Node 1 has a mark that it could not lift. The other voters suffice, but their disks are slow. */
static void a_bar_by_a_minority_is_no_obstacle(void **state)
{
    (void)state;
    start(5, 6, false);
    cluster_node_find(test_net_node(net, 1), id_of(5))->handover.absent.marked = true;
    test_net_disk(net, 2, 1000, true);
    test_net_crash(net, 0);
    for (unsigned ms = 0; ms < 3000; ms += 10) {
        test_net_run(net, 10);
        assert_null(readiness_of(5).lead_obstacle);
    }
    assert_int_not_equal(cluster_node_find(test_net_node(net, 5), id_of(1))->election.refused_us,
                         0);
    assert_true(cluster_is_primary(test_net_node(net, 5)));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(a_claim_does_not_undo_a_manual_failover, end),
        cmocka_unit_test_teardown(a_claim_does_not_undo_a_forced_failover, end),
        cmocka_unit_test_teardown(two_claims_do_not_outbid_the_successor, end),
        cmocka_unit_test_teardown(a_restarted_successor_wins_the_tie, end),
        cmocka_unit_test_teardown(a_former_target_does_not_resolve_a_collision, end),
        cmocka_unit_test_teardown(a_primary_follows_its_successor_after_a_move, end),
        cmocka_unit_test_teardown(it_does_not_migrate_to_the_shard_with_its_last_slot, end),
        cmocka_unit_test_teardown(a_replaced_target_follows_a_later_successor, end),
        cmocka_unit_test_teardown(a_source_that_missed_a_failure_answers, end),
        cmocka_unit_test_teardown(a_successor_claims_a_slot_whose_last_move_it_missed, end),
        cmocka_unit_test_teardown(deletions_expire_within_a_short_node_timeout, end),
        cmocka_unit_test_teardown(a_replica_reports_its_ban_until_its_primary_returns, end),
        cmocka_unit_test_teardown(a_takeover_ends_the_report_of_a_ban, end),
        cmocka_unit_test_teardown(a_bar_by_a_minority_is_no_obstacle, end),
    };
    return cmocka_run_group_tests(tests, test_net_use_epochs_only, NULL);
}
