/* The engine against its port: IPv6, frames above the MSS, an empty pool, a port that takes
 * nothing. */
#include "tcp_test.h"
#include <rte_mempool.h>
#include "metrics.h"
#include "tcp_orphan.h"
#include "tcp_zero_copy.h"

#define MSS 1460u

static void test_ipv6(void **state)
{
    T.peer.addr = test_ip("fd77::2");
    T.peer.mss = 1440;
    tcp_test_start(0);
    OPEN();
    assert_int_equal(INFO().mss, 1440);
    SEND(.seq = 1, .ack = 1, .len = 1000);
    RECEIVED(1000);
    WRITE_PATTERN(2000);
    EXPECT(.seq = 1, .ack = 1001, .len = 1440);
    EXPECT(.seq = 1441, .ack = 1001, .len = 560);
    char name[STREAM_NAME_SIZE];
    T.user.stream->ops->name_peer(T.user.stream, name);
    assert_string_equal(name, "[fd77::2]:40000");
    T.user.stream->ops->name_local(T.user.stream, name);
    assert_string_equal(name, "[fd77::1]:6379");
}

/* Its addresses lie beside the connection, and beside what is left of it in the end. */
static void test_ipv6_to_the_end(void **state)
{
    T.peer.addr = test_ip("fd77::2");
    T.peer.mss = 1440;
    tcp_test_start(0);
    OPEN();
    struct tcp_orphan left;
    assert_true(tcp_orphan_next(T.tcp->conns, T.config.conns_max, &(uint32_t){0}, &left));
    assert_true(ip_addr_equal(&left.remote, &T.peer.addr));
    assert_true(ip_addr_equal(&left.local, &T.net.config.ip6));
    T.user.stream->ops->close(T.user.stream);
    ROUND();
    EXPECT(.seq = 1, .ack = 1, .flags = FIN | ACK);
    for (int i = 0; i < 2; i++) { /* the second time for TIME-WAIT */
        SEND(.seq = 1, .ack = 2, .flags = FIN | ACK);
        EXPECT(.seq = 2, .ack = 2);
        assert_true(ip_addr_equal(&T.last.dst, &T.peer.addr));
        assert_true(ip_addr_equal(&T.last.src, &T.net.config.ip6));
    }
    assert_int_equal(STAT(conns_time_wait), 1);
}

static void test_names_of_ipv4(void **state)
{
    tcp_test_start(0);
    OPEN();
    char name[STREAM_NAME_SIZE];
    T.user.stream->ops->name_peer(T.user.stream, name);
    assert_string_equal(name, "10.77.0.2:40000");
    T.user.stream->ops->name_local(T.user.stream, name);
    assert_string_equal(name, "10.77.0.1:6379");
}

static void test_large_frames_on_ports_that_cut_them(void **state)
{
    tcp_test_start(PORT_TX_TSO | PORT_TX_MULTI_SEG);
    OPEN();
    WRITE_PATTERN(10 * MSS + 100);
    EXPECT(.seq = 1, .ack = 1, .len = 10 * MSS);
    assert_int_equal(T.last.tso_segsz, MSS);
    SEND(.seq = 1, .ack = 1 + 10 * MSS);
    EXPECT(.seq = 1 + 10 * MSS, .ack = 1, .len = 100);
    assert_int_equal(T.last.tso_segsz, 0);
}

static void test_large_frames_have_room_for_timestamps(void **state)
{
    T.peer.ts_on = true;
    tcp_test_start(PORT_TX_GSO | PORT_TX_MULTI_SEG);
    OPEN();
    WRITE_PATTERN(5 * MSS);
    EXPECT(.seq = 1, .ack = 1, .len = 5 * MSS);
    assert_int_equal(T.last.tso_segsz, MSS - TCP_OPTION_TS_LEN);
}

