/* Floating IPs at the frame level: which requests are answered, from which address, and what is
 * announced. */
#include <string.h>
#include "test_cmocka.h"
#include <rte_mbuf.h>
#include "floating.h"
#include "test_netif.h"

#define FLOATS4 "10.77.0.9"
#define FLOATS6 "fd77::9"
#define ELSEWHERE "192.0.2.9"

static uint8_t frame[2048];
static const uint8_t broadcast[6] = {0xff, 0xff, 0xff, 0xff, 0xff, 0xff};
static const uint8_t all_nodes_mac[6] = {0x33, 0x33, 0, 0, 0, 1};
static const uint8_t mac_rival[6] = {2, 0x77, 0, 0, 0, 0x44};

static void hold(const char *const *texts, uint32_t count, bool announces)
{
    struct ip_addr list[FLOATING_MAX];
    for (uint32_t i = 0; i < count; i++)
        list[i] = test_ip(texts[i]);
    floating_set(net.nif, list, count, announces);
    netif_flush(net.nif);
}

/* Adds both addresses on an lcore that sends no announcements. */
static void hold_both(void)
{
    static const char *const both[] = {FLOATS4, FLOATS6};
    hold(both, 2, false);
    assert_int_equal(net.port.sent_count, 0);
}

static uint32_t take(void)
{
    struct rte_mbuf *m = test_port_take(&net.port);
    if (m == NULL)
        return 0;
    uint32_t len = test_frame_bytes(m, frame, sizeof frame);
    rte_pktmbuf_free(m);
    return len;
}

static void arp_in(uint16_t op, const uint8_t *mac, const char *sender, const char *target)
{
    struct test_arp a = {.op = op, .sender = test_ip(sender), .target = test_ip(target)};
    memcpy(a.sender_mac, mac, 6);
    memcpy(a.dst_mac, broadcast, 6);
    test_net_input(&net, test_frame_arp(&net.port, &a));
}

/* Sends a neighbour solicitation to the target's solicited-node group. */
static void solicit(const char *target)
{
    struct ip_addr t = test_ip(target);
    struct test_ip_header h = {.src = test_ip("fd77::2"), .dst = test_ip("ff02::1:ff00:0")};
    uint8_t body[28] = {[20] = 1, [21] = 1};
    h.ttl = 255;
    memcpy(h.dst.b + 13, t.b + 13, 3);
    h.dst_mac[0] = h.dst_mac[1] = 0x33;
    memcpy(h.dst_mac + 2, h.dst.b + 12, 4);
    memcpy(body + 4, t.b, 16);
    memcpy(body + 22, test_mac_peer, 6);
    test_net_input(&net, test_frame_icmp(&net.port, &h, 135, 0, body, sizeof body));
}

static void syn_to(const char *dst)
{
    struct test_tcp t = {
        .src = test_ip(strchr(dst, ':') != NULL ? "fd77::2" : "10.77.0.2"),
        .dst = test_ip(dst),
        .src_port = 4000,
        .dst_port = 6379,
        .flags = TEST_SYN,
    };
    test_net_input(&net, test_frame_tcp(&net.port, &t));
}

/* Parses the ARP frame that take() read, and returns its opcode. */
static unsigned arp_seen(struct ip_addr *sender, struct ip_addr *target)
{
    uint32_t a, b;
    assert_int_equal(frame[12] << 8 | frame[13], 0x0806);
    memcpy(&a, frame + 28, 4);
    memcpy(&b, frame + 38, 4);
    *sender = ip_addr_from4(a);
    *target = ip_addr_from4(b);
    assert_memory_equal(frame + 22, test_mac_us, 6);
    return frame[21];
}

static void arp_and_nd_are_answered_while_it_is_held(void **state)
{
    struct ip_addr sender, target, floats = test_ip(FLOATS4), floats6 = test_ip(FLOATS6);
    arp_in(1, test_mac_peer, "10.77.0.2", FLOATS4);
    solicit(FLOATS6);
    assert_int_equal(net.port.sent_count, 0);
    hold_both();
    arp_in(1, test_mac_peer, "10.77.0.2", FLOATS4);
    assert_true(take() > 0);
    assert_int_equal(arp_seen(&sender, &target), 2);
    assert_true(ip_addr_equal(&sender, &floats));
    assert_memory_equal(frame, test_mac_peer, 6);
    solicit(FLOATS6);
    assert_true(take() > 0);
    assert_int_equal(frame[54], 136);
    assert_memory_equal(frame + 22, floats6.b, 16);
    assert_memory_equal(frame + 62, floats6.b, 16);
    assert_memory_equal(frame + 80, test_mac_us, 6);
    /* The fixed address is still answered, with itself as the sender. */
    arp_in(1, test_mac_peer, "10.77.0.2", "10.77.0.1");
    assert_true(take() > 0);
    assert_int_equal(arp_seen(&sender, &target), 2);
    assert_true(ip_addr_equal(&sender, &net.config.ip4));
    hold(NULL, 0, false);
    arp_in(1, test_mac_peer, "10.77.0.2", FLOATS4);
    solicit(FLOATS6);
    assert_int_equal(net.port.sent_count, 0);
}

