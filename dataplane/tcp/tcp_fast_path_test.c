/* The conditions of the TCP fast path, and that it modifies nothing when it falls back. The other
 * suites show that it matches the slow path: they run with and without it (TEST_PORT_SUMS). */
#include <stdlib.h>
#include "net_wire.h"
#include "tcp_test.h"

#define IP_AT 14u
#define TCP_AT 34u

/* Builds a segment from the peer, with relative sequence and ACK numbers. */
static struct rte_mbuf *request(uint32_t seq, uint32_t ack, const char *text)
{
    uint8_t options[TCP_OPTIONS_MAX];
    struct test_tcp f = {.src = T.peer.addr,
                         .dst = T.net.config.ip4,
                         .src_port = T.peer.port,
                         .dst_port = T.port,
                         .seq = seq + T.peer.iss,
                         .ack = ack + T.iss,
                         .flags = TEST_ACK | TEST_PSH,
                         .window = 1000,
                         .options = options,
                         .data = text,
                         .data_len = (uint32_t)strlen(text)};
    if (T.ts_used)
        f.options_len = (uint8_t)tcp_options_put_ts(options, T.peer.ts, T.ts_seen);
    struct rte_mbuf *m = test_frame_tcp(&T.net.port, &f);
    test_port_receive(&T.net.steering, m);
    return m;
}

static void taken(struct rte_mbuf *m, uint16_t count)
{
    assert_int_equal(tcp_fast_path_input(T.tcp, &m, 1), count);
    if (count == 0)
        rte_pktmbuf_free(m);
}

static void start(bool ts)
{
    T.peer.ts_on = ts;
    tcp_test_start(0);
    OPEN();
}

static void request_and_reply(bool ts)
{
    start(ts);
    taken(request(1, 1, "PING"), 1);
    tcp_deliver(T.tcp);
    assert_memory_equal(T.user.received, "PING", 4);
    WRITE("+PONG"); /* the first reply resolves the next hop */
    EXPECT(.seq = 1, .ack = 5, .data = "+PONG", .no_ts = !ts);
    /* Both a request and a pure ACK can acknowledge the reply. */
    taken(request(5, 6, "PING"), 1);
    tcp_deliver(T.tcp);
    assert_int_equal(T.user.received_len, 8);
    assert_int_equal(T.user.drained, 1);
    assert_int_equal(INFO().snd_una - T.iss, 6);
    outbuf_append(&T.user.stream->out, "+OK", 3);
    assert_true(tcp_fast_path_reply(T.tcp, tcp_test_conn()));
    taken(request(9, 9, ""), 1);
    ROUND();
    EXPECT(.seq = 6, .ack = 9, .data = "+OK");
    EXPECT_NONE();
}

static void test_request_and_reply(void **state)
{
    request_and_reply(false);
}

static void test_request_and_reply_with_timestamps(void **state)
{
    request_and_reply(true);
}

/* The fast path skips RTT samples within one millisecond, but must still end a backoff. */
static void test_backed_off_rto_is_resampled(void **state)
{
    start(false);
    struct tcp_conn *c = tcp_test_conn();
    tcp_rtt_init(&c->rtt); /* no RTT sample from the handshake */
    tcp_rtt_backoff(&c->rtt);
    for (uint32_t i = 0; i < 2; i++) {
        taken(request(1 + 4 * i, 1 + 5 * i, "PING"), 1);
        tcp_deliver(T.tcp);
        WRITE("+PONG");
        EXPECT(.seq = 1 + 5 * i, .ack = 5 + 4 * i, .data = "+PONG", .no_ts = true);
        taken(request(5 + 4 * i, 6 + 5 * i, ""), 1);
        assert_int_equal(c->rtt.backoff, 0);
        assert_int_not_equal(c->rtt.srtt_us, 0);
        tcp_rtt_backoff(&c->rtt);
    }
}

/* Asserts that tcp_fast_path_input() rejects the frame and leaves the connection unchanged. */
static void refused(struct rte_mbuf *m)
{
    struct tcp_conn before = *tcp_test_conn();
    taken(m, 0);
    assert_memory_equal(&before, tcp_test_conn(), sizeof(before));
}

/* The same request with one byte of its frame changed. */
static void refused_with(uint32_t at, uint8_t value)
{
    struct rte_mbuf *m = request(1, 1, "PING");
    uint8_t *byte = rte_pktmbuf_mtod_offset(m, uint8_t *, at);
    assert_int_not_equal(*byte, value);
    *byte = value;
    refused(m);
}

