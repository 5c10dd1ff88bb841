/* ICMPv6 (RFC 4443, 8201): echo, errors about our TCP segments, and the way to neighbour discovery.
 */
#include <netinet/in.h>
#include <string.h>
#include <rte_mbuf.h>
#include "icmp_reply.h"
#include "net_buf.h"
#include "net_checksum.h"
#include "net_output.h"
#include "net_wire.h"

#define QUOTED_LEN (40u + 8u)
#define ND_LEN_MAX 512u /* neighbour discovery messages above this are not looked at */
#define MTU_FLOOR 1280u /* no IPv6 link has less (RFC 8200, 5) */

enum { CODE_PORT = 4, CODE_NEXT_HEADER = 1 };

/* Updates the checksum of a message for another address in its pseudo-header (RFC 1624). */
static void checksum_readdress(struct wire_icmp *icmp, const struct ip_addr *from,
                               const struct ip_addr *to)
{
    uint64_t sum = (uint16_t)~icmp->checksum;
    sum += (uint16_t)~net_sum_fold(net_sum(from->b, 16));
    icmp->checksum = (uint16_t)~net_sum_fold(sum + net_sum(to->b, 16));
}

static void echo(struct netif *n, struct rte_mbuf *m, const struct ip_packet *p)
{
    if (ip_addr_is_zero(&p->l4.src)) {
        n->stats->rx_icmp_ignored++;
        net_buf_drop(m);
        return;
    }
    if (!token_bucket_take(&n->limits->echo, n->now_us)) {
        n->stats->tx_icmp_limited++;
        net_buf_drop(m);
        return;
    }
    m = icmp_reply_begin(n, m, p);
    if (m == NULL)
        return;
    n->stats->rx_icmp_echo++;
    /* Whatever stood between the headers does not go back. */
    uint32_t header_end = WIRE_ETH_LEN + (uint32_t)sizeof(struct wire_ip6);
    uint32_t extra = p->l4_at - header_end;
    memmove(rte_pktmbuf_mtod_offset(m, uint8_t *, extra), rte_pktmbuf_mtod(m, uint8_t *),
            header_end);
    net_buf_skip(m, extra);
    struct ip_addr ours = p->l4.dst;
    if (p->group) {
        ours = icmp6_group_reply_source(n, &p->l4.src);
        checksum_readdress(rte_pktmbuf_mtod_offset(m, struct wire_icmp *, header_end), &p->l4.dst,
                           &ours);
    }
    struct ip6_send s = {.src = &ours,
                         .dst = &p->l4.src,
                         .proto = IPPROTO_ICMPV6,
                         .hop_limit = 64,
                         .l4_len = p->l4_len};
    ip6_header_put(rte_pktmbuf_mtod_offset(m, uint8_t *, WIRE_ETH_LEN), &s);
    icmp_reply_send(n, m, header_end, WIRE_ICMP6_ECHO_REPLY);
}

static bool classify(const struct netif *n, const struct wire_icmp *icmp, struct icmp_error *e)
{
    e->kind = ICMP_SOFT;
    if ((icmp->type == WIRE_ICMP6_UNREACHABLE && icmp->code == CODE_PORT) ||
        (icmp->type == WIRE_ICMP6_PARAMETER && icmp->code == CODE_NEXT_HEADER))
        e->kind = ICMP_UNREACHABLE_HARD;
    if (icmp->type != WIRE_ICMP6_TOO_BIG)
        return true;
    uint32_t mtu = wire32(icmp->rest);
    e->kind = ICMP_TOO_BIG;
    e->mtu = mtu < MTU_FLOOR ? MTU_FLOOR : mtu;
    return e->mtu < n->config.mtu;
}

static bool error(struct netif *n, const struct rte_mbuf *m, const struct ip_packet *p)
{
    if (p->l4_len < WIRE_ICMP_LEN + QUOTED_LEN)
        return false;
    const struct wire_icmp *icmp = rte_pktmbuf_mtod_offset(m, const struct wire_icmp *, p->l4_at);
    const struct wire_ip6 *quoted = (const void *)(icmp + 1);
    struct ip_addr addr[2];
    struct icmp_error e = {0};
    memcpy(addr[0].b, quoted->src, 16);
    memcpy(addr[1].b, quoted->dst, 16);
    if ((quoted->version_class_flow & wire32(0xfu << 28)) != wire32(6u << 28) ||
        quoted->proto != IPPROTO_TCP || ip_addr_is4(&addr[0]) || ip_addr_is4(&addr[1]) ||
        !icmp_error_applies(n, p, &addr[0]) || !classify(n, icmp, &e))
        return false;
    uint32_t ports_at = p->l4_at + WIRE_ICMP_LEN + (uint32_t)sizeof *quoted;
    icmp_error_deliver(n, m, ports_at, addr, &e);
    return true;
}

static bool checksum_good(const struct rte_mbuf *m, const struct ip_packet *p)
{
    uint64_t sum = net_sum_pseudo(&p->l4.src, &p->l4.dst, IPPROTO_ICMPV6, p->l4_len);
    return net_sum_fold(sum + net_sum_chain(m, p->l4_at, p->l4_len)) == 0xffff;
}

/* Messages that are no errors and no echo. */
static void other(struct netif *n, struct rte_mbuf *m, const struct ip_packet *p, uint8_t type)
{
    if (type == WIRE_ICMP6_MLD_QUERY) {
        mld_input(n, m, p);
        return;
    }
    n->stats->rx_icmp_ignored++;
    net_buf_drop(m);
}

static void neighbour_discovery(struct netif *n, struct rte_mbuf *m, const struct ip_packet *p)
{
    if (p->l4_len > ND_LEN_MAX) {
        n->stats->rx_nd_bad++;
        net_buf_drop(m);
        return;
    }
    m = net_buf_pull(n, m, p->l4_at + p->l4_len);
    if (m != NULL)
        ndp_input(n, m, p);
}

void icmp6_input(struct netif *n, struct rte_mbuf *m, struct ip_packet *p)
{
    if (p->l4_len < WIRE_ICMP_LEN || !checksum_good(m, p)) {
        n->stats->rx_icmp_bad++;
        net_buf_drop(m);
        return;
    }
    m = net_buf_pull(n, m, p->l4_at + WIRE_ICMP_LEN + QUOTED_LEN);
    if (m == NULL)
        return;
    const struct wire_icmp *icmp = rte_pktmbuf_mtod_offset(m, const struct wire_icmp *, p->l4_at);
    uint8_t type = icmp->type;
    if (type == WIRE_ICMP6_SOLICITATION || type == WIRE_ICMP6_ADVERTISEMENT) {
        neighbour_discovery(n, m, p);
    } else if (type == WIRE_ICMP6_ECHO) {
        echo(n, m, p);
    } else if (wire_icmp6_is_error(type)) {
        if (p->group || !error(n, m, p))
            n->stats->rx_icmp_bad++;
        net_buf_drop(m);
    } else {
        other(n, m, p, type);
    }
}
