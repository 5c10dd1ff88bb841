#include "icmp_error.h"
#include <netinet/in.h>
#include <string.h>
#include <rte_mbuf.h>
#include "icmp_reply.h"
#include "ip6_headers.h"
#include "net_buf.h"
#include "net_checksum.h"
#include "net_output.h"
#include "net_wire.h"
#include "trunk.h"

#define QUOTE4_PAYLOAD 8u             /* after the IP header (RFC 792) */
#define QUOTE6_MAX (1280u - 40u - 8u) /* fills the minimum MTU (RFC 4443, 2.4 c) */
#define ICMP6_INFORMATIONAL 128
#define ICMP6_REDIRECT 137

static const struct {
    uint8_t type4, code4, type6, code6;
} messages[] = {
    [ICMP_PROBLEM_PORT] = {WIRE_ICMP4_UNREACHABLE, 3, WIRE_ICMP6_UNREACHABLE, 4},
    [ICMP_PROBLEM_PROTOCOL] = {WIRE_ICMP4_UNREACHABLE, 2, WIRE_ICMP6_PARAMETER, 1},
    [ICMP_PROBLEM_FIELD] = {WIRE_ICMP4_PARAMETER, 0, WIRE_ICMP6_PARAMETER, 0},
    [ICMP_PROBLEM_REASSEMBLY_TIME] = {WIRE_ICMP4_TIME_EXCEEDED, 1, WIRE_ICMP6_TIME_EXCEEDED, 1},
    [ICMP_PROBLEM_OPTION] = {.type6 = WIRE_ICMP6_PARAMETER, .code6 = 2},
    [ICMP_PROBLEM_OPTION_MULTICAST] = {.type6 = WIRE_ICMP6_PARAMETER, .code6 = 2},
    [ICMP_PROBLEM_HEADER_CHAIN] = {.type6 = WIRE_ICMP6_PARAMETER, .code6 = 3},
};

/* Returns true if an IPv4 packet is a later fragment or an ICMP error. */
static bool forbids_error4(const struct rte_mbuf *m, const struct wire_ip4 *ip)
{
    enum { SOURCE_QUENCH = 4, REDIRECT = 5 };
    uint8_t copy;
    if ((ip->fragment & wire16(0x1fff)) != 0)
        return true;
    if (ip->proto != IPPROTO_ICMP)
        return false;
    const uint8_t *type = rte_pktmbuf_read(m, WIRE_ETH_LEN + wire_ip4_header_len(ip), 1, &copy);
    return type == NULL || wire_icmp4_is_error(*type) || *type == SOURCE_QUENCH ||
           *type == REDIRECT;
}

/* Returns true if an IPv6 packet is an ICMPv6 error or redirect. Unlike ip6_headers_walk(), this
 * also skips the extension header that is being reported. */
static bool forbids_error6(const struct rte_mbuf *m, const struct wire_ip6 *ip)
{
    uint8_t copy[4], proto = ip->proto;
    uint32_t at = WIRE_ETH_LEN + (uint32_t)sizeof *ip;
    for (unsigned count = 0; ip6_is_extension(proto); count++) {
        const uint8_t *header = rte_pktmbuf_read(m, at, sizeof copy, copy);
        if (header == NULL || count == IP6_HEADERS_MAX)
            return true;
        if (proto == IPPROTO_FRAGMENT && (header[2] != 0 || header[3] >> 3 != 0))
            return false; /* a later fragment has no upper-layer header */
        at += proto == IPPROTO_FRAGMENT ? 8 : (header[1] + 1u) * 8;
        proto = header[0];
    }
    const uint8_t *type = proto == IPPROTO_ICMPV6 ? rte_pktmbuf_read(m, at, 1, copy) : NULL;
    return type != NULL && (*type < ICMP6_INFORMATIONAL || *type == ICMP6_REDIRECT);
}

/* Returns a frame to the sender of m that ends with the first quoted_len bytes of its IP packet.
 * The IP header of ip_len bytes and the ICMP header are left to the caller. Returns NULL at the
 * rate limit or without buffers. */
