/* Nodes without a configured address, which learn it from the bus, and the forms of an address. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>
#include <cmocka.h>
#include "cluster_test_net.h"

static struct test_net *net_without_addresses(unsigned count)
{
    struct test_net *net = test_net_new(count, 1);
    for (unsigned i = 0; i < count; i++) {
        struct cluster_config config = *test_net_config(net, i);
        memset(config.ip, 0, sizeof(config.ip));
        test_net_crash(net, i);
        test_net_configure(net, i, &config);
        test_net_restart_empty(net, i);
    }
    test_net_run(net, 100);
    return net;
}

/* Checks the address that node i has for node j. */
static void assert_address(struct test_net *net, unsigned i, unsigned j, const char *ip)
{
    struct cluster_peer peer;
    const char *id = cluster_self_id(test_net_node(net, j));
    assert_true(cluster_peer_get(test_net_node(net, i), id, &peer));
    assert_string_equal(peer.ip, ip);
}

static void announce(struct test_net *net, unsigned i, const char *ip)
{
    struct cluster_config config = *test_net_config(net, i);
    strncpy(config.announce_ip, ip, sizeof(config.announce_ip) - 1);
    test_net_configure(net, i, &config);
    test_net_run(net, 3000);
}

static void restarted_node_learns_its_new_address(void **state)
{
    struct test_net *net = net_without_addresses(3);
    assert_address(net, 2, 2, "");
    test_net_join(net);
    test_net_run(net, 1000);
    assert_address(net, 2, 2, "10.0.0.3");
    test_net_move(net, 2, "10.0.0.33");
    test_net_run(net, 3000);
    for (unsigned i = 0; i < 3; i++)
        assert_address(net, i, 2, "10.0.0.33");
    test_net_free(net);
}

static void announced_address_can_be_withdrawn(void **state)
{
    struct test_net *net = net_without_addresses(2);
    test_net_join(net);
    announce(net, 1, "10.0.0.99");
    for (unsigned i = 0; i < 2; i++)
        assert_address(net, i, 1, "10.0.0.99");
    announce(net, 1, "");
    for (unsigned i = 0; i < 2; i++)
        assert_address(net, i, 1, "10.0.0.2");
    test_net_free(net);
}

static void single_node_learns_its_address_by_meeting_itself(void **state)
{
    struct test_net *net = net_without_addresses(1);
    assert_string_equal(test_net_command(net, 0, "meet 10.0.0.1 6379"), "+OK\r\n");
    test_net_run(net, 3000);
    assert_address(net, 0, 0, "10.0.0.1");
    assert_int_equal(cluster_node_count(test_net_node(net, 0)), 1);
    test_net_free(net);
}

static void meet_accepts_any_form_of_an_address(void **state)
{
    struct test_net *net = net_without_addresses(3);
    test_net_move(net, 2, "fd00::a");
    assert_string_equal(test_net_command(net, 0, "meet ::ffff:10.0.0.2 6379"), "+OK\r\n");
    assert_string_equal(test_net_command(net, 0, "meet FD00:0:0::000A 6379"), "+OK\r\n");
    test_net_run(net, 1000);
    assert_address(net, 0, 1, "10.0.0.2");
    assert_address(net, 0, 2, "fd00::a");
    assert_int_equal(cluster_counts_get(test_net_node(net, 0))->address_alarms, 0);
    test_net_free(net);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(restarted_node_learns_its_new_address),
        cmocka_unit_test(announced_address_can_be_withdrawn),
        cmocka_unit_test(single_node_learns_its_address_by_meeting_itself),
        cmocka_unit_test(meet_accepts_any_form_of_an_address),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
