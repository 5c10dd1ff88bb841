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
static cpu_set_t widened;

static void *early_run(void *arg)
{
    pthread_barrier_wait(&confined);
    sched_getaffinity(0, sizeof(beside), &beside);
    beside_use_all_cpus();
    sched_getaffinity(0, sizeof(widened), &widened);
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
    beside_confine(&first, &spare);
    pthread_barrier_wait(&confined);
    assert_int_equal(pthread_join(early, NULL), 0);
    pthread_barrier_destroy(&confined);
    assert_int_equal(sched_getaffinity(0, sizeof(own), &own), 0);
    assert_true(CPU_EQUAL(&own, &spare) && CPU_EQUAL(&beside, &spare));
    assert_true(CPU_EQUAL(&widened, &first));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_not_on_the_lcore),
                                       cmocka_unit_test(test_existing_threads_are_confined)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
