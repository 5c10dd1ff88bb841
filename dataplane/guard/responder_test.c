#include "responder.h"
#include <stdlib.h>
#include "answer_filter.h"
#include "tcp_test.h"

static const uint8_t mac_stranger[6] = {2, 0x77, 0, 0, 0, 9};
static struct responder_host host;
static struct responder_frame answer;

/* Feeds a frame to the responder and returns the result. Every truncation of the frame is tried
 * first, in a tight allocation, so that a sanitizer detects an over-read. */
static enum responder_result input(struct rte_mbuf *m)
{
    uint8_t bytes[2048];
    size_t len = test_frame_bytes(m, bytes, sizeof(bytes));
    rte_pktmbuf_free(m);
    size_t whole = bytes[13] == 6 ? 42 : len; /* ARP is padded */
    for (size_t cut = 0; cut < whole; cut++) {
        uint8_t *exact = malloc(cut + 1);
        memcpy(exact, bytes, cut);
        assert_int_equal(responder_input(&host, exact, cut, &answer), RESPONDER_NOTHING);
        free(exact);
    }
    answer.len = 0;
    enum responder_result result = responder_input(&host, bytes, len, &answer);
    assert_true(answer.len <= RESPONDER_FRAME_MAX);
    return result;
}

static struct test_segment parse(const uint8_t *frame, size_t len)
{
    static struct test_segment s;
    assert_true(test_segment_parse(test_frame_raw(&T.net.port, frame, len), &s));
    return s;
}

static int setup(void **state)
{
    tcp_test_defaults();
    T.config.pool = calloc(1, tcp_pool_bytes(T.config.conns_max));
    tcp_test_start(0);
    host = (struct responder_host){
        .address = {T.net.config.ip4, T.net.config.ip6, T.net.nif->link_local}};
    memcpy(host.mac, test_mac_us, 6);
    return 0;
}

static int teardown(void **state)
{
    void *pool = T.config.pool;
    tcp_test_stop();
    free(pool);
    return 0;
}

/* Builds and parses the RST of every open connection. Returns their number. */
static unsigned resets(struct test_segment *last)
{
    uint8_t frame[RESPONDER_FRAME_MAX];
    struct tcp_orphan orphan;
    unsigned count = 0;
    for (uint32_t at = 0; tcp_orphan_next(T.config.pool, T.config.conns_max, &at, &orphan); count++)
        *last = parse(frame, responder_reset(&host, &orphan, orphan.snd_nxt, frame));
    return count;
}

static void test_a_reset_has_the_number_that_the_peer_expects(void **state)
{
    static struct test_segment s;
    OPEN();
    SEND(.seq = 1, .ack = 1, .data = "BLPOP");
    WRITE("reply");
    EXPECT(.seq = 1, .ack = 6, .data = "reply");
    assert_int_equal(resets(&s), 1);
    assert_int_equal(s.flags, RST | ACK);
    assert_int_equal(s.seq, T.iss + 6);
    assert_int_equal(s.window, TCP_ORPHAN_WINDOW);
    struct tcp_orphan orphan;
    assert_true(tcp_orphan_next(T.config.pool, T.config.conns_max, &(uint32_t){0}, &orphan));
    assert_int_equal(orphan.snd_una, T.iss + 1);
    assert_int_equal(s.ack, T.peer.iss + 6);
    assert_int_equal(s.dst_port, T.peer.port);
    assert_int_equal(s.src_port, T.port);
    assert_true(ip_addr_equal(&s.dst, &T.peer.addr));
    assert_true(ip_addr_equal(&s.src, &T.net.config.ip4));
    assert_memory_equal(s.dst_mac, test_mac_peer, 6);
    assert_memory_equal(s.src_mac, test_mac_us, 6);
    host.stopped = true;
    assert_int_equal(resets(&s), 1);
    assert_int_equal(s.window, 0);
    SEND(.flags = RST, .seq = 6);
    assert_int_equal(resets(&s), 0);
}

