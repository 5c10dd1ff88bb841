/* UDP (RFC 768) for ports without a service: a valid datagram gets "port unreachable", and any
 * other is dropped silently (RFC 1122, 4.1.3; RFC 8200, 8.1). */
#include <netinet/in.h>
#include <rte_mbuf.h>
#include "icmp_error.h"
#include "net_buf.h"
#include "net_checksum.h"
#include "net_input.h"
#include "net_wire.h"

struct udp_header {
    uint16_t src, dst, len, checksum;
} __attribute__((packed));

static bool datagram_valid(const struct netif *n, const struct rte_mbuf *m,
                           const struct ip_packet *p)
{
    struct udp_header copy;
    const struct udp_header *udp = rte_pktmbuf_read(m, p->l4_at, sizeof copy, &copy);
    if (udp == NULL || wire16(udp->len) < sizeof *udp || wire16(udp->len) > p->l4_len)
        return false;
    if (udp->checksum == 0)
        return ip_addr_is4(&p->l4.src);
    /* As for TCP, a kernel on the same machine may have left the checksum to the device. */
    if (m->ol_flags & RTE_MBUF_F_RX_L4_CKSUM_GOOD)
        return true;
    uint32_t len = wire16(udp->len);
    uint64_t pseudo = net_sum_pseudo(&p->l4.src, &p->l4.dst, IPPROTO_UDP, len);
    if ((n->queue->info->caps & PORT_RX_HALF_SUMMED) && udp->checksum == net_sum_fold(pseudo))
        return true;
    return net_sum_fold(pseudo + net_sum_chain(m, p->l4_at, len)) == 0xffff;
}

void udp_input(struct netif *n, struct rte_mbuf *m, const struct ip_packet *p)
{
    n->stats->rx_unknown_protocol++;
    if (datagram_valid(n, m, p))
        icmp_error_send(n, m, ICMP_PROBLEM_PORT, 0);
    net_buf_drop(m);
}
