/* Host requirements (RFC 1122, 4443, 8200, 3810): IPv4 options, UDP, ICMP errors, multicast echo
 * and MLDv1. */
#include <string.h>
#include <rte_mbuf.h>
#include "net_checksum.h"
#include "reassembly.h"
#include "test_netif.h"

#define LINK_LOCAL "fe80::77:ff:fe00:1"
#define GROUP "ff02::1:ff00:1"

static uint8_t in[2048], out[2048];
static uint32_t in_len, out_len;

static struct test_ip_header header(const char *src, const char *dst, uint8_t proto)
{
    struct test_ip_header h = {.src = test_ip(src), .dst = test_ip(dst), .proto = proto};
    if (h.dst.b[0] == 0xff) {
        h.dst_mac[0] = h.dst_mac[1] = 0x33;
        memcpy(h.dst_mac + 2, h.dst.b + 12, 4);
    }
    return h;
}

static void receive(struct rte_mbuf *m)
{
    in_len = test_frame_bytes(m, in, sizeof in);
    net.nif->now_us += 1000000; /* stays below the rate limits */
    test_net_input(&net, m);
}

static void receive_ip(struct test_ip_header h, const void *payload, size_t len)
{
    receive(test_frame_ip(&net.port, &h, payload, len));
}

static void take(void)
{
    struct rte_mbuf *m = test_port_take(&net.port);
    assert_non_null(m);
    out_len = test_frame_bytes(m, out, sizeof out);
    rte_pktmbuf_free(m);
}

static void expect_silence(void)
{
    assert_int_equal(net.port.sent_count, 0);
}

/* Checks the addresses and the checksum of the ICMPv6 message at out[at]. */
static void expect_icmp6(const char *src, const char *dst, uint32_t at)
{
    struct ip_addr from = test_ip(src), to = test_ip(dst);
    assert_memory_equal(out + 22, from.b, 16);
    assert_memory_equal(out + 38, to.b, 16);
    assert_int_equal(test_l4_checksum(&from, &to, 58, out + at, out_len - at), 0);
}

/* Expects exactly one error, which quotes the last received packet. */
static void expect_error(uint8_t type, uint8_t code, uint32_t rest)
{
    take();
    expect_silence();
    uint32_t at = out[12] == 0x08 ? 34 : 54, value;
    assert_memory_equal(out, test_mac_peer, 6);
    assert_int_equal(out[at], type);
    assert_int_equal(out[at + 1], code);
    memcpy(&value, out + at + 4, 4);
    assert_int_equal(__builtin_bswap32(value), rest);
    assert_int_equal(out_len - at - 8, at == 34 ? (in[14] & 15u) * 4 + 8 : in_len - 14);
    assert_memory_equal(out + at + 8, in + 14, out_len - at - 8);
    if (at == 34)
        assert_int_equal(net_sum_fold(net_sum(out + at, out_len - at)), 0xffff);
    else
        expect_icmp6("fd77::1", "fd77::2", at);
}

/* --- IPv4 options --- */

/* Inserts eight bytes of options into the packet m. */
static struct rte_mbuf *with_options(struct rte_mbuf *m, const char *options)
{
    uint8_t bytes[256];
    uint32_t len = test_frame_bytes(m, bytes, sizeof bytes);
    rte_pktmbuf_free(m);
    memmove(bytes + 42, bytes + 34, len - 34);
    memcpy(bytes + 34, options, 8);
    bytes[14] = 0x47;
    bytes[17] = (uint8_t)(bytes[17] + 8);
    bytes[24] = bytes[25] = 0;
    uint16_t checksum = (uint16_t)~net_sum_fold(net_sum(bytes + 14, 28));
    memcpy(bytes + 24, &checksum, 2);
    return test_frame_raw(&net.port, bytes, len + 8);
}

static struct rte_mbuf *segment_to(const char *dst)
{
    struct test_tcp t = {.src = test_ip("10.77.0.2"),
                         .dst = test_ip(dst),
                         .src_port = 1,
                         .dst_port = 2,
                         .data = "hello",
                         .data_len = 5};
    return test_frame_tcp(&net.port, &t);
}

static void options_are_skipped(void **state)
{
    static const char *const harmless[] = {"\1\1\1\1\1\1\1\1", "\7\7\4\0\0\0\0\0",
                                           "\x44\x08\5\0\0\0\0\0", "\x94\4\0\0\x1e\2\0\x83"};
    ASSERT_DELIVERED(segment_to("10.77.0.1"));
    uint32_t hash = net.seen.packet.flow_hash;
    for (unsigned i = 0; i < 4; i++) {
        for (uint32_t cut = 1; cut < 67; cut++) {
            struct rte_mbuf *m = with_options(segment_to("10.77.0.1"), harmless[i]);
            test_frame_split(&net.port, m, cut);
            ASSERT_DELIVERED(m);
            assert_int_equal(net.seen.data_len, 25);
            assert_memory_equal(net.seen.data + 20, "hello", 5);
            assert_int_equal(net.seen.packet.flow_hash, hash);
        }
    }
    expect_silence();
}

