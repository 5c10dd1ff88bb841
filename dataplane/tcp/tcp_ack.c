/* What the peer's acknowledgements do to the sender: RFC 9293, 3.10.7.4; RFC 5681; RFC 6582
 * (recovery without SACK); RFC 6298, 5 (the timer). What SACK tells is tcp_rack.c's. */
#include <stdlib.h>
#include "tcp_scoreboard.h"
#include "tcp_engine.h"

struct tcp_cc_event tcp_ack_cc_event(const struct tcp *t, const struct tcp_conn *c)
{
    return (struct tcp_cc_event){.mss = tcp_payload_max(c),
                                 .flight_bytes = c->snd_max - c->snd_una,
                                 .now_ms = now_ms32(t),
                                 .srtt_us = c->rtt.srtt_us};
}

uint32_t tcp_ack_pipe(const struct tcp_conn *c)
{
    if (c->board)
        return tcp_scoreboard_pipe(c->board, c->snd_max);
    /* Without SACK every duplicate ACK stands for one segment that has left the network. */
    uint32_t flight = c->snd_max - c->snd_una, left = c->dup_acks * tcp_payload_max(c);
    return left < flight ? flight - left : 0;
}

static void rtt_measure(struct tcp *t, struct tcp_conn *c, uint32_t ack,
                        const struct tcp_options *o)
{
    if (c->flags & TCPF_RTT_TIMING) {
        if (seq_lt(ack, c->rtt_seq))
            return;
        c->flags &= ~(uint32_t)TCPF_RTT_TIMING;
        tcp_rtt_sample(&c->rtt, (uint32_t)t->now_us - c->rtt_start_us);
    } else if ((c->flags & TCPF_TS) && o && o->has_ts && o->ts_ecr) {
        /* After a retransmission only the echoed timestamp says which one was acknowledged. */
        uint32_t age_ms = now_ms32(t) + c->ts_offset - o->ts_ecr;
        if (age_ms <= TCP_RTO_MAX_MS)
            tcp_rtt_sample(&c->rtt, age_ms ? age_ms * 1000 : TCP_CLOCK_US / 2);
    }
}

/* RFC 6582, 3.2 step 3 and RFC 6675, 5: full acknowledgement ends recovery, a partial one
 * retransmits. */
static void recovery_advance(struct tcp_conn *c, uint32_t acked)
{
    if (!(c->flags & (TCPF_FAST_RECOVERY | TCPF_RTO_RECOVERY))) {
        c->dup_acks = 0;
        return;
    }
    if (seq_leq(c->recover, c->snd_una)) {
        if (c->flags & TCPF_FAST_RECOVERY)
            c->cc.cwnd_bytes = c->cc.ssthresh_bytes;
        c->flags &= ~(uint32_t)(TCPF_FAST_RECOVERY | TCPF_RTO_RECOVERY | TCPF_RETRANSMIT_NOW);
        c->dup_acks = 0;
        tcp_rack_recovered(c);
        return;
    }
    if (!(c->flags & TCPF_FAST_RECOVERY)) {
        c->dup_acks = 0;
        /* No memory for a board when the timer fired: one segment after the other. */
        if (!c->board)
            c->flags |= TCPF_RETRANSMIT_NOW;
        return;
    }
    if (!(c->flags & TCPF_SACK)) {
        /* Each duplicate ACK that is covered now no longer shortens the pipe. The first segment drew
         * none: it was missing. */
        uint32_t segments = acked / tcp_payload_max(c), told = segments ? segments - 1 : 0;
        c->dup_acks = (uint8_t)(told < c->dup_acks ? c->dup_acks - told : 0);
        c->flags |= TCPF_RETRANSMIT_NOW;
    }
}

static void window_unused(struct tcp_conn *c)
{
    c->flags &= ~(uint32_t)TCPF_CWND_LIMITED;
    *tcp_flight_most(c) = 0;
}

