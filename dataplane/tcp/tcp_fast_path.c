/* TCP fast path for a request and its reply on an established connection: one function takes a
 * frame to the receive queue, and another takes stream.out to a frame. The result must equal that
 * of the slow path (tcp_input.c, tcp_ack.c and tcp_rx.c; tcp_output.c and tcp_emit.c). Both
 * functions fall back to it before they modify any state. */
#include "hot.h"
#include "net_fast_path.h"
#include "tcp_engine.h"

/* The connection flags that the fast path allows. */
#define FAST_PATH_FLAGS                                                                \
    (TCPF_TS | TCPF_SACK | TCPF_SCALE | TCPF_ACTIVE | TCPF_SYN_RESENT | TCPF_ACK_NOW | \
     TCPF_ACK_LATER | TCPF_REORDERED | TCPF_RTT_TIMING | TCPF_CURSOR | TCPF_IN_FLUSH | \
     TCPF_IN_DELIVER | TCPF_TAIL_TIMER)

#define IP_ECT_0 2
#define HEADER_LEN 20u
#define HEADER_WITH_TS_LEN 32u
#define BULK_BYTES 1024u /* such segments sample the RTT for a growing receive window */

static inline bool conn_allows_fast_path(const struct tcp_conn *c, bool ecn)
{
    const uint32_t allowed = FAST_PATH_FLAGS | (ecn ? (uint32_t)TCPF_ECN : 0);
    return c->state == TCP_ESTABLISHED && (c->flags & ~allowed) == 0 && !c->board && !c->ooo;
}

static inline uint32_t header_len(const struct tcp_conn *c)
{
    return c->flags & TCPF_TS ? HEADER_WITH_TS_LEN : HEADER_LEN;
}

/* --- input --- */

/* addresses points to the source and destination address in the IP header. */
static inline struct tcp_conn *conn_find(const struct tcp *t, uint32_t hash,
                                         const uint8_t *addresses, uint32_t ports)
{
    for (uint32_t n = *tcp_table_bucket(t, hash); n != 0 && !(n & TCP_NUMBER_WAIT);) {
        struct tcp_conn *c = conn_at(t, n);
        if (c->key.hash == hash)
            return c->key.remote4 == net_word4(addresses) &&
                           c->key.local4 == net_word4(addresses + 4) &&
                           net_word4(&c->key.local_port) == ports
                       ? c
                       : NULL;
        n = c->key.next;
    }
    return NULL;
}

/* Computes the flow hash if the port supplied no usable RSS hash. */
static hot_noinline uint32_t hash_of(const struct tcp *t, const uint8_t *addresses,
                                     const struct wire_tcp *h)
{
    struct flow_tuple tuple = {.remote = ip_addr_from4(net_word4(addresses)),
                               .local = ip_addr_from4(net_word4(addresses + 4)),
                               .remote_port = wire16(h->src),
                               .local_port = wire16(h->dst)};
    return flow_hash(t->config.steering, &tuple);
}

/* Handles an ACK for all data in flight. The RTT is sampled at most once per millisecond, which is
 * enough for a minimum RTO of 200 ms. An initial or backed-off RTO is always updated from the first
 * sample. */
static inline void all_acked(struct tcp *t, struct tcp_conn *c, uint32_t acked)
{
    if (c->last_rx_ms != now_ms32(t) || c->rtt.backoff || !c->rtt.srtt_us)
        tcp_rtt_sample(&c->rtt, (uint32_t)t->now_us - c->rtt_start_us);
    outbuf_drop_reuse(&c->stream.out, acked);
    c->snd_una = c->snd_max;
    c->progress_ms = now_ms32(t);
    c->tries = 0;
    c->flags &= ~(uint32_t)(TCPF_RTT_TIMING | TCPF_TAIL_TIMER);
    tcp_timer_disarm(c, TCP_TIMER_RTX);
}

