#include "tcp_window.h"
#include "tcp_engine.h"

static struct tcp_window *window_of(struct tcp *t, const struct tcp_conn *c)
{
    if (c->window == 0 || (c->flags & TCPF_FIN_KNOWN))
        return NULL;
    struct tcp_window *w = &t->windows[c->window - 1];
    return w->conn == c->id ? w : NULL;
}

/* Returns a position that advances with every received byte, in order or not, that is not waiting
 * for the application. */
static uint32_t read_seq(const struct tcp_conn *c)
{
    return c->rcv_nxt + tcp_ooo_bytes(c) - c->rx_bytes;
}

static void round_trip_begin(struct tcp *t, const struct tcp_conn *c, struct tcp_window *w)
{
    w->begin_us = t->now_us;
    w->begin_seq = w->seen_seq = read_seq(c);
}

static void edge_note(struct tcp *t, const struct tcp_conn *c, struct tcp_window *w)
{
    w->edge_us = (uint32_t)t->now_us;
    w->edge = c->rcv_edge;
}

static void transfer_begin(struct tcp *t, const struct tcp_conn *c, struct tcp_window *w)
{
    w->rtt_us = w->target = w->last_read = 0;
    if (!(c->flags & TCPF_TS) && c->rtt.srtt_us)
        w->rtt_us = c->rtt.min_us;
    edge_note(t, c, w);
    round_trip_begin(t, c, w);
}

static bool is_idle(const struct tcp *t, const struct tcp_window *w)
{
    return t->now_us - w->begin_us > TCP_WINDOW_REST_US;
}

/* Assigns a free or idle entry to c. Returns NULL if none is found. */
static struct tcp_window *window_new(struct tcp *t, struct tcp_conn *c)
{
    for (uint32_t i = 0; i < TCP_WINDOW_TRIES; i++) {
        t->windows_cursor = (t->windows_cursor + 1) % TCP_WINDOWS;
        struct tcp_window *w = &t->windows[t->windows_cursor];
        if (w->conn && !is_idle(t, w))
            continue;
        w->conn = c->id;
        w->bytes = TCP_RX_WINDOW;
        c->window = t->windows_cursor + 1;
        transfer_begin(t, c, w);
        return w;
    }
    return NULL;
}

static void sample(struct tcp_window *w, uint32_t rtt_us)
{
    if (rtt_us > TCP_WINDOW_RTT_MAX_US)
        rtt_us = TCP_WINDOW_RTT_MAX_US;
    if (w->rtt_us == 0 || rtt_us < w->rtt_us)
        w->rtt_us = rtt_us;
}

void tcp_window_on_data(struct tcp *t, struct tcp_conn *c, const struct tcp_options *o)
{
    struct tcp_window *w = window_of(t, c);
    if (!w || !(c->flags & TCPF_TS) || !o->has_ts || !o->ts_ecr)
        return;
    uint32_t age_ms = now_ms32(t) + c->ts_offset - o->ts_ecr;
    if (age_ms <= TCP_RTO_MAX_MS)
        sample(w, age_ms ? age_ms * 1000 : TCP_CLOCK_US);
}

/* Twice the bytes per RTT keeps the path full. During loss recovery, as much again waits in the
 * out-of-order queue. */
static uint32_t need_of(const struct tcp_conn *c, uint64_t bytes)
{
    bytes *= c->ooo ? 4 : 2;
    return bytes < TCP_RX_WINDOW_MAX ? (uint32_t)bytes : TCP_RX_WINDOW_MAX;
}

/* Sets the target at the end of an RTT, assuming that the sender keeps growing at its last rate, up
 * to doubling. Shrinks the window if the application has fallen behind, since unread data does not
 * help to fill the path. */
static void round_trip_end(const struct tcp_conn *c, struct tcp_window *w, uint32_t read)
{
    uint64_t next = read;
    if (read > w->last_read)
        next = read / 2 < w->last_read ? next * read / w->last_read : 2 * next;
    w->target = need_of(c, next);
    w->last_read = read;
    if (c->rx_bytes > read && w->bytes > w->target)
        w->bytes = w->target > TCP_RX_WINDOW ? w->target : TCP_RX_WINDOW;
}

uint32_t tcp_window_bytes(struct tcp *t, struct tcp_conn *c)
{
    struct tcp_window *w = window_of(t, c);
    if (!w) {
        bool short_path = c->rtt.srtt_us && c->rtt.srtt_us < TCP_WINDOW_SHORT_US;
        if (short_path || (c->flags & TCPF_FIN_KNOWN) || !(w = window_new(t, c)))
            return TCP_RX_WINDOW;
    }
    if (is_idle(t, w))
        transfer_begin(t, c, w);
    if (t->rx_bytes > t->config.rx_memory_bytes / 2) {
        w->bytes = TCP_RX_WINDOW;
        round_trip_begin(t, c, w);
        return w->bytes;
    }
    if (seq_lt(w->edge, c->rcv_nxt)) {
        sample(w, (uint32_t)t->now_us - w->edge_us);
        edge_note(t, c, w);
    }
    uint32_t at = read_seq(c), fresh = at - w->seen_seq, read = at - w->begin_seq;
    if ((int32_t)read < 0 || (int32_t)fresh < 0) { /* out-of-order data was dropped */
        round_trip_begin(t, c, w);
        return w->bytes;
    }
    w->seen_seq = at;
    uint32_t since_us = (uint32_t)(t->now_us - w->begin_us);
    if (since_us >= w->rtt_us) {
        round_trip_end(c, w, since_us ? (uint32_t)((uint64_t)read * w->rtt_us / since_us) : 0);
        round_trip_begin(t, c, w);
    } else if (w->target < need_of(c, read)) {
        w->target = need_of(c, read);
    }
    if (w->bytes < w->target)
        w->bytes = w->target - w->bytes < fresh ? w->target : w->bytes + fresh;
    return w->bytes;
}