static void refused_flagged(uint64_t set, uint64_t clear)
{
    struct rte_mbuf *m = request(1, 1, "PING");
    m->ol_flags = (m->ol_flags | set) & ~clear;
    refused(m);
}

static void test_input_falls_back(void **state)
{
    start(true);
    refused_with(0, 0xff);                           /* another destination MAC */
    refused_with(6, 3);                              /* multicast source */
    refused_with(12, 0x86);                          /* not IPv4 */
    refused_with(IP_AT, 0x46);                       /* options */
    refused_with(IP_AT + 1, 3);                      /* ECN CE */
    refused_with(IP_AT + 3, 20);                     /* length */
    refused_with(IP_AT + 6, 0x20);                   /* a fragment */
    refused_with(IP_AT + 7, 1);                      /* the last fragment */
    refused_with(IP_AT + 9, 17);                     /* not TCP */
    refused_with(IP_AT + 15, 99);                    /* another source */
    refused_with(TCP_AT + 1, 1);                     /* another port */
    refused_with(TCP_AT + 12, 0x50);                 /* no timestamps */
    refused_with(TCP_AT + 13, ACK | FIN);            /* FIN */
    refused_with(TCP_AT + 13, ACK | 0x40);           /* ECE */
    refused_with(TCP_AT + 20, 0);                    /* another option first */
    refused_with(TCP_AT + 24, 0xff);                 /* an old timestamp */
    refused_flagged(0, RTE_MBUF_F_RX_L4_CKSUM_GOOD); /* checksum not verified */
    refused_flagged(RTE_MBUF_F_RX_IP_CKSUM_BAD, RTE_MBUF_F_RX_IP_CKSUM_GOOD);
    refused_flagged(RTE_MBUF_F_RX_VLAN, 0);
    refused_flagged(RTE_MBUF_F_RX_VLAN_STRIPPED, 0);
    refused(request(2, 1, "PING")); /* out of order */
    refused(request(0, 1, "PING"));
    refused(request(1, 2, "PING")); /* acknowledges unsent data */
    refused(request(1, 1, ""));     /* duplicate ACK */
    taken(request(1, 1, "PING"), 1);
}

static void test_segments_follow_unread_data(void **state)
{
    static char text[1401];
    start(true);
    for (uint32_t i = 0; i < 3; i++) {
        memset(text, 'a' + (int)i, 1400);
        taken(request(1 + 1400 * i, 1, text), 1);
    }
    taken(request(4201, 1, "end"), 1);
    assert_int_equal(tcp_test_conn()->rx_mbufs, 3); /* the short segment was coalesced */
    refused(request(4204, 1, ""));
    ROUND();
    EXPECT(.seq = 1, .ack = 4204);
    assert_int_equal(T.user.received_len, 4203);
    for (uint32_t i = 0; i < 4200; i++)
        assert_int_equal(T.user.received[i], 'a' + i / 1400);
    assert_memory_equal(T.user.received + 4200, "end", 3);
}

/* Like virtio: no RSS hash and no IP checksum status. */
static void test_port_without_hash_or_ip_checksum(void **state)
{
    start(true);
    struct rte_mbuf *m = request(1, 1, "PING");
    m->ol_flags = RTE_MBUF_F_RX_L4_CKSUM_GOOD;
    m->hash.rss = 0;
    uint8_t *checksum = rte_pktmbuf_mtod_offset(m, uint8_t *, IP_AT + 10);
    ++*checksum;
    assert_int_equal(tcp_fast_path_input(T.tcp, &m, 1), 0);
    --*checksum;
    taken(m, 1);
}

static void test_data_beyond_the_window_falls_back(void **state)
{
    start(true);
    tcp_test_conn()->rcv_edge = tcp_test_conn()->rcv_nxt + 3;
    refused(request(1, 1, "PING"));
    tcp_test_conn()->rcv_edge++;
    taken(request(1, 1, "PING"), 1);
}

/* --- receive limits --- */

static void test_no_memory_for_a_request(void **state)
{
    start(true);
    uint64_t bytes = T.tcp->rx_bytes;
    T.tcp->rx_bytes = T.config.rx_memory_bytes - 3;
    refused(request(1, 1, "PING"));
    T.tcp->rx_bytes = bytes;
    uint32_t mbufs = T.tcp->rx_mbufs;
    T.tcp->rx_mbufs = T.tcp->rx_mbufs_max;
    refused(request(1, 1, "PING"));
    T.tcp->rx_mbufs = mbufs;
    taken(request(1, 1, "PING"), 1);
}

