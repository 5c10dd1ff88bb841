/* A string takes the place of another one: the short way for that is a change like any other. */
#include "ks_internal.h"
#include "ks_test.h"
#include "replace.h"

static char letters[ENTRY_EMBED_MAX + 2];

static void put(struct ks *ks, const struct key *key, size_t len)
{
    struct entry *e = ks_entry_string(ks, key, slice_from(letters, len), EXPIRY_NONE);
    assert_non_null(e);
    ks_lock(ks, key->slot);
    ks_put(ks, key, e);
    ks_unlock(ks, key->slot);
}

/* As one of a burst of SETs. */
static bool replace(struct ks *ks, const struct key *key, size_t len)
{
    struct ks_replaces all;
    struct ks_lookup look = {.key = *key, .in = KS_DATABASE_0, .use = LOOKUP_WRITE};
    ks_prefetch(ks, &look, 1, sizeof(look));
    return ks_replaces_begin(ks, &all) && ks_replace(ks, &all, &look, slice_from(letters, len));
}

static void put_any_way(struct ks *ks, const struct key *key, size_t len, bool in_a_row)
{
    if (!in_a_row || !replace(ks, key, len))
        put(ks, key, len);
}

static void bytes_are(void **state, bool in_a_row)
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
            put_any_way(ks, &key, lengths[to], in_a_row);
            assert_int_equal(ks_used_bytes(ks->shared), alone);
            assert_int_equal(entry_string_len(ks_get(ks, &key, 0)), lengths[to]);
            ks_lock(ks, key.slot);
            ks_validate_slot(ks, key.slot);
            ks_unlock(ks, key.slot);
        }
    }
}

static void bytes_are_those_of_the_new_one(void **state)
{
    bytes_are(state, false);
}

static void nor_do_they_differ_in_a_row(void **state)
{
    bytes_are(state, true);
}

static void on_change(void *arg)
{
    ++*(unsigned *)arg;
}

/* Readers of several keys go by the version, which is odd until the lock is given up. */
static void others_hear_of_it(void **state)
{
    struct ks *ks = ((struct ks_fixture *)*state)->ks;
    unsigned heard = 0;
    struct key key = test_key("key");
    put(ks, &key, 5);
    ks->hook_arg = &heard;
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
    assert_int_equal(heard, 1);
    assert_int_equal(ks_changes(ks->shared), changes + 1);
    assert_true(replace(ks, &key, 4));
    assert_int_equal(heard, 2);
    assert_false(replace(ks, &key, 400));
    assert_int_equal(heard, 2);
}

static void many_in_a_row_are_changes_too(void **state)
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

/* At the end of a round, where no other lcore is in the way. */
static void what_was_replaced_is_memory_at_once(void **state)
{
    enum { ROUND = 50 };
    struct ks *ks = ((struct ks_fixture *)*state)->ks;
    struct ks_replaces all;
    for (unsigned i = 0; i < ROUND; i++) {
        struct ks_lookup look = {.key = test_key("key:%u", i), .use = LOOKUP_WRITE};
        look.in = (struct ks_database){look.key.slot, 0};
        test_set(ks, look.key, "first", EXPIRY_NONE);
        ks_prefetch(ks, &look, 1, sizeof(look));
        assert_true(ks_replaces_begin(ks, &all));
        assert_true(ks_replace(ks, &all, &look, slice_str("other")));
    }
    ks_reclaim(ks, false, 0);
    ks_reuse(ks);
    assert_in_range(ks_retired_bytes(ks->shared), ROUND * 16, ROUND * 64);
    qsbr_quiescent();
    ks_reuse(ks);
    assert_int_equal(ks_retired_bytes(ks->shared), 0);
}

/* Keys beside it, until their buckets are full and the index has grown. */
static void slot_grow(struct ks *ks, uint16_t slot)
{
    for (unsigned i = 0; i < 1000; i++)
        test_set(ks, test_key_in(slot, "beside:%u", i), "x", EXPIRY_NONE);
}

/* Where a key was seen is a hint: it may have moved, gone, or come back since. */
static void what_was_seen_may_have_moved(void **state)
{
    struct ks *ks = ((struct ks_fixture *)*state)->ks;
    struct ks_replaces all;
    for (unsigned i = 0; i < 200; i++) {
        char name[16];
        snprintf(name, sizeof(name), "key:%u", i);
        struct key key = {slice_str(name), key_hash(slice_str(name)), 5};
        struct ks_lookup look = {.key = key, .in = {5, 0}, .use = LOOKUP_WRITE};
        test_set(ks, key, "first", EXPIRY_NONE);
        ks_prefetch(ks, &look, 1, sizeof(look));
        assert_non_null(look.seen);
        if (i == 50)
            slot_grow(ks, 5);
        if (i % 3 == 1)
            test_del(ks, key);
        if (i % 6 == 1)
            test_set(ks, key, "back", EXPIRY_NONE);
        assert_true(ks_replaces_begin(ks, &all));
        bool there = i % 3 != 1 || i % 6 == 1;
        assert_int_equal(ks_replace(ks, &all, &look, slice_str("second")), there);
        assert_true(test_is(ks, key, there ? "second" : NULL));
    }
    test_validate(ks, 5);
}

