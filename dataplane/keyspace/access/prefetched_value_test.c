/* ks_prefetched_value() returns the same value as ks_get(), or none. */
#include <signal.h>
#include <sys/mman.h>
#include <unistd.h>
#include "bigstr.h"
#include "directory.h"
#include "ks_internal.h"
#include "ks_test.h"
#include "prefetch.h"

static char letters[ENTRY_EMBED_MAX + 2];

static void put(struct ks *ks, const struct key *key, size_t len, int64_t expiry_ms)
{
    struct entry *e = ks_entry_string(ks, key, slice_from(letters, len), expiry_ms);
    assert_non_null(e);
    ks_lock(ks, key->slot);
    ks_put(ks, key, e);
    ks_unlock(ks, key->slot);
}

/* Returns the value that the GET fast path would read after a prefetch; data is NULL if it is
 * unknown. */
static struct slice value_of_burst(struct ks *ks, const struct key *key)
{
    struct ks_lookup lookup = {.key = *key, .seen = ks_prefetch_entry(ks, key)};
    struct slice value = {0};
    if (lookup.seen)
        value = ks_prefetched_value(ks, &lookup, ks_clock_now(ks));
    return value;
}

/* Looks the key up and checks that both read paths agree. Returns true on the fast path. */
static bool lookup(struct ks *ks, const struct key *key, const struct entry **e)
{
    uint64_t hits = metric_sum(METRIC_keyspace_hits), misses = metric_sum(METRIC_keyspace_misses);
    struct slice seen = value_of_burst(ks, key);
    *e = ks_get(ks, key, 0);
    assert_int_equal(metric_sum(METRIC_keyspace_hits), hits + (*e != NULL));
    assert_int_equal(metric_sum(METRIC_keyspace_misses), misses + (*e == NULL));
    if (seen.data)
        assert_true(*e && slice_equal(seen, entry_string(*e)));
    return seen.data;
}

static void values_of_any_length_are_found(void **state)
{
    struct ks *ks = ((struct ks_fixture *)*state)->ks;
    static const size_t lengths[] = {0, 1, 7, 8, 15, 16, 33, 127, 128, 300, 4096, 4097};
    memset(letters, 'x', sizeof(letters));
    for (size_t k = 0; k < 10; k++) {
        for (size_t v = 0; v < count_of(lengths); v++) {
            for (int expires = 0; expires < 2; expires++) {
                struct key key = key_of(slice_from(letters, lengths[k]));
                const struct entry *e;
                put(ks, &key, lengths[v], expires ? ks->now_ms + 1000 : EXPIRY_NONE);
                bool took_fast_path = lookup(ks, &key, &e);
                assert_int_equal(entry_string_len(e), lengths[v]);
                assert_int_equal(took_fast_path,
                                 lengths[v] <= ENTRY_EMBED_MAX && (lengths[k] < 128 || expires));
            }
        }
    }
}

static void missing_keys_are_not_found(void **state)
{
    struct ks *ks = ((struct ks_fixture *)*state)->ks;
    struct key key = test_key("key");
    const struct entry *e;
    assert_false(lookup(ks, &key, &e));
    assert_null(e);
    put(ks, &key, 5, ks->now_ms + 10);
    ks->now_ms += 11;
    assert_false(lookup(ks, &key, &e));
    assert_null(e);
    put(ks, &key, 5, EXPIRY_NONE);
    assert_true(lookup(ks, &key, &e));
    ks_flush_all(ks);
    assert_false(lookup(ks, &key, &e));
    assert_null(e);
}

/* Two keys with the same hash mark in the same bucket. */
static void keys_with_equal_marks_are_distinguished(void **state)
{
    struct ks *ks = ((struct ks_fixture *)*state)->ks;
    struct key first = test_key_in(7, "first"), second = first;
    const struct entry *e;
    for (unsigned i = 0; i == 0 || hash_mark(second.hash, 0) != hash_mark(first.hash, 0); i++)
        second = test_key_in(7, "second %u", i);
    first = test_key_in(7, "first"); /* the buffer of its name was reused */
    put(ks, &first, 5, EXPIRY_NONE);
    assert_false(lookup(ks, &second, &e));
    assert_null(e);
    put(ks, &second, 6, EXPIRY_NONE);
    assert_true(lookup(ks, &first, &e));
    assert_false(lookup(ks, &second, &e));
    assert_int_equal(entry_string_len(e), 6);
}

