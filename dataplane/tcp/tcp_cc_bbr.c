#include "tcp_cc_bbr.h"
#include "tcp_cc.h"
#include "tcp_limits.h"

/* Gains are in units of 1/256. 2/ln(2) is the smallest gain that doubles the rate each round. */
#define UNIT 256u
#define GAIN_HIGH 739u
#define GAIN_DRAIN 88u
#define GAIN_CWND 512u
#define PHASES 8u
static const uint16_t phase_gain[PHASES] = {320, 192, UNIT, UNIT, UNIT, UNIT, UNIT, UNIT};

#define FULL_ROUNDS 3
/* STARTUP ends when a round loses at least LOST_SEGMENTS_MIN segments and more than 1/LOST_PART of
 * the delivered bytes. */
#define LOST_SEGMENTS_MIN 6u
#define LOST_PART 16u
/* The max-bandwidth filter covers two periods, that is five to ten rounds. */
#define PERIOD_ROUNDS 5
#define MIN_RTT_FOR_MS 10000u
#define PROBE_RTT_MS 200u
#define CWND_MIN_SEGMENTS 4u
/* On an uncongested path, cwnd is sent within 1/FREE_PART of the RTT. */
#define FREE_PART 8u
#define CONGESTED_FOR_MS 10000u
/* LATE_ACKS consecutive RTT samples above the delay threshold indicate a queue. The bounds of the
 * threshold are those of HyStart++ (RFC 9406). */
#define LATE_ACKS 8u
#define LATE_MIN_US 4000u
#define LATE_MAX_US 16000u

static uint64_t bw_of(const struct tcp_bbr *b)
{
    return b->bw[0] > b->bw[1] ? b->bw[0] : b->bw[1];
}

static uint64_t bdp(const struct tcp_bbr *b, uint32_t gain)
{
    return bw_of(b) * b->min_rtt_us / 1000000 * gain / UNIT;
}

static uint32_t pacing_gain(const struct tcp_bbr *b)
{
    if (b->mode == TCP_BBR_STARTUP)
        return GAIN_HIGH;
    if (b->mode == TCP_BBR_DRAIN)
        return GAIN_DRAIN;
    return b->mode == TCP_BBR_PROBE_BW ? phase_gain[b->phase] : UNIT;
}

uint32_t tcp_bbr_quantum(const struct tcp_bbr *b, uint32_t mss)
{
    uint64_t bytes = b->rate / 1000;
    if (bytes > TCP_FLUSH_BYTES_MAX)
        bytes = TCP_FLUSH_BYTES_MAX;
    return bytes < 2 * mss ? 2 * mss : (uint32_t)(bytes - bytes % mss);
}

void tcp_bbr_init(struct tcp_bbr *b, uint32_t cwnd_bytes, uint32_t srtt_us, uint32_t seed)
{
    *b = (struct tcp_bbr){.phase = (uint8_t)(2 + seed % (PHASES - 2))};
    if (srtt_us)
        b->rate = (uint64_t)cwnd_bytes * 1000000 / srtt_us * GAIN_HIGH / UNIT;
}

uint32_t tcp_bbr_restart(struct tcp_bbr *b, uint32_t cwnd_bytes)
{
    b->idle = true;
    if (b->mode != TCP_BBR_PROBE_RTT)
        return cwnd_bytes;
    /* The idle period has drained the path, so the next RTT sample measures min_rtt. */
    b->mode = b->full ? TCP_BBR_PROBE_BW : TCP_BBR_STARTUP;
    b->phase = 2;
    return b->cwnd_bytes > cwnd_bytes ? b->cwnd_bytes : cwnd_bytes;
}

/* --- the model --- */

static bool round_update(struct tcp_bbr *b, const struct tcp_rate_sample *s)
{
    if (s->rate == 0 || (int32_t)(s->sent_at - b->round_end) < 0)
        return false;
    b->round_end = s->delivered;
    b->rounds++;
    return true;
}

