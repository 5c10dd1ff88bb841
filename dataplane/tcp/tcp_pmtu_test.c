/* Path MTU: black holes, outages, and the return to larger segments. */
#include "tcp_test.h"

#define REPLY_BYTES 40000

/* The path to the peer, which acknowledges what arrives in order. */
static struct {
    uint32_t mtu;
    bool sends_icmp;
    uint32_t received, written;
    uint32_t largest; /* packet that has arrived */
} path;

static void too_big(uint32_t seq)
{
    bool is4 = ip_addr_is4(&T.peer.addr);
    struct test_quote q = {.from = T.peer.addr,
                           .local = is4 ? T.net.config.ip4 : T.net.config.ip6,
                           .remote = T.peer.addr,
                           .local_port = T.port,
                           .remote_port = T.peer.port,
                           .seq = seq};
    test_net_input(&T.net,
                   test_frame_icmp_error(&T.net.port, &q, is4 ? 3 : 2, is4 ? 4 : 0, path.mtu));
    ROUND();
}

static void path_forward(void)
{
    static struct test_segment s;
    while (test_port_take_segment(&T.net.port, &s)) {
        uint32_t size = (ip_addr_is4(&s.dst) ? 40u : 60u) + s.options_len + s.data_len;
        uint32_t offset = s.seq - T.iss - 1;
        if (size > path.mtu) {
            if (path.sends_icmp)
                too_big(s.seq);
            continue;
        }
        path.largest = size > path.largest ? size : path.largest;
        if (offset <= path.received && offset + s.data_len > path.received)
            path.received = offset + s.data_len;
        struct tcp_options options;
        tcp_options_parse(s.options, s.options_len, false, &options);
        SEND(.seq = 1, .ack = 1 + path.received, .ts_ecr = options.has_ts ? options.ts_val : 0);
    }
}

static void reply_write(uint32_t len)
{
    WRITE_PATTERN(len);
    path.written += len;
    path.largest = 0;
}

/* Returns the milliseconds until everything has arrived. */
static uint32_t reply_finish(void)
{
    uint32_t ms = 0;
    for (path_forward(); path.received != path.written; path_forward()) {
        ADVANCE(10);
        ms += 10;
        assert_true(ms < 10000);
    }
    return ms;
}

static uint32_t reply(uint32_t len)
{
    ADVANCE(20);
    reply_write(len);
    return reply_finish();
}

static void open_over(uint32_t mtu, bool sends_icmp)
{
    path = (typeof(path)){.mtu = mtu, .sends_icmp = sends_icmp};
    T.peer.rtt_ms = 1;
    tcp_test_start(0);
    OPEN();
}

static void test_mtu_rises_ten_minutes_after_too_big(void **state)
{
    open_over(1000, true);
    assert_int_equal(reply(REPLY_BYTES), 0);
    assert_int_equal(path.largest, 1000);
    ADVANCE(TCP_PMTU_RAISE_MS);
    assert_int_equal(reply(REPLY_BYTES), 0); /* the path is unchanged, and the router says so */
    assert_int_equal(STAT(pmtu_reduced), 2);
    path.mtu = 1500;
    ADVANCE(TCP_PMTU_RAISE_MS - 1000);
    reply(REPLY_BYTES);
    assert_int_equal(path.largest, 1000);
    ADVANCE(1000);
    for (unsigned i = 0; i < 5; i++)
        assert_int_equal(reply(REPLY_BYTES), 0);
    assert_int_equal(path.largest, 1500);
    assert_false(tcp_test_conn()->pmtu_lowered);
}

static void black_hole(uint32_t mtu, uint32_t found)
{
    open_over(mtu, false);
    assert_in_range(reply(REPLY_BYTES), 1400, 4000);
    uint32_t search_ms = 0;
    for (unsigned i = 0; i < 8; i++)
        search_ms += reply(REPLY_BYTES);
    assert_in_range(search_ms, 0, 500);
    assert_int_equal(reply(REPLY_BYTES), 0);
    assert_int_equal(path.largest, found);
    assert_int_equal(STAT(pmtu_reduced), 0);
    /* A later attempt costs one RTO. */
    ADVANCE(TCP_PMTU_RAISE_MS);
    assert_in_range(reply(REPLY_BYTES), 200, 500);
    assert_int_equal(reply(REPLY_BYTES), 0);
    path.mtu = 1500;
    ADVANCE(TCP_PMTU_RAISE_MS);
    for (unsigned i = 0; i < 6; i++)
        assert_int_equal(reply(REPLY_BYTES), 0);
    assert_int_equal(path.largest, 1500);
}

static void test_black_hole(void **state)
{
    black_hole(1460, 1450);
}

