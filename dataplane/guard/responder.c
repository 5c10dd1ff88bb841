#include "responder.h"
#include <string.h>
#include "net_checksum.h"
#include "net_output.h"
#include "net_wire.h"

#define PROTO_TCP 6
#define PROTO_ICMP6 58
#define ARP_REQUEST 1
#define ARP_REPLY 2
#define ND_TARGET_MAC 2
#define ND_FLAGS 0x60000000u /* solicited, override */

enum { FIN = 1, SYN = 2, RST = 4, ACK = 16 };

struct wire_nd {
    struct wire_icmp icmp;
    uint8_t target[16];
    uint8_t option, option_len;
    uint8_t mac[6];
} __attribute__((packed));

#define ND_BARE_LEN offsetof(struct wire_nd, option)

struct segment {
    const uint8_t *next_hop_mac;
    const struct ip_addr *src, *dst;
    uint16_t src_port, dst_port;
    uint32_t seq, ack;
    uint8_t flags;
    uint8_t mark; /* as in struct net_path */
};

static const struct ip_addr unspecified;

static bool is_ours(const struct responder_host *host, const struct ip_addr *a)
{
    for (int i = 0; i < RESPONDER_ADDRESSES; i++)
        if (ip_addr_equal(a, &host->address[i]))
            return !ip_addr_equal(a, &unspecified);
    return false;
}

static uint8_t *eth_put(const struct responder_host *host, uint8_t *frame, const uint8_t *dst,
                        uint16_t type)
{
    struct wire_eth *eth = (struct wire_eth *)frame;
    memcpy(eth->dst, dst, 6);
    memcpy(eth->src, host->mac, 6);
    eth->type = wire16(type);
    return frame + sizeof(*eth);
}

static uint8_t *ip_put(uint8_t *ip, const struct segment *s)
{
    struct ip6_send six = {.src = s->src,
                           .dst = s->dst,
                           .proto = PROTO_TCP,
                           .hop_limit = 64,
                           .l4_len = sizeof(struct wire_tcp)};
    if (!ip_addr_is4(s->dst))
        return ip6_header_put(ip, &six);
    struct wire_ip4 *four = (struct wire_ip4 *)ip;
    *four = (struct wire_ip4){.version_ihl = 0x45,
                              .total_len = wire16(sizeof(*four) + sizeof(struct wire_tcp)),
                              .fragment = wire16(0x4000),
                              .ttl = 64,
                              .proto = PROTO_TCP,
                              .src = s->src->w[3],
                              .dst = s->dst->w[3]};
    return ip + sizeof(*four);
}

void responder_checksum_update(uint8_t *frame)
{
    struct wire_eth *eth = (struct wire_eth *)frame;
    struct wire_ip4 *ip = (struct wire_ip4 *)(eth + 1);
    if (eth->type != wire16(WIRE_TYPE_IP4))
        return;
    ip->checksum = 0;
    ip->checksum = (uint16_t)~net_sum_fold(net_sum(ip, sizeof(*ip)));
}

static size_t segment_put(const struct responder_host *host, const struct segment *s,
                          uint8_t *frame)
{
    uint8_t *ip =
        eth_put(host, frame, s->next_hop_mac, ip_addr_is4(s->dst) ? WIRE_TYPE_IP4 : WIRE_TYPE_IP6);
    struct wire_tcp *tcp = (struct wire_tcp *)ip_put(ip, s);
    wire_tos_add(ip, s->mark);
    responder_checksum_update(frame);
    *tcp = (struct wire_tcp){.src = wire16(s->src_port),
                             .dst = wire16(s->dst_port),
                             .seq = wire32(s->seq),
                             .ack = wire32(s->ack),
                             .offset = sizeof(*tcp) / 4 << 4,
                             .flags = s->flags,
                             .window = host->stopped ? 0 : wire16(TCP_ORPHAN_WINDOW)};
    tcp->checksum = (uint16_t)~net_sum_fold(
        net_sum_pseudo(s->src, s->dst, PROTO_TCP, sizeof(*tcp)) + net_sum(tcp, sizeof(*tcp)));
    return (size_t)((uint8_t *)(tcp + 1) - frame);
}

