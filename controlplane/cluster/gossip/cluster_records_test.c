/* Node records, and the rules for FAIL and votes that rest on them. tests/sim checks the promises
 * for all cuts; these tests cover the cases that its model lacks. */
#include <stdlib.h>
#include "cluster_records.h"
#include "cluster_test_election.h"

static uint32_t cuts[TEST_NET_NODES_MAX]; /* bit j of [i]: the link between the two is cut */
static unsigned exchanged;                /* messages of the exchange */

static bool passes(void *ctx, unsigned from, unsigned to, const struct bus_message *m)
{
    exchanged +=
        m->header.type == BUS_MODULE && m->module.type >= RECORDS_SUMS && m->module.type <= RECORDS;
    return !(cuts[from] >> to & 1) && !(cuts[to] >> from & 1);
}

static void start(unsigned primaries, unsigned count)
{
    memset(cuts, 0, sizeof(cuts));
    begin(primaries, count);
    test_net_watch(net, passes, NULL);
}

static struct cluster *node(unsigned i)
{
    return test_net_node(net, i);
}

static struct cluster_node *entry(unsigned at, unsigned of)
{
    return cluster_node_find(node(at), cluster_self_id(node(of)));
}

static void inject(unsigned from, unsigned to, struct cluster_frame *frame)
{
    assert_true(test_net_inject(net, from, to, slice_from(frame->bytes, frame->len)));
    cluster_frame_put(frame);
}

static void a_damaged_record_is_refused(void **state)
{
    static const uint8_t id[] = "0123456789012345678901234567890123456789";
    uint8_t slots[BUS_SLOTS_SIZE] = {[0] = 0x0d, [BUS_SLOTS_SIZE - 1] = 0x80},
            decoded[sizeof(slots)];
    struct node_record record = {
        .id = id, .shard_id = id, .version = 7, .suspects = slice_from(id, BUS_NAME_SIZE)};
    struct text text = {0};
    node_record_encode(&text, &record, slots, NULL);
    struct slice input = slice_from(text.data, text.len);
    assert_true(node_record_decode(&input, &record));
    assert_int_equal(input.len, 0);
    node_record_slots(record.ranges, decoded);
    assert_memory_equal(decoded, slots, sizeof(slots));
    assert_true(node_record_suspects(&record, id));
    uint8_t *last_slot = (uint8_t *)record.ranges.data + record.ranges.len - 2;
    for (size_t len = 0; len < text.len; len++)
        assert_false(node_record_decode(&(struct slice){(uint8_t *)text.data, len}, &record));
    bus_store16(last_slot, BUS_SLOTS);
    assert_false(node_record_decode(&(struct slice){(uint8_t *)text.data, text.len}, &record));
    free(text.data);
}

static void a_cluster_at_rest_exchanges_nothing(void **state)
{
    start(3, 6);
    cuts[1] = 1u << 2 | 1u << 3;
    test_net_crash(net, 5);
    test_net_run(net, 5000);
    exchanged = 0;
    test_net_run(net, 10000);
    assert_int_equal(exchanged, 0);
}

/* Node 3 knows a node that the others do not. */
static void digests_that_never_agree_cause_little_traffic(void **state)
{
    start(3, 5);
    cluster_node_rename(node(3), entry(3, 4), "0000000000000000000000000000000000000000");
    cuts[3] = 1u << 4;
    test_net_run(net, 5000);
    exchanged = 0;
    test_net_run(net, 10000);
    /* Three pairs repeat an exchange of up to five messages, both ways, with growing pauses. */
    assert_in_range(exchanged, 1, 3 * 5 * 2 * 2);
}

static void news_travels_along_a_chain(void **state)
{
    start(3, 6);
    /* The only path from 3 to 2 is 3, 1, 4, 5, 2. */
    cuts[2] = ~(1u << 5);
    cuts[5] = 1u << 0 | 1u << 1 | 1u << 3;
    cuts[4] = 1u << 0 | 1u << 3;
    test_net_run(net, 100);
    assert_string_equal(test_net_command(net, 3, "failover"), "+OK\r\n");
    test_net_run(net, 800);
    assert_int_equal(test_net_owner(net, 2, 0), 3);
    assert_ptr_equal(entry(2, 0)->primary, entry(2, 3));
}

static void versions_rise_although_the_clock_has_gone_back(void **state)
{
    start(3, 6);
    node(3)->records.version += 1000000000;
    cluster_record_changed(node(3), true);
    test_net_run(net, 500);
    uint64_t before = entry(2, 3)->records.view.version;
    cuts[3] = 1u << 2;
    test_net_crash(net, 3);
    test_net_restart(net, 3);
    test_net_run(net, 800);
    assert_true(entry(2, 3)->records.view.version > before);
}

