/* Whole transfers between two engines over a bad link. */
#include "test_cmocka.h"
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include "tcp_sim.h"
#include "test_size.h"

static struct sim_result run(struct sim_config c)
{
    struct sim_result r;
    if (!c.limit_us)
        c.limit_us = 3600ull * 1000000;
    sim_run(&c, &r);
    if (!r.done || r.stall_us)
        print_error("seed %" PRIu64
                    " loss %.3f reorder %.2f dup %.2f delay %u us: done %d stall %" PRIu64
                    " us, elapsed %" PRIu64 " us\n",
                    c.seed, c.link.loss, c.link.reorder, c.link.dup, c.link.delay_us, r.done,
                    r.stall_us, r.elapsed_us);
    assert_true(r.done);
    assert_int_equal(r.stall_us, 0);
    return r;
}

static void test_clean_link_both_directions(void **state)
{
    struct sim_result r =
        run((struct sim_config){.seed = 1, .bytes = {4 << 20, 4 << 20}, .link.delay_us = 50});
    assert_int_equal(r.retransmits[0] + r.retransmits[1], 0);
    assert_int_equal(r.timeouts[0] + r.timeouts[1], 0);
}

static void test_matrix_of_loss_reordering_duplication_delay(void **state)
{
    static const double loss[] = {0, 0.001, 0.01, 0.05}, reorder[] = {0, 0.25}, dup[] = {0, 0.01};
    static const uint32_t delay_us[] = {0, 1000, 50000};
    uint64_t seed = 100;
    for (size_t l = 0; l < count_of(loss); l++)
        for (size_t o = 0; o < count_of(reorder); o++)
            for (size_t d = 0; d < count_of(dup); d++)
                for (size_t y = 0; y < count_of(delay_us); y++, seed++)
                    run((struct sim_config){.seed = seed,
                                            .bytes = {300000, 300000},
                                            .cc = seed % 3,
                                            .validate_rarely = true,
                                            .link = {.loss = loss[l],
                                                     .reorder = reorder[o],
                                                     .dup = dup[d],
                                                     .delay_us = delay_us[y],
                                                     .reorder_us = delay_us[y] / 2 + 200}});
}

/* The first answer has shown that the path takes 1 MB in flight: the second leaves at once. An ACK
 * may cover much of a window, where the link thins them or the peer takes segments in together. */
static void test_second_large_answer_takes_one_round_trip(void **state)
{
    static const uint32_t rtts_us[] = {40000, 300000}, acks_held_us[] = {0, 100, 1000, 10000};
    for (uint32_t cc = TCP_CC_CUBIC; cc <= TCP_CC_NEWRENO; cc++) {
        for (size_t i = 0; i < count_of(rtts_us) * count_of(acks_held_us); i++) {
            uint32_t rtt_us = rtts_us[i % 2], held_us = acks_held_us[i / 2];
            struct sim_result r =
                run((struct sim_config){.seed = 1,
                                        .bytes = {200, 2000000},
                                        .requests = 2,
                                        .cc = cc,
                                        .validate_rarely = true,
                                        .link = {.delay_us = rtt_us / 2, .ack_hold_us = held_us}});
            assert_in_range(r.answer_us[1], rtt_us, rtt_us + rtt_us / 4);
        }
    }
}

/* Nothing is lost: an answer is there when its latest segment is, however the window leaves. */
static void test_late_segments_delay_answers_by_no_more_than_themselves(void **state)
{
    const uint32_t late_us = 10000;
    for (enum tcp_cc cc = TCP_CC_CUBIC; cc <= TCP_CC_BBR; cc++) {
        struct sim_result r = run((struct sim_config){
            .seed = 1,
            .bytes = {2000, 20000000},
            .requests = 20,
            .cc = cc,
            .validate_rarely = true,
            .link = {.delay_us = 20000, .reorder = 0.02, .reorder_us = late_us}});
        for (uint32_t i = 1; i < 20; i++)
            assert_in_range(r.answer_us[i], 40000, 40000 + 2 * late_us + 5000);
    }
}

