/* The SET fast path, concurrently with multi-key readers and other writers of the same slots. Also
 * run under ThreadSanitizer. */
#include <pthread.h>
#include <sched.h>
#include "ks_test.h"
#include "numbers.h"
#include "replace.h"

#define WRITERS 2
#define READERS 2
#define ROUNDS 30000
#define FILLER_KEYS 300
#define SLOT_ONE 9
#define SLOT_TWO 7

struct racer {
    pthread_t thread;
    struct keyspace *k;
    unsigned index;
    uint32_t fast_writes; /* writes that took the fast path */
};

static _Atomic(unsigned) writers_left;

static struct ks *racer_begin(struct racer *racer)
{
    metrics_attach((int)racer->index);
    qsbr_register();
    struct ks *ks = ks_new(racer->k, racer->index, racer->index);
    ks->now_ms = 1000000;
    return ks;
}

static void racer_end(struct ks *ks)
{
    ks_free(ks);
    qsbr_unregister();
}

/* The end of a loop iteration. */
static void turn(struct ks *ks)
{
    ks_reclaim(ks, false, 64);
    qsbr_quiescent();
}

static struct key key_at(char *buf, uint16_t slot, const char *kind, unsigned i)
{
    int len = snprintf(buf, 32, "%s:%u", kind, i);
    struct slice name = slice_from(buf, (size_t)len);
    return (struct key){.name = name, .hash = key_hash(name), .slot = slot};
}

static void store(struct ks *ks, const struct key *key, struct slice value)
{
    struct entry *e = ks_entry_string(ks, key, value, EXPIRY_NONE);
    CHECK(e);
    ks_lock(ks, key->slot);
    ks_put(ks, key, e);
    ks_unlock(ks, key->slot);
}

/* Writes its two keys repeatedly, always in the same order. */
static void *writer_main(void *arg)
{
    struct racer *racer = arg;
    struct ks *ks = racer_begin(racer);
    char one[32], two[32], text[NUMBER_TEXT_SIZE];
    struct ks_lookup lookups[2] = {{.key = key_at(one, SLOT_ONE, "one", racer->index)},
                                   {.key = key_at(two, SLOT_TWO, "two", racer->index)}};
    for (uint32_t i = 1; i <= ROUNDS; i++) {
        struct slice value = slice_from(text, format_u64(text, i));
        struct ks_replaces all;
        bool fast = ks_replaces_begin(ks, &all);
        for (unsigned j = 0; j < 2; j++) {
            lookups[j].seen = ks_prefetch_entry(ks, &lookups[j].key);
            lookups[j].key.seen_at = 1;
            int64_t expiry_ms = i % 5 ? EXPIRY_NONE : ks->now_ms + 1000;
            if (fast && (i % 5 ? ks_replace(ks, &all, &lookups[j], value)
                               : ks_replace_with_expiry(ks, &all, &lookups[j], value, expiry_ms)))
                racer->fast_writes++;
            else
                store(ks, &lookups[j].key, value);
        }
        if (i % 5 == 0)
            turn(ks);
    }
    racer_end(ks);
    atomic_fetch_sub(&writers_left, 1);
    return NULL;
}

static uint64_t number_of(const struct entry *e)
{
    uint64_t value = 0;
    CHECK(!e || parse_u64(entry_string(e), &value));
    return value;
}

/* At any instant, the first key equals the second or is one ahead. The reader also adds and deletes
 * keys in the same slot, so that the index grows and shrinks. */
static void *reader_main(void *arg)
{
    struct racer *racer = arg;
    struct ks *ks = racer_begin(racer);
    uint64_t last[WRITERS + 1] = {0};
    char one[32], two[32], filler[32];
    for (unsigned i = 0; atomic_load(&writers_left) > 0; i++) {
        unsigned writer = 1 + i % WRITERS;
        const struct key keys[2] = {key_at(one, SLOT_ONE, "one", writer),
                                    key_at(two, SLOT_TWO, "two", writer)};
        const struct entry *out[2];
        ks_get_many(ks, keys, 2, out, 0);
        uint64_t first = number_of(out[0]), second = number_of(out[1]);
        CHECK(first == second || first == second + 1);
        CHECK(second >= last[writer]);
        last[writer] = second;
        struct key key = key_at(filler, SLOT_ONE, "filler", i % FILLER_KEYS);
        if (i / FILLER_KEYS % 2 == 0)
            store(ks, &key, slice_str("x"));
        else
            test_del(ks, key);
        turn(ks);
    }
    racer_end(ks);
    return NULL;
}

