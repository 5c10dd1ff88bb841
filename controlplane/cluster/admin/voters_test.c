/* CLUSTER VOTERS and the arbiter. Node 0 is the only primary, node 1 its replica, node 2 an
 * arbiter, and node 3 has not joined. T = 1000 ms. tests/nodesim has the random runs. */
#include <stdlib.h>
#include "cluster_messages.h"
#include "cluster_quorum.h"
#include "cluster_test_election.h"
#include "nodes_conf.h"

enum { PRIMARY, REPLICA, ARBITER, SPARE, NODES };

#define ASK(node, ...) test_net_command(net, node, __VA_ARGS__)
#define OK(node, ...) assert_string_equal(ASK(node, __VA_ARGS__), "+OK\r\n")
#define SHOWS(node, text, ...) contains(ASK(node, __VA_ARGS__), text)

/* Remembers the ID for the time when the node is down. */
static const char *id(unsigned i)
{
    static char ids[NODES][BUS_NAME_SIZE + 1];
    if (test_net_running(net, i))
        memcpy(ids[i], cluster_self_id(test_net_node(net, i)), sizeof(ids[i]));
    return ids[i];
}

static void contains(const char *text, const char *part)
{
    if (!strstr(text, part))
        fail_msg("\"%s\" lacks \"%s\"", text, part);
}

static bool serves(unsigned i)
{
    const struct cluster_view *view = test_net_view(net, i);
    return view->ok && view->primary && view->sync.refusal == SYNC_REFUSAL_NONE &&
           cluster_entry_is_ours(cluster_view_entry(view, 0));
}

static bool file_has(unsigned i, const char *part)
{
    struct slice text = test_net_disk_text(net, i);
    return memmem(text.data, text.len, part, strlen(part));
}

static int start(void **state)
{
    net = test_net_new(NODES, 55);
    struct cluster_config config = *test_net_config(net, ARBITER);
    config.arbiter = true;
    test_net_configure(net, ARBITER, &config);
    test_net_run(net, 100);
    for (unsigned i = 0; i < NODES; i++)
        (void)id(i);
    OK(PRIMARY, "addslotsrange 0 16383");
    OK(REPLICA, "meet 10.0.0.1 6379");
    OK(ARBITER, "meet 10.0.0.1 6379");
    test_net_run(net, 4000);
    OK(REPLICA, "replicate %s", id(PRIMARY));
    test_net_run(net, 1000);
    return 0;
}

static void site_set(void)
{
    OK(REPLICA, "voters set %s %s %s", id(PRIMARY), id(REPLICA), id(ARBITER));
    test_net_run(net, 500);
}

static void sync_enable(void)
{
    for (unsigned i = PRIMARY; i <= REPLICA; i++) {
        struct cluster_config config = *test_net_config(net, i);
        config.sync_replication = true;
        config.min_sync_replicas = 0;
        test_net_configure(net, i, &config);
    }
    test_net_run(net, 3000);
}

static void spare_join(void)
{
    OK(SPARE, "meet 10.0.0.2 6379");
    test_net_run(net, 3000);
}

static void arbiter_has_no_data_role(void **state)
{
    SHOWS(ARBITER, "An arbiter cannot", "addslots 1");
    SHOWS(ARBITER, "An arbiter cannot", "replicate %s", id(PRIMARY));
    SHOWS(ARBITER, "An arbiter cannot", "setslot 1 importing %s", id(PRIMARY));
    SHOWS(REPLICA, "An arbiter cannot", "replicate %s", id(ARBITER));
    SHOWS(PRIMARY, "An arbiter cannot", "setslot 1 node %s", id(ARBITER));
    SHOWS(PRIMARY, "An arbiter cannot", "migrateslots slotsrange 1 2 node %s", id(ARBITER));
    SHOWS(ARBITER, "does not vote until", "info");
    assert_null(strstr(ASK(PRIMARY, "info"), "voter"));
    assert_null(strstr(ASK(PRIMARY, "shards"), id(ARBITER)));
    assert_null(strstr(ASK(PRIMARY, "slots"), id(ARBITER)));
    SHOWS(PRIMARY, "10.0.0.3:6379@16379 master,noaddr - ", "nodes");
    assert_int_equal(cluster_config_epoch(test_net_node(net, ARBITER)), 0);
    test_net_crash(net, ARBITER);
    test_net_crash(net, PRIMARY);
    test_net_restart(net, PRIMARY);
    test_net_run(net, 100);
    assert_null(strstr(ASK(PRIMARY, "shards"), id(ARBITER)));
}