static void source_routes_are_dropped(void **state)
{
    ASSERT_DROPPED(with_options(segment_to("10.77.0.1"), "\1\x83\7\4\1\2\3\4"), rx_ip_options);
    ASSERT_DROPPED(with_options(segment_to("10.77.0.1"), "\x89\7\x08\1\2\3\4\0"), rx_ip_options);
}

static void malformed_options_are_reported(void **state)
{
    static const char *const bad[] = {"\7\0\0\0\0\0\0\0", "\1\7\1\0\0\0\0\0", "\1\1\7\7\0\0\0\0",
                                      "\1\1\1\1\1\1\1\7"};
    static const uint32_t pointer[] = {20, 21, 22, 27};
    for (unsigned i = 0; i < 4; i++) {
        receive(with_options(segment_to("10.77.0.1"), bad[i]));
        expect_error(12, 0, pointer[i] << 24);
    }
    assert_int_equal(net.seen.segments, 0);
    ASSERT_DROPPED(with_options(segment_to("10.77.0.3"), bad[0]), rx_not_ours);
    struct test_ip_header h = header("10.77.0.2", "10.77.0.1", 0);
    ASSERT_DROPPED(with_options(test_frame_icmp(&net.port, &h, 3, 1, in, 32), bad[0]),
                   rx_ip_options);
    struct rte_mbuf *m = with_options(segment_to("10.77.0.1"), "\1\1\1\1\1\1\1\1");
    rte_pktmbuf_mtod(m, uint8_t *)[41] = 0;
    ASSERT_DROPPED(m, rx_ip_checksum_bad);
    m = with_options(segment_to("10.77.0.1"), bad[0]);
    rte_pktmbuf_mtod(m, uint8_t *)[14] = 0x4f;
    ASSERT_DROPPED(m, rx_ip_header_bad);
}

/* --- UDP --- */

static void udp_gets_port_unreachable(void **state)
{
    for (unsigned six = 0; six < 2; six++) {
        struct test_ip_header h =
            six ? header("fd77::2", "fd77::1", 17) : header("10.77.0.2", "10.77.0.1", 17);
        uint8_t udp[11] = {0, 9, 0, 53, 0, 11, 0, 0, 'a', 'b', 'c'};
        receive_ip(h, udp, sizeof udp); /* only IPv4 may omit the checksum */
        if (!six)
            expect_error(3, 3, 0);
        expect_silence();
        uint16_t checksum = test_l4_checksum(&h.src, &h.dst, 17, udp, sizeof udp);
        udp[6] = (uint8_t)(checksum >> 8);
        udp[7] = (uint8_t)checksum;
        receive_ip(h, udp, sizeof udp);
        expect_error(six ? 1 : 3, six ? 4 : 3, 0);
        for (size_t len = 0; len < sizeof udp; len++)
            receive_ip(h, udp, len);
        udp[10]++;
        receive_ip(h, udp, sizeof udp);
        expect_silence();
    }
}

/* --- IPv6 Parameter Problem --- */

static void parameter_problems_point_at_their_cause(void **state)
{
    static const struct {
        uint8_t first, bytes[24], len, code, pointer;
    } cases[] = {
        {60, {59, 0, 0x80, 4}, 8, 2, 42},          /* unknown option */
        {0, {59, 0, 1, 0, 0xc7, 2}, 8, 2, 44},     /* the same, after padding */
        {43, {59, 0, 99, 1}, 8, 0, 42},            /* routing type, with segments left */
        {60, {0, 0, 1, 4, [8] = 59}, 16, 1, 40},   /* hop-by-hop header is not first */
        {60, {60, 0, 1, 4, [8] = 200}, 16, 1, 48}, /* unknown Next Header */
        {44, {58, 0, 0, 1, [8] = 128}, 13, 0, 4},  /* fragment length */
        {44, {58, 0, 0xff, 0xf8}, 24, 0, 42},      /* fragment ends beyond 65,535 */
        {44, {6, 0, 0, 1}, 16, 3, 0},              /* incomplete header chain */
    };
    for (unsigned i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        receive_ip(header("fd77::2", "fd77::1", cases[i].first), cases[i].bytes, cases[i].len);
        expect_error(4, cases[i].code, cases[i].pointer);
        receive_ip(header("::", "fd77::1", cases[i].first), cases[i].bytes, cases[i].len);
        receive_ip(header("fd77::2", "ff02::1", cases[i].first), cases[i].bytes, cases[i].len);
        if (i == 0) /* only this option type asks for an error in spite of multicast */
            expect_error(4, 2, 42);
        expect_silence();
    }
}

static void some_packets_get_no_error(void **state)
{
    static const uint8_t discard[8] = {59, 0, 0x40, 4}, about_error[16] = {58, 0, 0x80, 4, [8] = 1};
    receive_ip(header("fd77::2", "fd77::1", 60), discard, sizeof discard);
    receive_ip(header("fd77::2", "fd77::1", 60), about_error, sizeof about_error);
    receive_ip(header("fd77::2", "fd77::1", 59), discard, sizeof discard); /* No Next Header */
    expect_silence();
}