static void test_black_hole_below_1280(void **state)
{
    T.peer.ts_on = true;
    black_hole(1000, 576);
}

static void test_black_hole_over_ipv6(void **state)
{
    T.peer.addr = test_ip("fd77::2");
    T.peer.ts_on = true;
    black_hole(1300, 1280);
}

static void test_black_hole_with_bbr(void **state)
{
    T.config.cc = TCP_CC_BBR;
    T.peer.sack_on = true;
    open_over(1420, false);
    for (unsigned i = 0; i < 10; i++)
        reply(REPLY_BYTES);
    assert_int_equal(path.largest, 1400);
}

static void test_black_hole_for_a_reply_below_the_mss(void **state)
{
    open_over(1300, false);
    assert_in_range(reply(1350), 1400, 1500);
    uint32_t ms = 0;
    for (unsigned i = 0; i < 20; i++)
        ms += reply(1350);
    assert_in_range(ms, 0, 500);
}

static void test_outage_does_not_keep_segments_small(void **state)
{
    open_over(0, false);
    reply_write(REPLY_BYTES);
    ADVANCE(5000);
    tcp_test_drop_sent();
    assert_int_equal(INFO().mss, 536);
    path.mtu = 1500;
    reply_finish();
    for (unsigned i = 0; i < 5; i++)
        assert_int_equal(reply(REPLY_BYTES), 0);
    assert_int_equal(path.largest, 1500);
}

/* Sends a reply over a path that drops everything for a while. */
static void outage(uint32_t len, uint32_t ms)
{
    reply_write(len);
    ADVANCE(ms);
    tcp_test_drop_sent();
    reply_finish();
}

static void test_outage_during_the_search(void **state)
{
    open_over(1500, false);
    outage(1000, 5000);
    reply(1000);
    outage(REPLY_BYTES, 5000);
    for (unsigned i = 0; i < 6; i++)
        assert_int_equal(reply(REPLY_BYTES), 0);
    assert_int_equal(path.largest, 1500);
}

static void test_single_losses_after_an_outage(void **state)
{
    open_over(1500, false);
    outage(1000, 5000);
    for (unsigned loss = 0; loss < 3; loss++) {
        for (unsigned i = 0; i < 3; i++)
            reply(1000);
        assert_int_equal(path.largest, 1040);
        ADVANCE(loss == 0 ? 1000 : TCP_PMTU_RAISE_MS);
        uint64_t timeouts = STAT(rto_fired);
        outage(1000, 1);
        assert_int_equal(STAT(rto_fired), timeouts + 1);
    }
}

static void test_black_hole_between_small_replies(void **state)
{
    open_over(1000, false);
    reply(1100);
    uint64_t timeouts = STAT(rto_fired);
    for (unsigned i = 0; i < 20; i++) {
        reply(600);
        reply(600);
        reply(1100);
    }
    assert_int_equal(STAT(rto_fired), timeouts + 2);
}

static void test_timeouts_of_small_segments_change_nothing(void **state)
{
    open_over(0, false);
    reply_write(500);
    ADVANCE(10000);
    assert_true(STAT(rto_fired) > TCP_PMTU_TIMEOUTS);
    assert_int_equal(INFO().mss, 1460);
    tcp_test_drop_sent();
}

static void test_mss_never_exceeds_the_offer(void **state)
{
    T.peer.mss = 1300;
    open_over(1000, true);
    reply(REPLY_BYTES);
    path.mtu = 1500;
    ADVANCE(TCP_PMTU_RAISE_MS);
    for (unsigned i = 0; i < 6; i++)
        reply(REPLY_BYTES);
    assert_int_equal(path.largest, 1340);
}

static void test_default_mss_over_ipv6(void **state)
{
    T.peer.addr = test_ip("fd77::2");
    T.peer.mss = 0;
    open_over(1500, false);
    assert_int_equal(INFO().mss, 1220);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TCP_TEST(test_mtu_rises_ten_minutes_after_too_big),
        TCP_TEST(test_black_hole),
        TCP_TEST(test_black_hole_below_1280),
        TCP_TEST(test_black_hole_over_ipv6),
        TCP_TEST(test_black_hole_with_bbr),
        TCP_TEST(test_black_hole_for_a_reply_below_the_mss),
        TCP_TEST(test_outage_does_not_keep_segments_small),
        TCP_TEST(test_outage_during_the_search),
        TCP_TEST(test_single_losses_after_an_outage),
        TCP_TEST(test_black_hole_between_small_replies),
        TCP_TEST(test_timeouts_of_small_segments_change_nothing),
        TCP_TEST(test_mss_never_exceeds_the_offer),
        TCP_TEST(test_default_mss_over_ipv6),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
