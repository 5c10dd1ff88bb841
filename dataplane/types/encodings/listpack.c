#include "listpack.h"
#include <endian.h>
#include <stdlib.h>
#include "bytes_copy.h"
#include "check.h"
#include "container.h"
#include "listpack_element.h"

#define END 0xFF
#define COUNT_UNKNOWN 0xFFFF
#define HEADER_MAX 5 /* encoding byte and length before a string */

static inline void store_le(uint8_t *p, uint64_t value, unsigned bytes)
{
    value = htole64(value);
    memcpy(p, &value, bytes);
}

static unsigned integer_write(uint8_t *p, int64_t value)
{
    if (value >= 0 && value <= 127) {
        p[0] = (uint8_t)value;
        return 1;
    }
    if (value >= -4096 && value <= 4095) {
        unsigned bits = (unsigned)value & 0x1FFF;
        p[0] = (uint8_t)(INT13 | bits >> 8);
        p[1] = (uint8_t)bits;
        return 2;
    }
    unsigned bytes = 8;
    p[0] = INT64;
    if (value >= INT16_MIN && value <= INT16_MAX) {
        p[0] = INT16;
        bytes = 2;
    } else if (value >= -(1 << 23) && value < 1 << 23) {
        p[0] = INT24;
        bytes = 3;
    } else if (value >= INT32_MIN && value <= INT32_MAX) {
        p[0] = INT32;
        bytes = 4;
    }
    store_le(p + 1, (uint64_t)value, bytes);
    return 1 + bytes;
}

static unsigned string_header_write(uint8_t *p, size_t len)
{
    if (len < 64) {
        p[0] = (uint8_t)(STR6 | len);
        return 1;
    }
    if (len < 4096) {
        p[0] = (uint8_t)(STR12 | len >> 8);
        p[1] = (uint8_t)len;
        return 2;
    }
    p[0] = STR32;
    store_le(p + 1, len, 4);
    return 5;
}

/* An element ready to be written: an integer wholly in head, a string's header there and its data
 * apart. */
struct encoded {
    uint8_t head[16];
    unsigned head_len;
    struct slice data;
    size_t body, size;
};

static inline struct encoded encode(struct slice value)
{
    struct encoded e = {.data = slice_from(NULL, 0)};
    int64_t number;
    if (is_integer(value, &number)) {
        e.head_len = integer_write(e.head, number);
    } else {
        CHECK(value.len < LISTPACK_BYTES_MAX);
        e.head_len = string_header_write(e.head, value.len);
        e.data = value;
    }
    e.body = e.head_len + e.data.len;
    e.size = e.body + backlen_size(e.body);
    return e;
}

static inline void encoded_write(const struct encoded *e, uint8_t *p)
{
    if (likely_true(e->head_len == 1))
        p[0] = e->head[0];
    else
        bytes_copy(p, e->head, e->head_len);
    if (likely_true(e->body <= 127))
        p[e->body] = (uint8_t)e->body;
    else
        backlen_write(p + e->body, e->body);
    bytes_copy(p + e->head_len, e->data.data, e->data.len);
}

static void bytes_set(uint8_t *lp, size_t bytes)
{
    CHECK(bytes <= UINT32_MAX);
    store_le(lp, bytes, 4);
}

static void count_add(uint8_t *lp, int64_t delta)
{
    uint32_t stored = load_le(lp + 4, 2);
    if (stored == COUNT_UNKNOWN)
        return;
    int64_t count = (int64_t)stored + delta;
    CHECK(count >= 0);
    store_le(lp + 4, count < COUNT_UNKNOWN ? (uint64_t)count : COUNT_UNKNOWN, 2);
}

void listpack_init(uint8_t *lp)
{
    bytes_set(lp, LISTPACK_EMPTY_BYTES);
    store_le(lp + 4, 0, 2);
    lp[LISTPACK_HEADER_BYTES] = END;
}

uint8_t *listpack_new(void)
{
    uint8_t *lp = malloc(LISTPACK_EMPTY_BYTES);
    if (lp)
        listpack_init(lp);
    return lp;
}

void listpack_frame_one(struct listpack_frame *f, size_t len)
{
    CHECK(len < LISTPACK_BYTES_MAX);
    f->head_len = LISTPACK_HEADER_BYTES + string_header_write(f->head + LISTPACK_HEADER_BYTES, len);
    size_t body = f->head_len - LISTPACK_HEADER_BYTES + len;
    f->tail_len = backlen_write(f->tail, body);
    f->tail[f->tail_len++] = END;
    bytes_set(f->head, f->head_len + len + f->tail_len);
    store_le(f->head + 4, 1, 2);
}

