/* Who owns a slot: assignment, claims, UPDATE, epochs and their collisions, moves, what is shown
 * when. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include "cluster_test_net.h"

static struct test_net *primaries(unsigned count, uint64_t seed)
{
    struct test_net *net = test_net_new(count, seed);
    test_net_join(net);
    test_net_spread(net, count);
    return net;
}

static const char *id_of(struct test_net *net, unsigned i)
{
    return cluster_self_id(test_net_node(net, i));
}

static void assert_owner(struct test_net *net, unsigned count, unsigned slot, int owner)
{
    for (unsigned i = 0; i < count; i++)
        if (test_net_running(net, i))
            assert_int_equal(test_net_owner(net, i, slot), owner);
}

static void slots_spread_and_are_served(void **state)
{
    struct test_net *net = primaries(3, 1);
    assert_owner(net, 3, 0, 0);
    assert_owner(net, 3, 6000, 1);
    assert_owner(net, 3, 16383, 2);
    const struct cluster_view *view = test_net_view(net, 1);
    assert_true(view->ok && view->primary);
    assert_int_equal(cluster_view_entry(view, 6000), CLUSTER_VIEW_SELF);
    const struct cluster_view_node *owner = cluster_view_owner(view, cluster_view_entry(view, 0));
    assert_string_equal(owner->id, id_of(net, 0));
    assert_true(slice_equal(owner->redirect, slice_str("10.0.0.1:6379")));
    test_net_free(net);
}

/* All start with epoch 0: the smaller ids move on until all differ. */
static void epoch_collisions_resolve(void **state)
{
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct test_net *net = test_net_new(6, seed);
        test_net_join(net);
        test_net_run(net, 4000);
        for (unsigned i = 0; i < 6; i++)
            for (unsigned j = 0; j < i; j++)
                assert_int_not_equal(cluster_config_epoch(test_net_node(net, i)),
                                     cluster_config_epoch(test_net_node(net, j)));
        test_net_free(net);
    }
}

/* Moves one slot as redis-cli does; the target's new epoch makes the third node believe it. */
static void setslot_moves_a_slot(void **state)
{
    struct test_net *net = primaries(3, 2);
    uint64_t epoch = cluster_config_epoch(test_net_node(net, 1));
    assert_string_equal(test_net_command(net, 1, "setslot 5 importing %s", id_of(net, 0)),
                        "+OK\r\n");
    assert_string_equal(test_net_command(net, 0, "setslot 5 migrating %s", id_of(net, 1)),
                        "+OK\r\n");
    const struct cluster_view *view = test_net_view(net, 0);
    assert_int_equal(cluster_view_entry(view, 5), CLUSTER_VIEW_SELF | CLUSTER_VIEW_MIGRATING);
    assert_string_equal(cluster_view_move_peer(view, 5)->id, id_of(net, 1));
    assert_null(cluster_view_move_peer(view, 6));
    view = test_net_view(net, 1);
    assert_true(cluster_view_entry(view, 5) & CLUSTER_VIEW_IMPORTING);
    assert_string_equal(cluster_view_move_peer(view, 5)->id, id_of(net, 0));
    char marker[80];
    snprintf(marker, sizeof(marker), "[5->-%s]", id_of(net, 1));
    assert_non_null(strstr(test_net_command(net, 0, "nodes"), marker));

    test_net_keys(net, 0, 5, 7);
    assert_non_null(strstr(test_net_command(net, 0, "setslot 5 node %s", id_of(net, 1)),
                           "while I still hold keys"));
    test_net_keys(net, 0, 5, 0);
    test_net_keys(net, 1, 5, 7);
    assert_string_equal(test_net_command(net, 1, "setslot 5 node %s", id_of(net, 1)), "+OK\r\n");
    assert_string_equal(test_net_command(net, 0, "setslot 5 node %s", id_of(net, 1)), "+OK\r\n");
    assert_true(cluster_config_epoch(test_net_node(net, 1)) > epoch);
    test_net_run(net, 1000);
    assert_owner(net, 3, 5, 1);
    assert_int_equal(cluster_view_entry(test_net_view(net, 1), 5), CLUSTER_VIEW_SELF);
    assert_null(strstr(test_net_command(net, 0, "nodes"), "->-"));
    assert_true(test_net_all_ok(net));
    test_net_free(net);
}

