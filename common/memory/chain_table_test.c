#include "chain_table.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <cmocka.h>
#include "check.h"
#include "rng.h"

struct item {
    struct chain_node node;
    bool in;
};

static bool is_in(const struct chain_table *t, const struct item *item)
{
    bool found = false;
    for (struct chain_node *n = chain_first(t, item->node.hash); n; n = chain_next(n)) {
        assert_int_equal(n->hash, item->node.hash);
        found |= n == &item->node;
    }
    return found;
}

static void tables_hold_what_was_put_in(void **state)
{
    enum { COUNT = 300 };
    static struct item items[COUNT];
    struct chain_table t = {0};
    struct rng rng;
    rng_seed(&rng, 5);
    for (int i = 0; i < COUNT; i++)
        items[i].node.hash = rng_next(&rng) % 100; /* collisions */
    for (int round = 0; round < 20000; round++) {
        struct item *item = &items[rng_below(&rng, COUNT)];
        if (item->in)
            chain_table_remove(&t, &item->node);
        else
            assert_true(chain_table_add(&t, &item->node));
        item->in = !item->in;
        item = &items[rng_below(&rng, COUNT)];
        assert_int_equal(is_in(&t, item), item->in);
    }
    for (int i = 0; i < COUNT; i++) {
        if (items[i].in)
            chain_table_remove(&t, &items[i].node);
    }
    assert_null(t.parts[0]);
}

/* The buckets that one more node, or one less, may touch are few at any size; chains stay short. */
static void tables_change_size_in_small_steps(void **state)
{
    enum { COUNT = 200000 };
    struct item *items = calloc(COUNT, sizeof(*items));
    struct chain_table t = {0};
    struct rng rng;
    rng_seed(&rng, 6);
    assert_non_null(items);
    for (uint32_t i = 0; i < COUNT; i++) {
        uint32_t before = t.size;
        items[i].node.hash = rng_next(&rng);
        assert_true(chain_table_add(&t, &items[i].node));
        assert_true(t.size == before || t.size == before + 1 || before == 0);
        assert_true(t.size >= t.count);
    }
    for (uint32_t i = 0; i < t.size; i++) {
        unsigned length = 0;
        for (const struct chain_node *n = *chain_bucket_at(&t, i); n; n = n->next)
            length++;
        assert_in_range(length, 0, 15);
    }
    for (uint32_t i = 0; i < COUNT; i++) {
        uint32_t before = t.size;
        assert_true(is_in(&t, &items[i]));
        chain_table_remove(&t, &items[i].node);
        assert_true(t.size + 2 >= before || t.size == 0);
        assert_true(t.size <= 2 * t.count + 2 || t.size <= CHAIN_PART_FIRST);
    }
    assert_null(t.parts[0]);
    free(items);
}

/* Without looking at a bucket again that was empty. */
static void tables_are_emptied(void **state)
{
    enum { COUNT = 3000 };
    static struct item items[COUNT];
    struct chain_table t = {0};
    struct rng rng;
    rng_seed(&rng, 7);
    for (int i = 0; i < COUNT; i++) {
        items[i].node.hash = rng_next(&rng) % 2000;
        assert_true(chain_table_add(&t, &items[i].node));
    }
    uint32_t at = UINT32_MAX, before = at;
    for (int i = 0; i < COUNT; i++, before = at) {
        struct item *item = container_from(chain_table_take(&t, &at), struct item, node);
        assert_false(item->in);
        item->in = true;
        assert_true(at <= before);
    }
    assert_null(chain_table_take(&t, &at));
    assert_null(t.parts[0]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(tables_hold_what_was_put_in),
        cmocka_unit_test(tables_change_size_in_small_steps),
        cmocka_unit_test(tables_are_emptied),
    };
    return cmocka_run_group_tests_name("chain_table", tests, NULL, NULL);
}
