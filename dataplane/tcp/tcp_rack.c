/* RACK-TLP (RFC 8985) on top of the scoreboard: loss detection and tail loss probes. Also detects
 * spurious retransmissions by D-SACK (RFC 2883, RFC 3708), Eifel (RFC 3522) and F-RTO (RFC
 * 5682). */
#include <stdlib.h>
#include "tcp_scoreboard.h"
#include "tcp_engine.h"

/* Minimum RTT at which a millisecond timestamp echo reliably distinguishes a retransmission from
 * the original. */
#define ECHO_RTT_MIN_US 4000u

struct tcp_scoreboard *tcp_rack_board(struct tcp_conn *c)
{
    if (c->board)
        tcp_scoreboard_begin(&c->board, c->snd_max);
    else
        c->board = tcp_scoreboard_new(c->snd_una, c->snd_max);
    return c->board;
}

static void board_free(struct tcp_conn *c)
{
    free(c->board);
    c->board = NULL;
}

void tcp_rack_undo_prepare(struct tcp_conn *c)
{
    struct tcp_scoreboard *b = c->board;
    b->before = c->cc;
    b->undo = true;
    b->timed_out = b->needless = b->probing = b->probe_now = false;
    b->resent_count = 0;
    tcp_pace_recover(c);
}

void tcp_rack_recovered(struct tcp_conn *c)
{
    if (c->reorder_persist && --c->reorder_persist == 0)
        c->reorder_steps = 1;
}

/* --- the reordering window --- */

/* Returns true if a tail loss probe has arrived before data that was sent at least an RTT earlier.
 * That data is lost, not reordered (RFC 8985, 6.2, step 5). */
static bool probe_overtook(const struct tcp_scoreboard *b)
{
    return b->probing && b->probe_apart && b->newest_known && b->newest.right == b->probe_end;
}

/* RFC 8985, 6.2, step 4. A nonzero window is at least the timer granularity. */
static uint32_t reorder_window_us(const struct tcp_conn *c)
{
    if (probe_overtook(c->board))
        return 0;
    bool certain = (c->flags & (TCPF_FAST_RECOVERY | TCPF_RTO_RECOVERY)) ||
                   c->dup_acks >= TCP_DUP_ACKS ||
                   c->board->sacked_bytes > (TCP_DUP_ACKS - 1) * tcp_payload_max(c);
    if (certain && !(c->flags & TCPF_REORDERED))
        return 0;
    uint64_t steps = c->reorder_steps ? c->reorder_steps : 1;
    uint64_t us = steps * (c->rtt.min_us / 4);
    if (us > c->rtt.srtt_us)
        us = c->rtt.srtt_us;
    return us > TCP_CLOCK_US ? (uint32_t)us : TCP_CLOCK_US;
}

static void reordering_seen(struct tcp *t, struct tcp_conn *c)
{
    t->stats.reorderings++;
    c->flags |= TCPF_REORDERED;
}

/* At most once per RTT, since one reordered segment may have caused many retransmissions. */
static void reorder_window_widen(struct tcp_conn *c)
{
    if (seq_lt(c->snd_una, c->signal_round))
        return;
    c->signal_round = c->snd_max;
    c->reorder_persist = TCP_REORDER_PERSIST;
    if (c->reorder_steps == 0)
        c->reorder_steps = 1;
    if (c->reorder_steps < UINT8_MAX)
        c->reorder_steps++;
}

/* --- SACK blocks --- */

/* RFC 2883, 4: the first block is a D-SACK if it lies below the cumulative ACK or inside the second
 * block. */
static bool first_is_dsack(const struct tcp_conn *c, const struct tcp_segment *s)
{
    const struct tcp_block *b = s->options.sack;
    if (!seq_lt(b[0].left, b[0].right) || seq_lt(b[0].left, c->snd_una - c->snd_wnd_max))
        return false;
    return seq_leq(b[0].right, s->ack) ||
           (s->options.sack_count > 1 && seq_leq(b[1].left, b[0].left) &&
            seq_leq(b[0].right, b[1].right));
}

