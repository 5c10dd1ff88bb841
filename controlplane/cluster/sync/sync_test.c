/* Synchronous replication in the test network. Nodes 0, 1 and 2 are primaries, node 0 has the
 * replicas 3 and (with seven nodes) 6, and only node 0 is configured for the mode. T = 1000 ms. */
#include "cluster_records.h"
#include "testing/cluster_test_election.h"
#include "sync.h"

static unsigned node_count;

static struct sync_status status(unsigned i)
{
    struct sync_status s;
    cluster_sync_status(test_net_node(net, i), &s);
    return s;
}

static const char *id(unsigned i)
{
    return cluster_self_id(test_net_node(net, i));
}

static bool has_lease(unsigned i)
{
    return test_net_running(net, i) &&
           cluster_sync_lease_us(test_net_node(net, i)) > test_net_now_us(net);
}

static bool serves(unsigned i)
{
    const struct cluster_view *view = test_net_running(net, i) ? test_net_view(net, i) : NULL;
    return view && view->ok && view->primary && view->sync.holds &&
           !sync_refuses_reads(view->sync.refusal) && has_lease(i);
}

/* Runs before every action of every node. */
static void one_lease_check(void *ctx, unsigned node, const struct cluster_action *action)
{
    (void)ctx, (void)node, (void)action;
    unsigned leases = 0;
    for (unsigned i = 0; i < node_count; i += 3)
        leases += has_lease(i);
    assert_true(leases <= 1);
}

/* Runs until the condition holds, and yields the milliseconds that this took. */
#define AWAIT(limit_ms, condition)               \
    ({                                           \
        unsigned waited_ms = 0;                  \
        for (; !(condition); waited_ms++) {      \
            assert_true(waited_ms < (limit_ms)); \
            test_net_run(net, 1);                \
        }                                        \
        waited_ms;                               \
    })

static unsigned replicas(unsigned i)
{
    return status(i).has_term ? status(i).record->member_count - 1 : 0;
}

static void configure(unsigned i, bool on, uint32_t minimum)
{
    struct cluster_config config = *test_net_config(net, i);
    config.sync_switch_off = config.sync_replication && !on;
    config.sync_replication = on;
    config.min_sync_replicas = minimum;
    test_net_configure(net, i, &config);
}

static void begin_off(unsigned primaries, unsigned count)
{
    node_count = count;
    net = test_net_new(count, 35);
    test_net_join(net);
    test_net_spread(net, primaries);
    test_net_run(net, 1000);
}

static void begin_on(unsigned count, uint32_t minimum)
{
    begin_off(3, count);
    test_net_watch_actions(net, one_lease_check, NULL);
    configure(0, true, minimum);
    AWAIT(300, serves(0) && replicas(0) == (count - 1) / 3);
    test_net_run(net, 300);
}

static bool no_module_message(void *ctx, unsigned from, unsigned to, const struct bus_message *m)
{
    (void)ctx, (void)from, (void)to;
    assert_true(m->header.type != BUS_MODULE || records_is_message(m));
    return true;
}

static bool disk_has(unsigned i, const char *text)
{
    struct slice disk = test_net_disk_text(net, i);
    return memmem(disk.data, disk.len, text, strlen(text)) != NULL;
}

static void off_sends_and_saves_nothing(void **state)
{
    (void)state;
    static const struct sync_policy zero;
    begin_off(3, 6);
    test_net_watch(net, no_module_message, NULL);
    test_net_crash(net, 0);
    AWAIT(3000, writes_again(net));
    for (unsigned i = 1; i < 6; i++) {
        assert_false(disk_has(i, "sync"));
        assert_memory_equal(&test_net_view(net, i)->sync, &zero, sizeof(zero));
        assert_true(cluster_sync_may_drop(test_net_node(net, i)));
    }
}

