/* The frames of autoconf.h. They bypass the IP layer, because a DHCP client sends and receives
 * before it has an address. */
#include <netinet/in.h>
#include <rte_mbuf.h>
#include "autoconf.h"
#include "net_buf.h"
#include "net_checksum.h"
#include "net_output.h"
#include "net_wire.h"

#define DHCP_SERVER_PORT 67
#define DHCP_CLIENT_PORT 68
#define DHCP_AT_CHADDR 28
#define ROUTER_SOLICITATION 133
#define ROUTER_ADVERTISEMENT 134
#define ARP_REQUEST 1
#define IP4_FRAGMENTED 0x3fff

struct dhcp_headers {
    struct wire_ip4 ip;
    struct wire_ports ports;
    uint16_t udp_len, udp_checksum;
} __attribute__((packed));
#define UDP_LEN 8u

struct advert_headers {
    struct wire_ip6 ip;
    struct wire_icmp icmp;
} __attribute__((packed));

static const uint8_t mac_broadcast[6] = {0xff, 0xff, 0xff, 0xff, 0xff, 0xff};

/* Copies len bytes from that offset after the Ethernet header. Returns false if there are fewer. */
static bool copy_out(const struct rte_mbuf *m, uint32_t at, uint32_t len, void *to)
{
    const void *from = rte_pktmbuf_read(m, WIRE_ETH_LEN + at, len, to);
    if (from != NULL && from != to)
        memcpy(to, from, len);
    return from != NULL;
}

static void deliver(struct netif *n, const struct autoconf_packet *p)
{
    if (token_bucket_take(&n->autoconf->limit[p->kind], n->now_us))
        n->autoconf->deliver(n->autoconf->arg, p);
}

/* A server on the same machine may leave the checksum to a NIC that the packet never passes. */
static bool udp_checksum_good(const struct netif *n, const struct rte_mbuf *m,
                              const struct dhcp_headers *h, const struct autoconf_packet *p)
{
    uint64_t pseudo = net_sum_pseudo(&p->src, &p->dst, IPPROTO_UDP, UDP_LEN + p->len);
    uint64_t sum = pseudo + net_sum(&h->ports, UDP_LEN) + net_sum(p->payload, p->len);
    return h->udp_checksum == 0 || net_sum_fold(sum) == 0xffff ||
           (m->ol_flags & RTE_MBUF_F_RX_L4_CKSUM_MASK) == RTE_MBUF_F_RX_L4_CKSUM_NONE ||
           ((n->queue->info->caps & PORT_RX_HALF_SUMMED) &&
            h->udp_checksum == net_sum_fold(pseudo));
}

static bool dhcp_input(struct netif *n, const struct rte_mbuf *m, const struct wire_eth *eth)
{
    struct dhcp_headers h;
    if (!copy_out(m, 0, sizeof(h), &h) || h.ip.proto != IPPROTO_UDP || h.ip.version_ihl != 0x45 ||
        (h.ip.fragment & wire16(IP4_FRAGMENTED)) || h.ports.src != wire16(DHCP_SERVER_PORT) ||
        h.ports.dst != wire16(DHCP_CLIENT_PORT))
        return false;
    uint32_t udp_len = wire16(h.udp_len);
    struct autoconf_packet p = {.kind = AUTOCONF_DHCP,
                                .src = ip_addr_from4(h.ip.src),
                                .dst = ip_addr_from4(h.ip.dst),
                                .len = (uint16_t)(udp_len - UDP_LEN)};
    memcpy(p.mac, eth->src, sizeof(p.mac));
    if (net_sum_fold(net_sum(&h.ip, sizeof(h.ip))) != 0xffff)
        n->stats->rx_ip_checksum_bad++;
    else if (udp_len < UDP_LEN || p.len > sizeof(p.payload) ||
             sizeof(h.ip) + udp_len > wire16(h.ip.total_len) ||
             !copy_out(m, sizeof(h), p.len, p.payload))
        n->stats->rx_ip_header_bad++;
    else if (!udp_checksum_good(n, m, &h, &p))
        n->stats->rx_l4_checksum_bad++;
    else if (memcmp(p.payload + DHCP_AT_CHADDR, n->config.mac, sizeof(n->config.mac)) != 0)
        n->stats->rx_not_ours++; /* broadcasts to other clients must not use up the rate limit */
    else
        deliver(n, &p);
    return true;
}

/* Ignores advertisements that have extension headers, or were fragmented (RFC 6980). */
static bool advert_input(struct netif *n, const struct rte_mbuf *m, const struct wire_eth *eth)
{
    static const struct ip_addr all_nodes = {.b = {0xff, 2, [15] = 1}};
    struct advert_headers h;
    if (!copy_out(m, 0, sizeof(h), &h) || h.ip.proto != IPPROTO_ICMPV6 ||
        h.icmp.type != ROUTER_ADVERTISEMENT || wire32(h.ip.version_class_flow) >> 28 != 6)
        return false;
    struct autoconf_packet p = {
        .kind = AUTOCONF_ROUTER, .hop_limit = h.ip.hop_limit, .len = wire16(h.ip.payload_len)};
    memcpy(p.src.b, h.ip.src, sizeof(p.src.b));
    memcpy(p.dst.b, h.ip.dst, sizeof(p.dst.b));
    memcpy(p.mac, eth->src, sizeof(p.mac));
    if (m->packet_type == RTE_PTYPE_L4_FRAG || netif_is_own(n, &p.src) ||
        !(ip_addr_equal(&p.dst, &all_nodes) || netif_is_own(n, &p.dst)))
        return false;
    if (p.len <= sizeof(p.payload) && copy_out(m, sizeof(h.ip), p.len, p.payload) &&
        net_sum_fold(net_sum_pseudo(&p.src, &p.dst, IPPROTO_ICMPV6, p.len) +
                     net_sum(p.payload, p.len)) == 0xffff)
        deliver(n, &p);
    else
        n->stats->rx_icmp_bad++;
    return true;
}

