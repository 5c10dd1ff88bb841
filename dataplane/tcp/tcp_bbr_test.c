/* Row 36 of README.md, BBR: golden traces of its state, ACK by ACK. */
#include "test_cmocka.h"
#include "check.h"
#include "tcp_cc_bbr.h"

#define MSS 1000u
#define RTT_US 40000u

/* One ACK per round on a path with a 40 ms RTT, and the expected state after it. */
struct step {
    uint32_t ms;
    uint32_t kbps; /* delivery rate in KB/s; 0: no sample */
    uint32_t pipe; /* segments in flight */
    uint32_t rtt_ms;
    bool app_limited;
    /* expected: */
    uint8_t mode, phase;
    uint32_t rate_kbps, cwnd; /* KB/s; segments */
};

static struct tcp_bbr bbr;
static uint32_t cwnd_bytes, delivered, lost_bytes;

static void begin(void)
{
    cwnd_bytes = 10 * MSS;
    delivered = lost_bytes = 0;
    tcp_bbr_init(&bbr, cwnd_bytes, RTT_US, 0);
}

/* Starts on a path that is already marked as congested. */
static void begin_congested(void)
{
    begin();
    bbr.congested = true;
    bbr.congested_ms = 1000;
}

static void acked(const struct step *s)
{
    uint32_t bytes = s->kbps * RTT_US / 1000;
    struct tcp_bbr_ack a = {.sample = {.rate = s->kbps * 1000ull,
                                       .bytes = bytes,
                                       .delivered = delivered + bytes,
                                       .sent_at = delivered,
                                       .rtt_us = s->rtt_ms * 1000,
                                       .app_limited = s->app_limited},
                            .pipe = s->pipe * MSS,
                            .mss = MSS,
                            .lost_bytes = lost_bytes,
                            .now_us = s->ms * 1000ull};
    delivered += bytes;
    cwnd_bytes = tcp_bbr_acked(&bbr, cwnd_bytes, &a);
}

static void trace(const struct step *steps, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const struct step *s = &steps[i];
        acked(s);
        if (bbr.mode != s->mode || bbr.rate / 1000 != s->rate_kbps || cwnd_bytes / MSS != s->cwnd ||
            (s->mode == TCP_BBR_PROBE_BW && bbr.phase != s->phase))
            fail_msg("%u ms: mode %u, phase %u, %u KB/s, %u segments", s->ms, bbr.mode, bbr.phase,
                     (uint32_t)(bbr.rate / 1000), cwnd_bytes / MSS);
    }
}

#define TRACE(...)                                        \
    do {                                                  \
        static const struct step steps[] = {__VA_ARGS__}; \
        trace(steps, count_of(steps));                    \
    } while (0)

enum {
    UP = TCP_BBR_STARTUP,
    DRAIN = TCP_BBR_DRAIN,
    BW = TCP_BBR_PROBE_BW,
    RTT = TCP_BBR_PROBE_RTT
};

/* A 1 MB/s bottleneck: the BDP is 40 segments. */
static void fill_the_pipe(void)
{
    begin_congested();
    assert_int_equal(bbr.rate / 1000, 721);            /* 10 segments per 40 ms, times 2.89 */
    TRACE({1000, 250, 29, 40, false, UP, 0, 721, 20},  /* the initial rate */
          {1040, 722, 73, 40, false, UP, 0, 2063, 48}, /* more than twice as fast */
          {1080, 1000, 100, 60, false, UP, 0, 2857, 88},
          {1120, 1000, 110, 80, false, UP, 0, 2857, 128}, /* first round without growth */
          {1160, 1000, 110, 90, false, UP, 0, 2857, 128}, /* second */
          {1200, 1000, 110, 90, false, DRAIN, 0, 340, 86},
          {1240, 1000, 60, 60, false, DRAIN, 0, 340, 86}, /* not drained yet */
          {1280, 1000, 40, 45, false, BW, 2, 990, 86});
}

static void test_row36_startup_ends_when_the_rate_grows_no_more(void **state)
{
    fill_the_pipe();
}