static void test_row52_more_bytes_than_sequence_numbers(void **state)
{
    run((struct sim_config){.seed = 52,
                            .bytes = {(uint64_t)test_size(48, 4608) << 20, 1000},
                            .caps = PORT_TX_MULTI_SEG | PORT_TX_TSO,
                            .validate_rarely = true,
                            .link = {.loss = 0.0001, .delay_us = 100}});
}

static struct sim_result under_all_faults(enum tcp_cc cc, uint32_t caps, uint64_t megabytes)
{
    return run((struct sim_config){.seed = 256,
                                   .cc = cc,
                                   .bytes = {1000, megabytes << 20},
                                   .caps = caps,
                                   .validate_rarely = true,
                                   .link = {.loss = 0.01,
                                            .loss_run = 3,
                                            .dup = 0.01,
                                            .reorder = 0.05,
                                            .reorder_us = 3000,
                                            .delay_us = 2000,
                                            .jitter_us = 500,
                                            .rate_bps = 200000000,
                                            .queue_max = 100,
                                            .mark_min = 20,
                                            .police_bps = 150000000,
                                            .police_bytes = 200000,
                                            .ack_hold_us = 1000}});
}

static void test_many_bytes_under_all_faults_together(void **state)
{
    struct sim_result r = under_all_faults(TCP_CC_CUBIC, 0, test_size(32, 2048));
    assert_true(r.marked > 0);
}

static void test_many_bytes_with_bbr_under_all_faults_together(void **state)
{
    under_all_faults(TCP_CC_BBR, 0, test_size(32, 2048));
}

/* The link loses, repeats and delays them as a whole. */
static void test_large_frames_under_all_faults_together(void **state)
{
    under_all_faults(TCP_CC_CUBIC, PORT_TX_MULTI_SEG | PORT_TX_TSO, test_size(16, 256));
}

/* A queue that marks before it overflows loses nothing. */
static void test_marks_instead_of_losses(void **state)
{
    struct sim_config c = {
        .seed = 3168,
        .bytes = {1000, 8 << 20},
        .validate_rarely = true,
        .link = {.delay_us = 10000, .rate_bps = 20000000, .queue_max = 100, .mark_min = 20}};
    struct sim_result r = run(c);
    assert_true(r.marked > 0);
    assert_int_equal(r.lost, 0);
    assert_int_equal(r.retransmits[1], 0);
    uint64_t elapsed_us = r.elapsed_us;
    c.link.mark_min = 0;
    r = run(c);
    assert_true(r.lost > 0);
    assert_true(elapsed_us < r.elapsed_us + r.elapsed_us / 20);
}

/* Where a router drops what it could mark, the first flights are lost, not all. */
static void test_line_that_loses_what_may_be_marked(void **state)
{
    struct sim_config c = {.seed = 3169, .bytes = {1000000, 8 << 20}, .link.delay_us = 10000};
    c.validate_rarely = true;
    c.link.loses_ect = true;
    struct sim_result r = run(c);
    assert_true(r.lost > 0);
    assert_true(r.retransmits[0] + r.retransmits[1] < 50);
}

/* Clocks that count milliseconds or microseconds in 32 bits come around, or half way around, while
 * the transfer goes on. */
static uint64_t start_near_a_wrap(uint64_t seed, struct rng *rng)
{
    static const uint64_t wraps_us[] = {1ull << 31, 1ull << 32, 1000ull << 31, 1000ull << 32};
    return wraps_us[seed % count_of(wraps_us)] - rng_below(rng, 3000000);
}

