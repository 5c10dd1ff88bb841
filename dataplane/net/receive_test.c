/* An RX burst with several lcores: frames of local established connections are consumed without an
 * ownership check, and every other frame goes to the lcore that owns its flow. */
#include <string.h>
#include "test_cmocka.h"
#include <rte_mbuf.h>
#include "test_port.h"

#define LCORES 3
#define FRAMES 60
#define ESTABLISHED_PORT 2000 /* remote ports from here up are established connections */

static struct test_net net;
static struct {
    uint32_t established, input, handed[LCORES];
    bool hash_seen;
} seen;

static uint16_t remote_port(const struct rte_mbuf *m)
{
    const uint8_t *port = rte_pktmbuf_mtod_offset(m, const uint8_t *, 34);
    return (uint16_t)(port[0] << 8 | port[1]);
}

static uint16_t established_take(void *l4, struct rte_mbuf **frames, uint16_t count)
{
    uint16_t taken = 0;
    while (taken < count && remote_port(frames[taken]) >= ESTABLISHED_PORT) {
        seen.hash_seen |= (frames[taken]->ol_flags & RTE_MBUF_F_RX_RSS_HASH) != 0;
        rte_pktmbuf_free(frames[taken++]);
    }
    seen.established += taken;
    return taken;
}

static void input_take(void *l4, struct rte_mbuf *m, const struct l4_packet *p)
{
    struct flow_tuple t = {.remote = p->src,
                           .local = p->dst,
                           .remote_port = (uint16_t)(*rte_pktmbuf_mtod(m, uint8_t *) << 8 |
                                                     rte_pktmbuf_mtod(m, uint8_t *)[1]),
                           .local_port = 6379};
    assert_int_equal(p->flow_hash, flow_hash(&net.steering, &t));
    seen.input++;
    rte_pktmbuf_free(m);
}

static void foreign(void *arg, uint16_t lcore, struct rte_mbuf *m)
{
    assert_int_not_equal(lcore, 0);
    assert_int_equal(lcore, flow_owner_of_frame(&net.steering, m, true));
    seen.handed[lcore]++;
    rte_pktmbuf_free(m);
}

/* Every third frame belongs to an established connection. The RSS hash is valid only with
 * PORT_RX_HASH. */
static uint32_t burst(uint32_t own[LCORES])
{
    struct rte_mbuf *frames[FRAMES];
    uint32_t bytes = 0;
    bool ours = (net.port.info.caps & PORT_RX_HASH) != 0;
    for (uint16_t i = 0; i < FRAMES; i++) {
        struct test_tcp t = {.src = test_ip("10.77.0.2"),
                             .dst = test_ip("10.77.0.1"),
                             .src_port = (uint16_t)(i % 3 == 0 ? ESTABLISHED_PORT + i : 1000 + i),
                             .dst_port = 6379,
                             .flags = TEST_ACK};
        struct flow_tuple tuple = {
            .remote = t.src, .local = t.dst, .remote_port = t.src_port, .local_port = 6379};
        uint32_t hash = flow_hash(&net.steering, &tuple);
        frames[i] = test_frame_tcp(&net.port, &t);
        frames[i]->hash.rss = ours ? hash : ~hash;
        frames[i]->ol_flags |= RTE_MBUF_F_RX_RSS_HASH;
        uint16_t owner = flow_owner_of_hash(&net.steering, hash);
        own[owner] += i % 3 != 0;
        bytes += i % 3 == 0 || owner == 0 ? frames[i]->pkt_len : 0;
    }
    netif_receive(net.nif, frames, FRAMES);
    return bytes;
}

static void each_gets_to_its_owner(uint32_t caps)
{
    static const struct l4_ops ops = {.tcp_input = input_take, .tcp_frames = established_take};
    uint32_t own[LCORES] = {0};
    memset(&seen, 0, sizeof(seen));
    test_net_init(&net, caps, LCORES, &ops, NULL);
    net.nif->foreign = foreign;
    uint32_t bytes = burst(own);
    assert_int_equal(seen.established, FRAMES / 3);
    assert_int_equal(seen.hash_seen, (caps & PORT_RX_HASH) != 0);
    assert_true(own[0] > 0 && own[1] > 0 && own[2] > 0);
    assert_int_equal(seen.input, own[0]);
    assert_int_equal(seen.handed[1], own[1]);
    assert_int_equal(seen.handed[2], own[2]);
    assert_int_equal(net.nif->stats->rx_frames, FRAMES / 3 + own[0]);
    assert_int_equal(net.nif->stats->rx_bytes, bytes);
    netif_validate(net.nif);
    test_net_fini(&net);
}

static void by_the_hash_of_the_port(void **state)
{
    each_gets_to_its_owner(PORT_RX_HASH);
}

static void by_our_own_hash(void **state)
{
    each_gets_to_its_owner(0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(by_the_hash_of_the_port),
                                       cmocka_unit_test(by_our_own_hash)};
    test_eal_init();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
