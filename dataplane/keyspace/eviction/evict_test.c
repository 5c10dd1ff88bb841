/* Eviction by every policy, and active expiry. */
#include "due.h"
#include "ks_test.h"

#define KEYS 4000

static struct ks *ks_of(void **state)
{
    return ((struct ks_fixture *)*state)->ks;
}

static void limit_set(struct ks *ks, uint64_t bytes)
{
    char text[32];
    snprintf(text, sizeof(text), "%llu", (unsigned long long)bytes);
    test_config("maxmemory", text);
}

static bool is_there(struct ks *ks, unsigned i)
{
    struct key key = test_key("key:%u", i);
    return ks_get(ks, &key, KS_READ_NO_TOUCH | KS_READ_NO_STATS);
}

/* KEYS keys, every second one with an expiry that grows with its number; the first half is then
 * used (later, and often). */
static void fill(struct ks *ks)
{
    for (unsigned i = 0; i < KEYS; i++)
        test_set(ks, test_key("key:%u", i), "some value here",
                 i % 2 ? ks->now_ms + 10000000 + i * 1000 : EXPIRY_NONE);
    ks->now_ms += 100000;
    for (unsigned i = 0; i < KEYS / 2; i++)
        for (unsigned times = 0; times < 20; times++) {
            struct key key = test_key("key:%u", i);
            ks_get(ks, &key, 0);
        }
}

/* As a command of the next round of the loop finds it. */
static enum ks_room room_for(struct ks *ks, size_t bytes)
{
    bool master = ks->master;
    ks->master = false; /* nothing is evicted but for the command */
    ks_evict(ks);
    ks->master = master;
    return ks_make_room(ks, bytes);
}

static bool has_room(struct ks *ks)
{
    return room_for(ks, 100) == KS_ROOM_FREE;
}

static bool is_full(struct ks *ks)
{
    return room_for(ks, 100) == KS_ROOM_NONE;
}

/* Shrinks the limit to nine tenths and evicts down to it. */
static void squeeze(struct ks *ks)
{
    limit_set(ks, ks_used_bytes(ks->shared) * 9 / 10);
    for (unsigned i = 0; i < 100; i++) {
        assert_true(has_room(ks));
        test_drain(ks);
    }
}

struct left {
    unsigned used, unused, with_expiry, without, early, late;
};

static struct left count_left(struct ks *ks)
{
    struct left left = {0};
    for (unsigned i = 0; i < KEYS; i++) {
        if (!is_there(ks, i))
            continue;
        left.used += i < KEYS / 2;
        left.unused += i >= KEYS / 2;
        left.with_expiry += i % 2;
        left.without += i % 2 == 0;
        left.early += i % 2 && i < KEYS / 4;
        left.late += i % 2 && i >= KEYS * 3 / 4;
    }
    return left;
}

static struct left evict_by(void **state, const char *policy)
{
    struct ks *ks = ks_of(state);
    test_config("maxmemory-policy", policy);
    metrics_reset();
    fill(ks);
    squeeze(ks);
    assert_true(ks_used_bytes(ks->shared) <= config_get()->maxmemory_bytes);
    uint64_t evicted = metric_sum(METRIC_evicted_keys);
    assert_int_equal(ks_count(ks->shared), KEYS - evicted);
    assert_in_range(evicted, KEYS / 20, KEYS / 5);
    return count_left(ks);
}

static void test_allkeys_lru(void **state)
{
    struct left left = evict_by(state, "allkeys-lru");
    assert_int_equal(left.used, KEYS / 2);
}

/* Wherever it is that was not used for long: one of the two has few slots, all full. */
static void test_allkeys_lru_of_two_databases(void **state)
{
    enum { COUNT = 30000 };
    struct ks *ks = ks_of(state);
    test_config("maxmemory-policy", "allkeys-lru");
    for (unsigned unused = 0; unused < 2; unused++) {
        for (unsigned i = 0; i < 2 * COUNT; i++) {
            unsigned database = i < COUNT ? unused : 1 - unused;
            struct key key = test_key("key:%u", i % COUNT);
            ks->now_ms += i == COUNT ? 1000000 : 0;
            key_move(&key, ks->databases[database]);
            test_set(ks, key, "some value here", EXPIRY_NONE);
        }
        squeeze(ks);
        uint64_t gone = COUNT - ks_size(ks->shared, unused).keys;
        assert_in_range(gone, COUNT / 50, COUNT);
        assert_in_range(COUNT - ks_size(ks->shared, 1 - unused).keys, 0, gone / 20);
        test_config("maxmemory", "0");
        ks_flush_all(ks);
        test_drain(ks);
    }
}

static void test_allkeys_lfu(void **state)
{
    struct left left = evict_by(state, "allkeys-lfu");
    assert_true(left.used > KEYS / 2 - 20);
}