static void test_small_segments_are_not_left_to_the_port(void **state)
{
    T.peer.mss = TCP_TSO_MSS_MIN - 1;
    tcp_test_start(PORT_TX_TSO | PORT_TX_MULTI_SEG);
    OPEN();
    WRITE_PATTERN(2 * (TCP_TSO_MSS_MIN - 1));
    for (uint32_t i = 0; i < 2; i++) {
        EXPECT(.seq = 1 + i * (TCP_TSO_MSS_MIN - 1), .ack = 1, .len = TCP_TSO_MSS_MIN - 1);
        assert_int_equal(T.last.tso_segsz, 0);
    }
}

/* What its driver would drop for good. */
static void test_large_frames_have_as_many_mbufs_as_the_port_takes(void **state)
{
    const uint32_t all = 400000, headers = 54;
    uint32_t sent = 0, longest = 0;
    T.tx_segments = 16;
    tcp_test_start(PORT_TX_TSO | PORT_TX_MULTI_SEG);
    OPEN();
    WRITE_PATTERN(all);
    while (sent < all) {
        uint32_t before = sent;
        for (struct rte_mbuf *m; (m = test_port_take(&T.net.port)) != NULL;) {
            assert_true(m->nb_segs <= T.tx_segments);
            longest = m->pkt_len > longest ? m->pkt_len : longest;
            sent += m->pkt_len - headers;
            rte_pktmbuf_free(m);
        }
        assert_true(sent > before);
        SEND(.seq = 1, .ack = 1 + sent);
    }
    assert_true(longest > 13 * 2048);
}

/* As on vhost, where each peer negotiates its own features. */
static void test_large_frames_follow_the_ports_capabilities(void **state)
{
    tcp_test_start(PORT_TX_MULTI_SEG);
    OPEN();
    T.net.port.info.caps |= PORT_TX_TSO;
    WRITE_PATTERN(3 * MSS);
    EXPECT(.seq = 1, .ack = 1, .len = 3 * MSS);
    T.net.port.info.caps &= ~(uint32_t)PORT_TX_TSO;
    WRITE_PATTERN(2 * MSS);
    EXPECT(.seq = 1 + 3 * MSS, .ack = 1, .len = MSS);
    EXPECT(.seq = 1 + 4 * MSS, .ack = 1, .len = MSS);
}

static void test_large_frames_do_not_queue_for_a_full_port(void **state)
{
    tcp_test_start(PORT_TX_TSO | PORT_TX_MULTI_SEG);
    OPEN();
    T.net.port.accept_max = 0;
    WRITE_PATTERN(3 * MSS);
    WRITE_PATTERN(4 * MSS);
    ROUND();
    assert_int_equal(T.net.nif->tx_count, 1);
    assert_true(tcp_flush_pending(T.tcp));
    T.net.port.accept_max = UINT16_MAX;
    ROUND();
    ROUND();
    EXPECT(.seq = 1, .ack = 1, .len = 3 * MSS);
    EXPECT(.seq = 1 + 3 * MSS, .ack = 1, .len = 4 * MSS);
    assert_false(tcp_flush_pending(T.tcp));
}

/* Returns the payload that one flush sends of a reply of len bytes. */
static uint32_t first_flush_bytes(uint32_t len)
{
    uint32_t sent = 0;
    T.peer.scale_on = true;
    T.peer.scale = 7;
    tcp_test_start(PORT_SLOW | PORT_TX_TSO | PORT_TX_MULTI_SEG);
    OPEN();
    tcp_test_conn()->cc.cwnd_bytes = 1u << 20;
    WRITE_PATTERN(len);
    for (struct rte_mbuf *m; (m = test_port_take(&T.net.port)) != NULL; rte_pktmbuf_free(m))
        sent += m->pkt_len - 54;
    return sent;
}

static void test_a_short_remainder_follows_its_large_frame(void **state)
{
    const uint32_t frame = TCP_TSO_BYTES_MAX / MSS * MSS, both = frame + TCP_FLUSH_TAIL_BYTES;
    assert_int_equal(first_flush_bytes(both), both);
    tcp_test_stop();
    tcp_test_defaults();
    assert_int_equal(first_flush_bytes(both + 1), frame);
}