/* Returns the longest wait for a TICK that node i asks for within the next ms. */
static uint64_t longest_rest_ms(unsigned i, unsigned ms)
{
    uint64_t longest_us = 0;
    for (; ms > 0; ms--) {
        test_net_run(net, 1);
        uint64_t next_us = cluster_next_us(test_net_node(net, i)), now_us = test_net_now_us(net);
        if (next_us > now_us + longest_us)
            longest_us = next_us - now_us;
    }
    return longest_us / 1000;
}

static void arbiter_skips_ticks_only_while_it_waits_for_nothing(void **state)
{
    site_set();
    assert_in_range(longest_rest_ms(ARBITER, 3000), 1, 100);
    test_net_run(net, 5000);
    /* The lease of the shell lasts T / 2. */
    assert_in_range(longest_rest_ms(ARBITER, 3000), 1, 250);

    for (unsigned i = PRIMARY; i <= ARBITER; i++) {
        struct cluster_config config = *test_net_config(net, i);
        config.node_timeout_ms = 15000;
        test_net_configure(net, i, &config);
    }
    test_net_run(net, 6000);
    assert_in_range(longest_rest_ms(PRIMARY, 3000), 1, 100);
    assert_in_range(longest_rest_ms(ARBITER, 3000), 400, 500);

    /* Any event restores the usual pace. */
    for (unsigned ms = 0; longest_rest_ms(ARBITER, 1) < 400; ms++)
        assert_true(ms < 3000);
    SHOWS(ARBITER, "cluster_state:ok", "info");
    assert_true(cluster_next_us(test_net_node(net, ARBITER)) <= test_net_now_us(net) + 100000);

    test_net_crash(net, PRIMARY);
    test_net_run(net, 3100);
    assert_in_range(longest_rest_ms(ARBITER, 3000), 1, 100);
}

static void lone_arbiter_does_not_advise_accepting_a_loss(void **state)
{
    site_set();
    test_net_partition(net, 1u << ARBITER);
    test_net_run(net, 3000);
    SHOWS(ARBITER, "unreachable from this arbiter", "voters");
    assert_null(strstr(ASK(ARBITER, "info"), "ACCEPT-LOSS"));
}

static void bad_requests_are_refused(void **state)
{
    SHOWS(PRIMARY, "syntax error", "voters set");
    SHOWS(PRIMARY, "syntax error", "voters implicit now");
    SHOWS(PRIMARY, "syntax error", "voters accept-loss now");
    SHOWS(PRIMARY, "Unknown node x", "voters set x");
    SHOWS(PRIMARY, "listed twice", "voters set %s %s", id(PRIMARY), id(PRIMARY));
    SHOWS(PRIMARY, "no explicit voters", "voters accept-loss");
    OK(PRIMARY, "voters implicit");
    assert_false(file_has(PRIMARY, "voters"));
    spare_join();
    test_net_crash(net, SPARE);
    test_net_run(net, 2000);
    SHOWS(PRIMARY, "needs every node", "voters set %s", id(PRIMARY));
    test_net_restart(net, SPARE);
    test_net_run(net, 2000);
    site_set();
    test_net_crash(net, SPARE);
    test_net_run(net, 2000);
    SHOWS(PRIMARY, "cannot become a voter", "voters set %s %s", id(PRIMARY), id(SPARE));
    SHOWS(PRIMARY, "is a voter", "forget %s", id(ARBITER));
    SHOWS(ARBITER, "is a voter", "reset soft");
    SHOWS(ARBITER, "An arbiter has no data", "voters accept-loss");
    SHOWS(PRIMARY, "majority of the voters is reachable", "voters accept-loss");
}

static void fragility_count(void *ctx, unsigned node, const struct cluster_action *action)
{
    *(unsigned *)ctx += action->kind == CLUSTER_ACTION_LOG &&
                        action->log.level == LOG_LEVEL_WARNING &&
                        strstr(action->log.text, "tolerates no failure");
}

