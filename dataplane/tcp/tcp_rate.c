#include "tcp_rate.h"
#include <stdlib.h>
#include "tcp_seq.h"

/* Bursts per RTT that give sufficient precision. */
#define BURSTS_PER_RTT 32

bool tcp_rate_begin(struct tcp_rate *r, uint32_t seq, uint32_t srtt_us, uint32_t now_us)
{
    r->bursts = malloc(TCP_RATE_BURSTS * sizeof(r->bursts[0]));
    r->high = seq;
    r->from_us = r->delivered_us = now_us;
    r->first = r->count = 0;
    r->merge_us = srtt_us / BURSTS_PER_RTT;
    return r->bursts != NULL;
}

void tcp_rate_end(struct tcp_rate *r)
{
    free(r->bursts);
    r->bursts = NULL;
    r->count = 0;
}

static struct tcp_rate_burst *burst_at(const struct tcp_rate *r, uint32_t i)
{
    return &r->bursts[(r->first + i) % TCP_RATE_BURSTS];
}

void tcp_rate_sent(struct tcp_rate *r, uint32_t end, bool idle, uint32_t now_us)
{
    if (idle)
        r->from_us = r->delivered_us = now_us;
    if (r->count) {
        struct tcp_rate_burst *last = burst_at(r, r->count - 1u);
        bool same = last->app_limited == r->pausing && now_us - last->sent_us <= r->merge_us;
        if (same || r->count == TCP_RATE_BURSTS) {
            last->end = end;
            return;
        }
    }
    *burst_at(r, r->count++) = (struct tcp_rate_burst){.end = end,
                                                       .sent_us = now_us,
                                                       .delivered = r->delivered,
                                                       .delivered_us = r->delivered_us,
                                                       .from_us = r->from_us,
                                                       .app_limited = r->pausing};
}

void tcp_rate_paused(struct tcp_rate *r, uint32_t pipe)
{
    r->pause = r->delivered + pipe;
    r->pausing = true;
}

void tcp_rate_resent(struct tcp_rate *r, uint32_t sent_us)
{
    if ((int32_t)(sent_us - r->from_us) > 0)
        r->from_us = sent_us;
}

/* Uses the longer of the send interval and the ACK interval, so that neither a send burst nor ACK
 * compression inflates the rate. */
static void measure(struct tcp_rate *r, const struct tcp_rate_burst *b, uint32_t now_us,
                    struct tcp_rate_sample *s)
{
    uint32_t sent_us = b->sent_us - b->from_us, acked_us = now_us - b->delivered_us;
    s->interval_us = sent_us > acked_us ? sent_us : acked_us;
    s->sent_at = b->delivered;
    s->app_limited = b->app_limited;
    s->rtt_us = now_us - b->sent_us;
    if (s->interval_us)
        s->rate = (uint64_t)(r->delivered - b->delivered) * 1000000 / s->interval_us;
    r->from_us = b->sent_us;
}

struct tcp_rate_sample tcp_rate_acked(struct tcp_rate *r, uint32_t high, uint32_t bytes,
                                      uint32_t now_us)
{
    struct tcp_rate_sample s = {.bytes = bytes};
    if (bytes) {
        r->delivered += bytes;
        r->delivered_us = now_us;
    }
    if (r->pausing && (int32_t)(r->delivered - r->pause) > 0)
        r->pausing = false;
    s.delivered = r->delivered;
    if (r->count == 0 || !seq_lt(r->high, high))
        return s;
    r->high = high;
    while (r->count > 1 && seq_lt(burst_at(r, 0)->end, high)) {
        r->first = (uint8_t)((r->first + 1u) % TCP_RATE_BURSTS);
        r->count--;
    }
    measure(r, burst_at(r, 0), now_us, &s);
    return s;
}
