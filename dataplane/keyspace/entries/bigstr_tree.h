/* How a large string lies in memory, for keyspace/. */
#pragma once
#include <stdatomic.h>
#include "bigstr.h"
#include "entry_layout.h"

/* A tree of chunks, height 0: the chunk alone. A missing child, and what lies behind a chunk's used
 * bytes, reads as zeros. Nodes and chunks are shared between versions and never change while more
 * than one version can see them.
 *
 * Memory ordering: a count is raised relaxed by a holder of another reference; put is
 * acquire-release, so that whoever frees sees all that other holders did before. */

#define FANOUT 63 /* a node is 512 bytes */
#define HEIGHT_MAX 6

/* The cost of freeing, in elements of an aggregate. A slab holds two chunks, so every second one
 * frees a slab too. Dropping the references to several shared parts costs as much. */
#define PART_FREE_COST 4u
#define SHARED_PARTS_PER_STEP 16
/* More than the cost of freeing a chunk and the three nodes above it. A write that copies them adds
 * this to the lcore's budget for freeing, so that old versions go faster than they come. */
#define PATH_FREE_COST (20 * PART_FREE_COST)

struct part {
    _Atomic(uint32_t) refs;
    uint32_t left; /* node being freed: children to go; chunk: bytes used, and CHUNK_LENT */
};

struct chunk {
    struct part part;
    uint8_t data[];
};

#define CHUNK_LENT (1u << 31)
struct lent_chunk {
    struct part part;
    struct lent *lent; /* one reference */
    uint8_t *data;     /* in its memory, of this chunk alone */
};

struct node {
    struct part part;
    struct part *child[FANOUT];
};

struct bigstr {
    _Atomic(uint32_t) refs; /* 0: being freed in pieces */
    uint32_t height;
    size_t len;
    size_t mem_bytes;
    size_t fresh_bytes;        /* of them not shared with base */
    const struct bigstr *base; /* compared only */
    struct part *root;
    /* Bytes that are not what the tree says, in ascending order: position << 8 | byte. */
    uint32_t patch_count;
    _Atomic(bool) open; /* in_place.h */
    uint16_t reads;     /* of an open version since its last change; under the slot lock */
    uint64_t patch[];
};
#define PATCHES_MAX 32
_Static_assert(BIGSTR_PATCH_MAX <= PATCHES_MAX, "there is room for one change");
_Static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "the byte of a patch is its first");

static inline bool bigstr_is_open(const struct bigstr *b)
{
    return atomic_load_explicit(&b->open, memory_order_acquire);
}

static inline bool entry_is_open(const struct entry *e)
{
    return likely_false(!head_is_inline(entry_head(e))) && entry_big(e) &&
           bigstr_is_open(entry_big(e));
}

static inline size_t chunk_len(const struct part *chunk)
{
    return chunk->left & ~CHUNK_LENT;
}

static inline uint8_t *chunk_data(struct part *chunk)
{
    return chunk->left & CHUNK_LENT ? ((struct lent_chunk *)chunk)->data
                                    : ((struct chunk *)chunk)->data;
}

/* Bytes of string under a child at height - 1. */
static inline size_t span_below(unsigned height)
{
    size_t span = BIGSTR_CHUNK;
    while (--height > 0)
        span *= FANOUT;
    return span;
}

static inline size_t span_of(unsigned height)
{
    return height == 0 ? BIGSTR_CHUNK : span_below(height) * FANOUT;
}

/* Returns the chunk at offset, or NULL if there is none. With only_own, it also returns NULL if
 * another version can reach the chunk. All divisors are constants. */
static inline struct part *chunk_find(const struct bigstr *b, size_t offset, bool only_own)
{
    size_t index = offset / BIGSTR_CHUNK;
    uint64_t path = 0; /* a byte for each level; the root's is the lowest */
    for (unsigned level = 0; level < b->height; level++, index /= FANOUT)
        path = path << 8 | index % FANOUT;
    struct part *part = index == 0 ? b->root : NULL;
    for (unsigned level = b->height; part; level--, path >>= 8) {
        if (only_own && atomic_load_explicit(&part->refs, memory_order_acquire) != 1)
            return NULL;
        if (level == 0)
            break;
        part = ((struct node *)part)->child[path & 255];
    }
    return part;
}

/* Index of the first patch at offset or behind it. */
static inline unsigned patch_find(const struct bigstr *b, size_t offset)
{
    unsigned low = 0, high = b->patch_count;
    while (low < high) {
        unsigned middle = (low + high) / 2;
        if (b->patch[middle] >> 8 < offset)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}