static void set_that_tolerates_no_failure_is_reported(void **state)
{
    static unsigned warnings;
    warnings = 0;
    test_net_watch_actions(net, fragility_count, &warnings);
    site_set();
    SHOWS(PRIMARY, "cluster_voters_reason:\r\n", "info");
    assert_int_equal(warnings, 0);
    OK(PRIMARY, "voters set %s %s", id(PRIMARY), id(REPLICA));
    test_net_run(net, 500);
    assert_int_equal(warnings, 3);
    SHOWS(REPLICA, "cluster_voters_reason:with fewer than three voters", "info");
    OK(PRIMARY, "voters set %s", id(ARBITER));
    SHOWS(PRIMARY, "the loss of any voter stops the cluster", "voters");
}

/* Sends node `to` a PING of node `from` with these flags, and without a record version. */
static void ping_inject(unsigned from, unsigned to, uint8_t mflags)
{
    static uint8_t frame[BUS_HEADER_SIZE], slots[BUS_SLOTS_SIZE];
    struct bus_writer w;
    const struct bus_header h = {.type = BUS_PING,
                                 .port = 6379,
                                 .cport = 16379,
                                 .flags = BUS_NODE_MASTER,
                                 .mflags = mflags,
                                 .current_epoch = 1000,
                                 .sender = (const uint8_t *)id(from),
                                 .slots = slots};
    bus_write_begin(&w, frame, sizeof(frame), &h);
    assert_true(test_net_inject(net, from, to, slice_from(frame, bus_write_end(&w))));
}

static void redis_member_prevents_the_set(void **state)
{
    spare_join();
    test_net_pause(net, SPARE, 500);
    test_net_run(net, 20);
    ping_inject(SPARE, PRIMARY, 0);
    test_net_run(net, 20);
    SHOWS(PRIMARY, "does not support explicit voters", "voters set %s", id(PRIMARY));
}

static void redis_node_is_not_heard_afterwards(void **state)
{
    spare_join();
    site_set();
    unsigned alarms = test_net_alarms(net);
    ping_inject(SPARE, PRIMARY, 0);
    test_net_run(net, 20);
    assert_int_equal(test_net_alarms(net), alarms + 1);
    assert_true(cluster_current_epoch(test_net_node(net, PRIMARY)) < 1000);
}

static void release_0_5_0_is_never_heard(void **state)
{
    spare_join();
    unsigned alarms = test_net_alarms(net);
    for (unsigned i = 0; i < 2; i++)
        ping_inject(SPARE, PRIMARY,
                    BUS_MFLAG_HANDOVER | BUS_MFLAG_SYNC | BUS_MFLAG_CONCURRENT | BUS_MFLAG_VOTERS);
    test_net_run(net, 20);
    assert_int_equal(test_net_alarms(net), alarms + 1);
    assert_true(cluster_current_epoch(test_net_node(net, PRIMARY)) < 1000);
}

static void one_shard_fails_over(void **state)
{
    sync_enable();
    assert_false(serves(PRIMARY));
    site_set();
    test_net_run(net, 2000);
    assert_true(serves(PRIMARY));
    SHOWS(PRIMARY, "Set sync-replication auto first", "voters implicit");
    test_net_crash(net, PRIMARY);
    test_net_run(net, 1500);
    assert_true(serves(REPLICA));
    test_net_restart(net, PRIMARY);
    test_net_run(net, 5000);
    /* The two servers are a majority without the arbiter. */
    test_net_crash(net, ARBITER);
    test_net_run(net, 2000);
    OK(PRIMARY, "failover");
    test_net_run(net, 1000);
    assert_true(serves(PRIMARY));
    assert_false(serves(REPLICA));
}

static void survivor_stops_until_the_loss_is_accepted(void **state)
{
    site_set();
    sync_enable();
    test_net_crash(net, PRIMARY);
    test_net_crash(net, ARBITER);
    test_net_run(net, 3000);
    assert_true(test_net_view(net, REPLICA)->quorum_lost);
    SHOWS(REPLICA, "cluster_voters_reachable:1\r\ncluster_voters_quorum:0\r\n", "info");
    SHOWS(REPLICA, "run CLUSTER VOTERS ACCEPT-LOSS", "voters");
    SHOWS(REPLICA, "run CLUSTER VOTERS ACCEPT-LOSS", "voters set %s", id(REPLICA));
    SHOWS(REPLICA, "run CLUSTER VOTERS ACCEPT-LOSS", "sync accept-loss");
    assert_false(serves(REPLICA));
    SHOWS(REPLICA, "+OK The reachable nodes continue alone", "voters accept-loss");
    test_net_run(net, 500);
    assert_true(serves(REPLICA));
    test_net_restart(net, PRIMARY);
    test_net_restart(net, ARBITER);
    test_net_run(net, 4000);
    assert_false(serves(PRIMARY));
    SHOWS(PRIMARY, "cluster_voters_state:forced", "info");
    site_set();
    SHOWS(PRIMARY, "cluster_voters_state:stable", "info");
}