/* RFC 6298, 5.2 and 5.3. */
static void timer_restart(struct tcp *t, struct tcp_conn *c)
{
    c->flags &= ~(uint32_t)(TCPF_PERSIST | TCPF_TAIL_TIMER);
    c->tries = 0;
    if (c->snd_una != c->snd_max) {
        tcp_rack_timer_arm(t, c);
        return;
    }
    tcp_timer_disarm(c, TCP_TIMER_RTX);
    if (c->stream.out.len == 0)
        window_unused(c);
}

/* What this ACK alone measures, for slow start: coarse, but every ACK has it. */
static uint32_t ack_rtt_us(const struct tcp *t, const struct tcp_conn *c,
                           const struct tcp_options *o)
{
    if (!(c->flags & TCPF_TS) || !o->has_ts || !o->ts_ecr)
        return 0;
    uint32_t age_ms = now_ms32(t) + c->ts_offset - o->ts_ecr;
    return age_ms <= TCP_RTO_MAX_MS ? age_ms * 1000 : 0;
}

/* A window that was not half used in this round trip has not been tried (RFC 7661, 4.1). Before
 * snd_una moves. What is in flight now does not tell: at the end of a reply nothing follows what is
 * acknowledged, and what waits for our own turn to send would be in flight, too. */
static bool window_tried(struct tcp_conn *c, uint32_t flight)
{
    uint32_t *most = tcp_flight_most(c), cwnd = c->cc.cwnd_bytes;
    uint32_t used = c->stream.out.len < c->snd_wnd ? (uint32_t)c->stream.out.len : c->snd_wnd;
    if (used < flight)
        used = flight; /* the peer has shrunk its window */
    if (used > cwnd)
        used = TCP_CWND_MAX;
    if (used >= *most) {
        *most = used;
        c->flight_aged = false;
    }
    return cwnd < 2 * *most;
}

/* Before snd_una moves: what is acknowledged was in flight. */
static void window_grow(struct tcp *t, struct tcp_conn *c, uint32_t acked,
                        const struct tcp_options *o)
{
    struct tcp_cc_event e = tcp_ack_cc_event(t, c);
    if (!window_tried(c, e.flight_bytes)) {
        window_unused(c);
        return;
    }
    e.acked_bytes = acked;
    e.rtt_us = ack_rtt_us(t, c, o);
    e.ack = c->snd_una + acked;
    e.snd_max = c->snd_max;
    if (c->flags & TCPF_RTO_RECOVERY) {
        /* The cumulative number may pass what had arrived long ago. */
        uint32_t most = c->board && (c->flags & TCPF_SACK) ? c->board->arrival.bytes : e.mss;
        e.acked_bytes = acked < most ? acked : most;
    }
    tcp_cc_ops_of(c)->acked(&c->cc, &e);
}

/* ack is in (snd_una, snd_max], our SYN is acknowledged. */
void tcp_ack_advance(struct tcp *t, struct tcp_conn *c, uint32_t ack, const struct tcp_options *o)
{
    uint32_t acked = ack - c->snd_una;
    bool fin_acked =
        (c->flags & TCPF_FIN_SENT) && ack == c->snd_max && acked == c->stream.out.len + 1;
    uint32_t data = acked - fin_acked;
    rtt_measure(t, c, ack, o);
    if (c->board)
        tcp_scoreboard_acked(&c->board, ack, (uint32_t)t->now_us, c->rtt.min_us);
    if ((c->flags & (TCPF_CWND_LIMITED | TCPF_FAST_RECOVERY)) == TCPF_CWND_LIMITED)
        window_grow(t, c, acked, o);
    if (data)
        outbuf_drop_reuse(&c->stream.out, data);
    c->snd_una = ack;
    c->progress_ms = now_ms32(t);
    recovery_advance(c, acked);
    timer_restart(t, c);
    if (data)
        tcp_conn_event(t, c, TCP_EV_DRAINED);
    if (fin_acked)
        tcp_close_fin_acked(t, c);
    else if (c->stream.out.head || (c->flags & (TCPF_FIN_WANTED | TCPF_RESET_AT_END)))
        tcp_conn_flush_later(t, c);
}

/* What the window has to be reduced from. What left for duplicate ACKs, before they meant a loss, was
 * above the window and does not count (RFC 5681, 3.2, step 2). */
