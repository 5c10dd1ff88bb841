/* Ethernet and IPv4 fast path for established connections: validates and writes the headers with a
 * few wide loads and stores. All other packets take the slow path, netif_input() and
 * netif_output_tcp().
 *
 * The fast path requires an untagged, unfragmented IPv4 packet without options, padding or an ECN
 * congestion mark, in a single mbuf, whose TCP checksum the port has verified. Owner: the netif's
 * lcore. */
#pragma once
#include <stdint.h>
#include <string.h>
#include <rte_mbuf.h>
#include "neigh.h"
#include "net_checksum.h"
#include "net_output.h"
#include "net_wire.h"
#include "netif.h"

#define NET_FAST_TCP_AT (WIRE_ETH_LEN + 20u) /* offset of the TCP header */
#define NET_MAC_BITS 0xffffffffffffu

/* Unaligned loads in host byte order. The masks in this file assume a little-endian CPU. */
static inline uint64_t net_word8(const void *p)
{
    uint64_t v;
    memcpy(&v, p, sizeof v);
    return v;
}

static inline uint32_t net_word4(const void *p)
{
    uint32_t v;
    memcpy(&v, p, sizeof v);
    return v;
}

/* Returns true if the checksum of an IPv4 header without options is correct. */
static inline bool net_fast_header_is_intact(const uint8_t *ip)
{
    uint64_t sum = (uint64_t)net_word4(ip) + net_word4(ip + 4) + net_word4(ip + 8) +
                   net_word4(ip + 12) + net_word4(ip + 16);
    return net_sum_fold(sum) == 0xffff;
}

/* Checks the RX offload flags. CKSUM_NONE (data verified, checksum field invalid) includes the GOOD
 * bit, so it passes too. If the port reports nothing about the IP checksum, as with virtio, verify
 * it in software. */
static inline bool net_fast_flags(const struct rte_mbuf *m, const uint8_t *frame)
{
    const uint64_t good = RTE_MBUF_F_RX_IP_CKSUM_GOOD | RTE_MBUF_F_RX_L4_CKSUM_GOOD;
    const uint64_t checked = good | RTE_MBUF_F_RX_VLAN | RTE_MBUF_F_RX_VLAN_STRIPPED;
    if (likely((m->ol_flags & checked) == good))
        return true;
    return (m->ol_flags & (checked | RTE_MBUF_F_RX_IP_CKSUM_BAD)) == RTE_MBUF_F_RX_L4_CKSUM_GOOD &&
           net_fast_header_is_intact(frame + WIRE_ETH_LEN);
}

/* Returns true if the frame qualifies for the fast path, and sets *l4_len to the length of the TCP
 * header and payload. mac is net_word8() of our MAC; only six bytes count. The IP addresses are not
 * validated: the caller must match them to a connection. */
static inline bool net_fast_frame(uint64_t mac, const struct rte_mbuf *m, uint32_t *l4_len)
{
    const uint8_t *frame = rte_pktmbuf_mtod(m, const uint8_t *);
    uint32_t len = m->data_len;
    if (m->nb_segs != 1 || len < NET_FAST_TCP_AT + sizeof(struct wire_tcp) ||
        !net_fast_flags(m, frame))
        return false;
    /* The destination is our MAC and the source is unicast. */
    if (((net_word8(frame) ^ mac) & (NET_MAC_BITS | 1ull << 48)) != 0)
        return false;
    /* EtherType, IP version, header length, and the low ECN bit. In practice only CE (3) sets that
     * bit. */
    if ((net_word4(frame + 12) & 0x01ffffff) != 0x00450008)
        return false;
    /* No MF flag, fragment offset 0, protocol TCP. */
    if ((net_word4(frame + 20) & 0xff00ff3f) != 0x06000000)
        return false;
    uint16_t total_len;
    memcpy(&total_len, frame + 16, sizeof total_len);
    *l4_len = len - NET_FAST_TCP_AT;
    return wire16(total_len) + WIRE_ETH_LEN == len;
}

/* Returns true if the path's cached next hop is still valid. */
static inline bool net_fast_path_resolved(const struct netif *n, const struct net_path *path)
{
    return path->resolved && path->generation == n->neighbours->generation;
}

struct net_fast_send {
    uint32_t src, dst; /* network byte order */
    uint32_t l4_len;   /* TCP header and payload */
    uint32_t tcp_len;  /* TCP header only */
};

/* Writes the Ethernet and IP headers as netif_output_tcp() does, and initializes the mbuf's fields.
 * The TCP header must start RTE_PKTMBUF_HEADROOM bytes into the buffer. Returns the pseudo-header
 * checksum for the TCP checksum field. */
static inline uint16_t net_fast_put(const struct netif *n, const struct net_path *path,
                                    struct rte_mbuf *m, const struct net_fast_send *s)
{
    uint8_t *frame = (uint8_t *)m->buf_addr + RTE_PKTMBUF_HEADROOM - NET_FAST_TCP_AT;
    /* Each store overwrites the excess bytes of the previous one. */
    uint64_t word = net_word8(path->next_hop_mac);
    memcpy(frame, &word, 8);
    word = net_word8(n->config.mac);
    memcpy(frame + 6, &word, 8);
    uint32_t type = 0x00450008; /* IPv4, IHL 5 */
    memcpy(frame + 12, &type, 4);
    frame[15] = path->mark;
    /* Total length, ID 0, DF, TTL 64, protocol TCP. */
    word = wire32(20 + s->l4_len) >> 16 | UINT64_C(0x06400040) << 32;
    memcpy(frame + 16, &word, 8);
    uint16_t checksum = 0; /* filled in by the port */
    memcpy(frame + 24, &checksum, 2);
    memcpy(frame + 26, &s->src, 4);
    memcpy(frame + 30, &s->dst, 4);
    m->data_off = RTE_PKTMBUF_HEADROOM - NET_FAST_TCP_AT;
    m->nb_segs = 1;
    m->data_len = (uint16_t)(NET_FAST_TCP_AT + s->l4_len);
    m->pkt_len = NET_FAST_TCP_AT + s->l4_len;
    m->ol_flags = RTE_MBUF_F_TX_IPV4 | RTE_MBUF_F_TX_IP_CKSUM | RTE_MBUF_F_TX_TCP_CKSUM;
    m->tx_offload =
        WIRE_ETH_LEN | 20u << RTE_MBUF_L3_LEN_OFS | (uint64_t)s->tcp_len << RTE_MBUF_L4_LEN_OFS;
    return net_sum_fold((uint64_t)s->src + s->dst + wire16(6) + wire32(s->l4_len));
}
