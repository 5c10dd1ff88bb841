/* ks_replace() has the same effects as ks_put(). */
#include "entry_clock.h"
#include "ks_internal.h"
#include "ks_test.h"
#include "replace.h"
#include "s3fifo.h"

static char letters[ENTRY_EMBED_MAX + 2];

static void put(struct ks *ks, const struct key *key, size_t len)
{
    struct entry *e = ks_entry_string(ks, key, slice_from(letters, len), EXPIRY_NONE);
    assert_non_null(e);
    ks_lock(ks, key->slot);
    ks_put(ks, key, e);
    ks_unlock(ks, key->slot);
}

/* Writes as the SET fast path does. */
static bool replace(struct ks *ks, const struct key *key, size_t len)
{
    struct ks_replaces all;
    struct ks_lookup lookup = {.key = *key, .in = KS_DATABASE_0, .use = LOOKUP_WRITE};
    ks_prefetch(ks, &lookup, 1, sizeof(lookup));
    return ks_replaces_begin(ks, &all) && ks_replace(ks, &all, &lookup, slice_from(letters, len));
}

static void put_any_way(struct ks *ks, const struct key *key, size_t len, bool fast)
{
    if (!fast || !replace(ks, key, len))
        put(ks, key, len);
}

static void check_used_bytes(void **state, bool fast)
{
    struct ks *ks = ((struct ks_fixture *)*state)->ks;
    static const size_t lengths[] = {0, 5, 32, 127, 128, 1000, 4096, 4097};
    struct key key = test_key("key");
    memset(letters, 'x', sizeof(letters));
    for (size_t from = 0; from < count_of(lengths); from++) {
        for (size_t to = 0; to < count_of(lengths); to++) {
            test_del(ks, key);
            uint64_t empty = ks_used_bytes(ks->shared);
            put(ks, &key, lengths[to]);
            uint64_t alone = ks_used_bytes(ks->shared);
            test_del(ks, key);
            assert_int_equal(ks_used_bytes(ks->shared), empty);
            put(ks, &key, lengths[from]);
            put_any_way(ks, &key, lengths[to], fast);
            assert_int_equal(ks_used_bytes(ks->shared), alone);
            assert_int_equal(entry_string_len(ks_get(ks, &key, 0)), lengths[to]);
            ks_lock(ks, key.slot);
            ks_validate_slot(ks, key.slot);
            ks_unlock(ks, key.slot);
        }
    }
}

static void put_accounts_for_the_new_entry(void **state)
{
    check_used_bytes(state, false);
}

static void replace_accounts_for_the_new_entry(void **state)
{
    check_used_bytes(state, true);
}

static void on_change(void *arg, uint16_t slot)
{
    ++*(unsigned *)arg;
}

/* Multi-key readers rely on the slot version, which is odd until the lock is released. */
static void version_and_hook_report_a_change(void **state)
{
    struct ks *ks = ((struct ks_fixture *)*state)->ks;
    unsigned hook_calls = 0;
    struct key key = test_key("key");
    put(ks, &key, 5);
    ks->hook_arg = &hook_calls;
    ks->on_change = on_change;
    ks_tell_changes(ks->shared, true);
    uint64_t changes = ks_changes(ks->shared);
    struct entry *e = ks_entry_string(ks, &key, slice_str("next"), EXPIRY_NONE);
    _Atomic(uint32_t) *version = &ks->shared->writes[key.slot].version;
    ks_lock(ks, key.slot);
    uint32_t before = atomic_load(version);
    ks_put(ks, &key, e);
    assert_int_equal(atomic_load(version), before + 1);
    assert_int_equal(before & 1, 0);
    ks_unlock(ks, key.slot);
    assert_int_equal(atomic_load(version), before + 2);
    assert_int_equal(hook_calls, 1);
    assert_int_equal(ks_changes(ks->shared), changes + 1);
    assert_true(replace(ks, &key, 4));
    assert_int_equal(hook_calls, 2);
    assert_false(replace(ks, &key, 400));
    assert_int_equal(hook_calls, 2);
}

