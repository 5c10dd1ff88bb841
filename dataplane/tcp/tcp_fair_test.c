/* Fairness between connections with the same congestion control: of two, neither gets more than 60%
 * of the bottleneck, and several together retransmit little. */
#include "test_cmocka.h"
#include "tcp_sim.h"

#define SEEDS 2
#define FROM_US 20000000u
#define UNTIL_US 50000000u
#define ANSWERS 40

static const struct link_config links[] = {
    {.delay_us = 20000, .rate_bps = 20000000, .queue_max = 67},
    {.delay_us = 5000, .rate_bps = 50000000, .queue_max = 40},
};

/* Returns the first flow's share in percent, and checks the link utilization. */
static uint32_t share_percent(enum tcp_cc cc, uint64_t seed, const struct link_config *link)
{
    struct sim_config c[2];
    for (int i = 0; i < 2; i++)
        c[i] = (struct sim_config){.seed = 2 * seed + (uint64_t)i,
                                   .bytes = {1u << 30, 0},
                                   .cc = cc,
                                   .limit_us = UNTIL_US,
                                   .link = *link};
    uint64_t bytes[2];
    sim_share(c, FROM_US, bytes);
    double mbps = (double)(bytes[0] + bytes[1]) * 8 / (UNTIL_US - FROM_US);
    assert_true(mbps * 1e6 > 0.85 * (double)link->rate_bps);
    return (uint32_t)(100 * bytes[0] / (bytes[0] + bytes[1]));
}

static void share(enum tcp_cc cc)
{
    for (size_t l = 0; l < count_of(links); l++)
        for (uint64_t seed = 1; seed <= SEEDS; seed++)
            assert_in_range(share_percent(cc, seed, &links[l]), 40, 60);
}

static void test_row36_cubic_shares_with_cubic(void **state)
{
    share(TCP_CC_CUBIC);
}

static void test_row36_bbr_shares_with_bbr(void **state)
{
    share(TCP_CC_BBR);
}

/* Four clients, each with one outstanding request. */
static void several_lose_little(enum tcp_cc cc)
{
    struct sim_config c[4];
    struct sim_result r[count_of(c)];
    uint64_t sent = 0, retransmitted = 0;
    for (uint32_t i = 0; i < count_of(c); i++)
        c[i] = (struct sim_config){.seed = 1 + i,
                                   .start_us = TEST_NOW_US + i * 137000,
                                   .bytes = {40 * ANSWERS, 100000 * ANSWERS},
                                   .requests = ANSWERS,
                                   .cc = cc,
                                   .link = links[0]};
    sim_together(c, count_of(c), r);
    for (uint32_t i = 0; i < count_of(c); i++) {
        assert_true(r[i].done);
        sent += r[i].received / 1460;
        retransmitted += r[i].retransmits[1];
    }
    assert_in_range(100 * retransmitted / sent, 0, 18);
}

static void test_row36_several_lose_little(void **state)
{
    several_lose_little(TCP_CC_CUBIC);
    several_lose_little(TCP_CC_BBR);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_row36_cubic_shares_with_cubic),
        cmocka_unit_test(test_row36_bbr_shares_with_bbr),
        cmocka_unit_test(test_row36_several_lose_little),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
