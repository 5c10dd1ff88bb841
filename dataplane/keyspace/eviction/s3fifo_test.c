/* The S3-FIFO policies: which keys they evict, and the upkeep of their queues. */
#include "claim.h"
#include "embedded.h"
#include "ks_test.h"
#include "s3fifo_queues.h"

enum { KEYS = 4000 };
#define VALUE "a value that is long enough to outweigh its key and its share of the index"
#define HOUR_MS 3600000

static struct key key_at(unsigned i)
{
    return test_key("key:%u", i);
}

static void limit_set(uint64_t bytes)
{
    char text[32];
    snprintf(text, sizeof(text), "%llu", (unsigned long long)bytes);
    test_config("maxmemory", text);
}

/* Runs loop iterations until eviction and upkeep are done. Returns their number. */
static unsigned settle(struct ks *ks)
{
    unsigned rounds = 1;
    ks->now_ms++;
    for (; ks_evict(ks); rounds++) {
        assert_true(rounds < 10000);
        (void)ks_reclaim(ks, true, 1000);
        qsbr_quiescent();
    }
    test_drain(ks);
    return rounds;
}

static struct ks *start(void **state, const char *policy)
{
    struct ks *ks = ((struct ks_fixture *)*state)->ks;
    test_config("maxmemory-policy", policy);
    metrics_reset();
    settle(ks);
    return ks;
}

static void store(struct ks *ks, unsigned first, unsigned end, int64_t expiry_ms)
{
    for (unsigned i = first; i < end; i++)
        test_set(ks, key_at(i), VALUE, expiry_ms);
}

static unsigned count_found(struct ks *ks, unsigned first, unsigned end, unsigned flags)
{
    unsigned found = 0;
    for (unsigned i = first; i < end; i++) {
        struct key key = key_at(i);
        found += ks_get(ks, &key, flags) != NULL;
    }
    return found;
}

static unsigned present(struct ks *ks, unsigned first, unsigned end)
{
    return count_found(ks, first, end, KS_READ_NO_TOUCH);
}

/* Reads every fourth of the first KEYS keys. Returns the number of hits. */
static unsigned use_quarter(struct ks *ks)
{
    unsigned hits = 0;
    for (unsigned i = 0; i < KEYS; i += 4)
        hits += count_found(ks, i, i + 1, 0);
    return hits;
}

static void shrink_to_percent(struct ks *ks, unsigned percent)
{
    uint64_t limit = ks_used_bytes(ks->shared) * percent / 100;
    limit_set(limit);
    settle(ks);
    assert_true(ks_used_bytes(ks->shared) <= limit);
}

/* Stores a key as a command does. The write must never be refused. */
static void admit_and_store(struct ks *ks, unsigned i)
{
    enum ks_room room;
    for (unsigned rounds = 0; (room = ks_make_room(ks, 100)) == KS_ROOM_LATER; rounds++) {
        assert_true(rounds < 100);
        settle(ks);
    }
    assert_int_equal(room, KS_ROOM_FREE);
    store(ks, i, i + 1, EXPIRY_NONE);
}

static uint64_t records(const struct ks *ks)
{
    return queues_length(ks, ROUTE_SMALL) + queues_length(ks, ROUTE_MAIN);
}

static uint8_t frequency_of(struct ks *ks, unsigned i)
{
    struct key key = key_at(i);
    return entry_frequency(ks_get(ks, &key, KS_READ_NO_TOUCH), ks->now_ms);
}

static void test_a_scan_leaves_the_used_keys(void **state)
{
    struct ks *ks = start(state, "allkeys-s3fifo");
    store(ks, 0, KEYS, EXPIRY_NONE);
    use_quarter(ks);
    shrink_to_percent(ks, 100);
    for (unsigned i = KEYS; i < 5 * KEYS; i++)
        admit_and_store(ks, i);
    assert_int_equal(use_quarter(ks), KEYS / 4);
    assert_int_equal(present(ks, 0, KEYS), KEYS / 4);
}

