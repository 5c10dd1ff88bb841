/* Address conflict detection between two interfaces on one link, in virtual time. */
#include "conflict.h"
#include <string.h>
#include <rte_mbuf.h>
#include "responder.h"
#include "test_netif.h"

#define TICK_US 100000

static struct test_net other;
static bool connected, reflecting, proxying;
static unsigned reports, ends, frames; /* of `net` */
static uint8_t reported_mac[6];

static void report(const struct netif *n, const struct conflict *c, bool ended)
{
    ++*(ended ? &ends : &reports);
    memcpy(reported_mac, c->mac, 6);
}

/* Answers any ARP request or neighbour solicitation of `net`, as a proxy does. */
static void proxy_answer(const uint8_t *frame)
{
    static const uint8_t mac[6] = {0x12, 0x34, 0x56, 0x78, 0x9a, 0xbc};
    if (frame[13] == 0x06 && frame[21] == 1) {
        struct test_arp a = {.op = 2, .sender = test_ip("0.0.0.0"), .target = test_ip("0.0.0.0")};
        memcpy(a.sender_mac, mac, 6);
        memcpy(a.sender.b + 12, frame + 38, 4);
        memcpy(a.target.b + 12, frame + 28, 4);
        test_net_input(&net, test_frame_arp(&net.port, &a));
    } else if (frame[13] == 0xdd && frame[54] == 135) {
        struct test_ip_header h = {.src = test_ip("fe80::99"), .dst = test_ip("ff02::1")};
        uint8_t body[28] = {0x80, [20] = 2, [21] = 1};
        h.ttl = 255;
        memcpy(h.src_mac, mac, 6);
        memcpy(h.dst_mac, (uint8_t[6]){0x33, 0x33, 0, 0, 0, 1}, 6);
        memcpy(body + 4, frame + 62, 16);
        memcpy(body + 22, mac, 6);
        test_net_input(&net, test_frame_icmp(&net.port, &h, 136, 0, body, sizeof body));
    }
}

/* Moves the frames that `from` has sent to `to`. Returns their number. */
static unsigned forward(struct test_net *from, struct test_net *to)
{
    unsigned count = 0;
    struct rte_mbuf *m;
    netif_flush(from->nif);
    for (; (m = test_port_take(&from->port)) != NULL; count++) {
        uint8_t bytes[1600];
        uint32_t len = test_frame_bytes(m, bytes, sizeof bytes);
        rte_pktmbuf_free(m);
        if (connected)
            test_net_input(to, test_frame_raw(&to->port, bytes, len));
        if (proxying && from == &net) {
            proxy_answer(bytes);
            netif_flush(net.nif);
        }
        if (reflecting) {
            test_net_input(from, test_frame_raw(&from->port, bytes, len));
            bytes[11] ^= 0x80; /* as a bond that rewrites the source address */
            test_net_input(from, test_frame_raw(&from->port, bytes, len));
        }
        assert_true(count < 100);
    }
    return count;
}

static void run(unsigned seconds)
{
    for (unsigned i = 0; i < seconds * (1000000 / TICK_US); i++) {
        struct netif *both[] = {net.nif, other.nif};
        for (unsigned k = 0; k < 2; k++) {
            both[k]->now_us += TICK_US;
            conflict_tick(both[k]);
            floating_tick(both[k]);
        }
        frames += forward(&net, &other);
        forward(&other, &net);
    }
}

/* Starts the other host. It has no address of a family whose argument is NULL. */
static void other_start(const char *ip4, const char *ip6, const uint8_t mac[6])
{
    const struct l4_ops *l4 = other.nif->l4;
    other.config.ip4 = ip4 ? test_ip(ip4) : (struct ip_addr){0};
    other.config.ip6 = ip6 ? test_ip(ip6) : (struct ip_addr){0};
    other.config.seed++;
    memcpy(other.config.mac, mac, 6);
    netif_free(other.nif);
    other.nif = netif_new(&other.port.queue, &other.config, l4, &other.seen);
    other.nif->now_us = net.nif->now_us;
    connected = true;
}

static int set_up(void **state)
{
    net_set_up(state);
    test_net_init(&other, 0, 1, NULL, NULL);
    net.nif->conflicts->report = report;
    reports = ends = frames = 0;
    connected = reflecting = proxying = false;
    return 0;
}

static int tear_down(void **state)
{
    test_net_fini(&other);
    return net_tear_down(state);
}

#define CONFLICT_TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
#define CONFLICTS(host) atomic_load(&(host).nif->conflicts->confirmed)

static void probes_stop_after_startup(void **state)
{
    other_start("10.77.0.2", "fd77::2", test_mac_peer);
    conflict_begin(net.nif);
    run(100);
    assert_int_equal(frames, 3 * CONFLICT_PROBES);
    assert_int_equal(reports, 0);
    assert_int_equal(other.nif->stats->rx_nd_bad + other.nif->stats->rx_arp_bad, 0);
}

