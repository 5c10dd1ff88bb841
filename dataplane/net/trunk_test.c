/* Several networks on one netif: routes, VLAN tags and marks. */
#include <netinet/in.h>
#include <stdlib.h>
#include <rte_ether.h>
#include <rte_mbuf.h>
#include "autoconf.h"
#include "config.h"
#include "net_output.h"
#include "net_wire.h"
#include "proxy_arp.h"
#include "testing/test_netif.h"
#include "trunk.h"

enum { CLIENTS = 10, BACKEND = 20, UNTAGGED = 0 };

static struct networks networks;

static int set_up(void **state)
{
    static const char *const lines[][2] = {
        {"ip", "10.77.0.1/24"},
        {"ip6", "fd77::1/64"},
        {"vlan", "10"},
        {"networks", "name=backend,ip=10.1.0.1/24,ip6=fd01::1/64,vlan=20 name=oam,ip=10.9.0.1/24"},
        {"routes", "172.16.0.0/12=10.1.0.254 172.16.5.0/24=10.77.0.253 172.16.5.128/25=10.1.0.253 "
                   "0.0.0.0/0=10.9.0.254 10.77.0.64/26=10.77.0.253 fd02::/32=fd01::fe"},
        {"cluster-bus-network", "backend"},
        {"dscp-clients", "10"},
        {"dscp-cluster-bus", "48"},
        {"vlan-priority-clients", "1"},
        {"vlan-priority-cluster-bus", "6"},
    };
    char err[CONFIG_ERROR_SIZE];
    struct config *config = config_new();
    for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++) {
        struct slice word = slice_str(lines[i][1]);
        assert_true(config_set(config, slice_str(lines[i][0]), &word, 1, true, err));
    }
    networks_get(config, &networks);
    config_free(config);
    net_set_up(state);
    net.nif->config.networks = &networks;
    net.nif->marked = networks.marked;
    return 0;
}

static void assert_address(const struct ip_addr *a, const char *expected)
{
    char text[IP_ADDR_TEXT_SIZE];
    ip_addr_format(a, text);
    assert_string_equal(text, expected);
}

/* hop NULL: there is no route. */
static void assert_hop(const char *from, const char *to, const char *hop)
{
    struct ip_addr src = test_ip(from ? from : "::"), dst = test_ip(to), found;
    assert_int_equal(route_next_hop(net.nif, from ? &src : NULL, &dst, &found), hop != NULL);
    if (hop != NULL)
        assert_address(&found, hop);
}

static void assert_source(enum traffic_class traffic, const char *to, const char *from)
{
    struct ip_addr dst = test_ip(to), found;
    assert_int_equal(netif_source_as(net.nif, traffic, &dst, &found), from != NULL);
    if (from != NULL)
        assert_address(&found, from);
}

static void arrives(struct rte_mbuf *m, uint16_t vlan)
{
    m->vlan_tci = vlan;
    netif_receive(net.nif, &m, 1);
    netif_flush(net.nif);
}

/* Asserts that exactly one frame was sent, with this tag. */
static void assert_sent(uint16_t control)
{
    assert_int_equal(net.port.sent_count, 1);
    struct rte_mbuf *m = test_port_take(&net.port);
    assert_int_equal(m->vlan_tci, control);
    rte_pktmbuf_free(m);
}

static void the_longest_prefix_wins(void **state)
{
    assert_hop(NULL, "10.1.0.2", "10.1.0.2");
    assert_hop(NULL, "172.17.0.1", "10.1.0.254");
    assert_hop(NULL, "172.16.5.1", "10.77.0.253");
    assert_hop(NULL, "172.16.5.129", "10.1.0.253");
    assert_hop(NULL, "10.77.0.65", "10.77.0.253");
    assert_hop(NULL, "8.8.8.8", "10.77.0.254");
    assert_hop(NULL, "fd02:0:1::1", "fd01::fe");
    assert_hop(NULL, "10.1.0.255", NULL);
    assert_hop(NULL, "10.1.0.1", NULL);
    assert_source(TRAFFIC_CLIENTS, "172.17.0.1", "10.1.0.1");
    assert_source(TRAFFIC_CLIENTS, "172.16.5.1", "10.77.0.1");
    assert_source(TRAFFIC_CLIENTS, "fd02::1", "fd01::1");
}

static void a_reply_uses_the_routes_of_its_source(void **state)
{
    assert_hop("10.77.0.1", "172.17.0.1", "10.77.0.254");
    assert_hop("10.77.0.1", "10.1.0.2", "10.77.0.254");
    assert_hop("10.1.0.1", "172.16.5.1", "10.1.0.254");
    assert_hop("10.9.0.1", "8.8.8.8", "10.9.0.254");
    assert_hop("10.1.0.1", "8.8.8.8", NULL);
    assert_hop("10.1.0.100", "172.17.0.1", "10.1.0.254"); /* a floating address */
    assert_hop("fd01::1", "fe80::2", NULL);
}

