#include "conflict.h"
#include <netinet/in.h>
#include <string.h>
#include <rte_mbuf.h>
#include "net_buf.h"
#include "net_output.h"
#include "net_wire.h"

static_assert(CONFLICT_ADDRESSES_MAX >= NETIF_ADDRESSES_MAX + FLOATING_MAX, "one per address");

/* Starts each nonce. A kernel that shares the node's MAC address sends nonces too. */
static const uint8_t nonce_prefix[8] = {'s', 'l', 'o', 't', 'w', 'i', 'r', 'e'};

/* The nonce is in the Ethernet padding, which other hosts ignore. */
struct probe4 {
    struct wire_eth eth;
    struct wire_arp arp;
    uint8_t nonce[CONFLICT_NONCE_LEN];
} __attribute__((packed));

struct probe6 {
    struct wire_eth eth;
    struct wire_ip6 ip;
    struct wire_icmp icmp;
    uint8_t target[16];
    uint8_t option, option_len;
    uint8_t nonce[CONFLICT_NONCE_LEN];
} __attribute__((packed));

static void probe4_put(const struct netif *n, struct probe4 *p, const struct ip_addr *a)
{
    static const uint8_t broadcast[6] = {0xff, 0xff, 0xff, 0xff, 0xff, 0xff};
    eth_header_put(n, (uint8_t *)p, broadcast, WIRE_TYPE_ARP);
    p->arp = (struct wire_arp){.hardware = wire16(1),
                               .protocol = wire16(WIRE_TYPE_IP4),
                               .hardware_len = 6,
                               .protocol_len = 4,
                               .op = wire16(1),
                               .target = a->w[3]};
    memcpy(p->arp.sender_mac, n->config.mac, 6);
    memcpy(p->nonce, n->conflicts->nonce, sizeof p->nonce);
}

static void probe6_put(const struct netif *n, struct probe6 *p, const struct ip_addr *a)
{
    enum { OPTION_NONCE = 14 };
    struct ip_addr unspecified = {0}, group = ip6_solicited_node(a);
    struct ip6_send s = {.src = &unspecified,
                         .dst = &group,
                         .proto = IPPROTO_ICMPV6,
                         .hop_limit = 255,
                         .l4_len = sizeof *p - sizeof p->eth - sizeof p->ip};
    uint8_t mac[6];
    ip6_group_mac(&group, mac);
    uint8_t *icmp = ip6_header_put(eth_header_put(n, (uint8_t *)p, mac, WIRE_TYPE_IP6), &s);
    p->icmp = (struct wire_icmp){.type = WIRE_ICMP6_SOLICITATION};
    memcpy(p->target, a->b, 16);
    p->option = OPTION_NONCE;
    p->option_len = 2;
    memcpy(p->nonce, n->conflicts->nonce, sizeof p->nonce);
    icmp6_checksum_put(icmp, s.l4_len, &unspecified, &group);
}

void conflict_probe(struct netif *n, const struct ip_addr *a)
{
    bool is4 = ip_addr_is4(a);
    /* The answer to an IPv6 probe is multicast, and would draw a floating IP's clients away. */
    if (!is4 && !netif_is_own(n, a)) {
        ndp_ask(n, a, NULL);
        return;
    }
    struct rte_mbuf *m = net_buf_new(n, is4 ? sizeof(struct probe4) : sizeof(struct probe6));
    if (m == NULL)
        return;
    if (is4)
        probe4_put(n, rte_pktmbuf_mtod(m, struct probe4 *), a);
    else
        probe6_put(n, rte_pktmbuf_mtod(m, struct probe6 *), a);
    net_send(n, m);
}

enum step { STEP_WAIT, STEP_PROBE, STEP_DONE };

static enum step probes_step(struct conflict_probes *p, uint64_t now_us)
{
    if (now_us < p->due_us)
        return STEP_WAIT;
    if (p->sent == CONFLICT_PROBES)
        return STEP_DONE;
    p->sent++;
    p->due_us = now_us + CONFLICT_PROBE_WAIT_US;
    return STEP_PROBE;
}

static bool is_held(const struct netif *n, const struct ip_addr *a)
{
    return netif_is_own(n, a) || floating_answers(n, a);
}

/* Returns true during the first probes of an address, but not after a later link-up. */
static bool is_new(const struct netif *n, const struct ip_addr *a)
{
    const struct conflicts *all = n->conflicts;
    bool new_lease = ip_addr_equal(a, &n->config.ip4) && !ip_addr_equal(a, &all->settled_ip4);
    return all->starting && (!all->settled || new_lease);
}

/* Returns the entry for a, which is created if necessary. Returns NULL if the table is full of
 * addresses that were removed since the last tick. */
static struct conflict *entry_for(struct netif *n, const struct ip_addr *a)
{
    struct conflicts *all = n->conflicts;
    for (uint32_t i = 0; i < all->count; i++) {
        if (ip_addr_equal(&all->entry[i].addr, a))
            return &all->entry[i];
    }
    if (all->count == CONFLICT_ADDRESSES_MAX)
        return NULL;
    all->entry[all->count] =
        (struct conflict){.addr = *a, .yields = is_new(n, a), .first_us = n->now_us};
    return &all->entry[all->count++];
}

static void entry_remove(struct netif *n, struct conflict *c)
{
    struct conflicts *all = n->conflicts;
    if (c->confirmed) {
        atomic_fetch_sub_explicit(&all->confirmed, 1, memory_order_relaxed);
        if (all->report != NULL)
            all->report(n, c, true);
    }
    *c = all->entry[--all->count];
}