static void each_replace_counts_as_a_change(void **state)
{
    struct ks *ks = ((struct ks_fixture *)*state)->ks;
    struct key key = test_key("key");
    _Atomic(uint32_t) *version = &ks->shared->writes[key.slot].version;
    memset(letters, 'x', sizeof(letters));
    put(ks, &key, 5);
    for (unsigned i = 0; i < 5000; i++) {
        uint32_t before = atomic_load(version);
        uint64_t changes = ks_changes(ks->shared);
        assert_true(replace(ks, &key, i % 100));
        assert_int_equal(atomic_load(version), before + 2);
        assert_int_equal(ks_changes(ks->shared), changes + 1);
        assert_int_equal(entry_string_len(ks_get(ks, &key, 0)), i % 100);
        if (i % 7 == 0) {
            ks_reclaim(ks, false, 100);
            qsbr_quiescent();
        }
    }
    assert_int_equal(ks_count(ks->shared), 1);
    test_validate(ks, key.slot);
    test_drain(ks);
    assert_int_equal(ks_retired_bytes(ks->shared), 0);
}

/* Replaced entries are freed at the end of the iteration if no other lcore delays the grace
 * period. */
static void replaced_entries_are_freed_after_one_iteration(void **state)
{
    enum { ROUND = 50 };
    struct ks *ks = ((struct ks_fixture *)*state)->ks;
    struct ks_replaces all;
    for (unsigned i = 0; i < ROUND; i++) {
        struct ks_lookup lookup = {.key = test_key("key:%u", i), .use = LOOKUP_WRITE};
        lookup.in = (struct ks_database){lookup.key.slot, 0};
        test_set(ks, lookup.key, "first", EXPIRY_NONE);
        ks_prefetch(ks, &lookup, 1, sizeof(lookup));
        assert_true(ks_replaces_begin(ks, &all));
        assert_true(ks_replace(ks, &all, &lookup, slice_str("other")));
    }
    ks_reclaim(ks, false, 0);
    ks_reuse(ks);
    assert_in_range(ks_retired_bytes(ks->shared), ROUND * 16, ROUND * 64);
    qsbr_quiescent();
    ks_reuse(ks);
    assert_int_equal(ks_retired_bytes(ks->shared), 0);
}

/* Adds keys to the slot until its buckets are full and the index has grown. */
static void slot_grow(struct ks *ks, uint16_t slot)
{
    for (unsigned i = 0; i < 1000; i++)
        test_set(ks, test_key_in(slot, "filler:%u", i), "x", EXPIRY_NONE);
}

/* The prefetched position is only a hint: the key may have been moved, deleted or recreated
 * since. */
static void the_prefetched_entry_may_have_moved(void **state)
{
    struct ks *ks = ((struct ks_fixture *)*state)->ks;
    struct ks_replaces all;
    for (unsigned i = 0; i < 200; i++) {
        char name[16];
        snprintf(name, sizeof(name), "key:%u", i);
        struct key key = {.name = slice_str(name), .hash = key_hash(slice_str(name)), .slot = 5};
        struct ks_lookup lookup = {.key = key, .in = {5, 0}, .use = LOOKUP_WRITE};
        test_set(ks, key, "first", EXPIRY_NONE);
        ks_prefetch(ks, &lookup, 1, sizeof(lookup));
        assert_non_null(lookup.seen);
        if (i == 50)
            slot_grow(ks, 5);
        if (i % 3 == 1)
            test_del(ks, key);
        if (i % 6 == 1)
            test_set(ks, key, "back", EXPIRY_NONE);
        assert_true(ks_replaces_begin(ks, &all));
        bool there = i % 3 != 1 || i % 6 == 1;
        assert_int_equal(ks_replace(ks, &all, &lookup, slice_str("second")), there);
        assert_true(test_is(ks, key, there ? "second" : NULL));
    }
    test_validate(ks, 5);
}