/* An application-limited sample counts only if it is not below the current estimate. */
static void bw_update(struct tcp_bbr *b, const struct tcp_rate_sample *s)
{
    if (s->rate == 0 || (s->app_limited && s->rate < bw_of(b)))
        return;
    if (b->rounds - b->period_round >= PERIOD_ROUNDS) {
        b->bw[1] = b->bw[0];
        b->bw[0] = 0;
        b->period_round = b->rounds;
    }
    if (s->rate > b->bw[0])
        b->bw[0] = s->rate;
}

/* Ends STARTUP on heavy loss. Short replies are application-limited and underestimate the
 * bandwidth, so a client that requests them back to back on a shared link would otherwise stay in
 * STARTUP and lose a third of the segments. Retransmissions after an RTO do not count: they
 * indicate an outage of the path or the peer. */
static void losses_check(struct tcp_bbr *b, const struct tcp_bbr_ack *a)
{
    uint32_t all = a->lost_bytes - a->timed_out, lost = all - b->round_lost;
    uint32_t got = a->sample.delivered - b->round_begin;
    b->full |= lost >= LOST_SEGMENTS_MIN * a->mss && lost > got / LOST_PART;
    b->round_lost = all;
    b->round_begin = a->sample.delivered;
}

static void full_check(struct tcp_bbr *b, const struct tcp_rate_sample *s)
{
    if (b->full || s->app_limited)
        return;
    if (bw_of(b) >= b->full_bw + b->full_bw / 4) {
        b->full_bw = bw_of(b);
        b->full_rounds = 0;
        return;
    }
    b->full = ++b->full_rounds >= FULL_ROUNDS;
}

/* --- congestion detection in STARTUP --- */

static bool is_late(const struct tcp_bbr *b, uint32_t rtt_us)
{
    uint32_t most_us = b->min_rtt_us / 8;
    most_us = most_us < LATE_MIN_US ? LATE_MIN_US : most_us > LATE_MAX_US ? LATE_MAX_US : most_us;
    return b->min_rtt_us && rtt_us > b->min_rtt_us + most_us;
}

/* Returns true, and marks the path as congested, if this ACK shows a standing queue or new loss. */
static bool congestion_check(struct tcp_bbr *b, const struct tcp_bbr_ack *a)
{
    if (a->sample.rtt_us)
        b->late_acks = is_late(b, a->sample.rtt_us) ? (uint8_t)(b->late_acks + 1) : 0;
    bool queue = b->late_acks >= LATE_ACKS;
    if (!queue && a->lost_bytes == b->lost_bytes)
        return false;
    b->lost_bytes = a->lost_bytes;
    b->late_acks = 0;
    b->congested = true;
    b->congested_ms = (uint32_t)(a->now_us / 1000);
    if (queue)
        tcp_bbr_recover(b); /* undoing a spurious recovery must not clear this */
    return true;
}

/* Returns true in STARTUP while the path shows no congestion. cwnd is then sent almost in a burst,
 * as in slow start, so a reply that fits in it takes a single RTT. */
static bool path_is_uncongested(struct tcp_bbr *b, uint64_t now_us)
{
    if ((uint32_t)(now_us / 1000) - b->congested_ms > CONGESTED_FOR_MS)
        b->congested = false;
    return b->mode == TCP_BBR_STARTUP && b->min_rtt_us && !b->congested;
}

void tcp_bbr_recover(struct tcp_bbr *b)
{
    b->before.congested = b->congested;
    b->before.congested_ms = b->congested_ms;
    b->before.rate = b->rate;
}

void tcp_bbr_undo(struct tcp_bbr *b, uint32_t lost_bytes, uint32_t timed_out)
{
    b->congested = b->before.congested;
    b->congested_ms = b->before.congested_ms;
    if (!b->full && !b->congested && b->rate < b->before.rate)
        b->rate = b->before.rate;
    b->lost_bytes = lost_bytes;
    b->round_lost = lost_bytes - timed_out;
}