/* Records the bytes that BBR has sent after each millisecond, with one ACK per 40 ms. Returns the
 * payload of the longest frame. */
static uint32_t paced_run(uint32_t caps, uint32_t sent_by[120])
{
    uint32_t sent = 0, longest = 0;
    T.config.cc = TCP_CC_BBR;
    T.peer.rtt_ms = 40;
    tcp_test_start(caps);
    OPEN();
    WRITE_PATTERN(100 * MSS);
    for (int ms = 0; ms < 120; ms++) {
        if (ms > 0 && ms % 40 == 0)
            SEND(.seq = 1, .ack = 1 + sent);
        for (int flushes = 0; flushes < 10; flushes++)
            ROUND();
        for (struct rte_mbuf *m; (m = test_port_take(&T.net.port)) != NULL; rte_pktmbuf_free(m)) {
            sent += m->pkt_len - 54;
            longest = m->pkt_len - 54 > longest ? m->pkt_len - 54 : longest;
        }
        sent_by[ms] = sent;
        ADVANCE(1);
    }
    return longest;
}

/* The pacing budget limits a frame, not the small flush limit of a slow port. */
static void test_large_frames_are_paced_like_segments(void **state)
{
    uint32_t segments[120], frames[120];
    assert_int_equal(paced_run(0, segments), MSS);
    tcp_test_stop();
    tcp_test_defaults();
    assert_true(paced_run(PORT_SLOW | PORT_TX_TSO | PORT_TX_MULTI_SEG, frames) >= 10 * MSS);
    assert_true(segments[119] > 30 * MSS);
    for (int ms = 0; ms < 120; ms++)
        assert_int_equal(frames[ms], segments[ms]);
}

static void test_only_the_lost_part_of_a_large_frame_is_resent(void **state)
{
    T.peer.sack_on = true;
    tcp_test_start(PORT_SLOW | PORT_TX_TSO | PORT_TX_MULTI_SEG);
    OPEN();
    WRITE_PATTERN(10 * MSS);
    EXPECT(.seq = 1, .ack = 1, .len = 10 * MSS);
    SEND(.seq = 1, .ack = 1 + 2 * MSS, .sack_count = 1, .sack = {{1 + 3 * MSS, 1 + 10 * MSS}});
    ADVANCE(1);
    EXPECT(.seq = 1 + 2 * MSS, .ack = 1, .len = MSS);
    EXPECT_NONE();
    SEND(.seq = 1, .ack = 1 + 10 * MSS);
    assert_true(INFO().cwnd_bytes < 10 * MSS);
}

/* A peer fills the window with large segments while the user reads nothing. */
static void test_large_segments_stay_within_the_receive_limits(void **state)
{
    const uint32_t large = 60000;
    uint32_t sent = 0;
    T.peer.scale_on = true;
    tcp_test_start(PORT_RX_SCATTER);
    OPEN();
    T.user.hold = true;
    T.tcp->rx_mbufs_max = 100;
    for (; INFO().rcv_wnd >= large; sent += large) {
        SEND(.seq = 1 + sent, .ack = 1, .len = large);
        EXPECT(.seq = 1, .ack = 1 + sent + large);
        assert_true(test_port_buffers_used(&T.net.port) <= 100);
        assert_true(sent < TCP_RX_WINDOW);
    }
    assert_true(sent > TCP_RX_WINDOW - 2 * large);
    assert_int_equal(STAT(rx_memory_drops), 0);
    T.user.hold = false;
    SEND(.seq = 1 + sent, .ack = 1, .len = 1);
    RECEIVED(sent + 1);
}

static void value_spoil(void *value)
{
    memset(value, 0xee, 3 * MSS);
}

/* Queues the pattern from seq on: a few copied bytes, then a value by reference, which its release
 * overwrites. */
static void value_write(uint8_t value[3 * MSS], uint32_t seq)
{
    uint8_t head[10];
    tcp_test_pattern(head, seq, sizeof(head));
    tcp_test_pattern(value, seq + 10, 3 * MSS);
    outbuf_append(&T.user.stream->out, head, sizeof(head));
    outbuf_append_ref(&T.user.stream->out, value, 3 * MSS, value_spoil, value);
    T.user.stream->ops->kick(T.user.stream);
    ROUND();
}

