/* Joining: MEET, handshakes, gossip of unknown nodes, FORGET, addresses, restarts. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>
#include <cmocka.h>
#include "cluster_test_net.h"

static void two_nodes_meet(void **state)
{
    struct test_net *net = test_net_new(2, 1);
    test_net_run(net, 100);
    assert_string_equal(test_net_command(net, 0, "meet 10.0.0.2 6379"), "+OK\r\n");
    test_net_run(net, 1000);
    assert_int_equal(test_net_flags(net, 0, 1), BUS_NODE_MASTER);
    assert_int_equal(test_net_flags(net, 1, 0), BUS_NODE_MASTER);
    test_net_free(net);
}

/* Everybody meets one node; gossip does the rest. */
static void ten_nodes_join(void **state)
{
    struct test_net *net = test_net_new(10, 2);
    test_net_join(net);
    assert_true(test_net_now_ms(net) < 5000);
    assert_true(test_net_agrees(net));
    test_net_free(net);
}

/* A link that is lost with what was on it leaves no half-known node behind. */
static void join_under_loss(void **state)
{
    for (uint64_t seed = 10; seed < 40; seed++) {
        struct test_net *net = test_net_new(6, seed);
        test_net_loss(net, 100);
        test_net_join(net);
        test_net_loss(net, 0);
        test_net_run(net, 3000);
        assert_true(test_net_agrees(net));
        test_net_free(net);
    }
}

/* The MEET arrives, its answer does not: the other side still gets to know us, and we it. */
static void meet_is_repeated(void **state)
{
    struct test_net *net = test_net_new(2, 3);
    test_net_run(net, 100);
    test_net_command(net, 0, "meet 10.0.0.2 6379");
    test_net_run(net, 1);
    test_net_crash(net, 1); /* it has forgotten the MEET, which it never wrote down */
    test_net_restart(net, 1);
    test_net_run(net, 3000);
    assert_int_equal(test_net_flags(net, 1, 0) & ~BUS_NODE_MEET, BUS_NODE_MASTER);
    test_net_free(net);
}

static bool withhold_newcomer(void *ctx, unsigned from, unsigned to, const struct bus_message *m)
{
    const unsigned introducer = 0, newcomer = 3;
    return from != introducer || to == newcomer;
}

/* The newcomer knows all nodes, but they would never learn of it. */
static void introducer_crashes_before_it_announces_the_newcomer(void **state)
{
    struct test_net *net = test_net_new(4, 4);
    test_net_run(net, 100);
    test_net_command(net, 1, "meet 10.0.0.1 6379");
    test_net_command(net, 2, "meet 10.0.0.1 6379");
    test_net_run(net, 3000);
    test_net_watch(net, withhold_newcomer, NULL);
    test_net_command(net, 3, "meet 10.0.0.1 6379");
    test_net_run(net, 500);
    assert_int_not_equal(test_net_flags(net, 3, 1), 0);
    assert_int_equal(test_net_flags(net, 1, 3), 0);
    test_net_crash(net, 0);
    test_net_run(net, test_net_config(net, 3)->node_timeout_ms + 1000);
    assert_int_equal(test_net_flags(net, 1, 3), BUS_NODE_MASTER);
    assert_int_equal(test_net_flags(net, 2, 3), BUS_NODE_MASTER);
    test_net_free(net);
}

/* Nodes 0 and 1 still list node 2, which has been reset and has joined node 3. Node 4 joins the
 * first two. */
static void a_newcomer_does_not_meet_a_node_that_has_left(void **state)
{
    for (unsigned has_joined = 0; has_joined <= 1; has_joined++) {
        struct test_net *net = test_net_new(5, 1);
        test_net_run(net, 100);
        test_net_command(net, 1, "meet 10.0.0.1 6379");
        test_net_command(net, 2, "meet 10.0.0.1 6379");
        test_net_command(net, 0, "addslotsrange 0 8191");
        test_net_command(net, 1, "addslotsrange 8192 16383");
        test_net_command(net, 3, "addslotsrange 0 16383");
        test_net_run(net, 3000);
        test_net_command(net, 2, "reset soft");
        test_net_run(net, 3000);
        if (has_joined)
            test_net_command(net, 2, "meet 10.0.0.4 6379");
        test_net_run(net, 3000);
        test_net_command(net, 4, "meet 10.0.0.1 6379");
        test_net_run(net, 5000);
        assert_int_not_equal(test_net_flags(net, 4, 2), 0);
        assert_int_equal(test_net_flags(net, 2, 4), 0);
        assert_int_equal(test_net_flags(net, 3, 0), 0);
        test_net_free(net);
    }
}