static void a_confined_class_dials_only_in_its_network(void **state)
{
    assert_source(TRAFFIC_BUS, "10.1.0.2", "10.1.0.1");
    assert_source(TRAFFIC_BUS, "172.16.5.1", "10.1.0.1");
    assert_source(TRAFFIC_BUS, "10.77.0.2", NULL);
    assert_source(TRAFFIC_BUS, "8.8.8.8", NULL);
    assert_source(TRAFFIC_REPLICATION, "10.77.0.2", "10.77.0.1");
}

static struct rte_mbuf *segment(const char *from, const char *to)
{
    struct test_tcp t = {.src = test_ip(from), .dst = test_ip(to), .src_port = 1, .dst_port = 2};
    return test_frame_tcp(&net.port, &t);
}

static void an_address_is_reachable_only_in_its_vlan(void **state)
{
    static const struct {
        const char *from, *to;
        uint16_t vlan;
    } rows[] = {{"10.77.0.2", "10.77.0.1", CLIENTS}, {"10.1.0.2", "10.1.0.1", BACKEND},
                {"10.9.0.2", "10.9.0.1", UNTAGGED},  {"fd77::2", "fd77::1", CLIENTS},
                {"fd01::2", "fd01::1", BACKEND},     {"10.1.0.2", "10.1.0.100", BACKEND}};
    struct ip_addr floating = test_ip("10.1.0.100");
    floating_set(net.nif, &floating, 1, false);
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        for (uint16_t vlan = 0; vlan <= 30; vlan += 10) {
            uint64_t delivered = net.seen.segments, dropped = net.nif->stats->rx_vlan;
            arrives(segment(rows[i].from, rows[i].to), vlan);
            assert_int_equal(net.seen.segments - delivered, vlan == rows[i].vlan);
            assert_int_equal(net.nif->stats->rx_vlan - dropped, vlan != rows[i].vlan);
        }
    }
}

static void a_second_tag_does_not_hide_an_address(void **state)
{
    struct rte_mbuf *m = segment("10.1.0.2", "10.1.0.1");
    m->vlan_tci = 0;
    assert_int_equal(rte_vlan_insert(&m), 0);
    arrives(m, CLIENTS);
    assert_int_equal(net.seen.segments, 0);
}

static struct rte_mbuf *arp_request(const char *sender, const char *target)
{
    struct test_arp a = {.op = 1, .sender = test_ip(sender), .target = test_ip(target)};
    memcpy(a.sender_mac, test_mac_peer, 6);
    memset(a.dst_mac, 0xff, 6);
    return test_frame_arp(&net.port, &a);
}

static struct rte_mbuf *solicitation(const char *from, const char *target)
{
    uint8_t body[20] = {0};
    struct ip_addr wanted = test_ip(target);
    struct test_ip_header h = {
        .src = test_ip(from), .dst = ip6_solicited_node(&wanted), .ttl = 255};
    ip6_group_mac(&h.dst, h.dst_mac);
    memcpy(body + 4, wanted.b, 16);
    return test_frame_icmp(&net.port, &h, WIRE_ICMP6_SOLICITATION, 0, body, sizeof(body));
}

static void neighbours_are_answered_in_their_vlan(void **state)
{
    arrives(arp_request("10.1.0.2", "10.1.0.1"), BACKEND);
    assert_sent(BACKEND);
    arrives(solicitation("fe80::2", "fd01::1"), BACKEND);
    assert_sent(BACKEND);
    arrives(arp_request("10.1.0.2", "10.1.0.1"), CLIENTS);
    arrives(arp_request("10.1.0.2", "10.77.0.1"), CLIENTS);
    arrives(solicitation("fe80::2", "fd01::1"), CLIENTS);
    assert_int_equal(net.port.sent_count, 0);
}

static void neighbours_are_resolved_in_their_vlan(void **state)
{
    struct ip_addr four = test_ip("172.17.0.1"), six = test_ip("fd02::1");
    assert_false(netif_reachable(net.nif, &six));
    netif_flush(net.nif);
    assert_sent(BACKEND);
    assert_false(netif_reachable(net.nif, &four));
    netif_flush(net.nif);
    struct rte_mbuf *m = test_port_take(&net.port);
    const struct wire_arp *arp = rte_pktmbuf_mtod_offset(m, const struct wire_arp *, WIRE_ETH_LEN);
    assert_int_equal(m->vlan_tci, BACKEND);
    assert_int_equal(arp->sender, test_ip("10.1.0.1").w[3]);
    assert_int_equal(arp->target, test_ip("10.1.0.254").w[3]);
    rte_pktmbuf_free(m);
}