static void value_check(struct rte_mbuf *m, uint32_t seq, bool external)
{
    uint8_t expected[10 + 3 * MSS], room[sizeof(expected)];
    assert_non_null(m);
    assert_int_equal(m->pkt_len, 54 + sizeof(expected));
    assert_int_equal(RTE_MBUF_HAS_EXTBUF(m->next) != 0, external);
    tcp_test_pattern(expected, seq, sizeof(expected));
    assert_memory_equal(rte_pktmbuf_read(m, 54, sizeof(room), room), expected, sizeof(expected));
}

/* This port keeps what it is given, like one whose ring is full. */
static void test_a_zero_copy_frame_outlives_its_value_and_the_engine(void **state)
{
    static uint8_t values[3][3 * MSS];
    const uint32_t len = 10 + 3 * MSS;
    struct rte_mbuf *frames[3];
    tcp_test_start(PORT_TX_TSO | PORT_TX_MULTI_SEG | PORT_TX_EXTBUF);
    OPEN();
    for (uint32_t i = 0; i < 2; i++) {
        value_write(values[i], 1 + i * len);
        frames[i] = test_port_take(&T.net.port);
    }
    SEND(.seq = 1, .ack = 1 + 2 * len);
    assert_int_equal(values[0][0], 0xee);
    value_check(frames[0], 1, true);
    value_check(frames[1], 1 + len, false); /* the spill buffer was in use */
    rte_pktmbuf_free_bulk(frames, 2);
    value_write(values[2], 1 + 2 * len);
    frames[2] = test_port_take(&T.net.port);
    tcp_free(T.tcp);
    T.tcp = NULL;
    value_check(frames[2], 1 + 2 * len, true);
    rte_pktmbuf_free(frames[2]);
    test_net_fini(&T.net);
}

static void value_keep(void *value)
{
}

/* A full frame of the shortest runs has the most external segments. */
static void test_short_runs_after_an_external_segment_are_not_copied(void **state)
{
    enum {
        TAILS = (TCP_TSO_BYTES_MAX / MSS * MSS - TCP_ZERO_COPY_BYTES_MIN) / TCP_ZERO_COPY_TAIL_MIN
    };
    static uint8_t value[TCP_ZERO_COPY_BYTES_MIN + TAILS * TCP_ZERO_COPY_TAIL_MIN],
        got[sizeof(value)];
    tcp_test_start(PORT_SLOW | PORT_TX_TSO | PORT_TX_MULTI_SEG | PORT_TX_EXTBUF);
    OPEN();
    tcp_test_conn()->cc.cwnd_bytes = 1u << 20;
    tcp_test_pattern(value, 1, sizeof(value));
    for (size_t at = 0, len = TCP_ZERO_COPY_BYTES_MIN; at < sizeof(value);
         at += len, len = TCP_ZERO_COPY_TAIL_MIN)
        outbuf_append_ref(&T.user.stream->out, value + at, len, value_keep, value);
    T.user.stream->ops->kick(T.user.stream);
    ROUND();
    struct rte_mbuf *frame = test_port_take(&T.net.port);
    assert_int_equal(frame->nb_segs, 2 + TAILS);
    for (const struct rte_mbuf *seg = frame->next; seg != NULL; seg = seg->next)
        assert_true(RTE_MBUF_HAS_EXTBUF(seg));
    assert_memory_equal(rte_pktmbuf_read(frame, 54, sizeof(got), got), value, sizeof(value));
    rte_pktmbuf_free(frame);
}

static void test_no_large_frames_without_chains(void **state)
{
    tcp_test_start(PORT_TX_TSO);
    OPEN();
    WRITE_PATTERN(2 * MSS);
    EXPECT(.seq = 1, .ack = 1, .len = MSS);
    EXPECT(.seq = 1 + MSS, .ack = 1, .len = MSS);
}

