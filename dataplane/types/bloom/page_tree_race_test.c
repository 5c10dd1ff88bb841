/* Threads write, defragment and free copies of one tree, and hand new copies to each other. */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdlib.h>
#include "check.h"
#include "page_tree.h"
#include "rng.h"
#include "test_size.h"
#include <cmocka.h>

#define THREADS 3
#define PAGES 1100 /* three levels above the pages */
#define CELLS 100

struct copy {
    struct page_tree tree;
    uint8_t cells[CELLS]; /* what it must contain */
};

static _Atomic(struct copy *) exchange;

static uint64_t offset_of(uint64_t cell)
{
    return cell * (PAGES / CELLS * PAGE_TREE_PAGE_BYTES + 1);
}

static struct copy *copy_of(const struct copy *from)
{
    struct copy *c = malloc(sizeof(*c));
    *c = *from;
    c->tree = page_tree_share(&from->tree);
    return c;
}

static void check_and_free(struct copy *c)
{
    for (unsigned i = 0; i < CELLS; i++)
        CHECK(page_tree_peek(&c->tree, offset_of(i)).data[0] == c->cells[i]);
    while (!page_tree_free_some(&c->tree, &(uint32_t){1}))
        continue;
    free(c);
}

static void *work(void *arg)
{
    struct copy *mine = arg;
    struct rng rng;
    uint64_t page = 0;
    rng_seed(&rng, mine->cells[0]);
    for (unsigned i = 0; i < test_size(3000, 100000); i++) {
        struct copy *other = atomic_exchange(&exchange, copy_of(mine));
        uint64_t cell = rng_below(&rng, CELLS);
        *page_tree_own(&mine->tree, offset_of(cell)) = ++mine->cells[cell];
        if (page_tree_defrag(&mine->tree, &page, &(struct mover){.forced = true, .budget = 20}))
            page = 0;
        check_and_free(i % 8 ? other : mine);
        mine = i % 8 ? mine : other;
    }
    check_and_free(mine);
    return NULL;
}

static void test_copies_are_independent(void **state)
{
    pthread_t threads[THREADS];
    struct copy *first =
        copy_of(&(struct copy){.tree = page_tree_of_zeros((uint64_t)PAGES * PAGE_TREE_PAGE_BYTES)});
    atomic_store(&exchange, copy_of(first));
    for (unsigned i = 0; i < THREADS; i++) {
        *page_tree_own(&first->tree, 0) = ++first->cells[0];
        assert_int_equal(pthread_create(&threads[i], NULL, work, copy_of(first)), 0);
    }
    check_and_free(first);
    for (unsigned i = 0; i < THREADS; i++)
        pthread_join(threads[i], NULL);
    check_and_free(atomic_load(&exchange));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_copies_are_independent)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
