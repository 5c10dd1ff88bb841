#include "trunk.h"
#include <netinet/in.h>
#include <rte_mbuf.h>
#include "net_buf.h"
#include "net_output.h"
#include "net_wire.h"

#define PRIORITY_SHIFT 13
#define ECN_BITS 2
#define IP6_DSCP_SHIFT 22
#define DSCP_MASK 0x3fu
#define IP6_END (WIRE_ETH_LEN + sizeof(struct wire_ip6))
#define ND_TARGET_AT (IP6_END + WIRE_ICMP_LEN)
#define MLD_TYPE_AT (IP6_END + 8) /* after the Router Alert option */
#define HEADERS_MAX (ND_TARGET_AT + sizeof(struct ip_addr))

static uint16_t vlan_of(const struct networks *all, const struct ip_addr *a)
{
    return all->network[networks_find(all, a)].vlan;
}

static uint16_t vlan_of4(const struct networks *all, uint32_t address)
{
    struct ip_addr a = ip_addr_from4(address);
    return vlan_of(all, &a);
}

static uint16_t vlan_of6(const struct networks *all, const uint8_t *address)
{
    struct ip_addr a;
    memcpy(a.b, address, sizeof(a.b));
    return vlan_of(all, &a);
}

/* Returns the header that follows the Ethernet header, or NULL if the frame has another type or is
 * too short. */
static const void *header_of(const uint8_t *frame, size_t len, uint16_t type, size_t size)
{
    const struct wire_eth *eth = (const void *)frame;
    return len >= WIRE_ETH_LEN + size && eth->type == wire16(type) ? eth + 1 : NULL;
}

static bool is_nd(const struct wire_ip6 *ip, const uint8_t *frame, size_t len)
{
    return ip->proto == IPPROTO_ICMPV6 && len >= HEADERS_MAX &&
           (frame[IP6_END] == WIRE_ICMP6_SOLICITATION ||
            frame[IP6_END] == WIRE_ICMP6_ADVERTISEMENT);
}

static bool is_mld_query(const struct wire_ip6 *ip, const uint8_t *frame, size_t len)
{
    return ip->proto == IPPROTO_HOPOPTS && len > MLD_TYPE_AT && frame[IP6_END] == IPPROTO_ICMPV6 &&
           frame[IP6_END + 1] == 0 && frame[MLD_TYPE_AT] == WIRE_ICMP6_MLD_QUERY;
}

static bool vlan_has_ip6(const struct networks *all, uint16_t vlan, unsigned networks)
{
    for (unsigned i = 0; i < networks; i++) {
        const struct network *network = &all->network[i];
        if (network->vlan == vlan && (i == 0 || !ip_addr_is_zero(&network->ip6.addr)))
            return true;
    }
    return false;
}

/* ---- output ---- */

/* The class comes from the shared memory of a crashed node if the guard is sending. */
static const struct traffic_policy *policy_of(const struct networks *all, uint32_t traffic)
{
    return &all->traffic[traffic < TRAFFIC_CLASSES ? traffic : TRAFFIC_CLIENTS];
}

static uint16_t mark4(const struct networks *all, struct wire_ip4 *ip)
{
    uint16_t vlan = vlan_of4(all, ip->src);
    if (ip->proto != IPPROTO_TCP)
        return vlan;
    const struct traffic_policy *policy = policy_of(all, ip->tos >> ECN_BITS);
    ip->tos = (uint8_t)(policy->dscp << ECN_BITS | (ip->tos & ((1 << ECN_BITS) - 1)));
    return (uint16_t)(vlan | policy->priority << PRIORITY_SHIFT);
}

static uint16_t mark6(const struct networks *all, uint8_t *frame, size_t len)
{
    struct wire_ip6 *ip = (void *)(frame + WIRE_ETH_LEN);
    if (ip->proto != IPPROTO_TCP) /* a probe has no source address */
        return vlan_of6(all, is_nd(ip, frame, len) ? frame + ND_TARGET_AT : ip->src);
    uint32_t word = wire32(ip->version_class_flow);
    const struct traffic_policy *policy = policy_of(all, word >> IP6_DSCP_SHIFT & DSCP_MASK);
    word &= ~(DSCP_MASK << IP6_DSCP_SHIFT);
    ip->version_class_flow = wire32(word | (uint32_t)policy->dscp << IP6_DSCP_SHIFT);
    return (uint16_t)(vlan_of6(all, ip->src) | policy->priority << PRIORITY_SHIFT);
}

