/* What the files of the sorted set commands have in common: their arguments, and replies of
 * members.
 */
#pragma once
#include "aggregate.h"
#include "zset.h"

static inline bool zset_find(struct call *c, const struct key *key, struct aggregate *a)
{
    return aggregate_find(c, key, OBJ_ZSET, a);
}

static inline uint64_t zset_length(const struct aggregate *a)
{
    return a->object ? zset_count(a->object) : 0;
}

/* "5", "(5", "-inf"; "[a", "(a", "-", "+". False: an error was replied. */
bool arg_score_range(struct call *c, struct slice min, struct slice max,
                     struct zset_score_range *range);
bool arg_lex_range(struct call *c, struct slice min, struct slice max,
                   struct zset_lex_range *range);
/* Negative ranks count from the end; what lies outside is left out. */
struct zset_span rank_span(int64_t start, int64_t stop, uint64_t count);

/* The header before count members, which RESP3 pairs with their scores. */
void reply_members_header(struct call *c, uint64_t count, bool with_scores);
void reply_member(struct call *c, const struct zset_item *item, bool with_scores);
/* The members of a span, the last first if reverse, with their header. */
void reply_span(struct call *c, const struct zset *z, struct zset_span span, bool reverse,
                bool with_scores);

/* Removes a span of the set found as a, and the key when nothing is left; tells of it. */
void span_remove(struct call *c, struct aggregate *a, struct zset_span span, const char *event);
/* Stores a result under key and tells of it; replies with how many members it has. Takes it over.
 * Returns false, after an error reply, if it could not be stored. */
bool zset_store(struct call *c, const struct key *key, struct zset *result, const char *event);

/* ---- zset.c: what ZADD does once its arguments are known ---- */
struct zset_pairs {
    unsigned flags; /* enum zset_flags */
    bool count_all; /* CH: changed scores count, too */
    uint32_t count;
    uint32_t member_first, member_step; /* arguments */
    const double *scores;
};
/* Adds them to keys[0], tells of it, and replies. */
void zset_add_pairs(struct call *c, const struct zset_pairs *pairs);

/* ---- zset_pop.c: taking out members from one end ---- */
struct zset_pop {
    uint64_t count;
    bool highest;
    bool nested; /* each with its score in an array of two */
};
/* Replies with the members, without a header, and removes them. */
void zset_pop(struct call *c, struct aggregate *a, const struct zset_pop *pop);
/* argv[first]: numkeys key … MIN|MAX [COUNT n]. False: an error was replied. */
bool zset_mpop_parse(struct call *c, uint32_t first, struct zset_pop *pop);
/* Pops from the set found as a, and replies with its key, too. */
void zset_mpop_key(struct call *c, struct aggregate *a, const struct zset_pop *pop);
