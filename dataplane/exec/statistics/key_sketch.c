#include "key_sketch.h"
#include <string.h>

/* Returns the key's way, or KEY_SKETCH_WAYS. */
static unsigned way_find(const struct key_sketch_bucket *b, uint64_t hash)
{
    unsigned way = 0;
    while (way < KEY_SKETCH_WAYS && (b->hashes[way] != hash || b->weights[way] == 0))
        way++;
    return way;
}

static unsigned way_lightest(const struct key_sketch_bucket *b)
{
    unsigned lightest = 0;
    for (unsigned way = 1; way < KEY_SKETCH_WAYS; way++) {
        if (b->weights[way] < b->weights[lightest])
            lightest = way;
    }
    return lightest;
}

void key_sketch_add(struct key_sketch *sketch, uint64_t hash, struct slice name, uint64_t weight)
{
    struct key_sketch_bucket *b = &sketch->buckets[hash % KEY_SKETCH_BUCKETS];
    if (weight == 0)
        return;
    unsigned way = way_find(b, hash);
    if (way == KEY_SKETCH_WAYS) {
        way = way_lightest(b);
        b->hashes[way] = hash;
        b->errors[way] = b->weights[way];
        struct key_sketch_name *stored = &sketch->names[hash % KEY_SKETCH_BUCKETS][way];
        stored->len = name.len;
        if (name.len > 0)
            memcpy(stored->bytes, name.data,
                   name.len < KEY_SKETCH_NAME_MAX ? name.len : KEY_SKETCH_NAME_MAX);
    }
    b->weights[way] += weight;
}

size_t key_sketch_merge(const struct key_sketch *sketch, unsigned bucket, struct key_weight *sums,
                        size_t count)
{
    const struct key_sketch_bucket *b = &sketch->buckets[bucket];
    for (unsigned way = 0; way < KEY_SKETCH_WAYS; way++) {
        if (b->weights[way] == 0)
            continue;
        size_t at = 0;
        while (at < count && sums[at].hash != b->hashes[way])
            at++;
        if (at == count)
            sums[count++] = (struct key_weight){.hash = b->hashes[way]};
        sums[at].weight += b->weights[way] - b->errors[way];
    }
    return count;
}

const struct key_sketch_name *key_sketch_name(const struct key_sketch *sketch, uint64_t hash)
{
    unsigned way = way_find(&sketch->buckets[hash % KEY_SKETCH_BUCKETS], hash);
    return way < KEY_SKETCH_WAYS ? &sketch->names[hash % KEY_SKETCH_BUCKETS][way] : NULL;
}
