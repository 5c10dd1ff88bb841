/* Threads subscribe, unsubscribe and look at the same channels: every thread always finds at least
 * what it holds itself, nothing is left in the end, and the sanitizers see no race and no use after
 * free. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <cmocka.h>
#include <pthread.h>
#include <string.h>
#include "channels.h"
#include "check.h"
#include "qsbr.h"
#include "rng.h"

#define THREADS 3
#define NAMES 6
#define ROUNDS 30000

struct racer {
    pthread_t thread;
    struct channels *channels;
    unsigned lcore;
    uint32_t held[CHANNEL_KINDS][NAMES];
};

static struct slice name_of(enum channel_kind kind, unsigned i, char room[16])
{
    snprintf(room, 16, kind == CHANNEL_PATTERN ? "n*%u" : "name%u", i);
    return slice_str(room);
}

static void racer_change(struct racer *r, struct rng *rng)
{
    char room[16];
    enum channel_kind kind = (enum channel_kind)(rng_below(rng, 4) % CHANNEL_KINDS);
    unsigned i = (unsigned)rng_below(rng, NAMES);
    struct slice name = name_of(kind, i, room);
    if (r->held[kind][i] && rng_below(rng, 2)) {
        channels_remove(r->channels, kind, name, r->lcore);
        r->held[kind][i]--;
    } else if (r->held[kind][i] < 3) {
        channels_add(r->channels, kind, name, r->lcore);
        r->held[kind][i]++;
    }
}

struct seen {
    uint64_t names, subscribers, lcores;
};

static void see(void *arg, struct slice name, uint64_t subscribers, uint64_t lcores)
{
    struct seen *seen = arg;
    CHECK(name.data[0] == 'n' && name.len <= 5);
    seen->names++;
    seen->subscribers += subscribers;
    seen->lcores |= lcores;
}

/* In pieces of so many steps, with quiescent states in between. */
static struct seen look_slowly(const struct racer *r, enum channel_kind kind, struct slice name,
                               size_t steps)
{
    struct seen seen = {0};
    struct channels_walk walk;
    unsigned hold = channels_hold(r->channels);
    channels_walk_begin(&walk, r->channels, kind, name);
    while (!channels_walk(&walk, steps, see, &seen))
        qsbr_quiescent();
    channels_release(r->channels, hold);
    return seen;
}

static void racer_look(struct racer *r, struct rng *rng)
{
    char room[16];
    unsigned i = (unsigned)rng_below(rng, NAMES);
    struct slice name = name_of(CHANNEL_NAME, i, room);
    uint64_t lcores = 0, all = channels_subscribers(r->channels, CHANNEL_NAME, name, &lcores);
    CHECK(all >= r->held[CHANNEL_NAME][i]);
    CHECK(!r->held[CHANNEL_NAME][i] || lcores & UINT64_C(1) << r->lcore);
    CHECK(lcores < UINT64_C(1) << THREADS);
    struct seen seen = look_slowly(r, CHANNEL_PATTERN, name, 1 + rng_below(rng, 100));
    CHECK(seen.subscribers >= r->held[CHANNEL_PATTERN][i]);
    CHECK(!r->held[CHANNEL_PATTERN][i] || seen.lcores & UINT64_C(1) << r->lcore);
}

static void *racer_run(void *arg)
{
    struct racer *r = arg;
    struct rng rng;
    rng_seed(&rng, 100 + r->lcore);
    qsbr_register();
    for (unsigned round = 0; round < ROUNDS; round++) {
        racer_change(r, &rng);
        racer_look(r, &rng);
        if (round % 4096 == 0) {
            struct seen seen = look_slowly(r, CHANNEL_NAME, slice_str("name?"), 10000);
            CHECK(seen.names <= NAMES);
        }
        if (rng_below(&rng, 8) == 0)
            qsbr_quiescent();
    }
    char room[16];
    for (int kind = 0; kind < CHANNEL_KINDS; kind++) {
        for (unsigned i = 0; i < NAMES; i++) {
            struct slice name = name_of((enum channel_kind)kind, i, room);
            while (r->held[kind][i]-- > 0)
                channels_remove(r->channels, (enum channel_kind)kind, name, r->lcore);
        }
    }
    qsbr_unregister();
    return NULL;
}