/* --- modes --- */

static void phase_enter(struct tcp_bbr *b, uint32_t phase, uint32_t now_us)
{
    b->mode = TCP_BBR_PROBE_BW;
    b->phase = (uint8_t)(phase % PHASES);
    b->phase_us = now_us;
}

static void phase_update(struct tcp_bbr *b, const struct tcp_bbr_ack *a)
{
    uint32_t now_us = (uint32_t)a->now_us, gain = phase_gain[b->phase];
    bool over = now_us - b->phase_us > b->min_rtt_us;
    if (gain > UNIT)
        over = over && (a->recovering || a->pipe >= bdp(b, gain));
    else if (gain < UNIT)
        over = over || a->pipe <= bdp(b, UNIT);
    if (over)
        phase_enter(b, b->phase + 1u, now_us);
}

static void mode_update(struct tcp_bbr *b, const struct tcp_bbr_ack *a)
{
    if (b->mode == TCP_BBR_STARTUP && b->full)
        b->mode = TCP_BBR_DRAIN;
    if (b->mode == TCP_BBR_DRAIN && a->pipe <= bdp(b, UNIT))
        phase_enter(b, b->phase, (uint32_t)a->now_us);
    else if (b->mode == TCP_BBR_PROBE_BW)
        phase_update(b, a);
}

/* Updates min_rtt. Returns true if the previous value had expired, which calls for PROBE_RTT. */
static bool min_rtt_update(struct tcp_bbr *b, const struct tcp_bbr_ack *a)
{
    uint32_t now_ms = (uint32_t)(a->now_us / 1000), rtt_us = a->sample.rtt_us;
    /* The first RTT sample after an idle period includes no queue of our own. Refreshing min_rtt
     * early from it lets request/reply traffic mostly avoid PROBE_RTT. */
    uint32_t good_ms = b->idle ? MIN_RTT_FOR_MS / 2 : MIN_RTT_FOR_MS;
    bool old = b->min_rtt_us && now_ms - b->min_rtt_ms > good_ms;
    if (rtt_us && (b->min_rtt_us == 0 || rtt_us <= b->min_rtt_us || old)) {
        b->min_rtt_us = rtt_us;
        b->min_rtt_ms = now_ms;
    }
    return old;
}

static uint32_t probe_rtt(struct tcp_bbr *b, uint32_t cwnd_bytes, const struct tcp_bbr_ack *a)
{
    uint32_t now_ms = (uint32_t)(a->now_us / 1000), least = CWND_MIN_SEGMENTS * a->mss;
    if (least < bdp(b, UNIT / 2))
        least = (uint32_t)bdp(b, UNIT / 2);
    if (!b->probe_timed && a->pipe <= least) {
        b->probe_timed = true;
        b->probe_end_ms = now_ms + PROBE_RTT_MS;
        b->probe_rounds = b->rounds;
        b->round_end = a->sample.delivered;
    } else if (b->probe_timed && b->rounds != b->probe_rounds &&
               (int32_t)(now_ms - b->probe_end_ms) >= 0) {
        b->min_rtt_ms = now_ms;
        b->mode = TCP_BBR_STARTUP;
        if (b->full)
            phase_enter(b, 2, (uint32_t)a->now_us);
        return b->cwnd_bytes > cwnd_bytes ? b->cwnd_bytes : cwnd_bytes;
    }
    return least < cwnd_bytes ? least : cwnd_bytes;
}

/* --- pacing rate and cwnd --- */

