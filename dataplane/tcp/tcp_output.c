/* What a connection sends in one tcp_flush(): a handshake, retransmissions, new data, the FIN, a
 * probe, or a bare ACK if nothing else carried it. */
#include "hot.h"
#include "tcp_scoreboard.h"
#include "tcp_engine.h"

/* The rest of this flush's fair share, and whether the pool ran dry. */
struct quota {
    uint32_t bytes;
    bool dry;
};

/* Where no timer runs, what leaves now is alone in flight. */
static void timer_ensure(struct tcp *t, struct tcp_conn *c)
{
    if (tcp_timer_armed(c, TCP_TIMER_RTX) && !(c->flags & TCPF_PERSIST))
        return;
    c->flags &= ~(uint32_t)TCPF_PERSIST;
    c->progress_ms = now_ms32(t);
    if (c->rtt.backoff == 0)
        tcp_timer_arm_alone(t, c);
    else
        tcp_timer_arm(t, c, TCP_TIMER_RTX, tcp_rtt_rto_ms(&c->rtt));
}

static void retransmission_count(struct tcp *t, struct tcp_conn *c, enum port_again why)
{
    t->stats.retransmitted_segments++;
    t->stats.retransmitted_after_timeout += why == PORT_AGAIN_TIMEOUT;
    t->stats.retransmitted_probes += why == PORT_AGAIN_PROBE;
    t->stats.retransmitted_fast += why == PORT_AGAIN_LOST;
    if (c->retransmits < UINT16_MAX)
        c->retransmits++;
}

/* Proportional rate reduction counts what recovery sends. */
static void sent_in_recovery(struct tcp_conn *c, uint32_t len)
{
    if ((c->flags & TCPF_FAST_RECOVERY) && c->board)
        c->board->prr.out_bytes += len;
}

static bool output_syn(struct tcp *t, struct tcp_conn *c)
{
    if (!(c->flags & TCPF_SYN_NOW)) {
        /* What does not belong is answered before the handshake is complete, too. */
        struct tcp_emit e = {.seq = c->snd_max};
        return c->state != TCP_SYN_RECEIVED || !(c->flags & TCPF_ACK_NOW) || tcp_emit(t, c, &e);
    }
    bool first = c->snd_max == c->snd_una;
    if (!tcp_emit_syn(t, c))
        return false;
    c->flags &= ~(uint32_t)TCPF_SYN_NOW;
    if (first) {
        c->flags |= TCPF_RTT_TIMING;
        c->rtt_seq = c->snd_max;
        c->rtt_start_us = (uint32_t)t->now_us;
    }
    timer_ensure(t, c);
    return true;
}

/* --- retransmissions --- */

static enum port_again resend_cause(const struct tcp_conn *c)
{
    return c->flags & TCPF_RTO_RECOVERY ? PORT_AGAIN_TIMEOUT : PORT_AGAIN_LOST;
}

/* Sends old bytes again; the FIN too when they reach it. What was sent; 0: no mbuf. */
static uint32_t resend(struct tcp *t, struct tcp_conn *c, struct tcp_block old, struct quota *q,
                       enum port_again why)
{
    uint32_t seq = old.left, len = old.right - old.left;
    uint32_t data_end = c->snd_una + (uint32_t)c->stream.out.len;
    bool fin = (c->flags & TCPF_FIN_SENT) && seq_lt(data_end, seq + len);
    uint32_t data = fin ? data_end - seq : len;
    struct tcp_emit e = {
        .seq = seq, .len = data, .flags = fin ? FLAG_FIN : 0, .again = (uint8_t)why};
    if (seq + data == data_end && data)
        e.flags |= FLAG_PSH;
    if (!tcp_emit(t, c, &e)) {
        q->dry = true;
        return 0;
    }
    c->flags &= ~(uint32_t)TCPF_RTT_TIMING;
    retransmission_count(t, c, why);
    sent_in_recovery(c, len);
    if (c->board)
        tcp_scoreboard_resent(&c->board, seq, seq + len, (uint32_t)t->now_us);
    q->bytes -= len < q->bytes ? len : q->bytes;
    if (c->flags & TCPF_PACED)
        tcp_pace_sent(t, c, len, false);
    if (c->flags & TCPF_TAIL_TIMER)
        tcp_rack_timer_arm(t, c);
    else
        timer_ensure(t, c);
    return len;
}

static uint32_t payload_clip(const struct tcp_conn *c, uint32_t len)
{
    uint32_t most = tcp_payload_max(c);
    return len < most ? len : most;
}

