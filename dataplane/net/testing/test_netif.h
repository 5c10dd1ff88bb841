/* Fixture for net tests: each test gets a fresh netif in `net`. The teardown validates its state
 * and checks for mbuf leaks. */
#pragma once
#include "test_cmocka.h"
#include "test_port.h"

static struct test_net net;

static int net_set_up(void **state)
{
    test_net_init(&net, 0, 1, NULL, NULL);
    return 0;
}

static int net_tear_down(void **state)
{
    netif_validate(net.nif);
    test_net_fini(&net);
    return 0;
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, net_set_up, net_tear_down)

/* Asserts that the frame increments counter and is neither delivered nor answered. */
#define ASSERT_DROPPED(m, counter)                                         \
    do {                                                                   \
        uint64_t before = net.nif->stats->counter;                         \
        uint32_t segments = net.seen.segments, sent = net.port.sent_count; \
        test_net_input(&net, m);                                           \
        assert_int_equal(net.nif->stats->counter, before + 1);             \
        assert_int_equal(net.seen.segments, segments);                     \
        assert_int_equal(net.port.sent_count, sent);                       \
    } while (0)

/* Asserts that the frame increments counter, is not delivered, and is answered with one frame. */
#define ASSERT_REJECTED(m, counter)                            \
    do {                                                       \
        uint64_t before = net.nif->stats->counter;             \
        uint32_t segments = net.seen.segments;                 \
        test_net_input(&net, m);                               \
        assert_int_equal(net.nif->stats->counter, before + 1); \
        assert_int_equal(net.seen.segments, segments);         \
        assert_int_equal(net.port.sent_count, 1);              \
        test_port_drop_sent(&net.port);                        \
    } while (0)

/* Asserts that the frame's segment reaches TCP. */
#define ASSERT_DELIVERED(m)                                \
    do {                                                   \
        uint32_t segments = net.seen.segments;             \
        test_net_input(&net, m);                           \
        assert_int_equal(net.seen.segments, segments + 1); \
    } while (0)
