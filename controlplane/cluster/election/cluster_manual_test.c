/* Manual failover as timelines: primaries 0, 1, 2 and their replicas 3, 4, 5. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdio.h>
#include <string.h>
#include "cluster_core.h"
#include "cluster_test_trace.h"

static struct test_net *net;
static struct test_trace *trace;

static int begin(void **state)
{
    (void)state;
    net = test_net_new(6, 11);
    trace = trace_new(net, 6);
    test_net_join(net);
    test_net_spread(net, 3);
    test_net_run(net, 1000);
    trace_begin(trace);
    return 0;
}

static int end(void **state)
{
    (void)state;
    trace_free(trace);
    test_net_free(net);
    return 0;
}

static void failover(unsigned node, const char *how, const char *reply)
{
    assert_string_equal(test_net_command(net, node, "failover%s%s", *how ? " " : "", how), reply);
}

static int owner(void)
{
    assert_true(test_net_agrees(net));
    return test_net_owner(net, 3, 0);
}

static uint64_t started(unsigned i)
{
    return cluster_counts_get(test_net_node(net, i))->elections_started;
}

/* Loses count frames of a type between two nodes, with their link. */
struct loss {
    unsigned from, to;
    int type;
    unsigned count;
};

static bool lose(void *ctx, unsigned from, unsigned to, const struct bus_message *m)
{
    struct loss *loss = ctx;
    if (from != loss->from || to != loss->to || m->header.type != loss->type || loss->count == 0)
        return true;
    loss->count--;
    return false;
}

/* Nothing is written after S, and the replica has it all. */
static void the_primary_stops_and_the_replica_takes_over(void **state)
{
    (void)state;
    failover(3, "", "+OK\r\n");
    test_net_run(net, 3000);
    assert_true(trace_is(trace, NULL,
                         "[   0] 3 reserves +1\n"
                         "[   2] 3 > 0: mfstart\n"
                         "[   2] 0 pauses\n"
                         "[   3] 0 shows paused\n"
                         "[   3] 3 > 0 1 2 4 5: auth-req +1 force\n"
                         "[   3] 0 persists vote +1\n"
                         "[   3] 1 persists vote +1\n"
                         "[   3] 2 persists vote +1\n"
                         "[   5] 0 > 3: auth-ack +1\n"
                         "[   5] 1 > 3: auth-ack +1\n"
                         "[   5] 2 > 3: auth-ack +1\n"
                         "[   6] 3 wins\n"
                         "[   6] 3 follows nobody\n"
                         "[   6] 3 persists vote +1\n"
                         "[   8] 3 shows master +1\n"
                         "[   8] 0 unpauses\n"
                         "[  10] 0 follows 3\n"
                         "[  10] 0 shows replica of 3\n"));
    assert_int_equal(owner(), 3);
    assert_true(test_net_all_ok(net));
    /* And back. */
    failover(0, "", "+OK\r\n");
    test_net_run(net, 2500);
    assert_int_equal(owner(), 0);
}

/* The replica is behind: it asks for votes when it has all that the primary had at the stop. */
static void the_replica_catches_up_first(void **state)
{
    (void)state;
    test_net_replica_stop(net, 3, true);
    test_net_write(net, 0, 1000);
    test_net_run(net, 300);
    trace_begin(trace);
    failover(3, "", "+OK\r\n");
    test_net_run(net, 2000);
    uint64_t final = test_net_offset(net, 0);
    assert_int_equal(started(3), 0);
    test_net_run(net, 1000);
    assert_int_equal(test_net_offset(net, 0), final);
    test_net_replica_stop(net, 3, false);
    test_net_run(net, 1000);
    assert_int_equal(owner(), 3);
    assert_true(test_net_offset(net, 3) >= final);
    assert_int_equal(started(3), 1);
}