static void probes_find_a_silent_host_and_the_conflict_ends_with_it(void **state)
{
    other_start("10.77.0.1", "fd77::1", test_mac_peer);
    conflict_begin(net.nif);
    run(1);
    assert_int_equal(CONFLICTS(net), 2);
    assert_memory_equal(reported_mac, test_mac_peer, 6);
    run(150);
    assert_int_equal(reports, 2 * 3); /* once per address and minute */
    assert_int_equal(ends, 0);
    assert_int_equal(CONFLICTS(other), 0); /* it had the addresses first, so none was defended */
    connected = false;
    run(14);
    assert_int_equal(CONFLICTS(net), 0);
    assert_int_equal(ends, 2);
    assert_int_equal(net.nif->stats->address_conflicts, 2);
}

static void both_hosts_keep_the_alarm(void **state)
{
    netif_announce(net.nif);
    run(10);
    other_start("10.77.0.1", "fd77::1", test_mac_peer);
    netif_announce(other.nif);
    for (unsigned i = 0; i < 100; i++) {
        run(1);
        assert_int_equal(CONFLICTS(net), 2);
        assert_int_equal(CONFLICTS(other), 2);
    }
    assert_int_equal(ends, 0);
}

static void the_owner_defends_after_a_link_flap(void **state)
{
    netif_announce(net.nif);
    run(10);
    other_start("10.77.0.1", "fd77::1", test_mac_peer);
    conflict_begin(net.nif);
    run(1);
    assert_int_equal(CONFLICTS(net), 2);
    assert_int_equal(CONFLICTS(other), 2); /* only a defence tells it */
}

static void a_new_lease_is_not_defended(void **state)
{
    netif_announce(net.nif);
    run(10);
    other_start("10.77.0.5", NULL, test_mac_peer);
    net.nif->config.ip4 = test_ip("10.77.0.5");
    conflict_begin(net.nif);
    run(30);
    assert_int_equal(CONFLICTS(net), 1);
    assert_int_equal(CONFLICTS(other), 0);
}

static void two_short_overlaps_are_no_conflict(void **state)
{
    struct ip_addr floating = test_ip("10.77.0.9");
    floating_set(net.nif, &floating, 1, true);
    run(10);
    conflict_claimed(net.nif, &floating, test_mac_peer);
    run(12);
    assert_int_equal(net.nif->conflicts->count, 1);
    conflict_claimed(net.nif, &floating, test_mac_peer);
    run(30);
    assert_int_equal(reports, 0);
}

static void defences_and_reports_are_rate_limited(void **state)
{
    struct test_arp a = {.op = 1, .sender = test_ip("10.77.0.1"), .target = test_ip("10.77.0.7")};
    memcpy(a.sender_mac, test_mac_peer, 6);
    for (unsigned i = 0; i < 2500; i++, net.nif->now_us += 10000) {
        a.sender_mac[4] = (uint8_t)i;
        test_net_input(&net, test_frame_arp(&net.port, &a));
    }
    assert_int_equal(net.port.sent_count, 3);
    assert_int_equal(reports, 1);
}

static void a_solicitation_from_the_address_is_a_claim(void **state)
{
    struct ip_addr neighbour = test_ip("fd77::1:0:1"); /* in the same solicited-node group */
    other_start(NULL, "fd77::1", test_mac_peer);
    assert_false(netif_reachable(other.nif, &neighbour));
    run(1);
    assert_int_equal(CONFLICTS(net), 1);
}

static void reflected_frames_are_no_conflict(void **state)
{
    struct ip_addr floating[] = {test_ip("10.77.0.9"), test_ip("fd77::9")};
    reflecting = true;
    floating_set(net.nif, floating, 2, true);
    netif_announce(net.nif);
    run(30);
    assert_true(frames > 10);
    assert_int_equal(reports, 0);
    assert_int_equal(net.nif->stats->rx_floating_claims, 0);
}

static void a_twin_with_the_same_mac_is_a_conflict(void **state)
{
    netif_announce(net.nif);
    run(10);
    other_start("10.77.0.1", "fd77::1", test_mac_us);
    netif_announce(other.nif);
    for (unsigned i = 0; i < 100; i++) {
        run(1);
        assert_int_equal(CONFLICTS(net), 2);
        assert_int_equal(CONFLICTS(other), 2);
    }
    assert_int_equal(ends, 0);
    other_start("10.77.0.2", "fd77::2", test_mac_us);
    netif_announce(other.nif);
    run(14);
    assert_int_equal(CONFLICTS(net) + CONFLICTS(other), 0);
}

