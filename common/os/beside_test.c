#include "beside.h"
#include <sched.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

static cpu_set_t first, beside;
static sigset_t blocked;

static void *beside_run(void *arg)
{
    sched_getaffinity(0, sizeof(beside), &beside);
    pthread_sigmask(SIG_SETMASK, NULL, &blocked);
    return NULL;
}

/* On one CPU, as lcores are. */
static void *lcore_run(void *arg)
{
    pthread_t thread;
    cpu_set_t one;
    int cpu = 0;
    while (!CPU_ISSET(cpu, &first))
        cpu++;
    CPU_ZERO(&one);
    CPU_SET(cpu, &one);
    if (sched_setaffinity(0, sizeof(one), &one) != 0 || !beside_start(&thread, beside_run, NULL))
        return NULL;
    pthread_join(thread, NULL);
    return arg;
}

static void test_not_on_the_lcore(void **state)
{
    pthread_t lcore;
    void *done = NULL;
    assert_int_equal(sched_getaffinity(0, sizeof(first), &first), 0);
    assert_int_equal(pthread_create(&lcore, NULL, lcore_run, &first), 0);
    assert_int_equal(pthread_join(lcore, &done), 0);
    assert_non_null(done);
    assert_true(CPU_EQUAL(&first, &beside));
    assert_true(sigismember(&blocked, SIGTERM));
}

static pthread_barrier_t confined;

static void *early_run(void *arg)
{
    pthread_barrier_wait(&confined);
    sched_getaffinity(0, sizeof(beside), &beside);
    return NULL;
}

static void test_existing_threads_are_confined(void **state)
{
    pthread_t early;
    cpu_set_t spare, own;
    assert_int_equal(sched_getaffinity(0, sizeof(first), &first), 0);
    CPU_ZERO(&spare);
    CPU_SET(sched_getcpu(), &spare);
    pthread_barrier_init(&confined, NULL, 2);
    assert_int_equal(pthread_create(&early, NULL, early_run, NULL), 0);
    beside_confine(&first, &spare, &first);
    pthread_barrier_wait(&confined);
    assert_int_equal(pthread_join(early, NULL), 0);
    pthread_barrier_destroy(&confined);
    assert_int_equal(sched_getaffinity(0, sizeof(own), &own), 0);
    assert_true(CPU_EQUAL(&own, &spare) && CPU_EQUAL(&beside, &spare));
    assert_int_equal(sched_setaffinity(0, sizeof(first), &first), 0);
}

/* Sets one to a single CPU of the process, other to a second one, and both to the two. */
static void two_cpus(cpu_set_t *one, cpu_set_t *other, cpu_set_t *both)
{
    assert_int_equal(sched_getaffinity(0, sizeof(first), &first), 0);
    if (CPU_COUNT(&first) < 2)
        skip();
    CPU_ZERO(one);
    CPU_ZERO(other);
    for (int cpu = 0; CPU_COUNT(other) == 0; cpu++)
        if (CPU_ISSET(cpu, &first))
            CPU_SET(cpu, CPU_COUNT(one) == 0 ? one : other);
    CPU_OR(both, one, other);
}

static void expect_spread(unsigned index, unsigned count, unsigned placed, const cpu_set_t *cpus)
{
    cpu_set_t before, after;
    assert_int_equal(sched_getaffinity(0, sizeof(before), &before), 0);
    assert_int_equal(beside_spread(index, count), placed);
    assert_int_equal(sched_getaffinity(0, sizeof(after), &after), 0);
    assert_true(CPU_EQUAL(&after, cpus));
    assert_int_equal(sched_setaffinity(0, sizeof(before), &before), 0);
}

static void test_too_few_spare_cpus(void **state)
{
    cpu_set_t spare, lcore, both;
    two_cpus(&spare, &lcore, &both);
    beside_confine(&both, &spare, &lcore);
    expect_spread(0, 1, 1, &spare);
    expect_spread(0, 2, 2, &both);
    expect_spread(1, 3, 2, &both);
    assert_int_equal(sched_setaffinity(0, sizeof(first), &first), 0);
}

static void test_isolated_lcores(void **state)
{
    cpu_set_t spare, lcore, both;
    two_cpus(&spare, &lcore, &both);
    beside_confine(&spare, &spare, &lcore);
    expect_spread(0, 1, 1, &spare);
    expect_spread(0, 3, 2, &spare);
    expect_spread(1, 2, 2, &lcore);
    assert_int_equal(sched_setaffinity(0, sizeof(first), &first), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_not_on_the_lcore),
        cmocka_unit_test(test_existing_threads_are_confined),
        cmocka_unit_test(test_too_few_spare_cpus),
        cmocka_unit_test(test_isolated_lcores),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
