/* A bump allocator for many small objects that are released together. One block is retained for
 * reuse, so short operations do not call malloc().
 *
 * Owner: one thread at a time. */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include "check.h"

struct scratch_block;

/* A zeroed struct is empty and owns no memory. */
struct scratch {
    uint8_t *at, *end; /* free space in the last block */
    struct scratch_block *last;
};

void *scratch_alloc_slow(struct scratch *s, size_t size);

/* Allocates size (> 0) bytes, 8-byte aligned and not zeroed. Never returns NULL (reserve.h). */
static inline void *scratch_alloc(struct scratch *s, size_t size)
{
    size = (size + 7) & ~(size_t)7;
    if (likely_false((size_t)(s->end - s->at) < size))
        return scratch_alloc_slow(s, size);
    void *taken = s->at;
    s->at += size;
    return taken;
}

/* Invalidates all allocations and frees at most one block. Returns true if more blocks remain to be
 * freed. The first block, of 4 KB, is retained. */
bool scratch_reuse(struct scratch *s);
/* Frees all blocks. */
void scratch_free(struct scratch *s);