static struct tcp_block first_of(struct tcp_block block, uint32_t len)
{
    return (struct tcp_block){block.left, block.left + len};
}

/* The first lost segment, without a board that at snd_una, even into a closed window. */
static void resend_first(struct tcp *t, struct tcp_conn *c, struct quota *q)
{
    struct tcp_block lost = {c->snd_una, c->snd_max};
    if (c->board)
        tcp_scoreboard_lost(c->board, &lost);
    uint32_t len = payload_clip(c, lost.right - lost.left);
    if (len == 0 || resend(t, c, first_of(lost, len), q, resend_cause(c)))
        c->flags &= ~(uint32_t)TCPF_RETRANSMIT_NOW;
}

/* What is lost, in order, while the pipe and the peer's window have room (RFC 6675, 5, C). */
static void resend_lost(struct tcp *t, struct tcp_conn *c, struct quota *q)
{
    struct tcp_block lost;
    while (q->bytes && !q->dry && tcp_scoreboard_lost(c->board, &lost)) {
        int32_t window = (int32_t)(c->snd_una + c->snd_wnd - lost.left);
        uint32_t len = payload_clip(c, lost.right - lost.left);
        if (window <= 0 || tcp_ack_pipe(c) + len > c->cc.cwnd_bytes)
            return;
        len = len < (uint32_t)window ? len : (uint32_t)window;
        resend(t, c, first_of(lost, len), q, resend_cause(c));
    }
}

/* --- new data --- */

/* Returns the largest payload of one frame. TSO comes and goes with the peer of a vhost port. */
static uint32_t frame_bytes_max(const struct tcp *t, const struct tcp_conn *c)
{
    uint32_t caps = __atomic_load_n(&t->nif->queue->info->caps, __ATOMIC_RELAXED);
    uint32_t mss = tcp_payload_max(c);
    /* CWR belongs in one segment, and segmentation would repeat it. */
    bool large = (caps & (PORT_TX_TSO | PORT_TX_GSO)) && t->tso_bytes_max &&
                 mss >= TCP_TSO_MSS_MIN && !c->ecn_reduced;
    return large ? t->tso_bytes_max : mss;
}

/* How much of avail may leave now. Whole segments or all that there is; less only where the window,
 * not cwnd, is the limit and half of the largest window is free (RFC 9293, 3.8.6.2.1; Nagle is
 * off). */
static uint32_t send_len(struct tcp *t, struct tcp_conn *c, uint32_t avail)
{
    int32_t window = (int32_t)(c->snd_una + c->snd_wnd - c->snd_max);
    uint32_t pipe = tcp_ack_pipe(c);
    uint32_t cwnd = c->cc.cwnd_bytes > pipe ? c->cc.cwnd_bytes - pipe : 0;
    uint32_t mss = tcp_payload_max(c);
    if (window <= 0)
        return 0;
    uint32_t len = avail < (uint32_t)window ? avail : (uint32_t)window;
    if (len > cwnd) {
        len = cwnd;
        c->flags |= TCPF_CWND_LIMITED; /* less than a segment may be too much, too */
    }
    if (len >= mss) {
        c->flags |= TCPF_CWND_LIMITED;
        if (avail > mss && (!(c->flags & TCPF_TAIL_TIMER) || pipe <= mss))
            tcp_rack_tail_watch(t, c);
        uint32_t most = frame_bytes_max(t, c);
        if (len > most)
            len = most;
        return len == avail ? len : len - len % mss;
    }
    if (len == avail || (c->flags & TCPF_FORCE_ONE))
        return len;
    return len == (uint32_t)window && len >= c->snd_wnd_max / 2 ? len : 0;
}

static void rtt_start(struct tcp *t, struct tcp_conn *c, uint32_t end)
{
    if (c->flags & (TCPF_RTT_TIMING | TCPF_FAST_RECOVERY | TCPF_RTO_RECOVERY))
        return;
    c->flags |= TCPF_RTT_TIMING;
    c->rtt_seq = end;
    c->rtt_start_us = (uint32_t)t->now_us;
    if (c->flight_aged)
        *tcp_flight_most(c) = 0;
    c->flight_aged = !c->flight_aged;
}