static void test_allkeys_random(void **state)
{
    struct left left = evict_by(state, "allkeys-random");
    assert_true(left.used < KEYS / 2);
    assert_true(left.unused < KEYS / 2);
    assert_true(left.with_expiry < KEYS / 2);
    assert_true(left.without < KEYS / 2);
}

static void test_volatile_lru(void **state)
{
    struct left left = evict_by(state, "volatile-lru");
    assert_int_equal(left.without, KEYS / 2);
    assert_true(left.used > KEYS / 2 - 20);
}

static void test_volatile_lfu(void **state)
{
    struct left left = evict_by(state, "volatile-lfu");
    assert_int_equal(left.without, KEYS / 2);
    assert_true(left.used > KEYS / 2 - 20);
}

static void test_volatile_random(void **state)
{
    struct left left = evict_by(state, "volatile-random");
    assert_int_equal(left.without, KEYS / 2);
}

static void test_volatile_ttl(void **state)
{
    struct left left = evict_by(state, "volatile-ttl");
    assert_int_equal(left.without, KEYS / 2);
    assert_int_equal(left.late, KEYS / 8);
    assert_true(left.early < KEYS / 8 - 100);
}

static void test_noeviction(void **state)
{
    struct ks *ks = ks_of(state);
    test_config("maxmemory-policy", "noeviction");
    test_set(ks, test_key("key:1"), "v", EXPIRY_NONE);
    assert_true(has_room(ks));
    limit_set(ks, 1);
    assert_true(is_full(ks));
    assert_true(is_there(ks, 1));
    limit_set(ks, 0);
    assert_true(has_room(ks));
}

/* One key with an expiry among thousands without, in one slot: it is found; then nothing is left.
 */
static void test_needle(void **state)
{
    struct ks *ks = ks_of(state);
    test_config("maxmemory-policy", "volatile-lru");
    for (unsigned i = 0; i < KEYS; i++)
        test_set(ks, test_key_in(9, "key:%u", i), "v", i == 1234 ? ks->now_ms + 5000 : EXPIRY_NONE);
    limit_set(ks, ks_used_bytes(ks->shared) - 1);
    for (unsigned calls = 0; ks_count(ks->shared) == KEYS; calls++) {
        assert_true(calls < 10);
        assert_false(is_full(ks));
    }
    assert_int_equal(ks_count(ks->shared), KEYS - 1);
    limit_set(ks, ks_used_bytes(ks->shared) - 1);
    assert_true(is_full(ks));
}

static void test_replicas_do_not_evict(void **state)
{
    struct ks *ks = ks_of(state);
    test_config("maxmemory-policy", "allkeys-random");
    test_set(ks, test_key("key:1"), "v", EXPIRY_NONE);
    limit_set(ks, 1);
    ks->master = false;
    assert_true(has_room(ks));
    assert_int_equal(ks_count(ks->shared), 1);
}

/* A command far larger than what one call evicts is let in once as much was evicted. */
static void test_a_large_command_waits(void **state)
{
    struct ks *ks = ks_of(state);
    test_config("maxmemory-policy", "allkeys-random");
    fill(ks);
    uint64_t used = ks_used_bytes(ks->shared);
    limit_set(ks, used / 4);
    size_t bytes = used / 2;
    unsigned calls = 1;
    for (; room_for(ks, bytes) == KS_ROOM_LATER; calls++)
        assert_true(calls < KEYS);
    assert_true(calls > 5);
    assert_true(used - ks_used_bytes(ks->shared) >= bytes);
    /* What it took is spent; then there is room for small ones only. */
    assert_int_equal(room_for(ks, bytes), KS_ROOM_LATER);
    assert_int_equal(room_for(ks, 10), KS_ROOM_FREE);
    test_drain(ks);
}

/* However many small writes there are, they are let in at less than is evicted. */
static void test_the_data_shrinks_under_writes(void **state)
{
    struct ks *ks = ks_of(state);
    test_config("maxmemory-policy", "allkeys-random");
    fill(ks);
    uint64_t used = ks_used_bytes(ks->shared), limit = used / 2;
    limit_set(ks, limit);
    for (unsigned round = 0, i = 0; ks_used_bytes(ks->shared) > limit + 10000; round++) {
        assert_true(round < KEYS);
        ks_evict(ks);
        for (unsigned n = 0; n < 128 && ks_make_room(ks, 24) == KS_ROOM_FREE; n++)
            test_set(ks, test_key("more:%u", i++), "some value here", EXPIRY_NONE);
        test_drain(ks);
    }
    test_drain(ks);
}

/* Rounds of the loop without a command. */
static unsigned evict_alone(struct ks *ks)
{
    unsigned rounds = 1;
    for (; ks_evict(ks); rounds++) {
        assert_true(rounds < KEYS);
        test_drain(ks);
    }
    return rounds;
}

