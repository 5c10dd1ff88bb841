/* A slab allocator for the strings, tables and closures that Lua allocates for each script.
 *
 * Lua frees and reuses a block a whole collection cycle after its last use, when it has left the
 * CPU's cache, and its sweep follows a linked list. Blocks that are allocated together therefore
 * share a slab, which is prefetched as a whole, and the free blocks are recorded outside it.
 *
 * Owner: the lcore of the state. Bound: one arena of SMALL_SLABS slabs, which is used from its
 * start. Further and larger blocks come from the heap. A zeroed struct uses only the heap. */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include "check.h"

#define SMALL_BYTES_MAX 512
#define SMALL_STEP 16
#define SMALL_CLASSES (SMALL_BYTES_MAX / SMALL_STEP + 1)
#define SMALL_SLAB_BYTES (64 * SMALL_STEP)
#define SMALL_SLABS (32 * 64) /* the capacity of usable_words */

/* In a mask of blocks, bit n represents the block at offset n * SMALL_STEP of a slab. */
struct small_class {
    char *slab;    /* the slab from which it allocates */
    uint64_t free; /* of that slab; these blocks are missing from the slab's own mask */
};

struct small_slab {
    uint64_t free, all;
};

struct small_blocks {
    char *arena;
    size_t arena_bytes; /* 0 while there is no arena */
    struct small_class classes[SMALL_CLASSES];
    struct small_slab slabs[SMALL_SLABS];
    /* By class, bitmaps of the slabs with some free blocks. [0]: the empty slabs. */
    uint64_t usable[SMALL_CLASSES][SMALL_SLABS / 64];
    uint32_t usable_words[SMALL_CLASSES]; /* the words of each bitmap that are not 0 */
};

static inline size_t small_class_of(size_t bytes)
{
    return (bytes + SMALL_STEP - 1) / SMALL_STEP;
}

/* Returns at least arena_bytes for NULL and for a block from the heap. */
static inline size_t small_offset_of(const struct small_blocks *b, const void *memory)
{
    return (uintptr_t)memory - (uintptr_t)b->arena;
}

/* The fast path of small_blocks_alloc(). Returns NULL if that is needed, or if bytes is 0. */
static inline void *small_blocks_take(struct small_blocks *b, size_t bytes)
{
    struct small_class *c = &b->classes[bytes <= SMALL_BYTES_MAX ? small_class_of(bytes) : 0];
    uint64_t free = c->free;
    if (likely_false(free == 0))
        return NULL;
    c->free = free & (free - 1);
    return c->slab + __builtin_ctzll(free) * SMALL_STEP;
}

/* The fast path of small_blocks_free(). Returns false if that is needed. */
static inline bool small_blocks_keep(struct small_blocks *b, void *memory)
{
    size_t at = small_offset_of(b, memory);
    if (likely_false(at >= b->arena_bytes))
        return false;
    struct small_slab *slab = &b->slabs[at / SMALL_SLAB_BYTES];
    uint64_t free = slab->free | UINT64_C(1) << at / SMALL_STEP % 64;
    if (likely_false(slab->free == 0 || free == slab->all))
        return false;
    slab->free = free;
    return true;
}

/* Gives a zeroed struct its arena, unless that would take from the node's last memory. */
void small_blocks_init(struct small_blocks *b);
/* As malloc(), realloc() and free(). bytes must be above 0. */
void *small_blocks_alloc(struct small_blocks *b, size_t bytes);
void *small_blocks_resize(struct small_blocks *b, void *old, size_t old_bytes, size_t bytes);
void small_blocks_free(struct small_blocks *b, void *memory);
/* Frees the arena, after all blocks have been freed. */
void small_blocks_fini(struct small_blocks *b);
