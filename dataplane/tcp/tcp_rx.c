#include "tcp_engine.h"
#include "tcp_ooo.h"

/* Below this much advertised window consume() asks whether an update is due. */
#define WINDOW_COMFORT 65536u
/* Throttled streams must not exhaust rx_memory_bytes. Once a quarter of it is in use, their windows
 * are limited to this size. A window that was offered earlier cannot be withdrawn, so from half of
 * it on, their data is dropped unless their queue is empty. */
#define WINDOW_THROTTLED 32768u

struct rte_mbuf *tcp_rx_trim_front(struct rte_mbuf *m, uint32_t len)
{
    uint16_t segs = m->nb_segs;
    while (m && len >= m->data_len) {
        struct rte_mbuf *next = m->next;
        len -= m->data_len;
        rte_pktmbuf_free_seg(m);
        m = next;
        segs--;
    }
    if (m) {
        m->nb_segs = segs;
        m->data_off = (uint16_t)(m->data_off + len);
        m->data_len = (uint16_t)(m->data_len - len);
    }
    return m;
}

void tcp_rx_trim_to(struct rte_mbuf *m, uint32_t len)
{
    struct rte_mbuf *head = m;
    uint16_t segs = 1;
    while (len > m->data_len) {
        len -= m->data_len;
        m = m->next;
        segs++;
    }
    m->data_len = (uint16_t)len;
    struct rte_mbuf *rest = m->next;
    m->next = NULL;
    head->nb_segs = segs;
    while (rest) {
        struct rte_mbuf *next = rest->next;
        rte_pktmbuf_free_seg(rest);
        rest = next;
    }
}

bool tcp_rx_coalesce(struct rte_mbuf *tail, struct rte_mbuf *m)
{
    uint16_t len = m->data_len;
    if (len > rte_pktmbuf_tailroom(tail) || !RTE_MBUF_DIRECT(tail) ||
        rte_mbuf_refcnt_read(tail) != 1)
        return false;
    memcpy(rte_pktmbuf_mtod_offset(tail, char *, tail->data_len), rte_pktmbuf_mtod(m, char *), len);
    tail->data_len = (uint16_t)(tail->data_len + len);
    rte_pktmbuf_free_seg(m);
    return true;
}

static bool dsack_pending(const struct tcp *t, const struct tcp_dsack *d)
{
    if (d->conn == 0)
        return false;
    const struct tcp_conn *c = conn_at(t, d->conn);
    return c->state != TCP_CLOSED && (c->flags & TCPF_DSACK);
}

void tcp_rx_duplicate(struct tcp *t, struct tcp_conn *c, uint32_t left, uint32_t right)
{
    if (c->flags & TCPF_DSACK)
        return;
    for (uint32_t i = 0; i < TCP_DSACKS; i++) {
        struct tcp_dsack *d = &t->dsacks[(c->id + i) % TCP_DSACKS];
        if (dsack_pending(t, d))
            continue;
        *d = (struct tcp_dsack){c->id, {left, right}};
        c->flags |= TCPF_DSACK;
        return;
    }
}

struct tcp_block tcp_rx_dsack(const struct tcp *t, const struct tcp_conn *c)
{
    uint32_t i = c->id;
    while (t->dsacks[i % TCP_DSACKS].conn != c->id)
        i++;
    return t->dsacks[i % TCP_DSACKS].block;
}

static uint64_t rx_memory_used(const struct tcp *t)
{
    return t->rx_bytes > t->copies.bytes ? t->rx_bytes : t->copies.bytes;
}

static bool rx_fits(const struct tcp *t, const struct tcp_conn *c, uint32_t len,
                    const struct rte_mbuf *m)
{
    if (likely_false(c->stream.throttled) && c->rx_head &&
        rx_memory_used(t) > t->config.rx_memory_bytes / 2)
        return false;
    return t->rx_bytes + len <= t->config.rx_memory_bytes &&
           !tcp_rx_exceeds(t, m, t->rx_mbufs_max) && c->rx_mbufs + m->nb_segs <= TCP_RX_MBUFS_MAX;
}

/* Below the limits again: by a copy outside of the port's buffers, else without what is out of
 * order. */
static bool rx_make_fit(struct tcp *t, struct tcp_conn *c, uint32_t len, struct rte_mbuf **m)
{
    if (tcp_rx_exceeds(t, *m, t->rx_mbufs_max))
        *m = tcp_copy_out(t, *m);
    if (rx_fits(t, c, len, *m))
        return true;
    tcp_ooo_clear(t, c);
    return rx_fits(t, c, len, *m);
}

