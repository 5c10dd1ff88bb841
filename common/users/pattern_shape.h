/* Globs of a common shape, compiled so that a key is compared with them in a few steps: HEAD,
 * HEAD*TAIL or HEAD*PART*TAIL, any of which may be empty, and have "?" in the place of bytes. That
 * is what most patterns of users are: app:*, *:cart, user:*:name, *{tag}*.
 *
 * The first and the last eight bytes of a key decide nearly always. They are taken once, and
 * compared with each pattern. Pure. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "slice.h"

/* The first eight bytes of a text, with zeros behind a short one, and the last eight, with zeros
 * before. */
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
    struct text_ends ends, mask; /* 0 in mask: any byte */
    uint32_t len_min;            /* of what fits */
    bool has_more;               /* what follows, or its length, is to be compared, too */
    bool is_open;                /* there is a star */
    uint8_t part_len;
    struct slice head, tail; /* what the ends do not have of these; in the glob */
    uint64_t part, part_mask;
    uint32_t part_from, part_to; /* so far from both ends of the text it may stand */
};

/* False: the glob is none of these; nothing fits the shape then. Points into it. */
bool pattern_shape_of(struct slice glob, struct pattern_shape *shape);

/* The slow half. */
bool pattern_shape_more(const struct pattern_shape *shape, struct slice text);
/* As glob_match() says of that glob. ends: those of text. */
static inline bool pattern_shape_matches(const struct pattern_shape *shape, struct slice text,
                                         struct text_ends ends)
{
    return (((ends.first ^ shape->ends.first) & shape->mask.first) |
            ((ends.last ^ shape->ends.last) & shape->mask.last)) == 0 &&
           text.len >= shape->len_min && (!shape->has_more || pattern_shape_more(shape, text));
}