/* TTLs are set and cleared as by ks_put(). */
static void expiry_is_that_of_the_new_one(void **state)
{
    struct ks *ks = ((struct ks_fixture *)*state)->ks;
    struct key key = test_key("key");
    struct ks_replaces all;
    memset(letters, 'x', sizeof(letters));
    uint64_t empty = ks_used_bytes(ks->shared);
    test_set(ks, key, "first", EXPIRY_NONE);
    for (unsigned i = 0; i < 3000; i++) {
        struct ks_lookup lookup = {.key = key, .in = KS_DATABASE_0, .use = LOOKUP_WRITE};
        bool with_ttl = i % 3 > 0;
        int64_t expiry_ms = with_ttl ? ks->now_ms + 1000 + i : EXPIRY_NONE;
        ks_prefetch(ks, &lookup, 1, sizeof(lookup));
        assert_true(ks_replaces_begin(ks, &all));
        struct slice value = slice_from(letters, i % 128);
        if (with_ttl || i % 2)
            assert_true(ks_replace_with_expiry(ks, &all, &lookup, value, expiry_ms));
        else
            assert_true(ks_replace(ks, &all, &lookup, value));
        const struct entry *e = ks_get(ks, &key, 0);
        assert_int_equal(entry_string_len(e), i % 128);
        assert_int_equal(entry_expiry_ms(e), expiry_ms);
        assert_int_equal(ks_expiring_count(ks->shared), with_ttl);
        if (i % 100 == 0)
            test_validate(ks, key.slot);
    }
    test_del(ks, key);
    assert_int_equal(ks_used_bytes(ks->shared), empty);
}

/* Integers get the int encoding, as with SET. */
static void encodings_are_those_of_set(void **state)
{
    struct ks *ks = ((struct ks_fixture *)*state)->ks;
    static const struct {
        const char *text;
        enum obj_encoding encoding;
    } values[] = {{"12", ENC_INT}, {"x", ENC_EMBSTR}, {"-7", ENC_INT}, {"012", ENC_EMBSTR}};
    struct key key = test_key("key");
    struct ks_replaces all;
    struct ks_lookup lookup = {.key = key, .in = KS_DATABASE_0, .use = LOOKUP_WRITE};
    put(ks, &key, 5);
    ks_prefetch(ks, &lookup, 1, sizeof(lookup));
    assert_true(ks_replaces_begin(ks, &all));
    for (unsigned i = 0; i < count_of(values); i++) {
        assert_true(ks_replace(ks, &all, &lookup, slice_str(values[i].text)));
        assert_int_equal(entry_encoding(ks_get(ks, &key, 0)), values[i].encoding);
    }
    memset(letters, 'x', sizeof(letters));
    assert_true(replace(ks, &key, 44));
    assert_int_equal(entry_encoding(ks_get(ks, &key, 0)), ENC_EMBSTR);
    assert_true(replace(ks, &key, 45));
    assert_int_equal(entry_encoding(ks_get(ks, &key, 0)), ENC_RAW);
}

static void refused(struct ks *ks, const struct key *key)
{
    uint64_t changes = ks_changes(ks->shared), used = ks_used_bytes(ks->shared);
    assert_false(replace(ks, key, 9));
    assert_int_equal(ks_changes(ks->shared), changes);
    assert_int_equal(ks_used_bytes(ks->shared), used);
}