static void dsack_input(struct tcp *t, struct tcp_conn *c, struct tcp_block block)
{
    struct tcp_scoreboard *b = c->board;
    /* Without an outstanding retransmission, the network duplicated the segment. */
    if (!b || b->resent_count == 0)
        return;
    t->stats.retransmits_needless++;
    uint32_t mss = tcp_payload_max(c), segments = (block.right - block.left + mss - 1) / mss;
    b->resent_count -= segments < b->resent_count ? segments : b->resent_count;
    b->needless = b->resent_count == 0;
    if (b->probing) {
        /* RFC 8985, 7.4.2: both the probe and the original have arrived. */
        uint32_t from = seq_max(b->probe_end - mss, c->snd_una);
        if (block.right == b->probe_end && seq_leq(block.left, from)) {
            b->probing = false;
            tcp_rtt_probe_needless(&c->rtt);
        }
        return;
    }
    c->flags |= TCPF_REORDERED;
    reorder_window_widen(c);
}

uint32_t tcp_rack_input(struct tcp *t, struct tcp_conn *c, const struct tcp_segment *s)
{
    uint32_t from = 0, fresh = 0;
    if (c->board)
        tcp_scoreboard_begin(&c->board, c->snd_max);
    if (s->options.sack_count && (c->flags & TCPF_SACK) && first_is_dsack(c, s)) {
        dsack_input(t, c, s->options.sack[0]);
        from = 1;
    }
    for (uint32_t i = from; i < s->options.sack_count && (c->flags & TCPF_SACK); i++) {
        /* Do not allocate a scoreboard for an invalid block. */
        if (!tcp_scoreboard_block_valid(c->snd_una, c->snd_max, s->options.sack[i]))
            continue;
        if (!c->board && !tcp_rack_board(c))
            return 0; /* out of memory: ignore the SACK */
        tcp_scoreboard_sack(&c->board, s->options.sack[i], (uint32_t)t->now_us, c->rtt.min_us);
        fresh = c->board->arrival.bytes;
    }
    return fresh;
}

/* --- undoing spurious recoveries --- */

/* Credits the slow start growth that was missed during the recovery, if cwnd was in use. The credit
 * is capped at the flight size, because a peer that reneges and SACKs again makes the same bytes
 * count repeatedly. */
static void slow_start_catch_up(struct tcp_conn *c)
{
    const struct tcp_scoreboard *b = c->board;
    struct tcp_cc_state *cc = &c->cc;
    if (b->timed_out || cc->cwnd_bytes >= cc->ssthresh_bytes ||
        b->prr.flight_bytes < cc->cwnd_bytes / 2)
        return;
    uint32_t headroom = cc->ssthresh_bytes - cc->cwnd_bytes, missed = b->prr.delivered_bytes;
    if (missed > b->prr.flight_bytes)
        missed = b->prr.flight_bytes;
    cc->cwnd_bytes += missed < headroom ? missed : headroom;
}

static void recovery_undo(struct tcp *t, struct tcp_conn *c)
{
    struct tcp_scoreboard *b = c->board;
    uint32_t cwnd = c->cc.cwnd_bytes;
    t->stats.recoveries_undone++;
    c->cc = b->before;
    slow_start_catch_up(c);
    tcp_pace_undo(c);
    if (c->cc.cwnd_bytes < cwnd)
        c->cc.cwnd_bytes = cwnd;
    b->undo = false;
    tcp_scoreboard_undo_loss(b);
    c->flags &= ~(uint32_t)(TCPF_FAST_RECOVERY | TCPF_RTO_RECOVERY | TCPF_RETRANSMIT_NOW);
    c->dup_acks = 0;
    c->rtt.backoff = 0;
    if (c->snd_una != c->snd_max)
        tcp_rack_timer_arm(t, c);
    if (!b->timed_out)
        c->flags |= TCPF_REORDERED;
    tcp_conn_flush_later(t, c);
}

