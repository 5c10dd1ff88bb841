/* Lua makes some small blocks for each script, strings above all, and frees them when it collects
 * its garbage. Here they lie ready for the next ones.
 *
 * Owner: the lcore of the state. Bound: SMALL_KEPT_BYTES; what is more goes back to the heap. */
#pragma once
#include <stddef.h>
#include <stdlib.h>
#include "check.h"

#define SMALL_BYTES_MAX 128
#define SMALL_STEP 16
#ifdef SW_SANITIZE
#define SMALL_KEPT_BYTES 0 /* so that the sanitizers see who looks at freed ones */
#else
#define SMALL_KEPT_BYTES ((size_t)512 << 10)
#endif

struct small_block {
    struct small_block *next;
};

struct small_blocks {
    struct small_block *free[SMALL_BYTES_MAX / SMALL_STEP + 1]; /* by size, in steps */
    size_t kept_bytes;
};

/* Of the heap's memory that a block of so many bytes takes: one of the same size in steps may come
 * in its place. */
static inline size_t small_block_size(size_t bytes)
{
    return (bytes + SMALL_STEP - 1) / SMALL_STEP * SMALL_STEP;
}

/* bytes > 0; NULL: out of memory. */
static inline void *small_blocks_alloc(struct small_blocks *b, size_t bytes)
{
    size_t room = small_block_size(bytes);
    struct small_block *block = room <= SMALL_BYTES_MAX ? b->free[room / SMALL_STEP] : NULL;
    if (likely_false(!block))
        return malloc(room);
    b->free[room / SMALL_STEP] = block->next;
    b->kept_bytes -= room;
    return block;
}

static inline void small_blocks_free(struct small_blocks *b, void *memory, size_t bytes)
{
    size_t room = small_block_size(bytes);
    struct small_block *block = memory;
    if (likely_false(!block || room > SMALL_BYTES_MAX || b->kept_bytes + room > SMALL_KEPT_BYTES)) {
        free(memory);
        return;
    }
    block->next = b->free[room / SMALL_STEP];
    b->free[room / SMALL_STEP] = block;
    b->kept_bytes += room;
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