static void test_every_connection_is_found_and_none_that_was_closed(void **state)
{
    static struct test_segment s;
    for (unsigned i = 0; i < 40; i++) {
        T.peer.port = (uint16_t)(40000 + i);
        OPEN();
    }
    assert_int_equal(resets(&s), 40);
    SEND(.flags = RST, .seq = 1);
    assert_int_equal(resets(&s), 39);
    /* A connection that was being initialized when the node died. */
    struct tcp_conn *conns = T.config.pool, kept = conns[3];
    memset(&conns[3], 0, sizeof(kept));
    assert_int_equal(resets(&s), 38);
    conns[3] = kept;
}

static void test_challenge_ack_is_reset_with_its_ack_number(void **state)
{
    struct test_tcp challenge = {.src = test_ip("10.77.0.2"),
                                 .dst = T.net.config.ip4,
                                 .src_port = 40000,
                                 .dst_port = 6379,
                                 .seq = 77,
                                 .ack = 0xfffffff0,
                                 .flags = ACK};
    assert_int_equal(input(test_frame_tcp(&T.net.port, &challenge)), RESPONDER_ANSWER);
    struct test_segment s = parse(answer.bytes, answer.len);
    assert_int_equal(s.flags, RST);
    assert_int_equal(s.seq, 0xfffffff0);
    assert_int_equal(s.dst_port, 40000);
    challenge.flags |= RST;
    assert_int_equal(input(test_frame_tcp(&T.net.port, &challenge)), RESPONDER_NOTHING);
}

static void test_new_connections_are_refused_over_ipv6_too(void **state)
{
    struct test_tcp syn = {.src = test_ip("fd77::2"),
                           .dst = T.net.config.ip6,
                           .src_port = 40000,
                           .dst_port = 6379,
                           .seq = 0xffffffff,
                           .flags = SYN};
    assert_int_equal(input(test_frame_tcp(&T.net.port, &syn)), RESPONDER_ANSWER);
    struct test_segment s = parse(answer.bytes, answer.len);
    assert_int_equal(s.flags, RST | ACK);
    assert_int_equal(s.ack, 0);
    assert_true(ip_addr_equal(&s.dst, &syn.src));
    syn.dst = test_ip("fd77::3");
    assert_int_equal(input(test_frame_tcp(&T.net.port, &syn)), RESPONDER_NOTHING);
    syn.dst = T.net.config.ip6;
    memcpy(syn.dst_mac, mac_stranger, 6);
    assert_int_equal(input(test_frame_tcp(&T.net.port, &syn)), RESPONDER_NOTHING);
}

static void test_arp_is_answered_until_the_address_is_taken(void **state)
{
    struct test_arp arp = {.op = 1, .sender = test_ip("10.77.0.2"), .target = T.net.config.ip4};
    memcpy(arp.sender_mac, test_mac_peer, 6);
    memset(arp.dst_mac, 0xff, 6);
    assert_int_equal(input(test_frame_arp(&T.net.port, &arp)), RESPONDER_ANSWER);
    assert_memory_equal(answer.bytes, test_mac_peer, 6);
    assert_memory_equal(answer.bytes + 22, test_mac_us, 6); /* the sender's MAC */
    assert_memory_equal(answer.bytes + 28, &T.net.config.ip4.w[3], 4);
    arp.target = test_ip("10.77.0.3");
    assert_int_equal(input(test_frame_arp(&T.net.port, &arp)), RESPONDER_NOTHING);
    arp.sender = arp.target = T.net.config.ip4;
    assert_int_equal(input(test_frame_arp(&T.net.port, &arp)), RESPONDER_REPLACED);
    arp.sender = test_ip("0.0.0.0"); /* an ARP probe */
    assert_int_equal(input(test_frame_arp(&T.net.port, &arp)), RESPONDER_REPLACED);
}

