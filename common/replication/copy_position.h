/* How far a copy of a shard's data has come, so that a shard can resume from its most complete copy
 * (docs/internals/sync-replication.md). The position is stored with the data, so a truncated file
 * has an earlier one:
 *
 *   RDB file   the auxiliary field COPY_POSITION_AUX, with LABEL:OFFSET
 *   AOF        #COPY:LABEL:OFFSET   the position here, which the following commands advance
 *              #COPY                the following commands do not advance it
 *
 * Each file of the AOF begins as after the second annotation. Redis and Valkey skip both.
 *
 * The functions without a tracker are pure. */
#pragma once
#include <stdatomic.h>
#include <stdint.h>
#include "slice.h"

#define COPY_POSITION_AUX "slotwire-copy"
constexpr size_t COPY_TEXT_SIZE = 64;

/* All zero: unknown. */
struct copy_position {
    uint64_t label;  /* names a shard and a term; only the cluster interprets it */
    uint64_t offset; /* in the replication log of that term */
};

/* Returns false, and changes nothing, if the text is invalid. */
bool copy_position_parse(struct slice text, struct copy_position *position);
/* Each returns a slice of `text`. The annotation for label 0 is the one without a position. */
struct slice copy_position_print(struct copy_position position, char text[COPY_TEXT_SIZE]);
struct slice copy_annotation_print(struct copy_position position, char text[COPY_TEXT_SIZE]);

/* Follows the position through one file of the AOF. */
struct copy_cursor {
    struct copy_position position;
    bool advances;
    uint64_t file_offset; /* up to which the position accounts for the file */
};

/* The file has only commands from the cursor up to file_offset. */
void copy_cursor_advance(struct copy_cursor *cursor, uint64_t file_offset);
/* Takes any annotation, without its line end. It ends at file_offset, and begins at the cursor. */
void copy_cursor_annotate(struct copy_cursor *cursor, struct slice line, uint64_t file_offset);

/* The position of the data in memory. Writers: the control thread, and an lcore that replaces the
 * data; never both at a time. Readers: any thread.
 *
 * Memory ordering: `label` is stored with release after the fixed position, and loaded with acquire
 * before it. */
struct copy_tracker {
    _Atomic(uint64_t) label; /* the data follows the replication log in this term; 0: it does not */
    _Atomic(uint64_t) fixed_label, fixed_offset; /* the position while label is 0 */
};

/* The data is at this position, whatever the log adds, such as expiries after a restart. */
void copy_tracker_fix(struct copy_tracker *tracker, struct copy_position position);
void copy_tracker_follow(struct copy_tracker *tracker, uint64_t label);
struct copy_position copy_tracker_get(const struct copy_tracker *tracker, uint64_t log_end);
