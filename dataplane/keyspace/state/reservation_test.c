/* maxmemory with many lcores, which one thread runs in turn: how far the limit is overshot and
 * undershot, and how rarely the shared total changes. */
#include "ks_test.h"
#include "reservation.h"

enum { LCORES = 62, LIMIT = 8 << 20, VALUE_BYTES = 100 };
/* A key with its value and its growth of the index, or of S3-FIFO's structures. */
enum { WRITE_BYTES_MAX = 512 };

static struct keyspace *k;
static struct ks *handles[LCORES];
static unsigned next_key;

static void limit_set(uint64_t bytes)
{
    char text[32];
    snprintf(text, sizeof(text), "%llu", (unsigned long long)bytes);
    test_config("maxmemory", text);
}

static void round_end(struct ks *ks)
{
    ks_evict(ks);
    (void)ks_reclaim(ks, true, 1000);
    qsbr_quiescent();
}

static void start(const char *policy, uint64_t limit)
{
    test_config("maxmemory-policy", policy);
    limit_set(limit);
    metrics_reset();
    for (unsigned i = 0; i < LCORES; i++)
        round_end(handles[i]);
}

static void store(struct ks *ks)
{
    static char value[VALUE_BYTES + 1];
    test_set(ks, test_key("key:%u", next_key++), memset(value, 'v', VALUE_BYTES), EXPIRY_NONE);
}

/* Only this lcore makes progress, so the write must not depend on any other. */
static enum ks_room admit(struct ks *ks)
{
    enum ks_room room;
    for (unsigned rounds = 0; (room = ks_make_room(ks, VALUE_BYTES)) == KS_ROOM_LATER; rounds++) {
        assert_true(rounds < 1000);
        round_end(ks);
    }
    return room;
}

/* The worst order: all lcores are admitted before the first one writes. */
static void write_on_all(uint64_t limit)
{
    for (unsigned i = 0; i < LCORES; i++) {
        assert_int_equal(admit(handles[i]), KS_ROOM_FREE);
        assert_true(ks_used_bytes(k) <= limit);
    }
    for (unsigned i = 0; i < LCORES; i++)
        store(handles[i]);
    assert_true(ks_used_bytes(k) <= limit + LCORES * WRITE_BYTES_MAX);
    for (unsigned i = 0; i < LCORES; i++)
        round_end(handles[i]);
}

static void check_bounds(const char *policy, uint64_t limit)
{
    start(policy, limit);
    while (metric_sum(METRIC_evicted_keys) == 0)
        write_on_all(limit);
    for (unsigned round = 0; round < 100; round++) {
        write_on_all(limit);
        uint64_t used = ks_used_bytes(k);
        assert_true(used + limit / RESERVATION_DIVISOR + 4 * WRITE_BYTES_MAX >= limit);
    }
}

static void test_the_bounds_with_lru(void **state)
{
    check_bounds("allkeys-lru", LIMIT / 4);
}

static void test_the_bounds_with_s3fifo(void **state)
{
    check_bounds("allkeys-s3fifo", LIMIT / 4);
}

static void test_a_limit_of_a_few_keys_per_lcore(void **state)
{
    check_bounds("allkeys-s3fifo", 40000);
    check_bounds("allkeys-lru", 20000);
}

static void test_a_refusal_is_exact(void **state)
{
    static const char *const policies[] = {"noeviction", "volatile-lru"};
    for (unsigned i = 0; i < count_of(policies); i++) {
        uint64_t limit = (i + 1) * LIMIT / 8;
        start(policies[i], limit);
        for (unsigned n = 0; ks_used_bytes(k) <= limit; n++) {
            assert_int_equal(admit(handles[n % LCORES]), KS_ROOM_FREE);
            store(handles[n % LCORES]);
        }
        for (unsigned lcore = 0; lcore < LCORES; lcore++)
            assert_int_equal(admit(handles[lcore]), KS_ROOM_NONE);
        assert_false(ks_has_evictable_key(handles[0]));
    }
}

/* The other lcores sleep, and still have the windows of an unlimited node. */
static void test_a_lower_limit_evicts_no_more_than_needed(void **state)
{
    start("allkeys-lru", 0);
    for (unsigned n = 0; n < 2000; n++)
        store(handles[n % LCORES]);
    uint64_t limit = ks_used_bytes(k) / 2;
    limit_set(limit);
    for (unsigned round = 0; round < 200; round++)
        round_end(handles[3]);
    assert_in_range(ks_used_bytes(k), limit - WRITE_BYTES_MAX, limit);
}

static void test_a_full_cache_rarely_changes_the_total(void **state)
{
    enum { WRITES = 10000 };
    start("allkeys-lru", LIMIT);
    for (unsigned n = 0; metric_sum(METRIC_evicted_keys) < 1000; n++) {
        assert_int_equal(admit(handles[n % LCORES]), KS_ROOM_FREE);
        store(handles[n % LCORES]);
    }
    unsigned changes = 0;
    for (unsigned n = 0; n < WRITES; n++) {
        int64_t before = atomic_load(&k->reserved_bytes);
        assert_int_equal(admit(handles[n % LCORES]), KS_ROOM_FREE);
        store(handles[n % LCORES]);
        round_end(handles[n % LCORES]);
        changes += atomic_load(&k->reserved_bytes) != before;
    }
    assert_in_range(changes, 0, WRITES / 4);
}

static void test_flushed_keys_are_neither_counted_nor_evictable(void **state)
{
    start("allkeys-lru", LIMIT);
    for (unsigned n = 0; n < 2000; n++)
        store(handles[n % LCORES]);
    assert_true(ks_used_exceeds(handles[1], 100000));
    assert_true(ks_has_evictable_key(handles[1]));
    ks_flush_all(handles[0]);
    assert_false(ks_used_may_exceed(handles[1], 100000));
    assert_false(ks_has_evictable_key(handles[1]));
}

static int setup(void **state)
{
    ks_setup(state);
    struct ks_fixture *f = *state;
    k = f->k;
    handles[0] = f->ks;
    for (unsigned i = 1; i < LCORES; i++) {
        handles[i] = ks_new(k, i, i);
        handles[i]->now_ms = f->ks->now_ms;
    }
    return 0;
}

static int teardown(void **state)
{
    for (unsigned i = 1; i < LCORES; i++)
        ks_free(handles[i]);
    int64_t used = atomic_load(&k->reserved_bytes) - handles[0]->p->reserve_unused;
    assert_int_equal(used - atomic_load(&k->stale_bytes), ks_used_bytes(k));
    return ks_teardown(state);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_the_bounds_with_lru),
        TEST(test_the_bounds_with_s3fifo),
        TEST(test_a_limit_of_a_few_keys_per_lcore),
        TEST(test_a_refusal_is_exact),
        TEST(test_a_lower_limit_evicts_no_more_than_needed),
        TEST(test_a_full_cache_rarely_changes_the_total),
        TEST(test_flushed_keys_are_neither_counted_nor_evictable),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
