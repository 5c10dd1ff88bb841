#include "autoconf.h"
#include <netinet/in.h>
#include <rte_mbuf.h>
#include "neigh.h"
#include "net_output.h"
#include "testing/test_netif.h"

#define UDP_LEN (8 + 240)

static struct autoconf_packet last;
static unsigned delivered;

static void deliver(void *arg, const struct autoconf_packet *packet)
{
    last = *packet;
    delivered++;
}

static void enable(void)
{
    struct autoconf *a = autoconf_new(net.nif);
    a->dhcp = a->router_adverts = true;
    a->deliver = deliver;
    delivered = 0;
}

/* A broadcast reply to the client with that MAC. */
static struct rte_mbuf *reply(const uint8_t mac[6], uint8_t udp_len, uint8_t checksum_error)
{
    struct test_ip_header h = {.src = test_ip("10.77.0.254"),
                               .dst = test_ip("255.255.255.255"),
                               .dst_mac = {0xff, 0xff, 0xff, 0xff, 0xff, 0xff},
                               .proto = IPPROTO_UDP};
    uint8_t udp[UDP_LEN] = {0, 67, 0, 68, 0, udp_len, 0, 0, 2};
    memcpy(udp + 8 + 28, mac, 6);
    uint16_t checksum = test_l4_checksum(&h.src, &h.dst, IPPROTO_UDP, udp, sizeof(udp));
    udp[6] = (uint8_t)(checksum >> 8);
    udp[7] = (uint8_t)(checksum ^ checksum_error);
    return test_frame_ip(&net.port, &h, udp, sizeof(udp));
}

static void test_dhcp_replies(void **state)
{
    ASSERT_DROPPED(reply(test_mac_us, UDP_LEN, 0), rx_not_ours);
    enable();
    ASSERT_DROPPED(reply(test_mac_us, UDP_LEN, 1), rx_l4_checksum_bad);
    ASSERT_DROPPED(reply(test_mac_us, UDP_LEN + 1, 0), rx_ip_header_bad);
    ASSERT_DROPPED(reply(test_mac_us, 7, 0), rx_ip_header_bad);
    for (unsigned i = 0; i < 1000; i++)
        ASSERT_DROPPED(reply(test_mac_peer, UDP_LEN, 0), rx_not_ours);
    assert_int_equal(delivered, 0);
    struct rte_mbuf *m = reply(test_mac_us, UDP_LEN, 0);
    test_frame_split(&net.port, m, 73);
    test_net_input(&net, m);
    assert_true(delivered == 1 && last.len == UDP_LEN - 8 && last.payload[0] == 2);
    assert_memory_equal(last.mac, test_mac_peer, 6);
    for (unsigned i = 0; i < 1000; i++)
        test_net_input(&net, reply(test_mac_us, UDP_LEN, 0));
    assert_in_range(delivered, 2, 100);
}

static void test_fragmented_advertisement_is_ignored(void **state)
{
    struct test_ip_header h = {
        .src = test_ip("fe80::2"), .dst = test_ip("fd77::1"), .proto = IPPROTO_ICMPV6, .ttl = 255};
    uint8_t advert[16] = {134, 0, 0, 0, 64, 0, 7, 8};
    uint16_t checksum = test_l4_checksum(&h.src, &h.dst, h.proto, advert, sizeof(advert));
    enable();
    ASSERT_DROPPED(test_frame_ip(&net.port, &h, advert, sizeof(advert)), rx_icmp_bad);
    advert[2] = (uint8_t)(checksum >> 8);
    advert[3] = (uint8_t)checksum;
    test_net_input(&net, test_frame_ip(&net.port, &h, advert, sizeof(advert)));
    assert_true(delivered == 1 && last.kind == AUTOCONF_ROUTER && last.hop_limit == 255);
    h.proto = IPPROTO_FRAGMENT;
    for (uint8_t at = 0; at < sizeof(advert); at += 8) {
        uint8_t fragment[16] = {IPPROTO_ICMPV6, 0, 0, at == 0 ? 1 : at, 0, 0, 0, 9};
        memcpy(fragment + 8, advert + at, 8);
        test_net_input(&net, test_frame_ip(&net.port, &h, fragment, sizeof(fragment)));
    }
    assert_int_equal(net.nif->stats->rx_icmp_ignored, 1);
    assert_int_equal(delivered, 1);
}

static void assert_next_hop(const char *destination, const char *expected)
{
    struct ip_addr dst = test_ip(destination), want = test_ip(expected), hop;
    assert_true(route_next_hop(net.nif, NULL, &dst, &hop));
    assert_memory_equal(&hop, &want, sizeof(hop));
    assert_true(route_on_link(net.nif, &hop));
}

static void test_leased_routes(void **state)
{
    const struct ip_addr remote = test_ip("10.3.0.1"), remote6 = test_ip("fd77::2");
    struct ip_addr hop;
    struct autoconf_settings s = {.ip4 = test_ip("10.1.0.5"),
                                  .prefix4 = 32,
                                  .gateway4 = test_ip("10.1.0.1"),
                                  .mtu4 = 1400,
                                  .mtu6 = 1500,
                                  .route_count = 2,
                                  .routes = {{test_ip("10.2.7.0"), test_ip("10.9.0.1"), 24},
                                             {.destination = test_ip("10.2.0.0"), .prefix = 16}}};
    enable();
    assert_true(autoconf_apply(net.nif, &s));
    assert_false(autoconf_apply(net.nif, &s));
    assert_next_hop("10.3.0.1", "10.1.0.1");
    assert_next_hop("10.2.0.1", "10.2.0.1");
    assert_next_hop("10.2.7.1", "10.9.0.1");
    assert_int_equal(netif_l4_mtu(net.nif, &remote), 1380);
    assert_int_equal(netif_l4_mtu(net.nif, &remote6), 1460);
    assert_true(autoconf_apply(net.nif, &(struct autoconf_settings){.gateway4 = s.gateway4}));
    assert_false(route_next_hop(net.nif, NULL, &remote, &hop));
    assert_false(netif_is_local(net.nif, &s.ip4));
}

static void test_only_new_routes_invalidate_next_hops(void **state)
{
    struct autoconf_settings s = {.ip4 = test_ip("10.1.0.5"), .prefix4 = 24, .mtu6 = 1500};
    enable();
    autoconf_apply(net.nif, &s);
    const uint32_t generation = net.nif->neighbours->generation;
    s.mtu6 = 1400;
    autoconf_apply(net.nif, &s);
    assert_int_equal(net.nif->neighbours->generation, generation);
    s.gateway6 = test_ip("fe80::9");
    autoconf_apply(net.nif, &s);
    assert_int_equal(net.nif->neighbours->generation, generation + 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_dhcp_replies),
        TEST(test_fragmented_advertisement_is_ignored),
        TEST(test_leased_routes),
        TEST(test_only_new_routes_invalidate_next_hops),
    };
    test_eal_init();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
