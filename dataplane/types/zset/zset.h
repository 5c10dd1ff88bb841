/* A sorted set: members with scores, in the order of (score, bytes of the member). While it is
 * small a listpack (zset_compact.h), else a table, which is a B+ tree (zset_tree.h). The
 * limits are Redis' (zset-max-listpack-entries, zset-max-listpack-value); a sorted set never goes
 * back to a listpack.
 *
 * Scores are never NaN. In large sets everything about one member costs O(log n), its score O(1).
 * Owner: the holder of the key's lock. Reads do not write. Any attempt to change the set
 * invalidates all its slices and iterators, so a member to add must not lie in it. */
#pragma once
#include "container.h"
#include "dict.h"
#include "numbers.h"
#include "object.h"

struct zset; /* see container.h */
struct listpack_finder;

/* Returns a listpack or a struct zset_tree. */
static inline void *zset_body(const struct zset *z)
{
    return container_get(z).body;
}

struct zset_item {
    struct slice member;
    double score;
    char text[NUMBER_TEXT_SIZE]; /* where an integer is spelled */
};

/* NULL: no memory. */
struct zset *zset_new(void);
void zset_free(struct zset *z);
bool zset_free_some(struct zset *z, uint32_t budget);

enum obj_encoding zset_encoding(const struct zset *z);
size_t zset_count(const struct zset *z);
size_t zset_mem_bytes(const struct zset *z);
/* Returns the approximate number of slots in the member index of a table. */
size_t zset_index_slots(const struct zset *z);

enum zset_flags {
    ZSET_NX = 1 << 0,
    ZSET_XX = 1 << 1,
    ZSET_GT = 1 << 2,   /* existing members change upwards only */
    ZSET_LT = 1 << 3,   /* … downwards only */
    ZSET_INCR = 1 << 4, /* score is added to what there is */
};
enum zset_result {
    ZSET_ADDED,
    ZSET_UPDATED,
    ZSET_SAME,    /* it has that score already */
    ZSET_REFUSED, /* by one of the flags */
    ZSET_NAN,     /* the sum is not a number */
    ZSET_NO_MEMORY,
};
struct zset_change {
    unsigned flags; /* enum zset_flags */
    double score;   /* in: as the flags say; out: what the member has after ADDED, UPDATED, SAME */
};
/* After any other result nothing has changed. */
enum zset_result zset_add(struct zset *z, struct slice member, struct zset_change *change,
                          const struct type_limits *limits);
/* The member's score, which is 0, becomes -0. A small set has that from files only: zset_add()
 * stores it as 0 there, as Redis does. False: no memory. */
bool zset_negate_zero(struct zset *z, struct slice member);
/* False: no member. */
bool zset_remove(struct zset *z, struct slice member);
/* The same for one of several members, which share a finder. Nothing else may change the set. */
bool zset_remove_at(struct zset *z, struct listpack_finder *at, struct slice member);
/* False: no member. */
bool zset_score(const struct zset *z, struct slice member, double *score);
#define ZSET_BATCH 16u
/* Looks up at most ZSET_BATCH members, with overlapping cache misses. An absent one gets NaN. */
void zset_scores(const struct zset *z, const struct slice *members, unsigned count, double *scores);
/* Reads the members at up to ZSET_BATCH ranks, which must exist, in the same way. */
void zset_items_at(const struct zset *z, const uint32_t *ranks, unsigned count,
                   struct zset_item *items);
/* Members before it; false: no member. */
bool zset_rank(const struct zset *z, struct slice member, uint64_t *rank);
/* Becomes a table (nothing to do when it is one). False: no memory. */
bool zset_convert(struct zset *z);
/* The same for an empty set that is about to get count members. */
bool zset_expect(struct zset *z, uint64_t count);
/* Adds a member that follows all others to a set that no key holds yet, without a search. A
 * listpack becomes a table as in zset_add(). Returns false when out of memory. */
bool zset_append(struct zset *z, struct slice member, double score,
                 const struct type_limits *limits);
/* Becomes a listpack if the limits allow it. Without memory it stays as it is. */
void zset_pack(struct zset *z, const struct type_limits *limits, const struct pace *pace);
/* A copy; NULL: no memory. */
struct zset *zset_copy(const struct zset *z, const struct pace *pace);

/* Ranks first to first + count - 1. */
struct zset_span {
    uint64_t first, count;
};
/* All of it must exist. */
void zset_remove_span(struct zset *z, struct zset_span span, const struct pace *pace);

/* Members from a rank on, in order, or backwards. */
struct zset_iter {
    const struct zset *zset;
    const void *at;         /* the next pair of a listpack, or NULL */
    struct zset_leaf *leaf; /* the leaf of a table's next member, or NULL */
    uint32_t index, offset; /* within the leaf */
    bool reverse;
    bool skips_scores; /* the caller may set it if it ignores item->score, to save the parsing */
};
void zset_iter_init(struct zset_iter *it, const struct zset *z, uint64_t rank, bool reverse);
/* False: the end. The member lies in the set or in item->text. */
bool zset_iter_next(struct zset_iter *it, struct zset_item *item);

/* A member, each as likely as any other. Not empty. */
void zset_random(const struct zset *z, struct rng *rng, struct zset_item *item);
/* As dict_scan(), the score as text; a listpack is passed over whole in one call. */
uint64_t zset_scan(const struct zset *z, uint64_t cursor,
                   void (*each)(void *arg, const struct dict_item *item), void *arg);

/* Invariants, for tests and fuzzers. */
void zset_validate(const struct zset *z);

/* ---- zset_range.c: ranges of scores and of members ---- */

struct zset_score_range {
    double min, max;
    bool min_exclusive, max_exclusive;
};
struct zset_span zset_score_span(const struct zset *z, const struct zset_score_range *range);

/* Bounds of members, for sets whose scores are all the same (in others the result is some range).
 */
enum zset_lex_kind { ZSET_LEX_LOWEST, ZSET_LEX_HIGHEST, ZSET_LEX_INCLUSIVE, ZSET_LEX_EXCLUSIVE };
struct zset_lex_bound {
    enum zset_lex_kind kind;
    struct slice text; /* of the last two */
};
struct zset_lex_range {
    struct zset_lex_bound min, max;
};
/* reverse: looked for from the end, which makes a difference in a listpack of unequal scores. */
struct zset_span zset_lex_span(const struct zset *z, const struct zset_lex_range *range,
                               bool reverse);
