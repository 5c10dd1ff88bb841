/* How far a copy of a shard's data has come, so that a shard can resume from its most complete copy
 * (docs/internals/sync-replication.md). The position is stored with the data, so a truncated file
 * has an earlier one:
 *
 *   RDB file   the auxiliary field COPY_POSITION_AUX, with LABEL:OFFSET
 *   AOF        #COPY:LABEL:OFFSET   the position here, which the following commands advance
 *              #COPY                the following commands do not advance it
 *
 * The AOF has the copy's history (copy_history.h) in the same way:
 *
 *   #HISTORY:TEXT   the history here, which the following commands advance
 *   #RESUME:TEXT    the same, and the end of the commands is a position for PSYNC
 *   #HISTORY        neither holds any longer, so a further command makes the history unknown
 *   #LOCAL:LENGTH   that many bytes of commands are not from the log, and advance nothing
 *
 * Each file of the AOF begins as after #COPY and #HISTORY. Redis and Valkey skip all annotations.
 *
 * The functions without a tracker are pure. */
#pragma once
#include <stdatomic.h>
#include <stdint.h>
#include "copy_history.h"
#include "slice.h"

#define COPY_POSITION_AUX "slotwire-copy"
constexpr size_t COPY_TEXT_SIZE = 64;
#define HISTORY_ANNOTATION_END "#HISTORY\r\n"
constexpr size_t HISTORY_ANNOTATION_SIZE = HISTORY_TEXT_SIZE + sizeof(HISTORY_ANNOTATION_END);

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
/* The annotation for an unknown history is HISTORY_ANNOTATION_END. */
struct slice history_annotation_print(const struct copy_history *history, bool is_resumable,
                                      char text[HISTORY_ANNOTATION_SIZE]);
struct slice local_annotation_print(size_t len, char text[COPY_TEXT_SIZE]);

/* Follows the position and the history through one file of the AOF. */
struct copy_cursor {
    struct copy_position position;
    bool advances;
    uint64_t file_offset; /* up to which both account for the file */
    uint64_t local_bytes; /* that are still to come */
    struct copy_history history;
    bool history_advances, is_resumable;
    bool has_no_data;   /* no base and no command precedes the cursor */
    bool is_mismatched; /* a file has not continued the one before it, so no annotation is true */
    uint64_t gap_file_offset; /* of the annotation that shows writes missing before it; 0: none */
    uint64_t history_file_offset; /* of the last annotation with a history */
    uint64_t history_bytes;       /* by which the commands have advanced it */
};

/* Continues in the next file. */
void copy_cursor_rewind(struct copy_cursor *cursor);
/* The file is read, and its commands end in heartbeats of that length. Those up to foreign_end were
 * edited, or are from another server. */
void copy_cursor_finish(struct copy_cursor *cursor, uint64_t heartbeat_bytes, uint64_t foreign_end);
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
