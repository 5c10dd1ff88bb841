/* Maps the leaf numbers of a sorted set to addresses, so that a leaf can move without a change to
 * the member index. The rows are in chunks of doubling size, which growth never copies.
 *
 * An all-zero directory is empty. Owner: as for the set. */
#pragma once
#include "mover.h"

#define ZSET_CHUNK_BITS 3 /* of the first chunk's size */
#define ZSET_CHUNKS (31 - ZSET_CHUNK_BITS)

union zset_row {
    struct zset_leaf *leaf;
    /* Unused rows form a ring with row 0. is_unused overlays the lowest bit of the address. */
    struct {
        uint32_t is_unused : 1, previous : 31, next;
    };
};

struct zset_directory {
    uint32_t last, used; /* the highest number that has a row; the number of leaves */
    union zset_row *chunks[ZSET_CHUNKS];
};

static inline unsigned zset_directory_chunk(uint32_t number)
{
    return 31 - ZSET_CHUNK_BITS - (unsigned)__builtin_clz(number + (1u << ZSET_CHUNK_BITS));
}

static inline union zset_row *zset_directory_row(const struct zset_directory *d, uint32_t number)
{
    unsigned chunk = zset_directory_chunk(number);
    return &d->chunks[chunk][number - (((1u << chunk) - 1) << ZSET_CHUNK_BITS)];
}

/* Returns the leaf's number, or 0 when out of memory. Cannot fail while used < last. */
uint32_t zset_directory_add(struct zset_directory *d, struct zset_leaf *leaf);
void zset_directory_remove(struct zset_directory *d, uint32_t number);
/* Drops the last row, which must be unused. */
void zset_directory_shorten(struct zset_directory *d);
size_t zset_directory_mem_bytes(const struct zset_directory *d);
void zset_directory_defrag(struct zset_directory *d, struct mover *m);
void zset_directory_free(struct zset_directory *d);