static void writes_continue_while_the_replica_saves_its_epoch(void **state)
{
    (void)state;
    test_net_disk(net, 3, 900, true);
    failover(3, "", "+OK\r\n");
    test_net_run(net, 800);
    assert_true(trace_is(trace, NULL, "[   0] 3 reserves +1\n"));
    test_net_disk(net, 3, 2, true);
    test_net_run(net, 2000);
    assert_int_equal(owner(), 3);
}

static void both_give_up_after_5_s(void **state)
{
    (void)state;
    test_net_replica_stop(net, 3, true);
    test_net_write(net, 0, 1000);
    test_net_run(net, 300);
    trace_begin(trace);
    failover(3, "", "+OK\r\n");
    test_net_run(net, 8000);
    assert_true(trace_is(trace, NULL,
                         "[   0] 3 reserves +1\n"
                         "[   2] 3 > 0: mfstart\n"
                         "[   2] 0 pauses\n"
                         "[   3] 0 shows paused\n"
                         "[5000] 3 times out\n"
                         "[5002] 0 times out\n"
                         "[5002] 0 unpauses\n"));
    /* The next one is as the first. */
    test_net_replica_stop(net, 3, false);
    test_net_run(net, 300);
    failover(3, "", "+OK\r\n");
    test_net_run(net, 2000);
    assert_int_equal(owner(), 3);
}

/* The replica has asked, so it may have won: the primary waits for it, 10 s at most. A vote that
 * comes after the replica gave up is worth nothing. */
static void an_election_that_is_not_decided(void **state)
{
    (void)state;
    test_net_disk(net, 1, 7000, true);
    test_net_disk(net, 2, 7000, true);
    failover(3, "", "+OK\r\n");
    test_net_run(net, 13000);
    assert_true(trace_is(trace, "0",
                         "[   0] 0 pauses\n"
                         "[   1] 0 shows paused\n"
                         "[   2] 0 persists vote +1\n"
                         "[   4] 0 > 3: auth-ack +1\n"
                         "[10000] 0 times out\n"
                         "[10000] 0 unpauses\n"));
    assert_int_equal(started(3), 1);
    assert_int_equal(cluster_counts_get(test_net_node(net, 1))->votes_given, 1);
    assert_int_equal(owner(), 0);
}

/* Retries cannot extend the pause beyond 10 s, so this election would end after it. */
static void a_retry_at_the_end_of_the_longest_pause_starts_no_election(void **state)
{
    (void)state;
    test_net_replica_stop(net, 3, true);
    test_net_write(net, 0, 1000);
    test_net_run(net, 300);
    for (int i = 0; i < 3; i++) {
        failover(3, "", "+OK\r\n");
        test_net_run(net, 3200);
    }
    test_net_disk(net, 1, 800, true);
    test_net_disk(net, 2, 800, true);
    test_net_replica_stop(net, 3, false);
    failover(3, "", "+OK\r\n");
    test_net_run(net, 6000);
    assert_int_equal(started(3), 0);
    failover(3, "", "+OK\r\n");
    test_net_run(net, 4000);
    assert_int_equal(owner(), 3);
}

/* The votes for this retry would arrive at 10.4 s, after writes have resumed. */
static void a_retry_is_not_elected_after_the_pause(void **state)
{
    test_net_replica_stop(net, 3, true);
    test_net_write(net, 0, 1000);
    test_net_run(net, 300);
    for (int i = 0; i < 2; i++) {
        failover(3, "", "+OK\r\n");
        test_net_run(net, 2800);
    }
    test_net_disk(net, 1, 4800, true);
    test_net_disk(net, 2, 4800, true);
    test_net_replica_stop(net, 3, false);
    failover(3, "", "+OK\r\n");
    test_net_run(net, 6000);
    assert_int_equal(started(3), 0);
    assert_int_equal(owner(), 0);
}

static void a_lost_mfstart_is_sent_again(void **state)
{
    (void)state;
    struct loss loss = {3, 0, BUS_MFSTART, 1};
    trace_filter(trace, lose, &loss);
    failover(3, "", "+OK\r\n");
    test_net_run(net, 1000);
    assert_int_equal(loss.count, 0);
    assert_int_equal(owner(), 3);
}

