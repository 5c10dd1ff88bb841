/* ks_get_fast() and ks_get_slow() together say what ks_get() says. */
#include <signal.h>
#include <sys/mman.h>
#include <unistd.h>
#include "bigstr.h"
#include "get_fast.h"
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

/* What a burst reads that has looked the key up before; data NULL: it does not know. */
static struct slice value_of_burst(struct ks *ks, const struct key *key)
{
    struct ks_lookup look = {.key = *key, .seen = ks_prefetch_entry(ks, key)};
    struct slice value = {0};
    if (look.seen)
        value = ks_prefetched_value(ks, &look, ks_clock_now(ks));
    return value;
}

/* In one step or two; true: in one. */
static bool look(struct ks *ks, const struct key *key, const struct entry **e)
{
    uint64_t hits = metric_sum(METRIC_keyspace_hits), misses = metric_sum(METRIC_keyspace_misses);
    struct ks_get_fast glance = ks_get_fast(ks, key);
    *e = glance.value.data ? glance.entry : ks_get_slow(ks, key, glance);
    assert_int_equal(metric_sum(METRIC_keyspace_hits), hits + (*e != NULL));
    assert_int_equal(metric_sum(METRIC_keyspace_misses), misses + (*e == NULL));
    assert_ptr_equal(*e, ks_get(ks, key, 0));
    struct slice seen = value_of_burst(ks, key);
    assert_true(seen.data || !glance.value.data);
    if (seen.data)
        assert_true(*e && slice_equal(seen, entry_string(*e)));
    if (glance.value.data)
        assert_true(slice_equal(glance.value, entry_string(*e)));
    return glance.value.data;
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
                bool at_once = look(ks, &key, &e);
                assert_int_equal(entry_string_len(e), lengths[v]);
                bool is_short = lengths[k] < 128 && lengths[v] <= ENTRY_EMBED_MAX;
                assert_int_equal(at_once, is_short && !expires);
                if (is_short)
                    assert_non_null(value_of_burst(ks, &key).data);
            }
        }
    }
}

static void what_is_gone_is_not_found(void **state)
{
    struct ks *ks = ((struct ks_fixture *)*state)->ks;
    struct key key = test_key("key");
    const struct entry *e;
    assert_false(look(ks, &key, &e));
    assert_null(e);
    put(ks, &key, 5, ks->now_ms + 10);
    ks->now_ms += 11;
    assert_false(look(ks, &key, &e));
    assert_null(e);
    put(ks, &key, 5, EXPIRY_NONE);
    assert_true(look(ks, &key, &e));
    ks_flush_all(ks);
    assert_false(look(ks, &key, &e));
    assert_null(e);
}

/* They have one mark, and stand in one bucket. */
static void keys_that_look_alike_are_told_apart(void **state)
{
    struct ks *ks = ((struct ks_fixture *)*state)->ks;
    struct key first = test_key_in(7, "first"), second = first;
    const struct entry *e;
    for (unsigned i = 0; i == 0 || hash_mark(second.hash, 0) != hash_mark(first.hash, 0); i++)
        second = test_key_in(7, "second %u", i);
    first = test_key_in(7, "first"); /* the room of its name was used again */
    put(ks, &first, 5, EXPIRY_NONE);
    assert_false(look(ks, &second, &e));
    assert_null(e);
    put(ks, &second, 6, EXPIRY_NONE);
    assert_true(look(ks, &first, &e));
    assert_false(look(ks, &second, &e));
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
    assert_true(look(other, &key, &e));
    ks_lock_many(f->ks, &key.slot, 1, false);
    struct entry *next = ks_entry_string(f->ks, &key, slice_str("next"), EXPIRY_NONE);
    ks_put(f->ks, &key, next);
    assert_null(ks_get_fast(other, &key).entry);
    assert_false(look(f->ks, &key, &e)); /* who holds it goes by the locked way */
    assert_ptr_equal(e, next);
    ks_unlock_many(f->ks);
    assert_true(look(other, &key, &e));
    assert_ptr_equal(e, next);
    ks_free(other);
}

/* ---- a change that begins while the reader is under way ---- */

static struct {
    struct ks *writer;
    struct key key;
    struct entry *next;
    char *page;
    size_t size;
} between;

/* The reader is about to look at the bucket for the first time. */
static void change_between(int signal)
{
    assert_int_equal(mprotect(between.page, between.size, PROT_READ | PROT_WRITE), 0);
    ks_lock_many(between.writer, &between.key.slot, 1, false);
    ks_put(between.writer, &between.key, between.next);
}

/* Its first key is new, the next ones are not yet: whoever saw that would see a part. */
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
    struct ks_get_fast glance = ks_get_fast(reader, &between.key);
    assert_int_equal(sigaction(SIGSEGV, &before, NULL), 0);
    assert_true(ks_holds_many(f->ks));
    assert_null(glance.value.data);
    ks_unlock_many(f->ks);
    const struct entry *e;
    assert_true(look(reader, &between.key, &e));
    assert_ptr_equal(e, between.next);
    ks_free(reader);
}

static void a_burst_uses_what_it_reads(void **state)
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

/* The clock of the highest count in the last minute that it can tell has all bits set. */
static void nor_does_it_miss_a_use_that_counts(void **state)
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
        cmocka_unit_test_setup_teardown(what_is_gone_is_not_found, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(a_burst_uses_what_it_reads, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(nor_does_it_miss_a_use_that_counts, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(keys_that_look_alike_are_told_apart, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(a_change_of_several_keys_is_not_seen_in_part, ks_setup,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(a_change_that_comes_between_is_not_seen_in_part, ks_setup,
                                        ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
