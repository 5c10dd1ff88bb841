/* Adds the members of one command to a sorted set, with the results of zset_add().
 *
 * In a listpack, each insertion would search from the start, parse scores and resize the block. New
 * members therefore wait in the adder, which sorts them and inserts them in one pass. They must
 * stay valid until then, and nothing else may use the set before zset_adder_flush().
 *
 * Owner: one command. The functions are in zset.c. */
#pragma once
#include "listpack_finder.h"
#include "zset.h"
#include "zset_compact.h"

struct zset_adder {
    struct zset *zset;
    const struct type_limits *limits;
    size_t expected;     /* members that are still to come */
    size_t count, bytes; /* of the waiting pairs */
    struct listpack_finder finder;
    struct name_filter names;                       /* of the waiting pairs, if there are any */
    struct compact_pair waiting[COMPACT_MERGE_MAX]; /* in the set's order */
};

void zset_adder_init(struct zset_adder *a, struct zset *z, const struct type_limits *limits,
                     size_t expected);
/* After ZSET_NO_MEMORY, earlier members for which it returned ZSET_ADDED may be missing too. */
enum zset_result zset_adder_add(struct zset_adder *a, struct slice member,
                                struct zset_change *change);
/* Inserts the waiting members. Returns false when out of memory, with only some of them inserted.
 */
bool zset_adder_flush(struct zset_adder *a);
