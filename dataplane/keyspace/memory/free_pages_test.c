#include "free_pages.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>
#include "config.h"

#define MB (UINT64_C(1) << 20)

static struct config config;
static struct free_pages_plan plan;

static int setup(void **state)
{
    config = (struct config){.activedefrag = true,
                             .maxmemory_bytes = 800 * MB,
                             .defrag_ignore_bytes = 4 * MB,
                             .defrag_threshold_lower = 10};
    plan = (struct free_pages_plan){0};
    return 0;
}

static void step(uint64_t used_mb, uint64_t free_mb, uint64_t copied_mb, bool purges)
{
    plan = free_pages_plan(plan, &config, used_mb * MB, free_mb * MB);
    assert_int_equal(plan.copied_bytes_max, copied_mb * MB);
    assert_int_equal(plan.purges_soon, purges);
}

static void test_copying_outlasts_the_waste(void **state)
{
    step(800, 79, 0, false);
    step(800, 80, 100, true);
    step(800, 0, 100, false);
    step(400, 0, 100, false);
    step(399, 0, 0, false);
    step(800, 0, 0, false);
}

static void test_pages_within_the_limit_are_no_waste(void **state)
{
    step(500, 379, 0, false);
    step(500, 380, 100, true);
}

static void test_data_above_the_limit_is_no_waste(void **state)
{
    step(2000, 79, 0, false);
}

static void test_the_directives_apply(void **state)
{
    config.defrag_ignore_bytes = 200 * MB;
    step(800, 200, 0, false);
    step(800, 201, 100, true);
    config.activedefrag = false;
    step(800, 201, 0, false);
    config.activedefrag = true;
    config.defrag_threshold_lower = 50;
    step(800, 399, 0, false);
    step(800, 400, 100, true);
    config.maxmemory_bytes = 0;
    step(800, 400, 0, false);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_copying_outlasts_the_waste, setup),
        cmocka_unit_test_setup(test_pages_within_the_limit_are_no_waste, setup),
        cmocka_unit_test_setup(test_data_above_the_limit_is_no_waste, setup),
        cmocka_unit_test_setup(test_the_directives_apply, setup),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
