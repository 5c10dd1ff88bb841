#include "scratch.h"
#include <stdlib.h>
#include "reserve.h"

struct scratch_block {
    struct scratch_block *before;
    size_t size;
    uint8_t bytes[];
};

/* Including its header, each block exactly fills a malloc size class that comes from slabs. A
 * larger one would take pages between the keyspace's slabs. It would leave a hole too small for a
 * slab, and purging that hole splits a huge page. */
#define BLOCK_BYTES (4096 - sizeof(struct scratch_block))
#define BLOCK_BYTES_MAX (8192 - sizeof(struct scratch_block))

static void begin(struct scratch *s)
{
    s->at = s->last->bytes;
    s->end = s->at + s->last->size;
}

static void block_add(struct scratch *s, size_t size)
{
    struct scratch_block *block = must_malloc(sizeof(*block) + size);
    *block = (struct scratch_block){.before = s->last, .size = size};
    s->last = block;
    begin(s);
}

void *scratch_alloc_slow(struct scratch *s, size_t size)
{
    if (!s->last)
        block_add(s, BLOCK_BYTES); /* the first block is retained, so keep it small */
    else
        block_add(s, size > BLOCK_BYTES_MAX ? size : BLOCK_BYTES_MAX);
    return scratch_alloc(s, size);
}

bool scratch_reuse(struct scratch *s)
{
    struct scratch_block *block = s->last;
    if (!block)
        return false;
    if (block->before) {
        s->last = block->before;
        free(block);
    }
    begin(s);
    return s->last->before;
}

void scratch_free(struct scratch *s)
{
    while (scratch_reuse(s)) {
    }
    free(s->last);
    *s = (struct scratch){0};
}