struct meets {
    cluster_link_id links[64]; /* of node 0, each with a MEET */
    unsigned count, twice;
    bool open; /* node 1 may open links to node 0 */
};

static void meets_note(void *ctx, unsigned node, const struct cluster_action *action)
{
    struct meets *meets = ctx;
    if (node != 0 || action->kind != CLUSTER_ACTION_SEND ||
        bus_load16(action->send.frame->bytes + BUS_AT_TYPE) != BUS_MEET)
        return;
    for (unsigned i = 0; i < meets->count; i++)
        meets->twice += meets->links[i] == action->send.link;
    assert_true(meets->count < 64);
    meets->links[meets->count++] = action->send.link;
}

static bool answers_pass(void *ctx, unsigned from, unsigned to, const struct bus_message *m)
{
    return ((const struct meets *)ctx)->open || from == 0 || m->header.type == BUS_PONG;
}

/* The other node cannot reach us for a while. Valkey 8.0 begins a handshake for each MEET and ends
 * by an assertion when a link brings a second one. */
static void one_meet_on_each_link(void **state)
{
    struct test_net *net = test_net_new(2, 15);
    struct meets meets = {.open = false};
    test_net_run(net, 100);
    test_net_watch(net, answers_pass, &meets);
    test_net_watch_actions(net, meets_note, &meets);
    test_net_command(net, 0, "meet 10.0.0.2 6379");
    test_net_run(net, 5500);
    assert_int_equal(meets.twice, 0);
    assert_in_range(meets.count, 3, 6);
    assert_int_equal(test_net_flags(net, 1, 0), 0);
    meets.open = true;
    test_net_run(net, 3000);
    assert_int_equal(meets.twice, 0);
    assert_int_equal(test_net_flags(net, 0, 1), BUS_NODE_MASTER);
    assert_int_equal(test_net_flags(net, 1, 0), BUS_NODE_MASTER);
    test_net_free(net);
}

static void meeting_oneself_or_nobody_ends(void **state)
{
    struct test_net *net = test_net_new(1, 4);
    test_net_run(net, 100);
    assert_string_equal(test_net_command(net, 0, "meet 10.0.0.1 6379"), "+OK\r\n");
    assert_string_equal(test_net_command(net, 0, "meet 10.0.0.99 6379"), "+OK\r\n");
    assert_int_equal(cluster_node_count(test_net_node(net, 0)), 3);
    test_net_run(net, 3000);
    assert_int_equal(cluster_node_count(test_net_node(net, 0)), 1);
    test_net_free(net);
}

static void forgotten_node_stays_away_for_a_minute(void **state)
{
    struct test_net *net = test_net_new(3, 5);
    test_net_join(net);
    char id[BUS_NAME_SIZE + 1];
    strcpy(id, cluster_self_id(test_net_node(net, 2)));
    test_net_crash(net, 2);
    for (unsigned i = 0; i < 2; i++)
        assert_string_equal(test_net_command(net, i, "forget %s", id), "+OK\r\n");
    test_net_run(net, 10000);
    assert_int_equal(cluster_node_count(test_net_node(net, 0)), 2);
    assert_int_equal(cluster_node_count(test_net_node(net, 1)), 2);
    test_net_free(net);
}

