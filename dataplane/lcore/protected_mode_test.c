#include "protected_mode.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdio.h>
#include <string.h>
#include "cluster_view.h"
#include "users.h"

static const char *peer;

static void name_peer(const struct stream *s, char *buf)
{
    strcpy(buf, peer);
}

static bool refused(const struct worker *w, const char *name)
{
    static const struct stream_ops ops = {.name_peer = name_peer};
    struct stream stream = {.ops = &ops};
    struct netif_config net = {0};
    peer = name;
    assert_true(ip_addr_parse("10.77.0.1/24", &net.ip4, &net.prefix4));
    assert_true(ip_addr_parse("fd77::1/64", &net.ip6, &net.prefix6));
    return protected_mode_denies(w, &net, &stream);
}

static void set(struct config *config, const char *name, const char *value)
{
    char err[CONFIG_ERROR_SIZE];
    struct slice word = slice_str(value);
    assert_true(config_set(config, slice_str(name), &word, 1, false, err));
}

static void test_only_local_subnets_are_served(void **state)
{
    static struct node node;
    struct config *config = config_new();
    struct worker w = {.node = &node, .config = config};
    assert_false(refused(&w, "192.0.2.7:4711"));
    set(config, "protected-mode", "yes");
    assert_true(refused(&w, "192.0.2.7:4711"));
    assert_true(refused(&w, "10.77.1.7:4711"));
    assert_true(refused(&w, "[fd78::7]:4711"));
    assert_true(refused(&w, "?:0"));
    assert_false(refused(&w, "10.77.0.7:4711"));
    assert_false(refused(&w, "[fd77::7]:4711"));
    assert_false(refused(&w, "[fe80::7]:4711"));
    users_set_default_password(slice_str("x"));
    assert_false(refused(&w, "192.0.2.7:4711"));
    users_set_default_password(slice_str(""));
    assert_true(refused(&w, "192.0.2.7:4711"));
    users_unpublish();
    config_free(config);
}

static void test_replicas_and_cluster_are_served(void **state)
{
    static struct node node;
    struct cluster_view_node nodes[] = {
        {.port = 0}, {.ip = slice_str("10.77.0.1")}, {.ip = slice_str("192.0.2.8")}};
    struct cluster_view view = {.node_count = 3, .nodes = nodes};
    struct cluster_shared shared = {.view = &view};
    struct repl_view primary = {.primary_host = "192.0.2.9"};
    struct config *config = config_new();
    struct worker w = {.node = &node, .config = config};
    set(config, "protected-mode", "yes");
    assert_true(refused(&w, "192.0.2.8:1"));
    node.cluster = &shared;
    assert_false(refused(&w, "192.0.2.8:1"));
    assert_true(refused(&w, "192.0.2.9:1"));
    (void)repl_view_publish(&node.repl, &primary);
    assert_false(refused(&w, "192.0.2.9:1"));
    assert_true(refused(&w, "[2001:db8::1]:1"));
    repl_host_note(&node.repl, "2001:db8::1");
    assert_false(refused(&w, "[2001:db8::1]:1"));
    config_free(config);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_local_subnets_are_served),
        cmocka_unit_test(test_replicas_and_cluster_are_served),
    };
    return cmocka_run_group_tests_name("protected_mode", tests, NULL, NULL);
}
