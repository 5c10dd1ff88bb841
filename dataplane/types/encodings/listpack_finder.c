#include "listpack_finder.h"
#include "hot.h"
#include "listpack_element.h"

/* Building the index costs as much as three failed searches, or six successful ones. */
#define INDEX_SEARCHES_MIN 6
#define INDEX_ELEMENTS_MIN 6
#define SHORT_TEXT_MAX 63 /* bytes of a string whose header is one byte */

/* Equal names have equal needles, also if a foreign listpack stores an integer as a string. */
static inline unsigned index_of(const struct listpack_needle *needle)
{
    if (needle->is_number)
        return name_filter_number_index((uint64_t)needle->number);
    return name_filter_index(needle->text);
}

/* Records a name that is at offset, or may be appended there. Returns true if it is certainly new.
 */
static inline bool index_add(struct listpack_finder *f, unsigned index, size_t offset)
{
    uint16_t *cached = &f->offsets[index % LISTPACK_FINDER_OFFSETS];
    if (*cached == 0 && offset <= UINT16_MAX)
        *cached = (uint16_t)offset;
    return name_filter_mark(&f->filter, index);
}

/* Fills it in place: a copy of the struct would wait for the stores of its fields. */
static inline void needle_set(struct listpack_needle *needle, struct slice name)
{
    needle->text.data = name.data;
    needle->text.len = name.len;
    needle->number = 0;
    needle->is_number = is_integer(name, &needle->number);
}

static hot_inline const uint8_t *element_after(const uint8_t *p)
{
    size_t len = (size_t)p[0] - STR6;
    if (likely_true(len <= SHORT_TEXT_MAX))
        return p + len + 2;
    return p + entry_size(p);
}

static hot_inline const uint8_t *item_after(const uint8_t *p, unsigned skip)
{
    p = element_after(p);
    return skip ? element_after(p) : p;
}

static hot_noinline void index_build(struct listpack_finder *f, const uint8_t *lp, unsigned skip)
{
    name_filter_clear(&f->filter);
    memset(f->offsets, 0, sizeof(f->offsets));
    for (const uint8_t *p = lp + LISTPACK_HEADER_BYTES; !listpack_is_end(p);
         p = item_after(p, skip)) {
        struct listpack_needle needle = {.is_number = true};
        unsigned header;
        size_t len;
        if (string_header(p, &header, &len))
            needle_set(&needle, slice_from(p + header, len));
        else
            needle.number = integer_read(p);
        index_add(f, index_of(&needle), (size_t)(p - lp));
    }
    f->has_filter = f->has_offsets = true;
}

/* Names often differ only at their end, so the last byte rejects most short strings. */
struct pattern {
    const struct listpack_needle *needle;
    uint8_t last; /* of the element without its back-length: the header, for an empty string */
};

static inline struct pattern pattern_of(const struct listpack_needle *needle)
{
    if (needle->text.len == 0)
        return (struct pattern){needle, STR6};
    return (struct pattern){needle, needle->text.data[needle->text.len - 1]};
}

/* memcmp() reads a whole vector, and so waits for recent stores near a short name. */
static hot_inline bool text_equal(const uint8_t *text, struct slice name)
{
    if (name.len >= sizeof(uint64_t))
        return bytes_equal(text, name.data, name.len);
    for (size_t i = 0; i < name.len; i++)
        if (text[i] != name.data[i])
            return false;
    return true;
}

static hot_inline bool matches(const uint8_t *p, struct pattern pattern)
{
    size_t len = (size_t)p[0] - STR6;
    if (likely_false(len > SHORT_TEXT_MAX))
        return may_equal(p, pattern.needle) && listpack_equal(p, pattern.needle);
    if (likely_true(p[len] != pattern.last))
        return false;
    return len == pattern.needle->text.len && text_equal(p + 1, pattern.needle->text);
}

/* Returns the name from p on, and before end, that matches, or NULL. Each step waits for the load
 * of the previous one, so two walks from both ends take little longer than one. */
static hot_inline const uint8_t *range_find(const uint8_t *p, const uint8_t *end,
                                            struct pattern pattern, unsigned skip)
{
    if (p == end)
        return NULL;
    if (matches(p, pattern)) /* often the previous hit, and the next name is the one */
        return p;
    for (p = item_after(p, skip); p < end; p = item_after(p, skip)) {
        if (matches(p, pattern))
            return p;
        end = element_before(skip ? element_before(end) : end);
        if (matches(end, pattern))
            return end;
    }
    return NULL;
}

/* Returns true if the index decides the search, and then sets *found. */
static inline bool index_find(struct listpack_finder *f, const uint8_t *lp,
                              const struct listpack_needle *needle, const uint8_t **found)
{
    unsigned index = index_of(needle);
    size_t bytes = listpack_bytes(lp), offset = f->offsets[index % LISTPACK_FINDER_OFFSETS];
    bool elements_moved = f->hit_bytes != 0 && f->hit_bytes != bytes;
    if (elements_moved)
        f->has_offsets = false;
    *found = NULL;
    if (index_add(f, index, bytes - 1))
        return true;
    if (!f->has_offsets || offset == 0 || listpack_is_end(lp + offset))
        return false;
    *found = lp + offset;
    return listpack_equal(*found, needle);
}

static hot_inline const uint8_t *walk(struct listpack_finder *f, const uint8_t *lp,
                                      const struct listpack_needle *needle, unsigned skip)
{
    const uint8_t *first = lp + LISTPACK_HEADER_BYTES, *start = lp + f->start;
    if (start == first)
        listpack_prefetch(lp);
    const struct pattern pattern = pattern_of(needle);
    const uint8_t *p = range_find(start, lp + listpack_bytes(lp) - 1, pattern, skip);
    if (p)
        return p;
    bool index_pays = f->has_wrapped && f->searches >= INDEX_SEARCHES_MIN &&
                      listpack_count_up_to(lp) >= INDEX_ELEMENTS_MIN;
    if (index_pays && !f->has_filter) {
        index_build(f, lp, skip);
        index_add(f, index_of(needle), listpack_bytes(lp) - 1);
    }
    f->has_wrapped = true;
    return range_find(first, start, pattern, skip);
}

static hot_inline const uint8_t *find(struct listpack_finder *f, const uint8_t *lp,
                                      struct slice name, unsigned skip)
{
    struct listpack_needle needle;
    const uint8_t *p;
    needle_set(&needle, name);
    f->searches -= f->searches > 0;
    if (!f->has_filter || !index_find(f, lp, &needle, &p))
        p = walk(f, lp, &needle, skip);
    f->hit_bytes = 0;
    if (p) {
        f->start = (size_t)(p - lp);
        f->hit_bytes = listpack_bytes(lp);
    }
    return p;
}

const uint8_t *listpack_finder_find(struct listpack_finder *f, const uint8_t *lp, struct slice name,
                                    unsigned skip)
{
    CHECK_DEBUG(skip <= 1);
    if (skip)
        return find(f, lp, name, 1);
    return find(f, lp, name, 0);
}