/* Sends len > 0 bytes at snd_max, with the FIN when it follows them. */
static bool send_data(struct tcp *t, struct tcp_conn *c, uint32_t len, bool fin, bool probe)
{
    uint32_t offset = c->snd_max - c->snd_una;
    struct tcp_cursor *cursor = &t->cursors[c->id % TCP_CURSORS];
    if (!(c->flags & TCPF_CURSOR) || offset == 0 || cursor->conn != c->id) {
        outbuf_seek(&c->stream.out, &cursor->at, offset);
        cursor->conn = c->id;
        c->flags |= TCPF_CURSOR;
    }
    struct tcp_emit e = {.seq = c->snd_max, .len = len, .cursor = &cursor->at};
    if (probe) {
        e.cursor = NULL;
        e.again = PORT_AGAIN_PROBE;
        c->flags &= ~(uint32_t)TCPF_CURSOR;
    }
    if (offset + len == c->stream.out.len)
        e.flags = fin ? FLAG_PSH | FLAG_FIN : FLAG_PSH;
    if (!tcp_emit(t, c, &e))
        return false;
    c->snd_max += len + ((e.flags & FLAG_FIN) != 0);
    if (e.flags & FLAG_FIN)
        c->flags |= TCPF_FIN_SENT;
    rtt_start(t, c, c->snd_max);
    sent_in_recovery(c, len);
    timer_ensure(t, c);
    return true;
}

/* Bytes of stream.out from snd_max on. */
static uint32_t unsent(const struct tcp_conn *c)
{
    uint32_t sent = c->snd_max - c->snd_una;
    uint64_t len = c->stream.out.len;
    if (len <= sent)
        return 0;
    return len - sent > INT32_MAX ? INT32_MAX : (uint32_t)(len - sent);
}

/* RFC 5681, 4.1. */
static void restart_after_idle(struct tcp *t, struct tcp_conn *c)
{
    if (c->snd_una == c->snd_max && now_ms32(t) - c->last_tx_ms > tcp_rtt_rto_ms(&c->rtt))
        tcp_cc_ops_of(c)->restart(&c->cc, tcp_payload_max(c));
}

/* What was to be probed for has not left: else a timeout would take that for a loss. */
static void tail_unwatch(struct tcp_conn *c)
{
    if (c->snd_una != c->snd_max || !(c->flags & TCPF_TAIL_TIMER))
        return;
    c->flags &= ~(uint32_t)TCPF_TAIL_TIMER;
    tcp_timer_disarm(c, TCP_TIMER_RTX);
}

static void output_data(struct tcp *t, struct tcp_conn *c, struct quota *q)
{
    bool fin_follows = (c->flags & TCPF_FIN_WANTED) && !(c->flags & TCPF_RESET_AT_END);
    while (q->bytes && !q->dry) {
        uint32_t avail = unsent(c);
        if (avail == 0)
            return;
        /* Large frames that queue for a full port would use up the mbufs: retry in the next flush. */
        if (likely_false(t->nif->tx_refused) && avail > tcp_payload_max(c) &&
            frame_bytes_max(t, c) > tcp_payload_max(c)) {
            q->bytes = 0;
            return;
        }
        uint32_t len = send_len(t, c, avail);
        if (len > t->frame_room - 60u)
            len = t->frame_room - 60u;
        if ((c->flags & TCPF_PACED) && len > q->bytes)
            len = q->bytes;
        if (len == 0)
            return;
        if (!send_data(t, c, len, fin_follows, c->board && c->board->probe_now)) {
            q->dry = true;
            tail_unwatch(c);
            return;
        }
        c->flags &= ~(uint32_t)TCPF_FORCE_ONE;
        if (likely_false(c->pmtu_lowered))
            tcp_pmtu_sent(t, c, len);
        q->bytes -= len < q->bytes ? len : q->bytes;
        if (c->flags & TCPF_PACED)
            tcp_pace_sent(t, c, len, true);
        else if (q->bytes == 0 && len > tcp_payload_max(c) && avail - len <= TCP_FLUSH_TAIL_BYTES)
            q->bytes = avail - len;
    }
}

static void output_fin(struct tcp *t, struct tcp_conn *c, struct quota *q)
{
    /* Not by the number that it will have: more may wait than there are numbers. */
    if ((c->flags & (TCPF_FIN_WANTED | TCPF_FIN_SENT | TCPF_RESET_AT_END)) != TCPF_FIN_WANTED ||
        c->stream.out.len != c->snd_max - c->snd_una || q->dry)
        return;
    struct tcp_emit e = {.seq = c->snd_max, .flags = FLAG_FIN};
    if (!tcp_emit(t, c, &e)) {
        q->dry = true;
        return;
    }
    c->flags |= TCPF_FIN_SENT;
    c->snd_max++;
    timer_ensure(t, c);
}

