/* Atomic slot migration: replies, refusals and time limits. The test plays the data path of one
 * node. tests/nodesim runs both sides under faults. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include "check.h"
#include "cluster_core.h"
#include "cluster_test_net.h"
#include "nodes_conf.h"

#define NAME "00000000000000000000000000000000000000aa"
#define IMPORT (MIGRATION_ID_IMPORT | 1)
#define NOBODY 99

/* Nodes 0, 1 and 2 are primaries, and node 3 is a replica of node 0. */
static struct test_net *net;
static unsigned valkey;   /* the node whose headers lack BUS_MFLAG_HANDOVER */
static char orders[1024]; /* to the data path, other than ACK */
static uint64_t export_id;

static const char *id_of(unsigned i)
{
    return cluster_self_id(test_net_node(net, i));
}

static void order_note(const struct migration_order *order)
{
    static const char *const words[] = {"connect", "request", "snapshot", "pause",
                                        "close",   "accept",  "refuse",   "succeed",
                                        "fail",    "send",    "delete"};
    bool says = order->kind == MIGRATION_SEND || order->kind == MIGRATION_REFUSE;
    size_t len = strlen(orders);
    if (order->kind == MIGRATION_CONNECT)
        export_id = order->id;
    if (!says || strcmp(order->text, "ACK") != 0)
        snprintf(orders + len, sizeof(orders) - len, "%s;",
                 says ? order->text : words[order->kind]);
}

static void seen(void *ctx, unsigned node, const struct cluster_action *a)
{
    const uint8_t mask = (uint8_t)~BUS_MFLAG_HANDOVER;
    (void)ctx;
    if (a->kind == CLUSTER_ACTION_MIGRATION)
        order_note(&a->migration);
    if (node == valkey && a->kind == CLUSTER_ACTION_SEND)
        a->send.frame->bytes[BUS_AT_MFLAGS] &= mask;
    if (node == valkey && a->kind == CLUSTER_ACTION_PONG) {
        a->pong->plain[BUS_AT_MFLAGS] &= mask;
        a->pong->full[BUS_AT_MFLAGS] &= mask;
        a->pong->bare[BUS_AT_MFLAGS] &= mask;
    }
}

static void net_create(unsigned count, unsigned valkey_node)
{
    net = test_net_new(count, 7);
    valkey = valkey_node;
    orders[0] = '\0';
    test_net_watch_actions(net, seen, NULL);
}

static void begin_with(unsigned count, unsigned valkey_node)
{
    net_create(count, valkey_node);
    test_net_join(net);
    test_net_spread(net, 3);
    test_net_run(net, 1000);
}

static void begin(unsigned valkey_node)
{
    begin_with(4, valkey_node);
}

static int end(void **state)
{
    (void)state;
    test_net_free(net);
    return 0;
}

static void orders_are(const char *expected)
{
    assert_string_equal(orders, expected);
    orders[0] = '\0';
}

static void event(unsigned node, uint64_t id, enum migration_event_kind kind, const char *text)
{
    const struct migration_event e = {
        .kind = kind, .id = id, .text = text, .offset = test_net_offset(net, node)};
    test_net_migration(net, node, &e);
    test_net_run(net, 20);
}

static void status_has(unsigned node, const char *text)
{
    const char *reply = test_net_command(net, node, "getslotmigrations");
    if (!strstr(reply, text))
        fail_msg("'%s' is not in %s", text, reply);
}

static unsigned entry_of(unsigned node, unsigned slot)
{
    return cluster_view_entry(test_net_view(net, node), slot);
}

static void export_start(void)
{
    assert_string_equal(test_net_command(net, 0, "migrateslots slotsrange 10 19 node %s", id_of(1)),
                        "+OK\r\n");
    event(0, export_id, MIGRATION_CONNECTED, "");
    event(0, export_id, MIGRATION_REPLY, "+OK");
    orders_are("connect;request;snapshot;");
}

static void export_pause(void)
{
    export_start();
    event(0, export_id, MIGRATION_SNAPSHOT_SENT, "");
    event(0, export_id, MIGRATION_MESSAGE, "REQUEST-PAUSE");
    event(0, export_id, MIGRATION_PAUSED, "");
    orders_are("pause;PAUSED;");
    assert_int_equal(entry_of(0, 10), CLUSTER_VIEW_SELF | CLUSTER_VIEW_HELD);
    assert_int_equal(entry_of(0, 20), CLUSTER_VIEW_SELF);
}

static void export_grant(void)
{
    export_pause();
    event(0, export_id, MIGRATION_MESSAGE, "REQUEST-FAILOVER");
    orders_are("FAILOVER-GRANTED;");
}