static void test_row36_gain_cycle(void **state)
{
    fill_the_pipe();
    TRACE({1321, 1000, 40, 40, false, BW, 3, 990, 86}, {1362, 1000, 40, 40, false, BW, 4, 990, 86},
          {1403, 1000, 40, 40, false, BW, 5, 990, 86}, {1444, 1000, 40, 40, false, BW, 6, 990, 86},
          {1485, 1000, 40, 40, false, BW, 7, 990, 86}, {1526, 1000, 40, 40, false, BW, 0, 1237, 86},
          {1567, 1000, 45, 40, false, BW, 0, 1237, 86}, /* until inflight is 1.25 BDP */
          {1608, 1000, 51, 42, false, BW, 1, 742, 86}, {1628, 1000, 44, 42, false, BW, 1, 742, 86},
          {1638, 1000, 39, 40, false, BW, 2, 990, 86}); /* drained again */
}

static void test_row36_a_faster_path_is_found_by_the_cycle(void **state)
{
    fill_the_pipe();
    TRACE({1321, 1000, 40, 40, false, BW, 3, 990, 86},
          {1362, 1250, 40, 40, false, BW, 4, 1237, 106});
}

static void test_row36_app_limited_samples_do_not_lower_the_rate(void **state)
{
    begin_congested();
    TRACE({1000, 250, 10, 40, false, UP, 0, 721, 20}, {1040, 200, 5, 40, true, UP, 0, 721, 28},
          {2000, 300, 5, 40, true, UP, 0, 857, 40}, {2040, 100, 5, 40, true, UP, 0, 857, 44});
    assert_int_equal(bbr.full_rounds, 0);
}

static void test_row36_probe_rtt_after_ten_busy_seconds(void **state)
{
    fill_the_pipe();
    TRACE(
        {1321, 1000, 40, 40, false, BW, 3, 990, 86}, {11321, 1000, 40, 42, false, BW, 4, 990, 86},
        {11322, 1000, 40, 42, false, RTT, 0, 990, 21}, {11362, 900, 30, 41, false, RTT, 0, 990, 20},
        {11402, 500, 20, 41, false, RTT, 0, 990, 20}, {11601, 500, 20, 41, false, RTT, 0, 990, 20},
        {11602, 500, 20, 41, false, BW, 2, 990, 86});
    assert_int_equal(bbr.min_rtt_us, 41000);
}

static void test_row36_idle_refreshes_min_rtt(void **state)
{
    fill_the_pipe();
    cwnd_bytes = tcp_bbr_restart(&bbr, cwnd_bytes);
    TRACE({7000, 500, 10, 44, true, BW, 3, 990, 94});
    assert_int_equal(bbr.min_rtt_us, 44000);
}

/* The idle period may be so long that PROBE_RTT's timestamps wrap. */
static void test_row36_idle_ends_probe_rtt(void **state)
{
    fill_the_pipe();
    TRACE({11321, 1000, 40, 42, false, RTT, 0, 990, 21},
          {11362, 500, 0, 41, true, RTT, 0, 990, 20});
    cwnd_bytes = tcp_bbr_restart(&bbr, cwnd_bytes);
    assert_int_equal(cwnd_bytes / MSS, 86);
    TRACE({2600000000, 500, 40, 44, true, BW, 3, 990, 94});
    assert_int_equal(bbr.min_rtt_us, 44000);
}

static void test_row36_startup_bursts_until_a_queue_builds(void **state)
{
    begin();
    /* An eighth of the RTT: 20 segments in 5 ms. */
    TRACE({1000, 250, 0, 40, false, UP, 0, 4000, 20}, {1045, 500, 0, 45, false, UP, 0, 8000, 40});
    /* Eight consecutive RTT samples exceed min_rtt by more than an eighth. */
    const struct step late = {.ms = 1090, .kbps = 500, .rtt_ms = 46, .app_limited = true};
    for (uint32_t i = 0; i < 7; i++)
        acked(&late);
    assert_false(bbr.congested);
    acked(&late);
    assert_true(bbr.congested);
    assert_int_equal(bbr.rate / 1000, 1428); /* 500 KB/s times 2.89 */
    /* The congestion mark expires after ten seconds. */
    cwnd_bytes = tcp_bbr_restart(&bbr, cwnd_bytes);
    const struct step again = {.ms = 11091, .kbps = 500, .rtt_ms = 40, .app_limited = true};
    acked(&again);
    assert_false(bbr.congested);
    assert_true(bbr.rate / 1000 >= 8000);
}

