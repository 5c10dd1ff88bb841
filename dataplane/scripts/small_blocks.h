/* Free lists for the small blocks, mostly strings, that Lua allocates for each script and frees
 * during garbage collection.
 *
 * Owner: the lcore of the state. Bound: SMALL_KEPT_BYTES; further blocks return to the heap. */
#pragma once
#include <stddef.h>
#include <stdlib.h>
#include "check.h"

#define SMALL_BYTES_MAX 128
#define SMALL_STEP 16
#ifdef SW_SANITIZE
#define SMALL_KEPT_BYTES 0 /* so that the sanitizers detect use after free */
#else
#define SMALL_KEPT_BYTES ((size_t)512 << 10)
#endif

struct small_block {
    struct small_block *next;
};

struct small_blocks {
    struct small_block *free[SMALL_BYTES_MAX / SMALL_STEP + 1]; /* by size class */
    size_t kept_bytes;
};

/* Rounds a size up to its size class. Blocks of one class are interchangeable. */
static inline size_t small_block_size(size_t bytes)
{
    return (bytes + SMALL_STEP - 1) / SMALL_STEP * SMALL_STEP;
}

/* bytes must be above 0. Returns NULL if out of memory. */
static inline void *small_blocks_alloc(struct small_blocks *b, size_t bytes)
{
    size_t size = small_block_size(bytes);
    struct small_block *block = size <= SMALL_BYTES_MAX ? b->free[size / SMALL_STEP] : NULL;
    if (likely_false(!block))
        return malloc(size);
    b->free[size / SMALL_STEP] = block->next;
    b->kept_bytes -= size;
    return block;
}

static inline void small_blocks_free(struct small_blocks *b, void *memory, size_t bytes)
{
    size_t size = small_block_size(bytes);
    struct small_block *block = memory;
    if (likely_false(!block || size > SMALL_BYTES_MAX || b->kept_bytes + size > SMALL_KEPT_BYTES)) {
        free(memory);
        return;
    }
    block->next = b->free[size / SMALL_STEP];
    b->free[size / SMALL_STEP] = block;
    b->kept_bytes += size;
}

static inline void small_blocks_clear(struct small_blocks *b)
{
    for (size_t i = 0; i < count_of(b->free); i++) {
        for (struct small_block *next; b->free[i]; b->free[i] = next) {
            next = b->free[i]->next;
            free(b->free[i]);
        }
    }
    b->kept_bytes = 0;
}
