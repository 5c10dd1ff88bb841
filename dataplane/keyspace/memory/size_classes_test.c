/* A jemalloc that was configured with --with-lg-quantum=3 has the most small size classes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include "ks_memory.h"
#include "recycle.h"

#define QUANTUM 8
#define CLASSES_PER_DOUBLING 4

size_t __wrap_nallocx(size_t size, int flags);
size_t __wrap_nallocx(size_t size, int flags)
{
    size_t step = QUANTUM;
    while (size > 2 * CLASSES_PER_DOUBLING * step)
        step *= 2;
    return (size + step - 1) / step * step;
}

static void test_each_small_size_has_a_class(void **state)
{
    for (size_t size = 1; size <= KS_MEM_SMALL_MAX; size++) {
        assert_in_range(ks_mem_class(size), 1, KS_MEM_CLASSES - 1);
        assert_int_equal(ks_mem_class_bytes(ks_mem_class(size)), ks_mem_usable(size));
    }
}

static void test_the_largest_class_is_recycled(void **state)
{
    struct recycle r;
    unsigned class = ks_mem_class(KS_MEM_SMALL_MAX);
    char block;
    assert_true(recycle_init(&r));
    assert_true(recycle_put(&r, &block, class));
    assert_int_equal(r.used, UINT64_C(1) << class);
    r.used = 0;
    recycle_fini(&r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_each_small_size_has_a_class),
        cmocka_unit_test(test_the_largest_class_is_recycled),
    };
    ks_mem_init();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