/* The large keys fill the memory while they are still far fewer than a tenth of the keys. */
static void test_a_scan_of_large_values_leaves_the_used_keys(void **state)
{
    static char large[4001];
    struct ks *ks = start(state, "allkeys-s3fifo");
    memset(large, 'x', sizeof(large) - 1);
    store(ks, 0, KEYS, EXPIRY_NONE);
    count_found(ks, 0, KEYS, 0);
    limit_set(ks_used_bytes(ks->shared) * 3 / 2);
    for (unsigned i = KEYS; i < KEYS + 1000; i++) {
        test_set(ks, key_at(i), large, EXPIRY_NONE);
        settle(ks);
    }
    assert_int_equal(present(ks, 0, KEYS), KEYS);
}

typedef void large_add(struct ks *ks, struct key key, size_t bytes);

static void string_of(struct ks *ks, struct key key, size_t bytes)
{
    char *value = calloc(1, bytes + 1);
    assert_non_null(value);
    test_set(ks, key, memset(value, 'x', bytes), EXPIRY_NONE);
    free(value);
}

static void string_grown_to(struct ks *ks, struct key key, size_t bytes)
{
    string_of(ks, key, 10);
    string_of(ks, key, bytes);
}

static void hash_grown_to(struct ks *ks, struct key key, size_t bytes)
{
    ks_lock(ks, key.slot);
    ks_put(ks, &key, ks_entry_object(ks, &key, OBJ_HASH, ENC_LISTPACK, toy_new(0), EXPIRY_NONE));
    ks_changed(ks, &key, ENC_HASHTABLE, (int64_t)bytes);
    ks_unlock(ks, key.slot);
}

/* Each round reads the hot keys and stores those that miss. It then adds large keys and reads each
 * twice, so that they enter the main queue. Returns the hit ratio of the hot keys. */
static double hot_hit_ratio(void **state, unsigned hot, large_add *add, size_t large_bytes)
{
    enum { ROUNDS = 60, BYTES_PER_ROUND = 2000000 };
    struct ks *ks = start(state, "allkeys-s3fifo");
    limit_set(16 << 20);
    store(ks, 0, hot, EXPIRY_NONE);
    unsigned hits = 0, next = hot;
    for (unsigned round = 0; round < ROUNDS; round++) {
        for (unsigned i = 0; i < hot; i++) {
            if (count_found(ks, i, i + 1, 0))
                hits++;
            else
                admit_and_store(ks, i);
        }
        for (size_t added = 0; added < BYTES_PER_ROUND; added += large_bytes, next++) {
            add(ks, key_at(next), large_bytes);
            count_found(ks, next, next + 1, 0);
            count_found(ks, next, next + 1, 0);
            settle(ks);
        }
    }
    return (double)hits / ROUNDS / hot;
}

static void test_tiny_hot_keys_outlast_large_keys(void **state)
{
    assert_true(hot_hit_ratio(state, KEYS, string_of, 50000) > 0.99);
}

static void test_tiny_hot_keys_outlast_huge_keys(void **state)
{
    assert_true(hot_hit_ratio(state, KEYS, string_of, 2000000) > 0.99);
}

static void test_tiny_hot_keys_outlast_growing_strings(void **state)
{
    assert_true(hot_hit_ratio(state, KEYS, string_grown_to, 200000) > 0.99);
}

/* A small list gets a larger entry, and then moves out of it. */
static void test_growth_within_the_entry_is_counted(void **state)
{
    struct ks *ks = start(state, "allkeys-s3fifo");
    struct key key = key_at(0);
    struct embedding value = {
        .type = OBJ_LIST, .encoding = ENC_LISTPACK, .form = 1, .block = slice_str("element")};
    const int64_t *added = &ks->p->s3fifo->added_bytes;
    ks_lock(ks, key.slot);
    ks_put(ks, &key, ks_entry_embedded(ks, &key, &value, EXPIRY_NONE));
    value.spare_bytes = 1500;
    assert_non_null(ks_embed(ks, &key, &value));
    assert_in_range(*added, 1500, 2100);
    value.form = EMBEDDED_FORWARDED;
    value.block = slice_str("");
    value.spare_bytes = 0;
    value.outside = toy_new(0);
    assert_non_null(ks_embed(ks, &key, &value));
    ks_converted(ks, &key, ENC_LISTPACK, 3000);
    assert_in_range(*added, 3000, 3100);
    ks_unlock(ks, key.slot);
}

