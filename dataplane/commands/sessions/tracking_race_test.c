/* One thread per lcore. Each has a client that caches what it reads (CLIENT TRACKING) and a client
 * that modifies the same keys with various commands. Once the node is idle, every cached value must
 * equal the stored value. Also runs under ThreadSanitizer. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include "check.h"
#include "rng.h"
#include "test_race.h"

/* Each key is in use only briefly, so that the last write to many keys races with reads. */
enum {
    LCORES = 3,
    ROUNDS = 6000,
    ROUNDS_PER_KEY = 10,
    BUSY = 8,
    KEYS = ROUNDS / ROUNDS_PER_KEY + BUSY
};
enum { NOT_KEPT = -2, ABSENT = -1 };
enum { AHEAD = 3 };
static atomic_uint rounds[LCORES];

struct racer {
    struct test_node *node;
    unsigned lcore;
    struct test_client *keeper, *writer;
    long kept[KEYS];
    unsigned asked; /* the key of the outstanding GET, or KEYS */
};

static void forget_all(struct racer *r)
{
    for (unsigned i = 0; i < KEYS; i++)
        r->kept[i] = NOT_KEPT;
}

#define INVALIDATE ">2\r\n$10\r\ninvalidate\r\n"

/* Processes the values and invalidations that the caching client has received, in order. */
static void receive(struct racer *r)
{
    char *text = test_stream_take(r->keeper->stream, NULL);
    for (char *at = text; *at;) {
        unsigned key;
        int used = 0;
        long value = ABSENT;
        if (strncmp(at, INVALIDATE, sizeof(INVALIDATE) - 1) != 0) {
            if (*at == '_')
                used = 3;
            else
                CHECK(sscanf(at, "$%*u\r\n%ld\r\n%n", &value, &used) == 1 && used > 0);
            CHECK(r->asked < KEYS);
            r->kept[r->asked] = value;
            r->asked = KEYS;
        } else if (at[sizeof(INVALIDATE) - 1] == '_') {
            used = sizeof(INVALIDATE) - 1 + 3;
            forget_all(r);
        } else {
            CHECK(sscanf(at, INVALIDATE "*1\r\n$%*u\r\nk%u\r\n%n", &key, &used) == 1 && used > 0);
            r->kept[key] = NOT_KEPT;
        }
        at += used;
    }
    free(text);
}

static void change(struct racer *r, unsigned key, struct rng *rng)
{
    static const char *const ways[] = {
        "INCR k%u\r\n",
        "MULTI\r\nGET k%u\r\nINCR k%u\r\nEXEC\r\n",
        "EVAL \"return redis.call('incr', KEYS[1])\" 1 k%u\r\n",
        "DEL k%u\r\n",
        "APPEND k%u 1\r\n",
        "MSET k%u 7 other 1\r\n",
    };
    char text[128];
    snprintf(text, sizeof(text), ways[rng_below(rng, sizeof(ways) / sizeof(ways[0]))], key, key);
    test_push(r->writer, rng_below(rng, 1000) == 0 ? "FLUSHALL\r\n" : text);
    free(test_stream_take(r->writer->stream, NULL));
}

static void keep(struct racer *r, unsigned key)
{
    char text[32];
    if (r->asked < KEYS || r->kept[key] != NOT_KEPT)
        return;
    snprintf(text, sizeof(text), "GET k%u\r\n", key);
    r->asked = key;
    test_push(r->keeper, text);
}

/* Keeps all threads on roughly the same keys, even with few CPUs. */
static void wait_for_others(struct racer *r, unsigned round)
{
    atomic_store(&rounds[r->lcore], round);
    for (unsigned i = 0; i < LCORES; i++) {
        while (atomic_load(&rounds[i]) + AHEAD < round)
            test_lcore_run(r->node, r->lcore);
    }
}

static void racer_run(void *arg)
{
    struct racer *r = arg;
    struct rng rng;
    rng_seed(&rng, 70 + r->lcore);
    for (unsigned round = 0; round < ROUNDS; round++) {
        keep(r, round / ROUNDS_PER_KEY + (unsigned)rng_below(&rng, BUSY));
        change(r, round / ROUNDS_PER_KEY + (unsigned)rng_below(&rng, BUSY), &rng);
        test_lcore_run(r->node, r->lcore);
        receive(r);
        wait_for_others(r, round);
    }
}

static void check(struct racer *r, struct test_client *asker)
{
    unsigned kept = 0;
    receive(r);
    for (unsigned key = 0; key < KEYS; key++) {
        char text[32];
        long value = ABSENT;
        if (r->kept[key] == NOT_KEPT)
            continue;
        test_send(asker, text, (size_t)snprintf(text, sizeof(text), "GET k%u\r\n", key));
        const char *reply = test_replies(asker, NULL);
        if (strcmp(reply, "$-1\r\n") != 0)
            assert_int_equal(sscanf(reply, "$%*u\r\n%ld", &value), 1);
        assert_int_equal(r->kept[key], value);
        kept++;
    }
    assert_true(kept > 0);
}

static void cached_values_are_current(void **state)
{
    struct test_node *node = test_node_new(LCORES);
    static struct racer racers[LCORES];
    for (unsigned i = 0; i < LCORES; i++) {
        struct racer *r = &racers[i];
        *r = (struct racer){.node = node, .lcore = i, .asked = KEYS};
        r->keeper = test_connect(node, i);
        r->writer = test_connect(node, i);
        forget_all(r);
        TEST_SEND(r->keeper, "HELLO 3\r\nCLIENT TRACKING on\r\n");
        (void)test_replies(r->keeper, NULL);
    }
    test_race(node, LCORES, racer_run, racers, sizeof(racers[0]));
    struct test_client *asker = test_connect(node, 0);
    for (unsigned i = 0; i < LCORES; i++)
        check(&racers[i], asker);
    test_node_free(node);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(cached_values_are_current)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
