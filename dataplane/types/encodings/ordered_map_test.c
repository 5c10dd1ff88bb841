#include "ordered_map.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include "check.h"
#include "rng.h"

#define KEYS 3000

/* The model: key n is there. Values are &present[n]. */
static bool present[KEYS];
static char names[KEYS][16];
static size_t bytes;

static struct ordered_key key_n(const struct ordered_map *m, unsigned n)
{
    if (m->by_name)
        return ordered_key_name(slice_str(names[n]));
    return (struct ordered_key){n / 7, n % 7 * 1000};
}

static unsigned index_at(struct ordered_pos at)
{
    return (unsigned)((bool *)ordered_row(at)->value - present);
}

static void start(struct ordered_map *m, bool by_name)
{
    bytes = 0;
    memset(present, 0, sizeof(present));
    for (unsigned n = 0; n < KEYS; n++)
        snprintf(names[n], sizeof(names[n]), "n%05u", n);
    ordered_map_init(m, by_name, &bytes);
}

static void clear(struct ordered_map *m)
{
    struct ordered_row row;
    while (ordered_map_pop(m, &row))
        *(bool *)row.value = false;
    ordered_map_validate(m);
    assert_int_equal(bytes, 0);
}

static void add(struct ordered_map *m, unsigned n)
{
    enum ordered_result want = present[n] ? ORDERED_PRESENT : ORDERED_INSERTED;
    assert_int_equal(ordered_map_insert(m, key_n(m, n), &present[n]), want);
    present[n] = true;
}

static void drop(struct ordered_map *m, unsigned n)
{
    void *removed = ordered_map_remove(m, key_n(m, n));
    assert_ptr_equal(removed, present[n] ? &present[n] : NULL);
    present[n] = false;
}

/* Walks, both ways, and searches agree with the model. */
static void assert_model(const struct ordered_map *m)
{
    size_t count = 0;
    ordered_map_validate(m);
    struct ordered_pos at = ordered_map_first(m);
    for (unsigned n = 0; n < KEYS; n++) {
        if (!present[n])
            continue;
        assert_non_null(at.leaf);
        assert_int_equal(index_at(at), n);
        at = ordered_next(at);
        count++;
    }
    assert_null(at.leaf);
    assert_int_equal(m->count, count);
    at = ordered_map_last(m);
    for (unsigned n = KEYS; n-- > 0;) {
        if (!present[n])
            continue;
        assert_int_equal(index_at(at), n);
        at = ordered_prev(at);
    }
    assert_null(at.leaf);
}

static void assert_seeks(const struct ordered_map *m, unsigned n)
{
    unsigned after = n, before = n + 1;
    while (after < KEYS && !present[after])
        after++;
    while (before > 0 && !present[before - 1])
        before--;
    struct ordered_pos at = ordered_map_seek(m, key_n(m, n));
    assert_int_equal(at.leaf ? index_at(at) : KEYS, after);
    at = ordered_map_seek_back(m, key_n(m, n));
    assert_int_equal(at.leaf ? index_at(at) + 1 : 0, before);
    assert_ptr_equal(ordered_map_find(m, key_n(m, n)), present[n] ? &present[n] : NULL);
}

static void random_changes(bool by_name)
{
    struct ordered_map m;
    struct rng rng;
    rng_seed(&rng, 70 + by_name);
    start(&m, by_name);
    for (unsigned phase = 0; phase < 8; phase++) {
        unsigned range = phase % 2 ? KEYS : 40;
        for (unsigned i = 0; i < 4000; i++) {
            unsigned n = (unsigned)rng_below(&rng, range);
            /* Grows in the first half of a phase, shrinks in the second. */
            if (rng_below(&rng, 10) < (i < 2000 ? 7 : 2))
                add(&m, n);
            else
                drop(&m, n);
            if (i % 97 == 0) {
                assert_model(&m);
                assert_seeks(&m, (unsigned)rng_below(&rng, KEYS));
            }
        }
    }
    clear(&m);
}

static void numbers_against_a_model(void **state)
{
    random_changes(false);
}

static void names_against_a_model(void **state)
{
    random_changes(true);
}

/* As streams use it: added at the end, removed from the beginning. */
static void ascending_keys_fill_nodes(void **state)
{
    struct ordered_map m;
    start(&m, false);
    for (unsigned n = 0; n < KEYS; n++)
        add(&m, n);
    assert_model(&m);
    assert_true(bytes < KEYS * 27);
    for (unsigned n = 0; n < KEYS - 5; n++)
        drop(&m, n);
    assert_model(&m);
    assert_true(bytes < 4 * 768);
    for (unsigned n = 0; n < KEYS; n++)
        assert_seeks(&m, n);
    clear(&m);
}