static void test_tiny_hot_keys_outlast_growing_hashes(void **state)
{
    assert_true(hot_hit_ratio(state, KEYS, hash_grown_to, 200000) > 0.99);
}

/* These take a fifth of the memory, so they are not tiny while all of them are present. */
static void test_many_hot_keys_outlast_large_keys(void **state)
{
    assert_true(hot_hit_ratio(state, 6 * KEYS, string_of, 50000) > 0.95);
}

static void test_a_scan_of_tiny_keys_leaves_the_used_large_keys(void **state)
{
    enum { LARGE_KEYS = 200 };
    static char large[20001];
    struct ks *ks = start(state, "allkeys-s3fifo");
    memset(large, 'x', sizeof(large) - 1);
    for (unsigned i = 0; i < LARGE_KEYS; i++)
        test_set(ks, key_at(i), large, EXPIRY_NONE);
    limit_set(ks_used_bytes(ks->shared) * 5 / 4);
    for (unsigned i = LARGE_KEYS; i < 20 * KEYS; i++) {
        if (i % 1000 == 0)
            assert_int_equal(count_found(ks, 0, LARGE_KEYS, 0), LARGE_KEYS);
        if (i % 100 == 0)
            settle(ks);
        admit_and_store(ks, i);
    }
}

static void test_an_overwrite_keeps_record_and_frequency(void **state)
{
    struct ks *ks = start(state, "allkeys-s3fifo");
    store(ks, 0, KEYS, EXPIRY_NONE);
    for (unsigned hits = 1; hits <= 5; hits++) {
        count_found(ks, 7, 8, 0);
        assert_int_equal(frequency_of(ks, 7), hits < 3 ? hits : 3);
    }
    store(ks, 0, 40, EXPIRY_NONE);
    store(ks, 0, 40, ks->now_ms + HOUR_MS);
    settle(ks);
    assert_int_equal(records(ks), KEYS);
    assert_int_equal(frequency_of(ks, 7), 3);
    shrink_to_percent(ks, 50);
    assert_int_equal(present(ks, 0, 40), 40);
    assert_int_equal(present(ks, 40, KEYS / 2), 0);
}

static void test_a_large_key_needs_two_hits(void **state)
{
    struct ks *ks = start(state, "allkeys-s3fifo");
    for (unsigned i = 0; i < 20; i++)
        test_set(ks, key_at(i), VALUE VALUE VALUE VALUE VALUE VALUE, EXPIRY_NONE);
    store(ks, 20, KEYS, EXPIRY_NONE);
    count_found(ks, 0, 30, 0);
    count_found(ks, 0, 10, 0);
    shrink_to_percent(ks, 50);
    assert_int_equal(present(ks, 0, 10), 10);
    assert_int_equal(present(ks, 10, 20), 0);
    assert_int_equal(present(ks, 20, 30), 10);
}

/* RENAME and RESTORE set the clock of an entry that is already queued. */
static void test_a_copied_clock_keeps_the_record(void **state)
{
    struct ks *ks = start(state, "allkeys-s3fifo");
    store(ks, 0, KEYS, EXPIRY_NONE);
    struct key last = key_at(KEYS - 1);
    const struct entry *from = ks_get(ks, &last, KS_READ_NO_TOUCH);
    for (unsigned i = 0; i < 100; i++) {
        struct key key = key_at(i);
        ks_lock(ks, key.slot);
        struct entry *e = ks_find(ks, &key, KS_READ_NO_TOUCH);
        entry_past_copy(e, from);
        entry_idle_set(e, ks->now_ms, i);
        entry_frequency_set(e, ks->now_ms, (uint8_t)i);
        ks_unlock(ks, key.slot);
    }
    shrink_to_percent(ks, 90);
    assert_int_equal(present(ks, 0, 100), 0);
}

