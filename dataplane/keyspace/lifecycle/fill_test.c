/* A keyspace that is filled aside and then takes another's place. */
#include "ks_test.h"

#define KEYS 20000

static struct ks *aside_new(struct ks *of)
{
    struct ks *ks = ks_new(keyspace_new(toy_ops, 16), 3, 7);
    ks->now_ms = of->now_ms;
    return ks;
}

/* Every seventh expires; every fifth is a toy. */
static struct entry *entry_new_nth(struct ks *ks, unsigned i)
{
    struct key key = test_key("key:%u", i);
    int64_t expiry_ms = i % 7 ? EXPIRY_NONE : ks->now_ms + 1000;
    if (i % 5 == 0)
        return ks_entry_object(ks, &key, OBJ_LIST, ENC_QUICKLIST, toy_new(2), expiry_ms);
    return ks_entry_string(ks, &key, slice_str("new"), expiry_ms);
}

static void fill(struct ks *ks)
{
    for (unsigned i = 0; i < KEYS;) {
        struct entry *burst[50];
        unsigned n = 0;
        for (; n < count_of(burst) && i < KEYS; i++)
            burst[n++] = entry_new_nth(ks, i);
        assert_int_equal(ks_fill(ks, KS_DATABASE_0, burst, n), n);
        (void)ks_reclaim(ks, false, 1000);
        qsbr_quiescent();
    }
}

static void replace(struct ks *ks, struct ks *aside)
{
    struct keyspace *from = aside->shared;
    ks_free(aside);
    ks_lock_many(ks, NULL, 0, true);
    ks_replace_all(ks, from);
    ks_unlock_many(ks);
    keyspace_free(from);
}

static void test_takes_the_place(void **state)
{
    struct ks *ks = ((struct ks_fixture *)*state)->ks;
    for (unsigned i = 0; i < 1000; i++)
        test_set(ks, test_key("old:%u", i), "old", i % 3 ? EXPIRY_NONE : ks->now_ms + 5);
    test_set(ks, test_key("key:1"), "old", EXPIRY_NONE);
    struct ks *aside = aside_new(ks);
    fill(aside);
    uint64_t bytes = ks_used_bytes(aside->shared);
    replace(ks, aside);
    assert_int_equal(ks_count(ks->shared), KEYS);
    assert_int_equal(ks_expiring_count(ks->shared), (KEYS + 6) / 7);
    assert_false(test_is(ks, test_key("old:1"), "old"));
    assert_true(test_is(ks, test_key("old:1"), NULL));
    assert_true(test_is(ks, test_key("key:1"), "new"));
    assert_true(test_is(ks, test_key("key:19999"), "new"));
    test_drain(ks);
    assert_int_equal(ks_used_bytes(ks->shared), bytes);
    /* From now on they are keys like others. */
    assert_true(test_del(ks, test_key("key:5")));
    test_set(ks, test_key("key:6"), "newer", EXPIRY_NONE);
    assert_int_equal(ks_count(ks->shared), KEYS - 1);
    ks->now_ms += 2000;
    assert_true(test_is(ks, test_key("key:7"), NULL));
    for (unsigned i = 0; i < KEYS; i++)
        (void)test_del(ks, test_key("key:%u", i));
    test_drain(ks);
    assert_int_equal(ks_count(ks->shared), 0);
    assert_int_equal(ks_used_bytes(ks->shared), 0);
}

static void test_replaced_twice(void **state)
{
    struct ks *ks = ((struct ks_fixture *)*state)->ks;
    for (unsigned i = 0; i < 3; i++) {
        struct ks *aside = aside_new(ks);
        if (i < 2)
            fill(aside);
        replace(ks, aside);
        assert_int_equal(ks_count(ks->shared), i < 2 ? KEYS : 0);
    }
}

/* Number 0 leads to its keys, whether it was swapped before the other was filled or meanwhile. */
static void test_databases_are_swapped(void **state)
{
    struct ks *ks = ((struct ks_fixture *)*state)->ks;
    for (unsigned meanwhile = 0; meanwhile < 2; meanwhile++) {
        ks_swap(ks->shared, 0, 1 + meanwhile);
        struct ks *aside = aside_new(ks);
        ks_lay_as(aside->shared, ks->shared);
        struct entry *e = entry_new_nth(aside, 1);
        assert_int_equal(ks_fill(aside, aside->databases[0], &e, 1), 1);
        if (meanwhile)
            ks_swap(ks->shared, 0, 5);
        struct ks_database before = ks->databases[0], behind;
        uint32_t swaps = ks_swaps(ks->shared);
        replace(ks, aside);
        assert_int_equal(ks_swaps(ks->shared), swaps + meanwhile);
        behind = ks->databases[0];
        assert_int_equal(behind.first != before.first, meanwhile);
        struct key key = test_key("key:1");
        key_move(&key, ks->databases[0]);
        assert_true(test_is(ks, key, "new"));
        assert_int_equal(ks_size(ks->shared, 0).keys, 1);
    }
}

static void test_key_twice(void **state)
{
    struct ks *ks = aside_new(((struct ks_fixture *)*state)->ks);
    struct entry *burst[] = {entry_new_nth(ks, 1), entry_new_nth(ks, 2), entry_new_nth(ks, 1),
                             entry_new_nth(ks, 3)};
    assert_int_equal(ks_fill(ks, KS_DATABASE_0, burst, 4), 2);
    ks_entry_discard(ks, burst[2]);
    assert_int_equal(ks_fill(ks, KS_DATABASE_0, burst + 3, 1), 1);
    assert_int_equal(ks_count(ks->shared), 3);
    struct keyspace *k = ks->shared;
    ks_free(ks);
    keyspace_free(k);
}

/* Sessions that watch a key hear of it whether it goes or comes. */
static void test_watchers(void **state)
{
    struct ks *ks = ((struct ks_fixture *)*state)->ks;
    struct key keys[3] = {test_key("key:1"), test_key("old"), test_key("neither")};
    struct ks_watch watches[3] = {0};
    _Atomic(bool) dirty[3] = {false};
    test_set(ks, keys[1], "v", EXPIRY_NONE);
    for (unsigned i = 0; i < 3; i++) {
        watches[i].name = (uint8_t *)(uintptr_t)keys[i].name.data;
        watches[i].name_len = keys[i].name.len;
        ks_watch(ks, &keys[i], &watches[i], &dirty[i]);
    }
    struct ks *aside = aside_new(ks);
    struct entry *e = entry_new_nth(aside, 1);
    assert_int_equal(ks_fill(aside, KS_DATABASE_0, &e, 1), 1);
    replace(ks, aside);
    assert_true(dirty[0]);
    assert_true(dirty[1]);
    assert_false(dirty[2]);
    for (unsigned i = 0; i < 3; i++)
        ks_unwatch(ks, &watches[i]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_takes_the_place, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_replaced_twice, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_databases_are_swapped, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_key_twice, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_watchers, ks_setup, ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