/* Asks node 0 to import a slot. */
static void establish(uint64_t id, const char *source, unsigned slot)
{
    uint8_t slots[BUS_SLOTS_SIZE] = {0};
    char name[BUS_NAME_SIZE + 1];
    snprintf(name, sizeof(name), "%040x", (unsigned)id);
    bus_slot_set(slots, slot, true);
    const struct migration_event e = {.kind = MIGRATION_ESTABLISH,
                                      .id = id,
                                      .source = source,
                                      .name = name,
                                      .slots = slots,
                                      .fenced = valkey == NOBODY};
    test_net_migration(net, 0, &e);
}

/* ---- the source ---- */

static void bad_requests_are_refused(void **state)
{
    static const struct {
        const char *words;
        int node; /* whose ID follows; -1: none */
        const char *error;
    } rows[] = {
        {"node 1 2", -1, "syntax error"},
        {"slotsrange 1 2", -1, "syntax error"},
        {"slotsrange 1 2 node", -1, "syntax error"},
        {"slotsrange 1 2 3", -1, "No end slot for final slot range"},
        {"slotsrange node", 1, "No slot ranges specified"},
        {"slotsrange 1 node", 1, "Invalid or out of range slot"},
        {"slotsrange -1 2 node", 1, "Invalid or out of range slot"},
        {"slotsrange 1 16384 node", 1, "Invalid or out of range slot"},
        {"slotsrange 2 1 node", 1, "Start slot number 2 is greater than end slot number 1."},
        {"slotsrange 1 5 5 6 node", 1, "Slot range 5-6 overlaps with a previous range."},
        {"slotsrange 1 6000 node", 2, "Requested slots span multiple shards"},
        {"slotsrange 6000 6000 node", 2, "Slots are not served by this node."},
        {"slotsrange 1 2 node abc", -1, "Invalid node name: abc"},
        {"slotsrange 1 2 node " NAME, -1, "Unknown node name: " NAME},
        {"slotsrange 1 2 node", 0, "Target node can not be this node."},
        {"slotsrange 1 2 node", 3, "Target node is not a master"},
    };
    char expected[256];
    (void)state;
    begin(NOBODY);
    for (size_t i = 0; i < count_of(rows); i++) {
        snprintf(expected, sizeof(expected), "-ERR %s\r\n", rows[i].error);
        assert_string_equal(test_net_command(net, 0, "migrateslots %s %s", rows[i].words,
                                             rows[i].node < 0 ? "" : id_of((unsigned)rows[i].node)),
                            expected);
    }
    assert_string_equal(
        test_net_command(net, 0, "migrateslots slotsrange 1 2 node %s slotsrange 2 3 node %s",
                         id_of(1), id_of(2)),
        "-ERR Slot ranges in migrations overlap\r\n");
    assert_string_equal(test_net_command(net, 3, "migrateslots slotsrange 1 2 node %s", id_of(1)),
                        "-ERR Slot migration can only be used on primary nodes.\r\n");
    test_net_command(net, 0, "setslot 100 migrating %s", id_of(1));
    assert_string_equal(test_net_command(net, 0, "migrateslots slotsrange 1 2 node %s", id_of(1)),
                        "-ERR Slots are being manually migrated\r\n");
    assert_string_equal(test_net_command(net, 0, "getslotmigrations"), "*0\r\n");
    orders_are("");
}

static void a_paused_export_can_be_cancelled(void **state)
{
    (void)state;
    begin(NOBODY);
    export_pause();
    assert_string_equal(test_net_command(net, 0, "migrateslots slotsrange 0 12 node %s", id_of(2)),
                        "-ERR I am already migrating slot 10.\r\n");
    assert_string_equal(test_net_command(net, 0, "setslot 100 stable"),
                        "-ERR Slot export in progress.\r\n");
    assert_string_equal(test_net_command(net, 0, "delslots 10"),
                        "-ERR Slot 10 is being handed over by a slot migration\r\n");
    assert_string_equal(test_net_command(net, 0, "cancelslotmigrations"), "+OK\r\n");
    orders_are("close;");
    status_has(0, "\r\ncancelled\r\n");
    assert_int_equal(entry_of(0, 10), CLUSTER_VIEW_SELF);
    assert_string_equal(test_net_command(net, 0, "cancelslotmigrations"),
                        "-ERR No migrations ongoing\r\n");
}