/* The replica wins an election that stays unknown to the surviving primary. With synchronous
 * replication, each of its restarts also wins a term. */
static void survivor_outranks_unheard_epochs(void **state)
{
    site_set();
    test_net_crash(net, PRIMARY);
    for (unsigned i = 0; i < 3; i++) {
        test_net_run(net, 4000);
        assert_true(serves(REPLICA));
        test_net_crash(net, REPLICA);
        if (i < 2)
            test_net_restart(net, REPLICA);
    }
    test_net_crash(net, ARBITER);
    test_net_restart(net, PRIMARY);
    test_net_run(net, 4000);
    SHOWS(PRIMARY, "+OK", "voters accept-loss");
    test_net_run(net, 1000);
    assert_true(serves(PRIMARY));
    test_net_restart(net, REPLICA);
    test_net_restart(net, ARBITER);
    for (unsigned ms = 0; ms < 5000; ms++) {
        test_net_run(net, 1);
        assert_true(cluster_is_primary(test_net_node(net, PRIMARY)));
    }
    assert_true(serves(PRIMARY));
    assert_string_equal(cluster_primary_id(test_net_node(net, REPLICA)), id(PRIMARY));
}

static void survivor_outranks_unheard_terms(void **state)
{
    site_set();
    sync_enable();
    survivor_outranks_unheard_epochs(state);
}

/* After a power cut, a node cannot prove that its data is complete. */
static void lone_restart(unsigned i, uint64_t keys)
{
    test_net_crash(net, i);
    test_net_data_lost(net, i);
    test_net_restart(net, i);
    test_net_keys(net, i, 1, keys);
    test_net_run(net, 4000);
}

static void survivor_outside_the_in_sync_set_resumes_once(void **state)
{
    site_set();
    sync_enable();
    test_net_crash(net, PRIMARY);
    test_net_crash(net, ARBITER);
    lone_restart(REPLICA, 5);
    SHOWS(REPLICA, "+OK", "voters accept-loss");
    test_net_run(net, 1000);
    assert_true(serves(REPLICA));
    lone_restart(REPLICA, 5);
    assert_false(serves(REPLICA));
}

static void empty_survivor_run(unsigned survivor)
{
    test_net_crash(net, survivor == PRIMARY ? REPLICA : PRIMARY);
    test_net_crash(net, ARBITER);
    lone_restart(survivor, 0);
    SHOWS(survivor, "or run CLUSTER VOTERS ACCEPT-LOSS EMPTY", "voters accept-loss");
    test_net_run(net, 2000);
    assert_false(serves(survivor));
    assert_false(file_has(survivor, "forced"));
    SHOWS(survivor, "Shards that resume empty: 1. The lost nodes will discard their data.\r\n",
          "voters accept-loss empty");
    test_net_run(net, 1000);
    assert_true(serves(survivor));
}

static void empty_member_needs_consent(void **state)
{
    site_set();
    sync_enable();
    empty_survivor_run(PRIMARY);
    lone_restart(PRIMARY, 0);
    assert_false(serves(PRIMARY));
}

static void empty_asynchronous_replica_needs_consent(void **state)
{
    site_set();
    test_net_unsynced(net, REPLICA, true);
    test_net_run(net, 200);
    empty_survivor_run(REPLICA);
}

static void command_on_another_node_covers_an_empty_survivor(void **state)
{
    spare_join();
    site_set();
    sync_enable();
    test_net_crash(net, PRIMARY);
    test_net_crash(net, ARBITER);
    lone_restart(REPLICA, 0);
    SHOWS(SPARE, id(REPLICA), "voters accept-loss");
    assert_false(file_has(REPLICA, "forced"));
    SHOWS(SPARE, "Shards that resume empty: 1.", "voters accept-loss empty");
    test_net_run(net, 1000);
    assert_true(serves(REPLICA));
}