static void force_asks_at_once(void **state)
{
    (void)state;
    test_net_crash(net, 0);
    test_net_run(net, 100); /* nobody suspects it yet */
    trace_begin(trace);
    failover(3, "force", "+OK\r\n");
    test_net_run(net, 800);
    assert_true(trace_is(trace, NULL,
                         "[   0] 3 reserves +1\n"
                         "[   2] 3 > 1 2 4 5: auth-req +1 force\n"
                         "[   2] 1 persists vote +1\n"
                         "[   2] 2 persists vote +1\n"
                         "[   4] 1 > 3: auth-ack +1\n"
                         "[   4] 2 > 3: auth-ack +1\n"
                         "[   4] 3 wins\n"
                         "[   4] 3 follows nobody\n"
                         "[   4] 3 persists vote +1\n"
                         "[   6] 3 shows master +1\n"));
    test_net_run(net, 2000);
    assert_int_equal(owner(), 3);
}

/* FORCE needs votes, TAKEOVER none. */
static void takeover_without_a_majority(void **state)
{
    (void)state;
    test_net_crash(net, 0);
    test_net_crash(net, 1);
    test_net_run(net, 2000);
    failover(3, "force", "+OK\r\n");
    test_net_run(net, 6000);
    assert_int_equal(owner(), 0);
    trace_begin(trace);
    failover(3, "takeover", "+OK\r\n");
    assert_true(trace_is(trace, "3",
                         "[   0] 3 takes over\n"
                         "[   0] 3 follows nobody\n"
                         "[   2] 3 shows master +1\n"));
    /* Which makes a majority again: the other shard needs no command. */
    test_net_run(net, 5000);
    assert_int_equal(owner(), 3);
    assert_int_equal(test_net_owner(net, 3, 16384 / 3), 4);
    assert_true(test_net_all_ok(net));
}

/* Both sides of a partition take the same epoch without asking: the smaller id moves on. */
static void takeovers_collide(void **state)
{
    (void)state;
    test_net_partition(net, 1 << 3);
    test_net_run(net, 2000);
    trace_begin(trace);
    failover(3, "takeover", "+OK\r\n");
    failover(4, "takeover", "+OK\r\n");
    test_net_run(net, 2000);
    struct cluster *a = test_net_node(net, 3), *b = test_net_node(net, 4);
    assert_int_equal(cluster_config_epoch(a), cluster_config_epoch(b));
    uint64_t epoch = cluster_config_epoch(a);
    bool a_moves = strcmp(cluster_self_id(a), cluster_self_id(b)) < 0;
    test_net_partition(net, 0);
    test_net_run(net, 5000);
    assert_true(test_net_agrees(net));
    assert_int_equal(test_net_owner(net, 5, 0), 3);
    assert_int_equal(test_net_owner(net, 5, 16384 / 3), 4);
    assert_int_equal(cluster_config_epoch(a_moves ? b : a), epoch);
    assert_int_equal(cluster_config_epoch(a_moves ? a : b), epoch + 1);
}

struct ownership {
    bool ours;
    unsigned given_back;
};

static void see_slot_0(void *ctx, unsigned node, const struct cluster_action *action)
{
    struct ownership *o = ctx;
    if (node != 0 || action->kind != CLUSTER_ACTION_VIEW)
        return;
    bool ours = cluster_entry_is_ours(cluster_view_entry(action->view, 0));
    o->given_back += o->ours && !ours;
    o->ours = ours;
}

/* The disk still writes that it follows: what it takes over is not its own before the next write.
 */
static void takeover_during_a_demotion(void **state)
{
    (void)state;
    struct ownership seen = {false, 0};
    test_net_disk(net, 0, 500, true);
    failover(3, "takeover", "+OK\r\n");
    test_net_run(net, 100);
    assert_true(test_net_flags(net, 0, 0) & BUS_NODE_SLAVE);
    test_net_watch_actions(net, see_slot_0, &seen);
    failover(0, "takeover", "+OK\r\n");
    test_net_run(net, 3000);
    assert_true(seen.ours);
    assert_int_equal(seen.given_back, 0);
    assert_int_equal(owner(), 0);
}