/* One node is told, and tells the others: none brings it back. */
static void forgotten_node_is_forgotten_by_all(void **state)
{
    struct test_net *net = test_net_new(5, 6);
    const char *id = cluster_self_id(test_net_node(net, 4));
    test_net_join(net);
    test_net_run(net, 10000); /* nothing else is left to save */
    test_net_command(net, 0, "forget %s", id);
    test_net_run(net, 100);
    for (unsigned i = 0; i < 4; i++)
        assert_int_equal(test_net_flags(net, i, 4), 0);
    /* Node 1 has it on disk when it answers, and the others soon without being asked. */
    assert_string_equal(test_net_command(net, 1, "forget %s", id), "+OK\r\n");
    for (unsigned i = 1; i < 4; i++) {
        struct slice saved = test_net_disk_text(net, i);
        assert_null(memmem(saved.data, saved.len, id, BUS_NAME_SIZE));
        test_net_run(net, 2000);
    }
    test_net_run(net, 70000);
    for (unsigned i = 0; i < 4; i++)
        assert_int_equal(test_net_flags(net, i, 4), 0);
    /* By now nobody passes it on any more. */
    test_net_command(net, 0, "meet 10.0.0.5 6379");
    test_net_run(net, 3000);
    for (unsigned i = 0; i < 4; i++)
        assert_int_equal(test_net_flags(net, i, 4), BUS_NODE_MASTER);
    test_net_free(net);
}

/* As by redis-cli's del-node and add-node: who is told to meet it keeps it, though the others still
 * name it as forgotten; they hear of it after their minute. */
static void forgotten_node_can_join_anew(void **state)
{
    struct test_net *net = test_net_new(4, 6);
    test_net_join(net);
    char id[BUS_NAME_SIZE + 1];
    strcpy(id, cluster_self_id(test_net_node(net, 3)));
    for (unsigned i = 0; i < 3; i++)
        assert_string_equal(test_net_command(net, i, "forget %s", id), "+OK\r\n");
    assert_string_equal(test_net_command(net, 3, "reset soft"), "+OK\r\n");
    test_net_run(net, 5000);
    test_net_command(net, 0, "meet 10.0.0.4 6379");
    test_net_run(net, 5000);
    assert_int_equal(test_net_flags(net, 0, 3), BUS_NODE_MASTER);
    test_net_run(net, 70000);
    for (unsigned i = 0; i < 3; i++)
        assert_int_equal(test_net_flags(net, i, 3), BUS_NODE_MASTER);
    test_net_free(net);
}

/* Told to forget it when the others' minute is half over, one node names it for longer than they
 * remember. Whom they know again they keep. */
static void forgotten_node_that_is_back_stays(void **state)
{
    struct test_net *net = test_net_new(4, 6);
    test_net_join(net);
    char id[BUS_NAME_SIZE + 1];
    strcpy(id, cluster_self_id(test_net_node(net, 3)));
    test_net_partition(net, 1 << 2);
    for (unsigned i = 0; i < 3; i++) {
        assert_string_equal(test_net_command(net, i, "forget %s", id), "+OK\r\n");
        test_net_run(net, i == 1 ? 30000 : 0);
    }
    test_net_partition(net, 0);
    assert_string_equal(test_net_command(net, 3, "reset soft"), "+OK\r\n");
    test_net_run(net, 1000);
    test_net_command(net, 0, "meet 10.0.0.4 6379");
    for (unsigned s = 0; s < 100; s++) {
        test_net_run(net, 1000);
        assert_int_equal(test_net_flags(net, 0, 3), BUS_NODE_MASTER);
    }
    for (unsigned i = 1; i < 3; i++)
        assert_int_equal(test_net_flags(net, i, 3), BUS_NODE_MASTER);
    test_net_free(net);
}

/* A restarted node does not remember that it had forgotten the node, so it would do so again. */
static void forgotten_node_that_is_back_survives_a_restart(void **state)
{
    struct test_net *net = test_net_new(4, 6);
    test_net_join(net);
    const char *id = cluster_self_id(test_net_node(net, 3));
    for (unsigned i = 0; i < 3; i++)
        assert_string_equal(test_net_command(net, i, "forget %s", id), "+OK\r\n");
    for (unsigned i = 0; i < 3; i++)
        test_net_command(net, i, "meet 10.0.0.4 6379");
    test_net_run(net, 5000);
    test_net_crash(net, 0);
    test_net_restart(net, 0);
    test_net_run(net, 5000);
    assert_int_equal(test_net_flags(net, 0, 3), BUS_NODE_MASTER);
    test_net_free(net);
}

