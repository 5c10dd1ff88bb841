#include "key_sketch.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include "keyhash.h"
#include "rng.h"

enum { KEYS = 1 << 20, UPDATES = 400000, HEAVIEST = 64 };

static struct slice name_of(const uint32_t *key)
{
    return slice_from(key, sizeof(*key));
}

/* Returns the key's weight in both sketches together. */
static uint64_t merged_weight(const struct key_sketch sketches[2], uint64_t hash)
{
    struct key_weight sums[2 * KEY_SKETCH_WAYS];
    unsigned bucket = hash % KEY_SKETCH_BUCKETS;
    size_t count = key_sketch_merge(&sketches[0], bucket, sums, 0);
    count = key_sketch_merge(&sketches[1], bucket, sums, count);
    for (size_t i = 0; i < count; i++) {
        if (sums[i].hash == hash)
            return sums[i].weight;
    }
    return 0;
}

/* Each power of two gets the same share of the updates, which approximates Zipf's law. */
static void test_heavy_keys_among_a_million(void **state)
{
    static struct key_sketch sketches[2];
    static uint64_t exact[KEYS];
    struct rng rng;
    rng_seed(&rng, 1);
    for (unsigned i = 0; i < UPDATES; i++) {
        uint32_t octave = 1u << rng_below(&rng, 20);
        uint32_t key = octave + (uint32_t)rng_below(&rng, octave);
        uint64_t weight = 50 + rng_below(&rng, 100);
        exact[key] += weight;
        key_sketch_add(&sketches[rng_below(&rng, 2)], key_hash(name_of(&key)), name_of(&key),
                       weight);
    }
    for (uint32_t key = 1; key < KEYS; key++) {
        uint64_t hash = key_hash(name_of(&key)), weight = merged_weight(sketches, hash);
        assert_in_range(weight, key < HEAVIEST ? exact[key] * 9 / 10 : 0, exact[key]);
        if (key < HEAVIEST)
            assert_memory_equal(key_sketch_name(&sketches[0], hash)->bytes, &key, sizeof(key));
    }
}

static void test_a_key_that_becomes_heavy_late_is_found(void **state)
{
    static struct key_sketch sketches[2];
    for (uint64_t i = 1; i <= 2000; i++) {
        key_sketch_add(sketches, i * KEY_SKETCH_BUCKETS, slice_str("cold"), 10);
        if (i > 1000)
            key_sketch_add(sketches, 0, slice_from(NULL, 0), 10);
    }
    assert_in_range(merged_weight(sketches, 0), 9900, 10000);
    assert_int_equal(key_sketch_name(sketches, 0)->len, 0);
    assert_null(key_sketch_name(sketches, KEY_SKETCH_BUCKETS));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_heavy_keys_among_a_million),
        cmocka_unit_test(test_a_key_that_becomes_heavy_late_is_found)};
    return cmocka_run_group_tests_name("key_sketch", tests, NULL, NULL);
}