static void a_voter_with_a_spent_version_still_reports(void **state)
{
    start(3, 6);
    node(2)->records.version = RECORD_VERSION_SPENT - 1;
    cluster_record_changed(node(2), true);
    test_net_run(net, 500);
    test_net_crash(net, 0);
    assert_in_range(test_net_until(net, 1500, writes_again), 900, 1500);
}

/* The operator has given a dead primary's slot to a node with a smaller epoch, which restarts. */
static void a_dead_primary_does_not_regain_its_slots(void **state)
{
    start(3, 5); /* the replicas refuse SETSLOT, and keep the dead owner */
    test_net_command(net, 2, "bumpepoch");
    test_net_run(net, 1500);
    test_net_crash(net, 2);
    test_net_run(net, 2000);
    for (unsigned i = 0; i < 2; i++)
        test_net_command(net, i, "setslot 16383 node %s", cluster_self_id(node(0)));
    test_net_run(net, 2000);
    cuts[0] = 1u << 1;
    for (unsigned i = 0; i < 2; i++) {
        test_net_crash(net, i);
        test_net_restart(net, i);
    }
    test_net_run(net, 800);
    assert_non_null(entry(0, 1)->records.bytes);
    assert_int_equal(test_net_owner(net, 0, 16383), 0);
    assert_int_equal(test_net_owner(net, 1, 16383), 0);
}

/* The operator has given a dead primary's slot to the node with the greatest epoch. */
static void a_returning_primary_yields_to_a_live_claim(void **state)
{
    start(5, 5);
    test_net_command(net, 1, "bumpepoch");
    test_net_run(net, 2000);
    test_net_crash(net, 0);
    test_net_command(net, 1, "setslot 0 node %s", cluster_self_id(node(1)));
    test_net_run(net, 2000);
    cuts[0] = 1u << 1;
    test_net_restart(net, 0);
    test_net_run(net, 1500);
    assert_int_equal(test_net_owner(net, 0, 0), 1);
}

static void a_refuted_fail_message_is_ignored(void **state)
{
    start(3, 6);
    cuts[0] = 1u << 1;
    test_net_run(net, 2000);
    inject(3, 1, cluster_build_fail(node(3), entry(3, 0)));
    test_net_run(net, 5);
    assert_int_equal(test_net_flags(net, 1, 0) & BUS_NODE_FAIL, 0);
    assert_true(cluster_state_ok(node(1)));
}

/* Node 3 has no verdict of voter 2, as if that were a Redis node. */
static void a_fail_message_may_overtake_the_records(void **state)
{
    start(3, 6);
    test_net_run(net, 3000);
    cuts[0] = 1u << 1;
    test_net_run(net, 800);
    entry(3, 2)->records.view.flags = 0;
    inject(1, 3, cluster_build_fail(node(1), entry(1, 0)));
    test_net_run(net, 5);
    assert_int_equal(test_net_flags(net, 3, 0) & BUS_NODE_FAIL, 0);
    test_net_run(net, 400);
    assert_int_equal(test_net_flags(net, 3, 0) & BUS_NODE_FAIL, BUS_NODE_FAIL);
}

/* Node 1 gets no record of the successor, as if that were a Redis node. */
static void a_demoted_primary_names_the_new_owner(void **state)
{
    start(3, 6);
    cuts[3] = 1u << 1;
    for (unsigned i = 0; i < 6; i++)
        node(i)->records.compare_us = UINT64_MAX;
    assert_string_equal(test_net_command(net, 3, "failover"), "+OK\r\n");
    for (unsigned ms = 0; ms < 300; ms++) {
        test_net_run(net, 1);
        assert_true(cluster_state_ok(node(1)));
    }
    assert_int_equal(test_net_owner(net, 1, 0), 3);
}

/* The flags are planted, as a Redis majority's FAIL would set them. */
static void a_voter_that_reaches_the_primary_denies(void **state)
{
    start(3, 6);
    entry(1, 0)->flags |= BUS_NODE_FAIL;
    test_net_withhold_records(net, 1, true);
    entry(1, 2)->records.view.flags = 0;
    entry(1, 0)->fail_us = test_net_now_us(net);
    node(3)->current_epoch++;
    inject(3, 1, cluster_build_plain(node(3), BUS_AUTH_REQUEST, 0));
    test_net_run(net, 5);
    assert_string_equal(entry(1, 3)->election.denied_reason, "this node still reaches its master");
}