static void segments_reach_tcp_while_it_is_held(void **state)
{
    static const char *const addresses[] = {FLOATS4, FLOATS6, ELSEWHERE};
    for (unsigned i = 0; i < 3; i++) {
        struct ip_addr a = test_ip(addresses[i]);
        uint64_t not_ours = net.nif->stats->rx_not_ours;
        uint32_t segments = net.seen.segments;
        syn_to(addresses[i]);
        assert_int_equal(net.seen.segments, segments);
        assert_int_equal(net.nif->stats->rx_not_ours, not_ours + 1);
        hold(&addresses[i], 1, false);
        syn_to(addresses[i]);
        assert_int_equal(net.seen.segments, segments + 1);
        assert_true(ip_addr_equal(&net.seen.packet.dst, &a));
        hold(NULL, 0, false);
        syn_to(addresses[i]);
        assert_int_equal(net.seen.segments, segments + 1);
    }
    assert_int_equal(net.port.sent_count, 0);
}

static void echo_comes_from_the_address_that_was_asked(void **state)
{
    struct test_ip_header h = {.src = test_ip("10.77.0.2"), .dst = test_ip(FLOATS4)};
    struct test_ip_header h6 = {.src = test_ip("fd77::2"), .dst = test_ip(FLOATS6)};
    hold_both();
    test_net_input(&net, test_frame_icmp(&net.port, &h, 8, 0, "12345678", 8));
    assert_true(take() > 0);
    assert_int_equal(frame[34], 0);
    assert_memory_equal(frame + 26, &h.dst.w[3], 4);
    assert_memory_equal(frame + 30, &h.src.w[3], 4);
    test_net_input(&net, test_frame_icmp(&net.port, &h6, 128, 0, "12345678", 8));
    assert_true(take() > 0);
    assert_int_equal(frame[54], 129);
    assert_memory_equal(frame + 22, h6.dst.b, 16);
}

static void icmp_errors_reach_tcp(void **state)
{
    struct test_quote q = {.from = test_ip("10.77.0.254"),
                           .local = test_ip(FLOATS4),
                           .remote = test_ip("10.9.9.9"),
                           .local_port = 6379,
                           .remote_port = 4000};
    test_net_input(&net, test_frame_icmp_error(&net.port, &q, 3, 4, 1400));
    assert_int_equal(net.seen.errors, 0);
    hold_both();
    test_net_input(&net, test_frame_icmp_error(&net.port, &q, 3, 4, 1400));
    assert_int_equal(net.seen.errors, 1);
    assert_true(ip_addr_equal(&net.seen.error_local, &q.local));
}