static void test_random_links_and_options(void **state)
{
    struct rng rng;
    const char *from = getenv("TCP_SIM_SEED"), *rounds = getenv("TCP_SIM_ROUNDS");
    uint64_t seed = from ? strtoull(from, NULL, 10) : 1;
    uint64_t end = seed + (rounds ? strtoull(rounds, NULL, 10) : test_size(60, 3000));
    for (; seed < end; seed++) {
        rng_seed(&rng, seed);
        struct sim_config c = {.seed = seed,
                               .bytes = {rng_below(&rng, 2000000), rng_below(&rng, 2000000)},
                               .cc = seed % 3,
                               .no_sack = rng_below(&rng, 3) == 0,
                               .no_ts = rng_below(&rng, 3) == 0,
                               .no_scale = rng_below(&rng, 3) == 0,
                               .validate_rarely = seed % 8 != 0};
        c.caps = rng_below(&rng, 2) ? PORT_TX_MULTI_SEG | PORT_TX_TSO : 0;
        c.read_per_round = rng_below(&rng, 4) == 0 ? 1 + (uint32_t)rng_below(&rng, 5000) : 0;
        c.rx_memory_bytes = rng_below(&rng, 4) == 0 ? 100000 + rng_below(&rng, 400000) : 0;
        c.link = (struct link_config){.loss = (double)rng_below(&rng, 60) / 1000,
                                      .dup = (double)rng_below(&rng, 50) / 1000,
                                      .reorder = (double)rng_below(&rng, 300) / 1000,
                                      .delay_us = (uint32_t)rng_below(&rng, 60000),
                                      .jitter_us = (uint32_t)rng_below(&rng, 5000),
                                      .reorder_us = (uint32_t)rng_below(&rng, 20000),
                                      .rate_bps = rng_below(&rng, 2) ? 20000000 : 0,
                                      .queue_max = 100};
        c.start_us = rng_below(&rng, 2) ? start_near_a_wrap(seed, &rng) : 0;
        run(c);
    }
}

/* Returns the time of a download whose sender starts with CUBIC, and changes to BBR. With
 * `changes`, it changes again in random states, including recoveries. */
static uint64_t switched_download_us(struct sim_config c, bool changes)
{
    static struct sim s;
    struct rng rng;
    rng_seed(&rng, c.seed);
    sim_begin(&s, &c, TEST_NOW_US);
    const struct sim_app *sender = &s.node[1].app, *receiver = &s.node[0].app;
    while (!sim_over(&s)) {
        if (sender->stream && !sender->closed && !sender->ended && rng_below(&rng, 10) == 0)
            stream_set_congestion(sender->stream, changes
                                                      ? (enum congestion_control)rng_below(&rng, 3)
                                                      : CONGESTION_BBR);
        sim_step(&s, true);
        assert_true(s.now_us < TEST_NOW_US + 3600ull * 1000000);
    }
    assert_int_equal(receiver->received, c.bytes[1]);
    uint64_t elapsed_us = receiver->progress_us - TEST_NOW_US;
    sim_end(&s, true);
    return elapsed_us;
}

static void test_congestion_control_changes_on_an_open_connection(void **state)
{
    struct sim_config c = {.seed = 1,
                           .bytes = {1, 4 << 20},
                           .link = {.delay_us = 25000, .loss = 0.01, .rate_bps = 200000000}};
    assert_true(2 * switched_download_us(c, false) < run(c).elapsed_us);
    c.link.reorder = 0.05;
    c.link.reorder_us = 20000;
    for (; c.seed <= 3; c.seed++)
        (void)switched_download_us(c, true);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_clean_link_both_directions),
        cmocka_unit_test(test_second_large_answer_takes_one_round_trip),
        cmocka_unit_test(test_late_segments_delay_answers_by_no_more_than_themselves),
        cmocka_unit_test(test_matrix_of_loss_reordering_duplication_delay),
        cmocka_unit_test(test_row52_more_bytes_than_sequence_numbers),
        cmocka_unit_test(test_many_bytes_under_all_faults_together),
        cmocka_unit_test(test_many_bytes_with_bbr_under_all_faults_together),
        cmocka_unit_test(test_large_frames_under_all_faults_together),
        cmocka_unit_test(test_marks_instead_of_losses),
        cmocka_unit_test(test_line_that_loses_what_may_be_marked),
        cmocka_unit_test(test_congestion_control_changes_on_an_open_connection),
        cmocka_unit_test(test_random_links_and_options),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
