/* In a cluster where most pairs do not watch each other, failures are still detected after one node
 * timeout, and news and addresses still spread quickly. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>
#include <stdio.h>
#include <string.h>
#include "cluster_gossip.h"
#include "cluster_records.h"
#include "cluster_test_net.h"

#define NODES 24
#define PRIMARIES 12
#define TIMEOUT_MS 15000
#define EARLIEST_MS (TIMEOUT_MS - TIMEOUT_MS / 8)
#define LATEST_MS (TIMEOUT_MS + 150)
#define HEARTBEAT_MS 500
#define SEEDS 4

static struct test_net *net;
static uint32_t side; /* a bit for each node that the test has chosen */
static unsigned counted;

static struct cluster *node(unsigned i)
{
    return test_net_node(net, i);
}

static struct cluster_node *entry(unsigned at, unsigned of)
{
    return cluster_node_find(node(at), cluster_self_id(node(of)));
}

static int end(void **state)
{
    if (net)
        test_net_free(net);
    net = NULL;
    return 0;
}

static void configure(uint64_t seed, unsigned count)
{
    end(NULL);
    net = test_net_new(count, seed);
    for (unsigned i = 0; i < count; i++) {
        struct cluster_config config = *test_net_config(net, i);
        config.node_timeout_ms = TIMEOUT_MS;
        test_net_configure(net, i, &config);
    }
}

/* Ends at another phase of the heartbeats for each seed. */
static void form(uint64_t seed, unsigned primaries)
{
    test_net_join(net);
    test_net_spread(net, primaries);
    test_net_run(net, 8000 + seed * 1733);
}

static void begin(uint64_t seed)
{
    configure(seed, NODES);
    form(seed, PRIMARIES);
}

static bool count_ping(void *ctx, unsigned from, unsigned to, const struct bus_message *m)
{
    counted += m->header.type == BUS_PING;
    assert_true(m->header.type == BUS_PING || m->header.type == BUS_PONG);
    assert_int_equal(m->gossip_count, 0);
    return true;
}

static void an_idle_cluster_sends_only_heartbeats(void **state)
{
    enum { WATCHING_PAIRS = NODES, PAIRS = NODES * (NODES - 1) / 2, SECONDS = 30 };
    begin(1);
    counted = 0;
    test_net_watch(net, count_ping, NULL);
    test_net_run(net, SECONDS * 1000);
    unsigned expected = WATCHING_PAIRS * SECONDS * 2 + (PAIRS - WATCHING_PAIRS) * SECONDS * 2 / 15;
    assert_in_range(counted, expected * 9 / 10, expected * 11 / 10);
    uint64_t now_us = test_net_now_us(net);
    for (unsigned i = 1; i < NODES; i++) {
        assert_true(now_us - entry(0, i)->offset_us <= TIMEOUT_MS / 2 * MS);
        assert_true(now_us - entry(0, i)->pong_received_us <= TIMEOUT_MS * MS);
    }
}

static bool side_is_replaced(struct test_net *n)
{
    for (unsigned i = 0; i < PRIMARIES; i++)
        if (side >> i & 1 && !cluster_is_primary(node(PRIMARIES + i)))
            return false;
    return true;
}

/* The first primary, and as many of its successors on the ring. */
static uint32_t ring_arc(unsigned successors)
{
    uint32_t arc = 1;
    for (unsigned at = 0; successors > 0; successors--) {
        unsigned next = 0;
        while (arc >> next & 1 || !entry(at, next)->watch.is_neighbour)
            next++;
        arc |= 1u << next;
        at = next;
    }
    return arc;
}

/* In the rack, one primary dies together with both of its neighbours. */
static void a_lost_machine_or_rack_is_replaced_after_one_timeout(void **state)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        begin(seed);
        side = ring_arc(seed % 2 ? 0 : 3);
        test_net_partition(net, side); /* a crash would close the links, and so need no alert */
        assert_in_range(test_net_until(net, 2 * TIMEOUT_MS, side_is_replaced), EARLIEST_MS,
                        LATEST_MS);
    }
}

static bool side_has_stopped(struct test_net *n)
{
    for (unsigned i = 0; i < PRIMARIES; i++)
        if (side >> i & 1 && cluster_state_ok(node(i)))
            return false;
    return true;
}

static void a_minority_stops_before_it_can_be_replaced(void **state)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        begin(seed);
        side = ring_arc(4);
        /* With its replica too, the primary in the middle misses no node that it watches. */
        bool keeps_replicas = seed % 2;
        test_net_partition(net, side | (keeps_replicas ? side << PRIMARIES : 0));
        assert_in_range(test_net_until(net, 2 * TIMEOUT_MS, side_has_stopped), EARLIEST_MS,
                        LATEST_MS + (keeps_replicas ? TIMEOUT_MS / 8 : 0));
    }
}