static void the_log_keeps_the_newest_jobs(void **state)
{
    (void)state;
    begin(NOBODY);
    struct cluster_config config = *test_net_config(net, 0);
    config.migration_log_max = 2;
    test_net_configure(net, 0, &config);
    export_start();
    event(0, export_id, MIGRATION_BROKEN, "first");
    orders_are("close;");
    export_start();
    event(0, export_id, MIGRATION_MESSAGE, "REQUEST-FAILOVER");
    orders_are("close;");
    export_start();
    test_net_run(net, 61000);
    const char *reply = test_net_command(net, 0, "getslotmigrations");
    const char *newest = strstr(reply, "has not responded within repl-timeout");
    assert_memory_equal(reply, "*2\r\n", 4);
    assert_non_null(newest);
    assert_non_null(strstr(newest, "Unexpected SYNCSLOTS REQUEST-FAILOVER from the target"));
}

static void a_pause_without_a_grant_ends_after_ten_seconds(void **state)
{
    (void)state;
    begin(NOBODY);
    export_pause();
    test_net_run(net, 9800);
    orders_are("");
    test_net_run(net, 400);
    orders_are("close;");
    status_has(0, "did not take over during the write pause");
    assert_int_equal(entry_of(0, 10), CLUSTER_VIEW_SELF);
}

static void a_grant_to_valkey_ends_with_the_pause(void **state)
{
    (void)state;
    begin(1);
    export_grant();
    event(0, export_id, MIGRATION_BROKEN, "closed");
    test_net_run(net, 9500);
    orders_are("");
    test_net_run(net, 700);
    orders_are("close;");
    assert_int_equal(entry_of(0, 10), CLUSTER_VIEW_SELF);
    assert_int_equal(test_net_alarms(net), 1);
}

static void a_fenced_grant_outlasts_time_and_a_restart(void **state)
{
    char target[BUS_NAME_SIZE + 1];
    (void)state;
    begin(NOBODY);
    memcpy(target, id_of(1), sizeof(target));
    export_grant();
    test_net_crash(net, 1);
    assert_string_equal(test_net_command(net, 0, "cancelslotmigrations"),
                        "-ERR Too late to cancel: the target may already own the slots\r\n");
    for (unsigned life = 1; life <= 2; life++) {
        test_net_run(net, 30000);
        status_has(0, "\r\nin-doubt\r\n");
        assert_int_equal(entry_of(0, 10), CLUSTER_VIEW_NONE);
        assert_int_equal(test_net_alarms(net), life);
        assert_non_null(strstr(test_net_command(net, 0, "info"), "cluster_slots_in_doubt:10\r\n"));
        test_net_crash(net, 0);
        test_net_restart(net, 0);
    }
    test_net_run(net, 100);
    assert_string_equal(test_net_command(net, 0, "forget %s", target), "+OK\r\n");
    status_has(0, "The target's shard did not take over the slots");
    assert_int_equal(entry_of(0, 10), CLUSTER_VIEW_SELF);
}

static void the_operator_can_end_a_doubt(void **state)
{
    (void)state;
    begin(NOBODY);
    export_grant();
    test_net_crash(net, 1);
    test_net_run(net, 5000);
    assert_string_equal(test_net_command(net, 0, "setslot 10 stable"),
                        "-ERR Slot export in progress.\r\n");
    assert_string_equal(test_net_command(net, 0, "setslot 20 stable"), "+OK\r\n");
    assert_string_equal(test_net_command(net, 0, "cancelslotmigrations now"),
                        "-ERR syntax error\r\n");
    assert_int_equal(entry_of(0, 10), CLUSTER_VIEW_NONE);
    assert_string_equal(test_net_command(net, 0, "cancelslotmigrations force"), "+OK\r\n");
    assert_int_equal(entry_of(0, 10), CLUSTER_VIEW_SELF);
    status_has(0, "\r\nfailed\r\n");
}

static bool not_between_3_and_4(void *ctx, unsigned from, unsigned to, const struct bus_message *m)
{
    (void)ctx;
    (void)m;
    return from < 3 || to < 3;
}

static void a_replica_must_know_the_target_shard(void **state)
{
    (void)state;
    net_create(5, NOBODY);
    test_net_watch(net, not_between_3_and_4, NULL);
    test_net_withhold_records(net, 3, true);
    test_net_command(net, 0, "addslotsrange 0 16383");
    for (unsigned i = 1; i < 5; i++)
        test_net_command(net, i, "meet 10.0.0.1 6379");
    test_net_run(net, 4000);
    assert_string_equal(test_net_command(net, 3, "replicate %s", id_of(0)), "+OK\r\n");
    test_net_run(net, 1000);
    assert_string_equal(test_net_command(net, 0, "migrateslots slotsrange 1 2 node %s", id_of(4)),
                        "+OK\r\n");
    event(0, export_id, MIGRATION_CONNECTED, "");
    event(0, export_id, MIGRATION_REPLY, "+OK");
    event(0, export_id, MIGRATION_SNAPSHOT_SENT, "");
    event(0, export_id, MIGRATION_MESSAGE, "REQUEST-PAUSE");
    test_net_run(net, 3000);
    orders_are("connect;request;snapshot;");
    test_net_watch(net, NULL, NULL);
    test_net_run(net, 10000);
    orders_are("pause;");
}

