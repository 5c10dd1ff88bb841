/* IPv4 options (RFC 791; RFC 1122, 3.2.1.8). They are validated and removed, so that no other code
 * has to handle them. Source-routed packets are dropped, as RFC 7126, 4.3 and 4.4 advise. */
#include <string.h>
#include <rte_mbuf.h>
#include "icmp_error.h"
#include "net_buf.h"
#include "net_checksum.h"
#include "net_input.h"
#include "net_output.h"
#include "net_wire.h"

enum { OPTION_END = 0, OPTION_NOP = 1, OPTION_LOOSE_ROUTE = 131, OPTION_STRICT_ROUTE = 137 };

/* Returns the counter for a header that is invalid or not addressed to the node, otherwise NULL. */
static uint64_t *header_fault(struct netif *n, const struct rte_mbuf *m, const struct wire_ip4 *ip)
{
    uint32_t header_len = wire_ip4_header_len(ip), total_len = wire16(ip->total_len);
    struct ip_addr src = ip_addr_from4(ip->src), dst = ip_addr_from4(ip->dst);
    if (total_len < header_len || total_len > m->pkt_len - WIRE_ETH_LEN)
        return &n->stats->rx_ip_header_bad;
    if (net_sum_fold(net_sum(ip, header_len)) != 0xffff)
        return &n->stats->rx_ip_checksum_bad;
    if (!netif_is_local(n, &dst))
        return &n->stats->rx_not_ours;
    if (netif_is_local(n, &src))
        return &n->stats->rx_land;
    if (ip4_source_bad(n, ip->src) || route_is_broadcast(n, &src))
        return &n->stats->rx_ip_source_bad;
    return NULL;
}

/* Returns false for a source route or an invalid option length, and reports the latter to the
 * sender. */
static bool options_acceptable(struct netif *n, const struct rte_mbuf *m, const uint8_t *header,
                               uint32_t header_len)
{
    uint32_t at = sizeof(struct wire_ip4);
    while (at < header_len && header[at] != OPTION_END) {
        if (header[at] == OPTION_NOP) {
            at++;
            continue;
        }
        if (header[at] == OPTION_LOOSE_ROUTE || header[at] == OPTION_STRICT_ROUTE)
            return false;
        if (header_len - at < 2 || header[at + 1] < 2 || header[at + 1] > header_len - at) {
            icmp_error_send(n, m, ICMP_PROBLEM_FIELD, at);
            return false;
        }
        at += header[at + 1];
    }
    return true;
}

static void options_strip(struct rte_mbuf *m, uint32_t options_len)
{
    uint8_t *frame = rte_pktmbuf_mtod(m, uint8_t *);
    memmove(frame + options_len, frame, WIRE_ETH_LEN + sizeof(struct wire_ip4));
    net_buf_skip(m, options_len);
    struct wire_ip4 *ip = rte_pktmbuf_mtod_offset(m, struct wire_ip4 *, WIRE_ETH_LEN);
    ip->version_ihl = 0x45;
    ip->total_len = wire16((uint16_t)(wire16(ip->total_len) - options_len));
    ip->checksum = 0;
    ip->checksum = (uint16_t)~net_sum_fold(net_sum(ip, sizeof *ip));
    /* A NIC may not have found the ports behind the options, so its hash is not used. */
    m->ol_flags &= ~(uint64_t)(RTE_MBUF_F_RX_IP_CKSUM_MASK | RTE_MBUF_F_RX_RSS_HASH);
}

void ip4_options_input(struct netif *n, struct rte_mbuf *m)
{
    uint32_t header_len =
        wire_ip4_header_len(rte_pktmbuf_mtod_offset(m, const struct wire_ip4 *, WIRE_ETH_LEN));
    m = net_buf_own(n, m, WIRE_ETH_LEN + header_len);
    if (m == NULL)
        return;
    const uint8_t *header = rte_pktmbuf_mtod_offset(m, const uint8_t *, WIRE_ETH_LEN);
    uint64_t *fault = header_fault(n, m, (const struct wire_ip4 *)header);
    if (fault == NULL && !options_acceptable(n, m, header, header_len))
        fault = &n->stats->rx_ip_options;
    if (fault != NULL) {
        ++*fault;
        net_buf_drop(m);
        return;
    }
    options_strip(m, header_len - (uint32_t)sizeof(struct wire_ip4));
    ip4_input(n, m);
}
