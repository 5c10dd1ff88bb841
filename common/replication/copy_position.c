#include "copy_position.h"
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include "numbers.h"

#define ANNOTATION "#COPY"
#define HISTORY "#HISTORY"
#define RESUME "#RESUME"
#define LOCAL "#LOCAL"

bool copy_position_parse(struct slice text, struct copy_position *position)
{
    const uint8_t *colon = text.len > 0 ? memchr(text.data, ':', text.len) : nullptr;
    if (!colon)
        return false;
    size_t label_len = (size_t)(colon - text.data);
    struct copy_position parsed;
    if (!parse_u64(slice_from(text.data, label_len), &parsed.label) ||
        !parse_u64(slice_from(colon + 1, text.len - label_len - 1), &parsed.offset))
        return false;
    *position = parsed;
    return true;
}

struct slice copy_position_print(struct copy_position position, char text[COPY_TEXT_SIZE])
{
    (void)snprintf(text, COPY_TEXT_SIZE, "%" PRIu64 ":%" PRIu64, position.label, position.offset);
    return slice_str(text);
}

struct slice copy_annotation_print(struct copy_position position, char text[COPY_TEXT_SIZE])
{
    if (position.label == 0)
        return slice_str(ANNOTATION "\r\n");
    (void)snprintf(text, COPY_TEXT_SIZE, ANNOTATION ":%" PRIu64 ":%" PRIu64 "\r\n", position.label,
                   position.offset);
    return slice_str(text);
}

struct slice history_annotation_print(const struct copy_history *history, bool is_resumable,
                                      char text[HISTORY_ANNOTATION_SIZE])
{
    char printed[HISTORY_TEXT_SIZE];
    if (history->count == 0)
        return slice_str(HISTORY_ANNOTATION_END);
    (void)copy_history_print(history, printed);
    (void)snprintf(text, HISTORY_ANNOTATION_SIZE, "%s:%s\r\n", is_resumable ? RESUME : HISTORY,
                   printed);
    return slice_str(text);
}

struct slice local_annotation_print(size_t len, char text[COPY_TEXT_SIZE])
{
    (void)snprintf(text, COPY_TEXT_SIZE, LOCAL ":%zu\r\n", len);
    return slice_str(text);
}

static void history_forget(struct copy_cursor *cursor)
{
    cursor->history = (struct copy_history){0};
    cursor->history_advances = cursor->is_resumable = false;
}

void copy_cursor_advance(struct copy_cursor *cursor, uint64_t file_offset)
{
    uint64_t bytes = file_offset - cursor->file_offset;
    /* The cursor has passed annotations of a transaction that the file does not complete. */
    bool retreats = file_offset < cursor->file_offset;
    uint64_t local = bytes < cursor->local_bytes ? bytes : cursor->local_bytes;
    cursor->file_offset = file_offset;
    cursor->local_bytes -= local;
    bytes -= local;
    if (cursor->advances)
        cursor->position.offset += bytes;
    cursor->has_no_data &= bytes == 0;
    if (retreats || (bytes > 0 && !cursor->history_advances))
        history_forget(cursor);
    if (cursor->history_advances) {
        cursor->history.branches[0].end += bytes;
        cursor->history_bytes += bytes;
    }
}

/* Returns false if the line does not begin with that text. */
static bool value_find(struct slice line, const char *head, struct slice *value)
{
    size_t len = strlen(head);
    if (line.len <= len || memcmp(line.data, head, len) != 0)
        return false;
    *value = slice_from(line.data + len, line.len - len);
    return true;
}

static void history_take(struct copy_cursor *cursor, struct slice text, bool is_resumable)
{
    const struct copy_history stated = copy_history_parse(text);
    bool is_first = cursor->history_file_offset == 0 && stated.count > 0;
    bool lacks_base = is_first && cursor->has_no_data && stated.branches[0].end > 0;
    bool differs =
        is_first && cursor->history.count > 0 && !history_continues(&cursor->history, &stated);
    cursor->is_mismatched |= lacks_base || differs;
    if (lacks_base || (differs && history_compare(&cursor->history, &stated) == HISTORY_BEHIND))
        cursor->gap_file_offset = cursor->file_offset;
    cursor->history = cursor->is_mismatched ? (struct copy_history){0} : stated;
    cursor->history_advances = cursor->history.count > 0;
    cursor->is_resumable = is_resumable && cursor->history_advances;
    cursor->history_file_offset = cursor->file_offset;
    cursor->history_bytes = cursor->local_bytes = 0;
}

void copy_cursor_annotate(struct copy_cursor *cursor, struct slice line, uint64_t file_offset)
{
    struct slice value;
    cursor->file_offset = file_offset;
    if (slice_equal(line, slice_str(ANNOTATION)))
        cursor->advances = false;
    else if (value_find(line, ANNOTATION ":", &value))
        cursor->advances = copy_position_parse(value, &cursor->position);
    else if (slice_equal(line, slice_str(HISTORY)))
        cursor->history_advances = cursor->is_resumable = false;
    else if (value_find(line, HISTORY ":", &value))
        history_take(cursor, value, false);
    else if (value_find(line, RESUME ":", &value))
        history_take(cursor, value, true);
    else if (value_find(line, LOCAL ":", &value) && !parse_u64(value, &cursor->local_bytes))
        history_forget(cursor);
}

void copy_cursor_rewind(struct copy_cursor *cursor)
{
    *cursor = (struct copy_cursor){.position = cursor->position,
                                   .history = cursor->history,
                                   .has_no_data = cursor->has_no_data,
                                   .is_mismatched = cursor->is_mismatched};
}

void copy_cursor_finish(struct copy_cursor *cursor, uint64_t heartbeat_bytes, uint64_t foreign_end)
{
    struct history_branch *newest = &cursor->history.branches[0];
    if (foreign_end >= cursor->gap_file_offset)
        cursor->gap_file_offset = 0;
    if (foreign_end > 0 && foreign_end >= cursor->history_file_offset)
        history_forget(cursor);
    else if (cursor->history_bytes > heartbeat_bytes)
        newest->written = newest->end - heartbeat_bytes;
}

void copy_tracker_fix(struct copy_tracker *tracker, struct copy_position position)
{
    atomic_store_explicit(&tracker->fixed_label, position.label, memory_order_relaxed);
    atomic_store_explicit(&tracker->fixed_offset, position.offset, memory_order_relaxed);
    atomic_store_explicit(&tracker->label, 0, memory_order_release);
}

void copy_tracker_follow(struct copy_tracker *tracker, uint64_t label)
{
    atomic_store_explicit(&tracker->label, label, memory_order_release);
}

struct copy_position copy_tracker_get(const struct copy_tracker *tracker, uint64_t log_end)
{
    uint64_t label = atomic_load_explicit(&tracker->label, memory_order_acquire);
    if (label != 0)
        return (struct copy_position){label, log_end};
    return (struct copy_position){
        atomic_load_explicit(&tracker->fixed_label, memory_order_relaxed),
        atomic_load_explicit(&tracker->fixed_offset, memory_order_relaxed)};
}
