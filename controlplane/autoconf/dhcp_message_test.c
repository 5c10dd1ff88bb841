#include "dhcp_message.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <cmocka.h>

#define IP(a, b, c, d) ((uint32_t)(a) << 24 | (b) << 16 | (c) << 8 | (d))
#define ACK 53, 1, 5, 54, 4, 10, 0, 0, 1
#define HOUR 51, 4, 0, 0, 14, 16

static uint8_t message[1500];
static struct dhcp_reply reply;

static int header_reset(void **state)
{
    /* clang-format off */
    static const uint8_t header[240] = {
        2, 1, 6, 0, 1, 2, 3, 4,
        [16] = 10, 0, 0, 50,
        [28] = 2, 0, 0, 0, 0, 7,
        [236] = 99, 130, 83, 99};
    /* clang-format on */
    memcpy(message, header, sizeof(header));
    return 0;
}

static const char *parse_options(const uint8_t *options, size_t len)
{
    memcpy(message + 240, options, len);
    return dhcp_reply_parse(message, 240 + len, &reply);
}

#define PARSE(...) parse_options((const uint8_t[]){__VA_ARGS__}, sizeof((uint8_t[]){__VA_ARGS__}))

static void assert_route(unsigned i, struct dhcp_route route)
{
    assert_memory_equal(&reply.settings.routes[i], &route, sizeof(route));
}

static void test_plain_lease(void **state)
{
    assert_null(PARSE(0, ACK, HOUR, 1, 4, 255, 255, 240, 0, 3, 8, 10, 0, 0, 50, 10, 0, 0, 2, 26, 2,
                      5, 180, 255, 9));
    assert_int_equal(reply.type, DHCP_ACK);
    assert_int_equal(reply.xid, 0x01020304);
    assert_int_equal(reply.client_mac[5], 7);
    assert_int_equal(reply.server, IP(10, 0, 0, 1));
    assert_int_equal(reply.settings.address, IP(10, 0, 0, 50));
    assert_int_equal(reply.settings.prefix, 20);
    assert_int_equal(reply.settings.gateway, IP(10, 0, 0, 2)); /* the first is the node itself */
    assert_int_equal(reply.settings.mtu, 1460);
}

static void test_defaults_replace_invalid_options(void **state)
{
    assert_null(PARSE(ACK, HOUR, 58, 4, 0, 0, 14, 16, 59, 4, 0, 1, 0, 0, 26, 2, 0, 68, 3, 1, 1));
    assert_int_equal(reply.renew_s, 1800);
    assert_int_equal(reply.rebind_s, 3150);
    assert_int_equal(reply.settings.prefix, 8);
    assert_int_equal(reply.settings.mtu + reply.settings.gateway, 0);
    assert_null(PARSE(ACK, HOUR, 59, 4, 0, 0, 0, 100));
    assert_int_equal(reply.renew_s, 50);
}

static void test_routes_replace_the_router(void **state)
{
    assert_null(PARSE(ACK, HOUR, 1, 4, 255, 255, 255, 255, 3, 4, 10, 0, 0, 9, 121, 21, 32, 10, 0, 0,
                      1, 0, 0, 0, 0, 0, 10, 0, 0, 1, 12, 172, 31, 10, 0, 0, 3));
    assert_int_equal(reply.settings.prefix, 32);
    assert_int_equal(reply.settings.gateway, IP(10, 0, 0, 1));
    assert_int_equal(reply.settings.route_count, 2);
    assert_route(0, (struct dhcp_route){IP(10, 0, 0, 1), 0, 32});
    assert_route(1, (struct dhcp_route){IP(172, 16, 0, 0), IP(10, 0, 0, 3), 12});
    assert_null(PARSE(ACK, HOUR, 3, 4, 10, 0, 0, 9, 121, 6, 8, 11, 10, 0, 0, 3));
    assert_int_equal(reply.settings.gateway, 0);
    assert_null(PARSE(ACK, HOUR, 3, 4, 10, 0, 0, 9, 121, 8, 8, 11, 10, 0, 0, 3, 24, 1));
    assert_int_equal(reply.settings.gateway, IP(10, 0, 0, 9)); /* the routes are truncated */
    assert_int_equal(reply.settings.route_count, 0);
}