uint8_t *listpack_copy(const uint8_t *lp)
{
    size_t bytes = listpack_bytes(lp);
    uint8_t *copy = malloc(bytes);
    if (copy)
        memcpy(copy, lp, bytes);
    return copy;
}

size_t listpack_count(const uint8_t *lp)
{
    uint32_t stored = load_le(lp + 4, 2);
    if (stored != COUNT_UNKNOWN)
        return stored;
    size_t count = 0;
    for (const uint8_t *p = listpack_first(lp); p; p = listpack_next(p))
        count++;
    return count;
}

size_t listpack_entry_bytes(struct slice value)
{
    size_t body = value.len + (value.len < 64 ? 1 : value.len < 4096 ? 2 : HEADER_MAX);
    return body + backlen_size(body);
}

size_t listpack_encoded_bytes(struct slice value)
{
    return encode(value).size;
}

const uint8_t *listpack_first(const uint8_t *lp)
{
    const uint8_t *p = lp + LISTPACK_HEADER_BYTES;
    return *p == END ? NULL : p;
}

const uint8_t *listpack_next(const uint8_t *p)
{
    p += entry_size(p);
    return *p == END ? NULL : p;
}

const uint8_t *listpack_skip(const uint8_t *p)
{
    return p + entry_size(p);
}

static inline const uint8_t *before(const uint8_t *lp, const uint8_t *p)
{
    if (p == lp + LISTPACK_HEADER_BYTES)
        return NULL;
    return element_before(p);
}

const uint8_t *listpack_last(const uint8_t *lp)
{
    return before(lp, lp + listpack_bytes(lp) - 1);
}

const uint8_t *listpack_prev(const uint8_t *lp, const uint8_t *p)
{
    return before(lp, p);
}

const uint8_t *listpack_seek(const uint8_t *lp, int64_t index)
{
    uint32_t stored = load_le(lp + 4, 2);
    bool backwards = index < 0;
    if (stored != COUNT_UNKNOWN) {
        if (backwards)
            index += stored;
        if (index < 0 || index >= stored)
            return NULL;
        backwards = index > stored / 2;
        if (backwards)
            index -= stored;
    }
    const uint8_t *p = backwards ? listpack_last(lp) : listpack_first(lp);
    if (backwards) {
        for (; p && index < -1; index++)
            p = listpack_prev(lp, p);
    } else {
        for (; p && index > 0; index--)
            p = listpack_next(p);
    }
    return p;
}

bool listpack_get_i64(const uint8_t *p, int64_t *out)
{
    if (integer_size(p[0]) == 0)
        return false;
    *out = integer_read(p);
    return true;
}

struct slice listpack_get(const uint8_t *p, char buf[NUMBER_TEXT_SIZE])
{
    unsigned header;
    size_t len;
    if (string_header(p, &header, &len))
        return slice_from(p + header, len);
    return slice_from(buf, format_i64(buf, integer_read(p)));
}

struct listpack_needle listpack_needle(struct slice value)
{
    int64_t number = 0;
    bool is_number = is_integer(value, &number);
    return (struct listpack_needle){value, number, is_number};
}

bool listpack_equal(const uint8_t *p, const struct listpack_needle *needle)
{
    unsigned header;
    size_t len;
    if (string_header(p, &header, &len))
        return slice_equal(slice_from(p + header, len), needle->text);
    return needle->is_number && integer_read(p) == needle->number;
}

const uint8_t *listpack_find(const uint8_t *p, const struct listpack_needle *needle, unsigned skip)
{
    while (p && *p != END) {
        if (may_equal(p, needle) && listpack_equal(p, needle))
            return p;
        p += entry_size(p);
        for (unsigned i = 0; i < skip && *p != END; i++)
            p += entry_size(p);
    }
    return NULL;
}

uint32_t listpack_skip_unequal(const uint8_t *lp, const uint8_t **p,
                               const struct listpack_needle *needle, bool forward, uint32_t most)
{
    const uint8_t *at = *p;
    uint32_t skipped = 0;
    for (; at && skipped < most; skipped++) {
        if (may_equal(at, needle) && listpack_equal(at, needle))
            break;
        if (forward) {
            at += entry_size(at);
            at = *at == END ? NULL : at;
        } else {
            at = before(lp, at);
        }
    }
    *p = at;
    return skipped;
}