/* Eifel detection (RFC 3522, 3.2), for a cumulative ACK that covers a retransmission. Returns true
 * if the echoed timestamp predates the retransmission, which was therefore spurious. */
static bool echo_is_older(const struct tcp *t, const struct tcp_conn *c,
                          const struct tcp_options *o)
{
    uint32_t echo_age_ms = now_ms32(t) + c->ts_offset - o->ts_ecr;
    uint32_t resent_age_ms = ((uint32_t)t->now_us - c->board->arrival.front_sent_us) / 1000;
    return echo_age_ms > resent_age_ms + 1 && echo_age_ms <= TCP_RTO_MAX_MS;
}

static void undo_if_spurious(struct tcp *t, struct tcp_conn *c, const struct tcp_options *o)
{
    struct tcp_scoreboard *b = c->board;
    const struct tcp_arrival *a = &b->arrival;
    if (!b->undo)
        return;
    if (b->timed_out && a->late && (c->flags & TCPF_SACK)) {
        /* F-RTO: data arrived that was never retransmitted. */
        recovery_undo(t, c);
    } else if (a->front_resent && (c->flags & TCPF_TS) && o->has_ts && o->ts_ecr) {
        if (echo_is_older(t, c, o))
            recovery_undo(t, c);
        else if (c->rtt.min_us >= ECHO_RTT_MIN_US)
            b->undo = false;
    } else if (b->needless ||
               (b->resent_count == 0 && b->lost_bytes == 0 && (c->flags & TCPF_SACK))) {
        /* D-SACKs cover all retransmissions, or all data arrived before the first one was sent. */
        recovery_undo(t, c);
    }
}

/* --- loss detection --- */

/* RFC 8985, 7.4.2: if data after the probe is acknowledged without a D-SACK, the probe repaired a
 * loss, so reduce cwnd. */
static void probe_conclude(struct tcp *t, struct tcp_conn *c)
{
    struct tcp_scoreboard *b = c->board;
    /* Everything was acknowledged before the probe was sent. */
    if (b->probe_now && c->snd_una == c->snd_max)
        b->probing = b->probe_now = false;
    if (!b->probing || b->probe_now || seq_lt(c->snd_una, b->probe_end))
        return;
    if (b->probe_resent && c->snd_una == b->probe_end)
        return;
    b->probing = false;
    if (b->probe_resent && !(c->flags & (TCPF_FAST_RECOVERY | TCPF_RTO_RECOVERY))) {
        struct tcp_cc_event e = {.mss = tcp_payload_max(c),
                                 .flight_bytes = c->snd_max - c->snd_una,
                                 .now_ms = now_ms32(t),
                                 .srtt_us = c->rtt.srtt_us};
        tcp_cc_ops_of(c)->loss(&c->cc, &e);
    }
}

/* Resumes the RTO or probe timer that the reordering timer replaced. */
static void timer_resume(struct tcp *t, struct tcp_conn *c)
{
    struct tcp_scoreboard *b = c->board;
    int32_t left_ms = (int32_t)(b->resume_ms - now_ms32(t));
    b->wait = TCP_WAIT_ACK;
    if (b->resume_tail)
        c->flags |= TCPF_TAIL_TIMER;
    tcp_timer_arm(t, c, TCP_TIMER_RTX, left_ms > 1 ? (uint32_t)left_ms : 1);
}

static void timer_interrupt(struct tcp *t, struct tcp_conn *c, uint32_t wait_us)
{
    struct tcp_scoreboard *b = c->board;
    if (b->wait != TCP_WAIT_REORDER) {
        b->wait = TCP_WAIT_REORDER;
        b->resume_ms = c->timer_ms[TCP_TIMER_RTX];
        b->resume_tail = (c->flags & TCPF_TAIL_TIMER) != 0;
        c->flags &= ~(uint32_t)TCPF_TAIL_TIMER;
    }
    tcp_timer_arm(t, c, TCP_TIMER_RTX, (wait_us + 999) / 1000);
}