struct replies {
    struct test_net *net;
    uint64_t last_ms;
};

static void reply_note(void *ctx, unsigned node, const struct cluster_action *action)
{
    struct replies *replies = ctx;
    if (action->kind == CLUSTER_ACTION_REPLY)
        replies->last_ms = test_net_now_ms(replies->net);
}

/* How long the reply took. */
static uint64_t setslot_ms(struct replies *replies, unsigned node, const char *words)
{
    uint64_t start_ms = test_net_now_ms(replies->net);
    assert_string_equal(test_net_command(replies->net, node, "setslot %s", words), "+OK\r\n");
    return replies->last_ms - start_ms;
}

/* redis-cli --cluster reshard sends two of these for each slot, then NODE to every primary. */
static void setslot_waits_for_one_save_at_most(void **state)
{
    struct test_net *net = primaries(3, 22);
    struct replies replies = {.net = net};
    char words[3][80];
    snprintf(words[0], sizeof(words[0]), "5 importing %s", id_of(net, 0));
    snprintf(words[1], sizeof(words[1]), "5 migrating %s", id_of(net, 1));
    snprintf(words[2], sizeof(words[2]), "5 node %s", id_of(net, 1));
    test_net_run(net, 2000); /* nothing is on its way to a disk */
    test_net_disk(net, 0, 2000, true);
    test_net_disk(net, 1, 2000, true);
    test_net_disk(net, 2, 2000, true);
    test_net_watch_actions(net, reply_note, &replies);
    assert_true(setslot_ms(&replies, 1, words[0]) <= 1);
    assert_true(cluster_view_entry(test_net_view(net, 1), 5) & CLUSTER_VIEW_IMPORTING);
    assert_true(setslot_ms(&replies, 0, words[1]) <= 1);
    assert_true(cluster_view_entry(test_net_view(net, 0), 5) & CLUSTER_VIEW_MIGRATING);
    assert_true(setslot_ms(&replies, 0, "6 stable") <= 1);
    test_net_run(net, 5000);
    assert_in_range(setslot_ms(&replies, 1, words[2]), 2000, 2001);
    test_net_run(net, 1000);
    /* The old owner has heard of it, and saves it already; to the others it is nothing of theirs.
     */
    assert_in_range(setslot_ms(&replies, 0, words[2]), 500, 1500);
    assert_true(setslot_ms(&replies, 2, words[2]) <= 1);
    test_net_run(net, 5000);
    assert_owner(net, 3, 5, 1);
    test_net_free(net);
}

/* What is not waited for is saved all the same. */
static void moves_outlive_a_restart(void **state)
{
    struct test_net *net = primaries(2, 23);
    assert_string_equal(test_net_command(net, 1, "setslot 5 importing %s", id_of(net, 0)),
                        "+OK\r\n");
    test_net_run(net, 200);
    test_net_crash(net, 1);
    test_net_restart(net, 1);
    assert_non_null(strstr(test_net_command(net, 1, "nodes"), "[5-<-"));
    test_net_free(net);
}

/* Keys may leave as soon as it is answered. A plain owner would say that they are nowhere. */
static void a_slot_that_leaves_is_saved_at_once(void **state)
{
    struct test_net *net = primaries(2, 23);
    test_net_run(net, 2000); /* nothing is on its way to a disk */
    test_net_disk(net, 0, 5, true);
    assert_string_equal(test_net_command(net, 0, "setslot 5 migrating %s", id_of(net, 1)),
                        "+OK\r\n");
    test_net_run(net, 10);
    test_net_crash(net, 0);
    test_net_restart(net, 0);
    assert_non_null(strstr(test_net_command(net, 0, "nodes"), "[5->-"));
    test_net_free(net);
}

