#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <string.h>
#include "scratch.h"

#define COUNT 3000

/* Returns sizes from 1 byte up to more than a block. */
static size_t size_of(unsigned i)
{
    return i % 500 == 499 ? 100000 : i % 97 + 1;
}

static void test_allocations_do_not_overlap(void **state)
{
    struct scratch s = {0};
    uint8_t *taken[COUNT];
    for (int round = 0; round < 3; round++) {
        for (unsigned i = 0; i < COUNT; i++) {
            taken[i] = scratch_alloc(&s, size_of(i));
            assert_int_equal((uintptr_t)taken[i] % 8, 0);
            memset(taken[i], (int)(i % 251), size_of(i));
        }
        for (unsigned i = 0; i < COUNT; i++)
            for (size_t at = 0; at < size_of(i); at++)
                assert_int_equal(taken[i][at], i % 251);
        while (scratch_reuse(&s)) {
        }
    }
    scratch_free(&s);
    assert_null(s.last);
}

static void test_the_first_block_is_used_again(void **state)
{
    struct scratch s = {0};
    assert_false(scratch_reuse(&s));
    void *first = scratch_alloc(&s, 10);
    assert_false(scratch_reuse(&s));
    assert_ptr_equal(scratch_alloc(&s, 10), first);
    scratch_alloc(&s, 1000000);
    assert_false(scratch_reuse(&s));
    assert_ptr_equal(scratch_alloc(&s, 10), first);
    scratch_free(&s);
}

/* The retained block is small, even if the first allocation was large. */
static void test_large_block_is_not_retained(void **state)
{
    struct scratch s = {0};
    scratch_alloc(&s, 1000000);
    while (scratch_reuse(&s)) {
    }
    assert_in_range(s.end - s.at, 1, 4096);
    scratch_free(&s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_allocations_do_not_overlap),
        cmocka_unit_test(test_the_first_block_is_used_again),
        cmocka_unit_test(test_large_block_is_not_retained),
    };
    return cmocka_run_group_tests_name("scratch", tests, NULL, NULL);
}
