#include "copy_position.h"
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include "numbers.h"

#define ANNOTATION "#COPY"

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

void copy_cursor_advance(struct copy_cursor *cursor, uint64_t file_offset)
{
    if (cursor->advances)
        cursor->position.offset += file_offset - cursor->file_offset;
    cursor->file_offset = file_offset;
}

void copy_cursor_annotate(struct copy_cursor *cursor, struct slice line, uint64_t file_offset)
{
    const size_t head_len = strlen(ANNOTATION ":");
    cursor->file_offset = file_offset;
    if (slice_equal(line, slice_str(ANNOTATION)))
        cursor->advances = false;
    else if (line.len > head_len && memcmp(line.data, ANNOTATION ":", head_len) == 0)
        cursor->advances = copy_position_parse(
            slice_from(line.data + head_len, line.len - head_len), &cursor->position);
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
