#include "rss_hash.h"
#include <netinet/in.h>
#include <rte_ether.h>
#include <rte_ip.h>
#include <rte_mbuf.h>
#include <rte_thash.h>

/* Extracts the tuple in host byte order for rte_softrss(). Returns its length in words, or 0 if the
 * frame is not TCP. */
static uint32_t tuple_read(const struct rte_mbuf *frame, union rte_thash_tuple *tuple)
{
    struct rte_ether_hdr ether_copy;
    struct rte_ipv4_hdr ip4_copy;
    struct rte_ipv6_hdr ip6_copy;
    uint16_t port_copy[2];
    const uint32_t l2 = sizeof(ether_copy);
    const struct rte_ether_hdr *ether = rte_pktmbuf_read(frame, 0, l2, &ether_copy);
    if (ether == NULL)
        return 0;
    if (ether->ether_type == rte_cpu_to_be_16(RTE_ETHER_TYPE_IPV4)) {
        const struct rte_ipv4_hdr *ip = rte_pktmbuf_read(frame, l2, sizeof(*ip), &ip4_copy);
        if (ip == NULL || ip->next_proto_id != IPPROTO_TCP ||
            (ip->fragment_offset &
             rte_cpu_to_be_16(RTE_IPV4_HDR_MF_FLAG | RTE_IPV4_HDR_OFFSET_MASK)))
            return 0;
        const uint16_t *ports = rte_pktmbuf_read(frame, l2 + rte_ipv4_hdr_len(ip), 4, port_copy);
        if (ports == NULL)
            return 0;
        tuple->v4.src_addr = rte_be_to_cpu_32(ip->src_addr);
        tuple->v4.dst_addr = rte_be_to_cpu_32(ip->dst_addr);
        tuple->v4.sport = rte_be_to_cpu_16(ports[0]);
        tuple->v4.dport = rte_be_to_cpu_16(ports[1]);
        return RTE_THASH_V4_L4_LEN;
    }
    const struct rte_ipv6_hdr *ip = rte_pktmbuf_read(frame, l2, sizeof(*ip), &ip6_copy);
    const uint16_t *ports = rte_pktmbuf_read(frame, l2 + (uint32_t)sizeof(*ip), 4, port_copy);
    if (ether->ether_type != rte_cpu_to_be_16(RTE_ETHER_TYPE_IPV6) || ip == NULL || ports == NULL ||
        ip->proto != IPPROTO_TCP)
        return 0;
    rte_thash_load_v6_addrs(ip, tuple);
    tuple->v6.sport = rte_be_to_cpu_16(ports[0]);
    tuple->v6.dport = rte_be_to_cpu_16(ports[1]);
    return RTE_THASH_V6_L4_LEN;
}

bool rss_hash_of(const struct rte_mbuf *frame, const uint8_t key[RSS_KEY_SIZE], uint32_t *hash)
{
    union rte_thash_tuple tuple;
    uint32_t words = tuple_read(frame, &tuple);
    if (words > 0)
        *hash = rte_softrss((uint32_t *)&tuple, words, key);
    return words > 0;
}