static inline void headers_strip(struct rte_mbuf *m, uint32_t payload_len)
{
    m->data_off = (uint16_t)(m->data_off + m->data_len - payload_len);
    m->data_len = (uint16_t)payload_len;
    m->pkt_len = payload_len;
}

/* Makes the last len bytes of frame m the content of the empty receive queue. */
static inline void request_queue(struct tcp *t, struct tcp_conn *c, struct rte_mbuf *m,
                                 uint32_t len)
{
    headers_strip(m, len);
    c->rx_head = m;
    c->rx_bytes = len;
    c->rx_mbufs = 1;
    c->rcv_nxt += len;
    if (len > c->rcv_mss)
        c->rcv_mss = (uint16_t)(len < c->mss ? len : c->mss);
    t->rx_bytes += len;
    t->rx_mbufs++;
    t->stats.bytes_in += len;
    c->flags |= TCPF_ACK_LATER;
}

/* Queues the last len bytes of frame m after any unread data, as in a bulk transfer. */
static hot_noinline void request_append(struct tcp *t, struct tcp_conn *c, struct rte_mbuf *m,
                                        uint32_t len)
{
    struct tcp_segment s; /* only what tcp_rx_in_order() reads */
    headers_strip(m, len);
    const uint8_t *payload = rte_pktmbuf_mtod(m, const uint8_t *);
    s.m = m;
    s.len = len;
    s.options.has_ts = c->flags & TCPF_TS;
    s.options.ts_ecr = s.options.has_ts ? wire32(net_word4(payload - 4)) : 0;
    c->flags |= TCPF_ACK_LATER;
    tcp_rx_in_order(t, c, &s);
}

/* Returns false, with no state modified, if the frame needs the slow path. */
static inline bool frame_input(struct tcp *t, uint64_t mac, struct rte_mbuf *m)
{
    uint32_t l4_len;
    if (!net_fast_frame(mac, m, &l4_len))
        return false;
    const struct wire_tcp *h = rte_pktmbuf_mtod_offset(m, const struct wire_tcp *, NET_FAST_TCP_AT);
    const uint8_t *options = (const uint8_t *)(h + 1);
    const uint8_t *addresses = (const uint8_t *)h - 8;
    uint32_t hash =
        likely_true(m->ol_flags & RTE_MBUF_F_RX_RSS_HASH) ? m->hash.rss : hash_of(t, addresses, h);
    struct tcp_conn *c = conn_find(t, hash, addresses, wire32(net_word4(&h->src)));
    /* ECN acts only on CE, which net_fast_frame() rejects, and on the flags ECE and CWR. */
    if (!c || !conn_allows_fast_path(c, true) || c->dup_acks)
        return false;
    uint32_t hlen = header_len(c), len = l4_len - hlen;
    uint32_t seq = wire32(h->seq), acked = c->snd_max - c->snd_una;
    /* Check the data offset, and that ACK is the only flag except PSH. */
    if (l4_len < hlen || h->offset != hlen << 2 || (h->flags & ~FLAG_PSH) != FLAG_ACK ||
        seq != c->rcv_nxt || wire32(h->ack) != c->snd_max ||
        (int32_t)(c->rcv_edge - seq) < (int32_t)len)
        return false;
    /* Leave unsent data, retransmitted data and pure ACKs without progress to the slow path, and
     * also new ACKs while input is unread. */
    if (acked ? acked != c->stream.out.len || !(c->flags & TCPF_RTT_TIMING) || c->rx_head
              : len == 0)
        return false;
    if (t->rx_bytes + len > t->config.rx_memory_bytes || t->rx_mbufs >= t->rx_mbufs_max)
        return false;
    if (c->flags & TCPF_TS) {
        uint32_t ts_val = wire32(net_word4(options + 4));
        if (net_word4(options) != wire32(TCP_OPTION_TS_WORD) || seq_lt(ts_val, c->ts_recent))
            return false;
        if (seq_leq(seq, c->last_ack_sent))
            c->ts_recent = ts_val;
    }
    c->snd_wl1 = seq;
    c->snd_wnd = (uint32_t)wire16(h->window) << c->snd_scale;
    if (c->snd_wnd > c->snd_wnd_max)
        c->snd_wnd_max = c->snd_wnd;
    if (acked)
        all_acked(t, c, acked);
    c->last_rx_ms = now_ms32(t);
    if (likely_false(c->rx_head || (len >= BULK_BYTES && c->window)))
        request_append(t, c, m, len);
    else if (len)
        request_queue(t, c, m, len);
    else
        tcp_mbuf_give(t, m);
    tcp_conn_event(t, c, (acked ? TCP_EV_DRAINED : 0) | (len ? TCP_EV_READABLE : 0));
    tcp_conn_flush_later(t, c);
    return true;
}

