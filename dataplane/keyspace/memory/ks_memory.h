/* Memory of keys, values and indexes: jemalloc with sizes known to both sides (no size lookup on
 * free), plain malloc in sanitizer builds, which do not see jemalloc's own calls.
 *
 * Any thread; each lcore's allocations come from an arena of its own (ks_mem_attach). */
#pragma once
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include "check.h"
#include "hot.h"

#define HUGE_PAGE ((size_t)2 << 20)

/* Once, before any lcore starts, on a thread whose CPUs helpers may use. */
void ks_mem_init(void);
/* The calling thread allocates from lcore index's arena from now on. */
void ks_mem_attach(unsigned index);
/* A thread that fills a whole keyspace for them allocates from one lcore's arena after the other
 * (turn counts up), so that they can use the memory again when they replace what is there; and in
 * transparent huge pages from the first byte on, where the kernel gives them: page faults are half
 * of its time otherwise. */
void ks_mem_attach_bulk(unsigned turn);

/* An lcore's arena leaves RESERVE_DATA_HEADROOM to the rest of the process (reserve.h).
 * Returns how often an arena was not allowed to grow. Relaxed: it only prompts a probe. */
extern _Atomic(uint32_t) ks_mem_refused;
static inline uint32_t ks_mem_refusals(void)
{
    return atomic_load_explicit(&ks_mem_refused, memory_order_relaxed);
}
/* Returns true if lcore index's arena has this many bytes free, or can get them. Before it says
 * no, the arena stops keeping unused pages, for good; that may take milliseconds. */
bool ks_mem_has_room(unsigned index, size_t bytes);
/* The calling thread allocates from the reserve arena, until its next ks_mem_attach(). */
void ks_mem_attach_reserve(void);

/* 8-byte aligned, from 16 bytes on 16-byte; not zeroed; NULL when there is none. */
void *ks_mem_alloc(size_t size);
/* 64-byte aligned and zeroed; NULL when there is none. */
void *ks_mem_alloc_lines(size_t size);
/* size as given to the allocation. NULL is ignored. */
void ks_mem_free(void *memory, size_t size);

/* Small sizes of one class take the same from the heap. The largest class holds an entry with a
 * string of ENTRY_EMBED_MAX bytes. */
#define KS_MEM_SMALL_MAX 5120
#define KS_MEM_CLASSES 34 /* 0 is unused; jemalloc has 30 such classes, or 33 with lg-quantum 3 */
struct ks_mem_step {
    uint16_t usable; /* what they take from the heap; 0: not known yet */
    uint8_t class;
};
extern struct ks_mem_step ks_mem_steps[KS_MEM_SMALL_MAX / 8 + 1]; /* by size; w: ks_mem_init() */
static inline unsigned ks_mem_class(size_t size)
{
    return ks_mem_steps[(size + 7) / 8].class;
}
size_t ks_mem_class_bytes(unsigned class);

/* What an lcore has freed of each size class, for its next allocations: what came last goes first,
 * since it is still near in the cache. jemalloc has the same at hand, but gives back, and fetches,
 * what exceeds it piece by piece, with a cache miss or more for each.
 *
 * Whatever is allocated next is on its way to the cache. What was not wanted for a while goes back.
 */
#define KS_MEM_SHELF_MAX 4096 /* what some rounds replace, while another lcore is late */
#define KS_MEM_SHELF_AHEAD 4
struct ks_mem_shelf {
    uint32_t count;
    uint32_t least; /* that count was since the last pass of ks_mem_tidy() */
    void *pieces[KS_MEM_SHELF_MAX];
};
/* [KS_MEM_CLASSES]; NULL: the thread is no lcore, or has no jemalloc. */
extern thread_local struct ks_mem_shelf *ks_mem_shelves;

/* ks_mem_alloc() of 1 to KS_MEM_SMALL_MAX bytes, which are of that class. */
static hot_inline void *ks_mem_alloc_small(size_t size, unsigned class)
{
    struct ks_mem_shelf *s = ks_mem_shelves ? &ks_mem_shelves[class] : NULL;
    uint32_t count = s ? s->count : 0;
    if (likely_false(count <= KS_MEM_SHELF_AHEAD))
        return ks_mem_alloc(size);
    s->count = --count;
    const char *next = s->pieces[count - KS_MEM_SHELF_AHEAD];
    __builtin_prefetch(next, 1);
    __builtin_prefetch(next + size - 1, 1); /* it may lie across two lines */
    return s->pieces[count];
}
/* All are of that class. */
void ks_mem_free_many(void *const *pieces, uint32_t count, unsigned class);

/* One step of a pass that frees some of the blocks which the calling lcore has not needed since the
 * previous pass. A step frees at most KS_MEM_TIDY_BLOCKS. Returns true when the pass is complete.
 * Run a pass several times per second. */
#define KS_MEM_TIDY_BLOCKS 8
bool ks_mem_tidy(void);
/* Allocates from the lcore arena that block belongs to, or else from the thread's own, without the
 * thread's caches. The result is aligned to a cache line if size is a multiple of one. */
void *ks_mem_alloc_near(const void *block, size_t size);
/* Returns the bytes from an address to the end of its mapping in an lcore's arena, or 0 if it is in
 * none. It does not exist in sanitizer builds. */
size_t ks_mem_mapped_after(const void *address);
/* Between these two calls, ks_mem_free() returns blocks directly to their slabs instead of caching
 * them. The result of the first is the argument of the second. */
struct ks_mem_shelf *ks_mem_uncached_begin(void);
void ks_mem_uncached_end(struct ks_mem_shelf *shelves);
/* free() for one of count blocks that are freed in consecutive slices. If they would overflow
 * jemalloc's thread cache, they bypass it, at about twice the cost. A full cache returns 512 blocks
 * in one call, which takes more than 100 us if their metadata has left the CPU's caches. */
#define KS_MEM_CACHED_BLOCKS 1024 /* of one size class: tcache_nslots_small_max in malloc_conf */
void ks_mem_free_one_of(void *block, size_t count);
/* While soon is true, the lcores' arenas keep free pages for 1 s instead of 30 s. jemalloc's
 * background thread does the purging. Control thread, several times per second. */
void ks_mem_purge_soon(bool soon);
/* Returns false in sanitizer builds, and if another malloc() was preloaded. After ks_mem_init(). */
bool ks_mem_malloc_is_jemalloc(void);
/* What an allocation of size takes from the heap. */
size_t ks_mem_usable(size_t size);