static void listener_reports_reach_every_vlan_with_ipv6(void **state)
{
    mld_report(net.nif);
    netif_flush(net.nif);
    struct rte_mbuf *m = test_port_take(&net.port);
    assert_int_equal(m->vlan_tci, BACKEND);
    rte_pktmbuf_free(m);
    assert_sent(CLIENTS);
}

static void assert_marked(const char *from, const char *to, enum traffic_class traffic,
                          unsigned dscp, uint16_t control)
{
    struct ip_addr src = test_ip(from), dst = test_ip(to);
    struct net_path path = {.mac_from_peer = true, .mark = netif_mark(net.nif, traffic)};
    struct rte_mbuf *m = rte_pktmbuf_alloc(net.port.queue.pool);
    struct wire_tcp *tcp = (void *)rte_pktmbuf_append(m, sizeof(*tcp));
    *tcp = (struct wire_tcp){.offset = 5 << 4, .flags = 2};
    m->l4_len = sizeof(*tcp);
    m->tx_offload |= NET_TX_ECT;
    /* The frame is marked once, although the port first refuses it. */
    net.port.accept_max = 0;
    netif_output_tcp(net.nif, &path, &src, &dst, m);
    netif_flush(net.nif);
    net.port.accept_max = UINT16_MAX;
    netif_flush(net.nif);
    const uint8_t *ip = rte_pktmbuf_mtod_offset(m, const uint8_t *, WIRE_ETH_LEN);
    unsigned tos = ip_addr_is4(&dst) ? ip[1] : (ip[0] & 15u) << 4 | ip[1] >> 4;
    assert_int_equal(tos, dscp << 2 | 2);
    assert_sent(control);
}

static void classes_are_marked_and_keep_ecn(void **state)
{
    assert_marked("10.77.0.1", "10.77.0.2", TRAFFIC_CLIENTS, 10, 1 << 13 | CLIENTS);
    assert_marked("10.1.0.1", "10.1.0.2", TRAFFIC_BUS, 48, 6 << 13 | BACKEND);
    assert_marked("fd01::1", "fd01::2", TRAFFIC_BUS, 48, 6 << 13 | BACKEND);
    assert_marked("fd01::1", "fd01::2", TRAFFIC_REPLICATION, 0, BACKEND);
}

/* Each prefix is in a block of its own size, so that AddressSanitizer sees a read beyond it. */
static void truncated_frames_belong_to_the_first_network(void **state)
{
    struct rte_mbuf *frames[] = {segment("10.1.0.2", "10.1.0.1"), solicitation("::", "fd01::1"),
                                 arp_request("10.1.0.2", "10.1.0.1")};
    const uint32_t needed[] = {34, 78, 42};
    for (size_t i = 0; i < 3; i++) {
        for (uint32_t len = 1; len <= frames[i]->data_len; len++) {
            uint8_t *bytes = malloc(len);
            memcpy(bytes, rte_pktmbuf_mtod(frames[i], void *), len);
            assert_int_equal(trunk_frame_admit(&networks, bytes, len, BACKEND), len >= needed[i]);
            free(bytes);
        }
        rte_pktmbuf_free(frames[i]);
    }
}

static void a_duplicate_address_is_detected_in_its_vlan(void **state)
{
    struct test_arp answer = {.op = 2, .sender = test_ip("10.1.0.1"), .target = test_ip("0.0.0.0")};
    memcpy(answer.sender_mac, test_mac_peer, 6);
    arrives(test_frame_arp(&net.port, &answer), CLIENTS);
    net.nif->now_us += PROXY_ARP_WAIT_US;
    proxy_arp_tick(net.nif);
    assert_int_equal(net.nif->stats->address_conflicts, 0);
    arrives(test_frame_arp(&net.port, &answer), BACKEND);
    assert_sent(BACKEND); /* the probe for a decoy */
    net.nif->now_us += PROXY_ARP_WAIT_US;
    proxy_arp_tick(net.nif);
    netif_flush(net.nif);
    assert_int_equal(net.nif->stats->address_conflicts, 1);
    assert_sent(BACKEND); /* the defence */
}

static void a_multicast_echo_is_answered_in_the_first_vlan(void **state)
{
    static const char *const sources[] = {"fd01::2", "fd02::2", "fd77::2", "fe80::2"};
    const uint8_t body[8] = {0};
    for (size_t i = 0; i < sizeof(sources) / sizeof(sources[0]); i++) {
        struct test_ip_header h = {.src = test_ip(sources[i]), .dst = test_ip("ff02::1")};
        ip6_group_mac(&h.dst, h.dst_mac);
        arrives(test_frame_icmp(&net.port, &h, WIRE_ICMP6_ECHO, 0, body, sizeof(body)), CLIENTS);
        assert_sent(CLIENTS);
    }
}

