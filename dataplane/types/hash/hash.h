/* A hash: fields with values, as a listpack of pairs in insertion order while small, else as a
 * dict. The limits are Redis' (hash-max-listpack-entries, hash-max-listpack-value); a hash never
 * goes back to a listpack. Beyond those limits, a hash with few bytes is still stored as a
 * listpack, but reports the encoding of a dict (FORM_LISTPACK_TABLE in container.h).
 *
 * Fields with a time to live stand in a sorted set beside the body, the time as their score. It is
 * there while some field has one, so a hash without such fields is as if there were none. Nothing
 * goes by itself: a field whose time has passed is there until somebody deletes it
 * (field_expiry.h). Who must not see it says so: "seen at now_ms".
 *
 * Owner: whoever holds the key's lock. Slices and iterators are void after a change. */
#pragma once
#include "check.h"
#include "container.h"
#include "dict.h"
#include "numbers.h"
#include "object.h"

struct zset;

struct hash; /* see container.h */

struct hash_item {
    struct slice field, value;
    char field_text[NUMBER_TEXT_SIZE],
        value_text[NUMBER_TEXT_SIZE]; /* where integers are spelled */
};

/* NULL: no memory. */
struct hash *hash_new(void);
/* Over bytes that were validated (listpack_pairs.h); takes lp over. NULL: no memory, lp is
 * kept. */
struct hash *hash_from_listpack(uint8_t *lp);
void hash_free(struct hash *h);
bool hash_free_some(struct hash *h, uint32_t budget);

/* ENC_LISTPACK_TIMES or ENC_HASHTABLE_TIMES when fields have times. */
enum obj_encoding hash_encoding(const struct hash *h);
static inline bool hash_is_compact(const struct hash *h)
{
    return container_get(h).form == FORM_LISTPACK;
}
size_t hash_count(const struct hash *h);
size_t hash_mem_bytes(const struct hash *h);

enum hash_result { HASH_ADDED, HASH_UPDATED, HASH_NO_MEMORY };
/* Without memory the field keeps what it had; else it has no time any more. */
enum hash_result hash_set(struct hash *h, struct slice field, struct slice value,
                          const struct type_limits *limits);
/* The same, but it keeps its time. */
enum hash_result hash_set_value(struct hash *h, struct slice field, struct slice value,
                                const struct type_limits *limits);
/* Gives an empty hash count fields in one step: pairs holds each field followed by its value. The
 * result is that of as many hash_set() calls. Returns false, with no change, if a field is
 * repeated, the pairs do not make a short listpack, or memory is short; the caller then uses
 * hash_set(). */
bool hash_fill(struct hash *h, const struct slice *pairs, size_t count,
               const struct type_limits *limits);
/* False: no such field. value may lie in text. */
bool hash_get(const struct hash *h, struct slice field, struct slice *value,
              char text[NUMBER_TEXT_SIZE]);
bool hash_delete(struct hash *h, struct slice field);
/* Gives it the encoding of a dict, if it does not have it. False: no memory. */
bool hash_convert(struct hash *h);
/* A copy; NULL: no memory. */
struct hash *hash_copy(const struct hash *h, const struct pace *pace);

/* All pairs; item lives until the next call or change. */
struct hash_iter {
    const struct hash *hash;
    const uint8_t *p;
    struct dict_iter dict;   /* dict.dict is NULL for a listpack */
    int64_t now_ms;          /* fields whose time has passed then are left out … */
    const struct pace *pace; /* … which may be many in a row */
};
void hash_iter_init(struct hash_iter *it, const struct hash *h);
void hash_iter_init_seen(struct hash_iter *it, const struct hash *h, int64_t now_ms,
                         const struct pace *pace);
bool hash_iter_next(struct hash_iter *it, struct hash_item *item);

/* One pair, each as likely as any other. Not empty. */
void hash_random(const struct hash *h, struct rng *rng, struct hash_item *item);
/* As dict_scan(); a listpack is passed over whole in one call. */
uint64_t hash_scan(const struct hash *h, uint64_t cursor,
                   void (*each)(void *arg, const struct dict_item *item), void *arg);

/* ---- hash_ttl.c: fields with a time to live ---- */

/* Unix time in ms. One has passed when it is less than now. */
#define HASH_TIME_MAX ((INT64_C(1) << 46) - 1) /* as Redis */
/* As now_ms: no time has passed, all fields are seen. */
#define HASH_SEE_ALL INT64_MIN

static inline bool hash_has_times(const struct hash *h)
{
    return likely_false(container_get(h).times_at != 0);
}
/* Of all fields that have one, earliest first; NULL: none has. */
struct zset *hash_ttl(const struct hash *h);
/* EXPIRY_NONE: it has none, or there is no such field. */
int64_t hash_time(const struct hash *h, struct slice field);
/* The earliest; INT64_MAX: none. */
int64_t hash_time_first(const struct hash *h);
/* field is there and gets a time, 0 to HASH_TIME_MAX, or EXPIRY_NONE. False: no memory. */
bool hash_time_set(struct hash *h, struct slice field, int64_t when_ms,
                   const struct type_limits *limits);
/* Deletes the count fields whose times are the earliest. */
void hash_delete_first(struct hash *h, uint64_t count);
/* to, which has the same fields, gets the times of from, which has some. False: no memory. */
bool hash_ttl_copy(struct hash *to, const struct hash *from, const struct pace *pace);

/* How many fields' times have passed. */
uint64_t hash_passed(const struct hash *h, int64_t now_ms);
bool hash_field_passed(const struct hash *h, struct slice field, int64_t now_ms);
static inline uint64_t hash_count_seen(const struct hash *h, int64_t now_ms)
{
    return hash_count(h) - (hash_has_times(h) ? hash_passed(h, now_ms) : 0);
}
static inline bool hash_get_seen(const struct hash *h, int64_t now_ms, struct slice field,
                                 struct slice *value, char text[NUMBER_TEXT_SIZE])
{
    return !(hash_has_times(h) && hash_field_passed(h, field, now_ms)) &&
           hash_get(h, field, value, text);
}
/* As hash_random(), which is repeated until it finds one: for hashes of which a good part is seen.
 * False: there is none. */
bool hash_random_seen(const struct hash *h, int64_t now_ms, struct rng *rng,
                      struct hash_item *item);

/* Invariants, for tests and fuzzers. */
void hash_validate(const struct hash *h);
