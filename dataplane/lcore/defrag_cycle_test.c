#include "defrag_cycle.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>
#include "claim.h"
#include "clock.h"
#include "config.h"
#include "object.h"
#include "qsbr.h"

#define MB (UINT64_C(1) << 20)
#define SECOND UINT64_C(1000000)

static struct keyspace *keyspace;
static struct ks *ks;
static struct config config;
static struct defrag_cycle cycle;
static struct defrag_sample sample;

static int setup(void **state)
{
    config = *config_get();
    config.activedefrag = true;
    defrag_cycle_init(&cycle);
    cycle.forced = false;
    sample = (struct defrag_sample){.now_us = SECOND, .allocated_bytes = 100 * MB};
    return 0;
}

/* Returns the share of the time after a cron tick with this much waste. */
static unsigned plan(uint64_t later_s, uint64_t wasted_mb)
{
    sample.now_us += later_s * SECOND;
    sample.wasted_bytes = wasted_mb * MB;
    defrag_cycle_plan(&cycle, &config, &sample);
    assert_int_equal(cycle.percent == 0, cycle.due_us == UINT64_MAX);
    return cycle.percent;
}

/* The keyspace is empty, so one slice completes the pass. */
static void pass_finish(void)
{
    defrag_cycle_slice(&cycle, ks, sample.now_us, false);
    assert_int_equal(cycle.percent, 0);
}

static void test_thresholds_select_the_share(void **state)
{
    assert_int_equal(plan(1, 9), 0);
    assert_int_equal(plan(1, 10), 1);
    assert_int_equal(plan(1, 55), 13);
    assert_int_equal(plan(1, 300), 25);
    assert_int_equal(plan(1, 0), 25);
    config.defrag_cycle_max = 5;
    assert_int_equal(plan(1, 0), 5);
    config.activedefrag = false;
    assert_int_equal(plan(1, 300), 0);
}

static void test_small_waste_is_ignored(void **state)
{
    config.defrag_ignore_bytes = 60 * MB;
    assert_int_equal(plan(1, 59), 0);
    assert_int_not_equal(plan(1, 60), 0);
}

static void test_equal_and_reversed_bounds(void **state)
{
    config.defrag_threshold_upper = config.defrag_threshold_lower;
    config.defrag_cycle_min = 50;
    assert_int_equal(plan(1, 10), 25);
}

static void test_passes_repeat_only_while_they_help(void **state)
{
    assert_int_not_equal(plan(1, 80), 0);
    pass_finish();
    assert_int_equal(plan(1, 40), 0); /* the sample may be from the middle of the pass */
    assert_int_not_equal(plan(1, 40), 0);
    pass_finish();
    assert_int_equal(plan(2, 40), 0);
    assert_int_equal(plan(3600, 40), 0);
    assert_int_not_equal(plan(1, 46), 0);
    pass_finish();
    sample.changes++;
    assert_int_equal(plan(9, 46), 0);
    assert_int_not_equal(plan(1, 46), 0);
}

static void test_slices_are_spaced_by_the_share(void **state)
{
    struct key key = key_of(slice_str("k"));
    struct entry *e = ks_entry_string(ks, &key, slice_str("v"), EXPIRY_NONE);
    ks_lock(ks, key.slot);
    ks_put(ks, &key, e);
    ks_unlock(ks, key.slot);
    struct claim *claim = claim_new(1); /* keeps the pass from ending */
    claim_add_all(claim, false);
    assert_true(ks_claim(ks, claim, NULL, NULL));
    /* A slice counts as 25 to 100 us, however long it really took. */
    assert_int_equal(plan(1, 10), 1);
    defrag_cycle_slice(&cycle, ks, sample.now_us, false);
    assert_in_range(cycle.due_us - sample.now_us, 2500, 10000);
    assert_int_equal(plan(1, 100), 25);
    defrag_cycle_slice(&cycle, ks, sample.now_us, false);
    assert_in_range(cycle.due_us - sample.now_us, 100, 400);
    ks_claim_release(ks, claim);
    claim_free(claim);
    defrag_cycle_slice(&cycle, ks, sample.now_us, true);
    assert_int_equal(cycle.percent, 25);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_thresholds_select_the_share, setup),
        cmocka_unit_test_setup(test_small_waste_is_ignored, setup),
        cmocka_unit_test_setup(test_equal_and_reversed_bounds, setup),
        cmocka_unit_test_setup(test_passes_repeat_only_while_they_help, setup),
        cmocka_unit_test_setup(test_slices_are_spaced_by_the_share, setup),
    };
    clock_init();
    qsbr_register();
    config_publish(config_new());
    keyspace = keyspace_new(object_ops, 1);
    ks = ks_new(keyspace, 0, 1);
    int failed = cmocka_run_group_tests_name("defrag_cycle", tests, NULL, NULL);
    ks_free(ks);
    keyspace_free(keyspace);
    qsbr_unregister();
    return failed;
}