/* As in row 30: a delayed ACK echoes the timestamp of the first unacknowledged segment. */
static void test_the_echo_is_of_the_first_that_waits_for_an_ack(void **state)
{
    start(true);
    uint32_t first = T.peer.ts;
    for (uint32_t i = 0; i < 2; i++) {
        taken(request(1 + 4 * i, 1, "PING"), 1);
        ROUND();
        ADVANCE(10);
    }
    ADVANCE(TCP_DELAYED_ACK_MS);
    EXPECT(.seq = 1, .ack = 9, .ts_ecr = first);
}

static void test_a_larger_window_is_remembered(void **state)
{
    start(true);
    tcp_test_conn()->snd_wnd_max = 10;
    taken(request(1, 1, "PING"), 1);
    assert_int_equal(tcp_test_conn()->snd_wnd_max, 1000);
}

/* --- replies --- */

/* Sets up a connection that has sent one reply and has resolved its next hop. */
static void answer_once(void)
{
    T.peer.sack_on = true;
    start(true);
    taken(request(1, 1, "PING"), 1);
    tcp_deliver(T.tcp);
    WRITE("+PONG");
    EXPECT(.seq = 1, .ack = 5, .data = "+PONG");
    taken(request(5, 6, "PING"), 1);
    tcp_deliver(T.tcp);
}

/* Queues len bytes and checks whether they take the fast path. If they do not, the connection must
 * be unchanged. */
static void reply(uint32_t len, bool eligible)
{
    static const uint8_t bytes[8000] = "+PONG";
    struct tcp_conn *c = tcp_test_conn();
    outbuf_append(&c->stream.out, bytes, len);
    struct tcp_conn before = *c;
    assert_int_equal(tcp_fast_path_reply(T.tcp, c), eligible);
    if (!eligible) {
        assert_memory_equal(&before, c, sizeof(before));
        outbuf_clear(&c->stream.out);
    }
}

static void test_reply_falls_back(void **state)
{
    answer_once();
    struct tcp_conn *c = tcp_test_conn(), kept;
    outbuf_clear(&c->stream.out);
    kept = *c;
    reply(0, false);
    reply(1460 - TCP_OPTION_TS_LEN, false); /* a full-sized segment */
    reply(1001, false);                     /* more than the peer's window */
    c->cc.cwnd_bytes = 99;
    reply(100, false);
    *c = kept;
    c->last_tx_ms -= tcp_rtt_rto_ms(&c->rtt) + 1; /* after an idle period */
    reply(100, false);
    *c = kept;
    c->path.generation--; /* the neighbour table has changed */
    reply(100, false);
    *c = kept;
    c->path.resolved = false;
    reply(100, false);
    *c = kept;
    c->rcv_edge -= 65535 / TCP_RX_WINDOW_STEPS; /* the window edge must advance */
    reply(100, false);
    *c = kept;
    c->snd_max++; /* data is in flight */
    reply(100, false);
    *c = kept;
    reply(100, true);
}

/* A jumbo segment does not fit one buffer. */
static void test_reply_larger_than_an_mbuf_falls_back(void **state)
{
    answer_once();
    struct tcp_conn *c = tcp_test_conn();
    c->mss = 8960;
    c->snd_wnd = 8000;
    outbuf_reserve_exact(&c->stream.out, 4000);
    reply(T.tcp->reply_bytes_max + 1, false);
    outbuf_reserve_exact(&c->stream.out, 4000);
    reply(T.tcp->reply_bytes_max, true);
}

/* A reply carries the pending ACK and starts the user timeout. */
static void test_after_a_reply(void **state)
{
    T.config.user_timeout_s = 30;
    answer_once();
    for (uint32_t i = 0; i < 3; i++) {
        reply(5, true);
        ROUND();
        EXPECT(.seq = 6 + 5 * i, .ack = 9 + 4 * i, .data = "+PONG");
        ADVANCE(TCP_DELAYED_ACK_MS);
        taken(request(9 + 4 * i, 11 + 5 * i, "PING"), 1);
        ROUND();
        EXPECT_NONE(); /* the ACK of one small request is delayed */
    }
    ADVANCE(TCP_DELAYED_ACK_MS);
    EXPECT(.seq = 21, .ack = 21);
    ADVANCE(100000);
    taken(request(21, 21, "PING"), 1);
    tcp_deliver(T.tcp);
    tcp_test_conn()->last_tx_ms = now_ms32(T.tcp);
    reply(5, true);
    ADVANCE(29000);
    assert_int_equal(T.user.ended, 0);
    ADVANCE(2000);
    assert_int_equal(T.user.why, STREAM_END_TIMEOUT);
}

