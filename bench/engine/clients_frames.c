#include <stdio.h>
#include <rte_mbuf.h>
#include "check.h"
#include "clients_private.h"
#include "tcp_options.h"

#define IP4_BYTES 20
#define TCP_BYTES (20 + TCP_OPTION_TS_LEN)
#define TCP_AT (WIRE_ETH_LEN + IP4_BYTES)
#define HEADER_BYTES (TCP_AT + TCP_BYTES)
#define WINDOW 0xffff
#define WINDOW_SCALE 7
#define ACK_BYTES 8000     /* a long reply is acknowledged after this many bytes */
#define QUICK_ACKS 64      /* after a retransmission */
#define REPLY_SAMPLE 0x1e0 /* replies are checked when these sequence number bits are 0 */
#define FLAG_FIN 1
#define FLAG_SYN 2
#define FLAG_RST 4
#define FLAG_PSH 8
#define FLAG_ACK 16

static_assert(HEADER_BYTES == CLIENTS_HEADER_BYTES, "header size mismatch");

static inline void ready_push(struct clients *c, uint32_t number)
{
    uint32_t at = c->ready_first + c->ready_count++;
    c->ready[at < c->options.connections ? at : at - c->options.connections] = number;
}

static inline uint32_t ready_pop(struct clients *c)
{
    uint32_t number = c->ready[c->ready_first];
    c->ready_first = c->ready_first + 1 == c->options.connections ? 0 : c->ready_first + 1;
    c->ready_count--;
    return number;
}

/* ---- frames to the node ---- */

static void header_init(const struct clients *c, uint8_t *frame, uint8_t flags)
{
    struct wire_eth *eth = (struct wire_eth *)frame;
    struct wire_ip4 *ip = (struct wire_ip4 *)(eth + 1);
    struct wire_tcp *tcp = (struct wire_tcp *)(ip + 1);
    memcpy(eth->dst, c->options.node_mac, 6);
    memcpy(eth->src, c->options.mac, 6);
    eth->type = wire16(WIRE_TYPE_IP4);
    *ip = (struct wire_ip4){.version_ihl = 0x45,
                            .fragment = wire16(0x4000),
                            .ttl = 64,
                            .proto = 6,
                            .dst = wire32(c->options.node_ip)};
    *tcp = (struct wire_tcp){.dst = wire16(c->options.node_port),
                             .offset = TCP_BYTES / 4 << 4,
                             .flags = flags,
                             .window = wire16(WINDOW)};
    tcp_options_put_ts(frame + TCP_AT + 20, 1, 0);
}

/* Fills in the per-segment fields. The timestamp echo is the last word of the header. */
static inline void header_fill(struct clients *c, uint8_t *frame, uint32_t number, uint32_t len)
{
    struct clients_connection *conn = &c->connections[number];
    struct wire_ip4 *ip = (struct wire_ip4 *)(frame + WIRE_ETH_LEN);
    struct wire_tcp *tcp = (struct wire_tcp *)(ip + 1);
    ip->total_len = wire16((uint16_t)(len - WIRE_ETH_LEN));
    ip->src = clients_ip(c, number);
    tcp->src = wire16(clients_port(&c->options, number));
    tcp->seq = wire32(conn->client.seq);
    tcp->ack = wire32(conn->client.ack);
    memcpy(frame + HEADER_BYTES - 4, &conn->ts_echo, 4);
    conn->acked = conn->client.ack;
}

static inline void frame_end(struct rte_mbuf *m, uint32_t len, uint32_t hash)
{
    m->data_len = (uint16_t)len;
    m->pkt_len = len;
    m->hash.rss = hash;
    m->ol_flags =
        RTE_MBUF_F_RX_IP_CKSUM_GOOD | RTE_MBUF_F_RX_L4_CKSUM_GOOD | RTE_MBUF_F_RX_RSS_HASH;
}