static void switching_on_never_answers_asynchronously(void **state)
{
    (void)state;
    begin_off(3, 7);
    configure(0, true, 1);
    assert_int_equal(test_net_view(net, 0)->sync.refusal, SYNC_REFUSAL_NO_TERM);
    assert_true(test_net_view(net, 0)->sync.postpones);
    AWAIT(300, test_net_view(net, 0)->sync.refusal != SYNC_REFUSAL_NO_TERM);
    assert_int_equal(status(0).state, SYNC_STATE_SERVING);
    assert_int_equal(replicas(0), 2);
    test_net_run(net, 500);
    assert_int_equal(status(3).state, SYNC_STATE_IN_SYNC);
    assert_false(status(3).may_drop_data);
    assert_int_equal(status(1).state, SYNC_STATE_OFF);
    for (unsigned i = 0; i < 7; i++)
        assert_true(disk_has(i, "sync-register"));
    for (unsigned ms = 0; ms < 3000; ms++, test_net_run(net, 1))
        assert_true(serves(0));
}

static void two_voters_reject_writes(void **state)
{
    (void)state;
    begin_off(2, 4);
    configure(0, true, 1);
    test_net_run(net, 500);
    assert_int_equal(test_net_view(net, 0)->sync.refusal, SYNC_REFUSAL_FEW_VOTERS);
    assert_false(status(0).enough_voters);
    configure(0, false, 1);
    assert_int_equal(test_net_view(net, 0)->sync.refusal, SYNC_REFUSAL_NONE);
}

static void slow_replica_leaves_and_rejoins(void **state)
{
    (void)state;
    begin_on(7, 1);
    struct cluster_config config = *test_net_config(net, 0);
    config.sync_replica_timeout_ms = 60000; /* counts as half the node timeout */
    test_net_configure(net, 0, &config);
    uint64_t tenure = status(0).policy.tenure;
    test_net_replica_stop(net, 3, true);
    AWAIT(1000, status(0).policy.replica_count == 1);
    assert_null(sync_record_member(status(0).record, id(3)));
    assert_int_equal(status(0).state, SYNC_STATE_SERVING);
    test_net_replica_stop(net, 3, false);
    assert_true(AWAIT(2000, replicas(0) == 2) > 500);
    assert_int_equal(status(0).policy.tenure, tenure);
}

static void below_the_minimum_held_replies_die(void **state)
{
    (void)state;
    begin_on(6, 1);
    uint64_t tenure = status(0).policy.tenure;
    test_net_crash(net, 3);
    AWAIT(1000, status(0).policy.tenure != tenure);
    assert_int_equal(status(0).policy.refusal, SYNC_REFUSAL_FEW_REPLICAS);
    assert_int_equal(status(0).policy.replica_count, 1);
    AWAIT(100, status(0).lease_until_us == UINT64_MAX);
    test_net_data_lost(net, 3);
    test_net_restart(net, 3);
    AWAIT(3000, status(0).state == SYNC_STATE_SERVING);
}

static void isolated_primary_keeps_waiting(void **state)
{
    (void)state;
    begin_on(6, 0);
    test_net_partition(net, 1 << 0);
    AWAIT(500, !has_lease(0));
    AWAIT(3000, serves(3));
    assert_int_equal(status(0).policy.replica_count, 1);
    test_net_partition(net, 0);
    AWAIT(5000, replicas(3) == 1 && status(0).state == SYNC_STATE_IN_SYNC);
    assert_false(test_net_view(net, 0)->sync.holds);
}

static unsigned failover_ms(bool on)
{
    if (on)
        begin_on(7, 1);
    else
        begin_off(3, 7);
    test_net_die(net, 0);
    unsigned heir = 3;
    unsigned ms = AWAIT(3000, cluster_is_primary(test_net_node(net, heir = 9 - heir)));
    return ms + AWAIT(1000, !on || (serves(heir) && status(heir).state == SYNC_STATE_SERVING));
}

static void failover_is_barely_slower(void **state)
{
    unsigned off_ms = failover_ms(false);
    end(state);
    assert_in_range(failover_ms(true), off_ms / 2, off_ms + 150);
}

/* A witness that has been replaced is not needed for the next failover. */
static void witnesses_follow_the_voters(void **state)
{
    (void)state;
    begin_on(7, 1);
    char dead[BUS_NAME_SIZE + 1];
    strcpy(dead, id(1));
    test_net_crash(net, 1);
    AWAIT(4000, sync_witnesses_has(&status(0).record->witnesses, id(4)) &&
                    status(0).record->former.count == 0);
    assert_false(sync_witnesses_has(&status(0).record->witnesses, dead));
    test_net_run(net, 3000);
    test_net_crash(net, 0);
    AWAIT(4000, serves(3) || serves(6));
}

