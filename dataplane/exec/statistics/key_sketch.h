/* Finds the keys with the largest total weight in a stream, in constant space and time per update.
 *
 * This is the Space-Saving algorithm (Metwally, Agrawal and El Abbadi, 2005), applied separately to
 * each bucket of a hash table: a new key replaces the lightest key of its bucket and inherits that
 * weight as its error. A key with more than 1/KEY_SKETCH_WAYS of its bucket's weight is therefore
 * always present. The reported weight excludes the error, so it never exceeds the true weight.
 *
 * A key has the same bucket in every sketch, so sketches can be merged one bucket at a time. Keys
 * are identified by their 64-bit hash.
 *
 * Pure, and not thread-safe. A zeroed sketch is empty. */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include "slice.h"

#define KEY_SKETCH_BUCKETS 256
#define KEY_SKETCH_WAYS 8
#define KEY_SKETCH_NAME_MAX 248

struct key_sketch_name {
    size_t len; /* of the whole key, which may be longer than `bytes` */
    uint8_t bytes[KEY_SKETCH_NAME_MAX];
};

struct key_sketch {
    struct key_sketch_bucket {
        uint64_t hashes[KEY_SKETCH_WAYS];
        uint64_t weights[KEY_SKETCH_WAYS]; /* including the error; 0: unused */
        uint64_t errors[KEY_SKETCH_WAYS];
    } buckets[KEY_SKETCH_BUCKETS];
    struct key_sketch_name names[KEY_SKETCH_BUCKETS][KEY_SKETCH_WAYS];
};

struct key_weight {
    uint64_t hash, weight;
};

void key_sketch_add(struct key_sketch *sketch, uint64_t hash, struct slice name, uint64_t weight);
/* Adds the keys of one bucket to the count entries of sums, which must have space for
 * KEY_SKETCH_WAYS more. Returns the new number of entries. */
size_t key_sketch_merge(const struct key_sketch *sketch, unsigned bucket, struct key_weight *sums,
                        size_t count);
/* Returns NULL if the key is not in the sketch. */
const struct key_sketch_name *key_sketch_name(const struct key_sketch *sketch, uint64_t hash);
