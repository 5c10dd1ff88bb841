#include "repl_bundle.h"
#include <stdlib.h>
#include "hot.h"

#define BLOCK_BYTES (64 * 1024)

struct repl_block {
    struct repl_block *next;
    uint64_t seq; /* the newest bundle with a part in it */
    alignas(struct repl_part) uint8_t bytes[];
};

/* ---- blocks ---- */

static void filling_begin(struct repl_blocks *blocks, struct repl_block *block)
{
    *block = (struct repl_block){0};
    blocks->filling = block;
    blocks->at = block->bytes;
    blocks->end = block->bytes + BLOCK_BYTES;
    blocks->tail = NULL;
}

/* Returns NULL unless the oldest full block has been merged. */
static struct repl_block *full_remove(struct repl_blocks *blocks)
{
    struct repl_block *block = blocks->full;
    if (!block || block->seq > blocks->merged)
        return NULL;
    blocks->full = block->next;
    blocks->full_bytes -= BLOCK_BYTES;
    return block;
}

/* Starts to fill another block. Returns false if out of memory. */
static hot_noinline bool filling_replace(struct repl_blocks *blocks)
{
    struct repl_block *block = full_remove(blocks);
    if (!block && !(block = malloc(sizeof(*block) + BLOCK_BYTES)))
        return false;
    if (blocks->filling) {
        *(blocks->full ? &blocks->last_full->next : &blocks->full) = blocks->filling;
        blocks->last_full = blocks->filling;
        blocks->full_bytes += BLOCK_BYTES;
    }
    filling_begin(blocks, block);
    return true;
}

void repl_blocks_release(struct repl_blocks *blocks, uint64_t merged)
{
    blocks->merged = merged;
    /* One block is kept for filling_replace(). */
    while (blocks->full && blocks->full->next && blocks->full->seq <= merged)
        free(full_remove(blocks));
    if (blocks->filling && blocks->filling->seq <= merged)
        filling_begin(blocks, blocks->filling); /* its start is still in the cache */
}

void repl_blocks_free(struct repl_blocks *blocks)
{
    blocks->merged = UINT64_MAX;
    while (blocks->full)
        free(full_remove(blocks));
    free(blocks->filling);
}

/* Starts an empty part with space for len bytes after it. Returns NULL if out of memory. */
static struct repl_part *part_begin(struct repl_blocks *blocks, uint64_t seq, uint16_t database,
                                    size_t len)
{
    size_t padding = -(uintptr_t)blocks->at % alignof(struct repl_part);
    if (!blocks->filling ||
        padding + sizeof(struct repl_part) + len > (size_t)(blocks->end - blocks->at)) {
        if (!filling_replace(blocks))
            return NULL;
        padding = 0;
    }
    struct repl_part *part = (struct repl_part *)(void *)(blocks->at + padding);
    *part = (struct repl_part){.first_database = database, .last_database = database};
    blocks->tail = part;
    blocks->at = part->bytes;
    if (seq > blocks->filling->seq)
        blocks->filling->seq = seq;
    return part;
}

/* ---- bundles ---- */

void repl_bundle_open(struct repl_blocks *blocks, struct repl_bundle *b, uint64_t seq,
                      uint16_t database)
{
    struct repl_part *part = part_begin(blocks, seq, database, 0);
    if (likely_false(!part))
        part = repl_part_new_empty();
    part->seq = seq;
    *b = (struct repl_bundle){.seq = seq, .first = part, .last = part};
}

size_t repl_bundle_submit(struct repl_log *l, struct repl_bundle *b)
{
    size_t bytes = 0;
    for (const struct repl_part *part = b->first; part; part = part->next)
        bytes += sizeof(*part) + part->len;
    repl_log_submit(l, b->first);
    *b = (struct repl_bundle){0};
    return bytes;
}

static void part_append(struct repl_bundle *b, struct repl_part *part)
{
    b->last->next = part;
    b->last = part;
}

void repl_bundle_link(struct repl_log *l, struct repl_bundle *b, struct repl_part *part)
{
    part->allocated = true;
    atomic_fetch_add_explicit(&l->allocated_bytes, part->len, memory_order_relaxed);
    part_append(b, part);
}

uint8_t *repl_bundle_reserve_slow(struct repl_blocks *blocks, struct repl_bundle *b,
                                  uint16_t database, size_t len)
{
    struct repl_part *part =
        len <= REPL_RESERVE_MAX ? part_begin(blocks, b->seq, database, len) : NULL;
    if (!part)
        return NULL;
    part_append(b, part);
    return part->bytes;
}

const uint8_t *repl_bundle_retract(struct repl_blocks *blocks, struct repl_bundle *b, size_t len)
{
    b->last->len -= len;
    b->last->commands--;
    if (b->last == blocks->tail)
        blocks->at -= len;
    return b->last->bytes + b->last->len;
}