/* Nodes 1 and 2 are cut from each other, and each is in a minority once node 0 has crashed. */
static void voters_in_a_minority_vouch_for_each_other(void **state)
{
    start(3, 6);
    cuts[1] = 1u << 2;
    test_net_run(net, 2000);
    test_net_crash(net, 0);
    assert_in_range(test_net_until(net, 1400, writes_again), 900, 1400);
}

/* Node 1 reaches only nodes 0 and 2. A successor of node 0 could make a majority with 3 and 4. */
static void a_failed_implicit_voter_makes_no_majority(void **state)
{
    start(5, 5);
    node(1)->config.require_full_coverage = false;
    cuts[0] = 1u << 2 | 1u << 3 | 1u << 4;
    test_net_run(net, 4000);
    assert_int_equal(test_net_flags(net, 1, 0) & BUS_NODE_FAIL, BUS_NODE_FAIL);
    assert_true(cluster_state_ok(node(1)));
    cuts[1] = 1u << 3 | 1u << 4;
    test_net_run(net, 4000);
    assert_false(cluster_state_ok(node(1)));
}

/* Nodes 3 and 4 die while they suspect node 0. Node 1 still reaches a majority with 0 and 2. */
static void suspicions_of_dead_voters_fail_no_primary(void **state)
{
    for (unsigned cut_after_ms = 0; cut_after_ms <= 3000; cut_after_ms += 500, end(state)) {
        start(5, 5);
        node(1)->config.require_full_coverage = false;
        cuts[0] = 1u << 3 | 1u << 4;
        test_net_run(net, 3000);
        test_net_crash(net, 3);
        test_net_crash(net, 4);
        test_net_run(net, cut_after_ms);
        cuts[0] = 1u << 2;
        test_net_run(net, 6000);
        assert_int_equal(test_net_flags(net, 1, 0) & BUS_NODE_FAIL, 0);
        assert_true(cluster_state_ok(node(1)));
    }
}

/* Node 1 has voted for node 5, which has become silent and may have replaced node 2. */
static void an_open_vote_prevents_a_vouch(void **state)
{
    start(3, 6);
    cuts[1] = 1u << 2;
    test_net_crash(net, 5);
    test_net_run(net, 2000);
    for (uint32_t i = 0; i < node(1)->node_count; i++)
        if (node(1)->nodes[i]->primary == entry(1, 2))
            node(1)->nodes[i]->election.supported_epoch = ++node(1)->current_epoch;
    test_net_crash(net, 0);
    test_net_run(net, 20000);
    assert_int_equal(counts(3, true), 0);
    assert_in_range(counts(3, false), 1, 2);
    test_net_restart(net, 5);
    cuts[1] = 0;
    assert_in_range(test_net_until(net, 8000, writes_again), 0, 8000);
}

static void restart(unsigned i)
{
    test_net_crash(net, i);
    test_net_restart(net, i);
    test_net_run(net, 4000);
}

/* Node 1 has voted for node 5, but never for its own replica 4, which is down. */
static void a_restart_opens_no_vote(void **state)
{
    start(3, 6);
    test_net_crash(net, 4);
    assert_string_equal(test_net_command(net, 5, "failover"), "+OK\r\n");
    test_net_run(net, 1000);
    assert_true(cluster_is_primary(node(5)));
    restart(1);
    cuts[1] = 1u << 5;
    test_net_run(net, 2000);
    test_net_crash(net, 0);
    assert_in_range(test_net_until(net, 1400, writes_again), 900, 1400);
}

/* Node 5 gets the vote of node 1, and becomes silent. */
static void a_restart_closes_no_vote(void **state)
{
    start(3, 6);
    node(5)->current_epoch++;
    inject(5, 1, cluster_build_plain(node(5), BUS_AUTH_REQUEST, BUS_MFLAG_FORCEACK));
    test_net_run(net, 5);
    assert_int_equal(cluster_counts_get(node(1))->votes_given, 1);
    uint64_t epoch = node(5)->current_epoch;
    test_net_crash(net, 5);
    restart(1);
    assert_int_equal(entry(1, 3)->election.supported_epoch, 0);
    const struct cluster_node *candidate =
        cluster_replica_next(node(1), entry(1, 2), &(uint32_t){});
    assert_int_equal(candidate->election.supported_epoch, epoch);
}