/* A replica does not forget its primary: its gossip brings it back, after the minute. */
static void forgotten_node_comes_back(void **state)
{
    struct test_net *net = test_net_new(3, 6);
    test_net_join(net);
    test_net_command(net, 1, "replicate %s", cluster_self_id(test_net_node(net, 2)));
    test_net_run(net, 1000);
    test_net_command(net, 0, "forget %s", cluster_self_id(test_net_node(net, 2)));
    test_net_run(net, 30000);
    assert_int_equal(test_net_flags(net, 0, 2), 0);
    test_net_run(net, 40000);
    assert_true(test_net_flags(net, 0, 2) & BUS_NODE_MASTER);
    test_net_free(net);
}

/* A node that is reset does not carry its list of forgotten nodes into the next cluster. */
static void reset_clears_the_forgotten_nodes(void **state)
{
    struct test_net *net = test_net_new(3, 6);
    test_net_run(net, 100);
    test_net_command(net, 0, "meet 10.0.0.2 6379");
    test_net_run(net, 1000);
    test_net_command(net, 0, "forget %s", cluster_self_id(test_net_node(net, 1)));
    for (unsigned i = 0; i < 2; i++)
        assert_string_equal(test_net_command(net, i, "reset soft"), "+OK\r\n");
    test_net_command(net, 2, "meet 10.0.0.2 6379");
    test_net_run(net, 1000);
    test_net_command(net, 2, "meet 10.0.0.1 6379");
    test_net_run(net, 2000);
    assert_int_equal(test_net_flags(net, 2, 1), BUS_NODE_MASTER);
    assert_int_equal(test_net_flags(net, 0, 1), BUS_NODE_MASTER);
    test_net_free(net);
}

static void moved_node_is_followed(void **state)
{
    struct test_net *net = test_net_new(4, 7);
    test_net_join(net);
    test_net_run(net, 1000);
    char id[BUS_NAME_SIZE + 1];
    strcpy(id, cluster_self_id(test_net_node(net, 3)));
    test_net_move(net, 3, "10.0.0.44");
    assert_string_equal(cluster_self_id(test_net_node(net, 3)), id);
    test_net_run(net, 5000);
    for (unsigned i = 0; i < 3; i++) {
        struct cluster_peer peer;
        assert_true(cluster_peer_get(test_net_node(net, i), id, &peer));
        assert_string_equal(peer.ip, "10.0.0.44");
        assert_true(peer.linked);
        assert_int_equal(peer.flags, BUS_NODE_MASTER);
    }
    assert_int_equal(test_net_alarms(net), 0);
    /* The other nodes see the same if two processes have the ID. */
    for (unsigned move = 0; move < 3; move++) {
        assert_int_equal(test_net_alarms(net), 0);
        test_net_move(net, 3, move == 1 ? "10.0.0.44" : "10.0.0.45");
        test_net_run(net, 500);
    }
    assert_int_equal(test_net_alarms(net), 3);
    test_net_free(net);
}

static void moved_node_outside_the_allowed_networks_is_not(void **state)
{
    struct test_net *net = test_net_new(2, 8);
    struct cluster_config config = *test_net_config(net, 0);
    assert_true(cluster_config_allow(&config, slice_str("10.0.0.0/24")));
    test_net_configure(net, 0, &config);
    test_net_join(net);
    test_net_run(net, 1000);
    struct cluster_peer peer;
    test_net_move(net, 1, "10.0.1.2");
    test_net_run(net, 5000);
    const char *id = cluster_self_id(test_net_node(net, 1));
    assert_true(cluster_peer_get(test_net_node(net, 0), id, &peer));
    assert_string_equal(peer.ip, "10.0.0.2");
    assert_true(test_net_alarms(net) >= 1);
    test_net_free(net);
}

static void restarted_nodes_find_each_other(void **state)
{
    struct test_net *net = test_net_new(5, 9);
    test_net_join(net);
    test_net_run(net, 1000);
    char id[BUS_NAME_SIZE + 1];
    strcpy(id, cluster_self_id(test_net_node(net, 4)));
    for (unsigned i = 0; i < 5; i++)
        test_net_crash(net, i);
    for (unsigned i = 0; i < 5; i++)
        test_net_restart(net, i);
    assert_string_equal(cluster_self_id(test_net_node(net, 4)), id);
    test_net_run(net, 3000);
    for (unsigned i = 0; i < 5; i++)
        for (unsigned j = 0; j < 5; j++)
            if (i != j)
                assert_int_equal(test_net_flags(net, i, j), BUS_NODE_MASTER);
    test_net_free(net);
}