static void syn_write(struct clients *c, struct rte_mbuf *m)
{
    while (!c->connections[c->next_open].ours)
        c->next_open++;
    uint32_t number = c->next_open++;
    struct clients_connection *conn = &c->connections[number];
    uint8_t options[TCP_OPTIONS_MAX];
    size_t len = tcp_options_put_mss(options, CLIENTS_MTU - 40);
    len += tcp_options_put_sack_permitted(options + len);
    len += tcp_options_put_ts(options + len, 1, 0);
    len += tcp_options_put_scale(options + len, WINDOW_SCALE);
    uint8_t *frame = rte_pktmbuf_mtod(m, uint8_t *);
    uint32_t frame_len = TCP_AT + 20 + (uint32_t)len;
    header_init(c, frame, FLAG_SYN);
    header_fill(c, frame, number, frame_len);
    struct wire_tcp *tcp = (struct wire_tcp *)(frame + TCP_AT);
    tcp->ack = 0;
    tcp->offset = (uint8_t)((20 + len) / 4 << 4);
    memcpy(tcp + 1, options, len);
    frame_end(m, frame_len, conn->hash);
    conn->client.seq++;
    c->unopened--;
}

static void bare_write(struct clients *c, struct rte_mbuf *m, uint32_t number, uint8_t flags)
{
    uint8_t *frame = rte_pktmbuf_mtod(m, uint8_t *);
    header_init(c, frame, flags);
    header_fill(c, frame, number, HEADER_BYTES);
    frame_end(m, HEADER_BYTES, c->connections[number].hash);
}

static void ack_write(struct clients *c, struct rte_mbuf *m)
{
    uint32_t number = c->acks[--c->ack_count];
    c->connections[number].ack_due = false;
    bare_write(c, m, number, FLAG_ACK);
}

static void arp_write(struct clients *c, struct rte_mbuf *m)
{
    struct wire_eth *eth = rte_pktmbuf_mtod(m, struct wire_eth *);
    struct wire_arp *arp = (struct wire_arp *)(eth + 1);
    memcpy(eth->dst, c->options.node_mac, 6);
    memcpy(eth->src, c->options.mac, 6);
    eth->type = wire16(WIRE_TYPE_ARP);
    *arp = (struct wire_arp){.hardware = wire16(1),
                             .protocol = wire16(WIRE_TYPE_IP4),
                             .hardware_len = 6,
                             .protocol_len = 4,
                             .op = wire16(2),
                             .sender = c->arp_requested,
                             .target = wire32(c->options.node_ip)};
    memcpy(arp->sender_mac, c->options.mac, 6);
    memcpy(arp->target_mac, c->options.node_mac, 6);
    frame_end(m, WIRE_ETH_LEN + sizeof(struct wire_arp), 0);
    m->ol_flags = 0;
    c->arp_requested = 0;
}

static inline void turn_write(struct clients *c, struct rte_mbuf *m)
{
    if (c->turn_left == 0) {
        c->turn = ready_pop(c);
        c->turn_left = c->requests.plan.pipeline;
        c->turns--;
    }
    struct clients_connection *conn = &c->connections[c->turn];
    uint32_t count =
        c->turn_left < c->requests.per_segment ? c->turn_left : c->requests.per_segment;
    uint8_t *frame = rte_pktmbuf_mtod(m, uint8_t *);
    memcpy(frame, c->header, HEADER_BYTES);
    struct requests_written w = requests_write(&c->requests, frame + HEADER_BYTES, count);
    header_fill(c, frame, c->turn, HEADER_BYTES + w.bytes);
    frame_end(m, HEADER_BYTES + w.bytes, conn->hash);
    conn->client.seq += w.bytes;
    conn->client.owed_bytes += w.reply_bytes;
    c->turn_left -= count;
}