static void rate_update(struct tcp_bbr *b, uint32_t cwnd_bytes, const struct tcp_bbr_ack *a)
{
    bool congested = congestion_check(b, a);
    if (bw_of(b) == 0)
        return;
    /* Pace 1% below the estimate, so that a queue can drain. */
    uint64_t rate = bw_of(b) * pacing_gain(b) / UNIT * 99 / 100;
    if (path_is_uncongested(b, a->now_us)) {
        uint64_t burst = (uint64_t)cwnd_bytes * 1000000 / b->min_rtt_us * FREE_PART;
        rate = burst > rate ? burst : rate;
    }
    if (b->full || congested || rate > b->rate)
        b->rate = rate ? rate : 1;
}

/* cwnd is not capped during the first round, when the model has seen only part of a window. */
static uint32_t cwnd_update(const struct tcp_bbr *b, uint32_t cwnd_bytes,
                            const struct tcp_bbr_ack *a)
{
    uint64_t next = (uint64_t)cwnd_bytes + a->sample.bytes;
    uint32_t gain = b->full ? GAIN_CWND : GAIN_HIGH;
    uint64_t target = bdp(b, gain) + 3ull * tcp_bbr_quantum(b, a->mss);
    if (b->min_rtt_us && bw_of(b)) {
        if (b->full)
            next = next < target ? next : target;
        else if (b->rounds > 1 && cwnd_bytes >= target)
            next = cwnd_bytes;
    }
    if (next < CWND_MIN_SEGMENTS * a->mss)
        next = CWND_MIN_SEGMENTS * a->mss;
    return next > TCP_CWND_MAX ? TCP_CWND_MAX : (uint32_t)next;
}

uint32_t tcp_bbr_acked(struct tcp_bbr *b, uint32_t cwnd_bytes, const struct tcp_bbr_ack *a)
{
    bool round = round_update(b, &a->sample);
    bw_update(b, &a->sample);
    if (round) {
        losses_check(b, a);
        full_check(b, &a->sample);
    }
    mode_update(b, a);
    if (min_rtt_update(b, a) && !b->idle && b->mode != TCP_BBR_PROBE_RTT) {
        b->mode = TCP_BBR_PROBE_RTT;
        b->cwnd_bytes = cwnd_bytes;
        b->probe_timed = false;
    }
    if (a->sample.bytes)
        b->idle = false;
    cwnd_bytes =
        b->mode == TCP_BBR_PROBE_RTT ? probe_rtt(b, cwnd_bytes, a) : cwnd_update(b, cwnd_bytes, a);
    rate_update(b, cwnd_bytes, a);
    return cwnd_bytes;
}

/* --- struct tcp_cc_ops --- */

/* Slow start for a connection without a BBR model: it has sent only small segments, or the
 * allocation failed. Otherwise the model sets cwnd. */
static void bbr_acked(struct tcp_cc_state *cc, const struct tcp_cc_event *e)
{
    if (!cc->pace && cc->cwnd_bytes < cc->ssthresh_bytes)
        cc->cwnd_bytes += e->acked_bytes;
}

/* Loss does not reduce cwnd if there is a model; without one, cwnd is halved. */
static void bbr_loss(struct tcp_cc_state *cc, const struct tcp_cc_event *e)
{
    uint32_t least = CWND_MIN_SEGMENTS * e->mss;
    if (!cc->pace)
        cc->cwnd_bytes /= 2;
    if (cc->cwnd_bytes < least)
        cc->cwnd_bytes = least;
    cc->ssthresh_bytes = cc->cwnd_bytes;
}

static void bbr_timeout(struct tcp_cc_state *cc, const struct tcp_cc_event *e)
{
    bbr_loss(cc, e);
    cc->cwnd_bytes = e->mss;
}

/* No cwnd reduction after an idle period: the model is a better estimate than the initial
 * window. */
static void bbr_restart(struct tcp_cc_state *cc, uint32_t mss)
{
    (void)cc;
    (void)mss;
}

const struct tcp_cc_ops tcp_cc_bbr_ops = {
    .name = "bbr",
    .acked = bbr_acked,
    .loss = bbr_loss,
    .timeout = bbr_timeout,
    .restart = bbr_restart,
};