/* Data waits, nothing is in flight, and no ACK need come: only a timer gets it going again. */
static void persist_ensure(struct tcp *t, struct tcp_conn *c)
{
    if (c->snd_una != c->snd_max || unsent(c) == 0 || tcp_timer_armed(c, TCP_TIMER_RTX))
        return;
    c->flags |= TCPF_PERSIST;
    c->progress_ms = now_ms32(t);
    tcp_timer_arm(t, c, TCP_TIMER_RTX, tcp_rtt_rto_ms(&c->rtt));
}

/* An old sequence number: whoever is there must answer (RFC 9293, 3.8.4 and 3.8.6.1). */
static void output_probe(struct tcp *t, struct tcp_conn *c)
{
    struct tcp_emit e = {.seq = c->snd_una - 1};
    if ((c->flags & TCPF_PROBE_NOW) && tcp_emit(t, c, &e))
        c->flags &= ~(uint32_t)TCPF_PROBE_NOW;
}

/* A bare ACK counts only when its sequence number is in the peer's window: the highest that we
 * sent, or the edge of a window that has shrunk. */
static uint32_t ack_seq(const struct tcp_conn *c)
{
    uint32_t edge = c->snd_una + c->snd_wnd;
    return seq_leq(c->snd_max, edge) ? c->snd_max : edge;
}

static inline bool burst_is_unacked(const struct tcp_conn *c)
{
    return c->rcv_nxt - c->last_ack_sent >= 2u * c->rcv_mss;
}

/* Returns true if the ACK for received data must not wait for a reply or the timer: after two full
 * segments (RFC 5681, 4.2), and for a short segment that follows such a burst. A sender with Nagle's
 * algorithm holds the rest of its request until that short segment is acknowledged. */
static inline bool ack_is_due(const struct tcp_conn *c)
{
    return burst_is_unacked(c) ||
           (c->after_burst && (c->rcv_nxt - c->last_ack_sent) % payload_clip(c, c->rcv_mss) != 0);
}

static void output_ack(struct tcp *t, struct tcp_conn *c, struct quota *q)
{
    if ((c->flags & TCPF_ACK_LATER) && ack_is_due(c))
        c->flags |= TCPF_ACK_NOW;
    if (c->flags & TCPF_ACK_NOW) {
        struct tcp_emit e = {.seq = ack_seq(c)};
        if (c->flags & TCPF_ACK_LATER)
            c->after_burst = burst_is_unacked(c);
        q->dry |= !tcp_emit(t, c, &e);
    } else if ((c->flags & TCPF_ACK_LATER) && !tcp_timer_armed(c, TCP_TIMER_ACK)) {
        tcp_timer_arm(t, c, TCP_TIMER_ACK, TCP_DELAYED_ACK_MS);
    }
}

/* A tail probe (RFC 8985, 7.3): new data if there is some, even above cwnd, else the last segment
 * that was not delivered once more. */
static void output_tail_probe(struct tcp *t, struct tcp_conn *c, struct quota *q)
{
    struct tcp_scoreboard *b = c->board;
    uint32_t mss = tcp_payload_max(c), cwnd = c->cc.cwnd_bytes, max = c->snd_max;
    if (unsent(c)) {
        c->cc.cwnd_bytes = tcp_ack_pipe(c) + mss;
        output_data(t, c, q);
        c->cc.cwnd_bytes = cwnd;
    }
    bool fresh = c->snd_max != max;
    struct tcp_block tail;
    if (!fresh && tcp_scoreboard_tail(b, &tail)) {
        uint32_t len = payload_clip(c, tail.right - tail.left);
        tail.left = tail.right - len;
        if (resend(t, c, tail, q, PORT_AGAIN_PROBE) == 0)
            return;
    }
    b = c->board;
    b->probe_now = false;
    b->probe_resent = !fresh;
    b->probe_end = c->snd_max;
}

static void output_recovery(struct tcp *t, struct tcp_conn *c, struct quota *q)
{
    if (c->board)
        tcp_scoreboard_begin(&c->board, c->snd_max);
    if (c->board && c->board->wait == TCP_WAIT_DSACK && unsent(c)) {
        /* What leaves now has the timer for itself. */
        c->board->wait = TCP_WAIT_ACK;
        tcp_timer_disarm(c, TCP_TIMER_RTX);
    }
    if (c->flags & TCPF_RETRANSMIT_NOW)
        resend_first(t, c, q);
    if (!c->board)
        return;
    if (c->board->probe_now && c->snd_una != c->snd_max)
        output_tail_probe(t, c, q);
    resend_lost(t, c, q);
}