static bool replica_is_marked(unsigned node)
{
    struct slice text = test_net_disk_text(net, node);
    return memmem(text.data, text.len, "missed-handover", strlen("missed-handover")) != NULL;
}

static void export_without_the_replica(void)
{
    begin(NOBODY);
    test_net_crash(net, 3);
    test_net_run(net, 3000);
    assert_false(replica_is_marked(1));
    export_grant();
    assert_true(replica_is_marked(1) && replica_is_marked(2));
}

/* It has no fence, and would serve the slots while the target may do so too. */
static void a_replica_that_missed_the_fence_is_not_elected(void **state)
{
    (void)state;
    export_without_the_replica();
    test_net_crash(net, 0);
    for (unsigned i = 1; i <= 2; i++) {
        test_net_crash(net, i);
        test_net_restart(net, i);
    }
    test_net_restart(net, 3);
    test_net_run(net, 10000);
    assert_true(cluster_counts_get(test_net_node(net, 3))->elections_started > 0);
    assert_false(cluster_is_primary(test_net_node(net, 3)));
}

static void it_is_elected_once_it_has_caught_up(void **state)
{
    (void)state;
    export_without_the_replica();
    test_net_replica_stop(net, 3, true);
    test_net_restart(net, 3);
    test_net_run(net, 5000);
    assert_true(replica_is_marked(1));
    /* Node 2 misses the removal of the mark. */
    test_net_crash(net, 2);
    test_net_replica_stop(net, 3, false);
    test_net_run(net, 600);
    assert_false(replica_is_marked(1));
    test_net_restart(net, 2);
    test_net_run(net, 3000);
    assert_false(replica_is_marked(0) || replica_is_marked(2));
    test_net_crash(net, 0);
    test_net_run(net, 5000);
    assert_true(cluster_is_primary(test_net_node(net, 3)));
}

static void the_handover_waits_for_the_voters(void **state)
{
    (void)state;
    begin(NOBODY);
    test_net_crash(net, 3);
    test_net_run(net, 3000);
    test_net_disk(net, 1, 1, false);
    test_net_disk(net, 2, 1, false);
    export_start();
    event(0, export_id, MIGRATION_SNAPSHOT_SENT, "");
    event(0, export_id, MIGRATION_MESSAGE, "REQUEST-PAUSE");
    test_net_run(net, 3000);
    orders_are("");
    test_net_disk(net, 2, 1, true);
    test_net_run(net, 2000);
    orders_are("pause;");
}

/* Node 1 cannot be replaced without the vote of node 0. */
static void a_marked_replica_can_be_elected_in_another_shard(void **state)
{
    (void)state;
    begin(NOBODY);
    test_net_crash(net, 3);
    test_net_run(net, 3000);
    export_pause();
    assert_string_equal(test_net_command(net, 0, "cancelslotmigrations"), "+OK\r\n");
    test_net_replica_stop(net, 3, true);
    test_net_restart(net, 3);
    test_net_run(net, 3000);
    assert_true(replica_is_marked(0));
    assert_string_equal(test_net_command(net, 3, "replicate %s", id_of(1)), "+OK\r\n");
    test_net_replica_stop(net, 3, false);
    test_net_run(net, 5000);
    test_net_crash(net, 1);
    test_net_run(net, 5000);
    assert_true(cluster_is_primary(test_net_node(net, 3)));
}

/* After its restart, the primary no longer knows that the replica is Valkey. The voters do. */
static void a_failed_valkey_replica_does_not_stop_the_handover(void **state)
{
    (void)state;
    begin(3);
    test_net_crash(net, 3);
    test_net_run(net, 3000);
    test_net_crash(net, 0);
    test_net_restart(net, 0);
    test_net_run(net, 5000);
    export_pause();
    assert_false(replica_is_marked(1));
}

/* Node 6 fails as a replica of Valkey, which node 0 then replaces. */
static void a_failed_replica_of_a_former_valkey_primary_is_marked(void **state)
{
    (void)state;
    begin_with(7, 3);
    assert_string_equal(test_net_command(net, 3, "failover takeover"), "+OK\r\n");
    test_net_run(net, 3000);
    test_net_crash(net, 6);
    test_net_run(net, 3000);
    assert_string_equal(test_net_command(net, 0, "failover takeover"), "+OK\r\n");
    test_net_run(net, 3000);
    export_pause();
    assert_true(replica_is_marked(1));
}