static void new_address_is_announced_several_times(void **state)
{
    static const char *const both[] = {FLOATS4, FLOATS6};
    struct ip_addr sender, target, floats = test_ip(FLOATS4), floats6 = test_ip(FLOATS6);
    unsigned at_s[16], arps = 0, advertisements = 0, reports = 0, probes = 0;
    uint64_t begin_us = net.nif->now_us;
    hold(both, 2, true);
    for (unsigned ms = 0; ms < 60000; ms += 100, net.nif->now_us += 100000) {
        floating_tick(net.nif);
        netif_flush(net.nif);
        while (take() > 0) {
            if (frame[12] == 8) {
                assert_int_equal(arp_seen(&sender, &target), 1);
                assert_true(ip_addr_equal(&target, &floats));
                if (ip_addr_equal(&sender, &net.config.ip4)) {
                    probes++;
                    assert_int_equal(arps, 5);
                    continue;
                }
                assert_true(ip_addr_equal(&sender, &floats));
                assert_memory_equal(frame, broadcast, 6);
                at_s[arps++ % 16] = (unsigned)((net.nif->now_us - begin_us) / 1000000);
            } else if (frame[20] == 58 && frame[54] == 135) {
                probes++;
                assert_int_equal(advertisements, 5);
            } else if (frame[20] == 58) {
                assert_int_equal(frame[54], 136);
                assert_memory_equal(frame, all_nodes_mac, 6);
                assert_memory_equal(frame + 62, floats6.b, 16);
                assert_int_equal(frame[58], 0x20); /* override, not solicited */
                advertisements++;
            } else {
                assert_int_equal(frame[62], 143);
                assert_int_equal(frame[69], 1);
                assert_int_equal(frame[70], 4);
                assert_memory_equal(frame + 74 + 13, floats6.b + 13, 3);
                reports++;
            }
        }
    }
    static const unsigned want_s[] = {0, 1, 2, 4, 8};
    assert_int_equal(arps, 5);
    assert_memory_equal(at_s, want_s, sizeof want_s);
    assert_int_equal(advertisements, 5);
    assert_int_equal(reports, 1);
    assert_int_equal(probes, 2); /* the final duplicate address probes */
    /* Adding an address announces only that one; link-up announces all. */
    static const char *const three[] = {FLOATS4, "10.77.0.10", FLOATS6};
    hold(three, 3, true);
    assert_int_equal(net.port.sent_count, 1);
    test_port_drop_sent(&net.port);
    netif_announce(net.nif);
    netif_flush(net.nif);
    assert_int_equal(net.port.sent_count, 3 + 1 + 3);
    test_port_drop_sent(&net.port);
}

static void a_group_is_left_with_its_last_address(void **state)
{
    static const char *const alike[] = {FLOATS6, "fd77:0:0:1::9"};
    hold(alike, 2, true);
    test_port_drop_sent(&net.port);
    hold(alike, 1, true);
    assert_int_equal(net.port.sent_count, 0);
    hold(NULL, 0, true);
    assert_true(take() > 0);
    assert_int_equal(frame[62], 143);
    assert_int_equal(frame[70], 3);
    assert_int_equal(net.port.sent_count, 0);
}

/* The newest holder wins: its announcements are counted, but the address is not defended. */
static void conflicts_are_counted_not_defended(void **state)
{
    struct test_ip_header h = {.src = test_ip(FLOATS6), .dst = test_ip("ff02::1"), .ttl = 255};
    struct ip_addr floats6 = test_ip(FLOATS6);
    uint8_t body[28] = {0x20, [20] = 2, [21] = 1};
    hold_both();
    arp_in(1, mac_rival, FLOATS4, FLOATS4);
    arp_in(2, mac_rival, FLOATS4, FLOATS4);
    assert_int_equal(net.nif->stats->rx_floating_claims, 2);
    memcpy(h.dst_mac, all_nodes_mac, 6);
    memcpy(h.src_mac, mac_rival, 6);
    memcpy(body + 4, floats6.b, 16);
    memcpy(body + 22, mac_rival, 6);
    test_net_input(&net, test_frame_icmp(&net.port, &h, 136, 0, body, sizeof body));
    assert_int_equal(net.nif->stats->rx_floating_claims, 3);
    assert_int_equal(net.nif->stats->rx_arp_bad, 0);
    assert_int_equal(net.nif->stats->rx_nd_bad, 0);
    assert_int_equal(net.port.sent_count, 0);
}

static struct ip_addr claimed;
static unsigned claims;

static void claim(void *arg, const struct ip_addr *a, const uint8_t mac[6])
{
    claimed = *a;
    claims++;
    assert_memory_equal(mac, mac_rival, 6);
}

