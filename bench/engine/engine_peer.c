#include "engine_peer.h"
#include <rte_mbuf.h>
#include <rte_tcp.h>
#include "net_wire.h"
#include "tcp_options.h"

#define WINDOW_SCALE 7
#define TCP_AT (WIRE_ETH_LEN + sizeof(struct wire_ip4))

static struct engine_peer peer;

void engine_peer_write(struct rte_mbuf *m, uint8_t flags, struct slice payload)
{
    const struct clients_options *o = peer.clients;
    struct wire_eth *eth = rte_pktmbuf_mtod(m, struct wire_eth *);
    struct wire_ip4 *ip = (struct wire_ip4 *)(eth + 1);
    struct wire_tcp *tcp = (struct wire_tcp *)(ip + 1);
    uint8_t *end = (uint8_t *)(tcp + 1);
    end += tcp_options_put_ts(end, 1, peer.ts_echo);
    if (flags & RTE_TCP_SYN_FLAG) {
        end += tcp_options_put_mss(end, CLIENTS_MTU - 40);
        end += tcp_options_put_sack_permitted(end);
        end += tcp_options_put_scale(end, WINDOW_SCALE);
    }
    *tcp = (struct wire_tcp){.src = wire16(peer.port),
                             .dst = wire16(peer.node_port),
                             .seq = wire32(peer.seq),
                             .ack = wire32(peer.ack),
                             .offset = (uint8_t)((end - (uint8_t *)tcp) / 4 << 4),
                             .flags = flags,
                             .window = UINT16_MAX};
    end = mempcpy(end, payload.data, payload.len);
    peer.seq += (uint32_t)payload.len + ((flags & (RTE_TCP_SYN_FLAG | RTE_TCP_FIN_FLAG)) != 0);
    peer.due_flags = 0;
    *ip = (struct wire_ip4){.version_ihl = 0x45,
                            .total_len = wire16((uint16_t)(end - (uint8_t *)ip)),
                            .ttl = 64,
                            .proto = 6,
                            .src = wire32(o->ip),
                            .dst = wire32(o->node_ip)};
    memcpy(eth->dst, o->node_mac, sizeof(eth->dst));
    memcpy(eth->src, o->mac, sizeof(eth->src));
    eth->type = wire16(WIRE_TYPE_IP4);
    m->pkt_len = m->data_len = (uint16_t)(end - (uint8_t *)eth);
    m->hash.rss = peer.hash;
    m->ol_flags =
        RTE_MBUF_F_RX_IP_CKSUM_GOOD | RTE_MBUF_F_RX_L4_CKSUM_GOOD | RTE_MBUF_F_RX_RSS_HASH;
}

static void segment_read(const struct rte_mbuf *m, const struct wire_tcp *tcp)
{
    uint32_t header_len = (tcp->offset >> 4) * 4u, len = m->pkt_len - (uint32_t)TCP_AT - header_len;
    bool syn = tcp->flags & RTE_TCP_SYN_FLAG;
    struct tcp_options options = {0};
    tcp_options_parse((const uint8_t *)(tcp + 1), header_len - sizeof(*tcp), syn, &options);
    peer.ts_echo = options.ts_val;
    uint32_t known = peer.ack - wire32(tcp->seq);
    peer.window_end = wire32(tcp->ack) + ((uint32_t)wire16(tcp->window) << peer.window_scale);
    if (syn) {
        peer.window_scale = options.scale;
        peer.ack = wire32(tcp->seq) + 1;
        peer.due_flags = RTE_TCP_ACK_FLAG | RTE_TCP_PSH_FLAG;
    } else if (tcp->flags & RTE_TCP_FIN_FLAG) {
        peer.due_flags = RTE_TCP_RST_FLAG;
    } else if (len > 0) {
        uint32_t fresh = known < len ? len - known : 0;
        peer.ack += fresh;
        peer.received += fresh;
        peer.due_flags = RTE_TCP_ACK_FLAG;
    }
}

static uint16_t peer_tx(struct port_queue *q, struct rte_mbuf **pkts, uint16_t n)
{
    uint16_t others = 0;
    for (uint16_t i = 0; i < n; i++) {
        const struct wire_eth *eth = rte_pktmbuf_mtod(pkts[i], const struct wire_eth *);
        const struct wire_tcp *tcp = (const void *)((const uint8_t *)eth + TCP_AT);
        if (eth->type == wire16(WIRE_TYPE_IP4) && tcp->dst == wire16(peer.port)) {
            segment_read(pkts[i], tcp);
            rte_pktmbuf_free(pkts[i]);
        } else {
            pkts[others++] = pkts[i];
        }
    }
    if (others > 0)
        (void)peer.inner.tx(q, pkts, others);
    return n;
}

struct engine_peer *engine_peer_attach(struct engine_node *n, uint16_t node_port)
{
    struct port_queue *q = engine_port_queue(n->ports[0]);
    const struct clients_options *o = &engine_port_options(n->ports[0])->clients;
    struct flow_tuple tuple = {.remote = ip_addr_from4(wire32(o->ip)),
                               .local = ip_addr_from4(wire32(o->node_ip)),
                               .remote_port = CLIENTS_PORT_MIN,
                               .local_port = node_port};
    do {
        peer.port = --tuple.remote_port;
        peer.hash = flow_hash(o->steering, &tuple);
    } while (flow_owner_of_hash(o->steering, peer.hash) != 0);
    peer.node_port = node_port;
    peer.clients = o;
    peer.inner = *q;
    q->tx = peer_tx;
    return &peer;
}