static void test_row36_loss_ends_startup_bursts(void **state)
{
    begin();
    TRACE({1000, 250, 0, 40, false, UP, 0, 4000, 20});
    lost_bytes += MSS;
    TRACE({1040, 250, 0, 40, false, UP, 0, 714, 30});
}

/* Reordered segments that were mistaken for losses are no sign of congestion. */
static void test_row36_undo_restores_startup_bursts(void **state)
{
    begin();
    TRACE({1000, 250, 0, 40, false, UP, 0, 4000, 20});
    tcp_bbr_recover(&bbr);
    lost_bytes += MSS;
    TRACE({1010, 250, 0, 40, false, UP, 0, 714, 30});
    tcp_bbr_undo(&bbr, lost_bytes, 0);
    assert_int_equal(bbr.rate / 1000, 4000); /* immediately: a reply may start now */
    TRACE({1040, 250, 0, 40, false, UP, 0, 8000, 40});
}

/* Congestion that was detected from the RTT survives the undo. */
static void test_row36_a_queue_stays_when_a_recovery_is_undone(void **state)
{
    begin();
    TRACE({1000, 250, 0, 40, false, UP, 0, 4000, 20});
    tcp_bbr_recover(&bbr);
    const struct step late = {.ms = 1090, .kbps = 250, .rtt_ms = 46, .app_limited = true};
    for (uint32_t i = 0; i < 8; i++)
        acked(&late);
    tcp_bbr_undo(&bbr, lost_bytes, 0);
    assert_true(bbr.congested);
    assert_int_equal(bbr.rate / 1000, 714); /* 250 KB/s times 2.89 */
}

/* Ten separate ACKs for ten segments raise cwnd to twenty. */
static void test_row36_the_first_window_doubles_however_it_is_acknowledged(void **state)
{
    begin();
    struct tcp_bbr_ack a = {.sample = {.bytes = MSS, .rtt_us = RTT_US}, .mss = MSS};
    for (uint32_t i = 1; i <= 10; i++) {
        a.now_us = 1000000 + i;
        a.sample.delivered = i * MSS;
        a.sample.rate = i * MSS * 1000000ull / RTT_US;
        cwnd_bytes = tcp_bbr_acked(&bbr, cwnd_bytes, &a);
        assert_int_equal(cwnd_bytes, (10 + i) * MSS);
    }
}

static void test_row36_many_losses_end_the_startup(void **state)
{
    begin_congested();
    lost_bytes += 5 * MSS;
    TRACE({1000, 250, 29, 40, false, UP, 0, 714, 20});
    lost_bytes += 6 * MSS;
    TRACE({1040, 722, 73, 40, false, DRAIN, 0, 245, 48});
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_row36_startup_ends_when_the_rate_grows_no_more),
        cmocka_unit_test(test_row36_gain_cycle),
        cmocka_unit_test(test_row36_a_faster_path_is_found_by_the_cycle),
        cmocka_unit_test(test_row36_app_limited_samples_do_not_lower_the_rate),
        cmocka_unit_test(test_row36_probe_rtt_after_ten_busy_seconds),
        cmocka_unit_test(test_row36_idle_refreshes_min_rtt),
        cmocka_unit_test(test_row36_idle_ends_probe_rtt),
        cmocka_unit_test(test_row36_startup_bursts_until_a_queue_builds),
        cmocka_unit_test(test_row36_loss_ends_startup_bursts),
        cmocka_unit_test(test_row36_undo_restores_startup_bursts),
        cmocka_unit_test(test_row36_a_queue_stays_when_a_recovery_is_undone),
        cmocka_unit_test(test_row36_the_first_window_doubles_however_it_is_acknowledged),
        cmocka_unit_test(test_row36_many_losses_end_the_startup),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
