/* Explicit Congestion Notification (RFC 3168). */
#include "tcp_test.h"

#define MSS 1460u
#define RTT_MS 40u
#define SEQ(i) (1 + (i)*MSS)

enum { ECT = 2, CE = 3 };

static void handshake(uint16_t syn_flags, uint16_t answer)
{
    SEND(.flags = SYN | syn_flags, .mss = MSS, .sack_ok = T.peer.sack_on);
    EXPECT(.flags = SYN | ACK | answer, .ack = 1, .mss = 1460, .sack_ok = T.peer.sack_on);
    ADVANCE(RTT_MS);
    SEND(.seq = 1, .ack = 1);
}

static void open_ecn(void)
{
    T.peer.sack_on = true;
    tcp_test_start(0);
    handshake(ECE | CWR, ECE);
}

static void expect_segments(uint32_t from, uint32_t count, uint8_t ecn)
{
    for (uint32_t i = from; i < from + count; i++) {
        EXPECT(.seq = SEQ(i), .ack = 1, .len = MSS);
        assert_int_equal(T.last.ecn, ecn);
    }
    EXPECT_NONE();
}

static void test_data_is_ect_when_negotiated(void **state)
{
    open_ecn();
    WRITE_PATTERN(2 * MSS);
    expect_segments(0, 2, ECT);
    SEND(.seq = 1, .ack = SEQ(2), .data = "PING");
    ADVANCE(TCP_DELAYED_ACK_MS);
    EXPECT(.seq = SEQ(2), .ack = 5);
    assert_int_equal(T.last.ecn, 0);
}

static void test_bbr_sends_not_ect(void **state)
{
    T.config.cc = TCP_CC_BBR;
    open_ecn();
    WRITE_PATTERN(2 * MSS);
    expect_segments(0, 2, 0);
}

static void test_plain_syn_disables_ecn(void **state)
{
    T.peer.sack_on = true;
    tcp_test_start(0);
    handshake(0, 0);
    WRITE_PATTERN(MSS);
    expect_segments(0, 1, 0);
    /* Without ECN, a CE mark is ignored. */
    SEND(.seq = 1, .ack = SEQ(1), .data = "PING", .ecn = CE);
    ADVANCE(TCP_DELAYED_ACK_MS);
    EXPECT(.seq = SEQ(1), .ack = 5);
}

static void test_not_without_sack(void **state)
{
    tcp_test_start(0);
    handshake(ECE | CWR, 0);
}

/* RFC 9768, 3.1.2: a SYN-ACK with only ECE answers an AccECN SYN with classic ECN. */
static void test_accecn_syn_gets_classic_ecn(void **state)
{
    T.peer.sack_on = true;
    tcp_test_start(0);
    SEND(.flags = SYN | ECE | CWR, .ae = true, .mss = MSS, .sack_ok = true);
    EXPECT(.flags = SYN | ACK | ECE, .ack = 1, .mss = 1460, .sack_ok = true);
    ADVANCE(RTT_MS);
    SEND(.seq = 1, .ack = 1, .data = "PING", .ecn = CE);
    EXPECT(.seq = 1, .ack = 5, .flags = ACK | ECE);
    SEND(.seq = 5, .ack = 1, .data = "PING", .flags = ACK | CWR);
    WRITE_PATTERN(MSS);
    EXPECT(.seq = 1, .ack = 9, .len = MSS);
    assert_int_equal(T.last.ecn, ECT);
    SEND(.seq = 9, .ack = SEQ(1), .flags = ACK | ECE);
    assert_int_equal(STAT(ecn_marks_in), 1);
    assert_int_equal(STAT(ecn_reductions), 1);
}

static void test_retransmitted_plain_syn(void **state)
{
    T.peer.sack_on = true;
    tcp_test_start(0);
    SEND(.flags = SYN | ECE | CWR, .mss = MSS, .sack_ok = true);
    EXPECT(.flags = SYN | ACK | ECE, .ack = 1, .mss = 1460, .sack_ok = true);
    /* The peer did not receive it and retransmits a plain SYN. */
    SEND(.flags = SYN, .mss = MSS, .sack_ok = true);
    EXPECT(.flags = SYN | ACK, .ack = 1, .mss = 1460, .sack_ok = true);
}

static void connect_with(uint16_t answer)
{
    tcp_test_start(0);
    tcp_test_connect_start();
    EXPECT(.flags = SYN_ECN, .mss = 1460, .scale_on = true, .sack_ok = true);
    SEND(.flags = SYN | ACK | answer, .ack = 1, .mss = MSS, .sack_ok = true);
    EXPECT(.seq = 1, .ack = 1);
    WRITE_PATTERN(MSS);
}

static void test_active_open_requests_ecn(void **state)
{
    connect_with(ECE);
    expect_segments(0, 1, ECT);
}