static void test_jumbo_frames(void **state)
{
    T.peer.mss = 9000;
    tcp_test_start(PORT_TX_MULTI_SEG);
    T.net.nif->config.mtu = 9000;
    SEND(.flags = SYN, .mss = 9000);
    EXPECT(.flags = SYN | ACK, .ack = 1, .mss = 8960);
    SEND(.seq = 1, .ack = 1);
    WRITE_PATTERN(10000);
    EXPECT(.seq = 1, .ack = 1, .len = 8960);
    EXPECT(.seq = 8961, .ack = 1, .len = 1040);
}

static void test_jumbo_frames_without_chains_fit_one_mbuf(void **state)
{
    tcp_test_start(0);
    T.net.nif->config.mtu = 9000;
    SEND(.flags = SYN, .mss = 9000);
    EXPECT(.flags = SYN | ACK, .ack = 1, .mss = 8960);
    SEND(.seq = 1, .ack = 1);
    WRITE_PATTERN(5000);
    uint32_t got = 0;
    for (; test_port_take_segment(&T.net.port, &T.last); got += T.last.data_len)
        assert_true(T.last.data_len <= 2048);
    assert_int_equal(got, 5000);
}

static struct rte_mbuf *taken[TEST_PORT_BUFFERS];
static uint32_t taken_count;

static void pool_empty(uint32_t leave)
{
    struct rte_mempool *pool = T.net.port.queue.pool;
    while (rte_mempool_avail_count(pool) > leave)
        taken[taken_count++] = rte_pktmbuf_alloc(pool);
}

static void pool_refill(void)
{
    while (taken_count)
        rte_pktmbuf_free(taken[--taken_count]);
}

static void test_empty_pool_delays_and_loses_nothing(void **state)
{
    tcp_test_start(PORT_TX_MULTI_SEG | PORT_TX_TSO);
    OPEN();
    for (uint32_t leave = 0; leave < 3; leave++) {
        uint32_t seq = 1 + leave * 5000;
        pool_empty(leave);
        WRITE_PATTERN(5000);
        tcp_test_drop_sent();
        assert_true(tcp_flush_pending(T.tcp));
        pool_refill();
        ROUND();
        tcp_test_drop_sent();
        SEND(.seq = 1, .ack = seq + 5000);
        assert_int_equal(T.user.stream->out.len, 0);
    }
    assert_true(STAT(mbuf_failures) > 0);
    assert_true(metric_sum(METRIC_mbuf_alloc_failures) >= STAT(mbuf_failures));
}

/* The loop does not rest while something waits for buffers. */
static void busy_rounds(uint32_t ms)
{
    while (ms--) {
        T.net.nif->now_us += 1000;
        tcp_timers(T.tcp, 64);
        ROUND();
    }
}

static void open_path(void)
{
    T.peer.sack_on = true;
    T.peer.rtt_ms = 20;
    tcp_test_start(0);
    OPEN();
}

/* Nothing was sent that could have been lost. */
static void test_empty_pool_is_no_congestion(void **state)
{
    open_path();
    uint32_t cwnd = INFO().cwnd_bytes;
    pool_empty(0);
    WRITE_PATTERN(5 * MSS);
    busy_rounds(2000);
    pool_refill();
    ROUND();
    assert_int_equal(tcp_test_drop_sent(), 5);
    assert_int_equal(INFO().cwnd_bytes, cwnd);
    assert_int_equal(STAT(rto_fired) + STAT(tail_probes), 0);
}

/* A retransmission that has not left cannot have been lost again. */
static void test_empty_pool_makes_no_timeout_longer(void **state)
{
    open_path();
    WRITE_PATTERN(5 * MSS);
    tcp_test_drop_sent();
    pool_empty(0);
    busy_rounds(5000);
    pool_refill();
    ROUND();
    EXPECT(.seq = 1, .ack = 1, .len = MSS);
    assert_int_equal(STAT(rto_fired), 1);
    assert_int_equal(tcp_test_conn()->rtt.backoff, 1);
}

