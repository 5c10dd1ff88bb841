/* Row 36 of README.md: pacing. */
#include "tcp_test.h"

/* --- the step functions --- */

#define MSS 1000u
#define MS 1000000ull /* in ns */

static void test_row36_a_millisecond_of_the_rate_at_a_time(void **state)
{
    struct tcp_pace p = {.bbr.rate = 10000000};
    assert_int_equal(tcp_pace_budget(&p, 0, MSS), 10 * MSS);
    tcp_pace_take(&p, 0, 10 * MSS);
    assert_int_equal(p.due_ns, 1 * MS);
    assert_int_equal(tcp_pace_budget(&p, 1 * MS - 1, MSS), 0);
    assert_int_equal(tcp_pace_budget(&p, 1 * MS, MSS), 10 * MSS);
}

static void test_row36_never_less_than_two_segments_nor_a_part(void **state)
{
    struct tcp_pace p = {.bbr.rate = 100000};
    assert_int_equal(tcp_pace_budget(&p, 0, MSS), 2 * MSS);
    p.bbr.rate = 3900000;
    assert_int_equal(tcp_pace_budget(&p, 0, MSS), 3 * MSS);
    p.bbr.rate = 5000000000;
    assert_int_equal(tcp_pace_budget(&p, 0, MSS), 65 * MSS); /* TCP_FLUSH_BYTES_MAX */
}

static void test_row36_a_late_turn_makes_up_for_two_milliseconds_at_most(void **state)
{
    struct tcp_pace p = {.bbr.rate = 10000000, .due_ns = 5 * MS};
    assert_int_equal(tcp_pace_budget(&p, 6 * MS, MSS), 20 * MSS);
    tcp_pace_take(&p, 6 * MS, 20 * MSS);
    assert_int_equal(p.due_ns, 7 * MS);
    assert_int_equal(tcp_pace_budget(&p, 900 * MS, MSS), 30 * MSS);
    tcp_pace_take(&p, 900 * MS, 30 * MSS);
    assert_int_equal(p.due_ns, 901 * MS);
}

static void test_row36_the_first_window_after_a_pause_is_free(void **state)
{
    struct tcp_pace p = {.bbr.rate = 1000000, .free_bytes = 10 * MSS, .due_ns = 5 * MS};
    assert_int_equal(tcp_pace_budget(&p, 0, MSS), 10 * MSS);
    tcp_pace_take(&p, 0, 10 * MSS);
    assert_int_equal(p.due_ns, 5 * MS);
    assert_int_equal(tcp_pace_budget(&p, 0, MSS), 0);
}

/* --- the engine --- */

static void open_bbr(void)
{
    T.config.cc = TCP_CC_BBR;
    T.peer.rtt_ms = 40;
    T.peer.sack_on = true;
    tcp_test_start(0);
    OPEN();
}

static void test_row36_small_replies_are_not_paced(void **state)
{
    open_bbr();
    for (uint32_t i = 0; i < 5; i++) {
        SEND(.seq = 1 + i * 4, .ack = 1 + i * 500, .data = "PING");
        WRITE_PATTERN(500);
        EXPECT(.seq = 1 + i * 500, .ack = 5 + i * 4, .len = 500);
    }
    assert_null(tcp_test_conn()->cc.pace);
}

/* per_ms has one digit for each millisecond: the number of segments to expect. */
static void expect_segments(const char *per_ms)
{
    for (const char *p = per_ms; *p; p++) {
        uint32_t count = tcp_test_drop_sent();
        if (count != (uint32_t)(*p - '0'))
            fail_msg("%u segments instead of %c, %u ms later", count, *p, (uint32_t)(p - per_ms));
        ADVANCE(1);
    }
}

static void test_row36_segments_leave_in_pairs_at_the_rate(void **state)
{
    open_bbr();
    WRITE_PATTERN(60000);
    assert_int_equal(tcp_test_drop_sent(), 10); /* the initial window */
    struct tcp_bbr *b = &tcp_test_conn()->cc.pace->bbr;
    b->congested = true;
    b->congested_ms = (uint32_t)(T.net.nif->now_us / 1000);
    ADVANCE(40);
    SEND(.seq = 1, .ack = 14601);
    /* 14,600 bytes per 40 ms, times 2.89: two segments every 2.8 ms, plus some credit because the
     * first send is late. */
    expect_segments("3002020020");
    assert_true(tcp_test_conn()->flags & TCPF_PACED);
}

/* The flush limit of a slow port is not a multiple of the MSS. */
static void test_row36_a_slow_port_gets_whole_segments(void **state)
{
    T.config.cc = TCP_CC_BBR;
    T.peer.rtt_ms = 40;
    tcp_test_start(PORT_SLOW);
    OPEN();
    WRITE_PATTERN(30 * 1460);
    for (int flushes = 0; flushes < 3; flushes++)
        ROUND();
    for (uint32_t i = 0; i < 10; i++)
        EXPECT(.seq = 1 + i * 1460, .ack = 1, .len = 1460);
    EXPECT_NONE();
}