enum { LCORES = 32, OBJECTS = 2000, ACCESSES = 100000 };

/* Cache-aside on a number of objects instead of bytes. lcore_of() chooses the lcore of each access;
 * if it is NULL, the node has only one. */
static double replay_on(struct ks *first, unsigned (*next)(struct rng *rng, unsigned i),
                        unsigned (*lcore_of)(struct rng *rng, unsigned i))
{
    struct ks *handles[LCORES] = {first};
    unsigned lcores = lcore_of ? LCORES : 1, hits = 0, count = 0;
    struct rng rng, lcore_rng;
    rng_seed(&rng, 1);
    rng_seed(&lcore_rng, 2);
    for (unsigned i = 1; i < lcores; i++) {
        handles[i] = ks_new(first->shared, i, i);
        handles[i]->now_ms = first->now_ms;
    }
    for (unsigned i = 0; i < ACCESSES; i++) {
        for (unsigned lcore = 0; lcore_of && i % 256 == 0 && lcore < lcores; lcore++) {
            handles[lcore]->now_ms++;
            ks_evict(handles[lcore]);
        }
        struct ks *ks = lcore_of ? handles[lcore_of(&lcore_rng, i)] : first;
        unsigned n = next(&rng, i);
        if (count_found(ks, n, n + 1, 0)) {
            hits++;
            continue;
        }
        for (uint64_t before = ks_own_changes(ks);
             count >= OBJECTS && ks_own_changes(ks) == before;)
            assert_true(s3fifo_evict_step(ks));
        count++;
        store(ks, n, n + 1, EXPIRY_NONE);
        ks_evict(ks);
        (void)ks_reclaim(ks, false, 1000);
        qsbr_quiescent();
    }
    for (unsigned i = 1; i < lcores; i++)
        ks_free(handles[i]);
    return (double)hits / ACCESSES;
}

static double replay(struct ks *ks, unsigned (*next)(struct rng *rng, unsigned i))
{
    return replay_on(ks, next, NULL);
}

static unsigned next_in_loop(struct rng *rng, unsigned i)
{
    return i % 3000;
}

/* LRU has no hits here, and the published algorithm has 0.45. */
static void test_a_loop_larger_than_the_cache(void **state)
{
    assert_true(replay(start(state, "allkeys-s3fifo"), next_in_loop) > 0.47);
}

static unsigned next_in_long_loop(struct rng *rng, unsigned i)
{
    return i % 6000;
}

/* The published algorithm has no hits either. At most a third of the accesses can hit. */
static void test_a_loop_larger_than_the_ghost_set(void **state)
{
    assert_true(replay(start(state, "allkeys-s3fifo"), next_in_long_loop) > 0.2);
}

/* A loop over 1,700 keys. Every fourth is used twice, and followed by a key used only once. */
static unsigned next_in_loop_with_scan(struct rng *rng, unsigned i)
{
    unsigned group = i / 6, step = i % 6;
    return step == 5 ? 10000 + group : (4 * group + (step < 4 ? step : 3)) % 1700;
}

/* The loop's second pass misses keys that have just left the small queue. If that raises the small
 * queue's target, the loop no longer fits in the main queue. The published algorithm has 0.80. */
static void test_the_first_evictions_leave_room_for_a_loop(void **state)
{
    assert_true(replay(start(state, "allkeys-s3fifo"), next_in_loop_with_scan) > 0.79);
}

/* Uses a window of 1,800 keys, which moves on by one key every eight accesses. */
static unsigned next_in_window(struct rng *rng, unsigned i)
{
    return i / 8 + (unsigned)rng_below(rng, 1800);
}

/* Exact LRU has 0.84 here, and the published algorithm has 0.74. */
static void test_keys_that_are_no_longer_used_leave_soon(void **state)
{
    assert_true(replay(start(state, "allkeys-s3fifo"), next_in_window) > 0.82);
}

/* Every other access repeats a key that was new a little earlier. */
static unsigned next_recent(struct rng *rng, unsigned i)
{
    return 10000 + i / 2 - (i % 2 ? (unsigned)rng_below(rng, 1000) : 0);
}