static void test_empty_pool_at_every_step_of_a_connection(void **state)
{
    tcp_test_start(0);
    for (int step = 0; step < 6; step++, T.peer.port++) {
        T.user.stream = NULL;
        for (int now = 0; now < 6; now++) {
            if (now == step)
                pool_empty(1); /* for the peer's segment */
            switch (now) {
            case 0:
                SEND(.flags = SYN, .mss = 1460);
                T.iss = tcp_test_conn()->snd_una;
                break;
            case 1:
                SEND(.seq = 1, .ack = 1);
                break;
            case 2:
                SEND(.seq = 1, .ack = 1, .len = 10);
                break;
            case 3:
                WRITE_PATTERN(10);
                break;
            case 4:
                SEND(.seq = 11, .ack = 11);
                break;
            default:
                SEND(.seq = 11, .ack = 11, .flags = RST);
            }
            pool_refill();
            ROUND();
            tcp_test_drop_sent();
        }
        ADVANCE(1000);
        tcp_test_drop_sent();
        assert_int_equal(STAT(conns_open), 0);
        assert_int_equal(test_port_buffers_used(&T.net.port), 0);
    }
}

static void test_port_that_takes_nothing_is_a_lossy_link(void **state)
{
    tcp_test_start(0);
    OPEN();
    T.net.port.accept_max = 0;
    WRITE_PATTERN(3000);
    EXPECT_NONE();
    T.net.port.accept_max = UINT16_MAX;
    ADVANCE(TCP_RTO_MIN_MS);
    EXPECT(.seq = 1, .ack = 1, .len = MSS);
}

static void test_free_with_everything_in_flight(void **state)
{
    T.user.hold = true;
    tcp_test_start(0);
    OPEN();
    SEND(.seq = 1, .ack = 1, .len = 1000);
    SEND(.seq = 3001, .ack = 1, .len = 1000);
    WRITE_PATTERN(100000);
    T.peer.port++;
    SEND(.flags = SYN, .mss = 1460);
    assert_non_null(tcp_connect(T.tcp, &T.peer.addr, 9, 0, NULL, NULL));
    tcp_free(T.tcp);
    T.tcp = NULL;
    assert_int_equal(T.user.ended, 1);
    assert_int_equal(T.user.why, STREAM_END_ABORTED);
    test_net_fini(&T.net); /* checks the pool */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TCP_TEST(test_ipv6),
        TCP_TEST(test_ipv6_to_the_end),
        TCP_TEST(test_names_of_ipv4),
        TCP_TEST(test_large_frames_on_ports_that_cut_them),
        TCP_TEST(test_large_frames_have_room_for_timestamps),
        TCP_TEST(test_small_segments_are_not_left_to_the_port),
        TCP_TEST(test_large_frames_have_as_many_mbufs_as_the_port_takes),
        TCP_TEST(test_large_frames_follow_the_ports_capabilities),
        TCP_TEST(test_large_frames_do_not_queue_for_a_full_port),
        TCP_TEST(test_a_short_remainder_follows_its_large_frame),
        TCP_TEST(test_large_frames_are_paced_like_segments),
        TCP_TEST(test_only_the_lost_part_of_a_large_frame_is_resent),
        TCP_TEST(test_large_segments_stay_within_the_receive_limits),
        TCP_TEST(test_a_zero_copy_frame_outlives_its_value_and_the_engine),
        TCP_TEST(test_short_runs_after_an_external_segment_are_not_copied),
        TCP_TEST(test_no_large_frames_without_chains),
        TCP_TEST(test_jumbo_frames),
        TCP_TEST(test_jumbo_frames_without_chains_fit_one_mbuf),
        TCP_TEST(test_empty_pool_delays_and_loses_nothing),
        TCP_TEST(test_empty_pool_is_no_congestion),
        TCP_TEST(test_empty_pool_makes_no_timeout_longer),
        TCP_TEST(test_empty_pool_at_every_step_of_a_connection),
        TCP_TEST(test_port_that_takes_nothing_is_a_lossy_link),
        TCP_TEST(test_free_with_everything_in_flight),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
