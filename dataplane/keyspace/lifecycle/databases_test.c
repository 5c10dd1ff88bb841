/* Databases are isolated: the same name is a different key in each of them. */
#include "ks_access.h"
#include "ks_test.h"

static struct key key_of_number(const struct ks *ks, unsigned database, unsigned number)
{
    struct key key = test_key("key:%u", number);
    key_move(&key, ks->databases[database]);
    return key;
}

static void fill(struct ks *ks, unsigned database, unsigned count)
{
    char value[32];
    for (unsigned i = 0; i < count; i++) {
        snprintf(value, sizeof(value), "%u of %u", i, database);
        test_set(ks, key_of_number(ks, database, i), value,
                 i % 3 ? EXPIRY_NONE : ks->now_ms + 1000);
    }
}

static bool holds(struct ks *ks, unsigned database, unsigned number, unsigned of)
{
    char value[32];
    snprintf(value, sizeof(value), "%u of %u", number, of);
    return test_is(ks, key_of_number(ks, database, number), value);
}

static void flush(struct ks *ks, unsigned database)
{
    struct ks_database in = ks->databases[database];
    for (uint32_t slot = in.first; slot <= (uint32_t)in.first + in.mask; slot++) {
        ks_lock(ks, (uint16_t)slot);
        ks_flush_slot(ks, (uint16_t)slot);
        ks_unlock(ks, (uint16_t)slot);
    }
}

static void each_database_has_its_own_keys(void **state)
{
    struct ks *ks = ((struct ks_fixture *)*state)->ks;
    for (unsigned d = 0; d < 16; d++)
        fill(ks, d, 100 + d);
    for (unsigned d = 0; d < 16; d++) {
        struct ks_size size = ks_size(ks->shared, d);
        assert_int_equal(size.keys, 100 + d);
        assert_int_equal(size.expiring, (102 + d) / 3);
        for (unsigned i = 0; i < 100 + d; i++) {
            assert_true(holds(ks, d, i, d));
            assert_int_equal(ks_database_of(ks->shared, key_of_number(ks, d, i).slot), d);
        }
        assert_null(ks_get(ks, &(struct key[]){key_of_number(ks, d, 100 + d)}[0], 0));
    }
    assert_int_equal(ks_count(ks->shared), 16 * 100 + 15 * 16 / 2);
}

static void flushdb_empties_one_database(void **state)
{
    struct ks *ks = ((struct ks_fixture *)*state)->ks;
    for (unsigned d = 0; d < 3; d++)
        fill(ks, d, 1000);
    flush(ks, 1);
    assert_int_equal(ks_size(ks->shared, 1).keys, 0);
    assert_int_equal(ks_size(ks->shared, 1).expiring, 0);
    assert_int_equal(ks_count(ks->shared), 2000);
    for (unsigned i = 0; i < 1000; i++) {
        assert_true(holds(ks, 0, i, 0) && holds(ks, 2, i, 2));
        assert_null(ks_get(ks, &(struct key[]){key_of_number(ks, 1, i)}[0], 0));
    }
    fill(ks, 1, 10);
    ks_flush_all(ks);
    for (unsigned d = 0; d < 3; d++)
        assert_int_equal(ks_size(ks->shared, d).keys, 0);
    fill(ks, 1, 10);
    while (flush_walk(ks, 100))
        continue;
    assert_int_equal(ks_size(ks->shared, 1).keys, 10);
}

/* A flushed database is freed incrementally, and used memory falls as it is. */
static void memory_falls_as_a_database_is_freed(void **state)
{
    struct ks *ks = ((struct ks_fixture *)*state)->ks;
    fill(ks, 0, 1000);
    test_drain(ks);
    uint64_t without = ks_used_bytes(ks->shared), half_way = 0;
    fill(ks, 1, 10000);
    test_drain(ks);
    uint64_t with = ks_used_bytes(ks->shared);
    flush(ks, 1);
    while (ks->shared->stale_parts > 0) {
        half_way = ks_used_bytes(ks->shared);
        ks_reclaim(ks, true, 10);
        qsbr_quiescent();
    }
    assert_in_range(half_way, without, without + (with - without) / 2);
    assert_int_equal(ks_used_bytes(ks->shared), without);
}

/* FLUSHALL also subtracts the memory that an earlier FLUSHDB has not freed yet. */
static void flushall_after_flushdb(void **state)
{
    struct ks *ks = ((struct ks_fixture *)*state)->ks;
    fill(ks, 0, 1000);
    fill(ks, 1, 10000);
    test_drain(ks);
    flush(ks, 1);
    ks_flush_all(ks);
    assert_int_equal(ks_used_bytes(ks->shared), 0);
    fill(ks, 2, 1000);
    uint64_t used = ks_used_bytes(ks->shared);
    while (ks->shared->stale_parts > 0) {
        assert_int_equal(ks_used_bytes(ks->shared), used);
        ks_reclaim(ks, true, 10);
        qsbr_quiescent();
    }
    assert_int_equal(ks_used_bytes(ks->shared), used);
}

