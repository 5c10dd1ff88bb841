/* Receive window autotuning (tcp_window.h) in simulated uploads. */
#include "test_cmocka.h"
#include "tcp_sim.h"

#define MEGABYTE (1ull << 20)

struct upload {
    uint64_t us, lost;
    uint32_t window; /* maximum, including unread data */
};

static struct upload upload(struct sim_config c, uint64_t megabytes)
{
    static struct sim s;
    struct upload u = {0};
    c.seed = 1;
    c.bytes[0] = megabytes * MEGABYTE;
    c.bytes[1] = 100;
    c.requests = 1;
    sim_begin(&s, &c, TEST_NOW_US);
    for (uint32_t i = 0; !sim_over(&s) && s.now_us < TEST_NOW_US + 60000000; i++) {
        sim_step(&s, i % 256 == 0);
        struct stream *stream = s.node[1].app.stream;
        if (!stream)
            continue;
        const struct tcp_conn *server = tcp_conn_of(stream);
        u.window = seq_max(u.window, server->rcv_edge - server->rcv_nxt + server->rx_bytes);
    }
    assert_true(sim_over(&s));
    assert_int_equal(s.node[0].app.received, 100);
    u.us = s.now_us - TEST_NOW_US;
    u.lost = s.lost;
    sim_end(&s, true);
    return u;
}

static const struct link_config long_path = {
    .delay_us = 150000, .rate_bps = 100000000, .queue_max = 2000};

/* Line rate, allowing twelve RTTs for the handshake, slow start and the close. */
static void test_long_path_is_filled(void **state)
{
    const uint64_t line_us = 64 * MEGABYTE * 8 / 100, round_trips_us = 12 * 300000;
    for (int i = 0; i < 3; i++) {
        struct sim_config c = {
            .link = long_path, .cc = i == 1 ? TCP_CC_BBR : TCP_CC_CUBIC, .no_ts = i == 2};
        struct upload u = upload(c, 64);
        assert_in_range(u.us, line_us, line_us + round_trips_us);
        assert_int_equal(u.lost, 0);
        assert_in_range(u.window, 4 * MEGABYTE, TCP_RX_WINDOW_MAX);
    }
}

/* During loss recovery the window must also hold the out-of-order data. */
static void test_long_path_that_loses_is_filled(void **state)
{
    struct sim_config c = {.link = long_path, .cc = TCP_CC_BBR};
    c.link.loss = 0.01;
    struct upload u = upload(c, 32);
    assert_true(u.lost > 100);
    assert_true(u.us < 12000000);
}

/* Only our receive window keeps the sender from overflowing a queue of 1,000 frames. */
static void test_short_path_loses_nothing(void **state)
{
    static const uint32_t rtts_us[] = {200, 5000};
    for (size_t i = 0; i < count_of(rtts_us); i++) {
        struct sim_config c = {
            .link = {.delay_us = rtts_us[i] / 2, .rate_bps = 1000000000, .queue_max = 1000}};
        struct upload u = upload(c, 128);
        assert_int_equal(u.lost, 0);
        assert_in_range(u.window, TCP_RX_WINDOW, 2 * TCP_RX_WINDOW);
    }
}

static void test_slow_link_keeps_the_initial_window(void **state)
{
    struct sim_config c = {.link = {.delay_us = 20000, .rate_bps = 20000000, .queue_max = 2000}};
    for (c.no_ts = false;; c.no_ts = true) {
        assert_int_equal(upload(c, 16).window, TCP_RX_WINDOW);
        if (c.no_ts)
            return;
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_long_path_is_filled),
        cmocka_unit_test(test_long_path_that_loses_is_filled),
        cmocka_unit_test(test_short_path_loses_nothing),
        cmocka_unit_test(test_slow_link_keeps_the_initial_window),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