static void workload_turn_write(struct clients *c, struct rte_mbuf *m)
{
    if (c->turn_left == 0) {
        c->turn = ready_pop(c);
        c->turns--;
    }
    struct clients_connection *conn = &c->connections[c->turn];
    uint8_t *frame = rte_pktmbuf_mtod(m, uint8_t *);
    memcpy(frame, c->header, HEADER_BYTES);
    uint32_t len = clients_workload_write(c, frame + HEADER_BYTES);
    header_fill(c, frame, c->turn, HEADER_BYTES + len);
    frame_end(m, HEADER_BYTES + len, conn->hash);
    conn->client.seq += len;
}

uint32_t clients_ready(const struct clients *c)
{
    uint32_t others = (c->arp_requested != 0) + c->unopened + c->ack_count;
    if (likely_false(c->leaving))
        return others + c->ready_count;
    uint32_t waiting = c->options.connections - c->ready_count - c->out_count;
    uint32_t most = CLIENTS_FRAMES_MAX / c->frames_per_turn;
    uint32_t turns = c->turns < c->ready_count ? (uint32_t)c->turns : c->ready_count;
    turns = most <= waiting ? 0 : turns < most - waiting ? turns : most - waiting;
    uint32_t begun = (c->turn_left + c->requests.per_segment - 1) / c->requests.per_segment;
    return others + begun + turns * c->frames_per_turn;
}

void clients_write(struct clients *c, struct rte_mbuf *m)
{
    if (likely_false(c->arp_requested != 0))
        arp_write(c, m);
    else if (likely_false(c->unopened > 0))
        syn_write(c, m);
    else if (likely_false(c->ack_count > 0))
        ack_write(c, m);
    else if (likely_false(c->leaving))
        bare_write(c, m, ready_pop(c), FLAG_RST | FLAG_ACK);
    else if (likely_false(c->workload != NULL))
        workload_turn_write(c, m);
    else
        turn_write(c, m);
}

/* ---- frames from the node ---- */

static bool reply_wrong(const struct wire_tcp *tcp, uint32_t len)
{
    const char *text = (const char *)tcp + (tcp->offset >> 4) * 4;
    fprintf(stderr, "unexpected segment from the node (TCP flags %d): %.*s\n", tcp->flags, (int)len,
            text);
    return false;
}

static bool connection_lost(const struct clients *c, const struct clients_connection *conn)
{
    if (conn->open)
        fputs("the node closed a connection\n", stderr);
    else
        fprintf(stderr, "the node refused a connection to port %u\n", c->options.node_port);
    return false;
}

static bool handshake_take(struct clients *c, uint32_t number, const struct wire_tcp *tcp)
{
    struct clients_connection *conn = &c->connections[number];
    struct tcp_options o = {0};
    if (tcp->flags & (FLAG_FIN | FLAG_RST))
        return connection_lost(c, conn);
    tcp_options_parse((const uint8_t *)(tcp + 1), (tcp->offset >> 4) * 4u - 20, true, &o);
    if (tcp->flags != (FLAG_SYN | FLAG_ACK) || !o.has_ts)
        return reply_wrong(tcp, 0);
    if (conn->open)
        return true; /* a retransmitted SYN-ACK */
    conn->client.ack = conn->acked = wire32(tcp->seq) + 1;
    conn->ts_echo = wire32(o.ts_val);
    conn->open = true;
    ready_push(c, number);
    return true;
}

static bool other_take(struct clients *c, const struct wire_eth *eth, uint32_t len)
{
    const struct wire_arp *arp = (const struct wire_arp *)(eth + 1);
    if (len >= sizeof(*eth) + sizeof(*arp) && eth->type == wire16(WIRE_TYPE_ARP) &&
        arp->op == wire16(1) && wire32(arp->target) - c->options.ip <= c->numbers / CLIENTS_PORTS)
        c->arp_requested = arp->target;
    return true;
}

/* Checks the first bytes of a sample of the replies; checking all would load every payload cache
 * line. A wrong reply that is not too long is detected here, or as a stalled client.
 * Retransmissions are skipped, because they may answer a request of an earlier plan. */