static void test_ecn_passive_sends_a_plain_syn(void **state)
{
    tcp_test_start(0);
    T.tcp->config.ecn_passive = true;
    tcp_test_connect_start();
    EXPECT(.flags = SYN, .mss = 1460, .scale_on = true, .sack_ok = true);
}

/* RFC 3168, 6.1.1: the peer got a SYN of each kind and may have acted on the plain one. */
static void test_a_late_answer_to_the_first_syn(void **state)
{
    tcp_test_start(0);
    tcp_test_connect_start();
    EXPECT(.flags = SYN_ECN, .mss = 1460, .scale_on = true, .sack_ok = true);
    ADVANCE(TCP_RTO_INITIAL_MS);
    EXPECT(.flags = SYN, .mss = 1460, .scale_on = true, .sack_ok = true);
    SEND(.flags = SYN | ACK | ECE, .ack = 1, .mss = MSS, .sack_ok = true);
    EXPECT(.seq = 1, .ack = 1);
    WRITE_PATTERN(MSS);
    expect_segments(0, 1, 0);
}

static void test_reflected_flags_disable_ecn(void **state)
{
    connect_with(ECE | CWR);
    expect_segments(0, 1, 0);
}

static void test_ece_is_set_until_cwr(void **state)
{
    open_ecn();
    SEND(.seq = 1, .ack = 1, .data = "PING", .ecn = CE);
    EXPECT(.seq = 1, .ack = 5, .flags = ACK | ECE);
    WRITE("PONG");
    EXPECT(.seq = 1, .ack = 5, .data = "PONG", .flags = ACK | ECE);
    SEND(.seq = 5, .ack = 5, .data = "PING", .flags = ACK | CWR);
    WRITE("PONG");
    EXPECT(.seq = 5, .ack = 9, .data = "PONG");
    /* The segment with CWR may itself be marked. */
    SEND(.seq = 9, .ack = 9, .data = "PING", .flags = ACK | CWR, .ecn = CE);
    EXPECT(.seq = 9, .ack = 13, .flags = ACK | ECE);
    assert_int_equal(STAT(ecn_marks_in), 2);
}

/* RFC 3168, 6.1.5: such a segment could be spoofed. */
static void test_a_mark_outside_of_the_window_is_ignored(void **state)
{
    open_ecn();
    SEND(.seq = 0x40000000, .ack = 1, .data = "PING", .ecn = CE);
    EXPECT(.seq = 1, .ack = 1);
    assert_int_equal(STAT(ecn_marks_in), 0);
}

static void test_the_window_shrinks_once_per_round_trip(void **state)
{
    open_ecn();
    WRITE_PATTERN(40 * MSS);
    expect_segments(0, 10, ECT);
    ADVANCE(RTT_MS);
    uint32_t cwnd = INFO().cwnd_bytes;
    SEND(.seq = 1, .ack = SEQ(2), .flags = ACK | ECE);
    SEND(.seq = 1, .ack = SEQ(4), .flags = ACK | ECE);
    assert_true(INFO().cwnd_bytes < cwnd);
    cwnd = INFO().cwnd_bytes;
    tcp_test_drop_sent();
    SEND(.seq = 1, .ack = SEQ(9), .flags = ACK | ECE);
    assert_true(INFO().cwnd_bytes >= cwnd);
    assert_int_equal(STAT(ecn_reductions), 1);
    assert_int_equal(STAT(retransmitted_segments), 0);
}

/* After 2 GB without congestion, the sequence numbers have advanced by half their range. */
static void test_marks_count_however_much_was_sent_before(void **state)
{
    open_ecn();
    struct tcp_conn *c = tcp_test_conn();
    c->recover = c->signal_round = c->snd_una - 0x80000000u + 10 * MSS;
    uint32_t sent = 0;
    for (int round = 0; round < 20; round++) {
        WRITE_PATTERN(MSS);
        ADVANCE(RTT_MS);
        SEND(.seq = 1, .ack = SEQ(++sent));
    }
    tcp_test_drop_sent();
    SEND(.seq = 1, .ack = SEQ(sent), .flags = ACK | ECE);
    assert_int_equal(STAT(ecn_reductions), 1);
}

static void test_next_data_carries_cwr(void **state)
{
    open_ecn();
    WRITE_PATTERN(MSS);
    expect_segments(0, 1, ECT);
    ADVANCE(RTT_MS);
    SEND(.seq = 1, .ack = SEQ(1), .flags = ACK | ECE);
    /* ECE is repeated, because the peer has not seen CWR yet. */
    SEND(.seq = 1, .ack = SEQ(1), .flags = ACK | ECE, .data = "PING");
    WRITE_PATTERN(2 * MSS);
    EXPECT(.seq = SEQ(1), .ack = 5, .len = MSS, .flags = ACK | CWR);
    EXPECT(.seq = SEQ(2), .ack = 5, .len = MSS);
    SEND(.seq = 5, .ack = SEQ(1), .flags = ACK | ECE, .data = "PING");
    assert_int_equal(STAT(ecn_reductions), 1);
    SEND(.seq = 9, .ack = SEQ(3), .flags = ACK | ECE);
    assert_int_equal(STAT(ecn_reductions), 2);
}

