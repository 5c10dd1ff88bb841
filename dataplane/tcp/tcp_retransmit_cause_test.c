/* Retransmissions carry their cause for packet captures (enum port_again). */
#include "tcp_test.h"

#define MSS 1460u
#define RTT_MS 40u
#define SEQ(i) (1 + (i)*MSS)

static void open_path(void)
{
    T.peer.sack_on = true;
    T.peer.rtt_ms = RTT_MS;
    tcp_test_start(0);
    OPEN();
}

/* Checks the cause in the next sent frame. */
static void expect_again(enum port_again why)
{
    struct rte_mbuf *m = test_port_take(&T.net.port);
    assert_non_null(m);
    assert_int_equal(m->tx_offload >> PORT_AGAIN_AT, why);
    rte_pktmbuf_free(m);
}

static void send_first(uint32_t segments)
{
    WRITE_PATTERN(segments * MSS);
    for (uint32_t i = 0; i < segments; i++)
        expect_again(PORT_AGAIN_NOT);
    EXPECT_NONE();
}

static void test_lost_segments(void **state)
{
    open_path();
    send_first(8);
    ADVANCE(RTT_MS);
    SEND(.seq = 1, .ack = 1, .sack_count = 1, .sack = {{SEQ(2), SEQ(8)}});
    expect_again(PORT_AGAIN_LOST);
    expect_again(PORT_AGAIN_LOST);
    EXPECT_NONE();
    SEND(.seq = 1, .ack = SEQ(8));
    send_first(1);
}

static void test_tail_probe_and_timeout(void **state)
{
    open_path();
    send_first(2);
    ADVANCE(2 * RTT_MS + 10);
    expect_again(PORT_AGAIN_PROBE);
    EXPECT_NONE();
    ADVANCE(1000);
    expect_again(PORT_AGAIN_TIMEOUT);
}

/* cwnd is full, so unsent data is available for the probe. */
static void test_tail_probe_of_new_data(void **state)
{
    open_path();
    WRITE_PATTERN(30 * MSS);
    uint32_t sent = tcp_test_drop_sent();
    assert_int_equal(sent, 10);
    ADVANCE(2 * RTT_MS + 10);
    expect_again(PORT_AGAIN_PROBE);
    EXPECT_NONE();
    /* Sending continues after the probe's data. */
    SEND(.seq = 1, .ack = SEQ(11));
    EXPECT(.seq = SEQ(11), .ack = 1, .len = MSS);
    assert_int_equal(STAT(retransmitted_segments), 0);
    tcp_test_drop_sent();
}

static void test_handshake(void **state)
{
    tcp_test_start(0);
    SEND(.flags = SYN, .mss = MSS);
    expect_again(PORT_AGAIN_NOT);
    ADVANCE(1000);
    expect_again(PORT_AGAIN_HANDSHAKE);
}

static void test_fin(void **state)
{
    open_path();
    T.user.stream->ops->close(T.user.stream);
    T.user.stream = NULL;
    ROUND();
    expect_again(PORT_AGAIN_NOT);
    ADVANCE(2 * RTT_MS + 60);
    expect_again(PORT_AGAIN_PROBE);
    EXPECT_NONE();
    ADVANCE(1000);
    expect_again(PORT_AGAIN_TIMEOUT);
    tcp_test_drop_sent();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TCP_TEST(test_lost_segments),
        TCP_TEST(test_tail_probe_and_timeout),
        TCP_TEST(test_tail_probe_of_new_data),
        TCP_TEST(test_handshake),
        TCP_TEST(test_fin),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
