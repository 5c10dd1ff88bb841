/* Rows 38 and 39 of README.md: RACK loss detection, tail loss probes, and undoing spurious
 * recoveries. The RTT is 40 ms throughout. */
#include "tcp_scoreboard.h"
#include "tcp_test.h"

#define MSS 1460u
#define RTT_MS 40u

/* Sequence number of segment i in a transfer of full-sized segments. */
#define SEQ(i) (1 + (i)*segment())

static uint32_t segment(void)
{
    return T.peer.ts_on ? MSS - 12 : MSS;
}

/* Opens a connection with SACK and a known RTT. */
static void open_path(bool timestamps)
{
    T.peer.sack_on = true;
    T.peer.ts_on = timestamps;
    T.peer.rtt_ms = RTT_MS;
    tcp_test_start(0);
    OPEN();
    assert_int_equal(INFO().srtt_us, 1000 * RTT_MS);
}

static void send_segments(uint32_t count)
{
    WRITE_PATTERN(count * segment());
    for (uint32_t i = 0; i < count; i++)
        EXPECT(.seq = SEQ(i), .ack = 1, .len = segment());
    EXPECT_NONE();
}

static void test_row38_late_segment_is_waited_for_once_reordering_is_known(void **state)
{
    open_path(false);
    send_segments(8);
    ADVANCE(RTT_MS);
    /* Segment 0 arrives 3 ms after two later ones: no retransmission, but reordering is
     * recorded. */
    SEND(.seq = 1, .ack = 1, .sack_count = 1, .sack = {{SEQ(1), SEQ(3)}});
    ADVANCE(3);
    EXPECT_NONE();
    SEND(.seq = 1, .ack = SEQ(3));
    assert_int_equal(STAT(reorderings), 1);
    /* From now on, any number of SACKed segments proves a loss only after a quarter of the RTT. */
    SEND(.seq = 1, .ack = SEQ(3), .sack_count = 1, .sack = {{SEQ(4), SEQ(8)}});
    ADVANCE(9);
    EXPECT_NONE();
    ADVANCE(1);
    EXPECT(.seq = SEQ(3), .ack = 1, .len = MSS);
    assert_int_equal(STAT(fast_retransmits), 1);
    assert_int_equal(STAT(rto_fired), 0);
}

static void test_row38_few_segments_above_a_hole_are_enough_after_a_while(void **state)
{
    open_path(false);
    send_segments(2);
    ADVANCE(RTT_MS);
    SEND(.seq = 1, .ack = 1, .sack_count = 1, .sack = {{SEQ(1), SEQ(2)}});
    ADVANCE(9);
    EXPECT_NONE();
    ADVANCE(1);
    EXPECT(.seq = SEQ(0), .ack = 1, .len = MSS);
    EXPECT_NONE();
}

static void test_row38_dsack_widens_the_window_once_per_round_trip(void **state)
{
    open_path(false);
    send_segments(8);
    ADVANCE(RTT_MS);
    SEND(.seq = 1, .ack = 1, .sack_count = 1, .sack = {{SEQ(1), SEQ(4)}});
    EXPECT(.seq = SEQ(0), .ack = 1, .len = MSS);
    SEND(.seq = 1, .ack = SEQ(8)); /* it was only reordered */
    ADVANCE(RTT_MS);
    SEND(.seq = 1, .ack = SEQ(8), .sack_count = 1, .sack = {{SEQ(0), SEQ(1)}});
    assert_int_equal(STAT(retransmits_needless), 1);
    assert_int_equal(tcp_test_conn()->reorder_steps, 2);
    /* The reordering window is now half the RTT. */
    WRITE_PATTERN(5 * MSS);
    tcp_test_drop_sent();
    ADVANCE(RTT_MS);
    SEND(.seq = 1, .ack = SEQ(8), .sack_count = 1, .sack = {{SEQ(9), SEQ(13)}});
    ADVANCE(19);
    EXPECT_NONE();
    ADVANCE(1);
    EXPECT(.seq = SEQ(8), .ack = 1, .len = MSS);
}

static void test_lost_segments_are_retransmitted_within_cwnd(void **state)
{
    open_path(false);
    send_segments(10);
    ADVANCE(RTT_MS);
    /* Five of ten are lost and ssthresh is 5, so PRR allows all five retransmissions. */
    SEND(.seq = 1, .ack = 1, .sack_count = 1, .sack = {{SEQ(5), SEQ(10)}});
    for (uint32_t i = 0; i < 5; i++)
        EXPECT(.seq = SEQ(i), .ack = 1, .len = MSS);
    EXPECT_NONE();
}

