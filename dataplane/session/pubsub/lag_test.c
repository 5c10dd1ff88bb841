#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/eventfd.h>
#include <unistd.h>
#include <cmocka.h>
#include "worker.h"

enum { OWN, NEAR, FAR, LCORES };

static struct node node = {.lcore_count = LCORES};
static struct worker workers[LCORES];
static uint64_t asked_us, other_us;

static int setup(void **state)
{
    asked_us = other_us = 0;
    node.cluster_lag = (struct lag_wait){0};
    for (unsigned i = 0; i < LCORES; i++) {
        workers[i] = (struct worker){.id = i, .node = &node, .now_us = 1000000};
        workers[i].lag.wake_fd = -1;
        node.workers[i] = &workers[i];
        lag_served(&workers[i].lag, 1000000 - 1);
    }
    return 0;
}

/* Each lcore but the one that stands finishes its round, and begins another after some time. */
static void round_of_all(unsigned but, uint64_t us)
{
    for (unsigned i = 0; i < LCORES; i++) {
        if (i == but)
            continue;
        lag_served(&workers[i].lag, workers[i].now_us);
        workers[i].now_us += us;
    }
}

/* How many rounds a publisher is held. */
static unsigned held(bool surely)
{
    unsigned rounds = 0;
    for (; lag_holds(&workers[OWN], &asked_us, surely); rounds++) {
        assert_true(lag_holds(&workers[OWN], &asked_us, surely));
        round_of_all(LCORES, 2 * LAG_RECEIVE_US);
    }
    assert_false(lag_holds(&workers[OWN], &asked_us, surely));
    return rounds;
}

static void a_publisher_waits_for_a_round_of_the_others(void **state)
{
    assert_int_equal(held(true), 2);
    round_of_all(LCORES, 2 * LAG_RECEIVE_US);
    assert_int_equal(held(true), 2);
}

/* What came before his message may have come after the other's. */
static void who_comes_meanwhile_waits_for_himself(void **state)
{
    assert_true(lag_holds(&workers[OWN], &asked_us, true));
    round_of_all(LCORES, 2 * LAG_RECEIVE_US);
    assert_true(lag_holds(&workers[OWN], &other_us, true));
    round_of_all(LCORES, 2 * LAG_RECEIVE_US);
    assert_false(lag_holds(&workers[OWN], &asked_us, true));
    assert_true(lag_holds(&workers[OWN], &other_us, true));
    other_us = 0; /* his client has gone */
    workers[OWN].now_us += 10 * LAG_MAX_US;
    assert_true(lag_holds(&workers[OWN], &asked_us, true));
}

/* The frame comes to this lcore's next round, or to that of a third one. */
static void and_for_another_where_frames_are_handed_on(void **state)
{
    atomic_store(&workers[FAR].lag.hands_on, true);
    assert_int_equal(held(true), 4);
}

/* A SUBSCRIBE may be among what it has left for its next round. */
static void and_for_another_where_clients_had_no_turn(void **state)
{
    atomic_store(&workers[FAR].lag.has_deferred, true);
    assert_true(lag_holds(&workers[OWN], &asked_us, true));
    round_of_all(LCORES, 2 * LAG_RECEIVE_US);
    assert_true(lag_holds(&workers[OWN], &asked_us, true));
    round_of_all(LCORES, 2 * LAG_RECEIVE_US);
    assert_true(lag_holds(&workers[OWN], &asked_us, true));
    atomic_store(&workers[FAR].lag.has_deferred, false);
    assert_int_equal(held(true), 2);
    round_of_all(LCORES, 2 * LAG_RECEIVE_US);
    assert_int_equal(held(true), 2);
}

static void scripts_wait_only_for_one_that_stands(void **state)
{
    for (int i = 0; i < 10; i++) {
        assert_int_equal(held(false), 0);
        round_of_all(LCORES, LAG_US / 2);
    }
    for (int i = 0; i < 4; i++)
        round_of_all(FAR, LAG_US);
    for (int i = 0; i < 10; i++) {
        assert_true(lag_holds(&workers[OWN], &asked_us, false));
        round_of_all(FAR, LAG_US);
    }
    workers[FAR].now_us = workers[OWN].now_us;
    assert_in_range(held(false), 1, 2);
}

