/* IPv6 in (RFC 8200). */
#include <netinet/in.h>
#include <rte_mbuf.h>
#include <stddef.h>
#include <string.h>
#include "ip6_headers.h"
#include "net_buf.h"
#include "net_input.h"
#include "net_output.h"
#include "net_wire.h"
#include "reassembly.h"

#define HEADER_END (WIRE_ETH_LEN + (uint32_t)sizeof(struct wire_ip6))

/* Groups, the loopback address, and IPv4 in disguise, which would pass for an IPv4 peer. */
static bool source_bad(const struct ip_addr *a)
{
    static const struct ip_addr loopback = {.b = {[15] = 1}};
    return a->b[0] == 0xff || ip_addr_equal(a, &loopback) || ip_addr_is4(a);
}

static bool is_our_group(const struct netif *n, const struct ip_addr *a)
{
    static const struct ip_addr all_nodes = {.b = {0xff, 2, [15] = 1}};
    struct ip_addr own[NETIF_ADDRESSES_MAX];
    for (unsigned i = netif_addresses(n, own); i-- > 0;) {
        struct ip_addr group = ip6_solicited_node(&own[i]);
        if (!ip_addr_is4(&own[i]) && ip_addr_equal(a, &group))
            return true;
    }
    for (uint32_t i = 0; i < n->floating.count; i++) {
        struct ip_addr group = ip6_solicited_node(&n->floating.address[i].addr);
        if (!ip_addr_is4(&n->floating.address[i].addr) && ip_addr_equal(a, &group))
            return true;
    }
    return ip_addr_equal(a, &all_nodes);
}

/* Not to an address that stays: a floating one, or a group that we are in. */
static __attribute__((noinline)) bool is_for_us(const struct netif *n, struct ip_packet *p)
{
    if (netif_is_local(n, &p->l4.dst))
        return !netif_is_local(n, &p->l4.src);
    p->group = true;
    return is_our_group(n, &p->l4.dst);
}

/* Returns true for a neighbour solicitation or advertisement. */
static bool is_discovery(const struct rte_mbuf *m, const struct wire_ip6 *ip)
{
    uint8_t copy;
    const uint8_t *type = rte_pktmbuf_read(m, HEADER_END, 1, &copy);
    return ip->proto == IPPROTO_ICMPV6 && type != NULL &&
           (*type == WIRE_ICMP6_SOLICITATION || *type == WIRE_ICMP6_ADVERTISEMENT);
}

/* Fills in addresses; the cause to count for, NULL when the header may go on. */
static uint64_t *header_fault(struct netif *n, const struct rte_mbuf *m, const struct wire_ip6 *ip,
                              struct ip_packet *p)
{
    memcpy(p->l4.src.b, ip->src, 16);
    memcpy(p->l4.dst.b, ip->dst, 16);
    if ((ip->version_class_flow & wire32(0xfu << 28)) != wire32(6u << 28) ||
        wire16(ip->payload_len) > m->pkt_len - HEADER_END)
        return &n->stats->rx_ip_header_bad;
    if (ip_addr_is4(&p->l4.dst))
        return &n->stats->rx_not_ours;
    if (!netif_is_own(n, &p->l4.dst) && !is_for_us(n, p))
        return &n->stats->rx_not_ours;
    /* Neighbour discovery from the node's own address reveals an address conflict. */
    if (netif_is_own(n, &p->l4.src) && !is_discovery(m, ip))
        return &n->stats->rx_land;
    return source_bad(&p->l4.src) ? &n->stats->rx_ip_source_bad : NULL;
}

/* Moves Ethernet and IPv6 header over the extension headers, so that the payload follows them. */
static struct rte_mbuf *strip_extensions(struct netif *n, struct rte_mbuf *m, uint32_t payload_at,
                                         uint8_t proto)
{
    m = net_buf_own(n, m, payload_at);
    if (m == NULL)
        return NULL;
    uint32_t extra = payload_at - HEADER_END;
    uint8_t *frame = rte_pktmbuf_mtod(m, uint8_t *);
    memmove(frame + extra, frame, HEADER_END);
    net_buf_skip(m, extra);
    struct wire_ip6 *ip = rte_pktmbuf_mtod_offset(m, struct wire_ip6 *, WIRE_ETH_LEN);
    ip->proto = proto;
    return m;
}

/* Reports the faults of a fragment that RFC 8200, 4.5 names. Returns false if it has one. */
static bool fragment_check(struct netif *n, const struct rte_mbuf *m, const struct ip_packet *p,
                           const struct ip6_headers *h)
{
    uint32_t upper_len = h->proto == IPPROTO_TCP ? sizeof(struct wire_tcp) : 1;
    if (h->fragment_more && p->l4_len % 8 != 0)
        icmp_error_send(n, m, ICMP_PROBLEM_FIELD, offsetof(struct wire_ip6, payload_len));
    else if (h->fragment_offset + p->l4_len > UINT16_MAX)
        icmp_error_send(n, m, ICMP_PROBLEM_FIELD, h->proto_at + 2 - WIRE_ETH_LEN);
    else if (h->fragment_offset == 0 && p->l4_len < upper_len)
        icmp_error_send(n, m, ICMP_PROBLEM_HEADER_CHAIN, 0);
    else
        return true;
    return false;
}