static void losses_find(struct tcp *t, struct tcp_conn *c)
{
    const uint32_t recovery = TCPF_FAST_RECOVERY | TCPF_RTO_RECOVERY;
    uint32_t wait_us;
    uint32_t lost =
        tcp_scoreboard_detect(&c->board, (uint32_t)t->now_us, reorder_window_us(c), &wait_us);
    if (lost)
        tcp_conn_flush_later(t, c);
    if (lost && !(c->flags & recovery))
        tcp_ack_recover(t, c);
    if (wait_us)
        timer_interrupt(t, c, wait_us);
    else if (c->board->wait == TCP_WAIT_REORDER)
        timer_resume(t, c);
}

/* Frees the scoreboard once no data is missing. Keeps it for two RTTs if a D-SACK may still
 * arrive. */
static void settle(struct tcp *t, struct tcp_conn *c)
{
    struct tcp_scoreboard *b = c->board;
    if (b->sacked_bytes || b->lost_bytes || b->probe_now ||
        (c->flags & (TCPF_FAST_RECOVERY | TCPF_RTO_RECOVERY))) {
        b->settled_us = 0;
        return;
    }
    uint32_t now_us = (uint32_t)t->now_us | 1, keep_us = 2 * c->rtt.srtt_us;
    if (b->settled_us == 0)
        b->settled_us = now_us;
    if ((b->resent_count == 0 && !b->probing) || now_us - b->settled_us >= keep_us) {
        bool waits = b->wait != TCP_WAIT_ACK;
        board_free(c);
        if (waits && c->snd_una != c->snd_max) {
            tcp_rack_timer_arm(t, c);
        } else if (waits) {
            tcp_timer_disarm(c, TCP_TIMER_RTX);
            tcp_conn_flush_later(t, c); /* a zero window may need the persist timer */
        }
    } else if (c->snd_una == c->snd_max) {
        b->wait = TCP_WAIT_DSACK;
        tcp_timer_arm(t, c, TCP_TIMER_RTX, keep_us / 1000 + 1);
    }
}

void tcp_rack_conclude(struct tcp *t, struct tcp_conn *c, const struct tcp_options *o)
{
    struct tcp_scoreboard *b = c->board;
    if (b->arrival.reordered)
        reordering_seen(t, c);
    undo_if_spurious(t, c, o);
    if (c->snd_una != c->snd_max)
        losses_find(t, c);
    b = c->board;
    probe_conclude(t, c);
    if ((c->flags & (TCPF_FAST_RECOVERY | TCPF_SACK | TCPF_PACED)) ==
        (TCPF_FAST_RECOVERY | TCPF_SACK))
        c->cc.cwnd_bytes = tcp_prr_acked(&b->prr, b->arrival.bytes, tcp_ack_pipe(c),
                                         c->cc.ssthresh_bytes, tcp_payload_max(c));
    settle(t, c);
}

/* --- the timer --- */

/* Returns the probe timeout (RFC 8985, 7.2), or UINT32_MAX if no probe is allowed. Unlike the RFC,
 * this also probes during fast recovery, which would otherwise depend on the RTO, and counts the
 * two RTTs from the last transmission instead of the last ACK. */
static uint32_t probe_delay_ms(const struct tcp_conn *c)
{
    if ((c->flags & (TCPF_SACK | TCPF_RTO_RECOVERY)) != TCPF_SACK || c->rtt.backoff ||
        c->rtt.srtt_us == 0 || c->snd_wnd == 0 || (c->board && c->board->probing))
        return UINT32_MAX;
    uint32_t delay_ms = 2 * c->rtt.srtt_us / 1000, least_ms = c->rtt.srtt_us / 2000;
    uint32_t since_ms = now_ms32(tcp_of(c)) - c->last_tx_ms;
    delay_ms = since_ms < delay_ms ? delay_ms - since_ms : 0;
    return (delay_ms > least_ms ? delay_ms : least_ms) + TCP_PROBE_MARGIN_MS;
}