struct first_show {
    struct test_net *net;
    unsigned node, slot;
    uint64_t epoch;             /* the node's own, before */
    uint64_t slot_ms, epoch_ms; /* when a frame of the node showed it first; 0: not yet */
};

static bool note_first_show(void *ctx, unsigned from, unsigned to, const struct bus_message *m)
{
    struct first_show *first = ctx;
    if (from != first->node)
        return true;
    if (!first->slot_ms && bus_slot_get(m->header.slots, first->slot))
        first->slot_ms = test_net_now_ms(first->net);
    if (!first->epoch_ms && m->header.config_epoch != first->epoch)
        first->epoch_ms = test_net_now_ms(first->net);
    return true;
}

/* What `redis-cli --cluster fix` tells the node that it chose, of three that know each other. */
static void take_slot_quietly(struct test_net *net, unsigned node, unsigned slot)
{
    assert_string_equal(test_net_command(net, node, "delslots %u", slot), "+OK\r\n");
    assert_string_equal(test_net_command(net, node, "addslots %u", slot), "+OK\r\n");
    assert_memory_equal(test_net_command(net, node, "bumpepoch"), "+BUMPED", 7);
}

/* As stock nodes, we tell nobody of ADDSLOTS and BUMPEPOCH; the others hear of it later. */
static void slots_added_are_not_told_at_once(void **state)
{
    struct test_net *net = primaries(3, 21);
    struct first_show first = {net, 1, 5, cluster_config_epoch(test_net_node(net, 1)), 0, 0};
    test_net_keys(net, 0, 5, 3);
    test_net_watch(net, note_first_show, &first);
    take_slot_quietly(net, 1, 5);
    uint64_t done_ms = test_net_now_ms(net);
    assert_int_equal(cluster_view_entry(test_net_view(net, 1), 5), CLUSTER_VIEW_SELF);
    test_net_run(net, 950);
    assert_true(first.slot_ms == 0 && first.epoch_ms == 0);
    assert_int_equal(test_net_owner(net, 0, 5), 0);
    test_net_run(net, 300);
    assert_in_range(first.slot_ms, done_ms + 950, done_ms + 1200);
    assert_int_equal(first.epoch_ms, first.slot_ms);
    assert_owner(net, 3, 5, 1);
    assert_int_equal(test_net_deleted(net), 0);
    test_net_run(net, 1000);
    assert_int_equal(test_net_deleted(net), 1);
    test_net_free(net);
}

/* What must be known at once is, and takes with it what was kept quiet. */
static void imported_slot_is_told_at_once(void **state)
{
    struct test_net *net = primaries(3, 22);
    test_net_command(net, 2, "bumpepoch"); /* so that node 1 does not have the greatest epoch */
    test_net_run(net, 1500);
    test_net_command(net, 1, "setslot 6 importing %s", id_of(net, 0));
    test_net_partition(net, 1 << 1); /* no header of the owner comes between the commands */
    take_slot_quietly(net, 1, 5);
    test_net_partition(net, 0);
    test_net_run(net, 50);
    assert_owner(net, 1, 5, 0);
    test_net_command(net, 1, "setslot 6 node %s", id_of(net, 1));
    test_net_run(net, 20);
    assert_owner(net, 3, 5, 1);
    assert_owner(net, 3, 6, 1);
    test_net_free(net);
}