/* Nobody would give it the slots for votes in an epoch that its primary has passed: they do not
 * make it a primary, and it asks again. */
static void the_primary_takes_a_later_epoch_meanwhile(void **state)
{
    (void)state;
    test_net_crash(net, 5);
    test_net_crash(net, 2); /* so that both others must vote */
    test_net_run(net, 3000);
    test_net_disk(net, 1, 2500, true);
    failover(3, "force", "+OK\r\n");
    test_net_run(net, 50);
    assert_int_equal(started(3), 1);
    assert_non_null(strstr(test_net_command(net, 0, "bumpepoch"), "+BUMPED"));
    test_net_run(net, 3000);
    assert_int_equal(started(3), 2);
    assert_int_equal(cluster_counts_get(test_net_node(net, 3))->elections_won, 0);
    assert_int_equal(owner(), 0);
}

static void what_is_refused(void **state)
{
    (void)state;
    failover(0, "", "-ERR You should send CLUSTER FAILOVER to a replica\r\n");
    failover(0, "takeover", "-ERR You should send CLUSTER FAILOVER to a replica\r\n");
    failover(3, "now", "-ERR syntax error\r\n");
    test_net_unsynced(net, 3, true);
    test_net_run(net, 200);
    failover(3, "force",
             "-ERR This replica has no data from its master yet, please use CLUSTER FAILOVER "
             "TAKEOVER\r\n");
    test_net_unsynced(net, 3, false);
    struct cluster_config config = *test_net_config(net, 3);
    config.replica_no_failover = true; /* only not by itself */
    test_net_configure(net, 3, &config);
    test_net_crash(net, 0);
    test_net_run(net, 3000);
    failover(3, "", "-ERR Master is down or failed, please use CLUSTER FAILOVER FORCE\r\n");
    assert_int_equal(started(3), 0);
    failover(3, "force", "+OK\r\n");
    test_net_run(net, 1000);
    assert_int_equal(owner(), 3);
}

static void mfstart_as(unsigned from, unsigned to)
{
    uint8_t frame[BUS_SIZE_PLAIN];
    static const uint8_t slots[BUS_SLOTS_SIZE];
    struct cluster *c = test_net_node(net, from);
    struct bus_header h = {.type = BUS_MFSTART,
                           .port = 6379,
                           .cport = 16379,
                           .flags = BUS_NODE_SLAVE,
                           .sender = (const uint8_t *)cluster_self_id(c),
                           .replica_of = (const uint8_t *)cluster_primary_id(c),
                           .slots = slots};
    struct bus_writer w;
    bus_write_begin(&w, frame, sizeof(frame), &h);
    assert_true(test_net_inject(net, from, to, slice_from(frame, bus_write_end(&w))));
    test_net_run(net, 50);
}

/* Only our own replicas may stop us, and for 10 s at most, however often they say so. */
static void mfstart_is_not_believed_from_everyone(void **state)
{
    (void)state;
    mfstart_as(4, 0);
    mfstart_as(1, 0);
    assert_true(trace_is(trace, NULL, ""));
    trace_begin(trace);
    for (unsigned i = 0; i < 195; i++)
        mfstart_as(3, 0);
    assert_true(trace_is(trace, "0",
                         "[   0] 0 pauses\n"
                         "[   1] 0 shows paused\n"));
    trace_begin(trace);
    test_net_run(net, 500);
    assert_true(trace_is(trace, "0",
                         "[   0] 0 times out\n"
                         "[   0] 0 unpauses\n"));
}