static bool first_has_failed(struct test_net *n)
{
    return test_net_flags(net, 1, 0) & BUS_NODE_FAIL;
}

static void a_pause_below_the_margin_causes_no_failover(void **state)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        begin(seed);
        test_net_pause(net, 0, TIMEOUT_MS - TIMEOUT_MS / 16);
        assert_int_equal(test_net_until(net, 2 * TIMEOUT_MS, first_has_failed), UINT64_MAX);
    }
}

static bool count_from_second(void *ctx, unsigned from, unsigned to, const struct bus_message *m)
{
    counted += from == 1;
    return true;
}

static void inject(unsigned from, unsigned to, struct cluster_frame *frame)
{
    assert_true(test_net_inject(net, from, to, slice_from(frame->bytes, frame->len)));
    cluster_frame_put(frame);
}

static bool observers_have_old_news(struct test_net *n)
{
    for (unsigned i = 1; i < node(0)->node_count; i++)
        if (node_is_watched(node(0), entry(0, i)) &&
            test_net_now_us(net) - entry(i, 0)->data_received_us < 200 * MS)
            return false;
    return true;
}

/* Of four primaries, the one that is no neighbour is needed for the majority. */
static void a_voter_that_has_heard_the_last_message_heeds_the_alert(void **state)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        configure(seed, 5);
        form(seed, 4);
        unsigned voter = 1;
        while (entry(0, voter)->watch.is_neighbour)
            voter++;
        assert_in_range(test_net_until(net, 4 * TIMEOUT_MS, observers_have_old_news), 0,
                        4 * TIMEOUT_MS);
        /* The voter's next TICK sends a PING. */
        cluster_node_wake(node(voter), NULL);
        entry(voter, 0)->pong_received_us = entry(voter, 0)->watch.ping_received_us = 1;
        test_net_run(net, 105);
        test_net_partition(net, 1);
        assert_in_range(test_net_until(net, 2 * TIMEOUT_MS, first_has_failed), EARLIEST_MS,
                        LATEST_MS);
    }
}

static bool spares_first_shard(void *ctx, unsigned from, unsigned to, const struct bus_message *m)
{
    return from % PRIMARIES != 0 || to % PRIMARIES != 0;
}

static bool first_is_replaced(struct test_net *n)
{
    return cluster_is_primary(node(PRIMARIES));
}

/* The first primary keeps its neighbours. The other side loses replicas, and probes immediately. */
static void a_minority_stops_in_time_after_an_earlier_cut_from_its_replica(void **state)
{
    for (uint64_t seed = 1; seed <= 2; seed++) {
        begin(seed);
        test_net_watch(net, spares_first_shard, NULL);
        test_net_run(net, seed % 2 ? 2 * TIMEOUT_MS : TIMEOUT_MS / 3);
        side = 1;
        for (unsigned i = 1; i < PRIMARIES; i++) {
            if (entry(0, i)->watch.is_neighbour)
                side |= 1u << i | 1u << (PRIMARIES + i);
            else
                test_net_crash(net, PRIMARIES + i);
        }
        test_net_partition(net, side);
        assert_in_range(test_net_until(net, 2 * TIMEOUT_MS, first_is_replaced), 0, LATEST_MS);
        test_net_run(net, HEARTBEAT_MS);
        assert_false(cluster_state_ok(node(0)));
    }
}

static bool first_of_three_is_replaced(struct test_net *n)
{
    return cluster_is_primary(node(3));
}

/* Of three voters, the promoted replica is needed for the majority. */
static void a_replica_that_is_promoted_during_a_failure_does_not_delay_it(void **state)
{
    enum { PROMOTION_MS = TIMEOUT_MS / 2 };
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        configure(seed, 6);
        form(seed, 3);
        test_net_partition(net, 1);
        test_net_run(net, PROMOTION_MS);
        assert_string_equal(test_net_command(net, 4, "failover"), "+OK\r\n");
        uint64_t rest_ms = test_net_until(net, 2 * TIMEOUT_MS, first_of_three_is_replaced);
        assert_true(cluster_is_primary(node(4)));
        assert_in_range(rest_ms, EARLIEST_MS - PROMOTION_MS, LATEST_MS - PROMOTION_MS);
    }
}

/* After its upgrade, the voter sends no gossip section that could withdraw the report. */
static void an_upgraded_voter_leaves_no_report_behind(void **state)
{
    configure(1, 6);
    form(1, 3);
    records_on_header(node(0), entry(0, 1), &(struct bus_header){.record_version = 0});
    assert_true(cluster_report_add(node(0), entry(0, 5), entry(0, 1)));
    test_net_run(net, TIMEOUT_MS / 2);
    assert_true(node_has_records(entry(0, 1)));
    assert_int_equal(entry(0, 5)->report_count, 0);
}

