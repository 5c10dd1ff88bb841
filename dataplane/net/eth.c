/* Ethernet in: frames to our MAC, ARP broadcasts, IPv6 groups. */
#include <rte_mbuf.h>
#include <rte_prefetch.h>
#include <string.h>
#include "autoconf.h"
#include "conflict.h"
#include "flow.h"
#include "net_buf.h"
#include "net_input.h"
#include "net_wire.h"
#include "trunk.h"

static inline bool mac_equal(const uint8_t *a, const uint8_t *b)
{
    uint32_t a4, b4;
    uint16_t a2, b2;
    memcpy(&a4, a, 4);
    memcpy(&b4, b, 4);
    memcpy(&a2, a + 4, 2);
    memcpy(&b2, b + 4, 2);
    return ((a4 ^ b4) | (uint32_t)(a2 ^ b2)) == 0;
}

/* Not to our MAC: only ARP and IPv6 have business with groups, so a TCP segment in a broadcast
 * never gets an answer (RFC 1122, 3.3.6). */
static bool group_wanted(const struct wire_eth *eth)
{
    static const uint8_t everybody[6] = {0xff, 0xff, 0xff, 0xff, 0xff, 0xff};
    if (eth->type == wire16(WIRE_TYPE_ARP))
        return mac_equal(eth->dst, everybody);
    return eth->type == wire16(WIRE_TYPE_IP6) && eth->dst[0] == 0x33 && eth->dst[1] == 0x33;
}

/* On a shared interface, the XDP program has chosen the packet by its IP address. The host can have
 * further MAC addresses, as with macvlan or a bond, and an ipvlan peer has the same one. */
static bool host_wanted(const struct netif *n, const struct wire_eth *eth)
{
    bool unicast = ((eth->dst[0] | eth->src[0]) & 1) == 0;
    return n->host != NULL && unicast;
}

static void drop_not_ours(struct netif *n, struct rte_mbuf *m)
{
    n->stats->rx_not_ours++;
    net_buf_drop(m);
}

static void other_ethertype(struct netif *n, struct rte_mbuf *m, uint16_t type)
{
    if (net_buf_untag(m)) {
        eth_input(n, m); /* once: there is no second tag */
        return;
    }
    if (type == wire16(WIRE_TYPE_VLAN) || type == wire16(WIRE_TYPE_QINQ))
        n->stats->rx_vlan++;
    else
        n->stats->rx_unknown_ethertype++;
    net_buf_drop(m);
}

void eth_input(struct netif *n, struct rte_mbuf *m)
{
    if (unlikely(m->data_len < WIRE_ETH_LEN)) {
        if (m->pkt_len < WIRE_ETH_LEN) {
            n->stats->rx_runt++;
            net_buf_drop(m);
            return;
        }
        m = net_buf_pull(n, m, WIRE_ETH_LEN);
        if (m == NULL)
            return;
    }
    const struct wire_eth *eth = rte_pktmbuf_mtod(m, const struct wire_eth *);
    if (unlikely(m->ol_flags & (RTE_MBUF_F_RX_VLAN | RTE_MBUF_F_RX_VLAN_STRIPPED)) &&
        (m->vlan_tci & WIRE_VLAN_ID) != 0) {
        n->stats->rx_vlan++;
        net_buf_drop(m);
        return;
    }
    if (unlikely(n->autoconf != NULL) && autoconf_input(n, m))
        return;
    if (unlikely(!mac_equal(eth->dst, n->config.mac)) && !group_wanted(eth) &&
        !host_wanted(n, eth)) {
        drop_not_ours(n, m);
        return;
    }
    /* A group as source, or our own frame come back. */
    if (unlikely((eth->src[0] & 1) != 0 || mac_equal(eth->src, n->config.mac)) &&
        !host_wanted(n, eth)) {
        if ((eth->src[0] & 1) == 0)
            conflict_own_frame(n, m);
        drop_not_ours(n, m);
        return;
    }
    if (likely(eth->type == wire16(WIRE_TYPE_IP4)))
        ip4_input(n, m);
    else if (eth->type == wire16(WIRE_TYPE_IP6))
        ip6_input(n, m);
    else if (eth->type == wire16(WIRE_TYPE_ARP))
        arp_input(n, m);
    else
        other_ethertype(n, m, eth->type);
}

bool net_keep(struct netif *n, struct rte_mbuf *m, bool rx_hash)
{
    uint16_t owner = flow_owner_of_frame(n->config.steering, m, rx_hash);
    if (owner == n->config.lcore)
        return true;
    if (n->foreign != NULL) {
        n->foreign(n->foreign_arg, owner, m);
    } else {
        n->stats->rx_foreign_drops++;
        net_buf_drop(m);
    }
    return false;
}

/* A connection that is found here is ours, so owners are asked for only where none was found. */
static inline __attribute__((always_inline)) void
burst_input(struct netif *n, struct rte_mbuf **pkts, uint16_t count, bool ours, bool rx_hash)
{
    uint64_t bytes = 0;
    for (uint16_t i = 0; i < count; i++) {
        rte_prefetch0(rte_pktmbuf_mtod(pkts[i], void *));
        bytes += pkts[i]->pkt_len;
        if (!ours && !rx_hash)
            pkts[i]->ol_flags &= ~(uint64_t)RTE_MBUF_F_RX_RSS_HASH;
    }
    uint16_t others = 0;
    for (uint16_t i = 0; i < count; i++) {
        if (likely(n->l4->tcp_frames != NULL))
            i = (uint16_t)(i + n->l4->tcp_frames(n->l4_arg, pkts + i, (uint16_t)(count - i)));
        if (i == count)
            break;
        uint32_t len = pkts[i]->pkt_len;
        if (ours || net_keep(n, pkts[i], rx_hash)) {
            eth_input(n, pkts[i]);
        } else {
            others++;
            bytes -= len;
        }
    }
    n->stats->rx_frames += count - others;
    n->stats->rx_bytes += bytes;
}

void netif_input(struct netif *n, struct rte_mbuf **pkts, uint16_t count)
{
    burst_input(n, pkts, count, true, true);
}

void netif_receive(struct netif *n, struct rte_mbuf **pkts, uint16_t count)
{
    if (unlikely(n->marked) && n->config.networks->trunk)
        count = trunk_receive(n, pkts, count);
    if (n->config.steering->lcore_count == 1)
        netif_input(n, pkts, count);
    else
        burst_input(n, pkts, count, false, (n->queue->info->caps & PORT_RX_HASH) != 0);
}