/* Nothing is to be sent but perhaps an ACK. If that may wait, a reply will mostly take it along,
 * and wants the memory that the queue still has; else that goes back. False: the long way. */
static inline bool output_nothing(struct tcp *t, struct tcp_conn *c)
{
    if (c->flags & TCPF_ACK_NOW)
        return false;
    if (!(c->flags & TCPF_ACK_LATER)) {
        outbuf_trim(&c->stream.out);
        return true;
    }
    if (ack_is_due(c))
        return false;
    if (!tcp_timer_armed(c, TCP_TIMER_ACK))
        tcp_timer_arm(t, c, TCP_TIMER_ACK, TCP_DELAYED_ACK_MS);
    return true;
}

/* The usual case: a reply that does not fill a segment, nothing else is in flight, and nothing
 * unusual is going on. False: the long way. */
static inline bool output_reply(struct tcp *t, struct tcp_conn *c)
{
    const uint32_t unusual = TCPF_FAST_RECOVERY | TCPF_RTO_RECOVERY | TCPF_RETRANSMIT_NOW |
                             TCPF_FIN_WANTED | TCPF_PERSIST | TCPF_PROBE_NOW | TCPF_FORCE_ONE |
                             TCPF_DSACK | TCPF_PACED;
    size_t len = c->stream.out.len;
    if (c->state != TCP_ESTABLISHED || (c->flags & unusual) || c->board || c->ooo)
        return false;
    if (len == 0)
        return output_nothing(t, c);
    if (len >= tcp_payload_max(c) || len > c->snd_wnd || len > c->cc.cwnd_bytes ||
        len > t->frame_room - 60u || c->snd_una != c->snd_max)
        return false;
    restart_after_idle(t, c);
    return send_data(t, c, (uint32_t)len, false, false);
}

/* --- at the rate that congestion control gives --- */

/* Whole segments of the flush's share too: a part of one at the end of each would cost a packet. */
static void output_pace(struct tcp *t, struct tcp_conn *c, struct quota *q)
{
    uint32_t room = tcp_pace_begin(t, c, unsent(c)), mss = tcp_payload_max(c);
    uint32_t frame = frame_bytes_max(t, c); /* a slow port's share is less than one large frame */
    uint32_t share = q->bytes < frame ? frame : q->bytes;
    share -= share % mss;
    q->bytes = room < share ? room : share;
}

/* True: the next turn, or an event, goes on. */
static bool output_paced(struct tcp *t, struct tcp_conn *c, const struct quota *q)
{
    bool more = unsent(c) || (c->board && c->board->lost_bytes);
    tcp_pace_after(t, c, more);
    return q->bytes || !more || c->cc.pace->slot;
}

/* On its own, so that the usual case does not pay for its registers. */
hot_noinline bool tcp_output_general(struct tcp *t, struct tcp_conn *c)
{
    t->stats.slow_path_out++;
    if (c->state <= TCP_SYN_RECEIVED)
        return output_syn(t, c);
    if (likely_false(c->pmtu_lowered))
        tcp_pmtu_search(t, c);
    struct quota q = {.bytes = t->flush_bytes_max < TCP_FLUSH_BYTES_MAX ? t->flush_bytes_max
                                                                        : TCP_FLUSH_BYTES_MAX};
    if (c->cc_kind == TCP_CC_BBR)
        output_pace(t, c, &q);
    if ((c->flags & TCPF_RESET_AT_END) && c->stream.out.len == 0) {
        tcp_conn_abort(t, c, STREAM_END_ABORTED);
        return true;
    }
    if (c->board || (c->flags & TCPF_RETRANSMIT_NOW))
        output_recovery(t, c, &q);
    if (c->stream.out.len) {
        restart_after_idle(t, c);
        output_data(t, c, &q);
    }
    outbuf_trim(&c->stream.out);
    if (c->flags & TCPF_FIN_WANTED)
        output_fin(t, c, &q);
    if (q.bytes && !q.dry)
        persist_ensure(t, c);
    if (c->flags & TCPF_PROBE_NOW)
        output_probe(t, c);
    output_ack(t, c, &q);
    if ((c->flags & TCPF_PACED) && !q.dry)
        return output_paced(t, c, &q);
    return q.bytes != 0 && !q.dry;
}

bool tcp_output_conn(struct tcp *t, struct tcp_conn *c)
{
    return likely_true(output_reply(t, c)) || tcp_output_general(t, c);
}