/* The recovery was spurious, but the cwnd reduction stays: it also answers the mark. */
static void test_a_mark_is_not_undone(void **state)
{
    open_ecn();
    WRITE_PATTERN(8 * MSS);
    expect_segments(0, 8, ECT);
    ADVANCE(RTT_MS);
    uint32_t cwnd = INFO().cwnd_bytes;
    SEND(.seq = 1, .ack = 1, .flags = ACK | ECE, .sack_count = 1, .sack = {{SEQ(1), SEQ(4)}});
    expect_segments(0, 1, 0);
    ADVANCE(5);
    SEND(.seq = 1, .ack = SEQ(8), .flags = ACK | ECE);
    ADVANCE(RTT_MS - 5);
    SEND(.seq = 1, .ack = SEQ(8), .sack_count = 1, .sack = {{SEQ(0), SEQ(1)}});
    assert_true(INFO().cwnd_bytes < cwnd);
}

/* TSO may repeat the flags in every segment, and each CWR makes the peer forget a mark. */
static void test_cwr_is_not_sent_with_tso(void **state)
{
    T.peer.sack_on = true;
    tcp_test_start(PORT_TX_MULTI_SEG | PORT_TX_TSO);
    handshake(ECE | CWR, ECE);
    WRITE_PATTERN(MSS);
    expect_segments(0, 1, ECT);
    SEND(.seq = 1, .ack = SEQ(1), .flags = ACK | ECE);
    WRITE_PATTERN(2 * MSS);
    EXPECT(.seq = SEQ(1), .ack = 1, .len = MSS, .flags = ACK | CWR);
    EXPECT(.seq = SEQ(2), .ack = 1, .len = MSS);
}

static void test_path_that_drops_ect(void **state)
{
    open_ecn();
    WRITE_PATTERN(4 * MSS);
    expect_segments(0, 4, ECT);
    ADVANCE(2 * RTT_MS + TCP_PROBE_MARGIN_MS + 1);
    expect_segments(3, 1, 0); /* the tail loss probe */
    ADVANCE(RTT_MS);
    SEND(.seq = 1, .ack = 1, .sack_count = 1, .sack = {{SEQ(3), SEQ(4)}});
    ADVANCE(RTT_MS / 4 + 1);
    while (T.user.stream->out.len) {
        SEND(.seq = 1, .ack = tcp_test_conn()->snd_una + MSS - T.iss);
        ADVANCE(RTT_MS);
    }
    tcp_test_drop_sent();
    WRITE_PATTERN(MSS);
    EXPECT(.seq = SEQ(4), .ack = 1, .len = MSS, .flags = ACK | CWR);
    assert_int_equal(T.last.ecn, 0);
}

static void test_path_that_marks_everything(void **state)
{
    open_ecn();
    uint32_t sent = 0;
    WRITE_PATTERN(100 * MSS);
    for (int round = 0; round < 20; round++) {
        sent += tcp_test_drop_sent();
        ADVANCE(RTT_MS);
        SEND(.seq = 1, .ack = SEQ(sent), .flags = ACK | ECE);
    }
    EXPECT(.seq = SEQ(sent), .ack = 1, .len = MSS, .flags = ACK | CWR);
    assert_int_equal(T.last.ecn, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TCP_TEST(test_data_is_ect_when_negotiated),
        TCP_TEST(test_bbr_sends_not_ect),
        TCP_TEST(test_plain_syn_disables_ecn),
        TCP_TEST(test_not_without_sack),
        TCP_TEST(test_accecn_syn_gets_classic_ecn),
        TCP_TEST(test_retransmitted_plain_syn),
        TCP_TEST(test_active_open_requests_ecn),
        TCP_TEST(test_ecn_passive_sends_a_plain_syn),
        TCP_TEST(test_a_late_answer_to_the_first_syn),
        TCP_TEST(test_reflected_flags_disable_ecn),
        TCP_TEST(test_ece_is_set_until_cwr),
        TCP_TEST(test_a_mark_outside_of_the_window_is_ignored),
        TCP_TEST(test_the_window_shrinks_once_per_round_trip),
        TCP_TEST(test_marks_count_however_much_was_sent_before),
        TCP_TEST(test_next_data_carries_cwr),
        TCP_TEST(test_a_mark_is_not_undone),
        TCP_TEST(test_cwr_is_not_sent_with_tso),
        TCP_TEST(test_path_that_drops_ect),
        TCP_TEST(test_path_that_marks_everything),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