/* Just under half of the accesses can hit. A small queue of a tenth holds a fifth of the window. */
static void test_the_small_queue_grows_for_recent_keys(void **state)
{
    assert_true(replay(start(state, "allkeys-s3fifo"), next_recent) > 0.47);
}

static unsigned lcore_any(struct rng *rng, unsigned i)
{
    return (unsigned)rng_below(rng, LCORES);
}

/* Each lcore has half the load of the one before it. */
static unsigned lcore_uneven(struct rng *rng, unsigned i)
{
    return (unsigned)__builtin_ctzll(rng_next(rng) | UINT64_C(1) << (LCORES - 1));
}

static unsigned lcore_any_then_one(struct rng *rng, unsigned i)
{
    return i < ACCESSES / 5 ? lcore_any(rng, i) : 5;
}

/* The limits are those of one lcore in the tests above. */
static void test_many_lcores_keep_the_hit_ratio(void **state)
{
    assert_true(replay_on(start(state, "allkeys-s3fifo"), next_in_window, lcore_any) > 0.82);
}

static void test_uneven_lcores_keep_the_hit_ratio(void **state)
{
    assert_true(replay_on(start(state, "allkeys-s3fifo"), next_in_loop, lcore_uneven) > 0.47);
}

static void test_one_busy_lcore_keeps_the_hit_ratio(void **state)
{
    assert_true(replay_on(start(state, "allkeys-s3fifo"), next_recent, lcore_any_then_one) > 0.47);
}

/* An lcore stops with records in all its batches. Its loop keeps running. */
static void test_an_idle_lcore_protects_no_key(void **state)
{
    struct ks *ks = start(state, "allkeys-s3fifo");
    struct ks *idle = ks_new(ks->shared, 1, 7);
    idle->now_ms = ks->now_ms;
    store(idle, 0, KEYS + 3, EXPIRY_NONE);
    assert_true(s3fifo_evict_step(idle));
    assert_true(idle->p->s3fifo->staged[ROUTE_SMALL].count > 0);
    assert_true(idle->p->s3fifo->incoming[ROUTE_SMALL].count > 1);
    limit_set(ks_used_bytes(ks->shared));
    for (unsigned i = 2 * KEYS; i < 6 * KEYS; i++) {
        admit_and_store(ks, i);
        if (i % 500 == 0) {
            idle->now_ms++;
            s3fifo_upkeep(idle);
        }
    }
    assert_int_equal(present(ks, 0, 2 * KEYS), 0);
    ks_free(idle);
}

/* An lcore may push a chunk after another one has drained the queues. */
static void test_a_late_chunk_is_freed(void **state)
{
    struct ks *ks = start(state, "allkeys-s3fifo");
    struct ks *late = ks_new(ks->shared, 1, 7);
    late->now_ms = ks->now_ms;
    store(late, 0, 3, EXPIRY_NONE);
    queues_flush(late);
    test_config("maxmemory-policy", "allkeys-lru");
    settle(ks);
    assert_int_equal(s3fifo_mode(ks->shared), S3FIFO_OFF);
    uint64_t data_bytes = ks_used_bytes(ks->shared);
    queues_push(late, ROUTE_SMALL);
    assert_true(ks_used_bytes(ks->shared) > data_bytes);
    settle(late);
    assert_int_equal(ks_used_bytes(ks->shared), data_bytes);
    ks_free(late);
}

static void test_writes_do_not_wait_for_a_full_pass(void **state)
{
    struct ks *ks = start(state, "allkeys-s3fifo");
    store(ks, 0, 10 * KEYS, EXPIRY_NONE);
    count_found(ks, 0, 10 * KEYS, 0);
    for (unsigned steps = 0; steps < 3 * KEYS; steps++)
        assert_true(s3fifo_evict_step(ks));
    assert_in_range(metric_sum(METRIC_evicted_keys), 10, 100);
}

