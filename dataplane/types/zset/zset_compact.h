/* A small sorted set: a listpack of pairs, a member and its score as text, in the order of (score,
 * member), as Redis has it. For zset.c and its like.
 *
 * Owner: the holder of the object's lock. A pair is known by the position of its member; positions
 * are void after a change. NULL: there is none. */
#pragma once
#include "listpack.h"

/* The text of a score as a listpack has it, an integer where it can be. Room: DOUBLE_TEXT_SIZE. */
size_t compact_score_format(char *text, double score);

double compact_score(const uint8_t *pair);
/* Returns the score of a score element, and advances *p to the next element or the end marker. */
double compact_score_take(const uint8_t **p);
struct slice compact_member(const uint8_t *pair, char text[NUMBER_TEXT_SIZE]);
static inline const uint8_t *compact_next(const uint8_t *pair)
{
    return listpack_next(listpack_next(pair));
}
/* The pair of a member; rank (may be NULL): pairs before it. */
const uint8_t *compact_find(const uint8_t *lp, struct slice member, uint64_t *rank);

typedef bool (*compact_test)(const void *arg, const uint8_t *pair);
/* Advances *pair to the first pair that fails the test, or to NULL, and returns the distance. All
 * later pairs must fail it too. Only a few pairs are tested, because a test may parse a score. */
uint64_t compact_skip_while(const uint8_t **pair, compact_test test, const void *arg);

/* ---- changing: false: no memory, nothing was changed ---- */
/* Bytes that a pair takes, at most. */
size_t compact_pair_bytes(struct slice member);
bool compact_insert(uint8_t **lp, struct slice member, double score);
/* Like compact_insert(), for a pair that belongs at the end. */
bool compact_append(uint8_t **lp, struct slice member, double score);

#define COMPACT_MERGE_MAX 128
struct compact_pair {
    double score;
    struct slice member;
};
/* Inserts up to COMPACT_MERGE_MAX pairs, which are sorted. A failure may have inserted some. */
bool compact_merge(uint8_t **lp, const struct compact_pair *pairs, size_t count);
/* The pair, which is member's, gets another score. */
bool compact_move(uint8_t **lp, const uint8_t *pair, struct slice member, double score);
/* Does not fail. */
void compact_delete(uint8_t **lp, const uint8_t *pair, size_t pairs);

/* Untrusted text of a score; false: it is not one. */
bool compact_score_parse(struct slice text, double *score);
/* A listpack of pairs, no member twice (listpack_pairs.h): all scores are ones, in the right order.
 */
bool compact_is_sorted(const uint8_t *lp);
/* Invariants, for tests and fuzzers. */
void compact_validate(const uint8_t *lp);