static void counts_hold_under_contention(void **state)
{
    struct racer racers[THREADS];
    struct channels *channels = channels_new(THREADS);
    for (unsigned i = 0; i < THREADS; i++) {
        racers[i] = (struct racer){.channels = channels, .lcore = i};
        assert_int_equal(pthread_create(&racers[i].thread, NULL, racer_run, &racers[i]), 0);
    }
    for (unsigned i = 0; i < THREADS; i++)
        pthread_join(racers[i].thread, NULL);
    assert_int_equal(channels_count(channels, CHANNEL_NAME), 0);
    assert_int_equal(channels_count(channels, CHANNEL_PATTERN), 0);
    uint64_t lcores = 0;
    assert_int_equal(channels_subscribers(channels, CHANNEL_NAME, slice_str("name1"), &lcores), 0);
    assert_int_equal(lcores, 0);
    assert_int_equal(channels_pattern_steps(channels, 1), 0);
    channels_free(channels);
}

/* ---- enough names for the trie to branch ---- */

#define STAYING 20000
#define PASSING 100000

static _Atomic(bool) churn_over;

static struct slice numbered(unsigned i, char text[16])
{
    snprintf(text, 16, "%u", i);
    return slice_str(text);
}

/* The passing patterns begin with the names of the staying channels, so those hashes are equal. */
static void *churn_run(void *channels)
{
    char text[16];
    qsbr_register();
    for (unsigned i = 0; i < PASSING; i++)
        channels_add(channels, CHANNEL_PATTERN, numbered(i, text), 1);
    for (unsigned i = 0; i < PASSING; i++) {
        channels_remove(channels, CHANNEL_PATTERN, numbered(i, text), 1);
        qsbr_quiescent();
    }
    qsbr_unregister();
    atomic_store(&churn_over, true);
    return NULL;
}

static void names_are_found_while_branches_come_and_go(void **state)
{
    struct channels *channels = channels_new(2);
    char text[16];
    pthread_t churn;
    qsbr_register();
    for (unsigned i = 0; i < STAYING; i++)
        channels_add(channels, CHANNEL_NAME, numbered(i, text), 0);
    assert_int_equal(pthread_create(&churn, NULL, churn_run, channels), 0);
    for (bool last = false; !last; qsbr_quiescent()) {
        last = atomic_load(&churn_over);
        for (unsigned i = 0; i < 2 * STAYING; i++) {
            uint64_t lcores = 0;
            uint64_t found =
                channels_subscribers(channels, CHANNEL_NAME, numbered(i, text), &lcores);
            assert_int_equal(found, i < STAYING);
            assert_int_equal(lcores, i < STAYING);
        }
    }
    pthread_join(churn, NULL);
    qsbr_unregister();
    assert_int_equal(channels_count(channels, CHANNEL_PATTERN), 0);
    channels_free(channels);
}

static void a_walk_visits_only_its_kind(void **state)
{
    struct channels *channels = channels_new(1);
    struct channels_walk walk;
    struct seen seen = {0};
    char text[16];
    channels_add(channels, CHANNEL_SHARD, slice_str("name"), 0);
    for (unsigned i = 0; i < STAYING; i++)
        channels_add(channels, CHANNEL_NAME, numbered(i, text), 0);
    channels_walk_begin(&walk, channels, CHANNEL_SHARD, slice_from(NULL, 0));
    assert_true(channels_walk(&walk, 100, see, &seen));
    assert_int_equal(seen.names, 1);
    channels_free(channels);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(counts_hold_under_contention),
        cmocka_unit_test(names_are_found_while_branches_come_and_go),
        cmocka_unit_test(a_walk_visits_only_its_kind),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
