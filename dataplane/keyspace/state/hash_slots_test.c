/* The per-database key counts of hash slots must equal what a scan finds, after every kind of
 * change. */
#include "hash_slots.h"
#include "ks_test.h"

#define KEYS 20000

static struct ks *cluster_keyspace(const char *databases)
{
    test_config("cluster-enabled", "yes");
    test_config("cluster-databases", databases);
    return ks_new(keyspace_new_configured(toy_ops, config_get()), 0, 1);
}

static void cluster_keyspace_free(struct ks *ks)
{
    struct keyspace *k = ks->shared;
    test_drain(ks);
    ks_free(ks);
    keyspace_free(k);
}

static struct key key_of_number(const struct ks *ks, unsigned database, unsigned number)
{
    struct key key = test_key("key:%u", number);
    key_move(&key, ks->databases[database]);
    return key;
}

static void fill(struct ks *ks, unsigned database, unsigned count)
{
    for (unsigned i = 0; i < count; i++)
        test_set(ks, key_of_number(ks, database, i), "v", EXPIRY_NONE);
}

static void entry_count(void *arg, const struct entry *e)
{
    ++*(uint32_t *)arg;
}

/* The database must hold exactly the keys with the numbers first to end - 1. */
static void check(struct ks *ks, uint16_t database, unsigned first, unsigned end)
{
    static uint32_t want[SLOTS];
    memset(want, 0, sizeof(want));
    for (unsigned i = first; i < end; i++) {
        struct key key = key_of_number(ks, database, i);
        assert_int_equal(key_hash_slot(&key), key_slot(key.name));
        want[key_slot(key.name)]++;
    }
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        struct ks_hash_slot_scan scan = {database, slot, 0};
        uint32_t found = 0;
        while (ks_hash_slot_scan(ks, &scan, entry_count, &found))
            continue;
        assert_int_equal(found, want[slot]);
        assert_int_equal(ks_hash_slot_count(ks->shared, database, slot), want[slot]);
    }
}

static void counts_follow_changes(const char *databases)
{
    struct ks *ks = cluster_keyspace(databases);
    uint16_t last = (uint16_t)(ks_databases(ks->shared) - 1);
    fill(ks, 0, 100);
    fill(ks, last, KEYS);
    fill(ks, last, 100); /* replaces */
    check(ks, 0, 0, 100);
    check(ks, last, 0, KEYS);
    uint16_t slot = key_slot(slice_str("key:1"));
    assert_int_equal(ks_hash_slot_total(ks->shared, slot),
                     ks_hash_slot_count(ks->shared, 0, slot) +
                         ks_hash_slot_count(ks->shared, last, slot));
    for (unsigned i = 0; i < KEYS / 2; i++)
        assert_true(test_del(ks, key_of_number(ks, last, i)));
    check(ks, last, KEYS / 2, KEYS);

    ks_flush_all(ks);
    check(ks, last, 0, 0);
    fill(ks, last, 500);
    check(ks, last, 0, 500);

    struct ks_database in = ks->databases[last];
    for (uint32_t at = in.first; at <= (uint32_t)in.first + in.mask; at++) {
        ks_lock(ks, (uint16_t)at);
        ks_flush_slot(ks, (uint16_t)at);
        ks_unlock(ks, (uint16_t)at);
    }
    fill(ks, last, 50);
    check(ks, last, 0, 50);
    cluster_keyspace_free(ks);
}

static void counts_follow_changes_in_each_layout(void **state)
{
    counts_follow_changes("4");
    counts_follow_changes("16");
    counts_follow_changes("769");
}

static void counts_come_with_a_loaded_keyspace(void **state)
{
    struct ks *ks = cluster_keyspace("16"), *loader = cluster_keyspace("16");
    struct keyspace *loaded = loader->shared;
    fill(ks, 3, KEYS);
    for (unsigned i = 1000; i < 3000; i++) {
        struct key key = key_of_number(loader, 3, i);
        struct entry *e = ks_entry_string(loader, &key, slice_str("v"), EXPIRY_NONE);
        assert_int_equal(ks_fill(loader, loader->databases[3], &e, 1), 1);
    }
    ks_free(loader);
    ks_lock_many(ks, NULL, 0, true);
    ks_replace_all(ks, loaded);
    ks_unlock_many(ks);
    keyspace_free(loaded);
    check(ks, 3, 1000, 3000);
    cluster_keyspace_free(ks);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(counts_follow_changes_in_each_layout, ks_setup,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(counts_come_with_a_loaded_keyspace, ks_setup, ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
