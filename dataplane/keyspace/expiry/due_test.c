/* Active expiry by deadlines. Work is counted in slices of a fixed budget. */
#include "due.h"
#include <pthread.h>
#include "ks_test.h"

#define BUDGET 192
#define DAY_MS INT64_C(86400000)
#define SLOT 3

static struct ks *ks_of(void **state)
{
    return ((struct ks_fixture *)*state)->ks;
}

/* Runs what an lcore runs after a tick, and returns the number of slices. */
static unsigned tick(struct ks *ks)
{
    unsigned slices = 0;
    do {
        ks_due_cycle(ks, BUDGET, NULL, NULL);
        CHECK(++slices < 100000);
    } while (ks_due_is_behind(ks));
    return slices;
}

static void store(struct ks *ks, const char *prefix, unsigned count, unsigned slots, int64_t at_ms)
{
    for (unsigned i = 0; i < count; i++)
        test_set(ks, test_key_in((uint16_t)(SLOT + i % slots), "%s%u", prefix, i), "v", at_ms);
}

/* The early keys come first, so that the index grows around them. */
static void test_work_depends_only_on_due_keys(void **state)
{
    struct ks *ks = ks_of(state);
    for (unsigned shape = 0; shape < 4; shape++) {
        unsigned slots = shape % 2 ? 1 : 5000;
        store(ks, "soon", 20, slots, ks->now_ms + 100);
        store(ks, "other", 30000, slots, shape / 2 ? ks->now_ms + 400 * DAY_MS : EXPIRY_NONE);
        ks->now_ms += 100;
        assert_int_equal(tick(ks), 1);
        assert_int_equal(ks_count(ks->shared), 30020);
        ks->now_ms++;
        assert_in_range(tick(ks), 1, 2);
        assert_int_equal(ks_count(ks->shared), 30000);
        test_validate(ks, SLOT);
        ks_flush_all(ks);
        test_drain(ks);
    }
}

static void test_a_replica_is_ready_for_promotion(void **state)
{
    struct ks *ks = ks_of(state);
    ks_follow(ks->shared, true);
    store(ks, "extended", 20000, 1, ks->now_ms + 100);
    store(ks, "extended", 20000, 1, ks->now_ms + DAY_MS);
    store(ks, "soon", 20, 1, ks->now_ms + 100);
    ks->now_ms += 1000;
    tick(ks);
    assert_int_equal(ks_count(ks->shared), 20020);
    ks_follow(ks->shared, false);
    assert_in_range(tick(ks), 1, 2);
    assert_int_equal(ks_count(ks->shared), 20000);
    /* Without its primary, it does not keep searching keys that it may not delete. */
    ks_follow(ks->shared, true);
    ks->now_ms += 2 * DAY_MS;
    assert_int_equal(tick(ks), 1);
}

static void test_a_locked_slot_delays_no_other(void **state)
{
    struct ks *ks = ks_of(state);
    store(ks, "due", 2, 2, ks->now_ms - 1);
    slot_lock(&ks->shared->writes[SLOT].lock);
    tick(ks);
    slot_unlock(&ks->shared->writes[SLOT].lock);
    assert_int_equal(ks_count(ks->shared), 1);
    tick(ks);
    assert_int_equal(ks_count(ks->shared), 0);
}

#define MODEL_KEYS 12000

static int64_t random_expiry(struct rng *rng, int64_t now_ms)
{
    const int64_t special[] = {EXPIRY_NONE, EXPIRY_NONE, 1, INT64_MAX, now_ms + (INT64_C(1) << 32)};
    if (rng_below(rng, 4) == 0)
        return special[rng_below(rng, count_of(special))];
    return now_ms + (int64_t)rng_below(rng, UINT64_C(1) << rng_below(rng, 40));
}