static bool first_has_recovered(struct test_net *n)
{
    for (unsigned i = 1; i < node(0)->node_count; i++)
        if (node_has_records(entry(0, i)) && test_net_flags(net, i, 0) & BUS_NODE_FAIL)
            return false;
    return true;
}

/* No records refute the failure, so only a PONG after two node timeouts ends it. */
static void failure_ends_on_time_if_most_voters_have_no_records(void **state)
{
    enum { COUNT = 11, WITH_RECORDS = 5 };
    configure(1, COUNT);
    for (unsigned i = WITH_RECORDS; i < COUNT; i++)
        test_net_without_records(net, i);
    form(1, COUNT);
    test_net_pause(net, 0, 7 * TIMEOUT_MS / 4);
    assert_in_range(test_net_until(net, 2 * TIMEOUT_MS, first_has_failed), 0, 2 * TIMEOUT_MS);
    assert_in_range(test_net_until(net, 4 * TIMEOUT_MS, first_has_recovered), 0,
                    2 * TIMEOUT_MS + 3 * HEARTBEAT_MS);
}

enum { ABSENT = 5, NEWCOMER = 6 };

static bool newcomer_knows_absent(struct test_net *n)
{
    return entry(NEWCOMER, ABSENT) != NULL;
}

static void a_node_that_joins_during_a_failure_learns_of_the_recovery(void **state)
{
    configure(1, NEWCOMER + 1);
    form(1, 3);
    assert_string_equal(test_net_command(net, NEWCOMER, "reset hard"), "+OK\r\n");
    /* The first absence brings the epoch in the record up to date. The second changes no record. */
    test_net_partition(net, 1 << ABSENT);
    test_net_run(net, 2 * TIMEOUT_MS);
    test_net_partition(net, 0);
    test_net_run(net, TIMEOUT_MS);
    test_net_partition(net, 1 << ABSENT);
    test_net_run(net, 2 * TIMEOUT_MS);
    assert_string_equal(test_net_command(net, NEWCOMER, "meet 10.0.0.1 6379"), "+OK\r\n");
    test_net_run(net, 20 * TIMEOUT_MS);
    assert_false(newcomer_knows_absent(net));
    test_net_partition(net, 0);
    assert_in_range(test_net_until(net, 20 * TIMEOUT_MS, newcomer_knows_absent), 0, TIMEOUT_MS);
}

static bool all_are_linked(struct test_net *n)
{
    for (unsigned i = 0; i < NODES; i++)
        for (unsigned j = 0; j < NODES; j++)
            if (i != j && !node_has_answered(entry(i, j)))
                return false;
    return true;
}

/* Each node is told only the new address of its predecessor. */
static void nodes_that_have_all_moved_find_each_other(void **state)
{
    char ip[BUS_IP_SIZE];
    begin(1);
    for (unsigned i = 0; i < NODES; i++) {
        snprintf(ip, sizeof(ip), "10.0.1.%u", i + 1);
        test_net_move(net, i, ip);
    }
    test_net_run(net, TIMEOUT_MS + 5000);
    for (unsigned i = 1; i < NODES; i++)
        assert_string_equal(test_net_command(net, i, "meet 10.0.1.%u 6379", i), "+OK\r\n");
    assert_in_range(test_net_until(net, 10 * TIMEOUT_MS, all_are_linked), 0, 2 * TIMEOUT_MS);
}

static void false_alerts_and_digests_cause_little_traffic(void **state)
{
    enum { SECONDS = 10, IDLE_PER_SECOND = 12, EXCHANGES_PER_SECOND = 10 };
    begin(1);
    counted = 0;
    test_net_watch(net, count_from_second, NULL);
    for (unsigned ms = 0; ms < SECONDS * 1000; ms += 5) {
        struct slice id = slice_str(cluster_self_id(node(2 + ms % 7)));
        inject(0, 1, cluster_build_module(node(0), NODE_ALERT, id));
        struct cluster_frame *ping =
            cluster_build_ping(node(0), BUS_PING, CLUSTER_DIALECT_RECORDS, 0);
        bus_store64(ping->bytes + BUS_AT_RECORDS_DIGEST, ms + 1);
        inject(0, 1, ping);
        test_net_run(net, 5);
    }
    unsigned pongs = SECONDS * 1000 / 5, probes = 7 * (SECONDS * 1000 * 8 / TIMEOUT_MS + 1);
    assert_in_range(counted, pongs,
                    pongs + probes + SECONDS * (IDLE_PER_SECOND + EXCHANGES_PER_SECOND));
    for (unsigned i = 2; i < NODES; i++)
        assert_false(entry(1, i)->suspected);
}

