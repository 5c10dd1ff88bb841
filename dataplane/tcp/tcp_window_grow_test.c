/* Receive window autotuning (tcp_window.h), segment by segment. */
#include "config_tcp.h"
#include "tcp_test.h"

#define MSS 1448u
#define RTT_MS 100u

static uint32_t next; /* the peer's next sequence number */

static void open_long(void)
{
    T.peer.ts_on = T.peer.sack_on = T.peer.scale_on = true;
    T.peer.scale = 7;
    T.peer.rtt_ms = RTT_MS;
    tcp_test_start(0);
    OPEN();
    /* The SYN-ACK's window is unscaled; get a first ACK with a scaled one. */
    SEND(.seq = 1, .ack = 1, .len = 1);
    ADVANCE(TCP_DELAYED_ACK_MS);
    EXPECT(.seq = 1, .ack = 2, .window = TCP_RX_WINDOW >> TCP_RX_SCALE);
    next = 2;
}

/* Delivers a burst of segments that echo a timestamp from echo_ms ago. */
static void bring(uint32_t segments, uint32_t echo_ms)
{
    uint32_t echo = now_ms32(T.tcp) + tcp_test_conn()->ts_offset - echo_ms;
    for (uint32_t i = 0; i < segments; i++, next += MSS)
        SEND_BURST(.seq = next, .ack = 1, .len = MSS, .ts_ecr = echo);
    ROUND();
    tcp_test_drop_sent();
}

/* Delivers segments per RTT, in ten bursts. */
static void bring_for(uint32_t round_trips, uint32_t segments, uint32_t echo_ms)
{
    for (uint32_t i = 0; i < 10 * round_trips; i++) {
        bring(segments / 10, echo_ms);
        ADVANCE(RTT_MS / 10);
    }
}

/* Growth starts once half the window was read in an RTT, and reaches the target in the next RTT. */
static void test_grows_to_twice_of_a_round_trip(void **state)
{
    open_long();
    bring_for(1, 400, RTT_MS);
    assert_in_range(INFO().rcv_wnd, TCP_RX_WINDOW + 1, 2 * 400 * MSS);
    bring_for(1, 300, RTT_MS);
    assert_in_range(INFO().rcv_wnd, 2 * 400 * MSS - 40 * MSS, 2 * 400 * MSS);
}

/* A full window arrives within milliseconds, and the next one an RTT later. Data up to the
 * advertised edge must not be taken as an RTT sample. */
static void test_grows_where_a_fast_sender_waits_for_it(void **state)
{
    open_long();
    /* The default must suffice with the largest number of lcores. */
    T.tcp->config.rx_memory_bytes = config_tcp_memory_share(0, 62);
    struct tcp_conn *c = tcp_test_conn();
    for (uint32_t i = 0; i < 8; i++) {
        uint32_t edge = next + c->rcv_edge - c->rcv_nxt;
        while (next != edge) {
            for (uint32_t j = 0; j < 400 && next != edge; j++) {
                uint32_t len = edge - next < MSS ? edge - next : MSS;
                SEND_BURST(.seq = next, .ack = 1, .len = len);
                next += len;
            }
            ROUND();
            T.user.received_len = 0;
            ADVANCE(1);
        }
        ADVANCE(RTT_MS);
        tcp_test_drop_sent();
    }
    assert_int_equal(INFO().rcv_wnd, TCP_RX_WINDOW_MAX);
    assert_in_range(c->rcv_edge - c->rcv_nxt, TCP_RX_WINDOW_MAX - TCP_RX_WINDOW, TCP_RX_WINDOW_MAX);
}

static void test_tcp_memory_is_divided_among_the_lcores(void **state)
{
    assert_int_equal(config_tcp_memory_share(0, 1), 256 << 20);
    assert_int_equal(config_tcp_memory_share(0, 4), 64 << 20);
    assert_int_equal(config_tcp_memory_share(256 << 20, 32), 8 << 20);
}

