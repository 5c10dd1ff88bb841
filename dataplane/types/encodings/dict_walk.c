/* Scans, iteration and random elements of a dict. */
#include <stdlib.h>
#include "dict_private.h"
#include "keyhash.h"

#define SLOTS_AHEAD 2
/* A scan takes a bucket with more bytes of long elements in 2^SCAN_PART_BITS steps. */
#define SCAN_BYTES_MAX THRESHOLD(STEPS, 16384u, 128u)
#define SCAN_PART_BITS 4

/* Starts to fetch the bucket's long elements, and returns their bytes. */
static hot_inline size_t long_prefetch(dict_bucket b)
{
    size_t bytes = 0;
    for (unsigned i = 0; i < bucket_count(b); i++) {
        if (likely_false(bucket_is_long(b, i))) {
            __builtin_prefetch(bucket_long(b, i)->bytes);
            bytes += long_cell_bytes(bucket_long(b, i));
        }
    }
    return bytes;
}

static uint64_t reverse_bits(uint64_t v)
{
    v = (v >> 1 & 0x5555555555555555u) | (v & 0x5555555555555555u) << 1;
    v = (v >> 2 & 0x3333333333333333u) | (v & 0x3333333333333333u) << 2;
    v = (v >> 4 & 0x0F0F0F0F0F0F0F0Fu) | (v & 0x0F0F0F0F0F0F0F0Fu) << 4;
    return __builtin_bswap64(v);
}

/* The cursor counts in reversed bits. The hashes of a bucket share their low bits, so they are one
 * range of reversed hashes, and each step visits the range from the cursor to the next cursor. */
uint64_t dict_scan(const struct dict *d, uint64_t cursor,
                   void (*each)(void *arg, const struct dict_item *item), void *arg)
{
    struct dict_place p = place_of(d, cursor);
    unsigned bits = p.bits + (long_prefetch(p.word) > SCAN_BYTES_MAX ? SCAN_PART_BITS : 0);
    uint64_t span = bits < 64 ? UINT64_MAX >> bits : 0;
    uint64_t first = reverse_bits(cursor), last = first | span, next = reverse_bits(last + 1);
    bool whole = bits == p.bits && (first & span) == 0;
    __builtin_prefetch(slot_at(d, root_of(d, reverse_bits(last + span + 2))));
    bucket_prefetch(bucket_in(*slot_at(d, root_of(d, next))));
    for (unsigned i = 0; i < bucket_count(p.word); i++) {
        struct dict_item item;
        if (!whole && reverse_bits(bucket_hash(p.word, i)) - first > last - first)
            continue;
        bucket_read(p.word, i, &item);
        each(arg, &item);
    }
    return next;
}

bool dict_scan_has_passed(uint64_t cursor, struct slice key)
{
    return reverse_bits(key_hash(key)) < reverse_bits(cursor);
}

static hot_noinline bool iter_advance(struct dict_iter *it)
{
    const struct dict *d = it->dict;
    while (it->left == 0 && it->next_slot < d->slots) {
        if (it->next_slot + SLOTS_AHEAD < d->slots)
            bucket_prefetch(bucket_in(*slot_at(d, it->next_slot + SLOTS_AHEAD)));
        it->bucket = bucket_in(*slot_at(d, it->next_slot++));
        it->left = bucket_count(it->bucket);
    }
    if (d->mem_bytes > d->count * DICT_PACKED_MAX)
        (void)long_prefetch(it->bucket);
    return it->left > 0;
}

bool dict_iter_next(struct dict_iter *it, struct dict_item *item)
{
    if (it->left == 0 && !iter_advance(it))
        return false;
    bucket_read(it->bucket, --it->left, item);
    return true;
}

/* ---- random elements ---- */

/* Every slot has BUCKET_ELEMENTS_MAX positions, and a draw is repeated until it hits an occupied
 * one. That is uniform, and reads only the directory. */
struct draw {
    uint64_t position;
    dict_bucket bucket;
};