static struct rte_mbuf *error_new(struct netif *n, const struct rte_mbuf *m, uint32_t ip_len,
                                  uint32_t quoted_len)
{
    if (!token_bucket_take(&n->limits->errors, n->now_us)) {
        n->stats->tx_icmp_limited++;
        return NULL;
    }
    struct rte_mbuf *error = net_buf_new(n, WIRE_ETH_LEN + ip_len + WIRE_ICMP_LEN + quoted_len);
    if (error == NULL)
        return NULL;
    const struct wire_eth *eth = rte_pktmbuf_mtod(m, const struct wire_eth *);
    uint8_t *ip =
        eth_header_put(n, rte_pktmbuf_mtod(error, uint8_t *), eth->src, wire16(eth->type));
    uint8_t *quote = ip + ip_len + WIRE_ICMP_LEN;
    const uint8_t *from = rte_pktmbuf_read(m, WIRE_ETH_LEN, quoted_len, quote);
    if (from != quote)
        memcpy(quote, from, quoted_len);
    return error;
}

static void send4(struct netif *n, const struct rte_mbuf *m, enum icmp_problem problem,
                  uint32_t pointer)
{
    const struct wire_ip4 *ip = rte_pktmbuf_mtod_offset(m, const struct wire_ip4 *, WIRE_ETH_LEN);
    uint32_t quoted_len =
        RTE_MIN((uint32_t)wire16(ip->total_len), wire_ip4_header_len(ip) + QUOTE4_PAYLOAD);
    struct rte_mbuf *error = forbids_error4(m, ip) ? NULL : error_new(n, m, sizeof *ip, quoted_len);
    if (error == NULL)
        return;
    struct ip4_send s = {.src = ip->dst, .dst = ip->src, .l4_len = WIRE_ICMP_LEN + quoted_len};
    struct wire_icmp *icmp =
        (void *)ip4_header_put(rte_pktmbuf_mtod_offset(error, uint8_t *, WIRE_ETH_LEN), &s);
    *icmp = (struct wire_icmp){.type = messages[problem].type4, .code = messages[problem].code4};
    if (icmp->type == WIRE_ICMP4_PARAMETER)
        icmp->rest = wire32(pointer << 24);
    icmp->checksum = (uint16_t)~net_sum_fold(net_sum(icmp, s.l4_len));
    net_send(n, error);
}

static void send6(struct netif *n, const struct rte_mbuf *m, enum icmp_problem problem,
                  uint32_t pointer)
{
    const struct wire_ip6 *ip = rte_pktmbuf_mtod_offset(m, const struct wire_ip6 *, WIRE_ETH_LEN);
    struct ip_addr peer, ours;
    memcpy(peer.b, ip->src, 16);
    memcpy(ours.b, ip->dst, 16);
    bool group = ours.b[0] == 0xff;
    if (ip_addr_is_zero(&peer) || (group && problem != ICMP_PROBLEM_OPTION_MULTICAST) ||
        forbids_error6(m, ip))
        return;
    if (group) {
        ours = icmp6_group_reply_source(n, &peer);
        if (!trunk_vlan_fits(n, m, &ours)) /* MLD queries are admitted in other VLANs too */
            return;
    }
    uint32_t quoted_len = RTE_MIN(m->pkt_len - WIRE_ETH_LEN, QUOTE6_MAX);
    struct rte_mbuf *error = error_new(n, m, sizeof *ip, quoted_len);
    if (error == NULL)
        return;
    struct ip6_send s = {.src = &ours,
                         .dst = &peer,
                         .proto = IPPROTO_ICMPV6,
                         .hop_limit = 64,
                         .l4_len = WIRE_ICMP_LEN + quoted_len};
    struct wire_icmp *icmp =
        (void *)ip6_header_put(rte_pktmbuf_mtod_offset(error, uint8_t *, WIRE_ETH_LEN), &s);
    *icmp = (struct wire_icmp){.type = messages[problem].type6, .code = messages[problem].code6};
    if (icmp->type == WIRE_ICMP6_PARAMETER)
        icmp->rest = wire32(pointer);
    icmp6_checksum_put((uint8_t *)icmp, s.l4_len, &ours, &peer);
    net_send(n, error);
}

void icmp_error_send(struct netif *n, const struct rte_mbuf *m, enum icmp_problem problem,
                     uint32_t pointer)
{
    if (problem == ICMP_PROBLEM_NONE)
        return;
    if (rte_pktmbuf_mtod(m, const struct wire_eth *)->type == wire16(WIRE_TYPE_IP4))
        send4(n, m, problem, pointer);
    else
        send6(n, m, problem, pointer);
}
