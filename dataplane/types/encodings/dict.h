/* Hash table of byte strings, with optional values and expiry times, for hashes and sets that have
 * outgrown their compact form (ADR 54).
 *
 * A bucket is one allocation that packs about eight elements. The table grows and shrinks by one
 * bucket at a time, so every change does a bounded amount of work.
 *
 * A key is followed by its value in memory. Any change invalidates the slices of all elements of up
 * to DICT_PACKED_MAX bytes. A longer element keeps its address until it is itself replaced, deleted
 * or defragmented.
 *
 * Owner: the holder of the object's lock. Functions that take a const dict write nothing to it. */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include "frozen_mark.h"
#include "pace.h"
#include "rng.h"
#include "slice.h"

#define DICT_PACKED_MAX 128
#define DICT_SLICE_MAX UINT32_MAX

/* An expiry time is from 0 to 2^47 - 1, or one of these. An element is due once its time is less
 * than the current time. The dict never deletes or hides a due element by itself. */
#define DICT_EXPIRY_NONE (-1)
#define DICT_EXPIRY_KEEP (-2) /* as an argument: an existing element keeps its time */

static inline bool dict_is_due(int64_t expiry_ms, int64_t now_ms)
{
    return expiry_ms != DICT_EXPIRY_NONE && expiry_ms < now_ms;
}

struct dict;

struct dict_item {
    struct slice key, value;
    int64_t expiry_ms;
};

/* After DICT_NO_MEMORY the elements are unchanged, but dict_mem_bytes() may differ. */
enum dict_result { DICT_ADDED, DICT_UPDATED, DICT_NO_MEMORY, DICT_ABSENT };

/* Only a dict with values can have expiry times. Both return NULL when out of memory. */
struct dict *dict_new(bool with_values);
struct dict *dict_copy(const struct dict *d, const struct pace *pace);
void dict_free(struct dict *d);
/* Frees about budget elements. Returns true when the dict itself is gone. Nothing else may be done
 * with a dict after the first call. */
bool dict_free_some(struct dict *d, uint32_t budget);

/* For the hash or set that the dict belongs to. The dict itself ignores it. */
struct frozen_mark *dict_mark(struct dict *d);

size_t dict_count(const struct dict *d);
uint64_t dict_buckets(const struct dict *d);
size_t dict_mem_bytes(const struct dict *d);

/* Returns false if the key is absent. item may be NULL. */
bool dict_find(const struct dict *d, struct slice key, struct dict_item *item);
/* Adds or replaces an element. Its key and value must not lie in the dict. */
enum dict_result dict_store(struct dict *d, const struct dict_item *item);
static inline enum dict_result dict_put(struct dict *d, struct slice key, struct slice value)
{
    return dict_store(d, &(struct dict_item){key, value, DICT_EXPIRY_NONE});
}
/* Sets an element's expiry time. Removing it cannot fail. */
enum dict_result dict_expire(struct dict *d, struct slice key, int64_t expiry_ms);
/* Returns false if the key is absent. It cannot fail, and key may lie in the dict. */
bool dict_delete(struct dict *d, struct slice key);

/* Overlaps the cache misses of the coming accesses to keys[0], keys[stride] and so on. It takes at
 * most DICT_BATCH of the count keys, and pays only if dict_is_large(). */
#define DICT_BATCH 16
void dict_prefetch(const struct dict *d, const struct slice *keys, size_t count, size_t stride);
bool dict_is_large(const struct dict *d);

/* Invariants, for tests and fuzzers. */
void dict_validate(const struct dict *d);

/* ---- dict_walk.c ---- */

/* Calls each() for the elements of one bucket, or for a part of them if they are large. Returns the
 * next cursor, or 0 at the end. An element that exists from the first call (cursor 0) to the last
 * is visited exactly once, whatever changes in between. A cursor is valid in every dict of the
 * process. each() must not change the dict. */
uint64_t dict_scan(const struct dict *d, uint64_t cursor,
                   void (*each)(void *arg, const struct dict_item *item), void *arg);
/* Returns true if a scan that has returned cursor is past the position of key. */
bool dict_scan_has_passed(uint64_t cursor, struct slice key);

/* All elements; the dict must not change meanwhile. */
struct dict_iter {
    const struct dict *dict;
    uint64_t bucket;
    uint32_t next_slot, left;
};
static inline void dict_iter_init(struct dict_iter *it, const struct dict *d)
{
    *it = (struct dict_iter){.dict = d};
}
/* Returns false at the end. */
bool dict_iter_next(struct dict_iter *it, struct dict_item *item);

/* Returns a random element, each with the same probability. The dict is not empty. */
struct dict_item dict_random(const struct dict *d, struct rng *rng);

/* Draws count distinct random elements; the dict must not change meanwhile. Most of the elements
 * that are not due must remain undrawn, or it becomes slow. */
struct dict_sample;
/* Returns NULL when out of memory. Free the result with free(). */
struct dict_sample *dict_sample_new(const struct dict *d, uint64_t count, const struct pace *pace);
/* Skips elements that are due at now_ms. Returns false after count elements. */
bool dict_sample_next(struct dict_sample *s, struct rng *rng, int64_t now_ms,
                      struct dict_item *item);

/* ---- dict_times.c ---- */

struct dict_times {
    int64_t first_ms, last_ms; /* INT64_MAX and DICT_EXPIRY_NONE if count is 0 */
    uint64_t count;            /* of the elements that have an expiry time */
};
const struct dict_times *dict_times(const struct dict *d);
/* Replaces dict_iter_next() for a whole iteration, which then visits only the due elements. */
bool dict_iter_next_due(struct dict_iter *it, int64_t now_ms, struct dict_item *item);
/* Returns the number of due elements. It reads only groups of buckets that have both due and later
 * times, and returns UINT64_MAX instead of taking more than steps_max steps of about 100 ns. */
uint64_t dict_count_due(const struct dict *d, int64_t now_ms, uint64_t steps_max,
                        const struct pace *pace);
