#include "protected_mode.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdio.h>
#include <string.h>
#include "users.h"

static const char *peer;

static void name_peer(const struct stream *s, char *buf)
{
    strcpy(buf, peer);
}

static bool refused(const struct config *config, const char *name)
{
    static const struct stream_ops ops = {.name_peer = name_peer};
    struct stream stream = {.ops = &ops};
    peer = name;
    return protected_mode_denies(config, &stream);
}

static void set(struct config *config, const char *name, const char *value)
{
    char err[CONFIG_ERROR_SIZE];
    struct slice word = slice_str(value);
    assert_true(config_set(config, slice_str(name), &word, 1, true, err));
}

/* 127.0.0.1 stands for an address of the host, because every machine has it. */
static void test_no_port_serves_its_subnet(void **state)
{
    static const char *const ports[] = {"pci:0000:3b:00.0", "af_packet:eth1", "af_xdp:eth1",
                                        "vhost:/run/socket", "kernel"};
    for (size_t i = 0; i < count_of(ports); i++) {
        struct config *config = config_new();
        set(config, "nic", ports[i]);
        set(config, "ip", "192.0.2.1/24");
        assert_true(refused(config, "192.0.2.7:4711"));
        assert_true(refused(config, "[fe80::7]:4711"));
        assert_true(refused(config, "127.0.0.1:4711"));
        set(config, "protected-mode", "no");
        assert_false(refused(config, "192.0.2.7:4711"));
        config_free(config);
    }
}

static void test_a_password_admits_other_hosts(void **state)
{
    struct config *config = config_new();
    set(config, "nic", "tap:sw0");
    assert_true(refused(config, "192.0.2.7:4711"));
    assert_true(refused(config, "?:0"));
    users_set_default_password(slice_str("x"));
    assert_false(refused(config, "192.0.2.7:4711"));
    users_set_default_password(slice_str(""));
    assert_true(refused(config, "192.0.2.7:4711"));
    users_unpublish();
    config_free(config);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_no_port_serves_its_subnet),
        cmocka_unit_test(test_a_password_admits_other_hosts),
    };
    return cmocka_run_group_tests_name("protected_mode", tests, NULL, NULL);
}
