#include "engine_replica.h"
#include <rte_mbuf.h>
#include <rte_tcp.h>
#include "net_wire.h"
#include "repl_log.h"
#include "replica_link.h"
#include "replicas_worker.h"
#include "tcp_options.h"

#define WINDOW_SCALE 7
#define PSYNC "PSYNC ? -1\r\n"
#define CONTINUE "+CONTINUE\r\n"
#define TCP_AT (WIRE_ETH_LEN + sizeof(struct wire_ip4))

static struct {
    struct node *node;
    const struct clients_options *clients; /* it shares their first address */
    struct port_queue inner;               /* the port's own rx and tx */
    uint16_t port;
    uint32_t hash, seq, ack, ts_echo;
    uint8_t due_flags; /* of the next segment; 0: none is due */
    uint64_t received; /* bytes of payload */
} replica;

static void segment_write(struct rte_mbuf *m, uint8_t flags)
{
    const struct clients_options *o = replica.clients;
    struct wire_eth *eth = rte_pktmbuf_mtod(m, struct wire_eth *);
    struct wire_ip4 *ip = (struct wire_ip4 *)(eth + 1);
    struct wire_tcp *tcp = (struct wire_tcp *)(ip + 1);
    uint8_t *end = (uint8_t *)(tcp + 1);
    end += tcp_options_put_ts(end, 1, replica.ts_echo);
    if (flags & RTE_TCP_SYN_FLAG) {
        end += tcp_options_put_mss(end, CLIENTS_MTU - 40);
        end += tcp_options_put_sack_permitted(end);
        end += tcp_options_put_scale(end, WINDOW_SCALE);
    }
    *tcp = (struct wire_tcp){.src = wire16(replica.port),
                             .dst = wire16(o->node_port),
                             .seq = wire32(replica.seq),
                             .ack = wire32(replica.ack),
                             .offset = (uint8_t)((end - (uint8_t *)tcp) / 4 << 4),
                             .flags = flags,
                             .window = UINT16_MAX};
    uint32_t len = flags & RTE_TCP_PSH_FLAG ? sizeof(PSYNC) - 1 : 0;
    end = mempcpy(end, PSYNC, len);
    replica.seq += len + (flags == RTE_TCP_SYN_FLAG);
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
    m->hash.rss = replica.hash;
    m->ol_flags =
        RTE_MBUF_F_RX_IP_CKSUM_GOOD | RTE_MBUF_F_RX_L4_CKSUM_GOOD | RTE_MBUF_F_RX_RSS_HASH;
}

static void segment_read(const struct rte_mbuf *m, const struct wire_tcp *tcp)
{
    uint32_t header_len = (tcp->offset >> 4) * 4u, len = m->pkt_len - (uint32_t)TCP_AT - header_len;
    bool syn = tcp->flags & RTE_TCP_SYN_FLAG;
    struct tcp_options options = {0};
    tcp_options_parse((const uint8_t *)(tcp + 1), header_len - sizeof(*tcp), syn, &options);
    replica.ts_echo = options.ts_val;
    uint32_t known = replica.ack - wire32(tcp->seq);
    if (syn) {
        replica.ack = wire32(tcp->seq) + 1;
        replica.due_flags = RTE_TCP_ACK_FLAG | RTE_TCP_PSH_FLAG;
    } else if (tcp->flags & RTE_TCP_FIN_FLAG) {
        replica.due_flags = RTE_TCP_RST_FLAG;
    } else if (len > 0) {
        uint32_t fresh = known < len ? len - known : 0;
        replica.ack += fresh;
        replica.received += fresh;
        replica.due_flags = RTE_TCP_ACK_FLAG;
    }
}

static uint16_t replica_rx(struct port_queue *q, struct rte_mbuf **pkts, uint16_t n)
{
    uint16_t count = replica.inner.rx(q, pkts, n);
    if (replica.due_flags == 0 || count == n || !(pkts[count] = rte_pktmbuf_alloc(q->pool)))
        return count;
    segment_write(pkts[count++], replica.due_flags);
    replica.due_flags = 0;
    return count;
}

static uint16_t replica_tx(struct port_queue *q, struct rte_mbuf **pkts, uint16_t n)
{
    uint16_t others = 0;
    for (uint16_t i = 0; i < n; i++) {
        const struct wire_eth *eth = rte_pktmbuf_mtod(pkts[i], const struct wire_eth *);
        const struct wire_tcp *tcp = (const void *)((const uint8_t *)eth + TCP_AT);
        if (eth->type == wire16(WIRE_TYPE_IP4) && tcp->dst == wire16(replica.port)) {
            segment_read(pkts[i], tcp);
            rte_pktmbuf_free(pkts[i]);
        } else {
            pkts[others++] = pkts[i];
        }
    }
    if (others > 0)
        (void)replica.inner.tx(q, pkts, others);
    return n;
}

/* On the main thread, in place of the control thread. */
static void seat_run(struct replica_seat *seat, struct seat_mail *mail, void *control)
{
    struct node *node = replica.node;
    CHECK(mail == &seat->ask); /* otherwise the node has disconnected the replica */
    seat->answered = REPLICA_CONTINUE;
    seat->place = 0;
    seat->from = repl_log_end(node->repl_log);
    atomic_store(&node->repl.replicas[0].card, &seat->card);
    atomic_store(&node->repl.places, 1);
    CHECK(repl_log_open(node->repl_log, &seat->log, seat->from));
    seat_mail_post_lcore(&seat->answer);
}

void engine_replica_attach(struct engine_node *n)
{
    struct port_queue *q = engine_port_queue(n->ports[0]);
    const struct clients_options *o = &engine_port_options(n->ports[0])->clients;
    struct flow_tuple tuple = {.remote = ip_addr_from4(wire32(o->ip)),
                               .local = ip_addr_from4(wire32(o->node_ip)),
                               .remote_port = CLIENTS_PORT_MIN,
                               .local_port = o->node_port};
    do {
        replica.port = --tuple.remote_port;
        replica.hash = flow_hash(o->steering, &tuple);
    } while (flow_owner_of_hash(o->steering, replica.hash) != 0);
    replica.node = &n->node;
    replica.clients = o;
    replica.inner = *q;
    q->rx = replica_rx;
    q->tx = replica_tx;
    n->node.replica_seat_run = seat_run;
}

bool engine_replica_catch_up(void)
{
    if (replica.seq == 0)
        replica.due_flags = RTE_TCP_SYN_FLAG;
    if (replica.received == 0)
        return false;
    struct replica_link *link = replica.node->workers[0]->replicas->links;
    CHECK(link && link->seat);
    uint64_t offset = link->seat->from + replica.received - strlen(CONTINUE);
    bool complete = offset == repl_log_end(replica.node->repl_log) && replica.due_flags == 0;
    /* A replica that loads its snapshot is sent nothing. */
    link->phase = complete ? REPLICA_PHASE_LOADING : REPLICA_PHASE_ONLINE;
    link->sync_logged_us = INT64_MAX; /* keeps progress reports out of the output */
    return complete;
}
