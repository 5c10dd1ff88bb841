/* Finds several names in one listpack whose names are distinct, without a walk for each.
 *
 * A search starts at the previous hit and wraps around, so names in their stored order cost one
 * step each. After two searches have wrapped, one walk builds an index: a Bloom filter for absent
 * names, and a cache of offsets, which serves until an element moves.
 *
 * After a search the block may be reallocated, and may change in one of these ways:
 * - The item that was found is deleted, or the element after its name is replaced.
 * - The name that was not found is appended.
 * - Any items change or move, and listpack_finder_rewind() follows. A new name must still be that
 *   of a failed search.
 *
 * Owner: one command. A search does not write to the listpack. */
#pragma once
#include "listpack.h"
#include "name_filter.h"

#define LISTPACK_FINDER_OFFSETS 1024

struct listpack_finder {
    size_t start;     /* offset of the last hit, or of what has taken its place */
    size_t searches;  /* that are still expected; only decides whether the index is worth it */
    size_t hit_bytes; /* of the listpack if the last search was a hit, else 0 */
    bool has_wrapped, has_filter, has_offsets;
    struct name_filter filter;
    uint16_t
        offsets[LISTPACK_FINDER_OFFSETS]; /* of some name with that hash, or of the end; or 0 */
};

static inline void listpack_finder_rewind(struct listpack_finder *f)
{
    f->start = LISTPACK_HEADER_BYTES;
    f->has_offsets = false;
}

static inline void listpack_finder_init(struct listpack_finder *f, size_t searches)
{
    listpack_finder_rewind(f);
    f->searches = searches;
    f->has_wrapped = f->has_filter = false;
}

/* Returns the name's element, or NULL. skip is the number of elements that follow each name: 0 or
 * 1, and the same in all searches. */
const uint8_t *listpack_finder_find(struct listpack_finder *f, const uint8_t *lp, struct slice name,
                                    unsigned skip);
