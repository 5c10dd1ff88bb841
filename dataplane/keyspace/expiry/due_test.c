#include <pthread.h>
#include "ks_test.h"

#define NOW_MS 1700000000000

static void test_the_first_is_found_when_it_is_due(void **state)
{
    struct ks_fixture *f = *state;
    struct ks_due_walk walk = {0};
    assert_false(ks_due_next(f->ks, &walk));
    ks_due_note(f->ks, 7, NOW_MS + 100);
    ks_due_note(f->ks, 7, NOW_MS + 50);
    ks_due_note(f->ks, 9000, NOW_MS + 70);
    assert_true(ks_may_have_times(f->k));
    assert_false(ks_due_next(f->ks, &walk));
    f->ks->now_ms = NOW_MS + 51;
    assert_true(ks_due_next(f->ks, &walk));
    assert_int_equal(walk.slot, 7);
    ks_due_note(f->ks, 7, NOW_MS + 100);
    assert_false(ks_due_next(f->ks, &walk));
    f->ks->now_ms = NOW_MS + 101;
    assert_true(ks_due_next(f->ks, &walk));
    assert_int_equal(walk.slot, 7);
    assert_true(ks_due_next(f->ks, &walk));
    assert_int_equal(walk.slot, 9000);
    assert_true(ks_may_have_times(f->k));
    assert_false(ks_due_next(f->ks, &walk));
    assert_false(ks_may_have_times(f->k));
}

/* ---- several lcores ---- */

#define RACERS 3
#define RACE_SLOTS 4
#define RACE_ROUNDS 20000

/* Due items per slot, protected by the slot lock. */
static unsigned due[RACE_SLOTS];

struct racer {
    pthread_t thread;
    struct keyspace *k;
    unsigned index, noted, found;
};

/* Collects the due items of the slots that no other thread has taken. Returns their number. */
static unsigned race_walk(struct ks *ks, struct ks_due_walk *walk)
{
    unsigned found = 0;
    while (ks_due_next(ks, walk)) {
        ks_lock(ks, (uint16_t)walk->slot);
        found += due[walk->slot];
        due[walk->slot] = 0;
        ks_unlock(ks, (uint16_t)walk->slot);
    }
    return found;
}

static void *racer_run(void *arg)
{
    struct racer *r = arg;
    struct ks_due_walk walk = {0};
    struct rng rng;
    rng_seed(&rng, 77 + r->index);
    qsbr_register();
    metrics_attach((int)r->index);
    struct ks *ks = ks_new(r->k, r->index, 5 + r->index);
    ks->now_ms = NOW_MS;
    for (int i = 0; i < RACE_ROUNDS; i++) {
        uint16_t slot = (uint16_t)rng_below(&rng, RACE_SLOTS);
        ks_lock(ks, slot);
        due[slot]++;
        r->noted++;
        ks_due_note(ks, slot, NOW_MS - 1);
        ks_unlock(ks, slot);
        if (rng_below(&rng, 3) == 0)
            r->found += race_walk(ks, &walk);
        qsbr_quiescent();
    }
    ks_free(ks);
    qsbr_unregister();
    return NULL;
}

/* Every due item is found exactly once, by one of the threads. */
static void test_nothing_is_forgotten(void **state)
{
    struct ks_fixture *f = *state;
    struct racer racers[RACERS];
    struct ks_due_walk walk = {0};
    unsigned noted = 0, found = 0;
    /* Otherwise the walks spend nearly all their time on slots that no thread uses. */
    const uint32_t slots = f->k->slots;
    f->k->slots = 64;
    qsbr_offline();
    for (unsigned i = 0; i < RACERS; i++) {
        racers[i] = (struct racer){.k = f->k, .index = i + 1};
        assert_int_equal(pthread_create(&racers[i].thread, NULL, racer_run, &racers[i]), 0);
    }
    for (unsigned i = 0; i < RACERS; i++) {
        pthread_join(racers[i].thread, NULL);
        noted += racers[i].noted;
        found += racers[i].found;
    }
    qsbr_online();
    f->k->slots = slots;
    assert_int_equal(noted, RACERS * RACE_ROUNDS);
    assert_int_equal(found + race_walk(f->ks, &walk), noted);
    assert_false(ks_may_have_times(f->k));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_the_first_is_found_when_it_is_due, ks_setup,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(test_nothing_is_forgotten, ks_setup, ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