static void test_arp_probe(void **state)
{
    uint8_t probe[RESPONDER_FRAME_MAX];
    static const uint8_t broadcast[6] = {0xff, 0xff, 0xff, 0xff, 0xff, 0xff};
    assert_int_equal(responder_probe(&host, probe), 42);
    assert_memory_equal(probe, broadcast, 6);
    assert_memory_equal(probe + 28, &(uint32_t){0}, 4); /* sender 0.0.0.0 updates no cache */
    assert_memory_equal(probe + 38, &T.net.config.ip4.w[3], 4);
    struct test_arp reply = {.op = 2, .sender = T.net.config.ip4};
    memcpy(reply.sender_mac, mac_stranger, 6);
    memcpy(reply.dst_mac, test_mac_us, 6);
    assert_int_equal(input(test_frame_arp(&T.net.port, &reply)), RESPONDER_REPLACED);
    host.address[0] = (struct ip_addr){0};
    assert_int_equal(responder_probe(&host, probe), 0);
}

static void test_own_frames_are_recognized(void **state)
{
    struct test_tcp reply = {.src = T.net.config.ip4,
                             .dst = test_ip("10.77.0.2"),
                             .src_port = 6379,
                             .dst_port = 40000,
                             .flags = SYN | ACK};
    memcpy(reply.src_mac, test_mac_us, 6);
    memcpy(reply.dst_mac, test_mac_peer, 6);
    assert_int_equal(input(test_frame_tcp(&T.net.port, &reply)), RESPONDER_ECHO);
    reply.src = test_ip("10.77.0.7"); /* another address of the same interface */
    assert_int_equal(input(test_frame_tcp(&T.net.port, &reply)), RESPONDER_NOTHING);
    reply.src = T.net.config.ip6;
    reply.dst = test_ip("fd77::2");
    assert_int_equal(input(test_frame_tcp(&T.net.port, &reply)), RESPONDER_ECHO);
}

static void test_neighbour_discovery_is_answered(void **state)
{
    struct test_ip_header h = {
        .src = test_ip("fd77::2"), .dst = T.net.config.ip6, .proto = 58, .ttl = 255};
    uint8_t body[20] = {0};
    memcpy(body + 4, T.net.config.ip6.b, 16);
    assert_int_equal(input(test_frame_icmp(&T.net.port, &h, 135, 0, body, sizeof(body))),
                     RESPONDER_ANSWER);
    const uint8_t *icmp = answer.bytes + 54;
    assert_int_equal(answer.len, 86);
    assert_int_equal(icmp[0], 136);
    assert_memory_equal(icmp + 8, T.net.config.ip6.b, 16);
    assert_memory_equal(icmp + 26, test_mac_us, 6);
    assert_int_equal(test_l4_checksum(&h.dst, &h.src, 58, icmp, 32), 0);
    h.src = (struct ip_addr){0}; /* duplicate address detection */
    assert_int_equal(input(test_frame_icmp(&T.net.port, &h, 135, 0, body, sizeof(body))),
                     RESPONDER_REPLACED);
}

static void test_every_address_can_be_probed(void **state)
{
    uint8_t probe[RESPONDER_FRAME_MAX];
    const struct ip_addr none = {0}, group = test_ip("ff02::1:ff00:1");
    assert_int_equal(responder_probe_address(&host, 0, probe), 42);
    assert_int_equal(responder_probe_address(&host, 3, probe), 0);
    assert_int_equal(responder_probe_address(&host, 1, probe), 78);
    assert_memory_equal(probe, "\x33\x33\xff\x00\x00\x01", 6);
    assert_memory_equal(probe + 22, none.b, 16);
    assert_memory_equal(probe + 38, group.b, 16);
    assert_int_equal(probe[54], 135);
    assert_memory_equal(probe + 62, T.net.config.ip6.b, 16);
    assert_int_equal(test_l4_checksum(&none, &group, 58, probe + 54, 24), 0);
    assert_int_equal(responder_input(&host, probe, 78, &answer), RESPONDER_NOTHING); /* reflected */
}