static void databases_are_swapped(void **state)
{
    struct ks *ks = ((struct ks_fixture *)*state)->ks;
    fill(ks, 0, 300);
    fill(ks, 5, 20);
    ks_swap(ks->shared, 0, 5);
    assert_int_equal(ks_size(ks->shared, 0).keys, 20);
    assert_int_equal(ks_size(ks->shared, 5).keys, 300);
    assert_true(holds(ks, 0, 7, 5) && holds(ks, 5, 299, 0));
    assert_int_equal(ks_database_of(ks->shared, key_of_number(ks, 0, 7).slot), 0);
    assert_int_equal(ks_database_of(ks->shared, key_of_number(ks, 5, 7).slot), 5);
    assert_int_equal(ks_database_of(ks->shared, key_of_number(ks, 4, 7).slot), 4);
    ks_swap(ks->shared, 5, 9); /* 9 is empty, so its slot range does not matter */
    fill(ks, 5, 1);
    assert_int_equal(ks_size(ks->shared, 9).keys, 300);
    assert_int_equal(ks_size(ks->shared, 5).keys, 1);
    assert_true(holds(ks, 9, 299, 0) && holds(ks, 5, 0, 5));
}

static void count_each(void *arg, const struct entry *e)
{
    (void)e;
    ++*(unsigned *)arg;
}

static void scan_and_random_stay_in_one_database(void **state)
{
    struct ks *ks = ((struct ks_fixture *)*state)->ks;
    fill(ks, 0, 5000);
    fill(ks, 15, 50);
    const unsigned wanted[] = {[0] = 5000, [14] = 0, [15] = 50};
    for (unsigned d = 0; d < 16; d += d ? 1 : 14) {
        unsigned seen = 0;
        uint64_t cursor = 0;
        do
            cursor = ks_scan(ks, ks->databases[d], cursor, 7, count_each, &seen);
        while (cursor);
        assert_int_equal(seen, wanted[d]);
    }
    for (unsigned i = 0; i < 100; i++) {
        struct ks_random search = {0};
        struct slice name;
        uint8_t *owned;
        enum ks_random_result result;
        while ((result = ks_random(ks, 15, &search, &name, &owned)) == KS_RANDOM_MORE)
            continue;
        assert_int_equal(result, KS_RANDOM_FOUND);
        struct key key = key_in(ks->databases[15], name);
        assert_non_null(ks_get(ks, &key, 0));
        free(owned);
    }
    struct ks_random search = {0};
    struct slice name;
    uint8_t *owned;
    assert_int_equal(ks_random(ks, 14, &search, &name, &owned), KS_RANDOM_EMPTY);
}

/* Databases may be swapped between two steps of a random key search. */
static void a_random_search_follows_a_swap(void **state)
{
    struct ks *ks = ((struct ks_fixture *)*state)->ks;
    fill(ks, 1, 50);
    fill(ks, 5, 1);
    struct ks_random search = {.walks = true, .slot = 100, .slots_left = SLOTS};
    struct slice name;
    uint8_t *owned;
    enum ks_random_result result;
    ks_swap(ks->shared, 0, 5);
    while ((result = ks_random(ks, 0, &search, &name, &owned)) == KS_RANDOM_MORE)
        continue;
    assert_int_equal(result, KS_RANDOM_FOUND);
    struct key key = key_in(ks->databases[0], name);
    assert_non_null(ks_get(ks, &key, 0));
    free(owned);
}

static void hundreds_of_databases_work(void **state)
{
    (void)state;
    for (unsigned count = 1; count <= KS_DATABASES_MAX; count += count < 300 ? 97 : 237) {
        struct keyspace *k = keyspace_new(toy_ops, count);
        struct ks *ks = ks_new(k, 0, 1);
        ks->now_ms = 1700000000000;
        for (unsigned d = 0; d < count; d++)
            fill(ks, d, 3);
        for (unsigned d = 0; d < count; d++)
            assert_true(ks_size(k, d).keys == 3 && holds(ks, d, 2, d));
        ks_free(ks);
        keyspace_free(k);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(each_database_has_its_own_keys, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(flushdb_empties_one_database, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(memory_falls_as_a_database_is_freed, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(flushall_after_flushdb, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(databases_are_swapped, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(scan_and_random_stay_in_one_database, ks_setup,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(a_random_search_follows_a_swap, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(hundreds_of_databases_work, ks_setup, ks_teardown),
    };
    return cmocka_run_group_tests_name("databases", tests, NULL, NULL);
}
