/* Multicast listener reports, so that snooping switches forward the neighbour solicitations for the
 * node's addresses. The node joins only solicited-node groups. It uses MLDv2 (RFC 3810), and MLDv1
 * (RFC 2710) while a querier does. Queries are answered immediately, within a rate limit. */
#include <string.h>
#include <rte_mbuf.h>
#include "net_buf.h"
#include "net_input.h"
#include "net_output.h"
#include "net_wire.h"

#define RECORD_IS_EXCLUDE 2
#define RECORD_TO_INCLUDE 3 /* of no source: we leave the group */
#define RECORD_TO_EXCLUDE 4
#define QUERY_V1_LEN 24u
#define QUERY_V2_LEN_MIN 28u
#define V1_REPORT 131
#define V1_DONE 132
#define V1_QUERIER_US 260000000 /* Older Version Querier Present Timeout (RFC 3810, 9.12) */

struct wire_mld_record {
    uint8_t type, aux_len;
    uint16_t source_count;
    uint8_t group[16];
} __attribute__((packed));

struct wire_mld {
    uint8_t hop_by_hop[8];
    struct wire_icmp icmp; /* rest: the number of records */
    struct wire_mld_record record[];
} __attribute__((packed));

#define GROUPS_MAX (1 + NETWORKS_MAX + FLOATING_MAX)

/* The solicited-node group of each address; those with the same end share one. */
struct groups {
    uint32_t count;
    struct ip_addr group[GROUPS_MAX];
};

static bool is_in(const struct groups *g, const struct ip_addr *group)
{
    for (uint32_t i = 0; i < g->count; i++) {
        if (ip_addr_equal(&g->group[i], group))
            return true;
    }
    return false;
}

static void groups_add(struct groups *g, const struct ip_addr *ours)
{
    if (!ip_addr_is4(ours) && !ip_addr_is_zero(ours))
        g->group[g->count++] = ip6_solicited_node(ours);
}

static struct groups groups_of(const struct netif *n)
{
    struct groups g = {0};
    struct ip_addr own[NETIF_ADDRESSES_MAX];
    unsigned count = netif_addresses(n, own);
    for (unsigned i = 0; i < count; i++)
        groups_add(&g, &own[i]);
    for (uint32_t i = 0; i < n->floating.count; i++)
        groups_add(&g, &n->floating.address[i].addr);
    return g;
}

/* Returns a frame with a message of len bytes, including the hop-by-hop header, which is filled in.
 * Returns NULL if there is no buffer. */
static struct rte_mbuf *message_new(struct netif *n, const struct ip_addr *dst, uint32_t len,
                                    struct wire_mld **mld)
{
    static const uint8_t router_alert[8] = {58, 0, 5, 2, 0, 0, 1, 0};
    struct rte_mbuf *m = net_buf_new(n, WIRE_ETH_LEN + (uint32_t)sizeof(struct wire_ip6) + len);
    uint8_t mac[6];
    if (m == NULL)
        return NULL;
    ip6_group_mac(dst, mac);
    struct ip6_send ip = {
        .src = &n->link_local, .dst = dst, .proto = 0, .hop_limit = 1, .l4_len = len};
    uint8_t *frame = rte_pktmbuf_mtod(m, uint8_t *);
    *mld = (void *)ip6_header_put(eth_header_put(n, frame, mac, WIRE_TYPE_IP6), &ip);
    memcpy((*mld)->hop_by_hop, router_alert, 8);
    return m;
}

static void send_v1(struct netif *n, uint8_t type, const struct ip_addr *group)
{
    static const struct ip_addr routers = {.b = {0xff, 2, [15] = 2}};
    const struct ip_addr *dst = type == V1_DONE ? &routers : group;
    struct wire_mld *mld;
    uint32_t len = (uint32_t)(sizeof *mld + sizeof group->b);
    struct rte_mbuf *m = message_new(n, dst, len, &mld);
    if (m == NULL)
        return;
    mld->icmp = (struct wire_icmp){.type = type};
    memcpy((uint8_t *)mld + sizeof *mld, group->b, sizeof group->b);
    icmp6_checksum_put((uint8_t *)&mld->icmp, len - 8, &n->link_local, dst);
    net_send(n, m);
}

static void send_v2(struct netif *n, uint8_t record_type, const struct groups *g)
{
    static const struct ip_addr routers = {.b = {0xff, 2, [15] = 0x16}};
    struct wire_mld *mld;
    uint32_t len = (uint32_t)(sizeof *mld + g->count * sizeof(struct wire_mld_record));
    struct rte_mbuf *m = message_new(n, &routers, len, &mld);
    if (m == NULL)
        return;
    mld->icmp = (struct wire_icmp){.type = WIRE_ICMP6_MLD2_REPORT, .rest = wire32(g->count)};
    for (uint32_t i = 0; i < g->count; i++) {
        mld->record[i] = (struct wire_mld_record){.type = record_type};
        memcpy(mld->record[i].group, g->group[i].b, 16);
    }
    icmp6_checksum_put((uint8_t *)&mld->icmp, len - 8, &n->link_local, &routers);
    net_send(n, m);
}

static void send_report(struct netif *n, uint8_t record_type, const struct groups *g)
{
    if (n->now_us >= n->mld_v1_until_us) {
        send_v2(n, record_type, g);
        return;
    }
    struct groups sent = {0};
    for (uint32_t i = 0; i < g->count; i++) {
        if (is_in(&sent, &g->group[i]))
            continue;
        sent.group[sent.count++] = g->group[i];
        send_v1(n, record_type == RECORD_TO_INCLUDE ? V1_DONE : V1_REPORT, &g->group[i]);
    }
}

void mld_report(struct netif *n)
{
    struct groups g = groups_of(n);
    send_report(n, RECORD_TO_EXCLUDE, &g);
}

void mld_join(struct netif *n, const struct ip_addr *came)
{
    struct groups g = {0};
    groups_add(&g, came);
    send_report(n, RECORD_TO_EXCLUDE, &g);
}

void mld_leave(struct netif *n, const struct ip_addr *gone)
{
    struct groups still = groups_of(n), g = {0};
    groups_add(&g, gone);
    if (!is_in(&still, &g.group[0]))
        send_report(n, RECORD_TO_INCLUDE, &g);
}

/* group is all zero in a general query. */
static void answer_query(struct netif *n, const struct ip_addr *group)
{
    struct groups g = groups_of(n);
    if (!ip_addr_is_zero(group)) {
        if (!is_in(&g, group))
            return;
        g.count = 1;
        g.group[0] = *group;
    }
    if (token_bucket_take(&n->limits->mld, n->now_us))
        send_report(n, RECORD_IS_EXCLUDE, &g);
}

void mld_input(struct netif *n, struct rte_mbuf *m, const struct ip_packet *p)
{
    const struct ip_addr *src = &p->l4.src;
    bool from_link = src->b[0] == 0xfe && (src->b[1] & 0xc0) == 0x80;
    bool v1 = p->l4_len == QUERY_V1_LEN;
    if (p->hop_limit != 1 || !from_link || (!v1 && p->l4_len < QUERY_V2_LEN_MIN)) {
        n->stats->rx_icmp_bad++;
    } else {
        struct ip_addr group;
        memcpy(group.b, rte_pktmbuf_mtod_offset(m, const uint8_t *, p->l4_at + WIRE_ICMP_LEN), 16);
        if (v1)
            n->mld_v1_until_us = n->now_us + V1_QUERIER_US;
        answer_query(n, &group);
    }
    net_buf_drop(m);
}