uint16_t trunk_frame_mark(const struct networks *all, uint8_t *frame, size_t len)
{
    if (header_of(frame, len, WIRE_TYPE_IP4, sizeof(struct wire_ip4)) != NULL)
        return mark4(all, (void *)(frame + WIRE_ETH_LEN));
    if (header_of(frame, len, WIRE_TYPE_IP6, sizeof(struct wire_ip6)) != NULL)
        return mark6(all, frame, len);
    const struct wire_arp *arp = header_of(frame, len, WIRE_TYPE_ARP, sizeof(*arp));
    if (arp != NULL)
        return vlan_of4(all, arp->sender != 0 ? arp->sender : arp->target);
    return all->network[0].vlan;
}

/* An MLD report has a link-local source, but snooping switches need it in every VLAN with IPv6. */
static void report_copy(struct netif *n, const struct rte_mbuf *report)
{
    const struct networks *all = n->config.networks;
    for (unsigned i = 1; i < all->count; i++) {
        const struct network *network = &all->network[i];
        if (ip_addr_is_zero(&network->ip6.addr) || vlan_has_ip6(all, network->vlan, i))
            continue;
        struct rte_mbuf *copy = net_buf_new(n, report->data_len);
        if (copy == NULL)
            return;
        memcpy(rte_pktmbuf_mtod(copy, void *), rte_pktmbuf_mtod(report, const void *),
               report->data_len);
        copy->vlan_tci = network->vlan;
        net_enqueue(n, copy);
    }
}

void trunk_send(struct netif *n, struct rte_mbuf *m)
{
    uint8_t *frame = rte_pktmbuf_mtod(m, uint8_t *);
    const struct wire_ip6 *ip = header_of(frame, m->data_len, WIRE_TYPE_IP6, sizeof(*ip));
    if (ip != NULL && ip->proto == IPPROTO_HOPOPTS && ip->dst[0] == 0xff)
        report_copy(n, m);
    m->vlan_tci = trunk_frame_mark(n->config.networks, frame, m->data_len);
    net_enqueue(n, m);
}

/* ---- input ---- */

bool trunk_frame_admit(const struct networks *all, const uint8_t *frame, size_t len, uint16_t vlan)
{
    const struct wire_ip4 *four = header_of(frame, len, WIRE_TYPE_IP4, sizeof(*four));
    if (four != NULL)
        return vlan == vlan_of4(all, four->dst);
    const struct wire_ip6 *six = header_of(frame, len, WIRE_TYPE_IP6, sizeof(*six));
    if (six != NULL) {
        if (is_nd(six, frame, len))
            return vlan == vlan_of6(all, frame + ND_TARGET_AT);
        if (six->dst[0] == 0xff && is_mld_query(six, frame, len))
            return vlan_has_ip6(all, vlan, all->count);
        return vlan == vlan_of6(all, six->dst);
    }
    const struct wire_arp *arp = header_of(frame, len, WIRE_TYPE_ARP, sizeof(*arp));
    if (arp != NULL && arp->target == 0) /* the answer to a probe */
        return vlan == vlan_of4(all, arp->sender);
    if (arp != NULL)
        return vlan == vlan_of4(all, arp->target) &&
               (arp->sender == 0 || vlan == vlan_of4(all, arp->sender));
    /* eth_input() would remove a second tag of VLAN 0, and accept addresses not checked here. */
    return vlan == all->network[0].vlan && header_of(frame, len, WIRE_TYPE_VLAN, 0) == NULL;
}

uint16_t trunk_receive(struct netif *n, struct rte_mbuf **frames, uint16_t count)
{
    uint16_t kept = 0;
    for (uint16_t i = 0; i < count; i++) {
        struct rte_mbuf *m = frames[i];
        uint8_t copy[HEADERS_MAX];
        uint32_t len = m->pkt_len < HEADERS_MAX ? m->pkt_len : HEADERS_MAX;
        const uint8_t *frame = rte_pktmbuf_read(m, 0, len, copy);
        if (trunk_frame_admit(n->config.networks, frame, len, m->vlan_tci & WIRE_VLAN_ID)) {
            frames[kept++] = m;
            continue;
        }
        n->stats->rx_frames++;
        n->stats->rx_bytes += m->pkt_len;
        n->stats->rx_vlan++;
        net_buf_drop(m);
    }
    return kept;
}

bool trunk_vlan_fits(const struct netif *n, const struct rte_mbuf *m, const struct ip_addr *a)
{
    const struct networks *all = n->config.networks;
    return !all->trunk || (m->vlan_tci & WIRE_VLAN_ID) == vlan_of(all, a);
}