/* Returns a position below bound, with a bias of at most bound / 2^64. Most draws are repeated, so
 * they come from a generator whose state is one register (wyrand, by Wang Yi). */
static inline uint64_t position_draw(uint64_t *state, uint64_t bound)
{
    *state += UINT64_C(0xA0761D6478BD642F);
    unsigned __int128 mix = (unsigned __int128)*state * (*state ^ UINT64_C(0xE7037ED1A0B428DB));
    uint64_t random = (uint64_t)(mix >> 64) ^ (uint64_t)mix;
    return (uint64_t)((unsigned __int128)random * bound >> 64);
}

static inline void draws_fill(const struct dict *d, struct rng *rng, struct draw *draws,
                              unsigned count)
{
    CHECK(d->count > 0);
    uint64_t state = rng_next(rng), bound = (uint64_t)d->slots * BUCKET_ELEMENTS_MAX;
    for (unsigned found = 0; found < count;) {
        uint64_t position = position_draw(&state, bound);
        dict_bucket b = bucket_in(*slot_at(d, (uint32_t)(position / BUCKET_ELEMENTS_MAX)));
        draws[found] = (struct draw){position, b};
        found += position % BUCKET_ELEMENTS_MAX < bucket_count(b);
    }
}

struct dict_item dict_random(const struct dict *d, struct rng *rng)
{
    struct draw draw;
    struct dict_item item;
    draws_fill(d, rng, &draw, 1);
    bucket_prefetch(draw.bucket);
    bucket_read(draw.bucket, (unsigned)(draw.position % BUCKET_ELEMENTS_MAX), &item);
    return item;
}

struct dict_sample {
    const struct dict *dict;
    uint64_t left;
    unsigned ready, taken_bits;
    struct draw draws[DICT_BATCH];
    uint64_t taken[]; /* positions plus 1, with linear probing */
};

struct dict_sample *dict_sample_new(const struct dict *d, uint64_t count, const struct pace *pace)
{
    enum { CLEARED = 32 }; /* in one step; the smallest table */
    unsigned bits = 64 - (unsigned)__builtin_clzll(2 * count | (CLEARED - 1));
    struct dict_sample *s = malloc(sizeof(*s) + (sizeof(s->taken[0]) << bits));
    if (!s)
        return NULL;
    s->dict = d;
    s->left = count;
    s->ready = 0;
    s->taken_bits = bits;
    for (uint64_t i = 0; i >> bits == 0; i += CLEARED) {
        memset(&s->taken[i], 0, CLEARED * sizeof(s->taken[0]));
        pace_step(pace, 1);
    }
    return s;
}

static hot_noinline void sample_refill(struct dict_sample *s, struct rng *rng)
{
    s->ready = s->left < DICT_BATCH ? (unsigned)s->left : DICT_BATCH;
    draws_fill(s->dict, rng, s->draws, s->ready);
    for (const struct draw *draw = s->draws; draw < s->draws + s->ready; draw++)
        __builtin_prefetch(
            bucket_cell(draw->bucket, (unsigned)(draw->position % BUCKET_ELEMENTS_MAX)));
}

/* Returns false if the position has been taken before. */
static bool sample_take(struct dict_sample *s, uint64_t position)
{
    uint64_t at = position * UINT64_C(0x9e3779b97f4a7c15) >> (64 - s->taken_bits);
    for (; s->taken[at]; at = (at + 1) % (UINT64_C(1) << s->taken_bits))
        if (s->taken[at] == position + 1)
            return false;
    s->taken[at] = position + 1;
    s->left--;
    return true;
}

bool dict_sample_next(struct dict_sample *s, struct rng *rng, int64_t now_ms,
                      struct dict_item *item)
{
    while (s->left > 0) {
        if (s->ready == 0)
            sample_refill(s, rng);
        struct draw draw = s->draws[--s->ready];
        bucket_read(draw.bucket, (unsigned)(draw.position % BUCKET_ELEMENTS_MAX), item);
        if (!dict_is_due(item->expiry_ms, now_ms) && sample_take(s, draw.position))
            return true;
    }
    return false;
}