static void removed_replica_is_not_elected(void **state)
{
    (void)state;
    begin_on(6, 0);
    test_net_partition(net, 1 << 3);
    AWAIT(1000, status(0).policy.replica_count == 0);
    test_net_crash(net, 0);
    test_net_partition(net, 0);
    test_net_run(net, 10000);
    assert_false(cluster_is_primary(test_net_node(net, 3)));
    assert_int_equal(status(3).state, SYNC_STATE_OUT_OF_SYNC);
    test_net_restart(net, 0);
    AWAIT(6000, serves(0) && replicas(0) == 1);
}

/* Node 3 has left the in-sync set. It would stand for election only with an outdated record, so the
 * tests of the voter's own check write the requests themselves. */
static void begin_with_outsider(void)
{
    begin_on(7, 1);
    struct cluster_config config = *test_net_config(net, 6);
    config.replica_no_failover = true;
    test_net_configure(net, 6, &config);
    test_net_replica_stop(net, 3, true);
    AWAIT(1000, replicas(0) == 1);
    test_net_run(net, 500);
    assert_null(sync_record_member(status(0).record, id(3)));
}

/* Sends a replica's request for a new epoch to node 1. Returns true if the vote is granted. */
static bool is_granted(unsigned replica, uint8_t mflags)
{
    const struct cluster *candidate = test_net_node(net, replica);
    const struct cluster *voter = test_net_node(net, 1);
    uint8_t slots[BUS_SLOTS_SIZE] = {0}, frame[BUS_SIZE_PLAIN];
    for (unsigned slot = 0; slot < SLOTS; slot++)
        bus_slot_set(slots, slot, test_net_owner(net, replica, slot) == 0);
    struct bus_header header = {.type = BUS_AUTH_REQUEST,
                                .port = 6379,
                                .cport = 16379,
                                .flags = BUS_NODE_SLAVE,
                                .mflags = mflags,
                                .current_epoch = cluster_current_epoch(voter) + 1,
                                .config_epoch = cluster_config_epoch(candidate),
                                .offset = test_net_offset(net, replica),
                                .sender = (const uint8_t *)cluster_self_id(candidate),
                                .replica_of = (const uint8_t *)cluster_primary_id(candidate),
                                .slots = slots};
    struct bus_writer writer;
    bus_write_begin(&writer, frame, sizeof(frame), &header);
    uint64_t votes_before = cluster_counts_get(voter)->votes_given;
    assert_true(test_net_inject(net, replica, 1, slice_from(frame, bus_write_end(&writer))));
    test_net_run(net, 10);
    return cluster_counts_get(voter)->votes_given > votes_before;
}

static void only_a_member_gets_an_automatic_vote(void **state)
{
    (void)state;
    begin_with_outsider();
    test_net_crash(net, 0);
    test_net_run(net, 2000);
    assert_true(test_net_flags(net, 1, 0) & BUS_NODE_FAIL);
    assert_false(is_granted(3, 0));
    assert_true(is_granted(6, 0));
}

static void only_a_member_gets_a_forced_vote(void **state)
{
    (void)state;
    begin_with_outsider();
    assert_false(is_granted(3, BUS_MFLAG_FORCEACK));
    assert_true(is_granted(6, BUS_MFLAG_FORCEACK));
}

static void empty_primary_yields(void **state)
{
    (void)state;
    begin_on(6, 0);
    test_net_crash(net, 0);
    test_net_data_lost(net, 0);
    test_net_restart(net, 0);
    AWAIT(100, status(0).state == SYNC_STATE_NOT_MEMBER);
    assert_false(status(3).may_drop_data);
    AWAIT(1500, serves(3));
    AWAIT(2000, replicas(3) == 1);
}