uint16_t tcp_fast_path_input(void *l4, struct rte_mbuf **frames, uint16_t count)
{
    struct tcp *t = l4;
    tcp_clock(t);
    /* During a sweep, connections may still exist for addresses that were removed. */
    if (likely_false(t->sweep))
        return 0;
    uint64_t mac = net_word8(t->nif->config.mac) & NET_MAC_BITS;
    uint16_t done = 0;
    while (done < count && frame_input(t, mac, frames[done]))
        done++;
    t->stats.segments_in += done;
    t->stats.fast_path_in += done;
    return done;
}

/* --- output --- */

/* Computes the window field for an unchanged right edge. Returns false if the edge may have to
 * advance. */
static inline bool window_stays(const struct tcp_conn *c, uint32_t *field)
{
    uint32_t shift = c->flags & TCPF_SCALE ? TCP_RX_SCALE : 0;
    uint32_t window = c->rcv_edge - c->rcv_nxt, whole = shift ? TCP_RX_WINDOW : UINT16_MAX;
    if (window <= whole - whole / TCP_RX_WINDOW_STEPS)
        return false;
    *field = window >> shift;
    return true;
}

static inline void word_put(uint8_t *at, uint32_t v)
{
    v = wire32(v);
    memcpy(at, &v, sizeof(v));
}

/* Writes directly into the frame: copying a header that was just built from narrow stores would
 * stall store forwarding. */
static inline void reply_header_put(const struct tcp *t, const struct tcp_conn *c, uint8_t *tcp,
                                    uint32_t hlen, uint32_t window, uint32_t checksum)
{
    uint32_t last = checksum; /* no urgent pointer */
    word_put(tcp, (uint32_t)c->key.local_port << 16 | c->key.remote_port);
    word_put(tcp + 4, c->snd_max);
    word_put(tcp + 8, c->rcv_nxt);
    word_put(tcp + 12, hlen << 26 | (FLAG_ACK | FLAG_PSH) << 16 | window);
    memcpy(tcp + 16, &last, sizeof(last));
    if (hlen == HEADER_WITH_TS_LEN) {
        word_put(tcp + 20, TCP_OPTION_TS_WORD);
        word_put(tcp + 24, now_ms32(t) + c->ts_offset);
        word_put(tcp + 28, c->ts_recent);
    }
}

/* Most replies are short: copy 32 to 64 bytes with two overlapping moves. */
static inline void payload_copy(uint8_t *to, const uint8_t *from, size_t len)
{
    if (likely_true(len >= 32 && len <= 64)) {
        memcpy(to, from, 32);
        memcpy(to + len - 32, from + len - 32, 32);
    } else {
        memcpy(to, from, len);
    }
}