/* Nodes 1 and 2 join after the replica has failed. */
static void a_voter_must_know_the_replica(void **state)
{
    char replica[BUS_NAME_SIZE + 1];
    (void)state;
    net_create(4, NOBODY);
    memcpy(replica, id_of(3), sizeof(replica));
    test_net_command(net, 0, "addslotsrange 0 16381");
    test_net_command(net, 3, "meet 10.0.0.1 6379");
    test_net_run(net, 4000);
    assert_string_equal(test_net_command(net, 3, "replicate %s", id_of(0)), "+OK\r\n");
    test_net_run(net, 1000);
    test_net_crash(net, 3);
    test_net_run(net, 3000);
    for (unsigned i = 1; i <= 2; i++) {
        test_net_command(net, i, "addslots %u", 16381 + i);
        test_net_command(net, i, "meet 10.0.0.1 6379");
    }
    test_net_run(net, 5000);
    export_start();
    event(0, export_id, MIGRATION_SNAPSHOT_SENT, "");
    event(0, export_id, MIGRATION_MESSAGE, "REQUEST-PAUSE");
    for (unsigned second = 0; second <= 60; second++) {
        event(0, export_id, MIGRATION_MESSAGE, "ACK");
        test_net_run(net, 1000);
    }
    orders_are("close;");
    status_has(0, "remove it with CLUSTER FORGET");
    assert_string_equal(test_net_command(net, 0, "forget %s", replica), "+OK\r\n");
    export_pause();
}

/* nodes.conf omits a node in its handshake, and could not be loaded with a mark for it. */
static void a_node_in_its_handshake_is_not_marked(void **state)
{
    (void)state;
    begin(NOBODY);
    assert_string_equal(test_net_command(net, 1, "meet 10.0.0.9 6379"), "+OK\r\n");
    const struct cluster *voter = test_net_node(net, 1);
    assert_int_equal(voter->handshake_count, 1);
    for (uint32_t i = 0; i < voter->node_count; i++) {
        char text[64];
        if (!node_has(voter->nodes[i], BUS_NODE_HANDSHAKE))
            continue;
        snprintf(text, sizeof(text), "1 %s", voter->nodes[i]->id);
        struct cluster_frame *frame =
            cluster_build_module(test_net_node(net, 0), ABSENT_MARK, slice_str(text));
        assert_true(test_net_inject(net, 0, 1, slice_from(frame->bytes, frame->len)));
        cluster_frame_put(frame);
    }
    test_net_run(net, 100);
    assert_false(replica_is_marked(1));
}

/* ---- the target ---- */

/* The restarted node may have lost the keys, and the source still has them. */
static void a_restart_withdraws_an_unclaimed_commit(void **state)
{
    (void)state;
    begin(NOBODY);
    establish(IMPORT, id_of(1), 6000);
    event(0, IMPORT, MIGRATION_MESSAGE, "SNAPSHOT-EOF");
    test_net_run(net, 300);
    event(0, IMPORT, MIGRATION_MESSAGE, "PAUSED");
    test_net_run(net, 300);
    orders_are("accept;REQUEST-PAUSE;REQUEST-FAILOVER;");
    test_net_pause(net, 3, 500);
    event(0, IMPORT, MIGRATION_MESSAGE, "FAILOVER-GRANTED");
    test_net_run(net, 300);
    test_net_crash(net, 0);
    test_net_restart(net, 0);
    test_net_run(net, 5000);
    assert_int_equal(test_net_owner(net, 0, 6000), 1);
    assert_false(bus_slot_get(test_net_view(net, 3)->incoming, 6000));
}

static void bad_imports_are_refused(void **state)
{
    (void)state;
    begin(NOBODY);
    establish(IMPORT, NAME, 6000);
    orders_are("ERR Target node does not know the source node;");
    establish(IMPORT + 1, id_of(0), 1);
    orders_are("ERR Source node is target node itself;");
    establish(IMPORT + 2, id_of(2), 6000);
    test_net_run(net, 1100);
    orders_are("ERR Target node does not agree about current slot ownership;");
    assert_string_equal(test_net_command(net, 0, "getslotmigrations"), "*0\r\n");
    establish(IMPORT + 3, id_of(1), 6000);
    establish(IMPORT + 3 + (UINT64_C(1) << 32), id_of(1), 6001);
    orders_are("accept;ERR Another migration has this name on the target;");
    establish(IMPORT + 4, id_of(1), 6000);
    test_net_run(net, 1100);
    orders_are("ERR Slot is already being imported on the target by a different migration;");
    event(0, IMPORT + 3, MIGRATION_MESSAGE, "FAILOVER-GRANTED");
    orders_are("fail;");
    status_has(0, "\r\ncleaning-up\r\n");
    event(0, IMPORT + 3, MIGRATION_ENDED, "");
    status_has(0, "\r\nfailed\r\n");
    assert_int_equal(test_net_owner(net, 0, 6000), 1);
}