static void primary_that_evicts_yields(void **state)
{
    (void)state;
    begin_on(6, 0);
    struct cluster_config config = *test_net_config(net, 0);
    config.sync_replication = false;
    config.sync_conflict = "eviction";
    test_net_crash(net, 0);
    test_net_configure(net, 0, &config);
    test_net_restart(net, 0);
    AWAIT(3000, serves(3) && status(0).state == SYNC_STATE_OUT_OF_SYNC);
    assert_int_equal(replicas(3), 0);
}

/* The isolated primary wants to remove its replica, but no witness hears of that. */
static void unsent_removal_is_forgotten(void **state)
{
    (void)state;
    begin_on(6, 0);
    test_net_partition(net, 1 << 0);
    test_net_run(net, 900);
    test_net_crash(net, 0);
    test_net_data_lost(net, 0);
    test_net_partition(net, 0);
    test_net_restart(net, 0);
    AWAIT(3000, serves(3));
}

static void many_voters_are_not_all_witnesses(void **state)
{
    (void)state;
    begin_off(18, 19);
    configure(0, true, 1);
    AWAIT(1000, serves(0) && replicas(0) == 1);
    struct sync_witnesses before = status(0).record->witnesses;
    assert_int_equal(before.count, SYNC_WITNESSES_MAX);
    test_net_crash(net, 0);
    AWAIT(4000, serves(18));
    test_net_run(net, 1000);
    unsigned kept = 0;
    for (unsigned i = 0; i < before.count; i++)
        kept += sync_witnesses_has(&status(18).record->witnesses, before.ids[i]);
    assert_true(kept >= SYNC_WITNESSES_MAX - 1);
    assert_false(status(18).record->former.count);
}

static void restarted_primary_takes_a_new_term(void **state)
{
    (void)state;
    begin_on(6, 1);
    uint64_t term = status(0).record->term.number;
    test_net_crash(net, 0);
    test_net_restart(net, 0);
    assert_int_equal(test_net_view(net, 0)->sync.refusal, SYNC_REFUSAL_NO_TERM);
    AWAIT(3000, serves(0) && replicas(0) == 1);
    assert_true(status(0).record->term.number > term);
}

static void resync_waits_for_the_removal(void **state)
{
    (void)state;
    begin_on(6, 0);
    test_net_partition(net, 1 << 0 | 1 << 3);
    test_net_wants_resync(net, 3, true);
    test_net_run(net, 800);
    assert_false(status(3).may_drop_data);
    test_net_partition(net, 0);
    AWAIT(500, status(3).may_drop_data);
    assert_int_equal(replicas(0), 0);
    test_net_data_lost(net, 3);
    test_net_wants_resync(net, 3, false);
    AWAIT(500, replicas(0) == 1);
    assert_false(status(3).may_drop_data);
}

static void member_is_not_elected_during_its_shutdown(void **state)
{
    (void)state;
    begin_on(6, 0);
    test_net_crash(net, 0);
    test_net_shuts_down(net, 3, true);
    test_net_run(net, 10000);
    assert_false(serves(3));
    test_net_shuts_down(net, 3, false);
    AWAIT(10000, serves(3));
}

static bool no_sync_message_to_0(void *ctx, unsigned from, unsigned to, const struct bus_message *m)
{
    (void)ctx, (void)from;
    return to != 0 || m->header.type != BUS_MODULE;
}

/* The former primary learns of its successor before it receives the record without itself. */
static void outdated_record_is_not_in_sync(void **state)
{
    (void)state;
    begin_on(6, 0);
    test_net_partition(net, 1 << 0);
    AWAIT(3000, serves(3));
    test_net_watch(net, no_sync_message_to_0, NULL);
    test_net_partition(net, 0);
    AWAIT(3000, !cluster_is_primary(test_net_node(net, 0)));
    assert_true(status(0).member);
    assert_int_equal(status(0).state, SYNC_STATE_OUT_OF_SYNC);
    test_net_watch(net, NULL, NULL);
    AWAIT(3000, status(0).state == SYNC_STATE_IN_SYNC);
    AWAIT(100, replicas(3) == 1);
}

static void manual_failover_does_not_wait_for_the_lease(void **state)
{
    (void)state;
    begin_on(7, 1);
    assert_string_equal(test_net_command(net, 3, "FAILOVER"), "+OK\r\n");
    AWAIT(250, serves(3) && status(3).state == SYNC_STATE_SERVING);
    AWAIT(1000, replicas(3) == 2);
}