/* An earlier pause ends while the replica saves its epoch, before it has sent MFSTART. */
static void an_earlier_pause_starts_no_election(void **state)
{
    mfstart_as(3, 0);
    test_net_run(net, 4500);
    test_net_disk(net, 3, 900, true);
    failover(3, "", "+OK\r\n");
    test_net_run(net, 600);
    test_net_disk(net, 3, 2, true);
    test_net_replica_stop(net, 3, true);
    test_net_write(net, 0, 1000);
    test_net_run(net, 1500);
    assert_int_equal(started(3), 0);
    test_net_replica_stop(net, 3, false);
    test_net_run(net, 2000);
    assert_int_equal(owner(), 3);
}

/* The last PINGs of a pause cross the MFSTART of a retry, which arrives after a new write. */
static void a_retry_as_the_pause_ends_waits_for_new_writes(void **state)
{
    mfstart_as(3, 0);
    test_net_run(net, 4750);
    test_net_replica_stop(net, 3, true);
    test_net_partition(net, 1);
    failover(3, "", "+OK\r\n");
    test_net_run(net, 250);
    test_net_write(net, 0, 1000);
    test_net_partition(net, 0);
    test_net_run(net, 1500);
    assert_int_equal(started(3), 0);
    test_net_replica_stop(net, 3, false);
    test_net_run(net, 2000);
    assert_int_equal(owner(), 3);
}

/* The primary dies while it is stopped: the usual election takes over. */
static void the_primary_dies_meanwhile(void **state)
{
    (void)state;
    test_net_replica_stop(net, 3, true);
    test_net_write(net, 0, 1000);
    test_net_run(net, 300);
    failover(3, "", "+OK\r\n");
    test_net_run(net, 500);
    test_net_crash(net, 0);
    test_net_run(net, 2500);
    assert_int_equal(owner(), 3);
    test_net_run(net, 5000);
    assert_int_equal(started(3), 1);
}

/* A command while an automatic election has no answer: asks anew, with FORCEACK. */
static void force_during_an_election(void **state)
{
    (void)state;
    test_net_disk(net, 1, 2, false);
    test_net_crash(net, 0);
    test_net_run(net, 1200);
    assert_int_equal(started(3), 1);
    trace_begin(trace);
    failover(3, "force", "+OK\r\n");
    test_net_run(net, 150);
    assert_true(trace_is(trace, "3",
                         "[   0] 3 reserves +1\n"
                         "[   2] 3 > 1 2 4 5: fail 0, auth-req +1 force\n"));
    test_net_run(net, 7000);
    assert_int_equal(cluster_is_primary(test_net_node(net, 3)), 0);
    test_net_disk(net, 1, 2, true);
    test_net_run(net, 5000);
    assert_int_equal(owner(), 3);
}

static char timeout_cause[256];

static void timeout_cause_keep(void *ctx, unsigned node, const struct cluster_action *action)
{
    (void)ctx;
    if (node == 3 && action->kind == CLUSTER_ACTION_LOG &&
        strstr(action->log.text, "Manual failover failed: "))
        snprintf(timeout_cause, sizeof(timeout_cause), "%s", action->log.text);
}

static void a_timeout_is_logged_with_its_cause(void **state)
{
    (void)state;
    test_net_watch_actions(net, timeout_cause_keep, NULL);
    test_net_replica_stop(net, 3, true);
    test_net_write(net, 0, 1000);
    test_net_run(net, 300);
    failover(3, "", "+OK\r\n");
    test_net_run(net, 8000);
    assert_non_null(strstr(timeout_cause, "did not catch up with the paused primary"));

    test_net_replica_stop(net, 3, false);
    test_net_run(net, 300);
    test_net_disk(net, 1, 7000, true);
    test_net_disk(net, 2, 7000, true);
    failover(3, "", "+OK\r\n");
    test_net_run(net, 13000);
    assert_non_null(strstr(timeout_cause, "received 1 of 2 required votes"));
}

static void timeout_set(unsigned node, uint32_t manual_timeout_ms)
{
    struct cluster_config config = *test_net_config(net, node);
    config.manual_timeout_ms = manual_timeout_ms;
    test_net_configure(net, node, &config);
}