/* Sends a destination options header and the eight bytes of `rest` in two fragments. */
static void receive_fragmented_options(uint8_t next, const char *rest)
{
    uint8_t first[16] = {60, 0, 0, 1, [8] = next}, last[16] = {60, 0, 0, 8};
    memcpy(last + 8, rest, 8);
    receive_ip(header("fd77::2", "fd77::1", 44), last, sizeof last);
    receive_ip(header("fd77::2", "fd77::1", 44), first, sizeof first);
}

static void destination_options_may_follow_the_fragment_header(void **state)
{
    receive_fragmented_options(59, "payload.");
    assert_int_equal(net.nif->stats->rx_unknown_protocol, 1);
    receive_fragmented_options(44, "\x11\0\0\1\0\0\0\7"); /* but no second fragment header */
    assert_int_equal(net.nif->stats->rx_ip_header_bad, 1);
    assert_int_equal(test_port_buffers_used(&net.port), 0);
}

static void reassembly_times_out(void)
{
    net.nif->now_us += REASSEMBLY_TIME_US;
    netif_tick(net.nif);
    netif_flush(net.nif);
}

static void reassembly_timeout_is_reported_for_the_first_fragment(void **state)
{
    uint8_t fragment[24] = {17, 0, 0, 1};
    struct test_ip_header four = header("10.77.0.2", "10.77.0.1", 17);
    for (unsigned offset = 0; offset < 2; offset++) {
        four.fragment = (uint16_t)(0x2000 | offset);
        receive_ip(four, fragment, sizeof fragment);
        reassembly_times_out();
        if (offset == 0)
            expect_error(11, 1, 0);
        fragment[2] = (uint8_t)offset;
        receive_ip(header("fd77::2", "fd77::1", 44), fragment, sizeof fragment);
        reassembly_times_out();
        if (offset == 0)
            expect_error(3, 1, 0);
        expect_silence();
    }
}

/* --- multicast --- */

static void multicast_echo_is_answered_from_a_unicast_address(void **state)
{
    static const char *const cases[][3] = {{"fe80::2", "ff02::1", LINK_LOCAL},
                                           {"fd77::2", "ff02::1", "fd77::1"},
                                           {"fd77::2", GROUP, "fd77::1"}};
    for (unsigned i = 0; i < 3; i++) {
        struct test_ip_header h = header(cases[i][0], cases[i][1], 58);
        receive(test_frame_icmp(&net.port, &h, 128, 0, "1234567", 7));
        take();
        assert_memory_equal(out, test_mac_peer, 6);
        assert_int_equal(out[54], 129);
        assert_memory_equal(out + 58, "1234567", 7);
        expect_icmp6(cases[i][2], cases[i][0], 54);
    }
}

static void query(unsigned version, const char *group)
{
    struct test_ip_header h = header("fe80::9", "ff02::1", 58);
    struct ip_addr address = test_ip(group);
    uint8_t body[24] = {0};
    h.ttl = 1;
    memcpy(body + 4, address.b, 16);
    receive(test_frame_icmp(&net.port, &h, 130, 0, body, version == 1 ? 20 : 24));
}

static void expect_mld_v1(uint8_t type, const char *dst, const char *group)
{
    struct ip_addr address = test_ip(group);
    take();
    assert_int_equal(out_len, 62 + 24);
    assert_int_equal(out[21], 1);
    assert_memory_equal(out + 54, "\x3a\0\5\2\0\0", 6); /* router alert */
    assert_int_equal(out[62], type);
    assert_memory_equal(out + 70, address.b, 16);
    expect_icmp6(LINK_LOCAL, dst, 62);
}

static void mld_uses_version_1_while_a_querier_does(void **state)
{
    struct ip_addr floating = test_ip("fd77::9");
    query(1, "::");
    expect_mld_v1(131, GROUP, GROUP); /* once for both addresses */
    expect_silence();
    floating_set(net.nif, &floating, 1, true);
    netif_flush(net.nif);
    expect_mld_v1(131, "ff02::1:ff00:9", "ff02::1:ff00:9");
    test_port_drop_sent(&net.port);
    query(2, GROUP);
    expect_mld_v1(131, GROUP, GROUP);
    query(1, "ff02::1:ff00:7");
    expect_silence();
    floating_set(net.nif, NULL, 0, true);
    netif_flush(net.nif);
    expect_mld_v1(132, "ff02::2", "ff02::1:ff00:9");
    net.nif->now_us += 260000000;
    query(2, "::");
    take();
    assert_int_equal(out[62], 143);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(options_are_skipped),
        TEST(source_routes_are_dropped),
        TEST(malformed_options_are_reported),
        TEST(udp_gets_port_unreachable),
        TEST(parameter_problems_point_at_their_cause),
        TEST(some_packets_get_no_error),
        TEST(destination_options_may_follow_the_fragment_header),
        TEST(reassembly_timeout_is_reported_for_the_first_fragment),
        TEST(multicast_echo_is_answered_from_a_unicast_address),
        TEST(mld_uses_version_1_while_a_querier_does),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