/* An ACK for all data may arrive between loss detection and the first retransmission. */
static void test_row38_undo_before_the_first_retransmission(void **state)
{
    open_path(false);
    send_segments(10);
    uint32_t cwnd = INFO().cwnd_bytes;
    ADVANCE(RTT_MS);
    SEND(.seq = 1, .ack = SEQ(4), .sack_count = 1, .sack = {{SEQ(5), SEQ(7)}});
    T.net.nif->now_us += 1000 * (RTT_MS / 4 + 1);
    tcp_timers(T.tcp, 64);
    assert_int_equal(STAT(fast_retransmits), 1);
    SEND(.seq = 1, .ack = SEQ(10));
    EXPECT_NONE();
    assert_int_equal(STAT(retransmitted_segments), 0);
    assert_int_equal(STAT(recoveries_undone), 1);
    assert_true(INFO().cwnd_bytes >= cwnd);
}

/* A peer may renege and SACK the same data any number of times. If it then D-SACKs all
 * retransmissions, the undo restores cwnd plus at most one RTT of growth. */
static void test_repeated_reneging_counts_once(void **state)
{
    open_path(false);
    send_segments(10);
    uint32_t cwnd = INFO().cwnd_bytes, ack = SEQ(1);
    ADVANCE(RTT_MS);
    SEND(.seq = 1, .ack = 1, .sack_count = 1, .sack = {{ack, SEQ(10)}});
    assert_int_equal(STAT(fast_retransmits), 1);
    for (uint32_t i = 0; i < 100; i++, ack++) {
        SEND(.seq = 1, .ack = ack);
        SEND(.seq = 1, .ack = ack, .sack_count = 1, .sack = {{ack + 1, SEQ(10)}});
    }
    for (uint32_t i = 0; i < 1000 && STAT(recoveries_undone) == 0; i++)
        SEND(.seq = 1, .ack = ack, .sack_count = 1, .sack = {{ack - 20 * MSS, ack}});
    assert_int_equal(STAT(recoveries_undone), 1);
    assert_in_range(INFO().cwnd_bytes, cwnd, 2 * cwnd);
}

static void test_row39_tail_probe_repairs_the_end_of_a_reply(void **state)
{
    open_path(false);
    send_segments(4);
    ADVANCE(RTT_MS);
    SEND(.seq = 1, .ack = SEQ(2)); /* 2 and 3 are lost */
    /* Two RTTs after they were sent. */
    ADVANCE(RTT_MS + TCP_PROBE_MARGIN_MS - 1);
    EXPECT_NONE();
    ADVANCE(2);
    EXPECT(.seq = SEQ(3), .ack = 1, .len = MSS);
    EXPECT_NONE();
    ADVANCE(RTT_MS);
    SEND(.seq = 1, .ack = SEQ(2), .sack_count = 1, .sack = {{SEQ(3), SEQ(4)}});
    EXPECT(.seq = SEQ(2), .ack = 1, .len = MSS);
    ADVANCE(RTT_MS);
    SEND(.seq = 1, .ack = SEQ(4));
    assert_int_equal(STAT(tail_probes), 1);
    assert_int_equal(STAT(rto_fired), 0);
    assert_int_equal(T.user.stream->out.len, 0);
}

/* The probe for a single segment allows for a delayed ACK. If it is still spurious, the connection
 * stops probing for single segments. */
static void test_row39_probe_for_one_segment_alone(void **state)
{
    open_path(false);
    send_segments(3);
    ADVANCE(RTT_MS);
    SEND(.seq = 1, .ack = SEQ(2));
    ADVANCE(RTT_MS + TCP_PROBE_MARGIN_MS + TCP_PROBE_ALONE_MS - 1);
    EXPECT_NONE();
    ADVANCE(2);
    EXPECT(.seq = SEQ(2), .ack = 1, .len = MSS);
    SEND(.seq = 1, .ack = SEQ(3));
    ADVANCE(RTT_MS);
    SEND(.seq = 1, .ack = SEQ(3), .sack_count = 1, .sack = {{SEQ(2), SEQ(3)}});
    ADVANCE(4 * RTT_MS);
    WRITE_PATTERN(3 * MSS);
    assert_int_equal(tcp_test_drop_sent(), 3);
    ADVANCE(RTT_MS);
    SEND(.seq = 1, .ack = SEQ(5));
    ADVANCE(TCP_RTO_MIN_MS);
    EXPECT_NONE();
    assert_int_equal(STAT(tail_probes), 1);
}