static void fragment_input(struct netif *n, struct rte_mbuf *m, const struct ip_packet *p,
                           const struct ip6_headers *h)
{
    struct fragment f = {
        .src = p->l4.src,
        .dst = p->l4.dst,
        .id = h->fragment_id,
        .proto = h->proto,
        .offset = h->fragment_offset,
        .more = h->fragment_more,
        .payload_at = p->l4_at,
        .payload_len = p->l4_len,
    };
    n->stats->rx_fragments++;
    if (!fragment_check(n, m, p, h)) {
        n->stats->rx_fragment_drops++;
        net_buf_drop(m);
        return;
    }
    m = reassembly_add(n, m, &f);
    if (m == NULL)
        return;
    /* The first fragment has kept its headers, because a timeout would have quoted them. */
    struct ip6_headers first;
    struct wire_ip6 *ip = rte_pktmbuf_mtod_offset(m, struct wire_ip6 *, WIRE_ETH_LEN);
    ip6_headers_walk(m, HEADER_END, ip->proto, &first);
    m = strip_extensions(n, m, first.at, first.proto);
    if (m == NULL)
        return;
    ip = rte_pktmbuf_mtod_offset(m, struct wire_ip6 *, WIRE_ETH_LEN);
    ip->payload_len = wire16((uint16_t)(m->pkt_len - HEADER_END));
    if (ip6_headers_walk(m, HEADER_END, ip->proto, &first) == IP6_WALK_FRAGMENT) {
        n->stats->rx_ip_header_bad++; /* nested fragments would make this function recurse */
        net_buf_drop(m);
        return;
    }
    ip_reassembled(n, m);
}

static void upper_input(struct netif *n, struct rte_mbuf *m, struct ip_packet *p,
                        const struct ip6_headers *h)
{
    if (p->proto == IPPROTO_ICMPV6) {
        icmp6_input(n, m, p);
    } else if (p->group || ip_addr_is_zero(&p->l4.src)) {
        n->stats->rx_not_ours++;
        net_buf_drop(m);
    } else if (likely(p->proto == IPPROTO_TCP)) {
        ip_deliver_tcp(n, m, p);
    } else if (p->proto == IPPROTO_UDP) {
        udp_input(n, m, p);
    } else {
        n->stats->rx_unknown_protocol++;
        if (p->proto != IPPROTO_NONE)
            icmp_error_send(n, m, ICMP_PROBLEM_PROTOCOL, h->proto_at - WIRE_ETH_LEN);
        net_buf_drop(m);
    }
}

static void packet_input(struct netif *n, struct rte_mbuf *m, struct ip_packet *p)
{
    struct ip6_headers h = {.proto = p->proto, .at = HEADER_END};
    enum ip6_walk walked = IP6_WALK_UPPER;
    if (unlikely(p->proto != IPPROTO_TCP && p->proto != IPPROTO_ICMPV6))
        walked = ip6_headers_walk(m, HEADER_END, p->proto, &h);
    p->proto = h.proto;
    p->l4_at = h.at;
    p->l4_len = m->pkt_len - h.at;
    switch (walked) {
    case IP6_WALK_UPPER:
        upper_input(n, m, p, &h);
        return;
    case IP6_WALK_FRAGMENT:
        /* Of the extension headers, only destination options belong after the fragment header. */
        if (!ip6_is_extension(h.proto) || h.proto == IPPROTO_DSTOPTS) {
            fragment_input(n, m, p, &h);
            return;
        }
        n->stats->rx_ip_header_bad++;
        break;
    case IP6_WALK_OPTIONS:
        n->stats->rx_ip_options++;
        break;
    case IP6_WALK_BAD:
        n->stats->rx_ip_header_bad++;
        break;
    }
    icmp_error_send(n, m, h.problem, h.problem_at - WIRE_ETH_LEN);
    net_buf_drop(m);
}

void ip6_input(struct netif *n, struct rte_mbuf *m)
{
    m = ip_header_pull(n, m, HEADER_END);
    if (unlikely(m == NULL))
        return;
    const struct wire_eth *eth = rte_pktmbuf_mtod(m, const struct wire_eth *);
    const struct wire_ip6 *ip = (const void *)(eth + 1);
    struct ip_packet p = {
        .l4 = {.dscp_ecn = (uint8_t)(wire32(ip->version_class_flow) >> 20)},
        .proto = ip->proto,
        .hop_limit = ip->hop_limit,
    };
    uint64_t *fault = header_fault(n, m, ip, &p);
    /* A group's frame and a group's packet belong together. */
    if (unlikely(fault == NULL && p.group != (eth->dst[0] & 1)))
        fault = &n->stats->rx_not_ours;
    if (unlikely(fault != NULL)) {
        ++*fault;
        net_buf_drop(m);
        return;
    }
    memcpy(p.l4.src_mac, eth->src, 6);
    uint32_t end = HEADER_END + wire16(ip->payload_len);
    if (m->pkt_len > end)
        net_buf_trim(m, end);
    packet_input(n, m, &p);
}
