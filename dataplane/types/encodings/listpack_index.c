#include "listpack_index.h"
#include "check.h"
#include "keyhash.h"

/* Fewer pairs are searched faster than they are hashed. */
#define PAIRS_MIN 8

void listpack_index_build(struct listpack_index *index, const uint8_t *lp)
{
    unsigned pairs = listpack_count_up_to(lp) / 2;
    index->is_built =
        pairs >= PAIRS_MIN && pairs <= LISTPACK_INDEX_PAIRS_MAX && listpack_bytes(lp) <= UINT16_MAX;
    if (!index->is_built)
        return;
    memset(index->offsets, 0, sizeof(index->offsets));
    for (const uint8_t *p = listpack_first(lp); p; p = listpack_next(p)) {
        char text[NUMBER_TEXT_SIZE];
        uint16_t offset = (uint16_t)(p - lp);
        size_t at = key_hash(listpack_take(&p, text)) % count_of(index->offsets);
        while (index->offsets[at] != 0)
            at = (at + 1) % count_of(index->offsets);
        index->offsets[at] = offset;
    }
}

const uint8_t *listpack_index_find(const struct listpack_index *index, const uint8_t *lp,
                                   struct slice name)
{
    struct listpack_needle needle = listpack_needle(name);
    if (!index->is_built)
        return listpack_find(listpack_first(lp), &needle, 1);
    size_t at = key_hash(name) % count_of(index->offsets);
    for (; index->offsets[at] != 0; at = (at + 1) % count_of(index->offsets))
        if (listpack_equal(lp + index->offsets[at], &needle))
            return lp + index->offsets[at];
    return NULL;
}