static void confirm(struct netif *n, struct conflict *c)
{
    struct conflicts *all = n->conflicts;
    if (!c->confirmed) {
        c->confirmed = true;
        n->stats->address_conflicts++;
        atomic_fetch_add_explicit(&all->confirmed, 1, memory_order_relaxed);
    }
    if (n->now_us >= c->next_report_us && all->report != NULL) {
        c->next_report_us = n->now_us + CONFLICT_REPORT_US;
        all->report(n, c, false);
    }
}

/* RFC 5227, 2.4 (c). A twin ignores everything from its own MAC address but probes. */
static void defend(struct netif *n, struct conflict *c, bool twin)
{
    if (n->now_us < c->next_defence_us || (c->yields && !twin))
        return;
    c->next_defence_us = n->now_us + CONFLICT_QUIET_US;
    if (twin)
        conflict_probe(n, &c->addr);
    else if (ip_addr_is4(&c->addr))
        arp_announce(n, c->addr.w[3]);
    else
        ndp_announce(n, &c->addr);
}

static void claim(struct netif *n, const struct ip_addr *a, const uint8_t mac[6], bool twin)
{
    struct conflict *c = entry_for(n, a);
    if (c == NULL)
        return;
    memcpy(c->mac, mac, 6);
    if (c->probes.sent > 1) /* a probe went unanswered, so the earlier overlap has ended */
        c->first_us = n->now_us;
    c->probes = (struct conflict_probes){.due_us = n->now_us + CONFLICT_QUIET_US};
    bool fixed = netif_is_own(n, a);
    if (fixed || n->now_us - c->first_us >= CONFLICT_QUIET_US)
        confirm(n, c);
    if (fixed)
        defend(n, c, twin);
}

void conflict_claimed(struct netif *n, const struct ip_addr *a, const uint8_t mac[6])
{
    if (is_held(n, a) && memcmp(mac, n->config.mac, 6) != 0)
        claim(n, a, mac, false);
}

/* Returns the nonce of a frame that has the layout of a probe, and sets *target. Otherwise returns
 * NULL. */
static const uint8_t *probe_parse(const struct rte_mbuf *m, struct ip_addr *target)
{
    const struct probe4 *four = rte_pktmbuf_mtod(m, const struct probe4 *);
    const struct probe6 *six = rte_pktmbuf_mtod(m, const struct probe6 *);
    if (m->data_len >= sizeof *four && four->eth.type == wire16(WIRE_TYPE_ARP)) {
        *target = ip_addr_from4(four->arp.target);
        return four->arp.sender == 0 ? four->nonce : NULL;
    }
    if (m->data_len < sizeof *six || six->eth.type != wire16(WIRE_TYPE_IP6) ||
        six->ip.proto != IPPROTO_ICMPV6 || six->icmp.type != WIRE_ICMP6_SOLICITATION)
        return NULL;
    memcpy(target->b, six->target, 16);
    return six->nonce;
}

void conflict_own_frame(struct netif *n, const struct rte_mbuf *m)
{
    struct ip_addr target;
    const uint8_t *nonce = probe_parse(m, &target);
    /* Nodes that share a kernel interface also share its link-local address, which is harmless. */
    if (nonce != NULL && n->conflicts->nonce[0] != 0 &&
        memcmp(nonce, nonce_prefix, sizeof nonce_prefix) == 0 &&
        memcmp(nonce, n->conflicts->nonce, CONFLICT_NONCE_LEN) != 0 && netif_is_own(n, &target) &&
        !ip_addr_equal(&target, &n->link_local))
        claim(n, &target, n->config.mac, true);
}

void conflict_begin(struct netif *n)
{
    struct conflicts *all = n->conflicts;
    all->starting = true;
    all->probes = (struct conflict_probes){0};
    if (all->nonce[0] != 0)
        return;
    /* The fragment ID is random, and unlike the seed it is no secret. */
    uint64_t unique = n->now_us << 32 | n->fragment_id;
    memcpy(all->nonce, nonce_prefix, sizeof nonce_prefix);
    memcpy(all->nonce + sizeof nonce_prefix, &unique, sizeof all->nonce - sizeof nonce_prefix);
}

static void probe_fixed(struct netif *n)
{
    struct ip_addr list[NETIF_ADDRESSES_MAX];
    unsigned count = netif_addresses(n, list);
    for (unsigned i = 0; i < count; i++)
        conflict_probe(n, &list[i]);
}

void conflict_tick(struct netif *n)
{
    struct conflicts *all = n->conflicts;
    proxy_arp_tick(n);
    if (!ip_addr_equal(&all->settled_ip4, &n->config.ip4))
        all->settled_ip4 = (struct ip_addr){0};
    if (all->starting) {
        enum step step = probes_step(&all->probes, n->now_us);
        if (step == STEP_PROBE)
            probe_fixed(n);
        if (step == STEP_DONE) {
            all->starting = false;
            all->settled = true;
            all->settled_ip4 = n->config.ip4;
        }
    }
    for (uint32_t i = all->count; i-- > 0;) {
        struct conflict *c = &all->entry[i];
        enum step step = is_held(n, &c->addr) ? probes_step(&c->probes, n->now_us) : STEP_DONE;
        if (step == STEP_PROBE)
            conflict_probe(n, &c->addr);
        else if (step == STEP_DONE)
            entry_remove(n, c);
    }
}