static void the_target_waits_for_its_replica(void **state)
{
    (void)state;
    begin(1);
    establish(IMPORT, id_of(1), 6000);
    event(0, IMPORT, MIGRATION_MESSAGE, "ACK");
    test_net_replica_stop(net, 3, true);
    test_net_write(net, 0, 100);
    event(0, IMPORT, MIGRATION_MESSAGE, "SNAPSHOT-EOF");
    test_net_run(net, 10000);
    orders_are("accept;");
    test_net_replica_stop(net, 3, false);
    test_net_run(net, 300);
    orders_are("REQUEST-PAUSE;");
    test_net_replica_stop(net, 3, true);
    test_net_write(net, 0, 100);
    event(0, IMPORT, MIGRATION_MESSAGE, "PAUSED");
    test_net_run(net, 5100);
    orders_are("fail;");
    status_has(0, "did not receive the imported keys in time");
}

static uint32_t peers_of_0; /* a bit for each node */

static bool node_0_reaches(void *ctx, unsigned from, unsigned to, const struct bus_message *m)
{
    (void)ctx;
    (void)m;
    return (from != 0 && to != 0) || peers_of_0 >> (from + to) & 1;
}

static bool node_0_has_claimed(struct test_net *unused)
{
    (void)unused;
    return test_net_owner(net, 0, 6000) == 0;
}

static void slot_give(unsigned slot, unsigned from, unsigned to)
{
    assert_string_equal(test_net_command(net, to, "setslot %u importing %s", slot, id_of(from)),
                        "+OK\r\n");
    assert_string_equal(test_net_command(net, to, "setslot %u node %s", slot, id_of(to)),
                        "+OK\r\n");
    test_net_run(net, 1000);
}

/* Node 0 claims slot 6000 of node 1 and is cut off before any node has heard of it. */
static void claim_and_cut_off(void)
{
    const struct migration_event grant = {
        .kind = MIGRATION_MESSAGE, .id = IMPORT, .text = "FAILOVER-GRANTED"};
    establish(IMPORT, id_of(1), 6000);
    event(0, IMPORT, MIGRATION_MESSAGE, "SNAPSHOT-EOF");
    test_net_run(net, 300);
    event(0, IMPORT, MIGRATION_MESSAGE, "PAUSED");
    test_net_run(net, 300);
    test_net_migration(net, 0, &grant);
    assert_true(test_net_until(net, 1000, node_0_has_claimed) != UINT64_MAX);
    peers_of_0 = 0;
    test_net_watch(net, node_0_reaches, NULL);
}

/* Node 0 reaches one peer first, and then all. It must end as a replica. */
static void cut_heals(unsigned first_peer)
{
    peers_of_0 = 1u << first_peer;
    test_net_run(net, 3000);
    test_net_watch(net, NULL, NULL);
    test_net_run(net, 5000);
    assert_false(cluster_is_primary(test_net_node(net, 0)));
    assert_true(test_net_agrees(net));
}

/* Its commit makes it reject the source's claim for the imported slot, and the last of its other
 * slots goes to a third shard. No single claim therefore shows that it has been replaced. */
static void a_replaced_target_follows_after_further_moves(void **state)
{
    (void)state;
    begin(NOBODY);
    struct cluster_config config = *test_net_config(net, 0);
    config.allow_replica_migration = false;
    test_net_configure(net, 0, &config);
    claim_and_cut_off();
    test_net_run(net, 10000);
    assert_int_equal(test_net_owner(net, 1, 6000), 3);
    slot_give(6000, 3, 1);
    slot_give(10, 3, 2);
    cut_heals(3);
    assert_int_equal(test_net_owner(net, 0, 6000), 1);
}

