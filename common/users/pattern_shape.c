#include "pattern_shape.h"

/* ---- compiling ---- */

/* The part of a glob between two stars. */
struct run {
    struct slice text; /* points into the glob, including escapes */
    uint32_t len;
    bool is_plain; /* has no "?" and no escape */
};

/* Reads the run at *at and advances *at to the next star or the end. Returns false if the run has a
 * character class. */
static bool run_read(struct slice glob, size_t *at, struct run *r)
{
    size_t from = *at;
    *r = (struct run){.is_plain = true};
    for (; *at < glob.len && glob.data[*at] != '*'; ++*at, r->len++) {
        uint8_t byte = glob.data[*at];
        if (byte == '[')
            return false;
        r->is_plain &= byte != '?' && byte != '\\';
        *at += byte == '\\' && *at + 1 < glob.len;
    }
    r->text = slice_from(glob.data + from, *at - from);
    return true;
}

/* Extracts up to eight bytes of the run from offset first, and a mask of the bytes that must
 * match. */
static void run_bytes(const struct run *r, size_t first, uint64_t *bytes, uint64_t *mask)
{
    uint8_t text[8] = {0}, counts[8] = {0};
    size_t at = 0;
    for (size_t i = 0; i < r->text.len; i++, at++) {
        bool any = r->text.data[i] == '?';
        i += r->text.data[i] == '\\' && i + 1 < r->text.len;
        if (any || at < first || at >= first + 8)
            continue;
        text[at - first] = r->text.data[i];
        counts[at - first] = 0xff;
    }
    memcpy(bytes, text, 8);
    memcpy(mask, counts, 8);
}

/* Compiles head and tail. Returns false if either is longer than eight bytes and is not plain. */
static bool ends_set(struct pattern_shape *shape, const struct run *head, const struct run *tail)
{
    run_bytes(head, 0, &shape->ends.first, &shape->mask.first);
    if (head->len > 8)
        shape->head = slice_from(head->text.data + 8, head->len - 8);
    if (tail->len > 8) {
        run_bytes(tail, tail->len - 8, &shape->ends.last, &shape->mask.last);
        shape->tail = slice_from(tail->text.data, tail->len - 8);
    } else if (tail->len > 0) {
        run_bytes(tail, 0, &shape->ends.last, &shape->mask.last);
        shape->ends.last <<= 64 - 8 * tail->len;
        shape->mask.last <<= 64 - 8 * tail->len;
    }
    return (head->len <= 8 || head->is_plain) && (tail->len <= 8 || tail->is_plain);
}

bool pattern_shape_of(struct slice glob, struct pattern_shape *shape)
{
    static const struct run nothing = {.is_plain = true};
    struct run runs[3];
    unsigned count = 0;
    size_t at = 0;
    *shape = (struct pattern_shape){.len_min = UINT32_MAX};
    do {
        while (count > 0 && at < glob.len && glob.data[at] == '*')
            at++;
        if (count == 3 || !run_read(glob, &at, &runs[count++]))
            return false;
    } while (at < glob.len);
    const struct run *part = count == 3 ? &runs[1] : &nothing;
    const struct run *tail = count > 1 ? &runs[count - 1] : &nothing;
    if (part->len > 8 || !ends_set(shape, &runs[0], tail))
        return false;
    run_bytes(part, 0, &shape->part, &shape->part_mask);
    shape->part_len = (uint8_t)part->len;
    shape->part_from = runs[0].len;
    shape->part_to = tail->len;
    shape->is_open = count > 1;
    shape->has_more =
        !shape->is_open || part->len > 0 || shape->head.len > 0 || shape->tail.len > 0;
    shape->len_min = runs[0].len + part->len + tail->len;
    /* As in glob_match(), a star does not match an empty text. */
    if (shape->is_open && shape->len_min == 0)
        shape->len_min = 1;
    return true;
}

/* ---- matching ---- */

/* Returns true if text contains the middle part. len must be at least part_len. */
static bool has_part(const struct pattern_shape *shape, const uint8_t *text, size_t len)
{
    size_t places = len - shape->part_len + 1, at = 0;
    uint64_t bytes = 0;
    for (; at + 8 <= len; at++) {
        memcpy(&bytes, text + at, 8);
        if (((bytes ^ shape->part) & shape->part_mask) == 0)
            return true;
    }
    if (len < 8)
        memcpy((uint8_t *)&bytes + 1, text, len);
    for (; at < places; at++) {
        bytes >>= 8;
        if (((bytes ^ shape->part) & shape->part_mask) == 0)
            return true;
    }
    return false;
}

bool pattern_shape_more(const struct pattern_shape *shape, struct slice text)
{
    if (!shape->is_open && text.len != shape->len_min)
        return false;
    size_t head = shape->head.len, tail = shape->tail.len;
    if ((head > 0 && memcmp(text.data + 8, shape->head.data, head) != 0) ||
        (tail > 0 && memcmp(text.data + text.len - 8 - tail, shape->tail.data, tail) != 0))
        return false;
    if (shape->part_len == 0)
        return true;
    return has_part(shape, text.data + shape->part_from,
                    text.len - shape->part_from - shape->part_to);
}