static bool alone_in_flight(const struct tcp_conn *c)
{
    return c->snd_max - c->snd_una <= tcp_payload_max(c);
}

/* On a long path two RTTs exceed the RTO. The probe is then sent when the RTO expires (RFC 8985,
 * 7.2), so that a tail loss does not collapse cwnd. If the scoreboard cannot be allocated, the RTO
 * applies. */
static bool probe_instead(struct tcp_conn *c)
{
    return probe_delay_ms(c) != UINT32_MAX && (c->rtt.probes || !alone_in_flight(c)) &&
           tcp_rack_board(c);
}

void tcp_rack_timer_arm(struct tcp *t, struct tcp_conn *c)
{
    uint32_t delay_ms = tcp_rtt_rto_ms(&c->rtt);
    c->flags &= ~(uint32_t)TCPF_TAIL_TIMER;
    if (c->board)
        c->board->wait = TCP_WAIT_ACK;
    uint32_t probe_ms = probe_delay_ms(c);
    /* The peer may delay the ACK of a single segment. If it is known to delay it for too long, do
     * not probe. */
    if (alone_in_flight(c) && probe_ms != UINT32_MAX)
        probe_ms = c->rtt.probes ? probe_ms + TCP_PROBE_ALONE_MS : UINT32_MAX;
    if (probe_ms < delay_ms) {
        c->flags |= TCPF_TAIL_TIMER;
        delay_ms = probe_ms;
    }
    tcp_timer_arm(t, c, TCP_TIMER_RTX, delay_ms);
}

void tcp_rack_tail_watch(struct tcp *t, struct tcp_conn *c)
{
    c->last_tx_ms = now_ms32(t);
    uint32_t delay_ms = probe_delay_ms(c);
    if (delay_ms >= tcp_rtt_rto_ms(&c->rtt) || (c->board && c->board->wait != TCP_WAIT_ACK))
        return;
    if (c->snd_una == c->snd_max)
        c->progress_ms = now_ms32(t);
    c->flags |= TCPF_TAIL_TIMER;
    c->flags &= ~(uint32_t)TCPF_PERSIST;
    tcp_timer_arm(t, c, TCP_TIMER_RTX, delay_ms);
}

static void probe_send(struct tcp *t, struct tcp_conn *c)
{
    c->flags &= ~(uint32_t)TCPF_TAIL_TIMER;
    if (tcp_rack_board(c)) {
        t->stats.tail_probes++;
        c->board->probing = c->board->probe_now = true;
        c->board->probe_apart = now_ms32(t) - c->last_tx_ms >= c->rtt.srtt_us / 1000;
        tcp_conn_flush_later(t, c);
    }
    tcp_timer_arm(t, c, TCP_TIMER_RTX, tcp_rtt_rto_ms(&c->rtt));
}

bool tcp_rack_timer_fired(struct tcp *t, struct tcp_conn *c)
{
    uint8_t wait = c->board ? c->board->wait : TCP_WAIT_ACK;
    if (wait == TCP_WAIT_REORDER && c->snd_una != c->snd_max) {
        tcp_scoreboard_begin(&c->board, c->snd_max);
        losses_find(t, c);
    } else if (wait != TCP_WAIT_ACK) {
        board_free(c);
        if (c->snd_una != c->snd_max)
            tcp_rack_timer_arm(t, c);
        tcp_conn_flush_later(t, c);
    } else if ((c->flags & TCPF_TAIL_TIMER) || probe_instead(c)) {
        probe_send(t, c);
    } else {
        return false;
    }
    return true;
}