static void other_cases_fall_back_to_put(void **state)
{
    struct ks *ks = ((struct ks_fixture *)*state)->ks;
    struct key key = test_key("key"), none = test_key("none");
    struct key toy = test_key("toy");
    _Atomic(bool) dirty = false;
    struct ks_watch watch = {0};
    put(ks, &key, 5);
    refused(ks, &none);
    struct entry *e = ks_entry_object(ks, &toy, OBJ_LIST, ENC_QUICKLIST, toy_new(1), EXPIRY_NONE);
    ks_lock(ks, toy.slot);
    ks_put(ks, &toy, e);
    ks_unlock(ks, toy.slot);
    refused(ks, &toy);
    assert_true(replace(ks, &key, 9));
    ks_watch(ks, &key, &watch, &dirty);
    refused(ks, &key);
    ks_unwatch(ks, &watch);
    ks_tell_keys(ks->shared, true);
    refused(ks, &key);
    ks_tell_keys(ks->shared, false);
    _Atomic(uint32_t) *lock = &ks->shared->writes[key.slot].lock;
    assert_true(slot_try_lock(lock));
    refused(ks, &key);
    slot_unlock(lock);
    assert_true(replace(ks, &key, 9));
    test_config("maxmemory", "1");
    refused(ks, &key);
    test_config("maxmemory", "1gb");
    assert_true(replace(ks, &key, 9));
    assert_false(replace(ks, &key, 90)); /* growth could exceed maxmemory */
    test_config("maxmemory", "0");
    assert_true(replace(ks, &key, 90));
    ks_flush_all(ks);
    refused(ks, &key);
}

static uint32_t clock_of(struct ks *ks, const struct key *key)
{
    return entry_clock(ks_get(ks, key, KS_READ_NO_TOUCH));
}

/* Under S3-FIFO the clock also ties the entry to its place in a queue. */
static void the_new_entry_inherits_the_access_count(void **state)
{
    struct ks *ks = ((struct ks_fixture *)*state)->ks;
    struct key key = test_key("key"), with_ttl = test_key("mortal");
    test_config("maxmemory-policy", "allkeys-lfu");
    test_config("lfu-log-factor", "0");
    put(ks, &key, 5);
    uint32_t clock = clock_of(ks, &key);
    assert_true(replace(ks, &key, 9));
    assert_int_equal(clock_of(ks, &key), clock + 1);
    test_config("lfu-log-factor", "10");
    test_config("maxmemory-policy", "allkeys-s3fifo");
    test_config("maxmemory", "1gb");
    while (s3fifo_upkeep(ks))
        ;
    test_set(ks, with_ttl, "xxxxxxxxx", ks->now_ms + 1000);
    clock = clock_of(ks, &with_ttl);
    assert_int_not_equal(clock_s3fifo_tag(clock), 0);
    for (unsigned i = 0; i < 2; i++) {
        assert_true(replace(ks, &with_ttl, 9));
        assert_int_equal(clock_of(ks, &with_ttl), clock + 1);
    }
    test_config("maxmemory", "0");
    test_config("maxmemory-policy", "noeviction");
}

/* An expired key is deleted first, so the write creates a new key. */
static void an_expired_key_is_deleted_first(void **state)
{
    struct ks *ks = ((struct ks_fixture *)*state)->ks;
    struct key key = test_key("key");
    uint64_t expired = metric_sum(METRIC_expired_keys);
    for (unsigned i = 1; i <= 3; i++) {
        test_set(ks, key, "first", ks->now_ms + 10);
        assert_true(replace(ks, &key, 5));
        test_set(ks, key, "second", ks->now_ms + 10);
        ks->now_ms += 11;
        refused(ks, &key);
        put(ks, &key, 6);
        assert_int_equal(metric_sum(METRIC_expired_keys), expired + i);
        assert_int_equal(ks_count(ks->shared), 1);
        assert_int_equal(ks_expiring_count(ks->shared), 0);
        test_validate(ks, key.slot);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(put_accounts_for_the_new_entry, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(replace_accounts_for_the_new_entry, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(version_and_hook_report_a_change, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(each_replace_counts_as_a_change, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(replaced_entries_are_freed_after_one_iteration, ks_setup,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(the_prefetched_entry_may_have_moved, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(expiry_is_that_of_the_new_one, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(encodings_are_those_of_set, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(other_cases_fall_back_to_put, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(the_new_entry_inherits_the_access_count, ks_setup,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(an_expired_key_is_deleted_first, ks_setup, ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
