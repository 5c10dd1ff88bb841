/* Concurrency and virtual time. The replies of HOTKEYS are tested in tests/conformance/usage.py. */
#include "account.h"
#include "hotkeys.h"
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

enum { LCORES = 3, ADDS = 20000, RESTARTS = 40 };

static struct exec_node exec_node;
static struct node node = {.lcore_count = LCORES, .exec = &exec_node};
static struct exec_worker execs[LCORES];
static struct worker workers[LCORES];
static const struct hotkeys_options by_bytes = {
    .metrics[HOTKEYS_NET] = true, .count = 2, .sample_ratio = 1, .duration_s = 10};

static int setup(void **state)
{
    for (unsigned i = 0; i < LCORES; i++) {
        workers[i] = (struct worker){.id = i, .node = &node, .exec = &execs[i]};
        node.workers[i] = &workers[i];
        atomic_store(&execs[i].cost_sinks, 0);
    }
    exec_node.hotkeys = hotkeys_new();
    return 0;
}

static int teardown(void **state)
{
    hotkeys_free(exec_node.hotkeys);
    return 0;
}

static void charge(struct worker *w, const char *name, size_t bytes)
{
    static const struct command get = {.full_name = "get"};
    struct key key = key_of(slice_str(name));
    struct call call = {.worker = w, .command = &get, .keys = &key, .key_count = 1};
    key_costs_add(&call, &(struct call_costs){.bytes_in = bytes});
}

static bool is_any(const struct call *c, const struct key_sketch_name *name)
{
    return true;
}

/* Returns the weight of the heaviest key, or 0 if there is none. */
static uint64_t top_weight(struct worker *w)
{
    struct hotkeys_top top = {0};
    struct hotkeys_run *run = hotkeys_run_get(w);
    if (run)
        hotkeys_run_top(&(struct call){.worker = w}, run, HOTKEYS_NET, is_any, &top);
    hotkeys_run_put(run);
    return top.count > 0 ? top.keys[0].weight : 0;
}

static void *charge_many(void *worker)
{
    for (unsigned i = 0; i < ADDS; i++) {
        charge(worker, "hot", 3);
        charge(worker, "warm", 2);
        if (i % 4096 == 0)
            (void)top_weight(worker);
    }
    return NULL;
}

/* Runs charge_many() on lcores 1 and 2, while lcore 0 restarts the run so many times. */
static void race(unsigned restarts)
{
    pthread_t threads[LCORES];
    assert_int_equal(hotkeys_start(workers, &by_bytes), HOTKEYS_DONE);
    for (unsigned i = 1; i < LCORES; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, charge_many, &workers[i]), 0);
    for (unsigned i = 0; i < restarts; i++) {
        assert_true(hotkeys_stop(workers));
        assert_true(i % 2 == 0 || hotkeys_reset(workers));
        assert_int_equal(hotkeys_start(workers, &by_bytes), HOTKEYS_DONE);
        assert_in_range(top_weight(workers), 0, 2 * 3 * ADDS);
    }
    for (unsigned i = 1; i < LCORES; i++)
        pthread_join(threads[i], NULL);
}

static void test_lcores_are_summed(void **state)
{
    race(0);
    assert_int_equal(top_weight(workers), 2 * 3 * ADDS);
}

static void test_restarts_while_others_collect_and_read(void **state)
{
    race(RESTARTS);
}

static void test_duration(void **state)
{
    assert_int_equal(hotkeys_start(workers, &by_bytes), HOTKEYS_DONE);
    workers[1].now_us = 9999999;
    hotkeys_cron(&workers[1]);
    charge(&workers[1], "k", 5);
    workers[1].now_us = 12000000;
    charge(&workers[1], "k", 5);
    assert_int_equal(key_costs_sinks(&workers[2]), COST_SINK_HOTKEYS);
    hotkeys_cron(&workers[1]);
    assert_int_equal(key_costs_sinks(&workers[2]), 0);
    assert_int_equal(top_weight(workers), 5);
    struct hotkeys_run *run = hotkeys_run_get(workers);
    assert_true(hotkeys_reset(workers));
    assert_int_equal(hotkeys_run_summary(workers, run).duration_us, 10000000);
    hotkeys_run_put(run);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_lcores_are_summed, setup, teardown),
        cmocka_unit_test_setup_teardown(test_restarts_while_others_collect_and_read, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_duration, setup, teardown)};
    return cmocka_run_group_tests_name("hotkeys", tests, NULL, NULL);
}