static void test_row39_probe_that_repairs_a_loss_counts_as_one(void **state)
{
    open_path(false);
    send_segments(4);
    ADVANCE(RTT_MS);
    SEND(.seq = 1, .ack = SEQ(2));
    ADVANCE(2 * RTT_MS + TCP_PROBE_MARGIN_MS + 1);
    EXPECT(.seq = SEQ(3), .ack = 1, .len = MSS);
    uint32_t cwnd = INFO().cwnd_bytes;
    ADVANCE(1);
    SEND(.seq = 1, .ack = SEQ(4));
    assert_int_equal(INFO().cwnd_bytes, cwnd); /* this may acknowledge the original */
    WRITE_PATTERN(MSS);
    tcp_test_drop_sent();
    ADVANCE(RTT_MS);
    SEND(.seq = 1, .ack = SEQ(5)); /* no D-SACK: the original was lost */
    assert_true(INFO().cwnd_bytes < cwnd);
}

static void test_row39_one_probe_then_the_timeout(void **state)
{
    open_path(false);
    send_segments(4);
    ADVANCE(2 * RTT_MS + TCP_PROBE_MARGIN_MS + 1);
    EXPECT(.seq = SEQ(3), .ack = 1, .len = MSS);
    ADVANCE(INFO().rto_us / 1000 - 2);
    EXPECT_NONE();
    ADVANCE(4);
    EXPECT(.seq = SEQ(0), .ack = 1, .len = MSS);
    assert_int_equal(STAT(rto_fired), 1);
    assert_int_equal(STAT(retransmitted_segments), 2);
    assert_int_equal(STAT(retransmitted_after_timeout), 1);
    assert_int_equal(STAT(tail_probes), 1);
}

static void test_row39_probe_with_new_data(void **state)
{
    open_path(false);
    WRITE_PATTERN(12 * MSS);
    assert_int_equal(tcp_test_drop_sent(), 10);
    ADVANCE(2 * RTT_MS + TCP_PROBE_MARGIN_MS + 1);
    EXPECT(.seq = SEQ(10), .ack = 1, .len = MSS);
    EXPECT_NONE();
}

/* Under load, the ACK may arrive while the probe is waiting for a flush. */
static void test_row39_ack_cancels_a_pending_probe(void **state)
{
    open_path(false);
    send_segments(4);
    T.net.nif->now_us += 1000 * (2 * RTT_MS + TCP_PROBE_MARGIN_MS + 1);
    tcp_timers(T.tcp, 64);
    assert_int_equal(STAT(tail_probes), 1);
    SEND(.seq = 1, .ack = SEQ(4));
    EXPECT_NONE();
    assert_null(tcp_test_conn()->board);
    WRITE_PATTERN(2 * MSS);
    assert_int_equal(tcp_test_drop_sent(), 2);
    WRITE_PATTERN(MSS);
    EXPECT(.seq = SEQ(6), .ack = 1, .len = MSS);
    EXPECT_NONE();
}

static void test_eifel_undoes_a_spurious_recovery(void **state)
{
    open_path(true);
    send_segments(8);
    ADVANCE(RTT_MS);
    uint32_t cwnd = INFO().cwnd_bytes, first_ts = T.ts_seen;
    SEND(.seq = 1, .ack = 1, .sack_count = 1, .sack = {{SEQ(1), SEQ(4)}});
    EXPECT(.seq = SEQ(0), .ack = 1, .len = segment());
    assert_true(INFO().cwnd_bytes < cwnd);
    ADVANCE(5);
    SEND(.seq = 1, .ack = SEQ(8), .ts_ecr = first_ts); /* echoes the original transmission */
    assert_int_equal(STAT(recoveries_undone), 1);
    assert_true(INFO().cwnd_bytes >= cwnd);
    assert_true(INFO().ssthresh_bytes >= cwnd);
}

static void test_eifel_leaves_a_real_loss(void **state)
{
    open_path(true);
    send_segments(8);
    ADVANCE(RTT_MS);
    uint32_t cwnd = INFO().cwnd_bytes;
    SEND(.seq = 1, .ack = 1, .sack_count = 1, .sack = {{SEQ(1), SEQ(8)}});
    EXPECT(.seq = SEQ(0), .ack = 1, .len = segment());
    ADVANCE(RTT_MS);
    SEND(.seq = 1, .ack = SEQ(8));
    assert_int_equal(STAT(recoveries_undone), 0);
    assert_true(INFO().cwnd_bytes < cwnd);
}