/* A stock node may be heard of before the tool comes to us: then, too, it finds our keys. */
static void lost_slot_keeps_its_keys_for_an_import(void **state)
{
    struct test_net *net = primaries(3, 23);
    test_net_keys(net, 0, 5, 3);
    test_net_keys(net, 0, 6, 3);
    for (unsigned slot = 5; slot <= 6; slot++) {
        test_net_command(net, 1, "setslot %u importing %s", slot, id_of(net, 0));
        test_net_command(net, 1, "setslot %u node %s", slot, id_of(net, 1));
    }
    test_net_run(net, 300);
    assert_owner(net, 3, 5, 1);
    assert_string_equal(test_net_command(net, 0, "delslots 5"), "+OK\r\n");
    assert_string_equal(test_net_command(net, 0, "setslot 5 node %s", id_of(net, 1)), "+OK\r\n");
    assert_string_equal(test_net_command(net, 0, "setslot 5 importing %s", id_of(net, 1)),
                        "+OK\r\n");
    assert_int_equal(test_net_deleted(net), 0);
    test_net_run(net, 3000);
    assert_int_equal(test_net_deleted(net), 1); /* slot 6 */
    test_net_free(net);
}

/* A node that was away claims what it has lost: it is told, and drops the keys. */
static void stale_claimant_gets_an_update(void **state)
{
    struct test_net *net = primaries(3, 3);
    test_net_keys(net, 0, 5, 3);
    test_net_run(net, 1000);
    test_net_crash(net, 0);
    /* Node 1 takes the slot over, with an epoch that is greater. */
    test_net_command(net, 1, "setslot 5 importing %s",
                     cluster_slot_owner(test_net_node(net, 1), 5));
    test_net_command(net, 1, "setslot 5 node %s", id_of(net, 1));
    test_net_run(net, 1000);
    test_net_restart(net, 0);
    assert_int_equal(test_net_owner(net, 0, 5), 0);
    test_net_run(net, 6000);
    assert_owner(net, 3, 5, 1);
    assert_owner(net, 3, 6, 0);
    assert_int_equal(test_net_deleted(net), 1);
    test_net_free(net);
}

/* All its slots are taken: it follows the one that has them. */
static void primary_without_slots_follows_the_new_owner(void **state)
{
    struct test_net *net = test_net_new(3, 4);
    test_net_join(net);
    test_net_command(net, 0, "addslots 0");
    test_net_command(net, 1, "addslotsrange 1 16383");
    test_net_command(net, 0, "bumpepoch");
    test_net_command(net, 1, "bumpepoch");
    test_net_run(net, 3000);
    test_net_keys(net, 0, 0, 9);
    test_net_command(net, 1, "setslot 0 importing %s", id_of(net, 0));
    test_net_command(net, 1, "setslot 0 node %s", id_of(net, 1));
    test_net_run(net, 3000);
    assert_string_equal(cluster_primary_id(test_net_node(net, 0)), id_of(net, 1));
    assert_int_equal(test_net_flags(net, 2, 0), BUS_NODE_SLAVE);
    assert_int_equal(test_net_view(net, 0)->primary, false);
    /* The data goes with the full copy, not before. */
    assert_int_equal(test_net_deleted(net), 0);
    test_net_free(net);
}

/* What its owner does not claim any more stays with it, and goes to the first who does. */
static void slot_not_claimed_by_its_owner_is_free(void **state)
{
    struct test_net *net = primaries(3, 5);
    test_net_command(net, 2, "bumpepoch");
    test_net_command(net, 2, "delslots 16383");
    test_net_run(net, 2000);
    assert_int_equal(test_net_owner(net, 0, 16383), 2);
    assert_int_equal(test_net_owner(net, 2, 16383), -1);
    /* Node 0's epoch is smaller than node 2's, but node 2 does not want the slot. */
    test_net_command(net, 0, "delslots 16383");
    test_net_command(net, 0, "addslots 16383");
    test_net_run(net, 3000);
    assert_owner(net, 3, 16383, 0);
    test_net_free(net);
}