static inline void reply_sent(struct tcp *t, struct tcp_conn *c, uint32_t len)
{
    uint32_t now_ms = now_ms32(t), end = c->snd_max + len;
    c->flags =
        (c->flags & ~(uint32_t)(TCPF_ACK_NOW | TCPF_ACK_LATER | TCPF_CURSOR)) | TCPF_RTT_TIMING;
    c->last_ack_sent = c->rcv_nxt;
    c->last_tx_ms = c->progress_ms = now_ms;
    c->snd_max = c->rtt_seq = end;
    c->rtt_start_us = (uint32_t)t->now_us;
    t->stats.segments_out++;
    t->stats.bytes_out += len;
    tcp_timer_disarm(c, TCP_TIMER_ACK);
    tcp_timer_arm_alone(t, c);
}

/* The reply must fit in one segment, with nothing in flight and a valid next hop. */
static inline bool reply_allows_fast_path(const struct tcp *t, const struct tcp_conn *c, size_t len)
{
    return c->snd_una == c->snd_max && len < tcp_payload_max(c) && len <= c->snd_wnd &&
           len <= c->cc.cwnd_bytes && len <= t->reply_bytes_max && c->rtt.backoff == 0 &&
           now_ms32(t) - c->last_tx_ms <= c->rtt.rto_ms && net_fast_path_resolved(t->nif, &c->path);
}

/* ts is the connection's TCPF_TS as a constant, so that the compiler specializes both variants. */
static inline __attribute__((always_inline)) void reply_put(struct tcp *t, struct tcp_conn *c,
                                                            struct rte_mbuf *m,
                                                            const uint8_t *bytes, uint32_t window,
                                                            bool ts)
{
    uint32_t len = (uint32_t)c->stream.out.len, hlen = ts ? HEADER_WITH_TS_LEN : HEADER_LEN;
    struct net_fast_send s = {
        .src = c->key.local4, .dst = c->key.remote4, .l4_len = hlen + len, .tcp_len = hlen};
    uint8_t *tcp = (uint8_t *)m->buf_addr + RTE_PKTMBUF_HEADROOM;
    uint16_t checksum = net_fast_put(t->nif, &c->path, m, &s);
    reply_header_put(t, c, tcp, hlen, window, checksum);
    payload_copy(tcp + hlen, bytes, len);
}

/* bytes: all of stream.out. ect: the packet is marked as ECN-capable. */
static inline __attribute__((always_inline)) bool reply_send(struct tcp *t, struct tcp_conn *c,
                                                             const uint8_t *bytes, bool ect)
{
    size_t len = c->stream.out.len;
    uint32_t window;
    if (!reply_allows_fast_path(t, c, len) || !window_stays(c, &window))
        return false;
    struct rte_mbuf *m = tcp_mbuf_take(t);
    if (likely_false(!m))
        return false;
    if (likely_true(c->flags & TCPF_TS))
        reply_put(t, c, m, bytes, window, true);
    else
        reply_put(t, c, m, bytes, window, false);
    if (ect)
        rte_pktmbuf_mtod_offset(m, struct wire_ip4 *, WIRE_ETH_LEN)->tos |= IP_ECT_0;
    reply_sent(t, c, (uint32_t)len);
    if (unlikely(t->nif->marked))
        net_send(t->nif, m);
    else
        net_enqueue(t->nif, m);
    return true;
}

/* A separate function, so that connections without ECN pay nothing for it. A reply that must carry
 * ECE or CWR takes the slow path. */
static hot_noinline hot_flatten bool ecn_reply_send(struct tcp *t, struct tcp_conn *c,
                                                    const uint8_t *bytes)
{
    return conn_allows_fast_path(c, true) && !c->ecn_echo && !c->ecn_reduced &&
           reply_send(t, c, bytes, c->ecn_capable);
}

bool tcp_fast_path_reply(struct tcp *t, struct tcp_conn *c)
{
    const uint8_t *bytes = outbuf_whole(&c->stream.out);
    if (!bytes)
        return false;
    if (likely_true(conn_allows_fast_path(c, false)))
        return reply_send(t, c, bytes, false);
    return c->flags & TCPF_ECN && ecn_reply_send(t, c, bytes);
}