/* The index grows and shrinks, and the clock jumps both ways by more than 32 bits can hold. */
static void test_one_pass_deletes_exactly_what_is_due(void **state)
{
    struct ks *ks = ks_of(state);
    static int64_t expiry_ms[MODEL_KEYS]; /* 0: absent */
    struct rng rng;
    rng_seed(&rng, 1);
    for (unsigned round = 0; round < 40; round++) {
        for (unsigned i = 0; i < MODEL_KEYS; i++) {
            bool grows = round % 20 < 8;
            if (rng_below(&rng, 2) || (!grows && expiry_ms[i] == 0))
                continue;
            expiry_ms[i] = grows ? random_expiry(&rng, ks->now_ms) : 0;
            if (grows)
                test_set(ks, test_key_in(SLOT, "%u", i), "v", expiry_ms[i]);
            else
                test_del(ks, test_key_in(SLOT, "%u", i));
        }
        test_validate(ks, SLOT);
        ks->now_ms += (round % 5 ? 1 : -1) * (INT64_C(1) << rng_below(&rng, 36));
        tick(ks);
        unsigned left = 0;
        for (unsigned i = 0; i < MODEL_KEYS; i++) {
            if (expiry_ms[i] != EXPIRY_NONE && expiry_ms[i] < ks->now_ms)
                expiry_ms[i] = 0;
            left += expiry_ms[i] != 0;
        }
        assert_int_equal(ks_count(ks->shared), left);
        tick(ks); /* repairs the leaves whose time was very old */
        ks_due_cycle(ks, 4, NULL, NULL);
        assert_false(ks_due_is_behind(ks));
        test_validate(ks, SLOT);
        test_drain(ks);
    }
}

static void test_eviction_finds_rare_ttls(void **state)
{
    struct ks *ks = ks_of(state);
    store(ks, "permanent", 50000, 1, EXPIRY_NONE);
    store(ks, "volatile", 10, 1, ks->now_ms + DAY_MS);
    test_drain(ks);
    ks_evict(ks); /* grants the steps of a loop iteration */
    test_config("maxmemory-policy", "volatile-lru");
    test_config("maxmemory", "1");
    ks_evict(ks);
    ks_evict(ks);
    assert_int_equal(ks_count(ks->shared), 50000);
}

/* ---- several lcores ---- */

#define RACERS 3
#define RACE_SLOTS 4
#define RACE_ROUNDS 20000

struct racer {
    pthread_t thread;
    struct ks *main;
    unsigned index, found;
};

static void *racer_run(void *arg)
{
    struct racer *r = arg;
    struct rng rng;
    rng_seed(&rng, 77 + r->index);
    qsbr_register();
    metrics_attach((int)r->index);
    struct ks *ks = ks_new(r->main->shared, r->index, 5 + r->index);
    ks->now_ms = r->main->now_ms;
    for (unsigned i = 0; i < RACE_ROUNDS; i++) {
        unsigned number = i * RACERS + r->index;
        struct slice name = slice_from(&number, sizeof(number));
        struct key key = {
            .name = name, .hash = key_hash(name), .slot = (uint16_t)rng_below(&rng, RACE_SLOTS)};
        test_set(ks, key, "v", ks->now_ms - 1);
        if (rng_below(&rng, 3) == 0)
            r->found += ks_due_cycle(ks, BUDGET, NULL, NULL);
        qsbr_quiescent();
    }
    test_drain(ks);
    ks_free(ks);
    qsbr_unregister();
    return NULL;
}

/* Every due key is found exactly once, by one of the threads. */
static void test_nothing_is_forgotten(void **state)
{
    struct ks *ks = ks_of(state);
    struct racer racers[RACERS];
    unsigned found = 0;
    /* Otherwise the passes spend nearly all their time on slots that no thread uses. */
    const uint32_t slots = ks->shared->slots;
    ks->shared->slots = 64;
    qsbr_offline();
    for (unsigned i = 0; i < RACERS; i++) {
        racers[i] = (struct racer){.main = ks, .index = i + 1};
        assert_int_equal(pthread_create(&racers[i].thread, NULL, racer_run, &racers[i]), 0);
    }
    for (unsigned i = 0; i < RACERS; i++) {
        pthread_join(racers[i].thread, NULL);
        found += racers[i].found;
    }
    qsbr_online();
    ks->shared->slots = slots;
    assert_int_equal(found + ks_due_cycle(ks, UINT32_MAX, NULL, NULL), RACERS * RACE_ROUNDS);
    assert_int_equal(ks_count(ks->shared), 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, ks_setup, ks_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_work_depends_only_on_due_keys), TEST(test_a_replica_is_ready_for_promotion),
        TEST(test_a_locked_slot_delays_no_other), TEST(test_one_pass_deletes_exactly_what_is_due),
        TEST(test_eviction_finds_rare_ttls),      TEST(test_nothing_is_forgotten),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