static void test_a_lower_limit_is_reached_without_writes(void **state)
{
    struct ks *ks = ks_of(state);
    test_config("maxmemory-policy", "allkeys-lru");
    fill(ks);
    assert_false(ks_evict(ks));
    assert_int_equal(ks_count(ks->shared), KEYS);
    uint64_t limit = ks_used_bytes(ks->shared) / 2;
    limit_set(ks, limit);
    /* In pieces: no round takes more than a share of the keys. */
    assert_true(ks_evict(ks));
    assert_true(ks_count(ks->shared) > KEYS - KEYS / 20);
    assert_true(evict_alone(ks) > 20);
    assert_true(ks_used_bytes(ks->shared) <= limit);
    assert_true(ks_used_bytes(ks->shared) > limit - 5000);
}

static void test_alone_it_knows_when_to_stop(void **state)
{
    struct ks *ks = ks_of(state);
    test_config("maxmemory-policy", "noeviction");
    fill(ks);
    limit_set(ks, 1000);
    assert_false(ks_evict(ks));
    assert_int_equal(ks_count(ks->shared), KEYS);
    test_config("maxmemory-policy", "volatile-random");
    evict_alone(ks);
    assert_int_equal(ks_count(ks->shared), KEYS / 2);
    assert_false(ks_evict(ks));
    /* It looks again from time to time. */
    test_set(ks, test_key("new"), "v", ks->now_ms + 100000);
    ks->now_ms += 1000;
    evict_alone(ks);
    assert_int_equal(ks_count(ks->shared), KEYS / 2);
    ks->master = false;
    test_config("maxmemory-policy", "allkeys-random");
    assert_false(ks_evict(ks));
    assert_int_equal(ks_count(ks->shared), KEYS / 2);
}

/* Commands and eviction on its own share the steps of a round. */
static void test_a_round_is_bounded_for_all_commands(void **state)
{
    struct ks *ks = ks_of(state);
    test_config("maxmemory-policy", "allkeys-random");
    fill(ks);
    limit_set(ks, 1000);
    assert_int_not_equal(room_for(ks, 1), KS_ROOM_NONE);
    ks_make_room(ks, 1); /* the round's second slice */
    uint64_t left = ks_count(ks->shared);
    assert_in_range(left, KEYS - 100, KEYS - 1);
    for (unsigned i = 0; i < 100; i++)
        ks_make_room(ks, 1);
    assert_int_equal(ks_count(ks->shared), left);
    test_drain(ks);
}

/* Evicts nine tenths, by commands and in the background. Returns the most victims of one slice. */
static uint64_t victims_per_slice(struct ks *ks)
{
    uint64_t limit = ks_used_bytes(ks->shared) / 10, most = 0;
    limit_set(ks, limit);
    for (unsigned slices = 0; ks_used_bytes(ks->shared) > limit; slices++) {
        assert_true(slices < 10000);
        uint64_t before = ks_count(ks->shared);
        if (slices % 3 == 0)
            ks_make_room(ks, 1);
        else
            ks_evict(ks);
        uint64_t victims = before - ks_count(ks->shared);
        most = victims > most ? victims : most;
        test_drain(ks);
    }
    limit_set(ks, 0);
    return most;
}

static void test_a_slice_is_bounded(void **state)
{
    static const char *const policies[] = {"allkeys-lru", "allkeys-random", "allkeys-s3fifo"};
    static char large[40001];
    struct ks *ks = ks_of(state);
    memset(large, 'x', sizeof(large) - 1);
    for (unsigned i = 0; i < count_of(policies); i++) {
        test_config("maxmemory-policy", policies[i]);
        fill(ks);
        assert_in_range(victims_per_slice(ks), 10, 50);
        ks_flush_all(ks);
        test_drain(ks);
        for (unsigned n = 0; n < 100; n++)
            test_set(ks, test_key("large:%u", n), large, EXPIRY_NONE);
        assert_in_range(victims_per_slice(ks), 1, 6);
    }
    test_config("maxmemory-policy", "noeviction");
    while (ks_evict(ks)) { /* frees the queues */
    }
}

/* ---- active expiry ---- */

static void test_cycle_deletes_what_expired(void **state)
{
    struct ks *ks = ks_of(state);
    for (unsigned i = 0; i < KEYS; i++)
        test_set(ks, test_key("key:%u", i), "v", i % 4 ? ks->now_ms + 100 : EXPIRY_NONE);
    assert_int_equal(ks_expire_cycle(ks, 100000), 0);
    ks->now_ms += 200;
    uint32_t deleted = 0, calls = 0;
    while (ks_expiring_count(ks->shared) > 0) {
        deleted += ks_expire_cycle(ks, 100);
        assert_true(++calls < 10000);
    }
    assert_int_equal(deleted, KEYS * 3 / 4);
    assert_int_equal(ks_count(ks->shared), KEYS / 4);
}