size_t responder_reset(const struct responder_host *host, const struct tcp_orphan *orphan,
                       uint32_t seq, uint8_t *frame)
{
    struct segment s = {.next_hop_mac = orphan->next_hop_mac,
                        .src = &orphan->local,
                        .dst = &orphan->remote,
                        .src_port = orphan->local_port,
                        .dst_port = orphan->remote_port,
                        .seq = seq,
                        .ack = orphan->rcv_nxt,
                        .flags = RST | ACK,
                        .mark = orphan->mark};
    return segment_put(host, &s, frame);
}

/* Answers like a closed port (RFC 9293, 3.10.7.1). */
static enum responder_result handle_tcp(const struct responder_host *host, struct segment *answer,
                                        const uint8_t *l4, size_t len, struct responder_frame *out)
{
    const struct wire_tcp *tcp = (const struct wire_tcp *)l4;
    size_t header = len < sizeof(*tcp) ? 0 : (size_t)(tcp->offset >> 4) * 4;
    if (header < sizeof(*tcp) || header > len || (tcp->flags & RST) != 0 ||
        !is_ours(host, answer->src) || is_ours(host, answer->dst))
        return RESPONDER_NOTHING;
    answer->src_port = wire16(tcp->dst);
    answer->dst_port = wire16(tcp->src);
    answer->flags = RST;
    if ((tcp->flags & ACK) != 0) {
        answer->seq = wire32(tcp->ack);
    } else {
        answer->flags |= ACK;
        answer->ack = wire32(tcp->seq) + (uint32_t)(len - header) + ((tcp->flags & SYN) != 0) +
                      ((tcp->flags & FIN) != 0);
    }
    out->len = segment_put(host, answer, out->bytes);
    return RESPONDER_ANSWER;
}

static size_t probe6_put(const struct responder_host *host, const struct ip_addr *address,
                         uint8_t *frame)
{
    const struct ip_addr group = ip6_solicited_node(address);
    struct ip6_send send = {.src = &unspecified,
                            .dst = &group,
                            .proto = PROTO_ICMP6,
                            .hop_limit = 255,
                            .l4_len = ND_BARE_LEN};
    uint8_t mac[6];
    ip6_group_mac(&group, mac);
    struct wire_nd *probe =
        (struct wire_nd *)ip6_header_put(eth_put(host, frame, mac, WIRE_TYPE_IP6), &send);
    *probe = (struct wire_nd){.icmp.type = WIRE_ICMP6_SOLICITATION};
    memcpy(probe->target, address->b, sizeof(probe->target));
    icmp6_checksum_put((uint8_t *)probe, ND_BARE_LEN, &unspecified, &group);
    return (size_t)((uint8_t *)probe + ND_BARE_LEN - frame);
}

size_t responder_probe(const struct responder_host *host, uint8_t *frame)
{
    int at = 0;
    while (at < RESPONDER_ADDRESSES && !ip_addr_is4(&host->address[at]))
        at++;
    return at == RESPONDER_ADDRESSES ? 0 : responder_probe_address(host, at, frame);
}

size_t responder_probe_address(const struct responder_host *host, int at, uint8_t *frame)
{
    static const uint8_t broadcast[6] = {0xff, 0xff, 0xff, 0xff, 0xff, 0xff};
    if (ip_addr_equal(&host->address[at], &unspecified))
        return 0;
    if (!ip_addr_is4(&host->address[at]))
        return probe6_put(host, &host->address[at], frame);
    struct wire_arp *arp = (struct wire_arp *)eth_put(host, frame, broadcast, WIRE_TYPE_ARP);
    *arp = (struct wire_arp){.hardware = wire16(1),
                             .protocol = wire16(WIRE_TYPE_IP4),
                             .hardware_len = 6,
                             .protocol_len = 4,
                             .op = wire16(ARP_REQUEST),
                             .target = host->address[at].w[3]};
    memcpy(arp->sender_mac, host->mac, 6);
    return WIRE_ETH_LEN + sizeof(*arp);
}

