#include "virtio_header.h"
#include <string.h>
#include <rte_ip.h>
#include <rte_mbuf.h>
#include <rte_tcp.h>

/* Linux expects the checksum of the pseudo-header with the length of the whole packet, also for
 * segmentation, where DPDK's convention omits the length. */
static void offloads_request(struct rte_mbuf *frame, struct virtio_net_hdr *net)
{
    bool ip4 = (frame->ol_flags & RTE_MBUF_F_TX_IPV4) != 0;
    const void *ip = rte_pktmbuf_mtod_offset(frame, const void *, frame->l2_len);
    uint16_t sum = ip4 ? rte_ipv4_phdr_cksum(ip, 0) : rte_ipv6_phdr_cksum(ip, 0);
    net->flags = VIRTIO_NET_HDR_F_NEEDS_CSUM;
    net->csum_start = (uint16_t)(frame->l2_len + frame->l3_len);
    net->csum_offset = offsetof(struct rte_tcp_hdr, cksum);
    memcpy(rte_pktmbuf_mtod_offset(frame, char *, net->csum_start + net->csum_offset), &sum,
           sizeof(sum));
    if (!(frame->ol_flags & RTE_MBUF_F_TX_TCP_SEG))
        return;
    net->gso_type = ip4 ? VIRTIO_NET_HDR_GSO_TCPV4 : VIRTIO_NET_HDR_GSO_TCPV6;
    net->gso_size = frame->tso_segsz;
    net->hdr_len = (uint16_t)(net->csum_start + frame->l4_len);
}

void virtio_header_fill(struct virtio_net_hdr *net, struct rte_mbuf *frame)
{
    *net = (struct virtio_net_hdr){0};
    if ((frame->ol_flags & RTE_MBUF_F_TX_TCP_SEG) ||
        (frame->ol_flags & RTE_MBUF_F_TX_L4_MASK) == RTE_MBUF_F_TX_TCP_CKSUM)
        offloads_request(frame, net);
}