static void rx_append(struct tcp *t, struct tcp_conn *c, struct rte_mbuf *m, uint32_t len,
                      uint32_t mbufs)
{
    c->rcv_nxt += len;
    c->rx_bytes += len;
    t->rx_bytes += len;
    tcp_conn_event(t, c, TCP_EV_READABLE);
    if (!c->rx_head) {
        c->rx_head = m;
    } else {
        struct rte_mbuf *tail = tcp_rx_tail(c);
        if (mbufs == 1 && tcp_rx_coalesce(tail, m))
            return;
        tail->next = m;
    }
    c->rx_mbufs = (uint16_t)(c->rx_mbufs + mbufs);
    t->rx_mbufs += mbufs;
    if (c->rx_mbufs > 1)
        c->rx_head->tx_offload = (uintptr_t)(mbufs == 1 ? m : rte_pktmbuf_lastseg(m));
}

void tcp_rx_in_order(struct tcp *t, struct tcp_conn *c, struct tcp_segment *s)
{
    struct rte_mbuf *m = s->m;
    s->m = NULL;
    t->stats.bytes_in += s->len;
    if (c->flags & TCPF_ORPHAN) {
        c->rcv_nxt += s->len;
        rte_pktmbuf_free(m);
        tcp_close_late_data(t, c);
        return;
    }
    if (likely_false(!rx_fits(t, c, s->len, m)) && !rx_make_fit(t, c, s->len, &m)) {
        t->stats.rx_memory_drops++;
        tcp_conn_ack_now(t, c);
        rte_pktmbuf_free(m);
        return;
    }
    if (s->len > c->rcv_mss)
        c->rcv_mss = (uint16_t)(s->len < c->mss ? s->len : c->mss);
    if (likely_false(c->window))
        tcp_window_on_data(t, c, &s->options);
    rx_append(t, c, m, s->len, m->nb_segs);
}

/* What was out of order and continues at rcv_nxt now. */
static void rx_splice(struct tcp *t, struct tcp_conn *c)
{
    uint32_t len, mbufs;
    struct rte_mbuf *m;
    while (c->ooo && (m = tcp_ooo_take(t, c, &len, &mbufs)) != NULL) {
        if (c->flags & TCPF_ORPHAN) {
            c->rcv_nxt += len;
            rte_pktmbuf_free(m);
        } else {
            rx_append(t, c, m, len, mbufs);
        }
    }
}

/* Cuts what lies left of rcv_nxt, right of the window, and behind the peer's FIN. */
static void trim_to_window(struct tcp *t, struct tcp_conn *c, struct tcp_segment *s)
{
    if (seq_lt(s->seq, c->rcv_nxt)) {
        uint32_t dup = c->rcv_nxt - s->seq;
        if (dup > s->len)
            dup = s->len;
        if (dup) {
            tcp_rx_duplicate(t, c, s->seq, s->seq + dup);
            c->flags |= TCPF_ACK_NOW;
        }
        if (dup < s->len)
            s->m = tcp_rx_trim_front(s->m, dup);
        s->seq += dup;
        s->len -= dup;
    }
    uint32_t edge = c->rcv_edge;
    if ((c->flags & TCPF_FIN_KNOWN) && seq_lt(c->rcv_fin_seq, edge))
        edge = c->rcv_fin_seq;
    if (seq_lt(edge, s->seq + s->len)) {
        s->len = seq_lt(s->seq, edge) ? edge - s->seq : 0;
        s->flags &= (uint8_t)~FLAG_FIN;
        c->flags |= TCPF_ACK_NOW;
        if (s->len)
            tcp_rx_trim_to(s->m, s->len);
    }
}

static void rx_payload(struct tcp *t, struct tcp_conn *c, struct tcp_segment *s)
{
    if (s->seq != c->rcv_nxt) {
        tcp_ooo_add(t, c, s);
        c->flags |= TCPF_ACK_NOW;
        return;
    }
    /* RFC 5681, 4.2: an ACK at once when a gap is filled, at least in part. */
    if (c->ooo)
        c->flags |= TCPF_ACK_NOW;
    c->flags |= TCPF_ACK_LATER;
    tcp_rx_in_order(t, c, s);
    if (c->ooo)
        rx_splice(t, c);
}

