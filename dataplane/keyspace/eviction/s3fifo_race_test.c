/* Two lcores read, write, delete and evict the same keys while the policy changes. No write may be
 * refused, and in the end the queues alone must lead to every key. Also run under ThreadSanitizer.
 */
#include <pthread.h>
#include "ks_test.h"
#include "s3fifo.h"

enum { LCORES = 2, KEYS = 6000, ROUNDS = 1500, COMMANDS = 32, ROUNDS_PER_POLICY = 150 };

static struct ks *handles[LCORES];
static pthread_barrier_t ready;

static void round_end(struct ks *ks)
{
    ks_evict(ks);
    (void)ks_reclaim(ks, true, 256);
    qsbr_quiescent();
}

static void command_run(struct ks *ks, struct rng *rng)
{
    struct key key = test_key("key:%u", (unsigned)rng_below(rng, 1 + rng_below(rng, KEYS)));
    const char *name = (const char *)key.name.data;
    unsigned kind = (unsigned)rng_below(rng, 16);
    const struct entry *e = ks_get(ks, &key, 0);
    CHECK(!e || slice_equal(entry_string(e), key.name));
    if (kind == 0) {
        test_del(ks, key);
    } else if (!e || kind == 1) {
        enum ks_room room;
        while ((room = ks_make_room(ks, 32)) == KS_ROOM_LATER)
            round_end(ks);
        CHECK(room == KS_ROOM_FREE);
        test_set(ks, key, name, ks->now_ms + (kind % 4 ? 1000000 : 20));
    }
}

static void *lcore_main(void *arg)
{
    /* The last change leaves time for its walk to overlap with writes. */
    static const char *const policies[] = {"allkeys-s3fifo", "allkeys-lru", "volatile-s3fifo"};
    struct ks *ks = arg;
    struct rng rng;
    rng_seed(&rng, ks->p->index);
    metrics_attach((int)ks->p->index);
    pthread_barrier_wait(&ready);
    qsbr_register();
    for (unsigned round = 0; round < ROUNDS; round++) {
        if (ks->p->index == 0 && round % ROUNDS_PER_POLICY == 0)
            test_config("maxmemory-policy", policies[round / ROUNDS_PER_POLICY % 3]);
        ks->now_ms++;
        for (unsigned i = 0; i < COMMANDS; i++)
            command_run(ks, &rng);
        round_end(ks);
    }
    qsbr_unregister();
    return NULL;
}

static void test_no_key_is_lost_to_the_queues(void **state)
{
    struct ks_fixture *f = *state;
    pthread_t threads[LCORES];
    handles[0] = f->ks;
    handles[1] = ks_new(f->k, 1, 7);
    handles[1]->now_ms = f->ks->now_ms;
    test_config("maxmemory", "150000");
    test_config("maxmemory-policy", "allkeys-s3fifo");
    pthread_barrier_init(&ready, NULL, LCORES);
    qsbr_offline();
    for (unsigned i = 0; i < LCORES; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, lcore_main, handles[i]), 0);
    for (unsigned i = 0; i < LCORES; i++)
        pthread_join(threads[i], NULL);
    qsbr_online();
    pthread_barrier_destroy(&ready);
    assert_true(metric_sum(METRIC_evicted_keys) > KEYS);

    while (ks_evict(f->ks)) {
    }
    assert_true(ks_used_bytes(f->k) <= 150000);
    assert_true(ks_count(f->k) > 500);
    for (unsigned pass = 0; pass < 2 * LCORES; pass++)
        while (s3fifo_evict_step(handles[pass % LCORES])) {
        }
    assert_int_equal(ks_count(f->k), 0);
    ks_free(handles[1]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_no_key_is_lost_to_the_queues, ks_setup, ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
