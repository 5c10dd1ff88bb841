/* CUBIC shares a bottleneck with a model of Linux's CUBIC, and neither gets more than 60% of it.
 * This compares only window growth, in virtual time; bench/network/tcp_kernel_share/run.sh compares
 * with a real kernel.
 *
 * The model is defined as tcp_cc_newreno, so the linker omits the library's NewReno. */
#include "test_cmocka.h"
#include <math.h>
#include "tcp_limits.h"
#include "tcp_sim.h"

#define FROM_US 10000000u
#define UNTIL_US 60000000u
#define STARTS 4

static const struct link_config links[] = {
    {.delay_us = 20000, .rate_bps = 20000000, .queue_max = 67},
    {.delay_us = 20000, .rate_bps = 20000000, .queue_max = 20},
    {.delay_us = 5000, .rate_bps = 50000000, .queue_max = 40},
};
static float shortest_rtt_s; /* of the link under test */

/* --- Linux's CUBIC, where it deviates from RFC 9438: cwnd grows by a whole segment after a number
 * of ACKed segments, the curve is evaluated one minimum RTT ahead, and the Reno estimate always
 * grows with alpha --- */

static float segments(uint32_t bytes, uint32_t mss)
{
    return floorf((float)bytes / (float)mss);
}

static void epoch_begin(struct tcp_cc_cubic *c, float cwnd, uint32_t now_ms)
{
    *c = (struct tcp_cc_cubic){.w_max = c->w_max, .w_est = cwnd, .start = cwnd, .epoch_ms = now_ms};
    if (c->w_max <= cwnd)
        return;
    c->k_s = cbrtf((c->w_max - cwnd) / 0.4f);
    c->start = c->w_max; /* reused for the plateau of the curve */
}

/* Returns the number of ACKed segments that increase cwnd by one. */
static float acks_per_segment(struct tcp_cc_cubic *c, float cwnd, uint32_t now_ms)
{
    float since_flat_s = (float)(now_ms - c->epoch_ms) / 1000 + shortest_rtt_s - c->k_s;
    float target = floorf(c->start + 0.4f * powf(since_flat_s, 3));
    if (target < floorf(c->w_est))
        target = floorf(c->w_est);
    float acks = target > cwnd ? cwnd / (target - cwnd) : 100 * cwnd;
    return acks < 2 ? 2 : acks;
}

static void kernel_acked(struct tcp_cc_state *cc, const struct tcp_cc_event *e)
{
    struct tcp_cc_cubic *c = &cc->cubic;
    uint32_t acked = e->acked_bytes;
    if (cc->cwnd_bytes < cc->ssthresh_bytes)
        acked = tcp_cc_slow_start(cc, e);
    if (acked == 0)
        return;
    float cwnd = segments(cc->cwnd_bytes, e->mss);
    if (!(c->start > 0))
        epoch_begin(c, cwnd, e->now_ms);
    c->w_est += (float)acked / (float)e->mss / (cwnd * 1.875f);
    c->used_ms += acked; /* reused for the bytes ACKed since cwnd last grew */
    uint32_t enough = (uint32_t)(acks_per_segment(c, cwnd, e->now_ms) * (float)e->mss);
    if (c->used_ms < enough)
        return;
    c->used_ms -= enough;
    cc->cwnd_bytes += e->mss;
}

static void kernel_loss(struct tcp_cc_state *cc, const struct tcp_cc_event *e)
{
    tcp_cc_first_loss(cc);
    struct tcp_cc_cubic *c = &cc->cubic;
    float cwnd = segments(cc->cwnd_bytes, e->mss);
    c->w_max = cwnd < c->w_max ? floorf(cwnd * 0.85f) : cwnd;
    c->start = 0;
    cc->ssthresh_bytes = (uint32_t)fmaxf(2, floorf(cwnd * 0.7f)) * e->mss;
    cc->cwnd_bytes = cc->ssthresh_bytes;
}

static void kernel_timeout(struct tcp_cc_state *cc, const struct tcp_cc_event *e)
{
    kernel_loss(cc, e);
    cc->cubic.w_max = 0;
    cc->cwnd_bytes = e->mss;
}

const struct tcp_cc_ops tcp_cc_newreno = {
    .name = "kernel",
    .acked = kernel_acked,
    .loss = kernel_loss,
    .timeout = kernel_timeout,
    .restart = tcp_cc_restart,
};

/* --- the test --- */

/* Returns our CUBIC's share in percent. The caller varies the start order and time, because the
 * first flow has a temporary advantage and deterministic flows can synchronize. */
static uint32_t share_percent(const struct link_config *link, int first, uint32_t from_us)
{
    struct sim_config c[2];
    uint64_t bytes[2];
    for (int i = 0; i < 2; i++)
        c[i] = (struct sim_config){.seed = 2 + (uint64_t)i,
                                   .bytes = {1u << 30, 0},
                                   .cc = i == first ? TCP_CC_CUBIC : TCP_CC_NEWRENO,
                                   .limit_us = UNTIL_US,
                                   .link = *link};
    shortest_rtt_s = 2 * (float)link->delay_us / 1e6f;
    sim_share(c, from_us, bytes);
    return (uint32_t)(100 * bytes[first] / (bytes[0] + bytes[1]));
}

static void test_row36_cubic_shares_with_a_kernel(void **state)
{
    for (size_t l = 0; l < count_of(links); l++) {
        uint32_t sum = 0;
        for (uint32_t i = 0; i < STARTS; i++)
            sum += share_percent(&links[l], i % 2, FROM_US + i * 700000);
        assert_in_range(sum / STARTS, 40, 60);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_row36_cubic_shares_with_a_kernel),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