/* An MLD query with an unknown hop-by-hop option that asks for a Parameter Problem. */
static struct rte_mbuf *query_with_option(const char *to)
{
    const uint8_t payload[32] = {IPPROTO_ICMPV6, 0, 0x9e, 4, [8] = WIRE_ICMP6_MLD_QUERY};
    struct test_ip_header h = {
        .src = test_ip("fe80::2"), .dst = test_ip(to), .proto = IPPROTO_HOPOPTS, .ttl = 1};
    if (h.dst.b[0] == 0xff)
        ip6_group_mac(&h.dst, h.dst_mac);
    return test_frame_ip(&net.port, &h, payload, sizeof(payload));
}

static void an_error_about_a_query_stays_in_its_vlan(void **state)
{
    arrives(query_with_option("fd01::1"), CLIENTS);
    arrives(query_with_option("fd77::1"), BACKEND);
    arrives(query_with_option("ff02::1"), BACKEND);
    assert_int_equal(net.port.sent_count, 0);
    arrives(query_with_option("fd01::1"), BACKEND);
    assert_sent(BACKEND);
    arrives(query_with_option("ff02::1"), CLIENTS);
    assert_sent(CLIENTS);
}

/* Returns true if the node accepts an error, sent to `to`, about a segment from `local`. */
static bool error_is_accepted(const char *local, const char *remote, const char *to, uint16_t vlan)
{
    struct rte_mbuf *quoted = segment(local, remote);
    uint8_t body[64] = {0};
    uint32_t len = quoted->pkt_len - WIRE_ETH_LEN;
    memcpy(body + 4, rte_pktmbuf_mtod_offset(quoted, void *, WIRE_ETH_LEN), len);
    rte_pktmbuf_free(quoted);
    struct test_ip_header h = {.src = test_ip(remote), .dst = test_ip(to)};
    uint8_t type = ip_addr_is4(&h.dst) ? WIRE_ICMP4_UNREACHABLE : WIRE_ICMP6_UNREACHABLE;
    uint64_t bad = net.nif->stats->rx_icmp_bad;
    arrives(test_frame_icmp(&net.port, &h, type, 0, body, 4 + len), vlan);
    assert_int_equal(net.nif->stats->rx_vlan, 0);
    return net.nif->stats->rx_icmp_bad == bad;
}

static void an_icmp_error_applies_only_to_its_network(void **state)
{
    assert_true(error_is_accepted("10.1.0.1", "10.1.0.2", "10.1.0.1", BACKEND));
    assert_true(error_is_accepted("fd01::1", "fd01::2", "fd01::1", BACKEND));
    assert_false(error_is_accepted("10.1.0.1", "10.1.0.2", "10.77.0.1", CLIENTS));
    assert_false(error_is_accepted("fd01::1", "fd01::2", "fd77::1", CLIENTS));
}

static void a_leased_route_does_not_divert_a_further_subnet(void **state)
{
    struct autoconf *a = autoconf_new(net.nif);
    a->settings.route_count = 1;
    a->settings.routes[0] = (struct autoconf_route){test_ip("10.1.0.12"), test_ip("10.77.0.9"), 32};
    assert_hop(NULL, "10.1.0.12", "10.1.0.12");
    assert_source(TRAFFIC_REPLICATION, "10.1.0.12", "10.1.0.1");
    assert_hop("10.77.0.1", "10.1.0.12", "10.77.0.9");
}

#define TRUNK_TEST(name) cmocka_unit_test_setup_teardown(name, set_up, net_tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TRUNK_TEST(the_longest_prefix_wins),
        TRUNK_TEST(a_reply_uses_the_routes_of_its_source),
        TRUNK_TEST(a_confined_class_dials_only_in_its_network),
        TRUNK_TEST(an_address_is_reachable_only_in_its_vlan),
        TRUNK_TEST(a_second_tag_does_not_hide_an_address),
        TRUNK_TEST(neighbours_are_answered_in_their_vlan),
        TRUNK_TEST(neighbours_are_resolved_in_their_vlan),
        TRUNK_TEST(listener_reports_reach_every_vlan_with_ipv6),
        TRUNK_TEST(a_duplicate_address_is_detected_in_its_vlan),
        TRUNK_TEST(a_multicast_echo_is_answered_in_the_first_vlan),
        TRUNK_TEST(an_error_about_a_query_stays_in_its_vlan),
        TRUNK_TEST(an_icmp_error_applies_only_to_its_network),
        TRUNK_TEST(a_leased_route_does_not_divert_a_further_subnet),
        TRUNK_TEST(classes_are_marked_and_keep_ecn),
        TRUNK_TEST(truncated_frames_belong_to_the_first_network),
    };
    test_eal_init();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