/* Another host uses the probed address, or is probing it too (RFC 5227, 2.1.1). */
static void arp_inspect(struct netif *n, const struct rte_mbuf *m)
{
    struct wire_arp a;
    if (!copy_out(m, 0, sizeof(a), &a) || a.protocol != wire16(WIRE_TYPE_IP4) ||
        a.hardware_len != 6 || (a.sender != 0 ? a.sender : a.target) != n->autoconf->probed)
        return;
    struct autoconf_packet p = {.kind = AUTOCONF_ARP, .src = ip_addr_from4(n->autoconf->probed)};
    memcpy(p.mac, a.sender_mac, sizeof(p.mac));
    deliver(n, &p);
}

bool autoconf_input(struct netif *n, struct rte_mbuf *m)
{
    const struct autoconf *a = n->autoconf;
    const struct wire_eth *eth = rte_pktmbuf_mtod(m, const struct wire_eth *);
    bool to_group = eth->dst[0] & 1, taken = false;
    if ((eth->src[0] & 1) || memcmp(eth->src, n->config.mac, sizeof(eth->src)) == 0 ||
        (!to_group && memcmp(eth->dst, n->config.mac, sizeof(eth->dst)) != 0))
        return false;
    if (eth->type == wire16(WIRE_TYPE_IP4) && a->dhcp)
        taken = dhcp_input(n, m, eth);
    else if (eth->type == wire16(WIRE_TYPE_IP6) && a->router_adverts)
        taken = advert_input(n, m, eth);
    else if (eth->type == wire16(WIRE_TYPE_ARP) && a->probed != 0)
        arp_inspect(n, m);
    if (taken)
        net_buf_drop(m);
    return taken;
}

/* Returns the bytes after the Ethernet header of a new frame, or NULL if there is no buffer. */
static void *frame_new(struct netif *n, struct rte_mbuf **m, const uint8_t mac[6], uint16_t type,
                       size_t len)
{
    *m = net_buf_new(n, WIRE_ETH_LEN + (uint32_t)len);
    return *m == NULL ? NULL : eth_header_put(n, rte_pktmbuf_mtod(*m, uint8_t *), mac, type);
}

static void dhcp_send(struct netif *n, const struct autoconf_packet *p)
{
    struct rte_mbuf *m;
    struct dhcp_headers *h = frame_new(n, &m, p->mac, WIRE_TYPE_IP4, sizeof(*h) + p->len);
    if (h == NULL)
        return;
    uint16_t udp_len = (uint16_t)(UDP_LEN + p->len);
    *h = (struct dhcp_headers){.ip = {.version_ihl = 0x45,
                                      .total_len = wire16((uint16_t)(sizeof(*h) + p->len)),
                                      .ttl = 64,
                                      .proto = IPPROTO_UDP,
                                      .src = p->src.w[3],
                                      .dst = p->dst.w[3]},
                               .ports = {wire16(DHCP_CLIENT_PORT), wire16(DHCP_SERVER_PORT)},
                               .udp_len = wire16(udp_len)};
    memcpy(h + 1, p->payload, p->len);
    h->ip.checksum = (uint16_t)~net_sum_fold(net_sum(&h->ip, sizeof(h->ip)));
    uint16_t checksum = (uint16_t)~net_sum_fold(
        net_sum_pseudo(&p->src, &p->dst, IPPROTO_UDP, udp_len) + net_sum(&h->ports, udp_len));
    h->udp_checksum = checksum != 0 ? checksum : 0xffff;
    net_send(n, m);
}

static void solicitation_send(struct netif *n)
{
    static const struct ip_addr all_routers = {.b = {0xff, 2, [15] = 2}};
    uint8_t mac[6], message[16] = {ROUTER_SOLICITATION, [8] = 1, 1}; /* with the source MAC */
    struct rte_mbuf *m;
    ip6_group_mac(&all_routers, mac);
    uint8_t *ip = frame_new(n, &m, mac, WIRE_TYPE_IP6, sizeof(struct wire_ip6) + sizeof(message));
    if (ip == NULL)
        return;
    const struct ip6_send header = {.src = &n->link_local,
                                    .dst = &all_routers,
                                    .proto = IPPROTO_ICMPV6,
                                    .hop_limit = 255,
                                    .l4_len = sizeof(message)};
    memcpy(message + 10, n->config.mac, sizeof(n->config.mac));
    icmp6_checksum_put(message, sizeof(message), header.src, header.dst);
    memcpy(ip6_header_put(ip, &header), message, sizeof(message));
    net_send(n, m);
}

static void probe_send(struct netif *n, uint32_t address)
{
    struct rte_mbuf *m;
    struct wire_arp *arp = frame_new(n, &m, mac_broadcast, WIRE_TYPE_ARP, sizeof(*arp));
    n->autoconf->probed = address;
    if (arp == NULL)
        return;
    *arp = (struct wire_arp){.hardware = wire16(1),
                             .protocol = wire16(WIRE_TYPE_IP4),
                             .hardware_len = 6,
                             .protocol_len = 4,
                             .op = wire16(ARP_REQUEST),
                             .target = address};
    memcpy(arp->sender_mac, n->config.mac, sizeof(arp->sender_mac));
    net_send(n, m);
}

void autoconf_send(struct netif *n, const struct autoconf_packet *p)
{
    if (p->kind == AUTOCONF_DHCP)
        dhcp_send(n, p);
    else if (p->kind == AUTOCONF_ROUTER)
        solicitation_send(n);
    else
        probe_send(n, p->dst.w[3]);
}