void tcp_rx_input(struct tcp *t, struct tcp_conn *c, struct tcp_segment *s)
{
    trim_to_window(t, c, s);
    if ((s->flags & FLAG_FIN) && !(c->flags & TCPF_FIN_KNOWN)) {
        c->flags |= TCPF_FIN_KNOWN;
        c->rcv_fin_seq = s->seq + s->len;
    }
    if (s->len)
        rx_payload(t, c, s);
    if ((s->flags & FLAG_FIN) || c->flags & (TCPF_ACK_NOW | TCPF_ACK_LATER))
        tcp_conn_flush_later(t, c);
    if ((s->flags & FLAG_FIN) && c->rcv_nxt != c->rcv_fin_seq)
        c->flags |= TCPF_ACK_NOW;
    if ((c->flags & (TCPF_FIN_KNOWN | TCPF_FIN_RECEIVED)) == TCPF_FIN_KNOWN &&
        c->rcv_nxt == c->rcv_fin_seq) {
        c->flags |= TCPF_FIN_RECEIVED | TCPF_ACK_NOW;
        c->rcv_nxt++;
        tcp_ooo_clear(t, c); /* a peer that sent data behind its FIN */
        tcp_close_fin_received(t, c);
    }
}

struct slice tcp_rx_peek(struct tcp_conn *c)
{
    struct rte_mbuf *m = c->rx_head;
    return m ? slice_from(rte_pktmbuf_mtod(m, uint8_t *), m->data_len) : slice_from(NULL, 0);
}

static __attribute__((noinline)) void consume_part(struct rte_mbuf *m, size_t len)
{
    CHECK(m);
    CHECK(len <= m->data_len);
    m->data_off = (uint16_t)(m->data_off + len);
    m->data_len = (uint16_t)(m->data_len - len);
}

/* RFC 9293, 3.8.6.2.2: an update when the window at least doubles by it, never a small step. */
static __attribute__((noinline)) void window_reopen(struct tcp *t, struct tcp_conn *c)
{
    if (c->state == TCP_CLOSED || (c->flags & TCPF_FIN_RECEIVED))
        return;
    uint32_t edge = tcp_rx_edge(t, c);
    if (edge != c->rcv_edge && edge - c->rcv_nxt >= 2 * (c->rcv_edge - c->rcv_nxt))
        tcp_conn_ack_now(t, c);
}

void tcp_rx_consume(struct tcp *t, struct tcp_conn *c, size_t len)
{
    struct rte_mbuf *m = c->rx_head;
    if (len == 0)
        return;
    if (likely_true(m && len == m->data_len)) {
        c->rx_head = m->next;
        c->rx_mbufs--;
        t->rx_mbufs--;
        if (likely_false(m->next)) {
            m->next->tx_offload = m->tx_offload;
            m->next = NULL;
            m->nb_segs = 1;
        }
        tcp_mbuf_give(t, m);
    } else {
        consume_part(m, len);
    }
    c->rx_bytes -= (uint32_t)len;
    t->rx_bytes -= len;
    if (likely_false(c->rcv_edge - c->rcv_nxt < WINDOW_COMFORT))
        window_reopen(t, c);
}

void tcp_rx_clear(struct tcp *t, struct tcp_conn *c)
{
    while (c->rx_head) {
        struct rte_mbuf *next = c->rx_head->next;
        rte_pktmbuf_free_seg(c->rx_head);
        c->rx_head = next;
    }
    t->rx_bytes -= c->rx_bytes;
    t->rx_mbufs -= c->rx_mbufs;
    c->rx_bytes = 0;
    c->rx_mbufs = 0;
}

uint32_t tcp_rx_edge(struct tcp *t, struct tcp_conn *c)
{
    uint32_t limit = c->flags & TCPF_SCALE ? TCP_RX_WINDOW : UINT16_MAX;
    /* Not for each small request. */
    if (likely_true(c->rcv_nxt + limit - c->rcv_edge < limit / TCP_RX_WINDOW_STEPS))
        return c->rcv_edge;
    if (c->flags & TCPF_SCALE)
        limit = tcp_window_bytes(t, c);
    uint64_t used = rx_memory_used(t);
    if (likely_false(c->stream.throttled) && used > t->config.rx_memory_bytes / 4)
        limit = WINDOW_THROTTLED;
    uint64_t left = t->config.rx_memory_bytes > used ? t->config.rx_memory_bytes - used : 0;
    uint64_t room = limit > c->rx_bytes ? limit - c->rx_bytes : 0;
    if (room > left / TCP_RX_WINDOW_SHARE)
        room = left / TCP_RX_WINDOW_SHARE;
    uint32_t edge = c->rcv_nxt + (uint32_t)room;
    uint32_t step = c->rcv_mss < limit / 2 ? c->rcv_mss : limit / 2;
    /* Silly window avoidance: the edge moves by a segment or not at all; it never moves back. */
    if ((int32_t)(edge - c->rcv_edge) < (int32_t)step)
        return c->rcv_edge;
    return edge;
}