/* Nothing is shown before it is durable; test_net checks each frame. */
static void slow_disk_delays_what_is_shown(void **state)
{
    struct test_net *net = test_net_new(2, 6);
    test_net_join(net);
    test_net_run(net, 2500);
    test_net_disk(net, 0, 500, true);
    uint64_t start_ms = test_net_now_ms(net);
    assert_string_equal(test_net_command(net, 0, "addslots 7"), "+OK\r\n");
    assert_true(test_net_now_ms(net) - start_ms >= 500);
    test_net_run(net, 1000);
    assert_int_equal(test_net_owner(net, 1, 7), 0);
    /* PING went on meanwhile. */
    assert_int_equal(test_net_flags(net, 1, 0), BUS_NODE_MASTER);
    test_net_free(net);
}

static void broken_disk_shows_nothing(void **state)
{
    struct test_net *net = test_net_new(2, 7);
    test_net_join(net);
    test_net_run(net, 2500);
    uint64_t epoch = cluster_config_epoch(test_net_node(net, 0));
    test_net_disk(net, 0, 2, false);
    assert_non_null(strstr(test_net_command(net, 0, "addslots 7"), "-ERR error saving"));
    assert_int_equal(cluster_view_entry(test_net_view(net, 0), 7), CLUSTER_VIEW_NONE);
    test_net_command(net, 0, "bumpepoch");
    test_net_run(net, 5000);
    assert_int_equal(test_net_owner(net, 1, 7), -1);
    struct cluster_peer peer;
    assert_true(cluster_peer_get(test_net_node(net, 1), id_of(net, 0), &peer));
    assert_true(peer.config_epoch <= epoch);
    assert_true(test_net_alarms(net) > 0);
    test_net_disk(net, 0, 2, true);
    test_net_run(net, 3000);
    assert_int_equal(test_net_owner(net, 1, 7), 0);
    assert_int_equal(cluster_view_entry(test_net_view(net, 0), 7), CLUSTER_VIEW_SELF);
    test_net_free(net);
}

/* What a node's views say of a slot, one after the other. */
struct shown {
    unsigned node, slot, count;
    unsigned entries[16];
    uint16_t primary; /* whom the first one says that the node follows */
    char peer[BUS_NAME_SIZE + 1];
};

static void note_shown(void *ctx, unsigned node, const struct cluster_action *action)
{
    struct shown *s = ctx;
    if (node != s->node || action->kind != CLUSTER_ACTION_VIEW)
        return;
    unsigned entry = cluster_view_entry(action->view, s->slot);
    const struct cluster_view_node *peer = cluster_view_move_peer(action->view, s->slot);
    if (s->count > 0 && s->entries[s->count - 1] == entry)
        return;
    if (peer)
        memcpy(s->peer, peer->id, sizeof(s->peer));
    if (s->count == 0)
        s->primary = action->view->self_primary;
    assert_true(s->count < 16);
    s->entries[s->count++] = entry;
}

/* Clients whom the source sends here by ASK are served before, while and after the slot becomes
 * ours: until nodes.conf is durable the import goes on. */
static void imported_slot_is_never_nobodys(void **state)
{
    struct test_net *net = primaries(3, 13);
    test_net_command(net, 1, "setslot 5 importing %s", id_of(net, 0));
    unsigned importing = cluster_view_entry(test_net_view(net, 1), 5);
    assert_true(importing & CLUSTER_VIEW_IMPORTING);
    struct shown s = {.node = 1, .slot = 5};
    test_net_watch_actions(net, note_shown, &s);
    test_net_disk(net, 1, 300, true);
    assert_string_equal(test_net_command(net, 1, "setslot 5 node %s", id_of(net, 1)), "+OK\r\n");
    assert_int_equal(s.count, 2);
    assert_int_equal(s.entries[0], importing);
    assert_string_equal(s.peer, id_of(net, 0));
    assert_int_equal(s.entries[1], CLUSTER_VIEW_SELF);
    /* Nobody's before it is ours, and without an import. */
    test_net_command(net, 1, "delslots 5");
    s = (struct shown){.node = 1, .slot = 5};
    test_net_command(net, 1, "addslots 5");
    assert_int_equal(s.count, 2);
    assert_int_equal(s.entries[0], CLUSTER_VIEW_NONE);
    assert_int_equal(s.entries[1], CLUSTER_VIEW_SELF);
    test_net_watch_actions(net, NULL, NULL);
    test_net_free(net);
}

