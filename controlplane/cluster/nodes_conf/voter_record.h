/* The cluster's set of voters (docs/internals/adr/0039-explicit-voters.md), and its text in
 * nodes.conf and on the bus:
 *
 *   register  PROMISED:STAMP:final|joint|forced:VOTERS:FORMER_VOTERS
 *
 * An empty list is the implicit set: the primaries with slots. All zero is the initial state.
 *
 * Pure functions. The text comes from outside the process, so parsing checks all of it. */
#pragma once
#include "sync_record.h"

#define VOTERS_MAX SYNC_WITNESSES_MAX /* every voter is a witness of every shard */

/* A ballot is a count, 34 random bits that make it unique, and two zero bits. The stamp of a record
 * is the ballot that wrote it plus a step, so stamps order the records. Both are below 2^63. */
#define VOTER_COUNT_SHIFT 36
#define VOTER_STEP_MASK UINT64_C(3)
#define VOTER_STAMP_LIMIT (UINT64_C(1) << 63)

enum voter_kind {
    VOTERS_FINAL,
    VOTERS_JOINT,  /* a quorum needs a majority of both lists */
    VOTERS_FORCED, /* final, but written by CLUSTER VOTERS ACCEPT-LOSS without a quorum */
};

struct voter_record {
    uint64_t stamp;
    enum voter_kind kind;
    struct sync_witnesses voters;
    struct sync_witnesses former; /* empty unless the record is joint */
};

/* What a node stores. */
struct voter_register {
    uint64_t promised; /* the highest ballot that it knows, which is at least the record's */
    struct voter_record record;
};

/* Returns true if one of the record's lists is explicit. */
static inline bool voter_record_is_explicit(const struct voter_record *record)
{
    return record->voters.count > 0 || record->former.count > 0;
}

/* Returns true if one of them is the implicit set. */
static inline bool voter_record_uses_implicit(const struct voter_record *record)
{
    return record->voters.count == 0 || (record->kind == VOTERS_JOINT && record->former.count == 0);
}

/* Returns false if the text is invalid. */
bool voter_register_parse(struct slice text, struct voter_register *stored);
/* Appends the text, without a separator. */
void voter_register_print(struct text *out, const struct voter_register *stored);
