/* Tracked keys: which lcores are notified of which changes. */
#include "ks_test.h"

struct notifications {
    unsigned count;
    uint64_t lcores;
    char name[32];
};

static void on_tracked(void *arg, const struct key *key, uint64_t lcores)
{
    struct notifications *h = arg;
    h->count++;
    h->lcores = lcores;
    snprintf(h->name, sizeof(h->name), "%.*s", (int)key->name.len, (const char *)key->name.data);
}

static void on_dropped(void *arg, uint16_t slot, uint64_t fingerprint, uint64_t lcores)
{
    struct notifications *h = arg;
    h->count++;
    h->lcores = lcores;
}

static struct ks *listen(void **state, struct notifications *h)
{
    struct ks *ks = ((struct ks_fixture *)*state)->ks;
    *h = (struct notifications){0};
    ks->hook_arg = h;
    ks->on_tracked = on_tracked;
    ks->on_track_dropped = on_dropped;
    return ks;
}

static void assert_notified(struct notifications *h, unsigned count, const char *name)
{
    assert_int_equal(h->count, count);
    if (count > 0)
        assert_string_equal(h->name, name);
    h->count = 0;
}

static void test_every_change_once(void **state)
{
    struct notifications h;
    struct ks *ks = listen(state, &h);
    struct key key = test_key("k");
    ks_track(ks, &key); /* a missing key can be tracked too */
    ks_track(ks, &key);
    assert_int_equal(ks_tracked(ks->shared), 1);
    test_set(ks, test_key("other"), "1", EXPIRY_NONE);
    assert_notified(&h, 0, NULL);
    test_set(ks, key, "1", EXPIRY_NONE);
    assert_notified(&h, 1, "k");
    assert_int_equal(h.lcores, 1);
    assert_int_equal(ks_tracked(ks->shared), 0);
    test_set(ks, key, "2", EXPIRY_NONE);
    assert_notified(&h, 0, NULL);
    ks_track(ks, &key);
    test_del(ks, key);
    assert_notified(&h, 1, "k");
}

static void test_expiry(void **state)
{
    struct notifications h;
    struct ks *ks = listen(state, &h);
    struct key key = test_key("k");
    test_set(ks, key, "1", ks->now_ms + 10);
    ks_track(ks, &key);
    ks->now_ms += 20;
    assert_null(ks_get(ks, &key, 0));
    assert_notified(&h, 1, "k");
    /* A registration after the expiry is notified of the next change. */
    test_set(ks, key, "1", ks->now_ms + 10);
    ks->now_ms += 20;
    ks_track(ks, &key);
    assert_null(ks_get(ks, &key, 0));
    assert_notified(&h, 0, NULL);
    test_set(ks, key, "1", EXPIRY_NONE);
    assert_notified(&h, 1, "k");
}

static void test_untracked(void **state)
{
    struct notifications h;
    struct ks *ks = listen(state, &h);
    struct key key = test_key("k");
    ks_track(ks, &key);
    ks_untrack(ks, &key);
    ks_untrack(ks, &key);
    test_set(ks, key, "1", EXPIRY_NONE);
    assert_notified(&h, 0, NULL);
    assert_int_equal(ks_tracked(ks->shared), 0);
    assert_int_equal(ks->shared->writes[key.slot].heard, 0);
}

/* With NOLOOP, the writer's lcore stays registered for the key. */
static void test_kept(void **state)
{
    struct notifications h;
    struct ks *ks = listen(state, &h);
    struct key key = test_key("k");
    ks_track(ks, &key);
    ks->keeps_tracked = 1;
    test_set(ks, key, "1", EXPIRY_NONE);
    ks->keeps_tracked = 0;
    assert_notified(&h, 1, "k");
    test_set(ks, key, "2", EXPIRY_NONE);
    assert_notified(&h, 1, "k");
    test_set(ks, key, "3", EXPIRY_NONE);
    assert_notified(&h, 0, NULL);
}

