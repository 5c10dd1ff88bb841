/* 100,000 idle connections: what they cost (docs/internals/dataplane-rules.md, 24: a difference of resident
 * size), and that all of it comes back; a request from each of them while nobody reads. Also row 52
 * from the far end: sequence numbers that wrap while sending. */
#include "tcp_test.h"
#include <stdio.h>
#include <unistd.h>
#include <rte_mempool.h>
#include "tcp_isn.h"

#define CONNS 100000u
/* Of the 512, the engine's part; the rest is the session's. */
#define BYTES_PER_CONN_MAX 330u
/* A short one that waits to be read. */
#define BYTES_PER_REQUEST_MAX 300u

static uint64_t resident_bytes(void)
{
    unsigned long total = 0, resident = 0;
    FILE *f = fopen("/proc/self/statm", "r");
    assert_non_null(f);
    assert_int_equal(fscanf(f, "%lu %lu", &total, &resident), 2);
    fclose(f);
    return (uint64_t)resident * (uint64_t)sysconf(_SC_PAGESIZE);
}

static uint32_t accepted, ended;
static uint64_t request_bytes; /* read */

static void idle_ended(struct stream *s, enum stream_end why)
{
    ended++;
}

static void read_all(struct stream *s)
{
    struct slice piece;
    for (const char *expected = "PING\r\n"; (piece = s->ops->peek(s)).len > 0;
         expected += piece.len) {
        assert_memory_equal(piece.data, expected, piece.len);
        request_bytes += piece.len;
        s->ops->consume(s, piece.len);
    }
}

static bool idle_accept(void *arg, struct stream *s)
{
    static const struct stream_user_ops ops = {.readable = read_all, .ended = idle_ended};
    s->user_ops = &ops;
    accepted++;
    return true;
}

static struct flow_tuple tuple_of(uint32_t i)
{
    return (struct flow_tuple){.remote =
                                   ip_addr_from4(__builtin_bswap32(0x0a4d0002 + i / 25000)),
                               .local = T.net.config.ip4,
                               .remote_port = (uint16_t)(20000 + i % 25000),
                               .local_port = 7000};
}

static struct rte_mbuf *segment(const struct flow_tuple *tuple, struct l4_packet *p, uint32_t seq,
                                uint32_t ack, uint8_t flags)
{
    struct rte_tcp_hdr h = {.src_port = __builtin_bswap16(tuple->remote_port),
                            .dst_port = __builtin_bswap16(tuple->local_port),
                            .sent_seq = __builtin_bswap32(seq),
                            .recv_ack = __builtin_bswap32(ack),
                            .data_off = 5 << 4,
                            .tcp_flags = flags,
                            .rx_win = 0xffff};
    *p = (struct l4_packet){.src = tuple->remote,
                            .dst = tuple->local,
                            .flow_hash = flow_hash(&T.net.steering, tuple),
                            .src_mac = {2, 0x77, 0, 0, 0, 2},
                            .checksum_good = true};
    return test_frame_raw(&T.net.port, &h, sizeof(h));
}

/* A handshake without looking at the SYN-ACK: its number is known. */
static void connect_one(uint32_t i)
{
    struct flow_tuple tuple = tuple_of(i);
    struct l4_packet p;
    uint32_t iss = tcp_isn(T.config.secret, &tuple, T.net.nif->now_us);
    tcp_input_segment(T.tcp, segment(&tuple, &p, 999, 0, SYN), &p);
    tcp_flush(T.tcp);
    tcp_input_segment(T.tcp, segment(&tuple, &p, 1000, iss + 1, ACK), &p);
    if (i % 16 == 0) {
        tcp_deliver(T.tcp);
        tcp_flush(T.tcp);
        netif_flush(T.net.nif);
        test_port_drop_sent(&T.net.port);
    }
}

static void start_for_all(void)
{
    accepted = ended = 0;
    T.config.conns_max = CONNS + 64;
    T.config.keepalive_s = 300;
    tcp_test_start(0);
    assert_true(tcp_listen(T.tcp, 7000, idle_accept, NULL));
}

static void end_all(void)
{
    assert_int_equal(test_port_buffers_used(&T.net.port), 0);
    tcp_free(T.tcp);
    T.tcp = NULL;
    test_port_drop_sent(&T.net.port);
    assert_int_equal(ended, CONNS);
    test_net_fini(&T.net);
}

static void test_100000_idle_connections(void **state)
{
    start_for_all();
    uint64_t before = resident_bytes();
    for (uint32_t i = 0; i < CONNS; i++)
        connect_one(i);
    tcp_test_round();
    test_port_drop_sent(&T.net.port);
    uint64_t used = resident_bytes() - before;
    assert_int_equal(accepted, CONNS);
    assert_int_equal(STAT(conns_open), CONNS);
    print_message("%.1f bytes each\n", (double)used / CONNS);
#ifndef SW_SANITIZE
    assert_true(used <= (uint64_t)CONNS * BYTES_PER_CONN_MAX);
#endif
    end_all();
}

/* In three segments. */
static void request(uint32_t i)
{
    struct flow_tuple tuple = tuple_of(i);
    uint32_t iss = tcp_isn(T.config.secret, &tuple, T.net.nif->now_us);
    const char *part[] = {"PING", "\r", "\n"};
    for (uint32_t k = 0, seq = 1000; k < 3; seq += (uint32_t)strlen(part[k++])) {
        struct l4_packet p;
        struct rte_mbuf *m = segment(&tuple, &p, seq, iss + 1, ACK);
        size_t len = strlen(part[k]);
        memcpy(rte_pktmbuf_append(m, (uint16_t)len), part[k], len);
        tcp_input_segment(T.tcp, m, &p);
    }
}

