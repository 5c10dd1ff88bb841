#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include "repl_spacing.h"

#define START_NS 1000000000
#define ITERATIONS 100

struct outcome {
    uint64_t period_ns; /* of the last iteration, with its delay */
    bool crowded;
};

/* Runs one lcore's iterations, between which the node opens that many bundles. */
static struct outcome iterate(unsigned lcores, uint64_t bundles, uint64_t work_ns)
{
    struct repl_spacing s = {0};
    struct outcome last = {0};
    for (uint64_t i = 1, now_ns = START_NS; i <= ITERATIONS; i++) {
        uint64_t start_ns = now_ns, counted = repl_spacing_bundles(&s, i * bundles);
        now_ns += work_ns;
        last.crowded = counted > 0 && repl_spacing_update(&s, counted, lcores, now_ns);
        while (last.crowded && repl_spacing_delays(&s, now_ns))
            now_ns++;
        last.period_ns = now_ns - start_ns;
    }
    return last;
}

static void short_iterations_of_many_lcores_are_spaced(void **state)
{
    struct outcome o = iterate(32, 32, 1000);
    assert_true(o.crowded);
    assert_int_equal(o.period_ns, 6400);
    assert_int_equal(iterate(32, 10, 1000).period_ns, 2000);
}

static void a_sustainable_rate_is_not_delayed(void **state)
{
    struct outcome busy = iterate(32, 32, 7000), calm = iterate(32, 32, 40000);
    assert_true(busy.crowded);
    assert_int_equal(busy.period_ns, 7000);
    assert_false(calm.crowded);
    assert_int_equal(calm.period_ns, 40000);
}

static void few_writers_are_never_crowded(void **state)
{
    assert_false(iterate(32, REPL_SPACING_BUNDLES_MIN - 1, 100).crowded);
}

static void the_lcores_bound_the_delay(void **state)
{
    assert_int_equal(iterate(8, 1000000, 100).period_ns, 1600);
}

static void skipped_delays_do_not_add_up(void **state)
{
    struct repl_spacing s = {0};
    for (unsigned i = 0; i < ITERATIONS; i++)
        (void)repl_spacing_update(&s, 32, 32, START_NS);
    assert_true(repl_spacing_delays(&s, START_NS));
    assert_false(repl_spacing_delays(&s, START_NS + 6400));
    assert_false(repl_spacing_delays(&s, START_NS / 2)); /* the clock has jumped back */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(short_iterations_of_many_lcores_are_spaced),
        cmocka_unit_test(a_sustainable_rate_is_not_delayed),
        cmocka_unit_test(few_writers_are_never_crowded),
        cmocka_unit_test(the_lcores_bound_the_delay),
        cmocka_unit_test(skipped_delays_do_not_add_up),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