/* Another node answers at the address: the old one has none any more, and fails. */
static void another_id_at_the_address(void **state)
{
    struct test_net *net = test_net_new(3, 12);
    test_net_join(net);
    char id[BUS_NAME_SIZE + 1];
    strcpy(id, cluster_self_id(test_net_node(net, 2)));
    test_net_crash(net, 2);
    test_net_restart_empty(net, 2);
    assert_string_not_equal(cluster_self_id(test_net_node(net, 2)), id);
    test_net_run(net, 500);
    struct cluster_peer peer;
    assert_true(cluster_peer_get(test_net_node(net, 0), id, &peer));
    assert_true(peer.flags & BUS_NODE_NOADDR);
    test_net_run(net, 2000);
    assert_true(cluster_peer_get(test_net_node(net, 0), id, &peer));
    assert_true(peer.flags & (BUS_NODE_PFAIL | BUS_NODE_FAIL));
    test_net_free(net);
}

/* Each finds another node at the other's address, and restarts before it suspects the other. */
static void moved_nodes_find_each_other_after_a_restart(void **state)
{
    struct test_net *net = test_net_new(5, 14);
    test_net_join(net);
    test_net_run(net, 1000);
    test_net_move(net, 0, "10.0.0.11");
    test_net_move(net, 1, "10.0.0.12");
    test_net_move(net, 2, "10.0.0.1");
    test_net_move(net, 3, "10.0.0.2");
    test_net_run(net, 500);
    for (unsigned i = 0; i < 2; i++) {
        test_net_crash(net, i);
        test_net_restart(net, i);
        assert_int_equal(test_net_flags(net, i, 1 - i), BUS_NODE_MASTER | BUS_NODE_NOADDR);
    }
    test_net_run(net, 10000);
    for (unsigned i = 0; i < 2; i++)
        assert_int_equal(test_net_flags(net, i, 1 - i), BUS_NODE_MASTER);
    test_net_free(net);
}

static void hostnames_travel(void **state)
{
    struct test_net *net = test_net_new(2, 13);
    test_net_join(net);
    struct cluster_config config = *test_net_config(net, 1);
    strcpy(config.announce_hostname, "two.example");
    test_net_configure(net, 1, &config);
    test_net_run(net, 2000);
    assert_non_null(strstr(test_net_command(net, 0, "nodes"), ":6379@16379,two.example master"));
    config.announce_hostname[0] = 0;
    test_net_configure(net, 1, &config);
    test_net_run(net, 2000);
    assert_null(strstr(test_net_command(net, 0, "nodes"), "two.example"));
    test_net_free(net);
}

/* As Valkey 8.1 sends them: length with the header, type, text with NUL; a port with padding. */
static const char valkey_says[] = "\0\0\0\x10\0\4\0\0"
                                  "9.9.9.9\0"
                                  "\0\0\0\x18\0\5\0\0"
                                  "2001:db8::9\0\0\0\0\0"
                                  "\0\0\0\x10\0\6\0\0"
                                  "\x04\xd2\0\0\0\0\0\0";

#define VALKEY_FLAGS (BUS_NODE_EXT_SUPPORTED | BUS_NODE_LIGHT_PUBLISH)

/* A PING from node 1 to node 0, with these flags, with or without the three extensions above, and
 * with or without a shard ID. */
