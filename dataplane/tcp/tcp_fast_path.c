/* A request and its reply on a connection that stands, with nothing unusual about it: from the
 * frame to the receive queue, and from stream.out to the frame, in one go each. They do what
 * tcp_input.c, tcp_ack.c and tcp_rx.c, or tcp_output.c and tcp_emit.c, would do with the same
 * segment, and leave everything else to them before they have changed anything. */
#include "hot.h"
#include "net_fast_path.h"
#include "tcp_engine.h"

/* What a connection may have: all flags that are not here mean that something is going on. */
#define FAST_PATH_FLAGS                                                                \
    (TCPF_TS | TCPF_SACK | TCPF_SCALE | TCPF_ACTIVE | TCPF_SYN_RESENT | TCPF_ACK_NOW | \
     TCPF_ACK_LATER | TCPF_REORDERED | TCPF_RTT_TIMING | TCPF_CURSOR | TCPF_IN_FLUSH | \
     TCPF_IN_DELIVER | TCPF_TAIL_TIMER)

#define HEADER_LEN 20u
#define HEADER_WITH_TS_LEN 32u

static inline bool conn_allows_fast_path(const struct tcp_conn *c)
{
    return c->state == TCP_ESTABLISHED && (c->flags & ~(uint32_t)FAST_PATH_FLAGS) == 0 &&
           !c->board && !c->ooo;
}

static inline uint32_t header_len(const struct tcp_conn *c)
{
    return c->flags & TCPF_TS ? HEADER_WITH_TS_LEN : HEADER_LEN;
}

/* --- in --- */

/* addresses: source and destination as they stand in the header. */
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

/* Of a port that does not hash, or not as we do. */
static hot_noinline uint32_t hash_of(const struct tcp *t, const uint8_t *addresses,
                                     const struct wire_tcp *h)
{
    struct flow_tuple tuple = {.remote = ip_addr_from4(net_word4(addresses)),
                               .local = ip_addr_from4(net_word4(addresses + 4)),
                               .remote_port = wire16(h->src),
                               .local_port = wire16(h->dst)};
    return flow_hash(t->config.steering, &tuple);
}

/* All that was sent is acknowledged. Round trips that are shorter than a millisecond are measured
 * once in one: the timeout is 200 of them at least. One that has grown by losses, or is a guess,
 * ends with the first. */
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

/* The first and only one that is unread. m: from the Ethernet header on. */
static inline void request_queue(struct tcp *t, struct tcp_conn *c, struct rte_mbuf *m,
                                 uint32_t len)
{
    m->data_off = (uint16_t)(m->data_off + m->data_len - len);
    m->data_len = (uint16_t)len;
    m->pkt_len = len;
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

/* False: nothing has changed. */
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
    if (!c || !conn_allows_fast_path(c) || c->rx_head || c->dup_acks)
        return false;
    uint32_t hlen = header_len(c), len = l4_len - hlen;
    uint32_t seq = wire32(h->seq), acked = c->snd_max - c->snd_una;
    /* Length of the header, ACK, and PSH or not. */
    if (l4_len < hlen || h->offset != hlen << 2 || (h->flags & ~FLAG_PSH) != FLAG_ACK ||
        seq != c->rcv_nxt || wire32(h->ack) != c->snd_max ||
        (int32_t)(c->rcv_edge - seq) < (int32_t)len)
        return false;
    /* What waits to be sent, or was sent twice, is not for here; nor is an ACK that says nothing.
     */
    if (acked ? acked != c->stream.out.len || !(c->flags & TCPF_RTT_TIMING) : len == 0)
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
    if (len)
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
    /* Addresses may have gone whose connections are still there. */
    if (likely_false(t->sweep))
        return 0;
    uint64_t mac = net_word8(t->nif->config.mac) & NET_MAC_BITS;
    uint16_t done = 0;
    while (done < count && frame_input(t, mac, frames[done]))
        done++;
    t->stats.segments_in += done;
    return done;
}

/* --- out --- */

/* The window field, as long as it stands where it stood. False: it may have to move. */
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

/* Into the frame field by field: a copy of what was just written in smaller parts would wait. */
static inline void reply_header_put(const struct tcp *t, const struct tcp_conn *c, uint8_t *tcp,
                                    uint32_t hlen, uint32_t window, uint32_t sum)
{
    uint32_t last = sum; /* no urgent pointer */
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

/* Most are short: 32 to 64 bytes in two overlapping pieces. */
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

/* One segment, and nothing else under way: neither ours nor a change of the peer's way. */
static inline bool reply_allows_fast_path(const struct tcp *t, const struct tcp_conn *c, size_t len)
{
    return conn_allows_fast_path(c) && c->snd_una == c->snd_max && len < tcp_payload_max(c) &&
           len <= c->snd_wnd && len <= c->cc.cwnd_bytes && len <= t->reply_bytes_max &&
           c->rtt.backoff == 0 && now_ms32(t) - c->last_tx_ms <= c->rtt.rto_ms &&
           net_fast_path_resolved(t->nif, &c->path);
}

/* ts: TCPF_TS of the connection, so that the compiler makes both variants. */
static inline __attribute__((always_inline)) void
reply_put(struct tcp *t, struct tcp_conn *c, struct rte_mbuf *m, uint32_t window, bool ts)
{
    const uint8_t *bytes = outbuf_whole(&c->stream.out);
    uint32_t len = (uint32_t)c->stream.out.len, hlen = ts ? HEADER_WITH_TS_LEN : HEADER_LEN;
    struct net_fast_send s = {
        .src = c->key.local4, .dst = c->key.remote4, .l4_len = hlen + len, .tcp_len = hlen};
    uint8_t *tcp = (uint8_t *)m->buf_addr + RTE_PKTMBUF_HEADROOM;
    uint16_t sum = net_fast_put(t->nif, &c->path, m, &s);
    reply_header_put(t, c, tcp, hlen, window, sum);
    payload_copy(tcp + hlen, bytes, len);
}

bool tcp_fast_path_reply(struct tcp *t, struct tcp_conn *c)
{
    size_t len = c->stream.out.len;
    uint32_t window;
    if (!outbuf_whole(&c->stream.out) || !reply_allows_fast_path(t, c, len) ||
        !window_stays(c, &window))
        return false;
    struct rte_mbuf *m = tcp_mbuf_take(t);
    if (likely_false(!m))
        return false;
    if (likely_true(c->flags & TCPF_TS))
        reply_put(t, c, m, window, true);
    else
        reply_put(t, c, m, window, false);
    reply_sent(t, c, (uint32_t)len);
    net_send(t->nif, m);
    return true;
}