/* On a busy machine it may take that long until an lcore gets its CPU again. */
static void one_without_a_cpu_is_waited_for(void **state)
{
    for (uint64_t us = 0; us < 500000; us += 10 * LAG_US) {
        assert_true(lag_holds(&workers[OWN], &asked_us, true));
        round_of_all(FAR, 10 * LAG_US);
    }
    workers[FAR].now_us = workers[OWN].now_us;
    assert_in_range(held(true), 1, 2);
}

static void nobody_waits_for_one_that_hangs(void **state)
{
    unsigned rounds = 0;
    do
        round_of_all(FAR, 2 * LAG_US);
    while (rounds++ < 5 || lag_holds(&workers[OWN], &asked_us, true));
    assert_in_range(rounds * 2 * LAG_US, LAG_MAX_US, LAG_MAX_US + 20 * LAG_US);
}

/* The control thread looks now and then, and delivers once the lcores have served what came before.
 */
static unsigned cluster_held(void)
{
    unsigned looks = 0;
    for (; lag_holds_cluster(&node, workers[OWN].now_us, &asked_us); looks++)
        round_of_all(LCORES, 2 * LAG_RECEIVE_US);
    return looks;
}

static void messages_of_other_nodes_wait_for_one_that_stands(void **state)
{
    for (int i = 0; i < 10; i++) {
        assert_int_equal(cluster_held(), 0);
        round_of_all(LCORES, LAG_US / 2);
    }
    for (unsigned late = OWN; late < LCORES; late++) {
        asked_us = 0;
        for (int i = 0; i < 10; i++)
            round_of_all(late, LAG_US);
        uint64_t now_us = workers[(late + 1) % LCORES].now_us;
        assert_true(lag_holds_cluster(&node, now_us, &asked_us));
        assert_int_equal(asked_us, now_us);
        workers[late].now_us = now_us;
        assert_in_range(cluster_held(), 1, 3);
    }
    /* What the late one has handed on is served as well. */
    asked_us = 0;
    atomic_store(&workers[NEAR].lag.hands_on, true);
    for (int i = 0; i < 10; i++)
        round_of_all(NEAR, LAG_US);
    workers[NEAR].now_us = workers[OWN].now_us;
    assert_in_range(cluster_held(), 3, 5);
    /* One that hangs is passed by. */
    asked_us = 0;
    for (int i = 0; i < 10; i++)
        round_of_all(FAR, LAG_US);
    assert_true(lag_holds_cluster(&node, workers[OWN].now_us, &asked_us));
    assert_true(lag_holds_cluster(&node, asked_us + LAG_MAX_US, &asked_us));
    assert_false(lag_holds_cluster(&node, asked_us + LAG_MAX_US + 1, &asked_us));
}

static void an_lcore_may_sleep_until_something_comes(void **state)
{
    int wake_fd = eventfd(0, 0);
    workers[FAR].lag.wake_fd = wake_fd;
    atomic_store(&workers[FAR].lag.asleep, true);
    for (int i = 0; i < 10; i++)
        round_of_all(FAR, LAG_US / 2);
    assert_false(lag_holds(&workers[OWN], &asked_us, false));
    workers[NEAR].lag = workers[FAR].lag;
    assert_false(lag_holds(&workers[OWN], &asked_us, true));
    round_of_all(FAR, LAG_US / 2);
    assert_int_equal(eventfd_write(wake_fd, 1), 0);
    assert_true(lag_holds(&workers[OWN], &asked_us, false));
    close(wake_fd);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(a_publisher_waits_for_a_round_of_the_others, setup),
        cmocka_unit_test_setup(who_comes_meanwhile_waits_for_himself, setup),
        cmocka_unit_test_setup(and_for_another_where_frames_are_handed_on, setup),
        cmocka_unit_test_setup(and_for_another_where_clients_had_no_turn, setup),
        cmocka_unit_test_setup(scripts_wait_only_for_one_that_stands, setup),
        cmocka_unit_test_setup(one_without_a_cpu_is_waited_for, setup),
        cmocka_unit_test_setup(nobody_waits_for_one_that_hangs, setup),
        cmocka_unit_test_setup(messages_of_other_nodes_wait_for_one_that_stands, setup),
        cmocka_unit_test_setup(an_lcore_may_sleep_until_something_comes, setup),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