static void inject_addresses(struct test_net *net, uint16_t flags, bool addresses, bool shard)
{
    const unsigned from = 1, to = 0;
    static const uint8_t no_slots[BUS_SLOTS_SIZE];
    uint8_t frame[BUS_HEADER_SIZE + BUS_EXT_SHARD_SIZE + sizeof(valkey_says)];
    size_t len = addresses ? sizeof(valkey_says) - 1 : 0;
    struct cluster *c = test_net_node(net, from);
    struct bus_header h = {.type = BUS_PING,
                           .port = 6379,
                           .cport = 16379,
                           .flags = BUS_NODE_MASTER | flags,
                           .mflags = BUS_MFLAG_EXT_DATA,
                           .current_epoch = cluster_current_epoch(c),
                           .config_epoch = cluster_config_epoch(c),
                           .sender = (const uint8_t *)cluster_self_id(c),
                           .slots = no_slots};
    struct bus_writer w;
    bus_write_begin(&w, frame, sizeof(frame), &h);
    struct bus_extension id = {.type = BUS_EXT_SHARD_ID,
                               .name = (const uint8_t *)cluster_self_shard_id(c)};
    if (shard)
        bus_write_extension(&w, &id);
    size_t end = bus_write_end(&w);
    memcpy(frame + end, valkey_says, len);
    bus_store16(frame + BUS_AT_EXTENSIONS, (uint16_t)(3 * addresses + shard));
    bus_store32(frame + BUS_AT_TOTLEN, (uint32_t)(end + len));
    assert_true(test_net_inject(net, from, to, slice_from(frame, end + len)));
    test_net_run(net, 2);
}

/* Nodes behind a wall tell clients another address than each other, one of each kind. */
static void clients_are_told_by_their_family(void **state)
{
    struct test_net *net = test_net_new(2, 18);
    test_net_join(net);
    test_net_run(net, 1000);
    /* Redis has its own meaning for these extension types. */
    inject_addresses(net, 0, true, true);
    assert_null(test_net_view(net, 0)->nodes[CLUSTER_VIEW_SELF + 1].redirect_ip4.data);
    inject_addresses(net, VALKEY_FLAGS, true, true);
    /* A node that has just restarted sends no extensions yet. */
    inject_addresses(net, VALKEY_FLAGS, false, false);
    const struct cluster_view *view = test_net_view(net, 0);
    const struct cluster_view_node *n = &view->nodes[CLUSTER_VIEW_SELF + 1];
    assert_true(
        slice_equal(cluster_redirect_for(n, CLUSTER_FAMILY_IP4), slice_str("9.9.9.9:1234")));
    assert_true(
        slice_equal(cluster_redirect_for(n, CLUSTER_FAMILY_IP6), slice_str("2001:db8::9:1234")));
    assert_true(
        slice_equal(cluster_redirect_for(n, CLUSTER_FAMILY_NONE), slice_str("10.0.0.2:1234")));
    assert_true(slice_equal(n->ip, slice_str("10.0.0.2")));
    /* They go with a header that has none. */
    inject_addresses(net, VALKEY_FLAGS, false, true);
    n = &test_net_view(net, 0)->nodes[CLUSTER_VIEW_SELF + 1];
    assert_true(
        slice_equal(cluster_redirect_for(n, CLUSTER_FAMILY_IP4), slice_str("10.0.0.2:6379")));
    test_net_free(net);
}

static void shard_ids_travel(void **state)
{
    struct test_net *net = test_net_new(3, 14);
    test_net_join(net);
    test_net_spread(net, 2);
    test_net_run(net, 2000);
    assert_string_equal(cluster_self_shard_id(test_net_node(net, 0)),
                        cluster_self_shard_id(test_net_node(net, 2)));
    assert_string_not_equal(cluster_self_shard_id(test_net_node(net, 0)),
                            cluster_self_shard_id(test_net_node(net, 1)));
    test_net_free(net);
}

struct shards {
    const char *nodes[3], *ids[3];
    unsigned seen_as_replica;
};

/* Peers from Valkey 8.1 on drop a header that puts a node into another shard than its primary's. */
static bool shard_fits_role(void *ctx, unsigned from, unsigned to, const struct bus_message *m)
{
    struct shards *shards = ctx;
    struct bus_extension_iter i;
    struct bus_extension extension;
    const char *want = shards->ids[from];
    for (unsigned node = 0; m->header.replica_of && node < 3; node++)
        if (memcmp(shards->nodes[node], m->header.replica_of, BUS_NAME_SIZE) == 0)
            want = shards->ids[node];
    if (!bus_type_is_ping(m->header.type))
        return true;
    bus_extension_first(m, &i);
    while (bus_extension_next(&i, &extension))
        if (extension.type == BUS_EXT_SHARD_ID)
            assert_memory_equal(extension.name, want, BUS_NAME_SIZE);
    shards->seen_as_replica += m->header.replica_of != NULL;
    return true;
}