static enum responder_result handle_arp(const struct responder_host *host, const uint8_t *frame,
                                        size_t len, struct responder_frame *out)
{
    const struct wire_arp *arp = (const struct wire_arp *)(frame + WIRE_ETH_LEN);
    if (len < WIRE_ETH_LEN + sizeof(*arp) || arp->protocol != wire16(WIRE_TYPE_IP4))
        return RESPONDER_NOTHING;
    struct ip_addr sender = ip_addr_from4(arp->sender), target = ip_addr_from4(arp->target);
    /* Another host is using the address or probing for it (RFC 5227). */
    if (is_ours(host, &sender) || (arp->sender == 0 && is_ours(host, &target)))
        return RESPONDER_REPLACED;
    if (arp->op != wire16(ARP_REQUEST) || !is_ours(host, &target))
        return RESPONDER_NOTHING;
    struct wire_arp *reply =
        (struct wire_arp *)eth_put(host, out->bytes, arp->sender_mac, WIRE_TYPE_ARP);
    *reply = *arp;
    reply->op = wire16(ARP_REPLY);
    reply->sender = arp->target;
    reply->target = arp->sender;
    memcpy(reply->sender_mac, host->mac, 6);
    memcpy(reply->target_mac, arp->sender_mac, 6);
    out->len = WIRE_ETH_LEN + sizeof(*reply);
    return RESPONDER_ANSWER;
}

/* Neighbour discovery (RFC 4861). */
static enum responder_result handle_nd(const struct responder_host *host, const uint8_t *frame,
                                       size_t len, struct responder_frame *out)
{
    const struct wire_eth *eth = (const struct wire_eth *)frame;
    const struct wire_ip6 *ip = (const struct wire_ip6 *)(eth + 1);
    const struct wire_nd *nd = (const struct wire_nd *)(ip + 1);
    struct ip_addr source, target;
    if (len < WIRE_ETH_LEN + sizeof(*ip) + ND_BARE_LEN || ip->hop_limit != 255)
        return RESPONDER_NOTHING;
    memcpy(source.b, ip->src, sizeof(source.b));
    memcpy(target.b, nd->target, sizeof(target.b));
    bool solicitation = nd->icmp.type == WIRE_ICMP6_SOLICITATION;
    if ((!solicitation && nd->icmp.type != WIRE_ICMP6_ADVERTISEMENT) || !is_ours(host, &target))
        return RESPONDER_NOTHING;
    if (!solicitation || ip_addr_equal(&source, &unspecified))
        return RESPONDER_REPLACED;
    struct ip6_send send = {.src = &target,
                            .dst = &source,
                            .proto = PROTO_ICMP6,
                            .hop_limit = 255,
                            .l4_len = sizeof(struct wire_nd)};
    struct wire_nd *reply =
        (struct wire_nd *)ip6_header_put(eth_put(host, out->bytes, eth->src, WIRE_TYPE_IP6), &send);
    *reply = (struct wire_nd){.icmp = {.type = WIRE_ICMP6_ADVERTISEMENT, .rest = wire32(ND_FLAGS)},
                              .option = ND_TARGET_MAC,
                              .option_len = 1};
    memcpy(reply->target, target.b, sizeof(reply->target));
    memcpy(reply->mac, host->mac, 6);
    icmp6_checksum_put((uint8_t *)reply, sizeof(*reply), &target, &source);
    out->len = (size_t)((uint8_t *)(reply + 1) - out->bytes);
    return RESPONDER_ANSWER;
}