/* Both nodes of the shard survive a power cut, but the only voter does not. */
static void outsiders_survive(uint64_t primary_keys, uint64_t replica_keys)
{
    OK(PRIMARY, "voters set %s", id(ARBITER));
    sync_enable();
    test_net_crash(net, ARBITER);
    lone_restart(PRIMARY, primary_keys);
    lone_restart(REPLICA, replica_keys);
}

static void only_copy_is_preferred_to_an_empty_primary(void **state)
{
    outsiders_survive(0, 5);
    SHOWS(PRIMARY, "will be discarded.\r\n", "voters accept-loss empty");
    test_net_run(net, 2000);
    assert_true(serves(REPLICA));
    assert_false(serves(PRIMARY));
}

static void operator_chooses_among_several_copies(void **state)
{
    outsiders_survive(5, 5);
    SHOWS(PRIMARY, "Shards that stay down: 1.", "voters accept-loss");
    test_net_run(net, 2000);
    assert_false(serves(PRIMARY) || serves(REPLICA));
    SHOWS(PRIMARY, "run CLUSTER SYNC ACCEPT-LOSS", "voters");
    OK(REPLICA, "sync accept-loss");
    test_net_run(net, 2000);
    assert_true(serves(REPLICA));
}

static void survivor_that_never_fails_over_by_itself_resumes(void **state)
{
    struct cluster_config config = *test_net_config(net, REPLICA);
    config.replica_no_failover = true;
    test_net_configure(net, REPLICA, &config);
    site_set();
    sync_enable();
    test_net_crash(net, PRIMARY);
    test_net_crash(net, ARBITER);
    test_net_run(net, 3000);
    SHOWS(REPLICA, "+OK", "voters accept-loss");
    test_net_run(net, 2000);
    assert_true(serves(REPLICA));
}

/* The primary restarts empty. The replica has the data, but cannot be elected. */
static void primary_silence(void)
{
    site_set();
    test_net_unsynced(net, REPLICA, true);
    test_net_keys(net, REPLICA, 1, 5);
    test_net_yields(net, PRIMARY, true);
    lone_restart(PRIMARY, 0);
    SHOWS(PRIMARY, "cluster_voters_reachable:1\r\ncluster_voters_quorum:0\r\n", "info");
    SHOWS(REPLICA, "cluster_voters_quorum:1\r\n", "info");
}

/* Its links are reopened once in each node timeout, so the command is tried at many moments. */
static void silent_primary_cannot_force_a_healthy_cluster(void **state)
{
    primary_silence();
    for (unsigned i = 0; i < 40; i++) {
        SHOWS(PRIMARY, "majority of the voters is reachable", "voters accept-loss empty");
        test_net_run(net, 70);
    }
    assert_false(file_has(PRIMARY, "forced"));
}

static bool primary_stalls_once(void *ctx, unsigned from, unsigned to, const struct bus_message *m)
{
    bool *stalled = ctx;
    if (!*stalled && m->header.type == BUS_MODULE && m->module.type == VOTERS_PROBE) {
        test_net_pause(net, PRIMARY, 6000);
        *stalled = true;
    }
    return true;
}

static void own_stall_does_not_make_the_others_lost(void **state)
{
    static bool stalled;
    primary_silence();
    test_net_watch(net, primary_stalls_once, &stalled);
    SHOWS(PRIMARY, "majority of the voters is reachable", "voters accept-loss empty");
    assert_true(stalled);
    assert_false(file_has(PRIMARY, "forced"));
}

/* The primary is cut off as soon as it has answered that it survives. */
static bool primary_answers_once(void *ctx, unsigned from, unsigned to, const struct bus_message *m)
{
    bool *answered = ctx, passes = !*answered || (from != PRIMARY && to != PRIMARY);
    *answered |= from == PRIMARY && m->header.type == BUS_MODULE && m->module.type == VOTERS_COPY;
    return passes;
}