/* Many more requests than the port has buffers: none is lost, the port can still receive and send,
 * and what they wait in is the smaller, and goes when they are read. */
static void test_100000_requests_wait(void **state)
{
    start_for_all();
    for (uint32_t i = 0; i < CONNS; i++)
        connect_one(i);
    tcp_test_round();
    test_port_drop_sent(&T.net.port);
    uint64_t before = resident_bytes();
    for (uint32_t i = 0; i < CONNS; i++)
        request(i);
    print_message("%.1f bytes each\n", (double)(resident_bytes() - before) / CONNS);
    assert_int_equal(STAT(rx_memory_drops), 0);
    assert_true(test_port_buffers_used(&T.net.port) <= TEST_PORT_BUFFERS / 2);
    tcp_validate(T.tcp);
#ifndef SW_SANITIZE
    assert_true(resident_bytes() - before <= (uint64_t)CONNS * BYTES_PER_REQUEST_MAX);
#endif
    request_bytes = 0;
    tcp_deliver(T.tcp);
    assert_int_equal(request_bytes, CONNS * strlen("PING\r\n"));
    while (tcp_flush_pending(T.tcp)) {
        tcp_flush(T.tcp);
        netif_flush(T.net.nif);
        test_port_drop_sent(&T.net.port);
    }
    end_all();
}

/* The payload is that of the largest IPv4 packet. */
static void test_the_largest_segment_can_be_copied(void **state)
{
    static uint8_t payload[UINT16_MAX - 40];
    tcp_test_start(0);
    tcp_test_pattern(payload, 0, sizeof(payload));
    struct rte_mbuf *m = tcp_copy_out(T.tcp, test_frame_raw(&T.net.port, payload, sizeof(payload)));
    assert_int_equal(test_port_buffers_used(&T.net.port), 0);
    assert_int_equal(m->data_len, sizeof(payload));
    assert_memory_equal(rte_pktmbuf_mtod(m, void *), payload, sizeof(payload));
    rte_pktmbuf_free(m);
}

/* Another process that shares memory with this one (dpdk-dumpcap) knows how a pool works by its
 * place in DPDK's table: those of DPDK keep theirs. */
static void test_pool_of_copies_comes_last(void **state)
{
    tcp_test_start(0);
    assert_int_equal(T.tcp->copies.pool->ops_index, rte_mempool_ops_table.num_ops - 1);
}

static void test_row52_our_sequence_numbers_wrap(void **state)
{
    tcp_test_start(0);
    struct flow_tuple tuple = {.remote = T.peer.addr,
                               .local = T.net.config.ip4,
                               .remote_port = T.peer.port,
                               .local_port = T.port};
    /* A secret under which the first number lies just before the wrap. */
    uint32_t *word = (uint32_t *)T.tcp->config.secret;
    while (tcp_isn(T.tcp->config.secret, &tuple, T.net.nif->now_us) < 0xffffe000)
        ++*word;
    OPEN();
    assert_true(T.iss >= 0xffffe000);
    uint32_t written = 0, acked = 0;
    while (acked < 40 * 1460) {
        if (written < 40 * 1460)
            WRITE_PATTERN(4 * 1460);
        written += 4 * 1460;
        for (; test_port_take_segment(&T.net.port, &T.last); acked += T.last.data_len) {
            uint8_t pattern[1460];
            assert_int_equal(T.last.seq - T.iss, 1 + acked);
            tcp_test_pattern(pattern, 1 + acked, T.last.data_len);
            assert_memory_equal(T.last.data, pattern, T.last.data_len);
        }
        SEND(.seq = 1, .ack = 1 + acked);
    }
    assert_int_equal(STAT(retransmitted_segments), 0);
    assert_true(tcp_test_conn()->snd_una < 0x80000000);
}

/* --- failed allocations --- */

static int callocs_left = -1; /* until all fail; negative: none does */

void *__real_calloc(size_t count, size_t size);
void *__wrap_calloc(size_t count, size_t size);
void *__wrap_calloc(size_t count, size_t size)
{
    if (callocs_left == 0)
        return NULL;
    callocs_left -= callocs_left > 0;
    return __real_calloc(count, size);
}

/* A burst puts every connection into the delivery and flush queues. */
static void test_a_burst_needs_no_memory_to_be_queued(void **state)
{
    const uint32_t conns = 1000;
    T.config.conns_max = conns;
    tcp_test_start(0);
    assert_true(tcp_listen(T.tcp, 7000, idle_accept, NULL));
    for (uint32_t i = 0; i < conns; i++)
        connect_one(i);
    tcp_test_round();
    ended = 0;
    callocs_left = 0;
    for (uint32_t number = 1; number <= conns; number++) {
        tcp_conn_flush_later(T.tcp, conn_at(T.tcp, number));
        tcp_conn_kill(T.tcp, conn_at(T.tcp, number), STREAM_END_RESET);
    }
    callocs_left = -1;
    tcp_test_round();
    test_port_drop_sent(&T.net.port);
    assert_int_equal(ended, conns);
}

static void test_an_engine_without_memory_is_refused(void **state)
{
    struct tcp *second = NULL;
    int attempts = 0;
    tcp_test_start(0);
    while (second == NULL) {
        callocs_left = attempts++;
        second = tcp_new(T.net.nif, &T.config);
        callocs_left = -1;
    }
    assert_true(attempts > 1);
    tcp_free(second);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TCP_TEST(test_100000_idle_connections),
        TCP_TEST(test_100000_requests_wait),
        TCP_TEST(test_the_largest_segment_can_be_copied),
        TCP_TEST(test_pool_of_copies_comes_last),
        TCP_TEST(test_row52_our_sequence_numbers_wrap),
        TCP_TEST(test_a_burst_needs_no_memory_to_be_queued),
        TCP_TEST(test_an_engine_without_memory_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