/* Another import has taken the epoch of its claim. A greater one would undo the failover. */
static void a_replaced_target_does_not_resolve_a_collision(void **state)
{
    (void)state;
    begin(NOBODY);
    /* In a collision, the node with the smaller ID takes a new epoch. */
    unsigned other = strcmp(id_of(0), id_of(1)) < 0 ? 1 : 2;
    assert_true(strcmp(id_of(0), id_of(other)) < 0);
    claim_and_cut_off();
    test_net_command(net, other, "bumpepoch");
    assert_int_equal(test_net_node(net, other)->self->config_epoch,
                     test_net_node(net, 0)->self->config_epoch);
    test_net_run(net, 10000);
    assert_int_equal(test_net_owner(net, 1, 0), 3);
    uint64_t elected_epoch = test_net_node(net, 3)->self->config_epoch;
    cut_heals(other);
    assert_int_equal(test_net_node(net, 3)->self->config_epoch, elected_epoch);
    assert_int_equal(test_net_owner(net, 0, 0), 3);
}

static void the_target_needs_one_working_replica(void **state)
{
    (void)state;
    begin(1);
    establish(IMPORT, id_of(1), 6000);
    test_net_crash(net, 3);
    test_net_run(net, 5000);
    orders_are("accept;fail;");
    event(0, IMPORT, MIGRATION_ENDED, "");
    status_has(0, "All replicas of the target have failed");
    establish(IMPORT + 1, id_of(1), 6000);
    assert_non_null(strstr(orders, "ERR All replicas of the target have failed"));
    orders[0] = '\0';
    struct cluster_config config = *test_net_config(net, 0);
    config.import_alone = true;
    test_net_configure(net, 0, &config);
    establish(IMPORT + 2, id_of(1), 6000);
    event(0, IMPORT + 2, MIGRATION_MESSAGE, "SNAPSHOT-EOF");
    orders_are("accept;REQUEST-PAUSE;");
}

/* The voters reach the replica, so it is never flagged FAIL. The cut comes before the job, before
 * SNAPSHOT-EOF, or before PAUSED. */
static void the_target_must_reach_one_replica(void **state)
{
    static const char *const messages[] = {"SNAPSHOT-EOF", "PAUSED"};
    for (unsigned cut_at = 0; cut_at <= count_of(messages); cut_at++, end(state)) {
        begin(NOBODY);
        if (cut_at > 0)
            establish(IMPORT, id_of(1), 6000);
        for (unsigned i = 0; i + 1 < cut_at; i++)
            event(0, IMPORT, MIGRATION_MESSAGE, messages[i]);
        test_net_run(net, 300);
        orders[0] = '\0';
        peers_of_0 = 1u << 1 | 1u << 2;
        test_net_watch(net, node_0_reaches, NULL);
        if (cut_at > 0)
            event(0, IMPORT, MIGRATION_MESSAGE, messages[cut_at - 1]);
        test_net_run(net, 3000);
        if (cut_at > 0) {
            orders_are("fail;");
            event(0, IMPORT, MIGRATION_ENDED, "");
            status_has(0, "The target reaches none of its replicas");
        }
        establish(IMPORT + 1, id_of(1), 6000);
        assert_non_null(strstr(orders, "ERR The target reaches none of its replicas"));
        /* The replica has missed nothing, so it stays electable. */
        test_net_crash(net, 0);
        test_net_run(net, 5000);
        assert_true(cluster_is_primary(test_net_node(net, 3)));
    }
}

static void a_snapshot_outlasts_a_cut_from_the_replica(void **state)
{
    (void)state;
    begin(NOBODY);
    establish(IMPORT, id_of(1), 6000);
    peers_of_0 = ~(1u << 3);
    test_net_watch(net, node_0_reaches, NULL);
    test_net_run(net, 3000);
    test_net_watch(net, NULL, NULL);
    test_net_run(net, 2000);
    event(0, IMPORT, MIGRATION_MESSAGE, "SNAPSHOT-EOF");
    test_net_run(net, 300);
    orders_are("accept;REQUEST-PAUSE;");
}

/* Node 6 is the second replica of node 0. */
static void the_target_passes_over_one_of_two_replicas(void **state)
{
    (void)state;
    begin_with(7, 1);
    peers_of_0 = ~(1u << 3);
    test_net_watch(net, node_0_reaches, NULL);
    test_net_run(net, 3000);
    establish(IMPORT, id_of(1), 6000);
    event(0, IMPORT, MIGRATION_MESSAGE, "SNAPSHOT-EOF");
    test_net_run(net, 300);
    orders_are("accept;REQUEST-PAUSE;");
    assert_true(replica_is_marked(2));
}