static void a_change_of_several_keys_is_not_seen_in_part(void **state)
{
    struct ks_fixture *f = *state;
    struct key key = test_key("key");
    const struct entry *e;
    put(f->ks, &key, 5, EXPIRY_NONE);
    struct ks *other = ks_new(f->k, 1, 1);
    other->now_ms = f->ks->now_ms;
    other->master = true;
    assert_true(lookup(other, &key, &e));
    ks_lock_many(f->ks, &key.slot, 1, false);
    struct entry *next = ks_entry_string(f->ks, &key, slice_str("next"), EXPIRY_NONE);
    ks_put(f->ks, &key, next);
    assert_null(ks_prefetch_entry(other, &key));
    assert_false(lookup(f->ks, &key, &e)); /* the lock holder uses the locked path */
    assert_ptr_equal(e, next);
    ks_unlock_many(f->ks);
    assert_true(lookup(other, &key, &e));
    assert_ptr_equal(e, next);
    ks_free(other);
}

/* ---- a write that starts during the read ---- */

static struct {
    struct ks *writer;
    struct key key;
    struct entry *next;
    char *page;
    size_t size;
} between;

/* Runs when the reader first accesses the bucket. */
static void change_between(int signal)
{
    assert_int_equal(mprotect(between.page, between.size, PROT_READ | PROT_WRITE), 0);
    ks_lock_many(between.writer, &between.key.slot, 1, false);
    ks_put(between.writer, &between.key, between.next);
}

/* A multi-key write has stored only its first key. Returning that value would expose a partial
 * write. */
static void a_change_that_comes_between_is_not_seen_in_part(void **state)
{
    struct ks_fixture *f = *state;
    between.key = test_key("key");
    put(f->ks, &between.key, 5, EXPIRY_NONE);
    struct ks *reader = ks_new(f->k, 1, 1);
    reader->now_ms = f->ks->now_ms;
    between.writer = f->ks;
    between.next = ks_entry_string(f->ks, &between.key, slice_str("next"), EXPIRY_NONE);
    between.size = (size_t)sysconf(_SC_PAGESIZE);
    unsigned depth;
    char *bucket =
        (char *)index_locate(slot_root(f->k, between.key.slot), between.key.hash, &depth);
    between.page = bucket - (uintptr_t)bucket % between.size;
    struct sigaction handle = {.sa_handler = change_between}, before;
    assert_int_equal(sigaction(SIGSEGV, &handle, &before), 0);
    assert_int_equal(mprotect(between.page, between.size, PROT_NONE), 0);
    struct slice value = value_of_burst(reader, &between.key);
    assert_int_equal(sigaction(SIGSEGV, &before, NULL), 0);
    assert_true(ks_holds_many(f->ks));
    assert_null(value.data);
    ks_unlock_many(f->ks);
    const struct entry *e;
    assert_true(lookup(reader, &between.key, &e));
    assert_ptr_equal(e, between.next);
    ks_free(reader);
}

static void a_burst_updates_the_lru_clock(void **state)
{
    struct ks *ks = ((struct ks_fixture *)*state)->ks;
    struct key key = test_key("a longer key");
    put(ks, &key, 5, EXPIRY_NONE);
    const struct entry *e = ks_prefetch_entry(ks, &key);
    ks->now_ms += 5000;
    assert_int_equal(entry_idle_s(e, ks->now_ms), 5);
    assert_int_equal(value_of_burst(ks, &key).len, 5);
    assert_int_equal(entry_idle_s(e, ks->now_ms), 0);
}

/* The LFU clock has all bits set for the highest counter in the last representable minute. It must
 * not be mistaken for KS_CLOCK_COUNTS. */
static void a_burst_updates_the_lfu_counter(void **state)
{
    struct ks *ks = ((struct ks_fixture *)*state)->ks;
    struct key key = test_key("a longer key");
    test_config("maxmemory-policy", "allkeys-lfu");
    test_config("lfu-log-factor", "0");
    put(ks, &key, 5, EXPIRY_NONE);
    ks->now_ms = INT64_C(60000) * (500 * 65536 - 1);
    entry_frequency_set((struct entry *)(uintptr_t)ks_prefetch_entry(ks, &key), ks->now_ms, 255);
    ks->now_ms += 60000 * 100;
    for (unsigned i = 0; i < 50; i++)
        assert_int_equal(value_of_burst(ks, &key).len, 5);
    assert_int_equal(entry_frequency(ks_prefetch_entry(ks, &key), ks->now_ms), 255 - 100 + 50);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(values_of_any_length_are_found, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(missing_keys_are_not_found, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(a_burst_updates_the_lru_clock, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(a_burst_updates_the_lfu_counter, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(keys_with_equal_marks_are_distinguished, ks_setup,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(a_change_of_several_keys_is_not_seen_in_part, ks_setup,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(a_change_that_comes_between_is_not_seen_in_part, ks_setup,
                                        ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