static void forced_failover_waits_for_the_lease(void **state)
{
    static const char *const modes[] = {"FORCE", "TAKEOVER"};
    for (unsigned i = 0; i < 2; i++, end(state)) {
        begin_on(6, 0);
        test_net_run(net, 2000);
        assert_string_equal(test_net_command(net, 3, "FAILOVER %s", modes[i]), "+OK\r\n");
        assert_true(AWAIT(1000, serves(3)) > 300);
        AWAIT(2000, replicas(3) == 1);
    }
}

static void ok(const char *reply)
{
    assert_string_equal(reply, "+OK\r\n");
}

/* The votes that replaced node 0 are less than two node timeouts old. */
static void switching_on_after_a_failback_is_prompt(void **state)
{
    (void)state;
    begin_off(3, 6);
    ok(test_net_command(net, 3, "FAILOVER"));
    AWAIT(300, !cluster_is_primary(test_net_node(net, 0)));
    test_net_run(net, 300);
    ok(test_net_command(net, 0, "FAILOVER"));
    AWAIT(300, !cluster_is_primary(test_net_node(net, 3)));
    test_net_crash(net, 1); /* node 0 needs its own answer too */
    configure(0, true, 0);
    AWAIT(500, serves(0));
}

static bool module_dropped_for_3(void *ctx, unsigned from, unsigned to, const struct bus_message *m)
{
    (void)ctx, (void)from;
    return to != 3 || m->header.type != BUS_MODULE;
}

static void takeover_by_an_uninformed_replica_is_undone(void **state)
{
    (void)state;
    begin_off(3, 6);
    test_net_watch(net, module_dropped_for_3, NULL);
    configure(0, true, 0);
    AWAIT(2000, serves(0));
    test_net_partition(net, 1 << 3);
    test_net_watch(net, NULL, NULL);
    test_net_run(net, 200);
    ok(test_net_command(net, 3, "FAILOVER TAKEOVER"));
    assert_int_equal(status(3).state, SYNC_STATE_OFF);
    test_net_partition(net, 0);
    AWAIT(2000, status(3).state != SYNC_STATE_OFF);
    assert_false(status(0).may_drop_data);
    AWAIT(5000, serves(0) && replicas(0) == 1);
    assert_int_equal(status(3).counts.terms_won, 0);
}

/* The replica takes over the slots that it knows of, and the primary has one more. */
static void partial_claim_is_ignored(void **state)
{
    (void)state;
    begin_off(3, 6);
    for (unsigned i = 0; i < 6; i++)
        ok(test_net_command(net, i, "DELSLOTS 0"));
    configure(0, true, 0);
    AWAIT(1000, status(3).state == SYNC_STATE_IN_SYNC);
    test_net_keys(net, 0, 1, 10);
    test_net_partition(net, 1 << 3);
    ok(test_net_command(net, 0, "ADDSLOTS 0"));
    AWAIT(2000, status(0).lease_until_us == UINT64_MAX);
    ok(test_net_command(net, 3, "FAILOVER TAKEOVER"));
    test_net_partition(net, 0);
    test_net_run(net, 5000);
    assert_true(serves(0) && replicas(0) == 1);
    assert_int_equal(status(0).counts.terms_won, 1);
    assert_int_equal(test_net_owner(net, 1, 1), 0);
    assert_int_equal(test_net_deleted(net), 0);
}

static void loss_is_accepted_only_by_command(void **state)
{
    for (unsigned heir = 0; heir <= 3; heir += 3, end(state)) {
        begin_on(6, 0);
        assert_int_equal(test_net_command(net, heir, "SYNC ACCEPT-LOSS")[0], '-');
        for (unsigned i = 0; i <= 3; i += 3) {
            test_net_crash(net, i);
            test_net_data_lost(net, i);
        }
        test_net_restart(net, 0);
        test_net_restart(net, 3);
        test_net_run(net, 10000);
        assert_int_equal(test_net_view(net, 0)->sync.refusal, SYNC_REFUSAL_NOT_MEMBER);
        assert_false(status(3).may_drop_data);
        ok(test_net_command(net, heir, "SYNC ACCEPT-LOSS"));
        AWAIT(2000, serves(heir) && replicas(heir) == 1);
    }
}