/* A slice that only queues keys again is bounded too. */
static void test_a_slice_spares_few_keys(void **state)
{
    struct ks *ks = start(state, "allkeys-s3fifo");
    store(ks, 0, KEYS, EXPIRY_NONE);
    count_found(ks, 0, KEYS, 0);
    limit_set(ks_used_bytes(ks->shared) / 2);
    ks_evict(ks);
    unsigned spared = 0;
    for (unsigned i = 0; i < KEYS; i++)
        spared += frequency_of(ks, i) == 0;
    assert_in_range(spared, 50, 140);
}

static void test_volatile_follows_the_ttl(void **state)
{
    struct ks *ks = start(state, "volatile-s3fifo");
    store(ks, 0, KEYS / 2, EXPIRY_NONE);
    store(ks, KEYS / 2, KEYS, ks->now_ms + HOUR_MS);
    for (unsigned i = KEYS / 4; i < KEYS * 3 / 4; i++) {
        struct key key = key_at(i);
        ks_lock(ks, key.slot);
        assert_true(ks_set_expiry(ks, &key, i < KEYS / 2 ? ks->now_ms + HOUR_MS : EXPIRY_NONE));
        ks_unlock(ks, key.slot);
    }
    while (s3fifo_evict_step(ks)) { /* without the fallback to sampling */
    }
    assert_int_equal(ks_count(ks->shared), KEYS / 2);
    assert_int_equal(present(ks, 0, KEYS / 4) + present(ks, KEYS / 2, KEYS * 3 / 4), KEYS / 2);
    limit_set(1);
    settle(ks);
    assert_int_equal(ks_make_room(ks, 100), KS_ROOM_NONE);
    store(ks, KEYS / 2, KEYS / 2 + 1, ks->now_ms + HOUR_MS);
    while (s3fifo_evict_step(ks)) {
    }
    assert_int_equal(ks_count(ks->shared), KEYS / 2 - 1);
}

/* The expired keys are a fiftieth of those with a TTL, have had hits, and were stored last. */
static void test_expired_keys_go_first(void **state)
{
    struct ks *ks = start(state, "allkeys-s3fifo");
    store(ks, 0, 5 * KEYS, ks->now_ms + HOUR_MS);
    store(ks, 5 * KEYS, 5 * KEYS + KEYS / 10, ks->now_ms + 1000);
    count_found(ks, 5 * KEYS, 6 * KEYS, 0);
    ks->now_ms += 2000;
    settle(ks);
    shrink_to_percent(ks, 99);
    assert_int_equal(metric_sum(METRIC_evicted_keys), 0);
    shrink_to_percent(ks, 95);
    assert_int_equal(metric_sum(METRIC_expired_keys), KEYS / 10);
    assert_int_not_equal(metric_sum(METRIC_evicted_keys), 0);
}

static void test_stale_records_are_bounded(void **state)
{
    struct ks *ks = start(state, "allkeys-s3fifo");
    store(ks, 0, KEYS, EXPIRY_NONE);
    for (unsigned i = 0; i < 20 * KEYS; i++) {
        unsigned n = KEYS + i / KEYS; /* one key many times, so that its tags repeat */
        store(ks, n, n + 1, EXPIRY_NONE);
        test_del(ks, key_at(n));
        if (i % 64 == 0) {
            ks->now_ms++;
            ks_evict(ks);
            assert_true(records(ks) < 2 * KEYS);
        }
    }
    settle(ks);
    shrink_to_percent(ks, 50);
    assert_int_equal(present(ks, 0, KEYS / 4), 0); /* compaction has kept the order */
    assert_int_equal(present(ks, KEYS * 3 / 4, KEYS), KEYS / 4);
    ks_flush_all(ks);
    settle(ks);
    assert_int_equal(ks_used_bytes(ks->shared), 0);
}

