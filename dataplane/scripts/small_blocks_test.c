#include "small_blocks.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <cmocka.h>

static void *take(struct small_blocks *b, size_t bytes)
{
    void *memory = small_blocks_alloc(b, bytes);
    assert_non_null(memory);
    memset(memory, 0xa5, bytes);
    return memory;
}

/* Sanitizer builds cache no blocks. */
static void a_freed_block_is_reused(void **state)
{
    struct small_blocks b = {0};
    void *first = take(&b, 20);
    small_blocks_free(&b, first, 20);
    assert_int_equal(b.kept_bytes, SMALL_KEPT_BYTES ? 32 : 0);
    void *other = take(&b, 33), *next = take(&b, 32);
    assert_ptr_not_equal(other, next);
    if (SMALL_KEPT_BYTES)
        assert_ptr_equal(next, first);
    assert_int_equal(b.kept_bytes, 0);
    small_blocks_free(&b, other, 33);
    small_blocks_free(&b, next, 32);
    small_blocks_clear(&b);
}

static void a_resized_block_keeps_its_bytes(void **state)
{
    struct small_blocks b = {0};
    small_blocks_free(&b, take(&b, 64), 64);
    char *text = small_blocks_resize(&b, strcpy(take(&b, 5), "text"), 5, 64);
    assert_string_equal(text, "text");
    assert_int_equal(b.kept_bytes, SMALL_KEPT_BYTES ? 16 : 0);
    text = small_blocks_resize(&b, text, 64, 5);
    assert_string_equal(text, "text");
    small_blocks_free(&b, text, 5);
    small_blocks_clear(&b);
}

static void large_and_excess_blocks_return_to_the_heap(void **state)
{
    enum { COUNT = 10000 };
    static void *blocks[COUNT];
    struct small_blocks b = {0};
    small_blocks_free(&b, take(&b, SMALL_BYTES_MAX + 1), SMALL_BYTES_MAX + 1);
    small_blocks_free(&b, NULL, 0);
    assert_int_equal(b.kept_bytes, 0);
    for (int i = 0; i < COUNT; i++)
        blocks[i] = take(&b, SMALL_BYTES_MAX);
    for (int i = 0; i < COUNT; i++)
        small_blocks_free(&b, blocks[i], SMALL_BYTES_MAX);
    assert_int_equal(b.kept_bytes, SMALL_KEPT_BYTES);
    small_blocks_clear(&b);
    assert_int_equal(b.kept_bytes, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_freed_block_is_reused),
        cmocka_unit_test(a_resized_block_keeps_its_bytes),
        cmocka_unit_test(large_and_excess_blocks_return_to_the_heap),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