/* Addresses from the configuration file may be stale, so they are probed before use. */
static void startup_probes_before_use(void **state)
{
    struct ip_addr list[] = {test_ip(FLOATS4), test_ip(FLOATS6)}, sender, target;
    unsigned probes = 0, ms = 0;
    net.nif->floating_claimed = claim;
    claims = 0;
    floating_probe(net.nif, list, 2, true);
    for (; !floating_probe_done(net.nif) && ms < 5000; ms += 100, net.nif->now_us += 100000) {
        floating_tick(net.nif);
        netif_flush(net.nif);
        while (take() > 0) {
            probes++;
            if (frame[12] == 8) {
                assert_int_equal(arp_seen(&sender, &target), 1);
                assert_true(ip_addr_equal(&sender, &net.config.ip4));
                assert_true(ip_addr_equal(&target, &list[0]));
            } else {
                assert_int_equal(frame[54], 135);
            }
        }
        syn_to(FLOATS4);
        arp_in(1, test_mac_peer, "10.77.0.2", FLOATS4);
        assert_int_equal(net.port.sent_count, 0);
    }
    assert_int_equal(probes, 6);
    assert_in_range(ms, 900, 1000);
    assert_int_equal(net.seen.segments, 0);
    assert_int_equal(claims, 0);
    arp_in(2, mac_rival, FLOATS4, "10.77.0.1");
    assert_int_equal(claims, 1);
    assert_true(ip_addr_equal(&claimed, &list[0]));
    /* The unclaimed address is used only after floating_use(). */
    floating_set(net.nif, list + 1, 1, true);
    netif_flush(net.nif);
    assert_int_equal(net.port.sent_count, 0);
    assert_false(floating_answers(net.nif, &list[1]));
    assert_true(floating_probe_done(net.nif));
    assert_true(floating_use(net.nif, NULL));
    assert_true(floating_answers(net.nif, &list[1]));
    netif_flush(net.nif);
    bool joined = false, announced = false;
    while (take() > 0) {
        joined |= frame[62] == 143; /* after the router alert option */
        announced |= frame[54] == 136;
    }
    assert_true(joined);
    assert_true(announced);
    assert_false(floating_probe_done(net.nif));
    assert_false(floating_use(net.nif, NULL));
}

/* Activating one address or changing the list does not affect the addresses that are still being
 * probed. */
static void activated_address_skips_probing(void **state)
{
    struct ip_addr list[] = {test_ip(FLOATS4), test_ip(FLOATS6), test_ip("10.77.0.10")};
    floating_probe(net.nif, list, 2, true);
    floating_tick(net.nif);
    assert_false(floating_set(net.nif, list, 2, true));
    assert_true(floating_set(net.nif, list, 3, true));
    assert_true(floating_answers(net.nif, &list[2]));
    assert_false(floating_answers(net.nif, &list[0]));
    assert_false(floating_answers(net.nif, &list[1]));
    assert_true(floating_use(net.nif, &list[0]));
    assert_false(floating_use(net.nif, &list[0]));
    assert_true(floating_answers(net.nif, &list[0]));
    assert_false(floating_answers(net.nif, &list[1]));
    netif_announce(net.nif); /* link-up restarts the probes */
    assert_false(floating_answers(net.nif, &list[1]));
    for (unsigned i = 0; i < FLOATING_PROBES; i++, net.nif->now_us += FLOATING_PROBE_WAIT_US) {
        assert_false(floating_probe_done(net.nif));
        floating_tick(net.nif);
    }
    assert_true(floating_probe_done(net.nif));
    netif_flush(net.nif);
    test_port_drop_sent(&net.port);
}

static void shutdown_stops_arp_and_nd(void **state)
{
    static const char *const both[] = {FLOATS4, FLOATS6};
    hold(both, 2, true);
    test_port_drop_sent(&net.port);
    floating_leave(net.nif);
    arp_in(1, test_mac_peer, "10.77.0.2", FLOATS4);
    solicit(FLOATS6);
    net.nif->now_us += 5000000;
    floating_tick(net.nif);
    netif_flush(net.nif);
    assert_int_equal(net.port.sent_count, 0);
    syn_to(FLOATS4); /* TCP still works during the shutdown */
    assert_int_equal(net.seen.segments, 1);
}

static void source_is_the_fixed_address(void **state)
{
    struct ip_addr peer = test_ip("10.77.0.2"), own = test_ip("10.77.0.1"), src;
    struct ip_addr floats = test_ip(FLOATS4);
    hold_both();
    assert_true(netif_source_for(net.nif, &peer, &src));
    assert_true(ip_addr_equal(&src, &own));
    assert_false(netif_source_for(net.nif, &floats, &src)); /* no route to a local address */
    hold(NULL, 0, false);
    assert_true(netif_source_for(net.nif, &floats, &src));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(arp_and_nd_are_answered_while_it_is_held),
        TEST(segments_reach_tcp_while_it_is_held),
        TEST(echo_comes_from_the_address_that_was_asked),
        TEST(icmp_errors_reach_tcp),
        TEST(new_address_is_announced_several_times),
        TEST(a_group_is_left_with_its_last_address),
        TEST(conflicts_are_counted_not_defended),
        TEST(startup_probes_before_use),
        TEST(activated_address_skips_probing),
        TEST(shutdown_stops_arp_and_nd),
        TEST(source_is_the_fixed_address),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