static void late_survivor_does_not_outrank_its_successor(void **state)
{
    static bool answered;
    answered = false;
    spare_join();
    OK(PRIMARY, "voters set %s", id(ARBITER));
    test_net_crash(net, ARBITER);
    test_net_run(net, 3000);
    test_net_watch(net, primary_answers_once, &answered);
    SHOWS(REPLICA, "+OK", "voters accept-loss");
    SHOWS(REPLICA, "cluster_voters:3\r\n", "info");
    test_net_watch(net, NULL, NULL);
    assert_true(serves(REPLICA));
    /* It learns the set from a node that claims no slots. */
    test_net_partition(net, 1u << REPLICA);
    test_net_run(net, 500);
    test_net_partition(net, 0);
    test_net_run(net, 4000);
    assert_true(serves(REPLICA));
    assert_false(serves(PRIMARY));
}

static void voter_without_an_address_fails_after_a_restart(void **state)
{
    site_set();
    test_net_crash(net, REPLICA);
    test_net_crash(net, ARBITER);
    test_net_restart_empty(net, ARBITER);
    test_net_run(net, 3000);
    assert_true(file_has(PRIMARY, "noaddr"));
    test_net_crash(net, PRIMARY);
    test_net_restart(net, PRIMARY);
    test_net_run(net, 5000);
    assert_false(serves(PRIMARY));
    SHOWS(PRIMARY, "+OK", "voters accept-loss");
    test_net_run(net, 500);
    assert_true(serves(PRIMARY));
}

static void reused_node_does_not_impose_its_voters(void **state)
{
    OK(SPARE, "voters set %s", id(SPARE));
    unsigned alarms = test_net_alarms(net);
    spare_join();
    assert_true(test_net_alarms(net) > alarms);
    for (unsigned i = PRIMARY; i <= ARBITER; i++)
        assert_false(file_has(i, "voters"));
    assert_true(serves(PRIMARY));
}

static void new_node_learns_the_voters(void **state)
{
    site_set();
    unsigned alarms = test_net_alarms(net);
    spare_join();
    SHOWS(SPARE, "cluster_voters_state:stable\r\ncluster_voters:3\r\n", "info");
    assert_int_equal(test_net_alarms(net), alarms);
}

static void pause_note(void *ctx, unsigned node, const struct cluster_action *action)
{
    *(bool *)ctx |= node == PRIMARY && action->kind == CLUSTER_ACTION_UNPAUSE;
}

static void primary_without_a_vote_waits_for_a_late_winner(void **state)
{
    static bool resumed;
    resumed = false;
    OK(PRIMARY, "voters set %s", id(ARBITER));
    test_net_disk(net, ARBITER, 20000, true);
    test_net_watch_actions(net, pause_note, &resumed);
    OK(REPLICA, "failover");
    test_net_run(net, 7000);
    assert_false(resumed);
    test_net_run(net, 4000);
    assert_true(resumed);
}

static bool final_record_drop(void *ctx, unsigned from, unsigned to, const struct bus_message *m)
{
    return from != REPLICA || m->header.type != BUS_MODULE ||
           !memmem(m->module.payload.data, m->module.payload.len, "final", 5) ||
           cluster_voters(test_net_node(net, REPLICA))->voters.count != 2;
}

static void another_voter_finishes_a_change(void **state)
{
    site_set();
    /* The final record never leaves its proposer. */
    test_net_watch(net, final_record_drop, NULL);
    SHOWS(REPLICA, "may still do so", "voters set %s %s", id(PRIMARY), id(ARBITER));
    SHOWS(PRIMARY, "cluster_voters_state:stable\r\ncluster_voters:2\r\n", "info");
}

static void reset_of_a_former_voter_changes_its_id(void **state)
{
    char before[BUS_NAME_SIZE + 1];
    site_set();
    OK(PRIMARY, "voters set %s", id(PRIMARY));
    test_net_run(net, 500);
    memcpy(before, id(ARBITER), sizeof(before));
    OK(ARBITER, "reset soft");
    assert_string_not_equal(before, id(ARBITER));
    assert_false(file_has(ARBITER, "voters"));
}

/* Earlier versions skip unknown variables, but refuse an unknown line. */
static struct {
    unsigned count;
    uint64_t first, last;
} stamps;

static bool stamp_note(void *ctx, unsigned from, unsigned to, const struct bus_message *m)
{
    if (from != PRIMARY || to != SPARE)
        return true;
    stamps.last = m->header.voters_stamp;
    if (stamps.count++ == 0)
        stamps.first = stamps.last;
    return true;
}