static void test_slow_sender_earns_nothing_by_old_echoes(void **state)
{
    open_long();
    for (int i = 0; i < 15; i++) {
        bring(40, 30000); /* 58 KB, with an apparent RTT of 30 s */
        ADVANCE(200);
    }
    assert_true(INFO().rcv_wnd <= TCP_RX_WINDOW);
}

static void test_no_growth_without_reads(void **state)
{
    open_long();
    T.user.hold = true;
    bring_for(1, 600, RTT_MS);
    uint32_t edge = tcp_test_conn()->rcv_edge - tcp_test_conn()->rcv_nxt;
    assert_in_range(edge + 600 * MSS, TCP_RX_WINDOW - 2 * MSS, TCP_RX_WINDOW);
}

static void test_memory_of_all_decides(void **state)
{
    open_long();
    bring_for(1, 600, RTT_MS);
    struct tcp_conn *c = tcp_test_conn();
    assert_true(tcp_window_bytes(T.tcp, c) > TCP_RX_WINDOW);
    uint64_t others = T.config.rx_memory_bytes / 2 + 1;
    T.tcp->rx_bytes += others;
    assert_int_equal(tcp_window_bytes(T.tcp, c), TCP_RX_WINDOW);
    T.tcp->rx_bytes -= others;
}

static void test_stays_open_for_what_was_offered(void **state)
{
    open_long();
    uint32_t edge = next + TCP_RX_WINDOW;
    SEND(.seq = next, .ack = 1, .len = 50); /* less than the window's unit */
    ADVANCE(TCP_DELAYED_ACK_MS);
    EXPECT(.seq = 1, .ack = next + 50, .window = (TCP_RX_WINDOW >> TCP_RX_SCALE) - 1);
    SEND(.seq = edge - 10, .ack = 1, .len = 10);
    assert_int_equal(INFO().ooo_bytes, 10);
}

static void test_fin_ends_it(void **state)
{
    open_long();
    bring_for(1, 100, RTT_MS);
    assert_true(tcp_test_conn()->window != 0);
    SEND(.seq = next + MSS, .ack = 1, .flags = FIN | ACK);
    bring(1, RTT_MS);
    assert_int_equal(STATE(), TCP_CLOSE_WAIT);
}

/* The entries of idle connections are reused for active ones. */
static void idle_entries_are_reused(uint64_t idle_ms)
{
    open_long();
    bring_for(1, 100, RTT_MS);
    for (uint32_t i = 0; i < TCP_WINDOWS; i++)
        T.tcp->windows[i] = (struct tcp_window){.conn = 2, .begin_us = T.tcp->now_us};
    bring_for(1, 100, RTT_MS);
    assert_true(INFO().rcv_wnd <= TCP_RX_WINDOW);
    ADVANCE(idle_ms);
    bring_for(1, 450, RTT_MS);
    assert_true(INFO().rcv_wnd > TCP_RX_WINDOW);
}

static void test_idle_entries_are_reused(void **state)
{
    idle_entries_are_reused(TCP_WINDOW_REST_US / 1000 + 1);
}

/* Slightly more than 2^32 microseconds. */
static void test_idle_entries_are_reused_after_an_hour(void **state)
{
    idle_entries_are_reused(4294968);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TCP_TEST(test_grows_to_twice_of_a_round_trip),
        TCP_TEST(test_grows_where_a_fast_sender_waits_for_it),
        cmocka_unit_test(test_tcp_memory_is_divided_among_the_lcores),
        TCP_TEST(test_slow_sender_earns_nothing_by_old_echoes),
        TCP_TEST(test_no_growth_without_reads),
        TCP_TEST(test_memory_of_all_decides),
        TCP_TEST(test_stays_open_for_what_was_offered),
        TCP_TEST(test_fin_ends_it),
        TCP_TEST(test_idle_entries_are_reused),
        TCP_TEST(test_idle_entries_are_reused_after_an_hour),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
