#include "router_list.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <cmocka.h>

#define S UINT64_C(1000000)

static struct router_list l;

static void hear(uint64_t router, uint16_t lifetime_s, int8_t preference, uint64_t now_us)
{
    struct router_advert a = {.router = router, .lifetime_s = lifetime_s, .preference = preference};
    router_list_receive(&l, &a, now_us);
}

static void test_validation(void **state)
{
    uint8_t source[16] = {0xfe, 0x80, [15] = 1}, address[16];
    uint8_t m[32] = {134, 0, 0, 0, 64, 0x18, 7, 8, [16] = 99, 1, [24] = 5, 1, 0, 0, 0, 0, 5, 120};
    struct router_advert a;
    assert_true(router_advert_parse(m, sizeof(m), source, 255, &a));
    assert_true(a.lifetime_s == 1800 && a.mtu == 1400 && a.preference == -1);
    router_address(a.router, address);
    assert_memory_equal(address, source, sizeof(source));
    assert_false(router_advert_parse(m, sizeof(m), source, 254, &a));
    assert_false(router_advert_parse(m, sizeof(m), (uint8_t[16]){0xfd, [15] = 1}, 255, &a));
    assert_false(router_advert_parse(m, sizeof(m), (uint8_t[16]){0xfe, 0x80}, 255, &a));
    for (size_t len = 0; len < sizeof(m); len++)
        assert_int_equal(router_advert_parse(m, len, source, 255, &a), len == 16 || len == 24);
    m[30] = 4;
    assert_true(router_advert_parse(m, sizeof(m), source, 255, &a));
    assert_int_equal(a.mtu, 0);
    m[17] = 0;
    assert_false(router_advert_parse(m, sizeof(m), source, 255, &a));
    m[1] = 1;
    assert_false(router_advert_parse(m, 16, source, 255, &a));
}

static void test_solicits_only_without_a_router(void **state)
{
    uint64_t now_us = S;
    router_list_init(&l, 1);
    for (unsigned i = 0; i < 20; i++) {
        uint64_t wait_us = i < 10 ? 4 * S << i : 3600 * S;
        assert_true(router_list_tick(&l, now_us));
        hear(1, 0, 0, now_us);
        assert_in_range(l.solicit_us - now_us, wait_us, wait_us * 11 / 10);
        now_us = l.solicit_us;
        assert_false(router_list_tick(&l, now_us - 1));
    }
    hear(1, 30, 0, now_us);
    assert_false(router_list_tick(&l, now_us + 30 * S - 1));
    assert_int_equal(l.current, 1);
    assert_true(router_list_tick(&l, now_us + 30 * S));
    assert_int_equal(l.current, 0);
    assert_in_range(l.solicit_us - now_us, 34 * S, 35 * S);
}

static void test_choice(void **state)
{
    router_list_init(&l, 1);
    for (uint64_t router = 1; router <= 100; router++)
        hear(router, 100, 0, S);
    assert_true(l.current == 1 && l.count == ROUTERS_MAX);
    hear(200, 10, 1, S);
    assert_int_equal(l.current, 200);
    assert_int_equal(router_list_expire_us(&l), 11 * S);
    hear(200, 0, 1, S);
    assert_in_range(l.current, 1, ROUTERS_MAX);
}

static void test_unreachable_routers_are_tried_in_turn(void **state)
{
    router_list_init(&l, 1);
    hear(1, 100, 1, S);
    hear(2, 100, 0, S);
    for (uint64_t i = 0; i < 5; i++) {
        router_list_unreachable(&l, l.current, (2 + i) * S);
        assert_int_equal(l.current, i % 2 == 0 ? 2 : 1);
    }
    hear(1, 100, 1, 9 * S);
    assert_int_equal(l.current, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_validation),
        cmocka_unit_test(test_solicits_only_without_a_router),
        cmocka_unit_test(test_choice),
        cmocka_unit_test(test_unreachable_routers_are_tried_in_turn),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
