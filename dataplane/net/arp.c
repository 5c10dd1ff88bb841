/* ARP (RFC 826, 5227): answers for our address, asks for others'. */
#include <string.h>
#include <rte_mbuf.h>
#include "conflict.h"
#include "neigh.h"
#include "net_buf.h"
#include "net_input.h"
#include "net_output.h"
#include "net_wire.h"

#define ARP_REQUEST 1
#define ARP_REPLY 2
#define ARP_FRAME_LEN (WIRE_ETH_LEN + (uint32_t)sizeof(struct wire_arp))

static const uint8_t mac_everybody[6] = {0xff, 0xff, 0xff, 0xff, 0xff, 0xff};
static const uint8_t mac_nobody[6];

struct arp_send {
    uint16_t op;
    const uint8_t *frame_dst, *target_mac;
    uint32_t sender, target;
};

static void send(struct netif *n, const struct arp_send *s)
{
    struct rte_mbuf *m = net_buf_new(n, ARP_FRAME_LEN);
    if (m == NULL)
        return;
    uint8_t *frame = rte_pktmbuf_mtod(m, uint8_t *);
    struct wire_arp *arp = (void *)eth_header_put(n, frame, s->frame_dst, WIRE_TYPE_ARP);
    *arp = (struct wire_arp){
        .hardware = wire16(1),
        .protocol = wire16(WIRE_TYPE_IP4),
        .hardware_len = 6,
        .protocol_len = 4,
        .op = wire16(s->op),
        .sender = s->sender,
        .target = s->target,
    };
    memcpy(arp->sender_mac, n->config.mac, 6);
    memcpy(arp->target_mac, s->target_mac, 6);
    net_send(n, m);
}

void arp_ask(struct netif *n, uint32_t target, const uint8_t *mac)
{
    struct ip_addr neighbour = ip_addr_from4(target);
    struct arp_send s = {.op = ARP_REQUEST,
                         .frame_dst = mac ? mac : mac_everybody,
                         .target_mac = mac ? mac : mac_nobody,
                         .sender = route_source_on_link(n, &neighbour).w[3],
                         .target = target};
    send(n, &s);
}

/* As a request (RFC 5227, 3): that is what everybody listens to. */
void arp_announce(struct netif *n, uint32_t ours)
{
    struct arp_send s = {.op = ARP_REQUEST,
                         .frame_dst = mac_everybody,
                         .target_mac = mac_nobody,
                         .sender = ours,
                         .target = ours};
    send(n, &s);
}

static bool well_formed(const struct wire_arp *a)
{
    return a->hardware == wire16(1) && a->protocol == wire16(WIRE_TYPE_IP4) &&
           a->hardware_len == 6 && a->protocol_len == 4 &&
           (a->op == wire16(ARP_REQUEST) || a->op == wire16(ARP_REPLY)) &&
           (a->sender_mac[0] & 1) == 0 && memcmp(a->sender_mac, mac_nobody, 6) != 0;
}

/* The sender's pair is news; a reply sent to us alone answers a request. Replies and announcements
 * go to the other lcores too: any of them may have asked, or have an entry that is now wrong. */
static void sender_heard(struct netif *n, const struct wire_arp *a, bool answer, bool claims)
{
    struct ip_addr sender = ip_addr_from4(a->sender);
    bool ours = claims ? floating_claimed(n, &sender, a->sender_mac) : floating_holds(n, &sender);
    if (ours || !route_on_link(n, &sender))
        return;
    neigh_heard(n, &sender, a->sender_mac, answer);
    if (n->neighbour_learned != NULL && (answer || a->target == a->sender) &&
        token_bucket_take(&n->limits->announcements, n->now_us))
        n->neighbour_learned(n->neighbour_arg, &sender, a->sender_mac);
}

/* An announcement asks for its own sender: whoever makes it wants no answer. */
static bool wants_answer(const struct netif *n, const struct wire_arp *a)
{
    struct ip_addr target = ip_addr_from4(a->target);
    return a->op == wire16(ARP_REQUEST) && a->sender != a->target &&
           (netif_is_own(n, &target) || floating_answers(n, &target));
}

/* Returns true if the packet shows that its source has the sender's address. */
static bool is_claim(struct netif *n, const struct wire_eth *eth, const struct wire_arp *a)
{
    struct ip_addr sender = ip_addr_from4(a->sender);
    return a->op != wire16(ARP_REPLY) || (eth->dst[0] & 1) != 0 ||
           !proxy_arp_hold(n, &sender, a->sender_mac);
}

void arp_input(struct netif *n, struct rte_mbuf *m)
{
    m = net_buf_pull(n, m, ARP_FRAME_LEN);
    if (m == NULL)
        return;
    const struct wire_eth *eth = rte_pktmbuf_mtod(m, const struct wire_eth *);
    const struct wire_arp *a = rte_pktmbuf_mtod_offset(m, const struct wire_arp *, WIRE_ETH_LEN);
    struct ip_addr target = ip_addr_from4(m->pkt_len < ARP_FRAME_LEN ? 0 : a->target);
    uint32_t ours = route_source_on_link(n, &target).w[3]; /* in the frame's network */
    bool valid = m->pkt_len >= ARP_FRAME_LEN && well_formed(a);
    bool claims = valid && is_claim(n, eth, a);
    if (!valid || a->sender == ours) {
        /* A short or odd one, or somebody claims our address. */
        n->stats->rx_arp_bad++;
    } else if (ours != 0) {
        bool to_us_alone =
            a->op == wire16(ARP_REPLY) && a->target == ours && (eth->dst[0] & 1) == 0;
        if (a->sender != 0)
            sender_heard(n, a, to_us_alone, claims);
        if (wants_answer(n, a)) {
            struct arp_send s = {.op = ARP_REPLY,
                                 .frame_dst = a->sender_mac,
                                 .target_mac = a->sender_mac,
                                 .sender = a->target,
                                 .target = a->sender};
            send(n, &s);
        }
    }
    if (claims) {
        struct ip_addr sender = ip_addr_from4(a->sender);
        conflict_claimed(n, &sender, a->sender_mac);
    }
    net_buf_drop(m);
}
