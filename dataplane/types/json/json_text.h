/* Scans canonical JSON text, which is what the parser produces: valid, without white space or
 * duplicate names, and with one spelling for each string and number. Pure.
 *
 * An item is an array element, a member's name or a member's value. A run is a sequence of items,
 * each followed by one terminator: a comma, a colon or the container's closing bracket. */
#pragma once
#include "slice.h"

#define JSON_ESCAPE_MAX 6 /* bytes of the longest canonical escape */

/* Returns the length of the run's first item, without its terminator. */
size_t json_run_first(struct slice run);
/* Returns the offset of the item at that position, or run.len if there is none. */
size_t json_run_offset(struct slice run, size_t position);
size_t json_run_count(struct slice run);
/* Searches the run of a whole object for a quoted name. Returns the offset of the member's value
 * and sets *position to that item's position, or returns 0. */
size_t json_run_find(struct slice run, struct slice name, size_t *position);

/* Writes the canonical form of bytes within a string, and returns its length. */
size_t json_escape(uint8_t *to, struct slice bytes);
/* Removes a prefix from the non-empty content of a string and returns its decoded bytes. They are
 * in the text itself or in *byte. */
struct slice json_unescape_next(struct slice *text, uint8_t *byte);
size_t json_unescaped_len(struct slice text);
/* Returns the byte that a backslash and this letter stand for, or 0. */
uint8_t json_escape_letter(uint8_t letter);
/* Returns the length of the non-ASCII UTF-8 character that starts the text, or 0 if it is invalid.
 */
size_t json_utf8_len(struct slice text);

/* Overlaps the cache misses that a scan would take one after the other. */
static inline void json_text_prefetch(struct slice text)
{
    for (size_t at = 0; at < text.len; at += 64)
        __builtin_prefetch(text.data + at);
}

static inline struct slice json_text_from(struct slice text, size_t offset)
{
    return slice_from(text.data + offset, text.len - offset);
}
