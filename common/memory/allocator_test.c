#include "allocator.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

static void test_stats_follow_an_allocation(void **state)
{
    struct allocator_stats before, after;
    const size_t size = 64u << 20;
    allocator_stats_sample(5000000, 1000);
    allocator_stats_read(&before, 1000);
    assert_true(before.used > 1000);
    assert_int_equal(before.used, before.allocated);
    assert_int_equal(before.startup, before.allocated - 1000);
    char *block = malloc(size);
    assert_non_null(block);
    memset(block, 1, size);
    allocator_stats_sample(5000000 + ALLOCATOR_STATS_AGE_US - 1, 1000 + size);
    allocator_stats_read(&after, 1000 + size);
    assert_int_equal(after.allocated, before.allocated); /* not asked again yet … */
    assert_int_equal(after.used, before.used + size);    /* … but known to have grown */
    assert_int_equal(after.peak, after.used);
    allocator_stats_read(&after, 500);
    assert_int_equal(after.used, before.used - 500);
    assert_int_equal(after.peak, before.used + size);
    allocator_stats_sample(5000000 + ALLOCATOR_STATS_AGE_US, 1000 + size);
    allocator_stats_read(&after, 1000 + size);
    assert_true(after.allocated >= before.allocated + size / 2);
    assert_int_equal(after.used, after.allocated);
    assert_int_equal(after.startup, before.startup);
    allocator_stats_sample(5000000 + 2 * ALLOCATOR_STATS_AGE_US, 1000); /* a load has the block */
    allocator_stats_read(&after, 1000 + size);
    allocator_stats_sample(5000000 + 3 * ALLOCATOR_STATS_AGE_US, 1000 + size);
    allocator_stats_read(&after, 1000 + size);
    assert_true(after.peak < after.used + size / 2);
    assert_true(after.process_resident >= before.process_resident + size / 2);
    assert_true(after.resident >= after.active / 2);
    assert_true(after.system_total > size);
    free(block);
    allocator_purge();
}

static size_t slab_free_now(void)
{
    static uint64_t now_us = 100 * ALLOCATOR_STATS_AGE_US;
    struct allocator_stats stats;
    allocator_stats_sample(now_us += ALLOCATOR_STATS_AGE_US, 0);
    allocator_stats_read(&stats, 0);
    return stats.slab_free;
}

static void test_only_holes_in_slabs_count_as_free(void **state)
{
    enum { COUNT = 4096, MB = 1 << 20 };
    static void *volatile large[COUNT], *volatile small[COUNT];
    if (strcmp(allocator_name(), "libc") == 0)
        skip();
    for (unsigned i = 0; i < COUNT; i++) {
        large[i] = malloc(16384);
        small[i] = malloc(2048); /* two in a slab */
    }
    assert_in_range(slab_free_now(), 0, MB);
    for (unsigned i = 0; i < COUNT; i += 2)
        free(small[i]);
    assert_in_range(slab_free_now(), 3 * MB, 5 * MB);
    for (unsigned i = 0; i < COUNT; i++) {
        free(large[i]);
        free(i % 2 ? small[i] : NULL);
    }
}

static void test_report_names_the_allocator(void **state)
{
    size_t len;
    char *report = allocator_report(&len);
    if (strcmp(allocator_name(), "libc") == 0)
        assert_null(report);
    else
        assert_true(report && len == strlen(report) && strstr(report, "jemalloc"));
    free(report);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_stats_follow_an_allocation),
        cmocka_unit_test(test_only_holes_in_slabs_count_as_free),
        cmocka_unit_test(test_report_names_the_allocator),
    };
    return cmocka_run_group_tests_name("allocator", tests, NULL, NULL);
}