static void test_split_and_overloaded_options(void **state)
{
    memcpy(message + 108, (uint8_t[]){121, 2, 10, 0, 255}, 5);
    memcpy(message + 44, (uint8_t[]){121, 2, 0, 3, HOUR}, 10);
    assert_null(PARSE(ACK, 52, 1, 3, 121, 2, 8, 11));
    assert_route(0, (struct dhcp_route){IP(11, 0, 0, 0), IP(10, 0, 0, 3), 8});
    assert_non_null(PARSE(ACK, 121, 2, 8, 11));
}

static void test_default_route_survives_too_many_routes(void **state)
{
    uint8_t options[15 + 2 + 245] = {ACK, HOUR, 121, 245};
    for (uint8_t i = 0; i < 40; i++)
        memcpy(options + 17 + 6 * i, (uint8_t[]){8, (uint8_t)(20 + i), 10, 0, 0, 3}, 6);
    memcpy(options + 17 + 240, (uint8_t[]){0, 10, 0, 0, 1}, 5);
    assert_null(parse_options(options, sizeof(options)));
    assert_int_equal(reply.settings.route_count, DHCP_ROUTES_MAX);
    assert_int_equal(reply.settings.routes_dropped, 40 - DHCP_ROUTES_MAX);
    assert_int_equal(reply.settings.gateway, IP(10, 0, 0, 1));
}

static void test_unusable_replies(void **state)
{
    assert_null(PARSE(53, 1, 6));
    assert_non_null(PARSE(53, 1, 3, 54, 4, 10, 0, 0, 1, HOUR));
    assert_non_null(PARSE(53, 1, 5, HOUR));
    assert_non_null(PARSE(ACK, 51, 4, 0, 0, 0, 1));
    assert_non_null(PARSE(ACK, HOUR, 12));
    assert_non_null(PARSE(ACK, HOUR, 12, 2, 0));
    assert_non_null(PARSE(ACK, HOUR, 1, 4, 255, 0, 255, 0));
    message[19] = 255;
    assert_non_null(PARSE(ACK, HOUR, 1, 4, 255, 255, 255, 0));
    assert_null(PARSE(ACK, HOUR, 1, 4, 255, 255, 255, 254));
    message[16] = 224;
    assert_non_null(PARSE(ACK, HOUR));
    assert_non_null(dhcp_reply_parse(message, 239, &reply));
    message[0] = 1;
    assert_non_null(PARSE(53, 1, 6));
}

static void test_decline(void **state)
{
    /* clang-format off */
    static const uint8_t expected[DHCP_REQUEST_SIZE] = {
        1, 1, 6, 0, 0, 0, 0, 9,
        [28] = 2, 0, 0, 0, 0, 7,
        [236] = 99, 130, 83, 99,
        53, 1, 4,
        61, 7, 1, 2, 0, 0, 0, 0, 7,
        50, 4, 10, 0, 0, 50,
        54, 4, 10, 0, 0, 1,
        255};
    /* clang-format on */
    dhcp_request_write(&(struct dhcp_request){.type = DHCP_DECLINE,
                                              .xid = 9,
                                              .mtu = 1500,
                                              .mac = {2, 0, 0, 0, 0, 7},
                                              .requested_address = IP(10, 0, 0, 50),
                                              .server = IP(10, 0, 0, 1)},
                       message);
    assert_memory_equal(message, expected, sizeof(expected));
}

#define TEST(name) cmocka_unit_test_setup(name, header_reset)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_plain_lease),
        TEST(test_defaults_replace_invalid_options),
        TEST(test_routes_replace_the_router),
        TEST(test_split_and_overloaded_options),
        TEST(test_default_route_survives_too_many_routes),
        TEST(test_unusable_replies),
        TEST(test_decline),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