/* --- ECN; traces/ecn.txt compares the results with the slow path's --- */

static void test_ecn_input_falls_back_only_for_signals(void **state)
{
    start(true);
    tcp_test_conn()->flags |= TCPF_ECN;
    refused_with(IP_AT + 1, 3);
    refused_with(TCP_AT + 13, ACK | ECE);
    refused_with(TCP_AT + 13, ACK | CWR);
    struct rte_mbuf *m = request(1, 1, "PING");
    *rte_pktmbuf_mtod_offset(m, uint8_t *, IP_AT + 1) = 2; /* ECT(0) */
    taken(m, 1);
}

static void test_ecn_reply_falls_back_only_for_signals(void **state)
{
    answer_once();
    struct tcp_conn *c = tcp_test_conn();
    c->flags |= TCPF_ECN;
    c->ecn_echo = true;
    reply(5, false);
    c->ecn_echo = false;
    c->ecn_reduced = true;
    reply(5, false);
    c->ecn_reduced = false;
    for (uint32_t i = 0; i < 2; i++) {
        c->ecn_capable = i == 0;
        reply(5, true);
        ROUND();
        EXPECT(.seq = 6 + 5 * i, .ack = 9, .data = "+PONG");
        assert_int_equal(T.last.ecn, i == 0 ? 2 : 0);
        taken(request(9, 11 + 5 * i, ""), 1);
    }
}

/* On a long path, each segment may be read before the next one arrives. */
static void test_single_bulk_segment_samples_the_rtt(void **state)
{
    char text[1401] = "";
    start(true);
    struct tcp_conn *c = tcp_test_conn();
    c->rtt.srtt_us = 40000;
    (void)tcp_window_bytes(T.tcp, c);
    ADVANCE(40);
    taken(request(1, 1, memset(text, 'a', 1400)), 1);
    assert_in_range(T.tcp->windows[c->window - 1].rtt_us, 40000, 100000);
}

/* --- fast-paths no --- */

/* One connection across both changes. Without verified checksums a segment misses tcp_fast_path.c
 * and meets header prediction; a reply after a change of neighbours meets tcp_output.c's fast path.
 */
static void test_fast_paths_can_be_turned_off(void **state)
{
    answer_once();
    for (uint32_t i = 0; i < 6; i++) {
        bool fast = i / 2 != 1, eligible = i % 2 == 0;
        uint64_t in = STAT(slow_path_in), out = STAT(slow_path_out), fast_in = STAT(fast_path_in);
        tcp_fast_paths_set(T.tcp, fast);
        tcp_test_conn()->path.generation -= !eligible;
        WRITE("+PONG");
        EXPECT(.seq = 6 + 5 * i, .ack = 9 + 4 * i, .data = "+PONG");
        assert_int_equal(STAT(slow_path_out) - out, !fast);
        struct rte_mbuf *m = request(9 + 4 * i, 11 + 5 * i, "PING");
        if (!eligible)
            m->ol_flags &= ~RTE_MBUF_F_RX_L4_CKSUM_MASK;
        netif_input(T.net.nif, &m, 1);
        tcp_deliver(T.tcp);
        assert_int_equal(T.user.received_len, 12 + 4 * i);
        assert_int_equal(STAT(slow_path_in) - in, !fast);
        assert_int_equal(STAT(fast_path_in) - fast_in, fast && eligible);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TCP_TEST(test_request_and_reply),
        TCP_TEST(test_request_and_reply_with_timestamps),
        TCP_TEST(test_backed_off_rto_is_resampled),
        TCP_TEST(test_input_falls_back),
        TCP_TEST(test_segments_follow_unread_data),
        TCP_TEST(test_port_without_hash_or_ip_checksum),
        TCP_TEST(test_data_beyond_the_window_falls_back),
        TCP_TEST(test_no_memory_for_a_request),
        TCP_TEST(test_the_echo_is_of_the_first_that_waits_for_an_ack),
        TCP_TEST(test_a_larger_window_is_remembered),
        TCP_TEST(test_reply_falls_back),
        TCP_TEST(test_reply_larger_than_an_mbuf_falls_back),
        TCP_TEST(test_after_a_reply),
        TCP_TEST(test_ecn_input_falls_back_only_for_signals),
        TCP_TEST(test_ecn_reply_falls_back_only_for_signals),
        TCP_TEST(test_single_bulk_segment_samples_the_rtt),
        TCP_TEST(test_fast_paths_can_be_turned_off),
    };
    setenv(TEST_PORT_SUMS, "1", 1);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
