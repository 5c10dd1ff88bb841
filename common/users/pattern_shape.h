/* A fast matcher for globs of the forms HEAD, HEAD*TAIL and HEAD*PART*TAIL, where each component
 * may be empty or contain "?". This covers most ACL patterns: app:*, *:cart, user:*:name, *{tag}*.
 *
 * The first and last eight bytes of a key nearly always decide the match. They are loaded once and
 * compared with each pattern. Pure. */
#pragma once
#include <stdint.h>
#include "slice.h"

/* The first and last eight bytes of a text. If it is shorter, first is zero-padded at the end and
 * last at the start. */
struct text_ends {
    uint64_t first, last;
};

static inline struct text_ends text_ends_of(struct slice text)
{
    const uint8_t *at = text.data;
    size_t len = text.len;
    struct text_ends ends = {0, 0};
    if (len >= 8) {
        memcpy(&ends.first, at, 8);
        memcpy(&ends.last, at + len - 8, 8);
        return ends;
    }
    if (len >= 4) { /* two halves, which may overlap */
        uint32_t first, last;
        memcpy(&first, at, 4);
        memcpy(&last, at + len - 4, 4);
        ends.first = first | (uint64_t)last << (8 * (len - 4));
    } else if (len > 0) {
        ends.first = at[0] | (uint64_t)at[len / 2] << (8 * (len / 2)) |
                     (uint64_t)at[len - 1] << (8 * (len - 1));
    }
    ends.last = len > 0 ? ends.first << (64 - 8 * len) : 0;
    return ends;
}

struct pattern_shape {
    struct text_ends ends, mask; /* a zero mask byte matches any byte */
    uint32_t len_min;            /* minimum length of a matching text */
    bool has_more;               /* a match also requires pattern_shape_more() */
    bool is_open;                /* the glob has a star */
    uint8_t part_len;
    struct slice head, tail; /* bytes of HEAD and TAIL beyond ends; point into the glob */
    uint64_t part, part_mask;
    uint32_t part_from, part_to; /* minimum distances of PART from the start and the end */
};

/* Compiles glob, which must outlive the shape. Returns false if glob has an unsupported form; the
 * shape then matches nothing. */
bool pattern_shape_of(struct slice glob, struct pattern_shape *shape);

/* The slow path of pattern_shape_matches(). */
bool pattern_shape_more(const struct pattern_shape *shape, struct slice text);
/* Returns the same result as glob_match() with the original glob. ends is text_ends_of(text). */
static inline bool pattern_shape_matches(const struct pattern_shape *shape, struct slice text,
                                         struct text_ends ends)
{
    return (((ends.first ^ shape->ends.first) & shape->mask.first) |
            ((ends.last ^ shape->ends.last) & shape->mask.last)) == 0 &&
           text.len >= shape->len_min && (!shape->has_more || pattern_shape_more(shape, text));
}
