/* The other tests of the replayer are in migration/export/export_resync_test.c. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include "object.h"
#include "replayer.h"
#include "test_node.h"

static unsigned countdown; /* the allocation that brings it to 0 fails */

static bool fails(void)
{
    return countdown > 0 && --countdown == 0;
}

void *__real_malloc(size_t size), *__wrap_malloc(size_t size);
void *__real_calloc(size_t count, size_t size), *__wrap_calloc(size_t count, size_t size);
void *__real_aligned_alloc(size_t align, size_t size);
void *__wrap_aligned_alloc(size_t align, size_t size);

void *__wrap_malloc(size_t size)
{
    return fails() ? NULL : __real_malloc(size);
}

void *__wrap_calloc(size_t count, size_t size)
{
    return fails() ? NULL : __real_calloc(count, size);
}

void *__wrap_aligned_alloc(size_t align, size_t size)
{
    return fails() ? NULL : __real_aligned_alloc(align, size);
}

/* The sanitizer build also checks that nothing leaks. */
static void test_each_allocation_of_the_node_may_fail(void **state)
{
    struct test_node *node = test_node_new(1);
    unsigned refused = 0;
    bool reached = true;
    for (unsigned nth = 1; reached; nth++) {
        struct keyspace *k = keyspace_new(object_ops, 1);
        struct ks *ks = ks_new(k, 0, 1);
        countdown = nth;
        struct load_replayer *r = replayer_ops.open(ks);
        reached = countdown == 0;
        countdown = 0;
        refused += !r;
        if (r) {
            assert_null(replayer_ops.run(r, slice_str("*2\r\n$4\r\nINCR\r\n$1\r\nn\r\n")));
            assert_int_equal(ks_count(k), 1);
            replayer_ops.close(r);
        }
        ks_free(ks);
        keyspace_free(k);
    }
    assert_true(refused > 10);
    test_node_free(node);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_each_allocation_of_the_node_may_fail)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
