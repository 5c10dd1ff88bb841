/* Moves single heap blocks out of sparsely used jemalloc slabs, for active defragmentation
 * (docs/internals/adr/0019-active-defragmentation.md).
 *
 * A block is the start of an allocation from malloc() or ks_mem_alloc(). Its copy has the same size
 * class and alignment, so memory accounting does not change. Copies and releases bypass the
 * thread's caches, which would hand the blocks of sparse slabs out again. If no memory is available
 * for a copy, the block stays where it is.
 *
 * Owner: one lcore. */
#pragma once
#include <stddef.h>
#include <stdint.h>

struct mover {
    bool forced;     /* for tests: every block is moved, also in builds without jemalloc */
    int32_t budget;  /* work left in this step, in cache misses; may become negative */
    uint64_t hits;   /* blocks moved */
    uint64_t misses; /* blocks examined and left in place */
};

/* Returns false if the allocator cannot report the use of its slabs. Only a forced mover then moves
 * anything. */
bool mover_is_supported(void);

static inline bool mover_has_budget(const struct mover *m)
{
    return m->budget > 0;
}

/* Returns true if moving the block would help to empty its slab. */
bool mover_wants(struct mover *m, const void *block);
/* Returns the size of the block, which may exceed the size that was requested. */
size_t mover_block_bytes(const void *block);
/* Returns an uninitialised replacement for the block, or NULL. */
void *mover_alloc(struct mover *m, const void *block);
/* Returns a copy of the block, or NULL. */
void *mover_copy(struct mover *m, const void *block);
/* Frees a block that was copied. */
void mover_release(void *block);
/* All of the above, for a block that no other thread can read. Returns its current address. */
void *mover_move(struct mover *m, void *block);

/* The position in a value that takes several steps. All zero at the start. It holds no pointers,
 * and any position is valid for any value, because the value may change between two steps. */
struct mover_cursor {
    uint32_t phase;
    uint32_t group, consumer; /* of a stream */
    bool begun;               /* within the phase */
    uint64_t at, at_low;      /* a bucket, rank, offset or stream ID */
};

static inline void mover_next_phase(struct mover_cursor *c)
{
    *c = (struct mover_cursor){.phase = c->phase + 1};
}