/* The unknown node might be a Valkey node that reads these bytes as a checksum. */
static void first_message_to_an_unknown_node_has_no_stamp(void **state)
{
    site_set();
    OK(ARBITER, "voters implicit");
    test_net_run(net, 1000);
    test_net_watch(net, stamp_note, nullptr);
    OK(PRIMARY, "meet 10.0.0.%d 6379", SPARE + 1);
    test_net_run(net, 2000);
    assert_int_equal(stamps.first, 0);
    assert_int_not_equal(stamps.last, 0);
}

static void file_allows_a_rollback_only_with_the_implicit_set(void **state)
{
    site_set();
    for (unsigned i = PRIMARY; i <= ARBITER; i++)
        assert_true(file_has(i, "\nvoters "));
    OK(ARBITER, "voters implicit");
    for (unsigned i = PRIMARY; i <= ARBITER; i++) {
        assert_false(file_has(i, "\nvoters "));
        assert_true(file_has(i, "\nvars voters "));
    }
    assert_true(serves(PRIMARY));
}

#define A "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
#define B "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"

static void register_text_is_checked(void **state)
{
    static const char *const good[] = {"4:0:final::", "4:5:joint:" A "," B ":", "8:5:joint::" A,
                                       "4:6:forced:" A ":"};
    static const char *const bad[] = {"",
                                      "4:6:final:",
                                      "5:6:final::",
                                      "4:10:final::",
                                      "4:5:joint::",
                                      "4:6:forced::",
                                      "4:0:final:" A ":",
                                      "4:6:final:" A ":" B,
                                      "4:6:final:" A "," A ":",
                                      "4:6:done:" A ":",
                                      "9223372036854775808:6:final::"};
    struct voter_register stored;
    for (size_t i = 0; i < count_of(good); i++) {
        struct text text = {0};
        assert_true(voter_register_parse(slice_str(good[i]), &stored));
        voter_register_print(&text, &stored);
        assert_true(slice_equal(slice_from(text.data, text.len), slice_str(good[i])));
        free(text.data);
    }
    for (size_t i = 0; i < count_of(bad); i++)
        assert_false(voter_register_parse(slice_str(bad[i]), &stored));
}

int main(void)
{
#define SITE(test) cmocka_unit_test_setup_teardown(test, start, end)
    const struct CMUnitTest tests[] = {
        SITE(arbiter_has_no_data_role),
        SITE(arbiter_skips_ticks_only_while_it_waits_for_nothing),
        SITE(lone_arbiter_does_not_advise_accepting_a_loss),
        SITE(bad_requests_are_refused),
        SITE(set_that_tolerates_no_failure_is_reported),
        SITE(redis_member_prevents_the_set),
        SITE(redis_node_is_not_heard_afterwards),
        SITE(release_0_5_0_is_never_heard),
        SITE(one_shard_fails_over),
        SITE(survivor_stops_until_the_loss_is_accepted),
        SITE(survivor_outranks_unheard_epochs),
        SITE(survivor_outranks_unheard_terms),
        SITE(survivor_outside_the_in_sync_set_resumes_once),
        SITE(empty_member_needs_consent),
        SITE(empty_asynchronous_replica_needs_consent),
        SITE(command_on_another_node_covers_an_empty_survivor),
        SITE(only_copy_is_preferred_to_an_empty_primary),
        SITE(operator_chooses_among_several_copies),
        SITE(survivor_that_never_fails_over_by_itself_resumes),
        SITE(late_survivor_does_not_outrank_its_successor),
        SITE(voter_without_an_address_fails_after_a_restart),
        SITE(reused_node_does_not_impose_its_voters),
        SITE(new_node_learns_the_voters),
        SITE(primary_without_a_vote_waits_for_a_late_winner),
        SITE(another_voter_finishes_a_change),
        SITE(reset_of_a_former_voter_changes_its_id),
        SITE(first_message_to_an_unknown_node_has_no_stamp),
        SITE(file_allows_a_rollback_only_with_the_implicit_set),
        cmocka_unit_test(register_text_is_checked),
    };
    /* These need a shard without a record. */
    const struct CMUnitTest without_records[] = {
        SITE(silent_primary_cannot_force_a_healthy_cluster),
        SITE(own_stall_does_not_make_the_others_lost),
    };
    int failed = TEST_NET_RUN_BOTH(tests);
    return failed + cmocka_run_group_tests(without_records, test_net_use_epochs_only, NULL);
}