/* Replaces old bytes at offset by new_len bytes that the caller writes; NULL: no memory. Only a
 * growing block can fail: one that shrinks keeps its room when realloc() refuses. */
static inline uint8_t *splice(uint8_t **lp, size_t offset, size_t old_len, size_t new_len)
{
    size_t bytes = listpack_bytes(*lp);
    size_t tail = bytes - offset - old_len;
    CHECK(offset + old_len < bytes);
    uint8_t *block = *lp;
    if (new_len > old_len) {
        block = block_resize(block, bytes + new_len - old_len);
        if (!block)
            return NULL;
    }
    if (new_len == old_len)
        return block + offset;
    if (tail == 1)
        block[offset + new_len] = END;
    else
        memmove(block + offset + new_len, block + offset + old_len, tail);
    if (new_len < old_len) {
        uint8_t *smaller = block_resize(block, bytes + new_len - old_len);
        block = smaller ? smaller : block;
    }
    bytes_set(block, bytes + new_len - old_len);
    *lp = block;
    return block + offset;
}

bool listpack_insert(uint8_t **lp, const uint8_t *at, struct slice value)
{
    struct encoded e = encode(value);
    size_t offset = at ? (size_t)(at - *lp) : listpack_bytes(*lp) - 1;
    uint8_t *place = splice(lp, offset, 0, e.size);
    if (!place)
        return false;
    encoded_write(&e, place);
    count_add(*lp, 1);
    return true;
}

bool listpack_append(uint8_t **lp, struct slice value)
{
    return listpack_insert(lp, NULL, value);
}

bool listpack_insert_pair(uint8_t **lp, const uint8_t *at, struct slice first, struct slice second)
{
    struct encoded a = encode(first), b = encode(second);
    size_t offset = at ? (size_t)(at - *lp) : listpack_bytes(*lp) - 1;
    uint8_t *place = splice(lp, offset, 0, a.size + b.size);
    if (!place)
        return false;
    encoded_write(&a, place);
    encoded_write(&b, place + a.size);
    count_add(*lp, 2);
    return true;
}

/* Returns true for a string with a one-byte header that cannot be an integer. */
static inline bool is_short_text(struct slice value)
{
    return value.len - 1 < 63 && value.data[0] > '9';
}

/* Such a value is an integer of one byte. */
static inline bool is_one_digit(struct slice value)
{
    return value.len == 1 && value.data[0] >= '0' && value.data[0] <= '9';
}

/* Writes an element and returns its end. */
static inline uint8_t *element_write(uint8_t *p, struct slice value)
{
    if (likely_true(is_short_text(value))) {
        p[0] = (uint8_t)(STR6 | value.len);
        p[value.len + 1] = (uint8_t)(value.len + 1);
        bytes_copy(p + 1, value.data, value.len);
        return p + value.len + 2;
    }
    if (is_one_digit(value)) {
        p[0] = (uint8_t)(value.data[0] - '0');
        p[1] = 1;
        return p + 2;
    }
    struct encoded e = encode(value);
    encoded_write(&e, p);
    return p + e.size;
}

bool listpack_insert_many(uint8_t **lp, const uint8_t *at, const struct slice *values, size_t count,
                          ptrdiff_t stride)
{
    size_t bytes = 0;
    for (size_t i = 0; i < count; i++) {
        struct slice value = values[(ptrdiff_t)i * stride];
        if (likely_true(is_short_text(value)))
            bytes += value.len + 2;
        else
            bytes += is_one_digit(value) ? 2 : encode(value).size;
    }
    size_t offset = at ? (size_t)(at - *lp) : listpack_bytes(*lp) - 1;
    uint8_t *place = splice(lp, offset, 0, bytes);
    if (!place)
        return false;
    for (size_t i = 0; i < count; i++)
        place = element_write(place, values[(ptrdiff_t)i * stride]);
    count_add(*lp, (int64_t)count);
    return true;
}

bool listpack_replace(uint8_t **lp, const uint8_t *p, struct slice value)
{
    if (is_short_text(value) && p[0] == (STR6 | value.len)) {
        bytes_copy(*lp + (p - *lp) + 1, value.data, value.len);
        return true;
    }
    struct encoded e = encode(value);
    uint8_t *place = splice(lp, (size_t)(p - *lp), entry_size(p), e.size);
    if (!place)
        return false;
    encoded_write(&e, place);
    return true;
}