/* A slot that is taken without an import, and a disk that fails meanwhile. */
static void taken_slot_is_its_owners_until_it_is_ours(void **state)
{
    struct test_net *net = primaries(3, 14);
    unsigned owner = cluster_view_entry(test_net_view(net, 1), 5);
    test_net_disk(net, 1, 2, false);
    test_net_command(net, 1, "setslot 5 node %s", id_of(net, 1));
    assert_int_equal(cluster_view_entry(test_net_view(net, 1), 5), owner);
    test_net_disk(net, 1, 2, true);
    test_net_run(net, 3000);
    assert_int_equal(cluster_view_entry(test_net_view(net, 1), 5), CLUSTER_VIEW_SELF);
    test_net_free(net);
}

/* A replica that wins goes on as a replica until it may show that it has won. */
static void promoted_replica_shows_the_old_owner_until_then(void **state)
{
    struct test_net *net = test_net_new(4, 15);
    test_net_join(net);
    test_net_spread(net, 3);
    test_net_run(net, 1000);
    assert_string_equal(cluster_primary_id(test_net_node(net, 3)), id_of(net, 0));
    unsigned owner = cluster_view_entry(test_net_view(net, 3), 5);
    struct shown s = {.node = 3, .slot = 5};
    test_net_watch_actions(net, note_shown, &s);
    test_net_disk(net, 3, 500, true);
    assert_string_equal(test_net_command(net, 3, "failover takeover"), "+OK\r\n");
    test_net_run(net, 1000);
    assert_int_equal(s.count, 2);
    assert_int_equal(s.entries[0], owner);
    assert_int_equal(s.primary, owner);
    assert_int_equal(s.entries[1], CLUSTER_VIEW_SELF);
    assert_int_equal(test_net_view(net, 3)->self_primary, CLUSTER_VIEW_SELF);
    test_net_watch_actions(net, NULL, NULL);
    test_net_free(net);
}

static bool expect_primary(void *ctx, unsigned from, unsigned to, const struct bus_message *m)
{
    if (from == 0)
        assert_true(!m->header.replica_of && bus_slot_get(m->header.slots, 5));
    return true;
}

/* A primary is demoted and takes over again before its lcores have seen the first change. */
static void undone_demotion_is_not_announced(void **state)
{
    struct test_net *net = test_net_new(4, 16);
    test_net_join(net);
    test_net_spread(net, 3);
    test_net_run(net, 1000);
    test_net_views_late(net, 0, 300);
    test_net_watch(net, expect_primary, NULL);
    assert_string_equal(test_net_command(net, 3, "failover takeover"), "+OK\r\n");
    test_net_run(net, 100);
    assert_false(cluster_is_primary(test_net_node(net, 0)));
    assert_string_equal(test_net_command(net, 0, "failover takeover"), "+OK\r\n");
    test_net_run(net, 2000);
    assert_owner(net, 4, 5, 0);
    test_net_free(net);
}

/* The disk hangs just when the votes are in. */
static bool hang_at_the_vote(void *ctx, unsigned from, unsigned to, const struct bus_message *m)
{
    if (m->header.type == BUS_AUTH_ACK)
        test_net_disk(ctx, to, 5000, true);
    return true;
}

/* An election that cannot be made durable in time is void: the old primary is back and serves, and
 * would lose what it took meanwhile (found by simulation: seed 3106). */
