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

static inline struct listpack_needle needle_of(struct slice name)
{
    struct listpack_needle needle = {.text = name};
    needle.is_number = is_integer(name, &needle.number);
    return needle;
}

static hot_noinline void index_build(struct listpack_finder *f, const uint8_t *lp, unsigned skip)
{
    name_filter_clear(&f->filter);
    memset(f->offsets, 0, sizeof(f->offsets));
    for (const uint8_t *p = lp + LISTPACK_HEADER_BYTES; !listpack_is_end(p);) {
        struct listpack_needle needle = {.is_number = true};
        unsigned header;
        size_t len;
        if (string_header(p, &header, &len))
            needle = needle_of(slice_from(p + header, len));
        else
            needle.number = integer_read(p);
        index_add(f, index_of(&needle), (size_t)(p - lp));
        p += entry_size(p);
        if (skip)
            p += entry_size(p);
    }
    f->has_filter = f->has_offsets = true;
}

/* Returns the first name from p on, and before end, that equals the needle, or NULL. */
static hot_inline const uint8_t *range_find(const uint8_t *p, const uint8_t *end,
                                            const struct listpack_needle *needle, unsigned skip)
{
    struct slice text = needle->text;
    unsigned header = UINT8_MAX; /* that of no element */
    uint8_t last = 0;
    if (text.len <= SHORT_TEXT_MAX) {
        header = STR6 | (unsigned)text.len;
        last = text.len > 0 ? text.data[text.len - 1] : STR6;
    }
    while (p < end) {
        if ((p[0] & STR6_MASK) == STR6) {
            /* Names often differ only at their end. */
            if (p[0] == header && p[text.len] == last && bytes_equal(p + 1, text.data, text.len))
                return p;
            p += p[0] - STR6 + 2;
        } else {
            if (may_equal(p, needle) && listpack_equal(p, needle))
                return p;
            p += entry_size(p);
        }
        if (skip)
            p += entry_size(p);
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
    const uint8_t *p = range_find(start, lp + listpack_bytes(lp) - 1, needle, skip);
    if (p)
        return p;
    bool index_pays = f->has_wrapped && f->searches >= INDEX_SEARCHES_MIN &&
                      listpack_count_up_to(lp) >= INDEX_ELEMENTS_MIN;
    if (index_pays && !f->has_filter) {
        index_build(f, lp, skip);
        index_add(f, index_of(needle), listpack_bytes(lp) - 1);
    }
    f->has_wrapped = true;
    return range_find(first, start, needle, skip);
}

static hot_inline const uint8_t *find(struct listpack_finder *f, const uint8_t *lp,
                                      struct slice name, unsigned skip)
{
    const struct listpack_needle needle = needle_of(name);
    const uint8_t *p;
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
