#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/eventfd.h>
#include <unistd.h>
#include <cmocka.h>
#include "worker.h"

enum { OWN, FAR, LCORES };

static struct node node = {.lcore_count = LCORES};
static struct worker workers[LCORES];
static struct lag *const far = &workers[FAR].lag;

static void round_at(uint64_t now_us, bool drained, bool deferred)
{
    lag_wake(far);
    lag_received(far, now_us, drained);
    lag_turn_begin(far, now_us);
    lag_turn_end(far, now_us, deferred);
}

static int setup(void **state)
{
    for (unsigned i = 0; i < LCORES; i++) {
        workers[i] = (struct worker){.id = i, .node = &node};
        node.workers[i] = &workers[i];
    }
    round_at(1000, true, false);
    return 0;
}

/* A deferred command may be a SUBSCRIBE. */
static void deferred_clients_hold_the_horizon_for_a_turn(void **state)
{
    assert_int_equal(lag_horizon_us(far), 1000);
    round_at(1010, true, true);
    assert_int_equal(lag_horizon_us(far), 1000);
    round_at(1020, true, true);
    assert_int_equal(lag_horizon_us(far), 1010);
    round_at(1030, true, false);
    assert_int_equal(lag_horizon_us(far), 1030);
}

static void unread_local_sockets_hold_the_horizon(void **state)
{
    lag_received(far, 1020, true);
    lag_turn_begin(far, 1005);
    lag_turn_end(far, 1020, false);
    assert_int_equal(lag_horizon_us(far), 1005);
}

static void a_full_queue_delays_the_horizon_by_a_bounded_time(void **state)
{
    for (uint64_t round = 1; round < 10 * LAG_QUEUE_ROUNDS; round++) {
        round_at(1000 + round, false, false);
        uint64_t least = round < LAG_QUEUE_ROUNDS ? round : LAG_QUEUE_ROUNDS;
        assert_in_range(1000 + round - lag_horizon_us(far), least, 2 * LAG_QUEUE_ROUNDS);
    }
}

static void forwarded_input_counts_until_it_is_served(void **state)
{
    assert_int_equal(lag_forwarded_us(far), UINT64_MAX);
    lag_forwarded(far, 1010, 500);
    lag_forwarded(far, 1010, 700);
    round_at(1010, true, true);
    assert_int_equal(lag_forwarded_us(far), 500);
    for (uint64_t now_us = 1020; now_us < 1100; now_us += 10) {
        lag_forwarded(far, now_us, now_us - 5);
        round_at(now_us, true, true);
        assert_int_equal(lag_forwarded_us(far), now_us - 5);
    }
    round_at(1100, true, false);
    assert_int_equal(lag_forwarded_us(far), UINT64_MAX);
}

static void a_probe_advances_only_a_resting_lcore_without_input(void **state)
{
    int fd = eventfd(0, 0);
    lag_probe(&workers[OWN], 2000);
    assert_int_equal(lag_horizon_us(far), 1000);
    lag_rest(far, fd);
    lag_probe(&workers[OWN], 3000);
    assert_int_equal(lag_horizon_us(far), 3000);
    assert_int_equal(eventfd_write(fd, 1), 0);
    lag_probe(&workers[OWN], 4000);
    assert_int_equal(lag_horizon_us(far), 3000);
    eventfd_t count;
    lag_wake(far);
    assert_int_equal(eventfd_read(fd, &count), 0);
    lag_probe(&workers[OWN], 5000);
    assert_int_equal(lag_horizon_us(far), 3000);
    close(fd);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(deferred_clients_hold_the_horizon_for_a_turn, setup),
        cmocka_unit_test_setup(unread_local_sockets_hold_the_horizon, setup),
        cmocka_unit_test_setup(a_full_queue_delays_the_horizon_by_a_bounded_time, setup),
        cmocka_unit_test_setup(forwarded_input_counts_until_it_is_served, setup),
        cmocka_unit_test_setup(a_probe_advances_only_a_resting_lcore_without_input, setup),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