/* Both other witnesses are lost for good before the shard can replace them. */
static void lost_witnesses_are_replaced_by_command(void **state)
{
    (void)state;
    begin_on(6, 0);
    test_net_crash(net, 1);
    test_net_crash(net, 2);
    ok(test_net_command(net, 4, "FAILOVER TAKEOVER"));
    ok(test_net_command(net, 5, "FAILOVER TAKEOVER"));
    test_net_crash(net, 0);
    test_net_restart(net, 0);
    test_net_run(net, 10000);
    assert_int_equal(status(0).state, SYNC_STATE_NO_TERM);
    ok(test_net_command(net, 0, "SYNC ACCEPT-LOSS"));
    AWAIT(2000, serves(0) && replicas(0) == 1);
    assert_true(sync_witnesses_has(&status(0).record->witnesses, id(4)));
}

/* The primary keeps its term, so nothing shows the loss until its set has to change. */
static void change_without_witnesses_is_reported(void **state)
{
    (void)state;
    begin_on(6, 0);
    test_net_crash(net, 1);
    test_net_crash(net, 2);
    ok(test_net_command(net, 4, "FAILOVER TAKEOVER"));
    ok(test_net_command(net, 5, "FAILOVER TAKEOVER"));
    test_net_run(net, 5000);
    assert_true(serves(0));
    test_net_crash(net, 3);
    AWAIT(3000, strstr(status(0).reason, "witnesses has not stored"));
    assert_false(has_lease(0));
    ok(test_net_command(net, 0, "SYNC ACCEPT-LOSS"));
    AWAIT(2000, serves(0));
    assert_string_equal(status(0).reason, "");
}

static void witnesses_answer_only_once_saved(void **state)
{
    (void)state;
    begin_on(6, 0);
    test_net_disk(net, 1, 2, false);
    test_net_disk(net, 2, 2, false);
    test_net_crash(net, 3);
    test_net_run(net, 3000);
    assert_int_equal(status(0).policy.replica_count, 1);
    assert_false(has_lease(0));
    test_net_disk(net, 2, 2, true);
    AWAIT(1500, has_lease(0));
}

static void successor_switches_the_mode_off(void **state)
{
    (void)state;
    begin_on(6, 0);
    test_net_crash(net, 0);
    AWAIT(3000, serves(3));
    uint64_t tenure = status(3).policy.tenure;
    configure(3, true, 0);
    configure(3, false, 0);
    assert_true(status(3).policy.holds);
    AWAIT(300, status(3).state == SYNC_STATE_OFF);
    assert_false(test_net_view(net, 3)->sync.holds);
    assert_int_equal(test_net_view(net, 3)->sync.tenure, tenure);
    test_net_restart(net, 0);
    AWAIT(3000, status(0).state == SYNC_STATE_OFF);
    configure(3, true, 1);
    AWAIT(2000, serves(3) && replicas(3) == 1);
}

static void expect_error(const char *reply, const char *text)
{
    if (strncmp(reply, "-ERR", 4) != 0 || !strstr(reply, text))
        fail_msg("%s is not an error with '%s'", reply, text);
}

static void last_member_keeps_its_data(void **state)
{
    (void)state;
    begin_on(6, 1);
    struct cluster_config config = *test_net_config(net, 3);
    config.replica_no_failover = true;
    test_net_configure(net, 3, &config);
    test_net_keys(net, 3, 0, 1);
    test_net_crash(net, 0);
    AWAIT(3000, test_net_flags(net, 1, 0) & test_net_flags(net, 3, 0) & BUS_NODE_FAIL);
    expect_error(test_net_command(net, 3, "reset"), "last copy");
    expect_error(test_net_command(net, 3, "replicate %s", id(1)), "last copy");
    expect_error(test_net_command(net, 1, "forget %s", id(3)), "last member");
    assert_string_equal(test_net_command(net, 3, "failover force"), "+OK\r\n");
    AWAIT(3000, serves(3));
}