static void shard_id_is_shown_with_the_role(void **state)
{
    struct test_net *net = test_net_new(3, 16);
    char nodes[3][BUS_NAME_SIZE + 1], ids[3][BUS_NAME_SIZE + 1];
    struct shards shards = {.seen_as_replica = 0};
    test_net_join(net);
    for (unsigned i = 0; i < 3; i++) {
        strcpy(nodes[i], cluster_self_id(test_net_node(net, i)));
        strcpy(ids[i], cluster_self_shard_id(test_net_node(net, i)));
        shards.nodes[i] = nodes[i];
        shards.ids[i] = ids[i];
    }
    test_net_watch(net, shard_fits_role, &shards);
    test_net_disk(net, 1, 800, true); /* headers go out meanwhile */
    assert_string_equal(test_net_command(net, 1, "replicate %s", nodes[0]), "+OK\r\n");
    test_net_run(net, 1000);
    assert_true(shards.seen_as_replica > 0);
    assert_string_equal(test_net_command(net, 1, "replicate %s", nodes[2]), "+OK\r\n");
    test_net_run(net, 1000);
    test_net_free(net);
}

static bool gossip_tells_no_pong(void *ctx, unsigned from, unsigned to, const struct bus_message *m)
{
    struct bus_gossip_iter i;
    struct bus_gossip entry;
    if (!bus_type_is_ping(m->header.type))
        return true;
    bus_gossip_first(m, &i);
    while (bus_gossip_next(&i, &entry)) {
        assert_int_equal(entry.pong_received_s, 0);
        ++*(unsigned *)ctx;
    }
    return true;
}

/* A stock node asks those next of whose last PONG it heard longest ago: with our fresh times it
 * asked nobody but us, and a new hostname took as long as 25 s from one stock node to another. */
static void small_clusters_ask_for_themselves(void **state)
{
    struct test_net *net = test_net_new(4, 17);
    unsigned entries = 0;
    test_net_watch(net, gossip_tells_no_pong, &entries);
    test_net_without_records(net, 3);
    test_net_join(net);
    test_net_run(net, 2000);
    assert_true(entries > 100);
    test_net_free(net);
}

static void same_seed_same_story(void **state)
{
    char first[8192] = "";
    for (unsigned run = 0; run < 2; run++) {
        struct test_net *net = test_net_new(5, 77);
        test_net_loss(net, 20);
        test_net_join(net);
        test_net_run(net, 5000);
        const char *nodes = test_net_command(net, 3, "nodes");
        if (run == 0)
            strncpy(first, nodes, sizeof(first) - 1);
        else
            assert_string_equal(nodes, first);
        test_net_free(net);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(two_nodes_meet),
        cmocka_unit_test(ten_nodes_join),
        cmocka_unit_test(join_under_loss),
        cmocka_unit_test(meet_is_repeated),
        cmocka_unit_test(introducer_crashes_before_it_announces_the_newcomer),
        cmocka_unit_test(a_newcomer_does_not_meet_a_node_that_has_left),
        cmocka_unit_test(one_meet_on_each_link),
        cmocka_unit_test(meeting_oneself_or_nobody_ends),
        cmocka_unit_test(forgotten_node_stays_away_for_a_minute),
        cmocka_unit_test(forgotten_node_is_forgotten_by_all),
        cmocka_unit_test(forgotten_node_can_join_anew),
        cmocka_unit_test(forgotten_node_that_is_back_stays),
        cmocka_unit_test(forgotten_node_that_is_back_survives_a_restart),
        cmocka_unit_test(forgotten_node_comes_back),
        cmocka_unit_test(reset_clears_the_forgotten_nodes),
        cmocka_unit_test(moved_node_is_followed),
        cmocka_unit_test(moved_node_outside_the_allowed_networks_is_not),
        cmocka_unit_test(restarted_nodes_find_each_other),
        cmocka_unit_test(another_id_at_the_address),
        cmocka_unit_test(moved_nodes_find_each_other_after_a_restart),
        cmocka_unit_test(hostnames_travel),
        cmocka_unit_test(clients_are_told_by_their_family),
        cmocka_unit_test(shard_ids_travel),
        cmocka_unit_test(shard_id_is_shown_with_the_role),
        cmocka_unit_test(small_clusters_ask_for_themselves),
        cmocka_unit_test(same_seed_same_story),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