static void each_change_is_whole_and_in_order(void **state)
{
    struct ks_fixture *f = *state;
    struct racer racers[WRITERS + READERS];
    writers_left = WRITERS;
    qsbr_offline();
    for (unsigned i = 0; i < count_of(racers); i++) {
        racers[i] = (struct racer){.k = f->k, .index = i + 1};
        assert_int_equal(pthread_create(&racers[i].thread, NULL,
                                        i < WRITERS ? writer_main : reader_main, &racers[i]),
                         0);
    }
    for (unsigned i = 0; i < count_of(racers); i++)
        pthread_join(racers[i].thread, NULL);
    qsbr_online();
    for (unsigned i = 0; i < WRITERS; i++)
        assert_in_range(racers[i].fast_writes, ROUNDS / 10, 2 * ROUNDS);
    test_validate(f->ks, SLOT_ONE);
    test_validate(f->ks, SLOT_TWO);
}

/* ---- store-load ordering ---- */

#define PAIRS 300000
#define PAIRS_US 2000000 /* time limit, for a busy machine */
#define SHIFTS 64

static _Atomic(uint32_t) last_pair;

/* Each thread writes its own key and then reads the other's. */
struct pair {
    struct racer racer;
    struct pair *other;
    _Atomic(uint32_t) round;  /* the last round that it has reached */
    uint32_t seen[PAIRS + 1]; /* the other's value in each round */
};

/* Synchronizes the two threads, with a small skew that changes every round. */
static void pair_meet(struct pair *p, uint32_t round)
{
    atomic_store(&p->round, round);
    for (unsigned i = 0; atomic_load(&p->other->round) < round; i++)
        if (i > 1000)
            sched_yield();
    for (volatile uint32_t wait = p->racer.index == 1 ? round % SHIFTS : SHIFTS / 4; wait > 0;)
        wait--;
}

/* Alternates between the three read paths: ks_get(), a single prefetch and a burst's prefetch. */
static const struct entry *pair_read(struct ks *ks, struct ks_lookup *lookup, uint32_t round)
{
    if (round % 3 == 0)
        return ks_get(ks, &lookup->key, 0);
    if (round % 3 == 1)
        return ks_prefetch_entry(ks, &lookup->key);
    ks_prefetch(ks, lookup, 1, sizeof(*lookup));
    return lookup->seen;
}

static struct ks_lookup pair_key(char *buf, const struct pair *p)
{
    int len = snprintf(buf, 32, "pair:%u", p->racer.index);
    struct slice name = slice_from(buf, (size_t)len);
    return (struct ks_lookup){
        .key = key_in(KS_DATABASE_0, name), .in = KS_DATABASE_0, .use = LOOKUP_READ};
}

static void *pair_main(void *arg)
{
    struct pair *p = arg;
    struct ks *ks = racer_begin(&p->racer);
    char own[32], others[32], text[NUMBER_TEXT_SIZE];
    struct ks_lookup mine = pair_key(own, p), other = pair_key(others, p->other);
    uint64_t end_us = clock_now_us() + PAIRS_US;
    store(ks, &mine.key, slice_str("0"));
    for (uint32_t i = 1; i <= atomic_load(&last_pair); i++) {
        struct slice value = slice_from(text, format_u64(text, i));
        struct ks_replaces all;
        bool fast = ks_replaces_begin(ks, &all);
        mine.seen = ks_prefetch_entry(ks, &mine.key);
        mine.key.seen_at = 1;
        if (i % 16 == 0 && p->racer.index == 1 && clock_now_us() > end_us)
            atomic_store(&last_pair, i); /* the other thread has not passed this round yet */
        pair_meet(p, i);
        if (!fast || !ks_replace(ks, &all, &mine, value))
            store(ks, &mine.key, value);
        p->seen[i] = (uint32_t)number_of(pair_read(ks, &other, i));
        turn(ks);
    }
    racer_end(ks);
    return NULL;
}

/* In each round, at least one thread must see the other's write. */
static void a_write_is_visible_before_the_next_read(void **state)
{
    struct ks_fixture *f = *state;
    struct pair *pairs = calloc(2, sizeof(*pairs));
    uint32_t neither = 0;
    assert_non_null(pairs);
    last_pair = PAIRS;
    qsbr_offline();
    for (unsigned i = 0; i < 2; i++) {
        pairs[i].racer = (struct racer){.k = f->k, .index = i + 1};
        pairs[i].other = &pairs[1 - i];
    }
    for (unsigned i = 0; i < 2; i++)
        assert_int_equal(pthread_create(&pairs[i].racer.thread, NULL, pair_main, &pairs[i]), 0);
    for (unsigned i = 0; i < 2; i++)
        pthread_join(pairs[i].racer.thread, NULL);
    qsbr_online();
    for (uint32_t i = 1; i <= last_pair; i++)
        neither += pairs[0].seen[i] < i && pairs[1].seen[i] < i;
    free(pairs);
    assert_int_equal(neither, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(each_change_is_whole_and_in_order, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(a_write_is_visible_before_the_next_read, ks_setup,
                                        ks_teardown),
    };
    return cmocka_run_group_tests_name("replace_race", tests, NULL, NULL);
}
