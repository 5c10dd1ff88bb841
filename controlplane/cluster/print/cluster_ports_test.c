/* Nodes with a plain and a TLS client port: clients and replicas must be directed to the right
 * one. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>
#include <cmocka.h>
#include "cluster_test_net.h"

/* CLUSTER MEET uses 6379, the client port whose TLS mode matches that of the bus. */
static struct test_net *net_with_ports(unsigned count, uint64_t seed, bool tls, uint16_t other)
{
    struct test_net *net = test_net_new(count, seed);
    for (unsigned i = 0; i < count; i++) {
        struct cluster_config config = *test_net_config(net, i);
        config.tls = tls;
        config.port = tls ? other : 6379;
        config.tls_port = tls ? 6379 : other;
        test_net_configure(net, i, &config);
    }
    test_net_join(net);
    test_net_spread(net, 1);
    test_net_run(net, 1000);
    return net;
}

static void expect_redirects(struct test_net *net, unsigned at, const char *same, const char *other)
{
    const struct cluster_view *view = test_net_view(net, at);
    for (uint32_t i = CLUSTER_VIEW_SELF; i < view->node_count; i++) {
        const struct cluster_view_node *n = &view->nodes[i];
        struct slice to = cluster_redirect_for(n, CLUSTER_FAMILY_IP4);
        assert_memory_equal(to.data + to.len - 5, same, 5);
        to = cluster_redirect_for(n, CLUSTER_OTHER_PORT | CLUSTER_FAMILY_IP4);
        assert_memory_equal(to.data + to.len - 5, other, 5);
        to = cluster_redirect_for(n, CLUSTER_OTHER_PORT);
        assert_memory_equal(to.data + to.len - 5, other, 5);
    }
}

static void redirects_match_the_tls_mode_of_the_client(void **state)
{
    struct test_net *net = net_with_ports(2, 1, true, 7000);
    expect_redirects(net, 0, ":6379", ":7000");
    expect_redirects(net, 1, ":6379", ":7000");
    assert_non_null(strstr(test_net_command(net, 0, "nodes"), "10.0.0.2:6379@16379 "));
    assert_non_null(strstr(test_net_command(net, 0, "shards"),
                           "$4\r\nport\r\n:7000\r\n$8\r\ntls-port\r\n:6379\r\n"));
    assert_int_equal(test_net_alarms(net), 0);
    test_net_free(net);

    net = net_with_ports(2, 2, false, 7000);
    expect_redirects(net, 1, ":6379", ":7000");
    assert_non_null(strstr(test_net_command(net, 1, "shards"),
                           "$4\r\nport\r\n:6379\r\n$8\r\ntls-port\r\n:7000\r\n"));
    test_net_free(net);

    /* If only one port of a node is known, all clients are redirected to it. */
    net = net_with_ports(2, 3, false, 0);
    expect_redirects(net, 1, ":6379", ":6379");
    assert_null(strstr(test_net_command(net, 1, "shards"), "tls-port"));
    test_net_free(net);
}

/* nodes.conf stores only one port, as in Redis 7.0. */
static void the_other_port_is_learnt_again_after_a_restart(void **state)
{
    struct test_net *net = net_with_ports(2, 4, true, 7000);
    unsigned alarms = test_net_alarms(net);
    test_net_crash(net, 0);
    test_net_run(net, 100);
    test_net_restart(net, 0);
    test_net_run(net, 3000);
    expect_redirects(net, 0, ":6379", ":7000");
    assert_int_equal(test_net_alarms(net), alarms);
    test_net_free(net);
}

static void announced_ports_come_first(void **state)
{
    struct test_net *net = net_with_ports(1, 5, true, 7000);
    struct cluster_config config = *test_net_config(net, 0);
    config.announce_port = 30000;
    config.announce_tls_port = 30001;
    test_net_configure(net, 0, &config);
    test_net_run(net, 100);
    const struct cluster_view_node *self = &test_net_view(net, 0)->nodes[CLUSTER_VIEW_SELF];
    assert_true(slice_equal(self->redirect, slice_str("10.0.0.1:30001")));
    assert_true(
        slice_equal(cluster_redirect_for(self, CLUSTER_OTHER_PORT), slice_str("10.0.0.1:30000")));
    test_net_free(net);
}

static void note_port(void *ctx, unsigned node, const struct cluster_action *action)
{
    if (action->kind == CLUSTER_ACTION_REPLICATE)
        *(uint16_t *)ctx = action->replicate.port;
}

static void replicas_use_the_port_that_matches_tls_replication(void **state)
{
    for (unsigned i = 0; i < 4; i++) {
        uint16_t port = 0;
        bool tls = i & 1, replication = i & 2;
        struct test_net *net = net_with_ports(2, 6 + i, tls, 7000);
        struct cluster_config config = *test_net_config(net, 1);
        test_net_watch_actions(net, note_port, &port);
        config.tls_replication = !replication;
        test_net_configure(net, 1, &config);
        test_net_run(net, 100);
        config.tls_replication = replication;
        test_net_configure(net, 1, &config);
        test_net_run(net, 100);
        assert_int_equal(port, tls == replication ? 6379 : 7000);
        test_net_free(net);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(redirects_match_the_tls_mode_of_the_client),
        cmocka_unit_test(the_other_port_is_learnt_again_after_a_restart),
        cmocka_unit_test(announced_ports_come_first),
        cmocka_unit_test(replicas_use_the_port_that_matches_tls_replication),
    };
    return cmocka_run_group_tests_name("cluster_ports", tests, NULL, NULL);
}