/* Node 2 stalls when the election starts, and no voter can vouch for it. */
static void the_end_of_a_doubt_restarts_the_election(void **state)
{
    start(3, 6);
    test_net_crash(net, 5);
    test_net_run(net, 2000);
    for (uint32_t i = 0; i < node(1)->node_count; i++)
        if (node(1)->nodes[i]->primary == entry(1, 2))
            node(1)->nodes[i]->election.supported_epoch = ++node(1)->current_epoch;
    test_net_crash(net, 0);
    for (unsigned i = 0; i < 10; i++) {
        node(2)->minority_us = test_net_now_us(net);
        test_net_run(net, 500);
    }
    assert_int_equal(counts(3, true), 0);
    assert_int_not_equal(node(3)->election.stuck_until_us, 0);
    assert_in_range(test_net_until(net, 2000, writes_again), 0, 2000);
}

static void a_successor_deletes_the_keys_of_a_slot_that_its_primary_lost(void **state)
{
    for (unsigned dies = 0; dies < 2; dies++, end(state)) {
        start(3, 6);
        test_net_keys(net, 3, 0, 5);
        if (dies)
            test_net_crash(net, 0);
        test_net_command(net, 1, "setslot 0 importing %s", cluster_slot_owner(node(1), 0));
        test_net_command(net, 1, "setslot 0 node %s", cluster_self_id(node(1)));
        test_net_run(net, 3000);
        /* Keys that outlive a working primary's deletion are there on purpose. */
        if (!dies)
            test_net_crash(net, 0);
        test_net_run(net, 4000);
        assert_true(cluster_is_primary(node(3)));
        assert_int_equal(test_net_deleted(net), dies);
    }
}

/* The slot returns key by key while the replica has only its replication link to the primary. */
static void keys_of_a_later_import_survive_a_promotion(void **state)
{
    start(3, 6);
    test_net_keys(net, 3, 0, 5);
    cuts[0] = 1u << 3;
    test_net_command(net, 1, "setslot 0 importing %s", cluster_slot_owner(node(1), 0));
    test_net_command(net, 1, "setslot 0 node %s", cluster_self_id(node(1)));
    test_net_run(net, 300);
    test_net_keys(net, 3, 0, 0);
    test_net_run(net, 150);
    test_net_keys(net, 3, 0, 5);
    test_net_crash(net, 0);
    test_net_run(net, 4000);
    assert_true(cluster_is_primary(node(3)));
    assert_int_equal(test_net_deleted(net), 0);
}

static void slot_move(unsigned slot, unsigned from, unsigned to)
{
    test_net_command(net, to, "setslot %u importing %s", slot, cluster_self_id(node(from)));
    test_net_command(net, from, "setslot %u migrating %s", slot, cluster_self_id(node(to)));
    test_net_command(net, to, "setslot %u node %s", slot, cluster_self_id(node(to)));
    test_net_command(net, from, "setslot %u node %s", slot, cluster_self_id(node(to)));
    test_net_run(net, 500);
}

/* While a node is away, node 0 gives a slot to node 1, takes a greater epoch, and is replaced. Its
 * relayed record must not give that epoch to the slot. Node 6 is a replica of node 0. */
static void a_relayed_record_does_not_keep_a_slot_that_was_given_away(void **state)
{
    enum { SLOT = 5000, SEEDS = 3 };
    for (unsigned run = 0; run < 2 * SEEDS; run++) {
        unsigned away = 5 + run % 2;
        net = test_net_new(7, 1 + run / 2);
        test_net_join(net);
        test_net_spread(net, 3);
        test_net_partition(net, 1u << away);
        test_net_run(net, 2000);
        slot_move(SLOT, 0, 1);
        slot_move(SLOTS - 1, 2, 0);
        test_net_crash(net, 0);
        test_net_run(net, 2500);
        test_net_partition(net, 0);
        test_net_run(net, 5000);
        assert_int_equal(test_net_owner(net, away, SLOT), 1);
        assert_int_equal(test_net_owner(net, 1, SLOT), 1);
        test_net_free(net);
    }
}

/* Node 3 is rolled back to a release without records, and promoted. Node 4 is cut from it, keeps
 * its last record, and passes that to node 5, which is also cut from it. */
static void an_old_record_does_not_demote_a_downgraded_primary(void **state)
{
    start(3, 6);
    cuts[3] = 1u << 4 | 1u << 5;
    test_net_run(net, 2000);
    test_net_without_records(net, 3);
    assert_string_equal(test_net_command(net, 3, "failover"), "+OK\r\n");
    test_net_run(net, 4000);
    assert_int_equal(test_net_owner(net, 5, 0), 3);
    assert_non_null(entry(4, 3)->records.view.primary_id);
    test_net_crash(net, 5);
    test_net_restart(net, 5);
    for (unsigned ms = 0; ms < 5000; ms += 10) {
        test_net_run(net, 10);
        assert_int_equal(test_net_owner(net, 5, 0), 3);
    }
    assert_non_null(entry(5, 3)->records.view.primary_id);
}

