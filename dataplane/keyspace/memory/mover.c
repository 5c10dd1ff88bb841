#include "mover.h"
#include <malloc.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "ks_memory.h"

#define QUERY_COST 2
#define MOVE_COST 4
#define COPY_BYTES_PER_COST 256
#define FORCED_BYTES_MAX (64u << 10)

#ifdef SW_SANITIZE

bool mover_is_supported(void)
{
    return false;
}

static bool slab_is_sparse(const void *block)
{
    return false;
}

#else
#include <jemalloc/jemalloc.h>
#include <pthread.h>

/* A size class is left alone while less than this fraction of its slabs' blocks is free. */
#define CLASS_FREE_MIN_DIVISOR 32

/* The result of experimental.utilization.query. A "bin" is one size class of one arena. */
struct slab_use {
    const char *current_slab; /* the slab that serves the bin's next allocation */
    size_t free, blocks, bytes;
    size_t bin_free, bin_blocks;
};

static struct {
    pthread_once_t once;
    size_t mib[3];
    bool supported;
} query = {.once = PTHREAD_ONCE_INIT};

static void query_prepare(void)
{
    size_t len = count_of(query.mib);
    query.supported = ks_mem_malloc_is_jemalloc() &&
                      mallctlnametomib("experimental.utilization.query", query.mib, &len) == 0;
}

bool mover_is_supported(void)
{
    pthread_once(&query.once, query_prepare);
    return query.supported;
}

/* jemalloc fills one slab of a bin after the other. Emptying the slabs that are used no more than
 * the bin's average therefore fills the others, and repeated passes converge. */
static bool slab_is_sparse(const void *block)
{
    struct slab_use use;
    size_t size = sizeof(use);
    if (!mover_is_supported() ||
        mallctlbymib(query.mib, count_of(query.mib), &use, &size, &block, sizeof(block)) != 0)
        return false;
    if (use.free == 0) /* a full slab, or a large block with pages of its own */
        return false;
    if ((uintptr_t)block - (uintptr_t)use.current_slab < use.bytes)
        return false;
    if (use.bin_free < use.blocks || use.bin_free < use.bin_blocks / CLASS_FREE_MIN_DIVISOR)
        return false;
    /* Up to an eighth above the average, so that evenly used slabs are emptied too. */
    return 8 * (use.blocks - use.free) * use.bin_blocks <=
           9 * (use.bin_blocks - use.bin_free) * use.blocks;
}

#endif

size_t mover_block_bytes(const void *block)
{
    return malloc_usable_size((void *)(uintptr_t)block);
}

bool mover_wants(struct mover *m, const void *block)
{
    bool wanted = m->forced ? mover_block_bytes(block) <= FORCED_BYTES_MAX : slab_is_sparse(block);
    m->budget -= QUERY_COST;
    m->misses += !wanted;
    return wanted;
}

void *mover_alloc(struct mover *m, const void *block)
{
    size_t bytes = mover_block_bytes(block);
    /* The block's own arena has a free block for it. Another one might have to fault in a page. */
    void *copy = ks_mem_alloc_near(block, bytes);
    m->budget -= MOVE_COST + (int32_t)(bytes / COPY_BYTES_PER_COST);
    m->hits += copy != NULL;
    return copy;
}

void *mover_copy(struct mover *m, const void *block)
{
    void *copy = mover_alloc(m, block);
    return copy ? memcpy(copy, block, mover_block_bytes(block)) : NULL;
}

void mover_release(void *block)
{
#ifdef SW_SANITIZE
    free(block);
#else
    dallocx(block, MALLOCX_TCACHE_NONE);
#endif
}

void *mover_move(struct mover *m, void *block)
{
    void *copy = mover_wants(m, block) ? mover_copy(m, block) : NULL;
    if (!copy)
        return block;
    mover_release(block);
    return copy;
}
