/* Free lists for the small blocks, strings and tables, that Lua allocates for each script and frees
 * during garbage collection.
 *
 * Owner: the lcore of the state. Bound: SMALL_KEPT_BYTES; further blocks return to the heap. */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"

#define SMALL_BYTES_MAX 512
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

/* Returns a kept block for that size, or NULL if there is none. */
static inline void *small_blocks_take(struct small_blocks *b, size_t bytes)
{
    size_t size = small_block_size(bytes);
    struct small_block *block = size <= SMALL_BYTES_MAX ? b->free[size / SMALL_STEP] : NULL;
    if (likely_false(!block))
        return NULL;
    b->free[size / SMALL_STEP] = block->next;
    __builtin_prefetch(block->next, 1); /* it was freed up to a collection cycle ago */
    b->kept_bytes -= size;
    return block;
}

/* Keeps a block for reuse. Returns false if the caller must free it instead. */
static inline bool small_blocks_keep(struct small_blocks *b, void *memory, size_t bytes)
{
    size_t size = small_block_size(bytes);
    struct small_block *block = memory;
    if (likely_false(!block || size > SMALL_BYTES_MAX || b->kept_bytes + size > SMALL_KEPT_BYTES))
        return false;
    block->next = b->free[size / SMALL_STEP];
    b->free[size / SMALL_STEP] = block;
    b->kept_bytes += size;
    return true;
}

/* bytes must be above 0. Returns NULL if out of memory. */
static inline void *small_blocks_alloc(struct small_blocks *b, size_t bytes)
{
    void *memory = small_blocks_take(b, bytes);
    return memory ? memory : malloc(small_block_size(bytes));
}

static inline void small_blocks_free(struct small_blocks *b, void *memory, size_t bytes)
{
    if (!small_blocks_keep(b, memory, bytes))
        free(memory);
}

/* As realloc(), for bytes above 0. Without this, the blocks of grown tables would fill the free
 * lists and never be taken. */
static inline void *small_blocks_resize(struct small_blocks *b, void *old, size_t old_bytes,
                                        size_t bytes)
{
    void *memory = small_blocks_take(b, bytes);
    if (!memory)
        return realloc(old, small_block_size(bytes));
    memcpy(memory, old, old_bytes < bytes ? old_bytes : bytes);
    small_blocks_free(b, old, old_bytes);
    return memory;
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