static void test_dsack_undoes_a_spurious_recovery(void **state)
{
    open_path(false);
    send_segments(8);
    ADVANCE(RTT_MS);
    uint32_t cwnd = INFO().cwnd_bytes;
    SEND(.seq = 1, .ack = 1, .sack_count = 1, .sack = {{SEQ(1), SEQ(4)}});
    EXPECT(.seq = SEQ(0), .ack = 1, .len = MSS);
    ADVANCE(5);
    SEND(.seq = 1, .ack = SEQ(8));
    assert_int_equal(STAT(recoveries_undone), 0);
    ADVANCE(RTT_MS - 5);
    SEND(.seq = 1, .ack = SEQ(8), .sack_count = 1, .sack = {{SEQ(0), SEQ(1)}});
    assert_int_equal(STAT(recoveries_undone), 1);
    assert_true(INFO().cwnd_bytes >= cwnd);
}

static void test_frto_undoes_a_spurious_timeout(void **state)
{
    open_path(false);
    send_segments(8);
    uint32_t cwnd = INFO().cwnd_bytes;
    while (STAT(rto_fired) == 0) {
        tcp_test_drop_sent();
        ADVANCE(1);
    }
    EXPECT(.seq = SEQ(0), .ack = 1, .len = MSS);
    assert_int_equal(INFO().cwnd_bytes, MSS);
    /* The path had stalled: the ACK for the original transmissions arrives. */
    SEND(.seq = 1, .ack = SEQ(2));
    assert_int_equal(STAT(recoveries_undone), 1);
    assert_true(INFO().cwnd_bytes >= cwnd);
    EXPECT_NONE(); /* the other segments are still in flight */
}

static void test_recovery_memory_goes_when_nothing_is_missing(void **state)
{
    open_path(false);
    send_segments(8);
    ADVANCE(RTT_MS);
    SEND(.seq = 1, .ack = 1, .sack_count = 1, .sack = {{SEQ(1), SEQ(8)}});
    EXPECT(.seq = SEQ(0), .ack = 1, .len = MSS);
    assert_non_null(tcp_test_conn()->board);
    SEND(.seq = 1, .ack = SEQ(8));
    ADVANCE(3 * RTT_MS);
    assert_null(tcp_test_conn()->board);
    ADVANCE(10000);
    EXPECT_NONE();
}

/* The D-SACK wait and the persist timer share one timer. */
static void test_closed_window_is_probed_after_a_dsack(void **state)
{
    open_path(false);
    send_segments(4);
    ADVANCE(2 * RTT_MS + TCP_PROBE_MARGIN_MS + 1);
    EXPECT(.seq = SEQ(3), .ack = 1, .len = MSS);
    SEND(.seq = 1, .ack = SEQ(4), .window = ZERO_WINDOW);
    WRITE_PATTERN(MSS);
    EXPECT_NONE();
    ADVANCE(5);
    struct tcp_block twice = {SEQ(3), SEQ(4)};
    SEND(.seq = 1, .ack = SEQ(4), .window = ZERO_WINDOW, .sack_count = 1, .sack = {twice});
    assert_null(tcp_test_conn()->board);
    ADVANCE(1000);
    assert_true(STAT(persist_probes) > 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TCP_TEST(test_row38_late_segment_is_waited_for_once_reordering_is_known),
        TCP_TEST(test_row38_few_segments_above_a_hole_are_enough_after_a_while),
        TCP_TEST(test_row38_dsack_widens_the_window_once_per_round_trip),
        TCP_TEST(test_lost_segments_are_retransmitted_within_cwnd),
        TCP_TEST(test_row38_undo_before_the_first_retransmission),
        TCP_TEST(test_repeated_reneging_counts_once),
        TCP_TEST(test_row39_tail_probe_repairs_the_end_of_a_reply),
        TCP_TEST(test_row39_probe_for_one_segment_alone),
        TCP_TEST(test_row39_probe_that_repairs_a_loss_counts_as_one),
        TCP_TEST(test_row39_one_probe_then_the_timeout),
        TCP_TEST(test_row39_probe_with_new_data),
        TCP_TEST(test_row39_ack_cancels_a_pending_probe),
        TCP_TEST(test_eifel_undoes_a_spurious_recovery),
        TCP_TEST(test_eifel_leaves_a_real_loss),
        TCP_TEST(test_dsack_undoes_a_spurious_recovery),
        TCP_TEST(test_frto_undoes_a_spurious_timeout),
        TCP_TEST(test_closed_window_is_probed_after_a_dsack),
        TCP_TEST(test_recovery_memory_goes_when_nothing_is_missing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
