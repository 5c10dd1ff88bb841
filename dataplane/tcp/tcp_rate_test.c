/* Row 36 of README.md: exact values of delivery rate samples. */
#include "test_cmocka.h"
#include "tcp_rate.h"

static struct tcp_rate rate;

static int setup(void **state)
{
    rate = (struct tcp_rate){0};
    assert_true(tcp_rate_begin(&rate, 0, 0, 0));
    return 0;
}

static int teardown(void **state)
{
    tcp_rate_end(&rate);
    return 0;
}

static void test_row36_by_the_slower_of_sending_and_acknowledging(void **state)
{
    tcp_rate_sent(&rate, 1000, true, 0);
    tcp_rate_sent(&rate, 2000, false, 0);
    tcp_rate_sent(&rate, 3000, false, 10000);
    struct tcp_rate_sample s = tcp_rate_acked(&rate, 2000, 2000, 40000);
    assert_int_equal(s.rate, 50000); /* 2,000 bytes in 40 ms */
    assert_int_equal(s.rtt_us, 40000);
    assert_int_equal(s.sent_at, 0);
    s = tcp_rate_acked(&rate, 3000, 1000, 50000);
    assert_int_equal(s.rate, 60000);
    assert_int_equal(s.rtt_us, 40000);
    /* The send interval is 120 ms, and the two ACKs are compressed. */
    tcp_rate_sent(&rate, 4000, false, 70000);
    tcp_rate_sent(&rate, 5000, false, 130000);
    tcp_rate_acked(&rate, 4000, 1000, 150000);
    s = tcp_rate_acked(&rate, 5000, 1000, 150001);
    assert_int_equal(s.interval_us, 120000);
    assert_int_equal(s.rate, 16666);
}

static void test_row36_old_bytes_count_and_are_no_sample(void **state)
{
    tcp_rate_sent(&rate, 3000, true, 0);
    assert_int_equal(tcp_rate_acked(&rate, 3000, 2000, 40000).rate, 50000);
    struct tcp_rate_sample s = tcp_rate_acked(&rate, 3000, 1000, 90000);
    assert_int_equal(s.rate, 0);
    assert_int_equal(s.rtt_us, 0);
    assert_int_equal(s.delivered, 3000);
}

static void test_row36_a_repaired_outage_is_in_no_sample(void **state)
{
    tcp_rate_sent(&rate, 1000, true, 0);
    tcp_rate_resent(&rate, 7000000);
    assert_int_equal(tcp_rate_acked(&rate, 0, 1000, 7040000).rate, 0);
    tcp_rate_sent(&rate, 2000, false, 7040000);
    assert_int_equal(tcp_rate_acked(&rate, 2000, 1000, 7080000).rate, 25000);
}

static void test_row36_app_limited_samples_are_marked(void **state)
{
    tcp_rate_sent(&rate, 1000, true, 0);
    tcp_rate_paused(&rate, 1000);
    tcp_rate_sent(&rate, 2000, false, 10000);
    assert_false(tcp_rate_acked(&rate, 1000, 1000, 40000).app_limited);
    tcp_rate_sent(&rate, 3000, false, 40000);
    assert_true(tcp_rate_acked(&rate, 2000, 1000, 50000).app_limited);
    /* The application-limited phase has ended. */
    tcp_rate_sent(&rate, 4000, false, 50000);
    assert_true(tcp_rate_acked(&rate, 3000, 1000, 80000).app_limited);
    assert_false(tcp_rate_acked(&rate, 4000, 1000, 90000).app_limited);
}

static void test_row36_full_ring_only_coarsens_samples(void **state)
{
    const uint32_t count = 3 * TCP_RATE_BURSTS;
    for (uint32_t i = 0; i < count; i++)
        tcp_rate_sent(&rate, (i + 1) * 1000, i == 0, i * 1000);
    for (uint32_t i = 0; i < count; i++) {
        struct tcp_rate_sample s = tcp_rate_acked(&rate, (i + 1) * 1000, 1000, 200000 + i * 1000);
        assert_in_range(s.rate, 1, 1000000);
        assert_true(s.rtt_us >= 200000);
    }
    assert_int_equal(rate.count, 1);
}

int main(void)
{
#define RATE_TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        RATE_TEST(test_row36_by_the_slower_of_sending_and_acknowledging),
        RATE_TEST(test_row36_old_bytes_count_and_are_no_sample),
        RATE_TEST(test_row36_a_repaired_outage_is_in_no_sample),
        RATE_TEST(test_row36_app_limited_samples_are_marked),
        RATE_TEST(test_row36_full_ring_only_coarsens_samples),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
