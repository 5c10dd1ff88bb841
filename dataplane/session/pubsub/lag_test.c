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

/* Every lcore except `but`, which is stalled, finishes its iteration and starts the next one us
 * later. */
static void round_of_all(unsigned but, uint64_t us)
{
    for (unsigned i = 0; i < LCORES; i++) {
        if (i == but)
            continue;
        lag_served(&workers[i].lag, workers[i].now_us);
        workers[i].now_us += us;
    }
}

/* Returns the number of iterations for which a publisher is held. */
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

/* Input that precedes the second publisher may have arrived after the first one began to wait. */
static void a_later_publisher_needs_its_own_wait(void **state)
{
    assert_true(lag_holds(&workers[OWN], &asked_us, true));
    round_of_all(LCORES, 2 * LAG_RECEIVE_US);
    assert_true(lag_holds(&workers[OWN], &other_us, true));
    round_of_all(LCORES, 2 * LAG_RECEIVE_US);
    assert_false(lag_holds(&workers[OWN], &asked_us, true));
    assert_true(lag_holds(&workers[OWN], &other_us, true));
    other_us = 0; /* the second publisher disconnects */
    workers[OWN].now_us += 10 * LAG_MAX_US;
    assert_true(lag_holds(&workers[OWN], &asked_us, true));
}

/* A forwarded packet is served in the next iteration of this lcore or of a third one. */
static void forwarded_packets_add_a_second_wait(void **state)
{
    atomic_store(&workers[FAR].lag.hands_on, true);
    assert_int_equal(held(true), 4);
}

/* A deferred command may be a SUBSCRIBE. */
static void deferred_clients_add_a_second_wait(void **state)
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

static void scripts_wait_only_for_a_stalled_lcore(void **state)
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

/* On a busy machine, an lcore may be descheduled for this long. */
static void a_descheduled_lcore_is_waited_for(void **state)
{
    for (uint64_t us = 0; us < 500000; us += 10 * LAG_US) {
        assert_true(lag_holds(&workers[OWN], &asked_us, true));
        round_of_all(FAR, 10 * LAG_US);
    }
    workers[FAR].now_us = workers[OWN].now_us;
    assert_in_range(held(true), 1, 2);
}

static void the_wait_for_a_hung_lcore_is_bounded(void **state)
{
    unsigned rounds = 0;
    do
        round_of_all(FAR, 2 * LAG_US);
    while (rounds++ < 5 || lag_holds(&workers[OWN], &asked_us, true));
    assert_in_range(rounds * 2 * LAG_US, LAG_MAX_US, LAG_MAX_US + 20 * LAG_US);
}

/* Returns how often the control thread polls before the lcores have served their earlier input. */
static unsigned cluster_held(void)
{
    unsigned polls = 0;
    for (; lag_holds_cluster(&node, workers[OWN].now_us, &asked_us); polls++)
        round_of_all(LCORES, 2 * LAG_RECEIVE_US);
    return polls;
}

static void cluster_messages_wait_for_a_stalled_lcore(void **state)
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
    /* Packets that the late lcore has forwarded must be served too. */
    asked_us = 0;
    atomic_store(&workers[NEAR].lag.hands_on, true);
    for (int i = 0; i < 10; i++)
        round_of_all(NEAR, LAG_US);
    workers[NEAR].now_us = workers[OWN].now_us;
    assert_in_range(cluster_held(), 3, 5);
    /* A hung lcore is ignored after LAG_MAX_US. */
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
        cmocka_unit_test_setup(a_later_publisher_needs_its_own_wait, setup),
        cmocka_unit_test_setup(forwarded_packets_add_a_second_wait, setup),
        cmocka_unit_test_setup(deferred_clients_add_a_second_wait, setup),
        cmocka_unit_test_setup(scripts_wait_only_for_a_stalled_lcore, setup),
        cmocka_unit_test_setup(a_descheduled_lcore_is_waited_for, setup),
        cmocka_unit_test_setup(the_wait_for_a_hung_lcore_is_bounded, setup),
        cmocka_unit_test_setup(cluster_messages_wait_for_a_stalled_lcore, setup),
        cmocka_unit_test_setup(an_lcore_may_sleep_until_something_comes, setup),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
