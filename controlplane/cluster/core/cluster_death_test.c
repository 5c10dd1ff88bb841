/* Failure detection when links report a crashed process, compared with links that merely close. */
#include "cluster_test_election.h"

#define TIMEOUT_MS 5000
#define RESTART_MS 1000

static void timeout_set(unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        struct cluster_config config = *test_net_config(net, i);
        config.node_timeout_ms = TIMEOUT_MS;
        test_net_configure(net, i, &config);
    }
    test_net_run(net, 1000);
}

static void assert_no_node_suspected(unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        if (!test_net_running(net, i))
            continue;
        assert_int_equal(counts(i, false), 0);
        for (unsigned j = 0; j < count; j++)
            assert_int_equal(test_net_flags(net, i, j) & (BUS_NODE_PFAIL | BUS_NODE_FAIL), 0);
    }
}

static void a_dead_primary_is_replaced_before_the_node_timeout(void **state)
{
    begin(3, 6);
    timeout_set(6);
    trace_begin(trace);
    test_net_die(net, 0);
    uint64_t ms = test_net_until(net, TIMEOUT_MS, writes_again);
    assert_in_range(ms, RESTART_MS, RESTART_MS + 100);
    test_net_run(net, 2000);
    assert_true(trace_is(trace, NULL, TRACE_3_REPLACES_0));
    assert_true(test_net_all_ok(net));
}

static const struct cluster_view_node *seen(const struct cluster_view *view, unsigned i)
{
    for (uint32_t at = 1; at < view->node_count; at++)
        if (strcmp(view->nodes[at].id, cluster_self_id(test_net_node(net, i))) == 0)
            return &view->nodes[at];
    return NULL;
}

/* The succession that clients are notified of: every node, including the successor, records it once
 * and with the same epoch. */
static void views_record_the_succession(void **state)
{
    begin(3, 6);
    timeout_set(6);
    const struct cluster_view *before = test_net_view(net, 1);
    assert_int_equal(before->successions, 0);
    char dead_id[BUS_NAME_SIZE + 1];
    strcpy(dead_id, cluster_self_id(test_net_node(net, 0)));
    test_net_die(net, 0);
    assert_int_not_equal(test_net_until(net, TIMEOUT_MS, writes_again), UINT64_MAX);
    test_net_run(net, 100);
    uint64_t epoch = seen(test_net_view(net, 3), 3)->config_epoch;
    for (unsigned i = 1; i < 6; i++) {
        const struct cluster_view *view = test_net_view(net, i);
        assert_int_equal(view->successions, 1);
        for (uint32_t at = 1; at < view->node_count; at++) {
            const struct cluster_view_node *n = &view->nodes[at];
            bool dead = strcmp(n->id, dead_id) == 0;
            assert_int_equal(n->succession, dead);
            assert_ptr_equal(dead ? &view->nodes[n->successor] : NULL, dead ? seen(view, 3) : NULL);
        }
        assert_int_equal(seen(view, 3)->config_epoch, epoch);
    }
}

static void a_quick_restart_causes_no_failover(void **state)
{
    begin(3, 6);
    timeout_set(6);
    test_net_die(net, 0);
    test_net_run(net, RESTART_MS - 50);
    test_net_restart(net, 0);
    test_net_run(net, 2 * TIMEOUT_MS);
    assert_no_node_suspected(6);
    assert_int_equal(owner_of(0, 3), 0);
    assert_true(test_net_all_ok(net));
}

/* A stalled control thread can see the messages of the new process before the end of the old one.
 */
static void a_death_before_the_last_ping_is_ignored(void **state)
{
    begin(3, 6);
    timeout_set(6);
    test_net_deaths_late(net, 600);
    test_net_die(net, 0);
    test_net_run(net, 100);
    test_net_restart(net, 0);
    test_net_run(net, 400);
    test_net_partition(net, 1);
    test_net_run(net, TIMEOUT_MS / 2);
    assert_no_node_suspected(6);
}

static void a_death_that_is_reported_late_counts(void **state)
{
    begin(3, 6);
    timeout_set(6);
    test_net_deaths_late(net, 600);
    test_net_die(net, 0);
    assert_in_range(test_net_until(net, TIMEOUT_MS, writes_again), RESTART_MS, RESTART_MS + 700);
}

/* The links close without a crash mark, so the node may just be restarting. */
static void a_stopped_node_gets_the_node_timeout(void **state)
{
    begin(3, 6);
    timeout_set(6);
    test_net_crash(net, 0);
    test_net_run(net, TIMEOUT_MS - 100);
    assert_no_node_suspected(6);
    assert_int_not_equal(test_net_until(net, TIMEOUT_MS, writes_again), UINT64_MAX);
}

static void links_that_break_are_no_death(void **state)
{
    begin(3, 6);
    timeout_set(6);
    test_net_loss(net, 300);
    for (unsigned s = 0; s < 30; s++) {
        test_net_run(net, 1000);
        assert_no_node_suspected(6);
    }
}

/* FAIL would keep the slots down for two node timeouts after the restart. */
static void a_primary_without_a_candidate_gets_the_node_timeout(void **state)
{
    begin(3, 5);
    timeout_set(5);
    test_net_die(net, 2);
    test_net_run(net, TIMEOUT_MS - 100);
    assert_no_node_suspected(5);
    end(NULL);
    begin(3, 6);
    timeout_set(6);
    struct cluster_config config = *test_net_config(net, 3);
    config.replica_no_failover = true;
    test_net_configure(net, 3, &config);
    test_net_run(net, 1000);
    test_net_die(net, 0);
    test_net_run(net, TIMEOUT_MS - 100);
    assert_no_node_suspected(6);
}

/* No election could succeed, so the last primary keeps serving while the others restart. */
static void a_majority_that_died_has_a_node_timeout(void **state)
{
    begin(3, 6);
    timeout_set(6);
    test_net_die(net, 0);
    test_net_die(net, 1);
    test_net_run(net, TIMEOUT_MS - 100);
    assert_no_node_suspected(6);
    assert_true(test_net_view(net, 2)->ok);
    test_net_restart(net, 0);
    test_net_restart(net, 1);
    test_net_run(net, 3000);
    assert_no_node_suspected(6);
    assert_true(test_net_all_ok(net));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(a_dead_primary_is_replaced_before_the_node_timeout, end),
        cmocka_unit_test_teardown(views_record_the_succession, end),
        cmocka_unit_test_teardown(a_quick_restart_causes_no_failover, end),
        cmocka_unit_test_teardown(a_death_before_the_last_ping_is_ignored, end),
        cmocka_unit_test_teardown(a_death_that_is_reported_late_counts, end),
        cmocka_unit_test_teardown(a_stopped_node_gets_the_node_timeout, end),
        cmocka_unit_test_teardown(links_that_break_are_no_death, end),
        cmocka_unit_test_teardown(a_primary_without_a_candidate_gets_the_node_timeout, end),
        cmocka_unit_test_teardown(a_majority_that_died_has_a_node_timeout, end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
