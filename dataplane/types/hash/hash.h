/* A hash: fields with values, as a listpack of pairs in insertion order while small, else as a
 * dict. The limits are Redis' (hash-max-listpack-entries, hash-max-listpack-value); a hash never
 * goes back to a listpack. Beyond those limits, a hash with few bytes is still stored as a
 * listpack, but reports the encoding of a dict (FORM_LISTPACK_TABLE in container.h).
 *
 * A field's TTL is stored in its dict element, or next to a listpack (pair_times.h). An expired
 * field stays until it is deleted (field_expiry.h). The functions that end in _seen skip such
 * fields.
 *
 * Owner: whoever holds the key's lock. Slices and iterators are void after a change. */
#pragma once
#include "check.h"
#include "container.h"
#include "dict.h"
#include "listpack_finder.h"
#include "numbers.h"
#include "object.h"
#include "pair_times.h"

struct hash; /* see container.h */

struct hash_item {
    struct slice field, value;
    int64_t expiry_ms; /* or EXPIRY_NONE */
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

/* An expiry time is a Unix time in ms. It has passed when it is less than now_ms. */
#define HASH_TIME_MAX ((INT64_C(1) << 46) - 1) /* as Redis */
#define HASH_TIME_KEEP DICT_EXPIRY_KEEP
/* As now_ms: no time has passed, all fields are seen. */
#define HASH_SEE_ALL INT64_MIN

/* After HASH_NO_MEMORY the fields are unchanged, but the encoding and memory may differ. */
enum hash_result {
    HASH_ADDED = DICT_ADDED,
    HASH_UPDATED = DICT_UPDATED,
    HASH_NO_MEMORY = DICT_NO_MEMORY,
    HASH_ABSENT = DICT_ABSENT,
};
/* Sets a field, whose expiry time may be EXPIRY_NONE or HASH_TIME_KEEP. */
enum hash_result hash_store(struct hash *h, const struct dict_item *pair,
                            const struct type_limits *limits);
/* Sets a field and removes its TTL. */
static inline enum hash_result hash_set(struct hash *h, struct slice field, struct slice value,
                                        const struct type_limits *limits)
{
    return hash_store(h, &(struct dict_item){field, value, EXPIRY_NONE}, limits);
}
/* Sets a field and keeps its TTL. */
static inline enum hash_result hash_set_value(struct hash *h, struct slice field,
                                              struct slice value, const struct type_limits *limits)
{
    return hash_store(h, &(struct dict_item){field, value, HASH_TIME_KEEP}, limits);
}
/* Sets the expiry time of an existing field. It cannot fail for EXPIRY_NONE. */
enum hash_result hash_expire(struct hash *h, struct slice field, int64_t expiry_ms);
/* Gives an empty hash count fields in one step: pairs holds each field followed by its value, and
 * expiry_ms may be EXPIRY_NONE. The result is that of as many hash_store() calls. Returns false,
 * with the hash still empty, if a field is repeated, the pairs do not make a short listpack, or
 * memory is short; the caller then uses hash_store(). The hash may then have become the table that
 * those calls need. */
bool hash_fill(struct hash *h, const struct slice *pairs, size_t count, int64_t expiry_ms,
               const struct type_limits *limits);
/* Like hash_set() for some leading pairs whose fields exist in a long listpack, which then moves
 * its bytes only once. Returns their number, which may be 0. */
size_t hash_update(struct hash *h, const struct slice *pairs, size_t count,
                   const struct type_limits *limits);
/* These return false if there is no such field. The first does not set item->field. value may lie
 * in text. */
bool hash_lookup(const struct hash *h, struct slice field, struct hash_item *item);
bool hash_get_seen(const struct hash *h, int64_t now_ms, struct slice field, struct slice *value,
                   char text[NUMBER_TEXT_SIZE]);
static inline bool hash_get(const struct hash *h, struct slice field, struct slice *value,
                            char text[NUMBER_TEXT_SIZE])
{
    return hash_get_seen(h, HASH_SEE_ALL, field, value, text);
}
/* Returns EXPIRY_NONE if the field has no TTL or does not exist. */
int64_t hash_time(const struct hash *h, struct slice field);
/* field may lie in the hash. */
bool hash_delete(struct hash *h, struct slice field);
/* Gives it the encoding of a dict, if it does not have it. False: no memory. */
bool hash_convert(struct hash *h);
/* A copy; NULL: no memory. */
struct hash *hash_copy(const struct hash *h, const struct pace *pace);

/* Speeds up a command that names several fields of one hash. While a cursor is in use, the hash may
 * change only through it. The functions behave like those without the suffix. */
struct hash_cursor {
    uint32_t time_row;
    struct listpack_finder finder;
};
/* fields is about the number that the command names. */
static inline void hash_cursor_init(struct hash_cursor *at, size_t fields)
{
    at->time_row = 0;
    listpack_finder_init(&at->finder, fields);
}
enum hash_result hash_store_at(struct hash *h, struct hash_cursor *at, const struct dict_item *pair,
                               const struct type_limits *limits);
enum hash_result hash_expire_at(struct hash *h, struct hash_cursor *at, struct slice field,
                                int64_t expiry_ms);
bool hash_lookup_at(const struct hash *h, struct hash_cursor *at, struct slice field,
                    struct hash_item *item);
/* Sets only item->value. */
bool hash_get_seen_at(const struct hash *h, struct hash_cursor *at, int64_t now_ms,
                      struct slice field, struct hash_item *item);
bool hash_delete_at(struct hash *h, struct hash_cursor *at, struct slice field);

/* All pairs; item lives until the next call or change. */
struct hash_iter {
    const uint8_t *lp, *p;
    struct pair_times times;
    uint32_t time_index;
    struct dict_iter dict;   /* dict.dict is NULL for a listpack */
    int64_t now_ms;          /* fields whose time has passed then are left out … */
    const struct pace *pace; /* … which may be many in a row */
};
void hash_iter_init(struct hash_iter *it, const struct hash *h);
void hash_iter_init_seen(struct hash_iter *it, const struct hash *h, int64_t now_ms,
                         const struct pace *pace);
bool hash_iter_next(struct hash_iter *it, struct hash_item *item);

/* Draws one of the pairs that are seen, each with the same probability. It retries until it finds
 * one, so a large share of the pairs must be seen. */
void hash_random_seen(const struct hash *h, int64_t now_ms, struct rng *rng,
                      struct hash_item *item);
/* As dict_scan(); a listpack is passed over whole in one call. */
uint64_t hash_scan(const struct hash *h, uint64_t cursor,
                   void (*each)(void *arg, const struct dict_item *item), void *arg);

/* ---- hash_ttl.c ---- */

static inline bool hash_has_times(const struct hash *h)
{
    struct container c = container_get(h);
    if (c.form == FORM_TABLE)
        return likely_false(dict_times(c.body)->count > 0);
    return likely_false(pair_times_bytes(c) > 0);
}
/* Returns the earliest expiry time, or INT64_MAX. */
int64_t hash_time_first(const struct hash *h);

/* Returns the number of expired fields, or HASH_PASSED_MANY if counting them needs time slices.
 * That happens only while they are mixed with fields that expire later. */
#define HASH_PASSED_MANY (UINT64_C(1) << 40)
uint64_t hash_passed(const struct hash *h, int64_t now_ms);
uint64_t hash_count_seen(const struct hash *h, int64_t now_ms, const struct pace *pace);
/* Replaces hash_iter_next() for a whole iteration, which then visits only the expired fields. It
 * does not set item->value. */
bool hash_iter_next_passed(struct hash_iter *it, int64_t now_ms, struct hash_item *item);
/* Deletes the first HASH_PASSED_BATCH fields of that iteration, and returns their number. */
#define HASH_PASSED_BATCH 32
uint32_t hash_delete_passed(struct hash *h, int64_t now_ms);

/* Invariants, for tests and fuzzers. */
void hash_validate(const struct hash *h);
