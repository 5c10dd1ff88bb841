#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/socket.h>
#include <cmocka.h>
#include "config.h"
#include "networks.h"

#define BACKEND "name=backend,ip=10.1.0.1/24,ip6=fd01::1/64,vlan=20"

static struct config *config;
static struct networks all;

static void set(const char *directive, const char *value)
{
    char err[CONFIG_ERROR_SIZE];
    struct slice word = slice_str(value);
    if (!config_set(config, slice_str(directive), &word, 1, true, err))
        fail_msg("%s: %s", directive, err);
}

static void accepted(const char *directive, const char *value)
{
    char err[CONFIG_ERROR_SIZE];
    set(directive, value);
    if (!config_validate(config, err))
        fail_msg("%s", err);
    networks_get(config, &all);
}

static void refused(const char *directive, const char *value, const char *why)
{
    char err[CONFIG_ERROR_SIZE];
    set(directive, value);
    if (config_validate(config, err))
        fail_msg("%s %s was accepted", directive, value);
    if (strstr(err, directive) == NULL || strstr(err, why) == NULL)
        fail_msg("%s %s: %s", directive, value, err);
}

static unsigned network_of(const char *text)
{
    struct ip_addr a;
    assert_true(ip_addr_parse(text, &a, NULL));
    return networks_find(&all, &a);
}

static int set_up(void **state)
{
    config = config_new();
    set("ip", "10.0.0.1/24");
    set("gateway", "10.0.0.254");
    return 0;
}

static int tear_down(void **state)
{
    config_free(config);
    return 0;
}

static void test_an_address_identifies_its_network(void **state)
{
    accepted("networks", BACKEND " ip6=fd02::1/64,name=six");
    assert_int_equal(all.count, 3);
    assert_int_equal(all.network[1].vlan, 20);
    assert_int_equal(network_of("10.1.0.200"), 1);
    assert_int_equal(network_of("fd01::9"), 1);
    assert_int_equal(network_of("fd02::9"), 2);
    assert_int_equal(network_of("10.1.1.1"), 0);
    assert_int_equal(network_of("::"), 0);
    assert_int_equal(config_family(config), AF_UNSPEC);
    accepted("replication-network", "six");
    assert_int_equal(networks_family(config, TRAFFIC_REPLICATION), AF_INET6);
    accepted("replication-network", "default");
    assert_int_equal(networks_family(config, TRAFFIC_REPLICATION), AF_INET);
}

static void test_only_tags_and_marks_leave_the_plain_path(void **state)
{
    accepted("vlan", "7");
    assert_false(all.marked);
    accepted("dscp-clients", "10");
    assert_true(all.marked && !all.trunk);
    accepted("vlan-priority-clients", "3");
    assert_true(all.trunk);
    set("vlan-priority-clients", "0");
    set("dscp-clients", "0");
    set("vlan", "0");
    accepted("networks", "name=b,ip=10.1.0.1/24");
    assert_false(all.marked);
    accepted("networks", BACKEND);
    assert_true(all.marked && all.trunk);
}

static void test_bad_networks(void **state)
{
    static const char *const rows[][2] = {
        {"10.1.0.1/24", "expected name="},
        {"name=b,ip=10.1.0.1/24,", "expected name="},
        {"name=b,ip=10.1.0.1/24,mtu=9000", "not 'mtu'"},
        {"name=b", "needs name=, and ip="},
        {"ip=10.1.0.1/24", "needs name="},
        {"name=b,name=c,ip=10.1.0.1/24", "given twice"},
        {"name=Big,ip=10.1.0.1/24", "lowercase"},
        {"name=default,ip=10.1.0.1/24", "network of ip, ip6 and vlan"},
        {BACKEND " name=backend,ip=10.2.0.1/24", "already a network"},
        {"name=b,ip=10.1.0.1", "prefix length"},
        {"name=b,ip=fd01::1/64", "ip=10.1.0.1/24"},
        {"name=b,ip6=10.1.0.1/24", "ip6=fd01::1/64"},
        {"name=b,ip=10.1.0.255/24", "not a valid host"},
        {"name=b,ip=224.0.0.1/24", "not a valid host"},
        {"name=b,ip6=fe80::1/64", "not a valid host"},
        {"name=b,ip6=fd01::1/1", "at least 16"},
        {"name=b,ip=10.0.0.2/32", "overlaps that of network default"},
        {"name=b,ip=10.1.0.1/8", "overlaps that of network default"},
        {BACKEND " name=c,ip6=fd01::2/48", "overlaps that of network backend"},
        {"name=b,ip=10.1.0.1/24,vlan=4095", "between 0 and 4094"},
    };
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++)
        refused("networks", rows[i][0], rows[i][1]);
    set("gateway", "10.1.0.254");
    refused("networks", BACKEND, "contains gateway");
}

