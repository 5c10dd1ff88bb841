#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
#include "clock.h"

static int64_t set_by_s; /* how far somebody has set the system's clock */
static int64_t slept_s;  /* with the TSC standing still */

/* Takes the place of the library's. */
int clock_gettime(clockid_t id, struct timespec *now)
{
    int done = (int)syscall(SYS_clock_gettime, id, now);
    if (id == CLOCK_REALTIME)
        now->tv_sec += set_by_s;
    if (id == CLOCK_BOOTTIME)
        now->tv_sec += slept_s;
    return done;
}

static void test_time_moves_forward(void **state)
{
    uint64_t last = clock_now_us();
    for (int i = 0; i < 100000; i++) {
        uint64_t now = clock_now_us();
        assert_true(now >= last);
        last = now;
    }
    uint64_t start = clock_now_us();
    while (clock_now_us() == start)
        ;
}

static void test_tsc_rate_is_sane(void **state)
{
#ifdef __aarch64__
    assert_in_range(clock_tsc_hz(), 10000000u, 2000000000u);
#else
    assert_in_range(clock_tsc_hz(), 100000000u, 20000000000u);
#endif
    uint64_t before = clock_tsc();
    uint64_t start_us = clock_now_us();
    while (clock_now_us() - start_us < 1000)
        ;
    assert_true(clock_tsc() > before);
}

static void test_wall_clock(void **state)
{
    int64_t last = clock_wall_refresh_ms();
    assert_true(last > 1600000000000);
    assert_int_equal(clock_wall_ms(), last);
    for (int i = 0; i < 100000; i++) {
        int64_t now = clock_wall_refresh_ms();
        assert_true(now >= last);
        last = now;
    }
    /* Read before the shared value is refreshed, so it cannot be ahead of it by a millisecond. */
    int64_t us = clock_wall_us();
    assert_true(us / 1000 <= clock_wall_refresh_ms());
}

static void test_wall_clock_follows_one_that_is_set(void **state)
{
    int64_t start = clock_wall_refresh_ms();
    set_by_s = 3600;
    assert_true(clock_wall_refresh_ms() >= start + 3600000);
    int64_t on = clock_wall_ms();
    set_by_s = 3599; /* a leap second: it stands still */
    assert_true(clock_wall_refresh_ms() >= on);
    set_by_s = 0;
    int64_t back = clock_wall_refresh_ms();
    assert_true(back >= start);
    assert_true(back < on - 3000000);
    assert_int_equal(clock_wall_ms(), back);
}

/* Last: it is for good. */
static void test_a_tsc_that_stood_still(void **state)
{
    clock_check();
    uint64_t before = clock_now_us();
    slept_s = 3600;
    clock_check();
    uint64_t after = clock_now_us();
    assert_true(after >= before + 3600000000u);
    assert_true(after < before + 3700000000u);
    test_time_moves_forward(state);
}

int main(void)
{
    clock_init();
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_time_moves_forward),
        cmocka_unit_test(test_tsc_rate_is_sane),
        cmocka_unit_test(test_wall_clock),
        cmocka_unit_test(test_wall_clock_follows_one_that_is_set),
        cmocka_unit_test(test_a_tsc_that_stood_still),
    };
    return cmocka_run_group_tests_name("clock", tests, NULL, NULL);
}