static struct tcp_cc_event loss_event(const struct tcp *t, const struct tcp_conn *c)
{
    struct tcp_cc_event e = tcp_ack_cc_event(t, c);
    if (e.flight_bytes > c->cc.cwnd_bytes)
        e.flight_bytes = c->cc.cwnd_bytes;
    return e;
}

void tcp_ack_recover(struct tcp *t, struct tcp_conn *c)
{
    struct tcp_cc_event e = loss_event(t, c);
    if (c->board) {
        tcp_rack_undo_prepare(c);
        tcp_prr_begin(&c->board->prr, e.flight_bytes);
    }
    tcp_cc_ops_of(c)->loss(&c->cc, &e);
    t->stats.fast_retransmits++;
    tcp_ecn_recover(c);
    c->recover = c->snd_max;
    c->flags |= TCPF_FAST_RECOVERY | TCPF_RETRANSMIT_NOW;
    c->flags &= ~(uint32_t)TCPF_RTT_TIMING;
    /* RFC 6298 lets the timer run on; it starts afresh with the retransmission (RFC 6675, 5,
     * step 4.3). */
    tcp_rack_timer_arm(t, c);
}

/* An ACK that moved nothing but says that a segment has arrived. */
static void duplicate_ack(struct tcp *t, struct tcp_conn *c)
{
    t->stats.dup_acks_in++;
    tcp_conn_flush_later(t, c);
    if (c->flags & TCPF_RTO_RECOVERY)
        return;
    if (c->dup_acks < UINT8_MAX)
        c->dup_acks++;
    if ((c->flags & (TCPF_FAST_RECOVERY | TCPF_SACK)) || c->dup_acks < TCP_DUP_ACKS)
        return;
    /* RFC 6582, 3.2 step 2: duplicates of what a former recovery sent twice mean nothing. */
    if (!seq_lt(c->snd_una, c->recover))
        tcp_ack_recover(t, c);
}

void tcp_ack_window(struct tcp_conn *c, uint32_t seq, uint32_t ack, uint32_t window)
{
    if (seq_leq(c->snd_wl1, seq)) {
        c->snd_wnd = window;
        c->snd_wl1 = seq;
        if (window > c->snd_wnd_max)
            c->snd_wnd_max = window;
    }
}

/* The window opened while the persist timer ran, or closed with nothing in flight. */
static void window_changed(struct tcp *t, struct tcp_conn *c, uint32_t before)
{
    if (c->snd_wnd == 0 && !(c->flags & TCPF_ORPHAN)) {
        /* A peer that answers is alive (RFC 9293, 3.8.6.1). */
        c->progress_ms = now_ms32(t);
        c->tries = 0;
    }
    if ((c->flags & TCPF_PERSIST) && c->snd_wnd > before) {
        c->flags &= ~(uint32_t)TCPF_PERSIST;
        tcp_timer_disarm(c, TCP_TIMER_RTX);
    } else if (c->flags & TCPF_PERSIST) {
        tcp_timer_arm(t, c, TCP_TIMER_RTX, tcp_rtt_rto_ms(&c->rtt));
    }
    /* What was lost to the closed window need not wait for a timeout that has grown meanwhile. */
    if (before == 0 && c->snd_wnd && c->snd_una != c->snd_max && (c->flags & TCPF_RTO_RECOVERY)) {
        if (c->board)
            tcp_scoreboard_mark_lost(c->board, false);
        c->flags |= TCPF_RETRANSMIT_NOW;
    }
    if (c->snd_wnd > before)
        tcp_conn_flush_later(t, c);
}