static void lagging_failover_begin(uint32_t primary_ms, uint32_t replica_ms)
{
    timeout_set(0, primary_ms);
    timeout_set(3, replica_ms);
    test_net_replica_stop(net, 3, true);
    test_net_write(net, 0, 1000);
    test_net_run(net, 300);
    trace_begin(trace);
    failover(3, "", "+OK\r\n");
}

static void a_short_timeout_does_not_shorten_the_pause(void **state)
{
    lagging_failover_begin(1000, 1000);
    test_net_run(net, 6000);
    assert_true(trace_is(trace, NULL,
                         "[   0] 3 reserves +1\n"
                         "[   2] 3 > 0: mfstart\n"
                         "[   2] 0 pauses\n"
                         "[   3] 0 shows paused\n"
                         "[1000] 3 times out\n"
                         "[5002] 0 times out\n"
                         "[5002] 0 unpauses\n"));
}

static void a_long_timeout_lets_the_replica_catch_up(void **state)
{
    lagging_failover_begin(15000, 15000);
    test_net_run(net, 12000);
    test_net_replica_stop(net, 3, false);
    test_net_run(net, 2000);
    assert_int_equal(owner(), 3);
}

static void the_replica_gives_up_if_the_primary_is_silent(void **state)
{
    lagging_failover_begin(60000, 60000);
    test_net_run(net, 100);
    test_net_partition(net, 1 << 3);
    test_net_watch_actions(net, timeout_cause_keep, NULL);
    test_net_run(net, 5000);
    assert_non_null(strstr(timeout_cause, "stopped confirming its write pause"));
}

static void unpauses_count(void *ctx, unsigned node, const struct cluster_action *action)
{
    *(unsigned *)ctx += action->kind == CLUSTER_ACTION_UNPAUSE;
}

/* With unequal timeouts, the replica still gives up before the primary resumes writes. */
static void no_election_starts_after_the_pause(void **state)
{
    static const uint32_t timeouts_ms[][2] = {{1000, 5000}, {5000, 60000}, {7000, 9000}};
    for (unsigned i = 0; i < sizeof(timeouts_ms) / sizeof(timeouts_ms[0]); i++) {
        unsigned unpauses = 0;
        lagging_failover_begin(timeouts_ms[i][0], timeouts_ms[i][1]);
        test_net_watch_actions(net, unpauses_count, &unpauses);
        for (unsigned ms = 0; ms < 8000 && unpauses == 0; ms++)
            test_net_run(net, 1);
        assert_int_equal(unpauses, 1);
        test_net_watch_actions(net, timeout_cause_keep, NULL);
        timeout_cause[0] = '\0';
        test_net_replica_stop(net, 3, false);
        test_net_run(net, 4500);
        assert_int_equal(started(3), 0);
        assert_string_equal(timeout_cause, ""); /* it had already given up */
    }
}

static void a_promised_pause_is_never_shortened(void **state)
{
    unsigned unpauses = 0;
    lagging_failover_begin(15000, 15000);
    test_net_run(net, 100);
    test_net_watch_actions(net, unpauses_count, &unpauses);
    timeout_set(0, 5000);
    mfstart_as(3, 0);
    test_net_crash(net, 3);
    test_net_run(net, 14700);
    assert_int_equal(unpauses, 0);
    test_net_run(net, 300);
    assert_int_equal(unpauses, 1);
}

static void no_election_starts_on_an_old_confirmation(void **state)
{
    lagging_failover_begin(5000, 5000);
    test_net_run(net, 100);
    test_net_pause(net, 0, 900);
    test_net_run(net, 600);
    test_net_replica_stop(net, 3, false);
    test_net_run(net, 250);
    assert_int_equal(test_net_offset(net, 3), test_net_offset(net, 0));
    assert_int_equal(started(3), 0);
    test_net_run(net, 500);
    assert_int_equal(started(3), 1);
}

/* All voters are in doubt. One that vouched for node 0 could no longer vote for its replica. */
static void a_candidate_collects_no_vouchers_for_its_own_primary(void **state)
{
    for (unsigned i = 0; i < 3; i++)
        test_net_node(net, i)->minority_us = test_net_now_us(net);
    failover(3, "", "+OK\r\n");
    test_net_run(net, 400);
    assert_int_equal(test_net_owner(net, 3, 0), 3);
    assert_int_equal(started(3), 1);
}