static enum responder_result handle_ip4(const struct responder_host *host, const uint8_t *frame,
                                        size_t len, struct responder_frame *out)
{
    const struct wire_eth *eth = (const struct wire_eth *)frame;
    const struct wire_ip4 *ip = (const struct wire_ip4 *)(eth + 1);
    if (len < WIRE_ETH_LEN + sizeof(*ip) || ip->proto != PROTO_TCP ||
        (wire16(ip->fragment) & 0x3fff) != 0)
        return RESPONDER_NOTHING;
    size_t header = wire_ip4_header_len(ip), whole = wire16(ip->total_len);
    if (header < sizeof(*ip) || whole < header || whole > len - WIRE_ETH_LEN)
        return RESPONDER_NOTHING;
    struct ip_addr src = ip_addr_from4(ip->src), dst = ip_addr_from4(ip->dst);
    struct segment answer = {.next_hop_mac = eth->src, .src = &dst, .dst = &src};
    return handle_tcp(host, &answer, (const uint8_t *)ip + header, whole - header, out);
}

static enum responder_result handle_ip6(const struct responder_host *host, const uint8_t *frame,
                                        size_t len, struct responder_frame *out)
{
    const struct wire_eth *eth = (const struct wire_eth *)frame;
    const struct wire_ip6 *ip = (const struct wire_ip6 *)(eth + 1);
    struct ip_addr src, dst;
    if (len < WIRE_ETH_LEN + sizeof(*ip) ||
        wire16(ip->payload_len) > len - WIRE_ETH_LEN - sizeof(*ip))
        return RESPONDER_NOTHING;
    if (ip->proto == PROTO_ICMP6)
        return handle_nd(host, frame, len, out);
    if (ip->proto != PROTO_TCP)
        return RESPONDER_NOTHING;
    memcpy(src.b, ip->src, sizeof(src.b));
    memcpy(dst.b, ip->dst, sizeof(dst.b));
    struct segment answer = {.next_hop_mac = eth->src, .src = &dst, .dst = &src};
    return handle_tcp(host, &answer, (const uint8_t *)(ip + 1), wire16(ip->payload_len), out);
}

static enum responder_result handle_echo(const struct responder_host *host, const uint8_t *frame,
                                         size_t len)
{
    const struct wire_eth *eth = (const struct wire_eth *)frame;
    const struct wire_ip4 *four = (const struct wire_ip4 *)(eth + 1);
    const struct wire_ip6 *six = (const struct wire_ip6 *)(eth + 1);
    const struct wire_arp *arp = (const struct wire_arp *)(eth + 1);
    size_t ip_len = len - sizeof(*eth);
    struct ip_addr src = {0};
    if (eth->type == wire16(WIRE_TYPE_IP4) && ip_len >= sizeof(*four) &&
        ip_len >= wire16(four->total_len))
        src = ip_addr_from4(four->src);
    else if (eth->type == wire16(WIRE_TYPE_IP6) && ip_len >= sizeof(*six) &&
             ip_len - sizeof(*six) >= wire16(six->payload_len))
        memcpy(src.b, six->src, sizeof(src.b));
    else if (eth->type == wire16(WIRE_TYPE_ARP) && ip_len >= sizeof(*arp) &&
             arp->op == wire16(ARP_REQUEST))
        src = ip_addr_from4(arp->sender);
    return is_ours(host, &src) ? RESPONDER_ECHO : RESPONDER_NOTHING;
}

enum responder_result responder_input(const struct responder_host *host, const uint8_t *frame,
                                      size_t len, struct responder_frame *out)
{
    const struct wire_eth *eth = (const struct wire_eth *)frame;
    if (len < sizeof(*eth) || (eth->src[0] & 1) != 0)
        return RESPONDER_NOTHING;
    if (memcmp(eth->src, host->mac, 6) == 0)
        return handle_echo(host, frame, len);
    uint16_t type = wire16(eth->type);
    if (type == WIRE_TYPE_ARP)
        return handle_arp(host, frame, len, out);
    bool is_nd = type == WIRE_TYPE_IP6 && (eth->dst[0] & 1) != 0;
    if (!is_nd && memcmp(eth->dst, host->mac, 6) != 0)
        return RESPONDER_NOTHING;
    if (type == WIRE_TYPE_IP6)
        return handle_ip6(host, frame, len, out);
    return type == WIRE_TYPE_IP4 ? handle_ip4(host, frame, len, out) : RESPONDER_NOTHING;
}