static void member_with_a_working_primary_may_leave(void **state)
{
    (void)state;
    begin_on(6, 0);
    test_net_keys(net, 3, 0, 1);
    assert_string_equal(test_net_command(net, 1, "forget %s", id(3)), "+OK\r\n");
    assert_string_equal(test_net_command(net, 3, "reset"), "+OK\r\n");
    AWAIT(3000, serves(0) && replicas(0) == 0);
}

static void outsider_needs_accept_loss(void **state)
{
    (void)state;
    begin_on(6, 0);
    test_net_crash(net, 0);
    test_net_data_lost(net, 3);
    AWAIT(300, status(3).state == SYNC_STATE_OUT_OF_SYNC);
    test_net_run(net, 2000);
    expect_error(test_net_command(net, 3, "failover force"), "ACCEPT-LOSS");
    expect_error(test_net_command(net, 3, "failover takeover"), "ACCEPT-LOSS");
    assert_non_null(strstr(test_net_command(net, 3, "sync status"), "out-of-sync"));
    expect_error(test_net_command(net, 3, "sync now"), "syntax");
    assert_string_equal(test_net_command(net, 3, "sync accept-loss"), "+OK\r\n");
    AWAIT(3000, serves(3));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(two_voters_reject_writes, end),
        cmocka_unit_test_teardown(slow_replica_leaves_and_rejoins, end),
        cmocka_unit_test_teardown(below_the_minimum_held_replies_die, end),
        cmocka_unit_test_teardown(isolated_primary_keeps_waiting, end),
        cmocka_unit_test_teardown(failover_is_barely_slower, end),
        cmocka_unit_test_teardown(witnesses_follow_the_voters, end),
        cmocka_unit_test_teardown(removed_replica_is_not_elected, end),
        cmocka_unit_test_teardown(only_a_member_gets_an_automatic_vote, end),
        cmocka_unit_test_teardown(only_a_member_gets_a_forced_vote, end),
        cmocka_unit_test_teardown(empty_primary_yields, end),
        cmocka_unit_test_teardown(primary_that_evicts_yields, end),
        cmocka_unit_test_teardown(unsent_removal_is_forgotten, end),
        cmocka_unit_test_teardown(restarted_primary_takes_a_new_term, end),
        cmocka_unit_test_teardown(member_is_not_elected_during_its_shutdown, end),
        cmocka_unit_test_teardown(resync_waits_for_the_removal, end),
        cmocka_unit_test_teardown(outdated_record_is_not_in_sync, end),
        cmocka_unit_test_teardown(manual_failover_does_not_wait_for_the_lease, end),
        cmocka_unit_test_teardown(forced_failover_waits_for_the_lease, end),
        cmocka_unit_test_teardown(switching_on_after_a_failback_is_prompt, end),
        cmocka_unit_test_teardown(loss_is_accepted_only_by_command, end),
        cmocka_unit_test_teardown(lost_witnesses_are_replaced_by_command, end),
        cmocka_unit_test_teardown(change_without_witnesses_is_reported, end),
        cmocka_unit_test_teardown(witnesses_answer_only_once_saved, end),
        cmocka_unit_test_teardown(last_member_keeps_its_data, end),
        cmocka_unit_test_teardown(member_with_a_working_primary_may_leave, end),
        cmocka_unit_test_teardown(outsider_needs_accept_loss, end),
    };
    /* These begin or end with a shard that has no record. */
    const struct CMUnitTest without_records[] = {
        cmocka_unit_test_teardown(off_sends_and_saves_nothing, end),
        cmocka_unit_test_teardown(switching_on_never_answers_asynchronously, end),
        cmocka_unit_test_teardown(many_voters_are_not_all_witnesses, end),
        cmocka_unit_test_teardown(takeover_by_an_uninformed_replica_is_undone, end),
        cmocka_unit_test_teardown(partial_claim_is_ignored, end),
        cmocka_unit_test_teardown(successor_switches_the_mode_off, end),
    };
    int failed = TEST_NET_RUN_BOTH(tests);
    return failed + cmocka_run_group_tests(without_records, test_net_use_epochs_only, NULL);
}