static void test_a_twin_is_recognized_by_its_arp_requests(void **state)
{
    struct test_arp arp = {.op = 1, .sender = T.net.config.ip4, .target = test_ip("10.77.0.2")};
    memcpy(arp.sender_mac, test_mac_us, 6);
    memset(arp.dst_mac, 0xff, 6);
    assert_int_equal(input(test_frame_arp(&T.net.port, &arp)), RESPONDER_ECHO);
    arp.sender = test_ip("0.0.0.0"); /* the guard's own probe, reflected */
    arp.target = T.net.config.ip4;
    assert_int_equal(input(test_frame_arp(&T.net.port, &arp)), RESPONDER_NOTHING);
}

static bool is_answered(const struct answer_filter *filter, const struct tcp_orphan *from,
                        uint8_t flags)
{
    struct test_tcp segment = {.src = from->remote,
                               .dst = from->local,
                               .src_port = from->remote_port,
                               .dst_port = from->local_port,
                               .flags = flags};
    memcpy(segment.src_mac, test_mac_peer, 6);
    memcpy(segment.dst_mac, test_mac_us, 6);
    assert_int_equal(input(test_frame_tcp(&T.net.port, &segment)), RESPONDER_ANSWER);
    return answer_filter_permits(filter, &answer);
}

static void test_the_filter_resets_only_the_dead_nodes_connections(void **state)
{
    struct tcp_orphan orphans[8];
    struct answer_filter filter = {.orphans = orphans, .count = 8};
    for (uint16_t i = 0; i < 8; i++)
        orphans[i] = (struct tcp_orphan){.remote = test_ip(i % 2 ? "fd77::2" : "10.77.0.2"),
                                         .local = host.address[i % 2],
                                         .remote_port = (uint16_t)(40000 - i),
                                         .local_port = 6379};
    answer_filter_prepare(&filter);
    for (int i = 0; i < 8; i++) {
        struct tcp_orphan other[] = {orphans[i], orphans[i], orphans[i]};
        other[0].remote_port += 100;
        other[1].local_port++;
        other[2].remote.b[15]++;
        assert_true(is_answered(&filter, &orphans[i], ACK));
        for (int j = 0; j < 3; j++) {
            assert_false(is_answered(&filter, &other[j], ACK));
            filter.refuses = j == 0;
            assert_int_equal(is_answered(&filter, &other[j], SYN), filter.refuses);
        }
    }
    assert_false(is_answered(&(struct answer_filter){0}, &orphans[0], ACK));
}

static void test_the_filter_withholds_address_resolution(void **state)
{
    const struct answer_filter before = {.refuses = true}, after = {.resolves = true};
    struct test_arp arp = {.op = 1, .sender = test_ip("10.77.0.2"), .target = T.net.config.ip4};
    const struct test_ip_header h = {
        .src = test_ip("fd77::2"), .dst = T.net.config.ip6, .proto = 58, .ttl = 255};
    uint8_t body[20] = {0};
    memcpy(arp.sender_mac, test_mac_peer, 6);
    memcpy(body + 4, T.net.config.ip6.b, 16);
    for (int six = 0; six < 2; six++) {
        struct rte_mbuf *request = six ? test_frame_icmp(&T.net.port, &h, 135, 0, body, 20)
                                       : test_frame_arp(&T.net.port, &arp);
        assert_int_equal(input(request), RESPONDER_ANSWER);
        assert_false(answer_filter_permits(&before, &answer));
        assert_true(answer_filter_permits(&after, &answer));
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_reset_has_the_number_that_the_peer_expects),
        TEST(test_every_connection_is_found_and_none_that_was_closed),
        TEST(test_challenge_ack_is_reset_with_its_ack_number),
        TEST(test_new_connections_are_refused_over_ipv6_too),
        TEST(test_arp_is_answered_until_the_address_is_taken),
        TEST(test_arp_probe),
        TEST(test_own_frames_are_recognized),
        TEST(test_neighbour_discovery_is_answered),
        TEST(test_every_address_can_be_probed),
        TEST(test_a_twin_is_recognized_by_its_arp_requests),
        TEST(test_the_filter_resets_only_the_dead_nodes_connections),
        TEST(test_the_filter_withholds_address_resolution),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