static void test_bad_routes(void **state)
{
    static const char *const rows[][2] = {
        {"10.2.0.0/16", "PREFIX=GATEWAY"},
        {"10.2.0.0=10.1.0.254", "PREFIX=GATEWAY"},
        {"10.2.0.1/16=10.1.0.254", "beyond its length"},
        {"10.2.0.0/16=fd01::fe", "both be IPv4"},
        {"10.2.0.0/16=10.9.0.254", "none of the node's subnets"},
        {"fd02::/64=fe80::1", "none of the node's subnets"},
        {"10.2.0.0/16=10.1.0.1", "not another host"},
        {"10.2.0.0/16=10.0.0.255", "not another host"},
        {"10.1.0.0/24=10.1.0.254", "own subnet"},
        {"0.0.0.0/0=10.0.0.253", "already the default route"},
        {"10.2.0.0/16=10.1.0.254 10.2.0.0/16=10.1.0.253", "already has a route"},
    };
    set("networks", BACKEND);
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++)
        refused("routes", rows[i][0], rows[i][1]);
    accepted("routes", "0.0.0.0/0=10.1.0.254 ::/0=fd01::fe 10.2.0.0/16=10.0.0.9");
    assert_int_equal(all.route[1].network, 1);
    assert_int_equal(all.route[2].network, 0);
    refused("floating-ip", "10.0.0.9", "gateway of a route");
    refused("floating-ip", "10.1.0.1", "in network backend");
    accepted("floating-ip", "10.1.0.100");
}

static void test_limits(void **state)
{
    char text[2048];
    int len = 0;
    for (int i = 1; i < NETWORKS_MAX; i++)
        len += sprintf(text + len, "name=n%d,ip=10.%d.0.1/24 ", i, i);
    accepted("networks", text);
    strcpy(text + len, "name=last,ip=10.99.0.1/24");
    refused("networks", text, "at most 7");
    memset(text, 'x', 500);
    text[500] = '\0';
    refused("networks", text, "too long");
    set("networks", "");
    len = 0;
    for (int i = 0; i < NETWORK_ROUTES_MAX; i++)
        len += sprintf(text + len, "172.16.%d.0/24=10.0.0.9 ", i);
    accepted("routes", text);
    strcpy(text + len, "172.17.0.0/24=10.0.0.9");
    refused("routes", text, "at most 32");
}

static void test_contradictions(void **state)
{
    refused("vlan-priority-cluster-bus", "6", "untagged");
    accepted("networks", BACKEND);
    refused("cluster-bus-network", "backed", "no network named 'backed'");
    set("cluster-bus-network", "default");
    refused("vlan-priority-cluster-bus", "6", "untagged");
    set("vlan-priority-cluster-bus", "0");
    accepted("replication-network", "backend");
    set("cluster-enabled", "yes");
    refused("replication-network", "backend", "set cluster-bus-network to the same");
    accepted("cluster-bus-network", "backend");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_an_address_identifies_its_network),
        TEST(test_only_tags_and_marks_leave_the_plain_path),
        TEST(test_bad_networks),
        TEST(test_bad_routes),
        TEST(test_limits),
        TEST(test_contradictions),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