static void test_all_keys(void **state)
{
    struct notifications h;
    struct ks *ks = listen(state, &h);
    ks_tell_keys(ks->shared, true);
    test_set(ks, test_key("a"), "1", ks->now_ms + 10);
    assert_notified(&h, 1, "a");
    assert_int_equal(h.lcores, 0);
    ks->now_ms += 20;
    struct key a = test_key("a");
    assert_null(ks_get(ks, &a, 0));
    assert_notified(&h, 1, "a");
    ks_tell_keys(ks->shared, false);
    test_set(ks, test_key("a"), "1", EXPIRY_NONE);
    assert_notified(&h, 0, NULL);
}

/* Each key is dropped and reported exactly once. */
static void test_dropped_at_random(void **state)
{
    enum { KEYS = 500 };
    struct notifications h;
    struct ks *ks = listen(state, &h);
    for (unsigned i = 0; i < KEYS; i++) {
        struct key key = test_key("key:%u", i % 2 ? i : i / 100);
        ks_track(ks, &key);
    }
    uint64_t tracked = ks_tracked(ks->shared);
    assert_true(tracked > KEYS / 2);
    while (ks_track_drop(ks)) {
    }
    assert_int_equal(h.count, tracked);
    assert_int_equal(ks_tracked(ks->shared), 0);
}

static void test_dropped_by_slot(void **state)
{
    enum { KEYS = 500, BATCH = 200 };
    struct notifications h;
    struct ks *ks = listen(state, &h);
    for (unsigned i = 0; i < KEYS; i++) {
        struct key key = test_key_in(7, "key:%u", i), other = test_key_in(8, "key:%u", i);
        ks_track(ks, &key);
        ks_track(ks, &other);
    }
    assert_true(ks_track_drop_slot(ks, 7, BATCH));
    assert_true(ks_track_drop_slot(ks, 7, BATCH));
    assert_false(ks_track_drop_slot(ks, 7, BATCH));
    assert_false(ks_track_drop_slot(ks, 7, BATCH));
    assert_int_equal(h.count, KEYS);
    assert_int_equal(ks_tracked(ks->shared), KEYS);
}

/* The trie splits and collapses. A few keys are tracked by all lcores, and fill a leaf each. */
static void test_one_slot_against_a_model(void **state)
{
    enum { KEYS = 2000, STEPS = 20000, SLOT = 7 };
    static uint64_t model[KEYS];
    struct notifications h;
    struct ks *ks = listen(state, &h);
    struct rng rng;
    uint64_t tracked = 0;
    rng_seed(&rng, 1);
    for (unsigned step = 0; step < STEPS + KEYS; step++) {
        unsigned i = step < STEPS ? (unsigned)rng_below(&rng, KEYS) : step - STEPS;
        uint64_t action = step < STEPS ? rng_below(&rng, 5) : 0;
        struct key key = test_key_in(SLOT, "key:%u", i);
        tracked -= model[i] != 0;
        if (action == 0) {
            h.lcores = 0;
            test_set(ks, key, "1", EXPIRY_NONE);
            assert_int_equal(h.lcores, model[i]);
            model[i] = 0;
        } else if (action == 1) {
            ks_untrack(ks, &key);
            model[i] &= ~UINT64_C(1);
        }
        for (unsigned lcore = 0; action > 1 && lcore < LCORES_MAX; lcore++) {
            if (i % 100 == 0 || lcore == action - 2) {
                ks_track_for(ks, &key, lcore);
                model[i] |= UINT64_C(1) << lcore;
            }
        }
        tracked += model[i] != 0;
        assert_int_equal(ks_tracked(ks->shared), tracked);
    }
    assert_null(ks->shared->writes[SLOT].tracked);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_every_change_once, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_expiry, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_untracked, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_kept, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_all_keys, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_dropped_at_random, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_dropped_by_slot, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(test_one_slot_against_a_model, ks_setup, ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