static void test_switching_on_and_off(void **state)
{
    struct ks *ks = start(state, "allkeys-lru");
    store(ks, 0, KEYS, EXPIRY_NONE);
    uint64_t data_bytes = ks_used_bytes(ks->shared);
    test_config("maxmemory-policy", "allkeys-s3fifo");
    assert_true(settle(ks) > 20);
    assert_int_equal(records(ks), KEYS);
    assert_in_range(ks_used_bytes(ks->shared) - data_bytes, 8 * KEYS, 9 * KEYS);
    use_quarter(ks);
    shrink_to_percent(ks, 50);
    assert_int_equal(use_quarter(ks), KEYS / 4);
    test_config("maxmemory-policy", "allkeys-lru");
    struct key key = key_at(0);
    assert_in_range(entry_idle_s(ks_get(ks, &key, KS_READ_NO_TOUCH), ks->now_ms), 0, 512);
    settle(ks);
    assert_int_equal(s3fifo_mode(ks->shared), S3FIFO_OFF);
    assert_int_equal(atomic_load(&ks->p->share->account_bytes), 0);
}

/* A write may need room between CONFIG SET and the upkeep that applies the new policy. */
static void test_a_switch_to_volatile_protects_persistent_keys_at_once(void **state)
{
    struct ks *ks = start(state, "allkeys-s3fifo");
    store(ks, 0, KEYS, EXPIRY_NONE);
    test_config("maxmemory-policy", "volatile-s3fifo");
    limit_set(ks_used_bytes(ks->shared) / 2);
    assert_int_equal(ks_make_room(ks, 100), KS_ROOM_NONE);
    assert_int_equal(ks_count(ks->shared), KEYS);
}

static void test_keys_without_records_are_evicted_and_queued(void **state)
{
    struct ks *ks = start(state, "allkeys-s3fifo");
    store(ks, 0, KEYS, EXPIRY_NONE);
    for (uint64_t record; queues_take(ks, ROUTE_SMALL, &record);) {
    }
    shrink_to_percent(ks, 90);
    assert_int_equal(records(ks), 0);
    ks->now_ms += 1000;
    limit_set(0);
    settle(ks);
    assert_int_equal(records(ks), ks_count(ks->shared));
}

static void test_a_loaded_data_set_is_queued(void **state)
{
    struct ks *ks = start(state, "allkeys-s3fifo");
    store(ks, KEYS, 2 * KEYS, EXPIRY_NONE);
    struct keyspace *loaded = keyspace_new(toy_ops, 16);
    struct ks *loader = ks_new(loaded, 0, 1);
    store(loader, 0, KEYS, EXPIRY_NONE);
    ks_free(loader);
    ks_lock_many(ks, NULL, 0, true);
    ks_replace_all(ks, loaded);
    ks_unlock_many(ks);
    keyspace_free(loaded);
    ks->now_ms += 1000;
    settle(ks);
    assert_int_equal(records(ks), KEYS);
    use_quarter(ks);
    shrink_to_percent(ks, 50);
    assert_int_equal(use_quarter(ks), KEYS / 4);
}

static void test_a_replica_keeps_its_queues_for_promotion(void **state)
{
    struct ks *ks = start(state, "allkeys-s3fifo");
    ks_follow(ks->shared, true);
    store(ks, 0, KEYS, EXPIRY_NONE);
    limit_set(ks_used_bytes(ks->shared) / 2);
    settle(ks);
    assert_int_equal(use_quarter(ks), KEYS / 4);
    ks_follow(ks->shared, false);
    settle(ks);
    assert_in_range(ks_count(ks->shared), KEYS / 3, KEYS / 2);
    assert_int_equal(use_quarter(ks), KEYS / 4);
}

static void test_databases_share_the_queues(void **state)
{
    struct ks *ks = start(state, "allkeys-s3fifo");
    for (unsigned i = 0; i < 2 * KEYS; i++) {
        struct key key = key_at(i % KEYS);
        key_move(&key, ks->databases[i < KEYS ? 5 : 0]);
        test_set(ks, key, VALUE, EXPIRY_NONE);
    }
    ks_swap(ks->shared, 5, 6);
    shrink_to_percent(ks, 80);
    assert_in_range(ks_size(ks->shared, 6).keys, 1, KEYS * 3 / 4);
    assert_int_equal(ks_size(ks->shared, 0).keys, KEYS);
}

