#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <cmocka.h>
#include "arrivals.h"

#define MANY 1000000

static void rate_and_gaps_are_those_of_a_poisson_process(void **state)
{
    struct arrivals a;
    double before = 500, longer = 0, much_longer = 0;
    arrivals_init(&a, 500, 20, 1);
    assert_true(arrivals_take(&a) == 500);
    for (unsigned i = 0; i < MANY; i++) {
        double now = arrivals_take(&a), gap = now - before;
        assert_true(gap > 0);
        longer += gap > 20;
        much_longer += gap > 60;
        before = now;
    }
    assert_in_range(before, 19.9 * MANY, 20.1 * MANY);
    assert_in_range(longer, 0.363 * MANY, 0.373 * MANY);      /* 1 / e */
    assert_in_range(much_longer, 0.048 * MANY, 0.052 * MANY); /* 1 / e^3 */
}

static void a_copy_has_the_same_moments(void **state)
{
    struct arrivals a, b;
    arrivals_init(&a, 0, 7, 3);
    b = a;
    for (unsigned i = 0; i < 1000; i++)
        (void)arrivals_take(&a);
    for (unsigned i = 0; i < 1000; i++)
        (void)arrivals_take(&b);
    assert_true(arrivals_take(&a) == arrivals_take(&b));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(rate_and_gaps_are_those_of_a_poisson_process),
        cmocka_unit_test(a_copy_has_the_same_moments),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
