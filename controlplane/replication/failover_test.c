#include "failover.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <cmocka.h>

#define S UINT64_C(1000000)

static const struct repl_replica_info near = {.host = "10.0.0.2", .port = 6379};
static const struct repl_replica_info far = {.host = "10.0.0.3", .port = 6379};

static void test_to_the_first(void **state)
{
    struct failover f = {0};
    const struct failover_order order = {0};
    assert_int_equal(failover_start(&f, &order, S), FAILOVER_PAUSE);
    assert_int_equal(f.state, REPL_FAILOVER_WAIT_REPLICA);
    assert_int_equal(failover_tick(&f, NULL, 1000 * S), FAILOVER_NOTHING);
    assert_true(failover_may_take(&f, &near) && failover_may_take(&f, &far));
    assert_int_equal(failover_tick(&f, &far, 1001 * S), FAILOVER_FOLLOW);
    assert_string_equal(f.host, far.host);
    assert_int_equal(f.state, REPL_FAILOVER_IN_PROGRESS);
    assert_int_equal(failover_tick(&f, &near, 1002 * S), FAILOVER_NOTHING);
    assert_int_equal(failover_answered(&f, true), FAILOVER_DONE);
    assert_int_equal(f.state, REPL_FAILOVER_NONE);
    assert_int_equal(failover_answered(&f, true), FAILOVER_NOTHING);
}

static void test_to_one(void **state)
{
    struct failover f = {0};
    const struct failover_order order = {.host = near.host, .port = near.port, .timeout_ms = 2000};
    assert_int_equal(failover_start(&f, &order, S), FAILOVER_PAUSE);
    assert_true(failover_may_take(&f, &near));
    assert_false(failover_may_take(&f, &far));
    assert_int_equal(failover_tick(&f, NULL, 3 * S - 1), FAILOVER_NOTHING);
    assert_int_equal(failover_tick(&f, NULL, 3 * S), FAILOVER_RESUME);
    assert_int_equal(f.state, REPL_FAILOVER_NONE);
}

/* With FORCE the time's end does not end it. */
static void test_forced(void **state)
{
    struct failover f = {0};
    const struct failover_order order = {
        .host = near.host, .port = near.port, .timeout_ms = 2000, .force = true};
    assert_int_equal(failover_start(&f, &order, S), FAILOVER_PAUSE);
    assert_int_equal(failover_tick(&f, NULL, 3 * S), FAILOVER_FOLLOW);
    assert_string_equal(f.host, near.host);
    assert_int_equal(failover_answered(&f, false), FAILOVER_LEAD);
}

static void test_abort(void **state)
{
    struct failover f = {0};
    const struct failover_order order = {0};
    assert_int_equal(failover_abort(&f), FAILOVER_NOTHING);
    assert_int_equal(failover_start(&f, &order, S), FAILOVER_PAUSE);
    assert_int_equal(failover_abort(&f), FAILOVER_RESUME);
    assert_int_equal(failover_start(&f, &order, S), FAILOVER_PAUSE);
    assert_int_equal(failover_tick(&f, &near, S), FAILOVER_FOLLOW);
    assert_int_equal(failover_abort(&f), FAILOVER_LEAD);
}

/* Longer than clocks go. */
static void test_for_ever(void **state)
{
    struct failover f = {0};
    const struct failover_order order = {.timeout_ms = INT64_MAX};
    assert_int_equal(failover_start(&f, &order, S), FAILOVER_PAUSE);
    assert_int_equal(failover_tick(&f, NULL, 1000000 * S), FAILOVER_NOTHING);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_to_the_first),
                                       cmocka_unit_test(test_to_one), cmocka_unit_test(test_forced),
                                       cmocka_unit_test(test_abort),
                                       cmocka_unit_test(test_for_ever)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