/* The guard of a crashed node on another machine has another MAC address. */
static void a_guard_is_no_conflict(void **state)
{
    struct responder_host guard = {.address = {net.config.ip4, net.config.ip6}};
    struct responder_frame answer;
    uint8_t bytes[1600];
    unsigned replaced = 0;
    memcpy(guard.mac, test_mac_peer, 6);
    conflict_begin(net.nif);
    conflict_tick(net.nif);
    netif_flush(net.nif);
    for (struct rte_mbuf *m; (m = test_port_take(&net.port)) != NULL; rte_pktmbuf_free(m)) {
        uint32_t len = test_frame_bytes(m, bytes, sizeof bytes);
        enum responder_result result = responder_input(&guard, bytes, len, &answer);
        assert_int_not_equal(result, RESPONDER_ANSWER);
        replaced += result == RESPONDER_REPLACED;
    }
    assert_int_equal(replaced, 2);
    for (unsigned same_mac = 0; same_mac < 2; same_mac++) {
        test_net_input(&net, test_frame_raw(&net.port, bytes, responder_probe(&guard, bytes)));
        memcpy(guard.mac, test_mac_us, 6);
    }
    assert_int_equal(reports, 0);
}

static void a_floating_ip_may_move_but_not_stay_on_both(void **state)
{
    struct ip_addr floating[] = {test_ip("10.77.0.9"), test_ip("fd77::9")};
    struct netif *from = net.nif;
    other_start("10.77.0.2", "fd77::2", test_mac_peer);
    struct netif *to = other.nif;
    floating_set(from, floating, 2, true);
    for (unsigned overlap_s = 0; overlap_s < 10; overlap_s++) {
        floating_set(to, floating, 2, true);
        run(overlap_s);
        floating_set(from, NULL, 0, true);
        run(overlap_s % 2 ? 30 : 2);
        to = from;
        from = to == net.nif ? other.nif : net.nif;
    }
    assert_int_equal(net.nif->stats->address_conflicts + other.nif->stats->address_conflicts, 0);
    floating_set(to, floating, 2, true);
    run(30);
    assert_int_equal(CONFLICTS(net), 2);
    assert_int_equal(CONFLICTS(other), 2);
    run(100);
    assert_int_equal(ends, 0);
    floating_set(other.nif, NULL, 0, true);
    run(1);
    assert_int_equal(CONFLICTS(other), 0);
    run(13);
    assert_int_equal(CONFLICTS(net), 0);
}

static void a_proxy_is_no_conflict(void **state)
{
    struct ip_addr floating[] = {test_ip("10.77.0.9"), test_ip("fd77::9")};
    proxying = true;
    floating_probe(net.nif, floating, 2, true);
    netif_announce(net.nif);
    run(1);
    assert_true(floating_probe_done(net.nif));
    assert_true(floating_use(net.nif, NULL));
    run(30);
    net.nif->config.prefix4 = 32;
    conflict_begin(net.nif);
    run(5);
    assert_int_equal(reports, 0);
    assert_int_equal(net.nif->stats->rx_floating_claims, 0);
}

static void a_proxy_does_not_hide_a_conflict(void **state)
{
    proxying = true;
    other_start("10.77.0.1", "fd77::1", test_mac_peer);
    conflict_begin(net.nif);
    run(1);
    assert_int_equal(CONFLICTS(net), 2);
    assert_memory_equal(reported_mac, test_mac_peer, 6);
}

static void a_floating_ip_is_not_used_while_a_reply_is_held(void **state)
{
    struct ip_addr floating = test_ip("10.77.0.9");
    struct test_arp a = {.op = 2, .sender = floating, .target = test_ip("10.77.0.1")};
    memcpy(a.sender_mac, test_mac_peer, 6);
    floating_probe(net.nif, &floating, 1, true);
    run(1);
    test_net_input(&net, test_frame_arp(&net.port, &a));
    assert_false(floating_probe_done(net.nif));
    run(1);
    assert_int_equal(net.nif->stats->rx_floating_claims, 1);
    assert_true(floating_probe_done(net.nif));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        CONFLICT_TEST(probes_stop_after_startup),
        CONFLICT_TEST(probes_find_a_silent_host_and_the_conflict_ends_with_it),
        CONFLICT_TEST(both_hosts_keep_the_alarm),
        CONFLICT_TEST(the_owner_defends_after_a_link_flap),
        CONFLICT_TEST(a_new_lease_is_not_defended),
        CONFLICT_TEST(two_short_overlaps_are_no_conflict),
        CONFLICT_TEST(defences_and_reports_are_rate_limited),
        CONFLICT_TEST(a_solicitation_from_the_address_is_a_claim),
        CONFLICT_TEST(reflected_frames_are_no_conflict),
        CONFLICT_TEST(a_twin_with_the_same_mac_is_a_conflict),
        CONFLICT_TEST(a_guard_is_no_conflict),
        CONFLICT_TEST(a_floating_ip_may_move_but_not_stay_on_both),
        CONFLICT_TEST(a_proxy_is_no_conflict),
        CONFLICT_TEST(a_proxy_does_not_hide_a_conflict),
        CONFLICT_TEST(a_floating_ip_is_not_used_while_a_reply_is_held),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