/* A piece is bounded by what it deletes, too. */
static void test_cycle_deletes_in_pieces(void **state)
{
    struct ks *ks = ks_of(state);
    for (unsigned i = 0; i < KEYS; i++)
        test_set(ks, test_key_in(3, "key:%u", i), "v", ks->now_ms + 1);
    ks->now_ms += 200;
    for (uint32_t deleted; (deleted = ks_expire_cycle(ks, 128)) > 0;)
        assert_true(deleted <= 128 / 2 + 32);
    assert_int_equal(ks_count(ks->shared), 0);
}

/* With nothing to do a whole pass fits in the smallest budget. */
static void test_cycle_is_bounded(void **state)
{
    struct ks *ks = ks_of(state);
    for (unsigned i = 0; i < KEYS; i++)
        test_set(ks, test_key_in(3, "key:%u", i), "v", ks->now_ms + 1000000);
    assert_int_equal(ks_due_cycle(ks, 1, NULL, NULL), 0);
    assert_false(ks_due_is_behind(ks));
}

static struct ks_expiry_means means_after(struct ks *ks, int64_t ms)
{
    ks->now_ms += ms;
    ks_due_cycle(ks, 100000, NULL, NULL);
    return ks_expiry_means(ks->shared, 0);
}

static void test_cycle_knows_what_it_has_met(void **state)
{
    struct ks *ks = ks_of(state);
    assert_true(means_after(ks, 0).ttl_ms == 0);
    for (unsigned i = 0; i < 4; i++) /* in one chain, so that every sample has all of them */
        test_set(ks, test_key_in(3, "key:%u", i), "v", ks->now_ms + (i ? 60100 : 40100));
    struct ks_expiry_means means = means_after(ks, 100);
    assert_true(means.ttl_ms == 55000 && means.stale == 0);
    means = means_after(ks, 41000);
    assert_true(means.ttl_ms < 55000 && means.ttl_ms > 50000 && means.stale > 0);
    ks_flush_all(ks);
    means = means_after(ks, 1000);
    assert_true(means.ttl_ms == 0 && means.stale == 0);
}

static void test_cycle_keeps_off_on_replicas(void **state)
{
    struct ks *ks = ks_of(state);
    test_set(ks, test_key("key:1"), "v", ks->now_ms - 5);
    ks->master = false;
    assert_int_equal(ks_expire_cycle(ks, 100000), 0);
    assert_int_equal(ks_count(ks->shared), 1);
}

/* Few expired keys among many that live on. */
static void test_cycle_leaves_none(void **state)
{
    struct ks *ks = ks_of(state);
    for (unsigned i = 0; i < KEYS; i++)
        test_set(ks, test_key_in((uint16_t)(i % 4), "key:%u", i), "v",
                 ks->now_ms + (i % 3 ? 1000000 : 100));
    ks->now_ms += 200;
    for (unsigned i = 0; i < 200; i++) {
        ks_expire_cycle(ks, 1000);
        ks->now_ms += 100;
    }
    assert_int_equal(ks_count(ks->shared), KEYS * 2 / 3);
}

static void test_volatile_lrm(void **state)
{
    struct left left = evict_by(state, "volatile-lrm");
    assert_int_equal(left.without, KEYS / 2);
    assert_true(left.used < KEYS / 2); /* reads protect no key */
}

static void test_allkeys_lrm(void **state)
{
    struct ks *ks = ks_of(state);
    test_config("maxmemory-policy", "allkeys-lrm");
    fill(ks);
    for (unsigned i = KEYS / 2; i < KEYS; i++)
        test_set(ks, test_key("key:%u", i), "a new value", EXPIRY_NONE);
    test_drain(ks);
    squeeze(ks);
    struct left left = count_left(ks);
    assert_int_equal(left.unused, KEYS / 2);
    assert_true(left.without < KEYS / 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_allkeys_lru, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_allkeys_lru_of_two_databases, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_allkeys_lfu, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_allkeys_random, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_volatile_lru, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_volatile_lfu, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_volatile_random, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_volatile_ttl, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_noeviction, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_needle, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_replicas_do_not_evict, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_a_large_command_waits, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_a_lower_limit_is_reached_without_writes, ks_setup,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(test_the_data_shrinks_under_writes, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_alone_it_knows_when_to_stop, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_a_round_is_bounded_for_all_commands, ks_setup,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(test_a_slice_is_bounded, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_cycle_deletes_what_expired, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_cycle_deletes_in_pieces, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_cycle_is_bounded, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_cycle_knows_what_it_has_met, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_cycle_keeps_off_on_replicas, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_cycle_leaves_none, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_volatile_lrm, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_allkeys_lrm, ks_setup, ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