bool tcp_ack_input(struct tcp *t, struct tcp_conn *c, const struct tcp_segment *s)
{
    /* RFC 5961, 5.2: what is older than the largest window cannot be the peer's. */
    if (seq_lt(s->ack, c->snd_una - c->snd_wnd_max) || seq_lt(c->snd_max, s->ack)) {
        tcp_conn_challenge(t, c);
        return false;
    }
    uint32_t window_before = c->snd_wnd, una_before = c->snd_una;
    uint32_t window = (uint32_t)s->window << c->snd_scale;
    bool outstanding = c->snd_una != c->snd_max;
    uint32_t fresh = 0;
    if (c->board || ((c->flags & TCPF_SACK) && s->options.sack_count))
        fresh = tcp_rack_input(t, c, s);
    if (seq_lt(c->snd_una, s->ack)) {
        tcp_ack_window(c, s->seq, s->ack, window);
        tcp_ack_advance(t, c, s->ack, &s->options);
        if (c->state == TCP_CLOSED)
            return false;
    } else if (s->ack == c->snd_una) {
        tcp_ack_window(c, s->seq, s->ack, window);
        bool bare = s->len == 0 && !(s->flags & FLAG_FIN);
        /* RFC 5681, 2 without SACK; with it, an ACK that brings new blocks (RFC 6675, 2). */
        bool duplicate = c->flags & TCPF_SACK ? fresh != 0 : bare && window == window_before;
        if (outstanding && duplicate)
            duplicate_ack(t, c);
    }
    if (c->flags & TCPF_PACED)
        tcp_pace_acked(t, c, una_before);
    if (c->board)
        tcp_rack_conclude(t, c, &s->options);
    if (c->snd_wnd != window_before || c->snd_wnd == 0)
        window_changed(t, c, window_before);
    return true;
}

bool tcp_ack_go_back(struct tcp_conn *c)
{
    c->flags &= ~(uint32_t)(TCPF_FAST_RECOVERY | TCPF_RTT_TIMING);
    c->recover = c->snd_max;
    c->dup_acks = 0;
    if (!tcp_rack_board(c))
        return false;
    tcp_scoreboard_mark_lost(c->board, false);
    return true;
}

/* RFC 6298, 5.4 to 5.6 and RFC 5681, 3.1: all that is outstanding counts as lost, one segment
 * leaves. */
void tcp_ack_timeout(struct tcp *t, struct tcp_conn *c)
{
    const uint32_t waits = TCPF_RTO_RECOVERY | TCPF_RETRANSMIT_NOW;
    if ((c->flags & waits) == waits) { /* for a buffer: nobody could have answered */
        tcp_timer_arm(t, c, TCP_TIMER_RTX, tcp_rtt_rto_ms(&c->rtt));
        tcp_conn_flush_later(t, c);
        return;
    }
    t->stats.rto_fired++;
    tcp_pmtu_timeout(t, c);
    tcp_ecn_recover(c);
    bool again = (c->flags & TCPF_RTO_RECOVERY) && seq_leq(c->snd_una, c->recover);
    bool reduced = again || (c->flags & TCPF_FAST_RECOVERY);
    if (tcp_ack_go_back(c)) {
        /* The peer may have dropped what it SACKed (RFC 2018, 8): at the second timeout in a row it
         * is no longer believed. */
        if (c->rtt.backoff > 0)
            tcp_scoreboard_mark_lost(c->board, true);
        /* Nobody can have answered what has just been sent (RFC 8985, 6.3). If it is lost, that shows
         * when the first segment has arrived. */
        if (now_ms32(t) - c->last_tx_ms < c->rtt.srtt_us / 1000)
            tcp_scoreboard_unmark_recent(&c->board, c->snd_una + tcp_payload_max(c));
        if (!again)
            tcp_rack_undo_prepare(c);
        c->board->timed_out = true;
    }
    if (reduced) { /* ssthresh, for the same congestion */
        c->cc.cwnd_bytes = tcp_payload_max(c);
    } else {
        struct tcp_cc_event e = tcp_ack_cc_event(t, c);
        tcp_cc_ops_of(c)->timeout(&c->cc, &e);
    }
    tcp_rtt_backoff(&c->rtt);
    c->flags |= TCPF_RTO_RECOVERY | TCPF_RETRANSMIT_NOW;
    tcp_timer_arm(t, c, TCP_TIMER_RTX, tcp_rtt_rto_ms(&c->rtt));
    tcp_conn_flush_later(t, c);
}
