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
#include "log.h"

/* A slab is left alone while less than this fraction of its blocks is free. The free blocks that
 * remain are then fewer than the default of active-defrag-threshold-lower. */
constexpr size_t SLAB_FREE_MIN_DIVISOR = 16;

/* The result of experimental.utilization.batch_query for one block. */
struct slab_use {
    size_t free, blocks, bytes;
};

static struct {
    pthread_once_t once;
    size_t mib[3];
    bool supported;
} query = {.once = PTHREAD_ONCE_INIT};

static void query_prepare(void)
{
    static const char name[] = "experimental.utilization.batch_query";
    size_t len = count_of(query.mib);
    query.supported = ks_mem_malloc_is_jemalloc() && mallctlnametomib(name, query.mib, &len) == 0;
    if (!query.supported)
        log_warning("activedefrag has no effect: malloc() is not that of a jemalloc with %s", name);
}

bool mover_is_supported(void)
{
    pthread_once(&query.once, query_prepare);
    return query.supported;
}

/* A large block, which has pages of its own, appears as a full slab. */
static struct slab_use slab_use_of(const void *block)
{
    struct slab_use use = {.blocks = 1};
    size_t size = sizeof(use);
    (void)mallctlbymib(query.mib, count_of(query.mib), &use, &size, &block, sizeof(block));
    return use;
}

/* Returns true if a copy of the block would be allocated from the same slab. jemalloc does not name
 * that slab, but a trial allocation shows it. Another thread can only spoil this one decision. */
static bool slab_is_current(const void *block, const struct slab_use *before)
{
    void *trial = ks_mem_alloc_near(block, before->bytes / before->blocks);
    if (!trial)
        return true;
    bool is_current = slab_use_of(block).free < before->free;
    mover_release(trial);
    return is_current;
}

/* jemalloc fills one slab of a size class after the other, the oldest first. Moving blocks from the
 * other slabs therefore empties the newest ones, and ends when only the current slab is sparse. */
static bool slab_is_sparse(const void *block)
{
    if (!mover_is_supported())
        return false;
    struct slab_use use = slab_use_of(block);
    return use.free * SLAB_FREE_MIN_DIVISOR >= use.blocks && !slab_is_current(block, &use);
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
