/* Client-side caches on real threads. Readers register a key before they read it, and writers
 * invalidate it. In the end, each cached value must be current or invalidated. Also run under
 * ThreadSanitizer. */
#include "ks_test.h"
#include <pthread.h>
#include "numbers.h"

enum { READERS = 3, WRITERS = 2, THREADS = READERS + WRITERS, KEYS = 64, ROUNDS = 400, WRITES = 2 };

struct cache {
    uint64_t value[KEYS]; /* owned by the reader; 0: none */
    _Atomic(bool) old[KEYS];
};

static struct keyspace *shared;
static struct cache caches[THREADS];
static pthread_barrier_t round_begins, round_ends;

static struct key key_at(char text[32], unsigned round, unsigned i)
{
    return key_of(slice_from(text, (size_t)snprintf(text, 32, "%u:%u", round, i)));
}

static void on_tracked(void *arg, const struct key *key, uint64_t lcores)
{
    const char *name = (const char *)key->name.data;
    unsigned i = 0;
    (void)arg;
    for (size_t at = (size_t)(strchr(name, ':') - name) + 1; at < key->name.len; at++)
        i = i * 10 + (unsigned)(name[at] - '0');
    for (unsigned lcore = 0; lcore < THREADS; lcore++)
        if (lcores >> lcore & 1)
            atomic_store_explicit(&caches[lcore].old[i], true, memory_order_release);
}

static uint64_t read_value(struct ks *ks, const struct key *key)
{
    uint64_t value = 0;
    const struct entry *e = ks_get(ks, key, 0);
    if (e)
        CHECK(parse_u64(entry_string(e), &value));
    return value;
}

static void read_keys(struct ks *ks, struct cache *c, unsigned round)
{
    char text[32];
    for (unsigned pass = 0; pass < 4; pass++) {
        for (unsigned i = 0; i < KEYS; i++) {
            struct key key = key_at(text, round, i);
            if (pass > 0 && !atomic_exchange_explicit(&c->old[i], false, memory_order_acquire))
                continue;
            ks_track(ks, &key);
            c->value[i] = read_value(ks, &key);
        }
        ks_reclaim(ks, true, 64);
        qsbr_quiescent();
    }
}

static void write_keys(struct ks *ks, unsigned round, unsigned writer)
{
    char text[32], number[NUMBER_TEXT_SIZE];
    for (unsigned n = 1; n <= WRITES; n++) {
        for (unsigned i = 0; i < KEYS; i++) {
            struct key key = key_at(text, round, i);
            uint64_t value = writer * 100 + n;
            struct entry *e = ks_entry_string(
                ks, &key, slice_from(number, format_u64(number, value)), EXPIRY_NONE);
            CHECK(e);
            ks_lock(ks, key.slot);
            ks_put(ks, &key, e);
            ks_unlock(ks, key.slot);
        }
        ks_reclaim(ks, true, 64);
        qsbr_quiescent();
    }
}

static void check(struct ks *ks, struct cache *c, unsigned round)
{
    char text[32];
    for (unsigned i = 0; i < KEYS; i++) {
        struct key key = key_at(text, round, i);
        if (!atomic_exchange(&c->old[i], false))
            CHECK(c->value[i] == read_value(ks, &key));
    }
}

static void *lcore_main(void *arg)
{
    unsigned index = (unsigned)(uintptr_t)arg;
    metrics_attach((int)index);
    qsbr_register();
    struct ks *ks = ks_new(shared, index, index);
    ks->now_ms = 1000000;
    ks->on_tracked = on_tracked;
    for (unsigned round = 0; round < ROUNDS; round++) {
        qsbr_offline();
        pthread_barrier_wait(&round_begins);
        qsbr_online();
        if (index < READERS)
            read_keys(ks, &caches[index], round);
        else
            write_keys(ks, round, index);
        qsbr_offline();
        pthread_barrier_wait(&round_ends);
        qsbr_online();
        if (index < READERS)
            check(ks, &caches[index], round);
    }
    ks_free(ks);
    qsbr_unregister();
    return NULL;
}

static void test_no_change_is_missed(void **state)
{
    pthread_t threads[THREADS];
    shared = ((struct ks_fixture *)*state)->k;
    pthread_barrier_init(&round_begins, NULL, THREADS);
    pthread_barrier_init(&round_ends, NULL, THREADS);
    qsbr_offline();
    for (unsigned i = 0; i < THREADS; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, lcore_main, (void *)(uintptr_t)i), 0);
    for (unsigned i = 0; i < THREADS; i++)
        pthread_join(threads[i], NULL);
    qsbr_online();
    pthread_barrier_destroy(&round_begins);
    pthread_barrier_destroy(&round_ends);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_no_change_is_missed, ks_setup, ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
