/* The policy of prefaulting. lab/page_faults tests the helper in a real node. */
#include "prefault.h"
#include "ks_test.h"

#define MB ((size_t)1 << 20)
#define MS 1000

static void test_a_small_or_nearly_full_node_gets_no_stock(void **state)
{
    struct prefault_node node = {
        .lcores = 4, .used = 500 * MB, .resident = 600 * MB, .resident_max = 1000 * MB};
    assert_true(prefault_suits(&node));
    node.maxmemory = 570 * MB;
    assert_true(prefault_suits(&node));
    node.maxmemory = 560 * MB;
    assert_false(prefault_suits(&node));
    node.maxmemory = 0;
    node.resident = 860 * MB;
    assert_false(prefault_suits(&node));
    node.resident = 600 * MB;
    node.used = 860 * MB;
    assert_false(prefault_suits(&node));
    node.used = 30 * MB;
    assert_false(prefault_suits(&node));
}

/* An arena whose stock is one run of pages, and whose helper takes no time. */
struct model {
    struct prefault_plan plan;
    size_t active, stock, missed, prefaulted;
    uint64_t now_us;
    bool purged;
};

static void grow(struct model *m, size_t bytes, uint64_t us_per_mb)
{
    const size_t slab = MB / 16;
    for (size_t end = m->active + bytes; m->active < end;) {
        m->active += slab;
        m->now_us += us_per_mb / 16;
        if (m->stock >= slab)
            m->stock -= slab;
        else
            m->missed += slab;
        if (m->active < prefault_plan_due(&m->plan) && !m->purged)
            continue;
        size_t block = prefault_plan_step(&m->plan, m->active, m->purged, m->now_us);
        m->purged = false;
        if (block == 0)
            continue;
        bool was_resident = m->stock >= block;
        prefault_plan_add(&m->plan, block, was_resident);
        if (was_resident)
            continue;
        m->stock += block;
        m->prefaulted += block;
        assert_true(m->stock <= 2 * block && m->stock <= m->active / 16);
    }
}

static void test_the_stock_of_a_growing_arena_is_small_and_never_runs_out(void **state)
{
    struct model m = {0};
    grow(&m, 63 * MB, 10 * MS);
    assert_int_equal(m.prefaulted, 0);
    grow(&m, 2 * MB, 10 * MS);
    m.missed = 0;
    grow(&m, 4000 * MB, 10 * MS);
    assert_int_equal(m.missed, 0);
    assert_true(m.stock <= 16 * MB);
}

static void test_a_slow_arena_gets_no_stock_until_a_burst(void **state)
{
    struct model m = {0};
    grow(&m, 100 * MB, 2000 * MS);
    assert_int_equal(m.prefaulted, 0);
    m.missed = 0;
    grow(&m, 100 * MB, 1 * MS);
    assert_true(m.missed <= MB / 2);
}

static void test_a_purged_stock_is_replaced_only_during_growth(void **state)
{
    struct model m = {0};
    grow(&m, 100 * MB, 10 * MS);
    m.stock = m.missed = 0;
    m.purged = true;
    grow(&m, 100 * MB, 10 * MS);
    assert_true(m.missed <= MB / 2);
    assert_int_equal(prefault_plan_step(&m.plan, m.plan.active, true, m.now_us + MS), 0);
    assert_int_equal(prefault_plan_step(&m.plan, 50 * MB, true, m.now_us + 2 * MS), 0);
    assert_true(prefault_plan_due(&m.plan) < 51 * MB);
}

static void test_growth_before_a_purge_does_not_replace_the_stock(void **state)
{
    struct model m = {0};
    grow(&m, 100 * MB, 10 * MS);
    assert_int_equal(prefault_plan_step(&m.plan, m.plan.active + MB, true, m.now_us + MS), 0);
}

static void test_the_estimate_follows_growth_but_not_turnover(void **state)
{
    const size_t block = 16 << 10, padded = block + 4096;
    size_t active = 0, live = 0;
    for (unsigned i = 0; i < 1000; i++) {
        live += block;
        active = prefault_active_estimate(active, padded, live);
    }
    assert_int_equal(active, 1000 * padded);
    for (unsigned i = 0; i < 1000; i++)
        active = prefault_active_estimate(active, padded, live);
    assert_int_equal(active, 1000 * padded);
    assert_int_equal(prefault_active_estimate(active, padded, block), padded);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_small_or_nearly_full_node_gets_no_stock),
        cmocka_unit_test(test_the_stock_of_a_growing_arena_is_small_and_never_runs_out),
        cmocka_unit_test(test_a_slow_arena_gets_no_stock_until_a_burst),
        cmocka_unit_test(test_a_purged_stock_is_replaced_only_during_growth),
        cmocka_unit_test(test_growth_before_a_purge_does_not_replace_the_stock),
        cmocka_unit_test(test_the_estimate_follows_growth_but_not_turnover),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