/* Node 1 plays Redis 7.0, of which no shard ID is known. */
static void a_replica_leaves_its_shard_id_behind(void **state)
{
    char primary[BUS_NAME_SIZE + 1];
    (void)state;
    begin(NOBODY);
    struct cluster *replica = test_net_node(net, 3);
    const char *shard_id = cluster_self_shard_id(test_net_node(net, 0));
    assert_string_equal(cluster_self_shard_id(replica), shard_id);
    memcpy(primary, id_of(1), sizeof(primary));
    test_net_crash(net, 1);
    test_net_run(net, 100);
    memset(cluster_node_find(replica, primary)->shard_id, 0, BUS_NAME_SIZE);
    assert_string_equal(test_net_command(net, 3, "replicate %s", primary), "+OK\r\n");
    test_net_run(net, 3000);
    assert_string_not_equal(cluster_self_shard_id(replica), shard_id);
    assert_string_equal(cluster_node_find(test_net_node(net, 0), id_of(3))->shard_id,
                        cluster_self_shard_id(replica));
}

/* ---- records ---- */

static void records_are_parsed_strictly(void **state)
{
    static const char *const bad[] = {"",     "5",    "5-",      "-5",      "6-5",   "1-16384",
                                      "1-2,", "1-2 ", "1-5,5-6", "3-4,1-2", "1-2-3", "1-2:3-4"};
    static const char good[] = "committed:" NAME ":" NAME ":0-0,63-64,16383-16383";
    struct handover_record record;
    struct text text = {0};
    char line[256];
    (void)state;
    assert_true(handover_record_parse(slice_str(good), &record));
    handover_record_print(&text, &record);
    assert_true(slice_equal(slice_from(text.data, text.len), slice_str(good)));
    free(text.data);
    for (size_t i = 0; i < count_of(bad); i++) {
        snprintf(line, sizeof(line), "fenced:" NAME ":" NAME ":%s", bad[i]);
        assert_false(handover_record_parse(slice_str(line), &record));
    }
    assert_false(handover_record_parse(slice_str("open:" NAME ":" NAME ":1-2"), &record));
    assert_false(handover_record_parse(slice_str("fenced:a:" NAME ":1-2"), &record));
    assert_false(handover_record_parse(slice_str("fenced:" NAME), &record));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(bad_requests_are_refused, end),
        cmocka_unit_test_teardown(a_paused_export_can_be_cancelled, end),
        cmocka_unit_test_teardown(the_log_keeps_the_newest_jobs, end),
        cmocka_unit_test_teardown(a_pause_without_a_grant_ends_after_ten_seconds, end),
        cmocka_unit_test_teardown(a_grant_to_valkey_ends_with_the_pause, end),
        cmocka_unit_test_teardown(a_replica_must_know_the_target_shard, end),
        cmocka_unit_test_teardown(a_replica_that_missed_the_fence_is_not_elected, end),
        cmocka_unit_test_teardown(it_is_elected_once_it_has_caught_up, end),
        cmocka_unit_test_teardown(a_marked_replica_can_be_elected_in_another_shard, end),
        cmocka_unit_test_teardown(a_failed_valkey_replica_does_not_stop_the_handover, end),
        cmocka_unit_test_teardown(a_failed_replica_of_a_former_valkey_primary_is_marked, end),
        cmocka_unit_test_teardown(a_node_in_its_handshake_is_not_marked, end),
        cmocka_unit_test_teardown(bad_imports_are_refused, end),
        cmocka_unit_test_teardown(the_target_waits_for_its_replica, end),
        cmocka_unit_test_teardown(the_target_needs_one_working_replica, end),
        cmocka_unit_test_teardown(a_snapshot_outlasts_a_cut_from_the_replica, end),
        cmocka_unit_test_teardown(the_target_passes_over_one_of_two_replicas, end),
        cmocka_unit_test_teardown(a_replica_leaves_its_shard_id_behind, end),
        cmocka_unit_test(records_are_parsed_strictly),
    };
    /* sync_slots_test.c has the rules of the handover for shards with records. */
    const struct CMUnitTest without_records[] = {
        cmocka_unit_test_teardown(a_fenced_grant_outlasts_time_and_a_restart, end),
        cmocka_unit_test_teardown(the_operator_can_end_a_doubt, end),
        cmocka_unit_test_teardown(a_restart_withdraws_an_unclaimed_commit, end),
        cmocka_unit_test_teardown(the_handover_waits_for_the_voters, end),
        cmocka_unit_test_teardown(a_voter_must_know_the_replica, end),
        cmocka_unit_test_teardown(a_replaced_target_follows_after_further_moves, end),
        cmocka_unit_test_teardown(a_replaced_target_does_not_resolve_a_collision, end),
        cmocka_unit_test(the_target_must_reach_one_replica),
    };
    int failed = TEST_NET_RUN_BOTH(tests);
    return failed + cmocka_run_group_tests(without_records, test_net_use_epochs_only, NULL);
}
