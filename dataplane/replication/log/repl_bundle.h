/* The memory in which an lcore builds its bundles (repl_log.h). Short commands are written one
 * after the other into blocks, and a block is reused when its last bundle has been merged.
 *
 * Owner: the lcore. */
#pragma once
#include "repl_part.h"

/* The most bytes that repl_bundle_reserve() provides. */
#define REPL_RESERVE_MAX (16 * 1024)

/* A bundle that has not been submitted yet. All zero: none. */
struct repl_bundle {
    uint64_t seq;
    struct repl_part *first, *last;
};

struct repl_blocks {
    uint8_t *at, *end;      /* the free space of the block that is being filled */
    struct repl_part *tail; /* the part that ends at `at`, or NULL */
    struct repl_block *filling;
    struct repl_block *full, *last_full; /* oldest first */
    size_t full_bytes;
    uint64_t merged; /* as last given to repl_blocks_release() */
};

/* Bundles up to this sequence number are merged: frees or recycles their blocks. */
void repl_blocks_release(struct repl_blocks *blocks, uint64_t merged);
/* All bundles must have been merged. */
void repl_blocks_free(struct repl_blocks *blocks);

/* Starts a bundle, whose first command is expected to be in that database. */
void repl_bundle_open(struct repl_blocks *blocks, struct repl_bundle *b, uint64_t seq,
                      uint16_t database);
/* Submits the bundle and clears *b. Returns the memory that it occupies. */
size_t repl_bundle_submit(struct repl_log *l, struct repl_bundle *b);
/* Appends a part that was allocated with malloc(). The log frees it. */
void repl_bundle_link(struct repl_log *l, struct repl_bundle *b, struct repl_part *part);

uint8_t *repl_bundle_reserve_slow(struct repl_blocks *blocks, struct repl_bundle *b,
                                  uint16_t database, size_t len);

/* Returns space for len bytes at the end of the bundle, whose first command is in that database.
 * Returns NULL if len is above REPL_RESERVE_MAX, or if out of memory. */
static inline uint8_t *repl_bundle_reserve(struct repl_blocks *blocks, struct repl_bundle *b,
                                           uint16_t database, size_t len)
{
    if (likely_true(b->last == blocks->tail && b->last->last_database == database &&
                    len <= REPL_RESERVE_MAX && len <= (size_t)(blocks->end - blocks->at)))
        return blocks->at;
    return repl_bundle_reserve_slow(blocks, b, database, len);
}

/* That many commands have been written to the reserved space, up to end. */
static inline void repl_bundle_extend(struct repl_blocks *blocks, uint8_t *end, uint32_t commands)
{
    blocks->tail->len += (size_t)(end - blocks->at);
    blocks->tail->commands += commands;
    blocks->at = end;
}

/* Removes the bundle's last command, which has len bytes. Returns those bytes, which stay valid
 * until the next repl_bundle_open() or repl_bundle_reserve(). */
const uint8_t *repl_bundle_retract(struct repl_blocks *blocks, struct repl_bundle *b, size_t len);
