/* The result of a command that computes a sorted set. Rows are collected in any order and sorted
 * once. They then become a reply, or build a set from left to right.
 *
 * Rows borrow their members from the call's keys, which must not change meanwhile. All functions
 * may yield. They return false or NULL when out of memory. Owner: the call. */
#pragma once
#include "zset_args.h"

struct zset_result_row {
    double score;
    const uint8_t *member;
    uint32_t len, hash;
};

/* Initialise with only the call, and optionally the least number of rows to expect. */
struct zset_rows {
    struct call *call;
    size_t expected;
    struct zset_result_row *rows;
    size_t count, capacity;  /* the capacity is a power of two */
    size_t longest;          /* the length of the longest member */
    uint32_t *slots;         /* for merging: 2 * capacity row numbers from 1, by linear probing */
    struct row_texts *texts; /* members that their sets store as integers */
};

/* Adds a member that is absent. */
bool zset_rows_add(struct zset_rows *r, const struct zset_item *item);
/* Returns the address of the member's score, which is NaN if the member is new. Do not use it
 * together with zset_rows_add(). */
double *zset_rows_merge(struct zset_rows *r, const struct zset_item *item);

/* After either of these two, the rows can only be freed. A failure has replied nothing. */
bool zset_rows_reply(struct zset_rows *r, bool with_scores);
struct zset *zset_rows_build(struct zset_rows *r);
void zset_rows_free(struct zset_rows *r);