static void election_is_given_up_when_the_disk_hangs(void **state)
{
    struct test_net *net = test_net_new(4, 12);
    test_net_join(net);
    test_net_spread(net, 3);
    test_net_run(net, 1000);
    test_net_watch(net, hang_at_the_vote, net);
    test_net_crash(net, 0);
    test_net_run(net, 2000);
    test_net_watch(net, NULL, NULL);
    test_net_disk(net, 3, 2, true);
    test_net_restart(net, 0);
    unsigned alarms = test_net_alarms(net);
    assert_true(alarms > 0);
    test_net_run(net, 10000);
    assert_owner(net, 4, 0, 0);
    assert_string_equal(cluster_primary_id(test_net_node(net, 3)), id_of(net, 0));
    assert_true(test_net_all_ok(net));
    test_net_free(net);
}

/* What is durable comes back; epochs never go down. */
static void restart_keeps_slots_and_epochs(void **state)
{
    struct test_net *net = primaries(4, 8);
    test_net_run(net, 1000);
    uint64_t current[4], config[4];
    for (unsigned i = 0; i < 4; i++) {
        current[i] = cluster_current_epoch(test_net_node(net, i));
        config[i] = cluster_config_epoch(test_net_node(net, i));
        test_net_crash(net, i);
    }
    for (unsigned i = 0; i < 4; i++) {
        test_net_restart(net, i);
        assert_true(cluster_current_epoch(test_net_node(net, i)) >= current[i]);
        assert_int_equal(cluster_config_epoch(test_net_node(net, i)), config[i]);
    }
    assert_int_not_equal(test_net_until(net, 10000, test_net_all_ok), UINT64_MAX);
    assert_true(test_net_agrees(net));
    assert_owner(net, 4, 0, 0);
    assert_owner(net, 4, 16383, 3);
    test_net_free(net);
}

static void replica_shows_its_primary(void **state)
{
    struct test_net *net = test_net_new(4, 9);
    test_net_join(net);
    test_net_spread(net, 3);
    assert_string_equal(cluster_primary_id(test_net_node(net, 3)), id_of(net, 0));
    assert_int_equal(test_net_view(net, 3)->primary, false);
    const struct cluster_view *view = test_net_view(net, 3);
    assert_string_equal(view->nodes[view->self_primary].id, id_of(net, 0));
    assert_int_equal(cluster_view_entry(view, 0) & CLUSTER_VIEW_OWNER, view->self_primary);
    for (unsigned i = 0; i < 3; i++)
        assert_int_equal(test_net_flags(net, i, 3), BUS_NODE_SLAVE);
    test_net_run(net, 1000);
    test_net_crash(net, 3);
    test_net_restart(net, 3);
    assert_string_equal(cluster_primary_id(test_net_node(net, 3)), id_of(net, 0));
    test_net_run(net, 2000);
    assert_true(test_net_all_ok(net));
    test_net_free(net);
}

/* The replica of a primary that loses all its slots goes where they went. */
static void replica_follows_the_slots(void **state)
{
    struct test_net *net = test_net_new(4, 10);
    test_net_join(net);
    test_net_command(net, 0, "addslots 0");
    test_net_command(net, 1, "addslotsrange 1 16383");
    test_net_command(net, 0, "bumpepoch");
    test_net_command(net, 1, "bumpepoch");
    test_net_run(net, 3000);
    test_net_command(net, 2, "replicate %s", id_of(net, 0));
    test_net_run(net, 1000);
    test_net_command(net, 1, "setslot 0 importing %s", id_of(net, 0));
    test_net_command(net, 1, "setslot 0 node %s", id_of(net, 1));
    test_net_run(net, 3000);
    assert_string_equal(cluster_primary_id(test_net_node(net, 2)), id_of(net, 1));
    test_net_free(net);
}