bool listpack_replace_many(uint8_t **lp, const struct listpack_edit *edits, size_t count)
{
    struct {
        size_t start, len;
        ptrdiff_t shift;
    } runs[LISTPACK_EDITS_MAX]; /* the unchanged bytes after each edit */
    size_t bytes = listpack_bytes(*lp);
    ptrdiff_t growth = 0;
    for (size_t i = 0; i < count; i++) {
        size_t old_size = entry_size(*lp + edits[i].offset);
        runs[i].start = edits[i].offset + old_size;
        runs[i].len = (i + 1 < count ? edits[i + 1].offset : bytes) - runs[i].start;
        runs[i].shift = growth += (ptrdiff_t)(listpack_encoded_bytes(*edits[i].value) - old_size);
    }
    uint8_t *block = growth > 0 ? block_resize(*lp, bytes + growth) : *lp;
    if (!block)
        return false;
    /* In these orders, no run overwrites one that has yet to move. */
    for (size_t i = 0; i < count; i++)
        if (runs[i].shift < 0)
            memmove(block + runs[i].start + runs[i].shift, block + runs[i].start, runs[i].len);
    for (size_t i = count; i-- > 0;) {
        if (runs[i].shift > 0)
            memmove(block + runs[i].start + runs[i].shift, block + runs[i].start, runs[i].len);
    }
    for (size_t i = 0; i < count; i++)
        element_write(block + edits[i].offset + (i ? runs[i - 1].shift : 0), *edits[i].value);
    uint8_t *smaller = growth < 0 ? block_resize(block, bytes + growth) : NULL;
    *lp = smaller ? smaller : block;
    bytes_set(*lp, bytes + growth);
    return true;
}

const uint8_t *listpack_delete(uint8_t **lp, const uint8_t *p, size_t n)
{
    const uint8_t *end = p;
    size_t removed = 0;
    while (removed < n && *end != END) {
        end += entry_size(end);
        removed++;
    }
    uint8_t *place = splice(lp, (size_t)(p - *lp), (size_t)(end - p), 0);
    CHECK(place);
    count_add(*lp, -(int64_t)removed);
    return *place == END ? NULL : place;
}

void listpack_delete_equal(uint8_t **lp, const uint8_t *p, const struct listpack_needle *needle,
                           size_t n)
{
    uint8_t *to = *lp + (p - *lp);
    for (size_t i = 0; i < n; i++) {
        const uint8_t *match = listpack_find(p, needle, 0);
        CHECK(match);
        memmove(to, p, (size_t)(match - p));
        to += match - p;
        p = match + entry_size(match);
    }
    splice(lp, (size_t)(to - *lp), (size_t)(p - to), 0);
    count_add(*lp, -(int64_t)n);
}

bool listpack_append_from(uint8_t **lp, const uint8_t *from, const uint8_t *first)
{
    if (!first)
        return true;
    size_t count = 0;
    for (const uint8_t *p = first; p; p = listpack_next(p))
        count++;
    size_t len = (size_t)(from + listpack_bytes(from) - 1 - first);
    uint8_t *place = splice(lp, listpack_bytes(*lp) - 1, 0, len);
    if (!place)
        return false;
    memcpy(place, first, len);
    count_add(*lp, (int64_t)count);
    return true;
}

size_t listpack_entry_check(const uint8_t *p, size_t room)
{
    size_t short_size = short_body(p[0]);
    if (short_size > 0)
        return short_size < room && p[short_size] == short_size ? short_size + 1 : 0;
    unsigned header = (p[0] & STR12_MASK) == STR12 ? 2 : p[0] == STR32 ? 5 : 1;
    size_t len;
    if (header > room || !string_header(p, &header, &len))
        return 0;
    size_t body = header + len;
    unsigned back = backlen_size(body);
    if (body > room || back > room - body)
        return 0;
    uint8_t expected[BACKLEN_MAX];
    backlen_write(expected, body);
    return memcmp(expected, p + body, back) == 0 ? body + back : 0;
}

bool listpack_validate(struct slice blob, size_t *count)
{
    if (blob.len < LISTPACK_HEADER_BYTES + 1 || listpack_bytes(blob.data) != blob.len)
        return false;
    size_t end = blob.len - 1;
    if (blob.data[end] != END)
        return false;
    size_t at = LISTPACK_HEADER_BYTES, found = 0;
    while (at < end) {
        size_t size = listpack_entry_check(blob.data + at, end - at);
        if (size == 0)
            return false;
        at += size;
        found++;
    }
    uint32_t stored = load_le(blob.data + 4, 2);
    if (stored != COUNT_UNKNOWN && stored != found)
        return false;
    if (count)
        *count = found;
    return true;
}