static inline bool reply_good(const struct clients *c, const struct clients_connection *conn,
                              const struct wire_tcp *tcp, uint32_t len)
{
    const struct requests *r = &c->requests;
    if (likely_true((conn->client.seq & REPLY_SAMPLE) != 0 || len < sizeof(r->request.reply) ||
                    conn->client.owed_bytes != r->plan.pipeline * r->request.reply_bytes ||
                    wire32(tcp->seq) != conn->client.ack))
        return true;
    const char *text = (const char *)tcp + (tcp->offset >> 4) * 4;
    return r->plan.sets_percent > 0 ||
           memcmp(text, r->request.reply, sizeof(r->request.reply)) == 0;
}

/* Like engine_client_take(), for replies whose length is not known in advance. */
static enum engine_progress workload_segment_take(struct clients *c, uint32_t number,
                                                  const struct rte_mbuf *m, uint32_t seq,
                                                  uint32_t len)
{
    struct engine_client *client = &c->connections[number].client;
    uint32_t known = client->ack - seq;
    if (known > INT32_MAX)
        return ENGINE_GAP;
    len = len > known ? len - known : 0;
    client->ack += len;
    return clients_workload_take(c, number, m, len);
}

/* A retransmission timeout, as after a preemption, leaves the node with a congestion window of less
 * than ACK_BYTES. It would then retransmit for ever. */
static inline bool ack_is_needed(struct clients_connection *conn, uint32_t len, bool duplicate)
{
    if (len > 0 && duplicate)
        conn->quick_acks = QUICK_ACKS;
    if (len == 0 || conn->quick_acks == 0)
        return conn->client.ack - conn->acked > ACK_BYTES;
    conn->quick_acks--;
    return true;
}

bool clients_take(struct clients *c, const struct rte_mbuf *m)
{
    const struct wire_eth *eth = rte_pktmbuf_mtod(m, const struct wire_eth *);
    const struct wire_ip4 *ip = (const struct wire_ip4 *)(eth + 1);
    const struct wire_tcp *tcp = (const struct wire_tcp *)(ip + 1);
    if (likely_false(eth->type != wire16(WIRE_TYPE_IP4) || m->data_len < TCP_AT + 20))
        return other_take(c, eth, m->data_len);
    uint32_t number = (wire32(ip->dst) - c->options.ip) * CLIENTS_PORTS +
                      (uint32_t)wire16(tcp->dst) - c->options.port;
    if (likely_false(number >= c->numbers || ip->proto != 6 || c->leaving))
        return true;
    struct clients_connection *conn = &c->connections[number];
    if (likely_false(tcp->flags & (FLAG_SYN | FLAG_FIN | FLAG_RST)))
        return handshake_take(c, number, tcp);
    uint32_t len = wire16(ip->total_len) - IP4_BYTES - (tcp->offset >> 4) * 4u;
    if (likely_false(c->workload == NULL && !reply_good(c, conn, tcp, len)))
        return reply_wrong(tcp, len);
    uint32_t expected = conn->client.ack;
    enum engine_progress progress = likely_false(c->workload != NULL)
                                        ? workload_segment_take(c, number, m, wire32(tcp->seq), len)
                                        : engine_client_take(&conn->client, wire32(tcp->seq), len);
    if (likely_false(progress >= ENGINE_GAP))
        return progress == ENGINE_GAP || reply_wrong(tcp, len);
    memcpy(&conn->ts_echo, (const uint8_t *)tcp + 24, 4);
    bool sends = number == c->turn && c->turn_left > 0;
    if (progress == ENGINE_ANSWERED && !sends) {
        c->answered += c->requests.plan.pipeline;
        ready_push(c, number);
    } else if (ack_is_needed(conn, len, conn->client.ack == expected) && !conn->ack_due) {
        conn->ack_due = true;
        c->acks[c->ack_count++] = number;
    }
    return true;
}

void clients_header_init(struct clients *c)
{
    header_init(c, c->header, FLAG_PSH | FLAG_ACK);
}