static void test_row36_sampler_is_freed_when_idle(void **state)
{
    open_bbr();
    WRITE_PATTERN(14600);
    assert_int_equal(tcp_test_drop_sent(), 10);
    const struct tcp_conn *c = tcp_test_conn();
    assert_true(c->flags & TCPF_PACED);
    ADVANCE(40);
    SEND(.seq = 1, .ack = 14601);
    assert_false(c->flags & TCPF_PACED);
    assert_null(c->cc.pace->rate.bursts);
    assert_int_equal(c->cc.pace->bbr.bw[0], 365000);
    WRITE_PATTERN(500); /* a small reply does not restart pacing */
    EXPECT(.seq = 14601, .ack = 1, .len = 500);
    assert_false(c->flags & TCPF_PACED);
}

static void test_row36_a_loss_is_repaired_without_a_smaller_window(void **state)
{
    open_bbr();
    WRITE_PATTERN(14600);
    tcp_test_drop_sent();
    uint32_t cwnd = INFO().cwnd_bytes;
    ADVANCE(40);
    SEND(.seq = 1, .ack = 1, .sack_count = 1, .sack = {{1461, 14601}});
    EXPECT(.seq = 1, .ack = 1, .len = 1460);
    SEND(.seq = 1, .ack = 14601);
    assert_true(INFO().cwnd_bytes >= cwnd);
}

static void test_row36_aborted_connection_leaves_the_wheel(void **state)
{
    open_bbr();
    struct stream *first = T.user.stream;
    uint32_t iss = T.iss;
    T.peer.port++;
    OPEN();
    WRITE_PATTERN(60000);
    ADVANCE(40);
    SEND(.seq = 1, .ack = 14601);
    assert_int_equal(T.tcp->paced.count, 1);
    T.peer.port--;
    T.iss = iss;
    T.user.stream = first;
    WRITE_PATTERN(60000);
    SEND(.seq = 1, .ack = 14601);
    assert_int_equal(T.tcp->paced.count, 2);
    tcp_test_drop_sent();
    first->ops->abort(first);
    ROUND();
    assert_int_equal(T.tcp->paced.count, 1);
    tcp_validate(T.tcp);
}

static void test_row36_time_before_sampling_does_not_count(void **state)
{
    open_bbr();
    ADVANCE(600000);
    WRITE_PATTERN(500);
    ADVANCE(20);
    WRITE_PATTERN(60000);
    ADVANCE(20);
    SEND(.seq = 1, .ack = 501);
    ADVANCE(20);
    /* The first segment is lost. What arrives after it is the first sample. */
    SEND(.seq = 1, .ack = 501, .sack_count = 1, .sack = {{1961, 13641}});
    ADVANCE(40);
    tcp_test_drop_sent();
    SEND(.seq = 1, .ack = 13641);
    ADVANCE(100);
    assert_true(tcp_test_drop_sent() >= 4);
}

/* Acknowledges the data with a 40 ms RTT until all has arrived. Returns the elapsed
 * milliseconds. */
static uint32_t deliver(uint32_t segments)
{
    static bool arrived[200 * 1460]; /* by byte, because timeouts may lower the MSS */
    uint32_t ms = 0, bytes = segments * 1460;
    assert_true(bytes <= count_of(arrived));
    memset(arrived, 0, sizeof(arrived));
    for (uint32_t front = 0; ms < 30000; ms += 40) {
        while (test_port_take_segment(&T.net.port, &T.last))
            memset(arrived + (T.last.seq - T.iss - 1), true, T.last.data_len);
        while (front < bytes && arrived[front])
            front++;
        if (front == bytes)
            break;
        ADVANCE(40);
        SEND(.seq = 1, .ack = 1 + front);
    }
    return ms;
}

/* Data sent before an outage must not produce a rate sample. */
static void test_row36_outage_does_not_lower_the_rate(void **state)
{
    open_bbr();
    WRITE_PATTERN(200 * 1460);
    ADVANCE(7000);
    tcp_test_drop_sent();
    assert_true(deliver(200) < 1500);
}

/* The peer's machine was suspended while the segments were queued for it. */
static void test_row36_a_peer_that_slept_is_not_slow(void **state)
{
    open_bbr();
    WRITE_PATTERN(200 * 1460);
    ADVANCE(60000);
    assert_true(deliver(200) < 1500);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_row36_a_millisecond_of_the_rate_at_a_time),
        cmocka_unit_test(test_row36_never_less_than_two_segments_nor_a_part),
        cmocka_unit_test(test_row36_a_late_turn_makes_up_for_two_milliseconds_at_most),
        cmocka_unit_test(test_row36_the_first_window_after_a_pause_is_free),
        TCP_TEST(test_row36_small_replies_are_not_paced),
        TCP_TEST(test_row36_segments_leave_in_pairs_at_the_rate),
        TCP_TEST(test_row36_a_slow_port_gets_whole_segments),
        TCP_TEST(test_row36_sampler_is_freed_when_idle),
        TCP_TEST(test_row36_a_loss_is_repaired_without_a_smaller_window),
        TCP_TEST(test_row36_time_before_sampling_does_not_count),
        TCP_TEST(test_row36_outage_does_not_lower_the_rate),
        TCP_TEST(test_row36_a_peer_that_slept_is_not_slow),
        TCP_TEST(test_row36_aborted_connection_leaves_the_wheel),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