/* The voters have spent the next epoch on a candidate that node 3 has not heard. */
static void a_hopeless_election_expires_once_the_primary_has_failed(void **state)
{
    for (unsigned i = 1; i < 3; i++) {
        struct cluster *voter = test_net_node(net, i);
        voter->election.vote_floor = voter->current_epoch + 1;
    }
    failover(3, "", "+OK\r\n");
    test_net_run(net, 100);
    assert_int_equal(started(3), 1);
    test_net_crash(net, 0);
    test_net_run(net, 2200);
    assert_int_equal(test_net_owner(net, 3, 0), 3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(the_replica_catches_up_first, begin, end),
        cmocka_unit_test_setup_teardown(writes_continue_while_the_replica_saves_its_epoch, begin,
                                        end),
        cmocka_unit_test_setup_teardown(both_give_up_after_5_s, begin, end),
        cmocka_unit_test_setup_teardown(an_election_that_is_not_decided, begin, end),
        cmocka_unit_test_setup_teardown(a_retry_at_the_end_of_the_longest_pause_starts_no_election,
                                        begin, end),
        cmocka_unit_test_setup_teardown(a_retry_is_not_elected_after_the_pause, begin, end),
        cmocka_unit_test_setup_teardown(a_lost_mfstart_is_sent_again, begin, end),
        cmocka_unit_test_setup_teardown(takeover_during_a_demotion, begin, end),
        cmocka_unit_test_setup_teardown(mfstart_is_not_believed_from_everyone, begin, end),
        cmocka_unit_test_setup_teardown(an_earlier_pause_starts_no_election, begin, end),
        cmocka_unit_test_setup_teardown(a_retry_as_the_pause_ends_waits_for_new_writes, begin, end),
        cmocka_unit_test_setup_teardown(force_during_an_election, begin, end),
        cmocka_unit_test_setup_teardown(a_timeout_is_logged_with_its_cause, begin, end),
        cmocka_unit_test_setup_teardown(a_short_timeout_does_not_shorten_the_pause, begin, end),
        cmocka_unit_test_setup_teardown(a_long_timeout_lets_the_replica_catch_up, begin, end),
        cmocka_unit_test_setup_teardown(the_replica_gives_up_if_the_primary_is_silent, begin, end),
        cmocka_unit_test_setup_teardown(no_election_starts_after_the_pause, begin, end),
        cmocka_unit_test_setup_teardown(a_promised_pause_is_never_shortened, begin, end),
        cmocka_unit_test_setup_teardown(no_election_starts_on_an_old_confirmation, begin, end),
        cmocka_unit_test_setup_teardown(a_candidate_collects_no_vouchers_for_its_own_primary, begin,
                                        end),
        cmocka_unit_test_setup_teardown(a_hopeless_election_expires_once_the_primary_has_failed,
                                        begin, end),
    };
    /* These expect the timing and the rules of an election without a term. */
    const struct CMUnitTest without_records[] = {
        cmocka_unit_test_setup_teardown(the_primary_stops_and_the_replica_takes_over, begin, end),
        cmocka_unit_test_setup_teardown(force_asks_at_once, begin, end),
        cmocka_unit_test_setup_teardown(takeover_without_a_majority, begin, end),
        cmocka_unit_test_setup_teardown(takeovers_collide, begin, end),
        cmocka_unit_test_setup_teardown(the_primary_takes_a_later_epoch_meanwhile, begin, end),
        cmocka_unit_test_setup_teardown(what_is_refused, begin, end),
        cmocka_unit_test_setup_teardown(the_primary_dies_meanwhile, begin, end),
    };
    int failed = TEST_NET_RUN_BOTH(tests);
    return failed + cmocka_run_group_tests(without_records, test_net_use_epochs_only, NULL);
}
