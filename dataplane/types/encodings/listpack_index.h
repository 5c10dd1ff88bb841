/* A temporary hash index over the names in a listpack of pairs, for a caller that looks up all of
 * them. It holds offsets, so the listpack may move, but it must not change.
 *
 * Owner: the caller. It allocates nothing; a listpack that is too large is searched linearly. */
#pragma once
#include "listpack.h"

#define LISTPACK_INDEX_PAIRS_MAX 128

struct listpack_index {
    bool is_built;
    uint16_t offsets[2 * LISTPACK_INDEX_PAIRS_MAX]; /* linear probing; 0 is empty */
};

void listpack_index_build(struct listpack_index *index, const uint8_t *lp);
/* Returns the first element of the pair with that name, or NULL. */
const uint8_t *listpack_index_find(const struct listpack_index *index, const uint8_t *lp,
                                   struct slice name);