static void what_gets_sparse_is_merged(void **state)
{
    struct ordered_map m;
    start(&m, true);
    for (unsigned n = 0; n < KEYS; n++)
        add(&m, n);
    size_t full = bytes;
    for (unsigned n = 0; n < KEYS; n++) {
        if (n % 31 != 0)
            drop(&m, n);
    }
    assert_model(&m);
    assert_true(bytes < full / 6);
    clear(&m);
}

static void small_maps_are_small(void **state)
{
    struct ordered_map m;
    start(&m, false);
    add(&m, 9);
    assert_true(bytes <= 128);
    drop(&m, 9);
    assert_int_equal(bytes, 0);
    assert_null(ordered_map_first(&m).leaf);
    assert_null(ordered_map_last(&m).leaf);
    assert_null(ordered_map_remove(&m, key_n(&m, 9)));
}

static uint64_t ranks[KEYS];

struct ranked_walk {
    struct rng *rng;
    uint64_t limit;
    unsigned next, visits, stop_after;
};

/* Asserts the order, and that no row with a low rank was skipped. */
static void assert_none_skipped(struct ranked_walk *w, unsigned up_to)
{
    assert_true(w->next <= up_to);
    for (; w->next < up_to; w->next++)
        CHECK(!present[w->next] || ranks[w->next] > w->limit);
}

static uint64_t ranked_visit(void *arg, const struct ordered_row *row)
{
    struct ranked_walk *w = arg;
    unsigned n = (unsigned)((bool *)row->value - present);
    assert_none_skipped(w, n);
    w->next++;
    if (w->rng && ranks[n] <= w->limit)
        ranks[n] += rng_below(w->rng, 2000);
    return ++w->visits == w->stop_after ? ORDERED_SWEEP_STOP : ranks[n];
}

static unsigned sweep_checked(struct ordered_map *m, struct ranked_walk w)
{
    if (ordered_map_sweep(m, w.limit, ranked_visit, &w))
        assert_none_skipped(&w, KEYS);
    else
        assert_int_equal(w.visits, w.stop_after);
    return w.visits;
}

static void sweeps_find_all_low_ranks(void **state)
{
    const uint64_t base = (UINT64_C(1) << 40) - 500; /* ranks cross a multiple of 2^32 */
    struct ordered_map m;
    struct rng rng;
    rng_seed(&rng, 72);
    start(&m, false);
    for (unsigned i = 0; i < 200000; i++) {
        unsigned n = (unsigned)rng_below(&rng, i / 20000 % 4 < 2 ? KEYS : 70);
        uint64_t choice = rng_below(&rng, 100), rank = base + rng_below(&rng, 1000);
        bool grows = i / 20000 % 2 == 0;
        if (choice < 5) {
            unsigned stop_after = choice < 2 ? (unsigned)rng_below(&rng, 100) : 0;
            sweep_checked(&m, (struct ranked_walk){&rng, rank, .stop_after = stop_after});
        } else if (choice < 8 && present[n]) {
            ranks[n] = base;
            if (choice == 5)
                ordered_map_ranks_forget(&m);
            else
                ordered_map_rank_lowered(&m, key_n(&m, n));
        } else if (grows && !present[n]) {
            ranks[n] = rank;
            add(&m, n);
        } else if (!grows) {
            drop(&m, (i * 7 + n) % KEYS);
            drop(&m, i % KEYS);
        }
    }
    assert_model(&m);
    clear(&m);
}

static void sweeps_skip_high_ranks(void **state)
{
    struct ordered_map m;
    start(&m, false);
    for (unsigned n = 0; n < KEYS; n++) {
        ranks[n] = 1000;
        add(&m, n);
    }
    assert_int_equal(sweep_checked(&m, (struct ranked_walk){.limit = 999}), KEYS);
    assert_int_equal(sweep_checked(&m, (struct ranked_walk){.limit = 999}), 0);
    ranks[KEYS / 2] = 5;
    ordered_map_rank_lowered(&m, key_n(&m, KEYS / 2));
    assert_in_range(sweep_checked(&m, (struct ranked_walk){.limit = 999}), 1, 31);
    clear(&m);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(numbers_against_a_model),   cmocka_unit_test(names_against_a_model),
        cmocka_unit_test(ascending_keys_fill_nodes), cmocka_unit_test(what_gets_sparse_is_merged),
        cmocka_unit_test(small_maps_are_small),      cmocka_unit_test(sweeps_find_all_low_ranks),
        cmocka_unit_test(sweeps_skip_high_ranks),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
