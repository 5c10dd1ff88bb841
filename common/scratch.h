/* Memory for many small things that end together: taken one behind the other, given back at once.
 * Some of it stays for the next use, so that short work allocates nothing.
 *
 * Owner: one thread at a time. */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include "check.h"

struct scratch_block;

/* All zero: empty, without memory. */
struct scratch {
    uint8_t *at, *end; /* what is free in the last block */
    struct scratch_block *last;
};

void *scratch_alloc_slow(struct scratch *s, size_t size);

/* More than 0 bytes; 8-byte aligned, not zeroed. Never NULL (reserve.h). */
static inline void *scratch_alloc(struct scratch *s, size_t size)
{
    size = (size + 7) & ~(size_t)7;
    if (likely_false((size_t)(s->end - s->at) < size))
        return scratch_alloc_slow(s, size);
    void *taken = s->at;
    s->at += size;
    return taken;
}

/* Nothing of what was taken is used any more. Frees at most one block; true: there are others to
 * free. The first one, of 4 KB, stays. */
bool scratch_reuse(struct scratch *s);
/* Frees all. */
void scratch_free(struct scratch *s);
