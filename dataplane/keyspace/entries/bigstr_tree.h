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
