#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>
#include <stdio.h>
#include <string.h>
#include "check.h"
#include "config.h"
#include "config_lease.h"

static struct config *config;
static char err[CONFIG_ERROR_SIZE];

static bool set(const char *name, const char *value)
{
    struct slice word = slice_str(value);
    return config_set(config, slice_str(name), &word, 1, true, err);
}

/* Validates like CONFIG SET: first the value, then the whole configuration. */
static void expect(const char *value, const char *want)
{
    if (!set("floating-ip", value) || !config_validate(config, err))
        fail_msg("%s: %s", value, err);
    assert_string_equal(config->floating_ip, want);
}

static void expect_refused(const char *value, const char *why)
{
    struct config *before = config_copy(config);
    bool taken = set("floating-ip", value) && config_validate(config, err);
    if (taken || strstr(err, why) == NULL)
        fail_msg("%s: %s", value, taken ? "taken" : err);
    config_free(config);
    config = before;
}

static void a_list_replaces_the_previous_one(void **state)
{
    expect("10.77.0.9", "10.77.0.9");
    expect(" 10.77.0.8  FD77:0::0008 192.0.2.1 ", "10.77.0.8 fd77::8 192.0.2.1");
    expect("", "");
    struct slice words[] = {slice_str("10.77.0.9"), slice_str("fd77::9")};
    assert_true(config_set(config, slice_str("floating-ip"), words, 2, true, err));
    assert_string_equal(config->floating_ip, "10.77.0.9 fd77::9");
}

static void changes_leave_the_others_alone(void **state)
{
    expect("+10.77.0.9", "10.77.0.9");
    expect("+fd77::9 +10.77.0.10", "10.77.0.9 fd77::9 10.77.0.10");
    expect("+fd77::9", "10.77.0.9 fd77::9 10.77.0.10"); /* adding it again changes nothing */
    expect("-10.77.0.9 +10.77.0.11", "fd77::9 10.77.0.10 10.77.0.11");
    expect("-10.77.0.9", "fd77::9 10.77.0.10 10.77.0.11");
    expect("-fd77::9 -10.77.0.10 -10.77.0.11", "");
    expect_refused("10.77.0.9 +10.77.0.10", "a complete list or changes");
    expect_refused("-10.77.0.9 10.77.0.10", "a complete list or changes");
}

static void set_live(const char *value)
{
    struct slice word = slice_str(value);
    assert_true(config_set(config, slice_str("floating-ip"), &word, 1, false, err));
}

static void config_set_marks_addresses(void **state)
{
    assert_true(set("floating-ip", "10.77.0.8 fd77::9 10.77.0.10"));
    assert_false(config_floating_named(config, "fd77::9"));
    set_live("+10.77.0.11 +fd77::9");
    assert_true(config_floating_named(config, "10.77.0.11"));
    assert_true(config_floating_named(config, "fd77::9"));
    assert_false(config_floating_named(config, "10.77.0.10"));
    set_live("-10.77.0.8");
    assert_true(config_floating_named(config, "fd77:0::9"));
    assert_true(config_floating_named(config, "10.77.0.11"));
    assert_false(config_floating_named(config, "10.77.0.10"));
    assert_false(config_floating_named(config, "10.77.0.8"));
    set_live("10.77.0.10");
    assert_true(config_floating_named(config, "10.77.0.10"));
}

static void invalid_addresses_are_rejected(void **state)
{
    static const char *const not_addresses[] = {
        "10.77.0", "10.77.0.256", "nine", "+", "-", "+-10.77.0.9", "fd77::9::1", "::ffff:10.77.0.9",
    };
    static const char *const not_hosts[] = {
        "0.0.0.0", "127.0.0.1", "224.0.0.18", "255.255.255.255", "::", "::1", "ff02::1", "fe80::9",
    };
    for (unsigned i = 0; i < count_of(not_addresses); i++)
        expect_refused(not_addresses[i], "is not an address;");
    for (unsigned i = 0; i < count_of(not_hosts); i++)
        expect_refused(not_hosts[i], "cannot be a floating IP");
    expect_refused("10.77.0.9/24", "has a prefix");
    expect_refused("10.77.0.9 fd77::9 10.77.0.9", "twice");
    expect_refused("10.77.0.1", "the node's own address");
    expect_refused("fd77::1", "the node's own address");
    expect_refused("10.77.0.254", "the gateway's");
    expect_refused("10.77.0.0", "broadcast");
    expect_refused("10.77.0.255", "broadcast");
    expect("10.77.1.255", "10.77.1.255");
}

static void a_permanent_address_is_required(void **state)
{
    assert_true(set("ip6", ""));
    expect_refused("fd77::9", "needs ip6");
    assert_true(set("gateway", "") && set("ip", "") && set("ip6", "fd77::1/64"));
    expect_refused("10.77.0.9", "needs ip,");
    expect("fd77::9", "fd77::9");
}

static void a_further_network_provides_the_permanent_address(void **state)
{
    assert_true(set("ip6", "") && set("networks", "name=b,ip6=fd01::1/64"));
    expect("fd01::100", "fd01::100");
    expect_refused("fd01::1", "own address");
    expect_refused("fd02::100", "needs ip6");
}

static void a_lease_restricts_only_new_addresses(void **state)
{
    assert_true(set("ip", "dhcp"));
    expect("10.0.0.127", "10.0.0.127");
    config_publish(config_copy(config));
    config_lease_set(0x0a000005, 25);
    expect("+10.0.0.9", "10.0.0.127 10.0.0.9");
    expect_refused("+10.0.0.0", "broadcast");
    expect_refused("+10.0.0.5", "own address");
    config_lease_set(0, 0);
}

static void the_list_is_bounded(void **state)
{
    char text[16 * 1024] = "", one[32];
    for (int i = 0; i < FLOATING_IP_MAX; i++)
        snprintf(text + strlen(text), sizeof(text) - strlen(text), "10.77.0.%d ", 10 + i);
    assert_true(set("floating-ip", text));
    expect_refused("+10.77.0.9", "at most 16 addresses");
    for (int i = 0; i < 1000; i++)
        snprintf(text + strlen(text), sizeof(text) - strlen(text), "10.77.0.9 ");
    expect_refused(text, "at most 16 addresses");
    for (int i = 0; i < FLOATING_IP_MAX; i++) {
        snprintf(one, sizeof(one), "-10.77.0.%d", 10 + i);
        assert_true(set("floating-ip", one));
    }
    assert_string_equal(config->floating_ip, "");
}

static int set_up(void **state)
{
    config = config_new();
    return set("ip", "10.77.0.1/24") && set("ip6", "fd77::1/64") && set("gateway", "10.77.0.254")
               ? 0
               : 1;
}

static int tear_down(void **state)
{
    config_free(config);
    return 0;
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_list_replaces_the_previous_one),
        TEST(changes_leave_the_others_alone),
        TEST(config_set_marks_addresses),
        TEST(invalid_addresses_are_rejected),
        TEST(a_permanent_address_is_required),
        TEST(the_list_is_bounded),
        TEST(a_further_network_provides_the_permanent_address),
        TEST(a_lease_restricts_only_new_addresses),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