/* Values come and go with an expiry, as by ks_put(). */
static void expiry_is_that_of_the_new_one(void **state)
{
    struct ks *ks = ((struct ks_fixture *)*state)->ks;
    struct key key = test_key("key");
    struct ks_replaces all;
    memset(letters, 'x', sizeof(letters));
    uint64_t empty = ks_used_bytes(ks->shared);
    test_set(ks, key, "first", EXPIRY_NONE);
    for (unsigned i = 0; i < 3000; i++) {
        struct ks_lookup look = {.key = key, .in = KS_DATABASE_0, .use = LOOKUP_WRITE};
        bool mortal = i % 3 > 0;
        int64_t expiry_ms = mortal ? ks->now_ms + 1000 + i : EXPIRY_NONE;
        ks_prefetch(ks, &look, 1, sizeof(look));
        assert_true(ks_replaces_begin(ks, &all));
        struct slice value = slice_from(letters, i % 128);
        if (mortal || i % 2)
            assert_true(ks_replace_with_expiry(ks, &all, &look, value, expiry_ms));
        else
            assert_true(ks_replace(ks, &all, &look, value));
        const struct entry *e = ks_get(ks, &key, 0);
        assert_int_equal(entry_string_len(e), i % 128);
        assert_int_equal(entry_expiry_ms(e), expiry_ms);
        assert_int_equal(ks_expiring_count(ks->shared), mortal);
        if (i % 100 == 0)
            test_validate(ks, key.slot);
    }
    test_del(ks, key);
    assert_int_equal(ks_used_bytes(ks->shared), empty);
}

/* Numbers are stored as such, as SET does it. */
static void encodings_are_those_of_set(void **state)
{
    struct ks *ks = ((struct ks_fixture *)*state)->ks;
    static const struct {
        const char *text;
        enum obj_encoding encoding;
    } values[] = {{"12", ENC_INT}, {"x", ENC_EMBSTR}, {"-7", ENC_INT}, {"012", ENC_EMBSTR}};
    struct key key = test_key("key");
    struct ks_replaces all;
    struct ks_lookup look = {.key = key, .in = KS_DATABASE_0, .use = LOOKUP_WRITE};
    put(ks, &key, 5);
    ks_prefetch(ks, &look, 1, sizeof(look));
    assert_true(ks_replaces_begin(ks, &all));
    for (unsigned i = 0; i < count_of(values); i++) {
        assert_true(ks_replace(ks, &all, &look, slice_str(values[i].text)));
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

static void what_is_unusual_is_left_to_others(void **state)
{
    struct ks *ks = ((struct ks_fixture *)*state)->ks;
    struct key key = test_key("key"), none = test_key("none"), mortal = test_key("mortal");
    struct key toy = test_key("toy");
    _Atomic(bool) dirty = false;
    struct ks_watch watch = {0};
    put(ks, &key, 5);
    refused(ks, &none);
    test_set(ks, mortal, "x", ks->now_ms + 1000);
    test_config("maxmemory-policy", "allkeys-lfu");
    refused(ks, &mortal);
    test_config("maxmemory-policy", "noeviction");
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
    test_config("maxmemory-policy", "allkeys-lfu");
    refused(ks, &key);
    test_config("maxmemory-policy", "noeviction");
    _Atomic(uint32_t) *lock = &ks->shared->writes[key.slot].lock;
    assert_true(slot_try_lock(lock));
    refused(ks, &key);
    slot_unlock(lock);
    assert_true(replace(ks, &key, 9));
    test_config("maxmemory", "1");
    refused(ks, &key);
    test_config("maxmemory", "1gb");
    assert_true(replace(ks, &key, 9));
    assert_false(replace(ks, &key, 90)); /* it may be the one that is too much */
    test_config("maxmemory", "0");
    assert_true(replace(ks, &key, 90));
    ks_flush_all(ks);
    refused(ks, &key);
}

/* What comes behind it is a new key. */
static void what_has_expired_goes_first(void **state)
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
        cmocka_unit_test_setup_teardown(bytes_are_those_of_the_new_one, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(nor_do_they_differ_in_a_row, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(others_hear_of_it, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(many_in_a_row_are_changes_too, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(what_was_replaced_is_memory_at_once, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(what_was_seen_may_have_moved, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(expiry_is_that_of_the_new_one, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(encodings_are_those_of_set, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(what_is_unusual_is_left_to_others, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(what_has_expired_goes_first, ks_setup, ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
