#include "tcp_cc_bbr.h"
#include "tcp_cc.h"
#include "tcp_limits.h"

/* Gains in 256ths. 2/ln(2) is the least that doubles the rate each round trip. */
#define UNIT 256u
#define GAIN_HIGH 739u
#define GAIN_DRAIN 88u
#define GAIN_CWND 512u
#define PHASES 8u
static const uint16_t phase_gain[PHASES] = {320, 192, UNIT, UNIT, UNIT, UNIT, UNIT, UNIT};

#define FULL_ROUNDS 3
/* A round trip that loses so many segments, and such a part, ends STARTUP. */
#define LOST_SEGMENTS_MIN 6u
#define LOST_PART 16u
/* Two periods are what BBR remembers: five to ten round trips. */
#define PERIOD_ROUNDS 5
#define MIN_RTT_FOR_MS 10000u
#define PROBE_RTT_MS 200u
#define CWND_MIN_SEGMENTS 4u
/* A free road: a window leaves within this part of a round trip. */
#define FREE_PART 8u
#define CROWDED_FOR_MS 10000u
/* So many ACKs in a row, later than a burst of ours explains, are a queue (RFC 9406 has the same
 * bounds for how late that is). */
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
    /* The pause has emptied the path, too: the next round trip shows the shortest one. */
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

/* What the application held back is only believed when it is more than what is known. */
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

/* Short answers tell little about the rate, but many losses say enough: whoever asks for one after
 * the other, with others behind the same line, would lose a third of them in an endless STARTUP.
 * What a timeout finds says nothing of that kind: the line, or the peer, was dead for a while. */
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

/* --- free roads --- */

static bool is_late(const struct tcp_bbr *b, uint32_t rtt_us)
{
    uint32_t most_us = b->min_rtt_us / 8;
    most_us = most_us < LATE_MIN_US ? LATE_MIN_US : most_us > LATE_MAX_US ? LATE_MAX_US : most_us;
    return b->min_rtt_us && rtt_us > b->min_rtt_us + most_us;
}

/* True: somewhere there is a queue of ours, or no room for one. */
static bool crowded_check(struct tcp_bbr *b, const struct tcp_bbr_ack *a)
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
        tcp_bbr_recover(b); /* which no needless recovery takes back */
    return true;
}

/* As long as no queue has shown up, a window leaves almost at once, as slow start has it. Answers
 * that fit into it need no more than a round trip. */
static bool road_is_free(struct tcp_bbr *b, uint64_t now_us)
{
    if ((uint32_t)(now_us / 1000) - b->congested_ms > CROWDED_FOR_MS)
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

/* True: the shortest round trip is old and has to be looked for. */
static bool min_rtt_update(struct tcp_bbr *b, const struct tcp_bbr_ack *a)
{
    uint32_t now_ms = (uint32_t)(a->now_us / 1000), rtt_us = a->sample.rtt_us;
    /* The first round trip after a pause meets no queue of ours: between answers there is mostly no
     * need to make a pause for it. */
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

/* --- what follows --- */

static void rate_update(struct tcp_bbr *b, uint32_t cwnd_bytes, const struct tcp_bbr_ack *a)
{
    bool crowded = crowded_check(b, a);
    if (bw_of(b) == 0)
        return;
    /* A hundredth less, so that a queue can empty. */
    uint64_t rate = bw_of(b) * pacing_gain(b) / UNIT * 99 / 100;
    if (road_is_free(b, a->now_us)) {
        uint64_t burst = (uint64_t)cwnd_bytes * 1000000 / b->min_rtt_us * FREE_PART;
        rate = burst > rate ? burst : rate;
    }
    if (b->full || crowded || rate > b->rate)
        b->rate = rate ? rate : 1;
}

/* In the first round trip the model knows only a part of a window yet. */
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

/* --- what congestion control is asked for everywhere --- */

/* The model sets the window where there is one. What is here is for a connection that has only had
 * a few bytes to send, or no memory for more. */
static void bbr_acked(struct tcp_cc_state *cc, const struct tcp_cc_event *e)
{
    if (!cc->pace && cc->cwnd_bytes < cc->ssthresh_bytes)
        cc->cwnd_bytes += e->acked_bytes;
}

/* Recovery ends with the window that it began with; without a model, with half of it. */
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

/* What the model knows is better than to begin anew. */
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