static void reset_forgets_everything(void **state)
{
    struct test_net *net = primaries(3, 11);
    char id[BUS_NAME_SIZE + 1];
    strcpy(id, id_of(net, 2));
    test_net_keys(net, 2, 16000, 1);
    assert_non_null(strstr(test_net_command(net, 2, "reset hard"), "containing keys"));
    test_net_keys(net, 2, 16000, 0);
    assert_string_equal(test_net_command(net, 2, "reset soft"), "+OK\r\n");
    assert_string_equal(id_of(net, 2), id);
    assert_int_equal(cluster_node_count(test_net_node(net, 2)), 1);
    assert_int_equal(test_net_owner(net, 2, 16000), -1);
    assert_string_equal(test_net_command(net, 2, "reset hard"), "+OK\r\n");
    assert_string_not_equal(id_of(net, 2), id);
    assert_int_equal(cluster_current_epoch(test_net_node(net, 2)), 0);
    test_net_run(net, 100);
    test_net_crash(net, 2);
    test_net_restart(net, 2);
    assert_string_not_equal(id_of(net, 2), id);
    test_net_free(net);
}

/* Both sides of a partition change something: all agree again in bounded time. */
static void maps_converge_after_a_partition(void **state)
{
    for (uint64_t seed = 20; seed < 30; seed++) {
        struct test_net *net = primaries(5, seed);
        test_net_partition(net, 1u << 0 | 1u << 1);
        test_net_run(net, 500);
        test_net_command(net, 0, "setslot 16383 importing %s", id_of(net, 4));
        test_net_command(net, 0, "setslot 16383 node %s", id_of(net, 0));
        test_net_command(net, 3, "setslot 16383 importing %s", id_of(net, 4));
        test_net_command(net, 3, "setslot 16383 node %s", id_of(net, 3));
        test_net_run(net, 3000);
        test_net_partition(net, 0);
        uint64_t ms = test_net_until(net, 9000, test_net_agrees);
        assert_int_not_equal(ms, UINT64_MAX);
        test_net_run(net, 2000);
        assert_true(test_net_agrees(net));
        for (unsigned i = 0; i < 5; i++)
            for (unsigned j = 0; j < i; j++)
                assert_int_not_equal(cluster_config_epoch(test_net_node(net, i)),
                                     cluster_config_epoch(test_net_node(net, j)));
        test_net_free(net);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(slots_spread_and_are_served),
        cmocka_unit_test(slot_not_claimed_by_its_owner_is_free),
        cmocka_unit_test(epoch_collisions_resolve),
        cmocka_unit_test(setslot_moves_a_slot),
        cmocka_unit_test(moves_outlive_a_restart),
        cmocka_unit_test(a_slot_that_leaves_is_saved_at_once),
        cmocka_unit_test(slots_added_are_not_told_at_once),
        cmocka_unit_test(lost_slot_keeps_its_keys_for_an_import),
        cmocka_unit_test(stale_claimant_gets_an_update),
        cmocka_unit_test(primary_without_slots_follows_the_new_owner),
        cmocka_unit_test(slow_disk_delays_what_is_shown),
        cmocka_unit_test(broken_disk_shows_nothing),
        cmocka_unit_test(taken_slot_is_its_owners_until_it_is_ours),
        cmocka_unit_test(promoted_replica_shows_the_old_owner_until_then),
        cmocka_unit_test(undone_demotion_is_not_announced),
        cmocka_unit_test(election_is_given_up_when_the_disk_hangs),
        cmocka_unit_test(restart_keeps_slots_and_epochs),
        cmocka_unit_test(replica_shows_its_primary),
        cmocka_unit_test(replica_follows_the_slots),
        cmocka_unit_test(reset_forgets_everything),
        cmocka_unit_test(maps_converge_after_a_partition),
    };
    /* With records, these moves wait for the witnesses: see sync_transfer_test.c. */
    const struct CMUnitTest without_records[] = {
        cmocka_unit_test(setslot_waits_for_one_save_at_most),
        cmocka_unit_test(imported_slot_is_told_at_once),
        cmocka_unit_test(imported_slot_is_never_nobodys),
    };
    int failed = TEST_NET_RUN_BOTH(tests);
    return failed + cmocka_run_group_tests(without_records, test_net_use_epochs_only, NULL);
}