static bool node_4_knows_the_candidate(struct test_net *unused)
{
    return node_record_says(entry(4, 3), NODE_RECORD_CANDIDATE);
}

/* Node 4 is cut off during the election of node 3. Node 5 then restarts, and reaches only node 4.
 */
static void the_record_of_a_candidate_does_not_demote_the_winner(void **state)
{
    start(3, 6);
    test_net_disk(net, 3, 200, true);
    assert_string_equal(test_net_command(net, 3, "failover"), "+OK\r\n");
    test_net_until(net, 2000, node_4_knows_the_candidate);
    cuts[4] = ~0u;
    test_net_run(net, 2000);
    assert_int_equal(test_net_owner(net, 5, 0), 3);
    assert_true(node_4_knows_the_candidate(net));
    test_net_crash(net, 5);
    cuts[4] = ~(1u << 5);
    cuts[5] = ~(1u << 4);
    test_net_restart(net, 5);
    for (unsigned ms = 0; ms < 5000; ms += 10) {
        test_net_run(net, 10);
        assert_int_equal(test_net_owner(net, 5, 0), 3);
    }
    assert_true(node_record_says(entry(5, 3), NODE_RECORD_CANDIDATE));
}

/* The voter's saved vote is repeated when its link returns, but a new epoch needs another save. */
static void an_only_replica_keeps_its_votes_while_a_link_flaps(void **state)
{
    enum { DISK_MS = 600, UP_MS = 300, DOWN_MS = 600, STEP_MS = 10, LIMIT_MS = 5000 };
    start(3, 6);
    test_net_disk(net, 2, DISK_MS, true);
    test_net_crash(net, 0);
    for (unsigned ms = 0; ms < LIMIT_MS; ms += STEP_MS) {
        cuts[3] = ms % (UP_MS + DOWN_MS) >= UP_MS ? 1u << 2 : 0;
        test_net_run(net, STEP_MS);
    }
    assert_true(cluster_is_primary(node(3)));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_damaged_record_is_refused),
        cmocka_unit_test_teardown(a_cluster_at_rest_exchanges_nothing, end),
        cmocka_unit_test_teardown(digests_that_never_agree_cause_little_traffic, end),
        cmocka_unit_test_teardown(news_travels_along_a_chain, end),
        cmocka_unit_test_teardown(versions_rise_although_the_clock_has_gone_back, end),
        cmocka_unit_test_teardown(a_dead_primary_does_not_regain_its_slots, end),
        cmocka_unit_test_teardown(keys_of_a_later_import_survive_a_promotion, end),
        cmocka_unit_test(a_relayed_record_does_not_keep_a_slot_that_was_given_away),
        cmocka_unit_test_teardown(an_old_record_does_not_demote_a_downgraded_primary, end),
        cmocka_unit_test_teardown(the_record_of_a_candidate_does_not_demote_the_winner, end),
        cmocka_unit_test_teardown(an_only_replica_keeps_its_votes_while_a_link_flaps, end),
        cmocka_unit_test_teardown(a_refuted_fail_message_is_ignored, end),
        cmocka_unit_test_teardown(a_fail_message_may_overtake_the_records, end),
        cmocka_unit_test_teardown(a_demoted_primary_names_the_new_owner, end),
        cmocka_unit_test_teardown(a_voter_that_reaches_the_primary_denies, end),
        cmocka_unit_test_teardown(voters_in_a_minority_vouch_for_each_other, end),
        cmocka_unit_test_teardown(a_failed_implicit_voter_makes_no_majority, end),
        cmocka_unit_test_teardown(suspicions_of_dead_voters_fail_no_primary, end),
        cmocka_unit_test_teardown(an_open_vote_prevents_a_vouch, end),
        cmocka_unit_test_teardown(a_restart_opens_no_vote, end),
        cmocka_unit_test_teardown(a_restart_closes_no_vote, end),
        cmocka_unit_test_teardown(the_end_of_a_doubt_restarts_the_election, end),
    };
    /* These need shards that only the config epochs govern. */
    const struct CMUnitTest without_records[] = {
        cmocka_unit_test_teardown(a_voter_with_a_spent_version_still_reports, end),
        cmocka_unit_test_teardown(a_returning_primary_yields_to_a_live_claim, end),
        cmocka_unit_test_teardown(a_successor_deletes_the_keys_of_a_slot_that_its_primary_lost,
                                  end),
    };
    int failed = TEST_NET_RUN_BOTH(tests);
    return failed + cmocka_run_group_tests(without_records, test_net_use_epochs_only, NULL);
}