static void test_a_claimed_key_stays_queued(void **state)
{
    struct ks *ks = start(state, "allkeys-s3fifo");
    store(ks, 0, KEYS, EXPIRY_NONE);
    struct claim *claim = claim_new(1);
    struct key key = key_at(0);
    claim_add_key(claim, &key, true);
    assert_true(ks_claim(ks, claim, NULL, NULL));
    shrink_to_percent(ks, 50);
    ks_claim_release(ks, claim);
    claim_free(claim);
    assert_int_equal(present(ks, 0, KEYS / 4), 1);
    while (s3fifo_evict_step(ks)) {
    }
    assert_int_equal(ks_count(ks->shared), 0);
}

static void test_the_ghost_set_knows_queue_and_age(void **state)
{
    enum { CAPACITY = 100000 };
    struct ghost g;
    struct ghost_hit hit = {0};
    struct rng rng;
    assert_true(ghost_map(&g, CAPACITY));
    while (!ghost_touch_some(&g)) {
    }
    rng_seed(&rng, 1);
    for (unsigned i = 0; i < 3 * CAPACITY; i++)
        ghost_add(&g, rng_next(&rng), i % 4 == 0);
    rng_seed(&rng, 1);
    unsigned old = 0, recent = 0;
    for (unsigned i = 0; i < 3 * CAPACITY; i++) {
        bool found = ghost_take(&g, rng_next(&rng), &hit), from_main = i % 4 == 0;
        int64_t error = (int64_t)hit.age - (3 * CAPACITY - i) * (from_main ? 1 : 3) / 4;
        old += i < CAPACITY / 2 && found;
        recent += i >= 2 * CAPACITY && found && hit.from_main == from_main && llabs(error) < 100;
    }
    assert_in_range(old, 0, CAPACITY / 100);
    assert_in_range(recent, CAPACITY * 95 / 100, CAPACITY);
    while (!ghost_unmap_some(&g)) {
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, ks_setup, ks_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_scan_leaves_the_used_keys),
        TEST(test_a_scan_of_large_values_leaves_the_used_keys),
        TEST(test_tiny_hot_keys_outlast_large_keys),
        TEST(test_tiny_hot_keys_outlast_huge_keys),
        TEST(test_tiny_hot_keys_outlast_growing_strings),
        TEST(test_tiny_hot_keys_outlast_growing_hashes),
        TEST(test_growth_within_the_entry_is_counted),
        TEST(test_many_hot_keys_outlast_large_keys),
        TEST(test_a_scan_of_tiny_keys_leaves_the_used_large_keys),
        TEST(test_an_overwrite_keeps_record_and_frequency),
        TEST(test_a_large_key_needs_two_hits),
        TEST(test_a_copied_clock_keeps_the_record),
        TEST(test_a_loop_larger_than_the_cache),
        TEST(test_a_loop_larger_than_the_ghost_set),
        TEST(test_the_first_evictions_leave_room_for_a_loop),
        TEST(test_keys_that_are_no_longer_used_leave_soon),
        TEST(test_the_small_queue_grows_for_recent_keys),
        TEST(test_many_lcores_keep_the_hit_ratio),
        TEST(test_uneven_lcores_keep_the_hit_ratio),
        TEST(test_one_busy_lcore_keeps_the_hit_ratio),
        TEST(test_an_idle_lcore_protects_no_key),
        TEST(test_a_late_chunk_is_freed),
        TEST(test_writes_do_not_wait_for_a_full_pass),
        TEST(test_a_slice_spares_few_keys),
        TEST(test_volatile_follows_the_ttl),
        TEST(test_expired_keys_go_first),
        TEST(test_stale_records_are_bounded),
        TEST(test_switching_on_and_off),
        TEST(test_a_switch_to_volatile_protects_persistent_keys_at_once),
        TEST(test_keys_without_records_are_evicted_and_queued),
        TEST(test_a_loaded_data_set_is_queued),
        TEST(test_a_replica_keeps_its_queues_for_promotion),
        TEST(test_databases_share_the_queues),
        TEST(test_a_claimed_key_stays_queued),
        cmocka_unit_test(test_the_ghost_set_knows_queue_and_age),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