/* The last six nodes form a chain, and have no other links. */
static bool is_in_chain(void *ctx, unsigned from, unsigned to, const struct bus_message *m)
{
    unsigned low = from < to ? from : to, high = from < to ? to : from;
    return high < NODES - 6 || (high == low + 1);
}

static bool last_knows_new_owner(struct test_net *n)
{
    return test_net_owner(net, NODES - 1, 0) == PRIMARIES;
}

static void news_passes_six_relays_within_a_timeout(void **state)
{
    begin(1);
    test_net_watch(net, is_in_chain, NULL);
    assert_string_equal(test_net_command(net, PRIMARIES, "failover"), "+OK\r\n");
    assert_in_range(test_net_until(net, 2 * TIMEOUT_MS, last_knows_new_owner), 0, TIMEOUT_MS / 2);
}

static bool note_first_message(void *ctx, unsigned from, unsigned to, const struct bus_message *m)
{
    uint64_t *start_ms = ctx;
    if (*start_ms == 0)
        *start_ms = test_net_now_ms(net);
    return true;
}

static void new_nodes_know_each_other_within_a_second(void **state)
{
    configure(1, NODES);
    test_net_run(net, 100);
    uint64_t start_ms = 0;
    test_net_watch(net, note_first_message, &start_ms);
    test_net_join(net);
    assert_in_range(test_net_now_ms(net) - start_ms, 0, 1000);
}

static bool moved_nodes_are_linked(struct test_net *n)
{
    return node_has_answered(entry(1, 2)) && node_has_answered(entry(2, 1));
}

static void two_nodes_that_have_both_moved_find_each_other(void **state)
{
    begin(1);
    test_net_move(net, 1, "10.0.1.2");
    test_net_move(net, 2, "10.0.1.3");
    test_net_run(net, 100);
    assert_in_range(test_net_until(net, 2 * TIMEOUT_MS, moved_nodes_are_linked), 0,
                    TIMEOUT_MS + 1500);
}

static void suspicions_in_records_are_failure_reports(void **state)
{
    char expected[16];
    begin(1);
    test_net_crash(net, NODES - 1);
    test_net_run(net, LATEST_MS + 500);
    assert_true(test_net_flags(net, 0, NODES - 1) & BUS_NODE_FAIL);
    snprintf(expected, sizeof(expected), ":%d\r\n", PRIMARIES - 1);
    for (unsigned i = 0; i < node(0)->node_count; i++)
        if (node_has(node(0)->nodes[i], BUS_NODE_FAIL))
            assert_string_equal(
                test_net_command(net, 0, "count-failure-reports %s", node(0)->nodes[i]->id),
                expected);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(a_lost_machine_or_rack_is_replaced_after_one_timeout, end),
        cmocka_unit_test_teardown(a_minority_stops_before_it_can_be_replaced, end),
        cmocka_unit_test_teardown(a_pause_below_the_margin_causes_no_failover, end),
        cmocka_unit_test_teardown(a_voter_that_has_heard_the_last_message_heeds_the_alert, end),
        cmocka_unit_test_teardown(a_minority_stops_in_time_after_an_earlier_cut_from_its_replica,
                                  end),
        cmocka_unit_test_teardown(a_replica_that_is_promoted_during_a_failure_does_not_delay_it,
                                  end),
        cmocka_unit_test_teardown(an_upgraded_voter_leaves_no_report_behind, end),
        cmocka_unit_test_teardown(failure_ends_on_time_if_most_voters_have_no_records, end),
        cmocka_unit_test_teardown(a_node_that_joins_during_a_failure_learns_of_the_recovery, end),
        cmocka_unit_test_teardown(nodes_that_have_all_moved_find_each_other, end),
        cmocka_unit_test_teardown(news_passes_six_relays_within_a_timeout, end),
        cmocka_unit_test_teardown(new_nodes_know_each_other_within_a_second, end),
        cmocka_unit_test_teardown(two_nodes_that_have_both_moved_find_each_other, end),
        cmocka_unit_test_teardown(suspicions_in_records_are_failure_reports, end),
    };
    /* These count all messages, so no shard may renew a lease. */
    const struct CMUnitTest without_records[] = {
        cmocka_unit_test_teardown(an_idle_cluster_sends_only_heartbeats, end),
        cmocka_unit_test_teardown(false_alerts_and_digests_cause_little_traffic, end),
    };
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    return failed + cmocka_run_group_tests(without_records, test_net_use_epochs_only, NULL);
}
