#include "prefault.h"
#include "ks_memory.h"

#define NODE_MIN ((size_t)32 << 20)
#define BLOCK_MAX ((size_t)8 << 20)
#define STOCK_MAX (2 * BLOCK_MAX)
#define ARENA_PER_BLOCK 32
#define STEP_BYTES ((size_t)256 << 10)
/* Bytes per microsecond, or MB per second. A slower arena would lose its stock to the purging. */
#define GROWTH_MIN 1
/* The end of a block may be too short for a slab. An estimate that is too low corrects itself. */
#define UNUSABLE_FRACTION 64
/* Blocks need up to this fraction more in pages: jemalloc pads one of 16 KB with a page. */
constexpr size_t PADDING_FRACTION = 4;

bool prefault_suits(const struct prefault_node *node)
{
    uint64_t stocks = node->lcores * STOCK_MAX;
    bool is_nearly_full = node->maxmemory > 0 && node->used + stocks > node->maxmemory;
    /* The sample of the resident memory may be a second old. */
    uint64_t resident = node->resident > node->used ? node->resident : node->used;
    bool is_near_limit = resident + stocks > node->resident_max / 10 * 9;
    return node->used >= NODE_MIN && !is_nearly_full && !is_near_limit;
}

size_t prefault_active_estimate(size_t active, size_t taken, size_t live)
{
    size_t most = live + live / PADDING_FRACTION;
    return active + taken < most ? active + taken : most;
}

/* Returns a multiple of HUGE_PAGE, which is also a size class of jemalloc; 0 for a small arena. */
static size_t block_for(size_t active)
{
    size_t block = active / ARENA_PER_BLOCK / HUGE_PAGE * HUGE_PAGE;
    return block < BLOCK_MAX ? block : BLOCK_MAX;
}

size_t prefault_plan_step(struct prefault_plan *plan, size_t active, bool purged, uint64_t now_us)
{
    size_t grown = active > plan->active ? active - plan->active : 0;
    /* The growth may have ended before the purge, so the next step decides. */
    bool grows_fast = !purged && grown > (now_us - plan->at_us) * GROWTH_MIN;
    bool stock_is_gone = purged || grown >= plan->stock;
    plan->stock = stock_is_gone ? 0 : plan->stock - grown;
    plan->active = active;
    plan->at_us = now_us;
    /* The block is larger than the stock, so the lcore keeps the stock while the helper works. */
    size_t block = block_for(active);
    return grows_fast && plan->stock <= block / 2 ? block : 0;
}

void prefault_plan_add(struct prefault_plan *plan, size_t block, bool was_resident)
{
    if (was_resident)
        plan->stock = block;
    else
        plan->stock += block - block / UNUSABLE_FRACTION;
}

size_t prefault_plan_due(const struct prefault_plan *plan)
{
    size_t low = block_for(plan->active) / 2;
    if (plan->stock > low + STEP_BYTES)
        return plan->active + plan->stock - low;
    return plan->active + STEP_BYTES;
}

#ifdef SW_SANITIZE

void prefault_allow(bool allowed)
{
}

#else
#include <jemalloc/jemalloc.h>
#include <semaphore.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>
#include "beside.h"
#include "clock.h"
#include "reserve.h"

#ifndef MADV_POPULATE_WRITE
#define MADV_POPULATE_WRITE 23
#endif

#define NEVER SIZE_MAX
#define PIECE_BYTES ((size_t)128 << 10)
#define PIECES_MAX (BLOCK_MAX / PIECE_BYTES)
#define BYTES_PER_METADATA_BYTE 32 /* at least: a slab of 4 KB has a descriptor of 128 bytes */
#define POPULATE_BYTES ((size_t)256 << 10) /* in one call, which holds the kernel's mmap_lock */

static struct arena {
    alignas(CACHE_LINE) _Atomic(bool) is_registered;
    _Atomic(size_t) active, live; /* as in prefault_active_estimate() */
    _Atomic(size_t) due; /* the size at which to wake the helper; NEVER until it has made a step */
    _Atomic(bool) purged, suspended;
    /* A mapping's address plus its number of huge pages, until the helper takes it; or 0. */
    _Atomic(uintptr_t) new_metadata;
    size_t page_bytes;
    int flags;                           /* of mallocx() */
    struct prefault_plan plan;           /* helper, like the rest */
    uintptr_t metadata_at, metadata_end; /* not populated yet */
    uintptr_t rest;                      /* of a mapping after its last block */
    size_t rest_bytes;                   /* at most BLOCK_MAX; 0: there is none */
} arenas[PREFAULT_NO_LCORE + 1];

/* jemalloc's counters of the calling thread, and their difference at its last report. */
static thread_local struct {
    struct arena *arena; /* nullptr: the thread is not attached, like the helper */
    const uint64_t *allocated, *freed;
    uint64_t live;
} thread;

static sem_t wakeup;
static _Atomic(bool) is_allowed; /* its release store publishes wakeup */

static bool arena_is_registered(const struct arena *a)
{
    return atomic_load_explicit(&a->is_registered, memory_order_acquire);
}

static size_t arena_active(const struct arena *a)
{
    return atomic_load_explicit(&a->active, memory_order_relaxed);
}

static bool arena_may_prefault(const struct arena *a)
{
    return atomic_load_explicit(&is_allowed, memory_order_acquire) && arena_is_registered(a) &&
           !atomic_load_explicit(&a->suspended, memory_order_relaxed);
}

/* ---- the helper ---- */

/* Continues through the latest mapping of metadata, as far as the block can need. The mapping is in
 * use, so only the kernel can touch it. Linux before 5.14 refuses, and the lcore takes the faults.
 */
static void metadata_populate(struct arena *a, size_t block)
{
    size_t wanted = block / BYTES_PER_METADATA_BYTE;
    uintptr_t mapping = atomic_exchange_explicit(&a->new_metadata, 0, memory_order_relaxed);
    if (mapping != 0) {
        a->metadata_at = mapping - mapping % HUGE_PAGE;
        a->metadata_end = a->metadata_at + mapping % HUGE_PAGE * HUGE_PAGE;
        wanted += HUGE_PAGE;
    }
    for (size_t done = 0; done < wanted && a->metadata_at < a->metadata_end;
         done += POPULATE_BYTES, a->metadata_at += POPULATE_BYTES)
        (void)madvise((void *)a->metadata_at, POPULATE_BYTES, MADV_POPULATE_WRITE);
}

static bool page_is_resident(char *address, size_t page_bytes)
{
    unsigned char state = 0;
    return mincore(address - (uintptr_t)address % page_bytes, 1, &state) == 0 && (state & 1);
}

static void pages_touch(const struct arena *a, char *start, size_t bytes)
{
    volatile char *pages = start;
    for (size_t at = 0; at < bytes; at += a->page_bytes)
        pages[at] = 0;
    pages[bytes - 1] = 0; /* the start need not be aligned */
}

/* Adds the rest of a mapping, which is too short for a block, to the stock. Otherwise it would stay
 * unused, but resident as far as the last block's huge page reaches. jemalloc hands out small
 * pieces of the stock first, so the lcore is without them for some microseconds. */
static void rest_prefault(struct arena *a)
{
    char *stock[PIECES_MAX], *fresh[PIECES_MAX], *piece;
    size_t stock_count = 0, fresh_count = 0;
    size_t wanted = a->rest_bytes / (PIECE_BYTES + a->page_bytes); /* with jemalloc's padding */
    while (fresh_count < wanted && stock_count < PIECES_MAX &&
           (piece = mallocx(PIECE_BYTES, a->flags)) != NULL) {
        bool is_in_rest = (uintptr_t)piece - a->rest < a->rest_bytes;
        if (!is_in_rest && page_is_resident(piece + PIECE_BYTES - 1, a->page_bytes))
            stock[stock_count++] = piece;
        else
            fresh[fresh_count++] = piece;
    }
    for (size_t i = 0; i < stock_count; i++)
        dallocx(stock[i], a->flags);
    for (size_t i = 0; i < fresh_count; i++) {
        pages_touch(a, fresh[i], PIECE_BYTES);
        dallocx(fresh[i], a->flags);
    }
    prefault_plan_add(&a->plan, fresh_count * PIECE_BYTES, false);
    a->rest_bytes = 0;
}

static void block_prefault(struct arena *a, size_t bytes)
{
    char *block = mallocx(bytes, a->flags);
    if (!block)
        return;
    /* Either end may lie in a huge page that a neighbour has made resident. */
    bool was_resident = page_is_resident(block + bytes / 2, a->page_bytes) &&
                        page_is_resident(block + bytes - 1, a->page_bytes);
    if (!was_resident)
        pages_touch(a, block, bytes);
    /* One page of jemalloc's radix tree describes 2 MB, and is written when a block ends there. */
    for (size_t left = bytes - HUGE_PAGE; !was_resident && left > 0; left -= HUGE_PAGE)
        (void)xallocx(block, left, 0, a->flags);
    dallocx(block, a->flags);
    prefault_plan_add(&a->plan, bytes, was_resident);
    size_t rest = ks_mem_mapped_after(block + bytes - 1);
    if (a->rest == 0 && rest > bytes)
        rest = bytes; /* the first block may have skipped the rest of the lcore's own mapping */
    a->rest = (uintptr_t)block + bytes;
    a->rest_bytes = !was_resident && rest <= bytes ? rest : 0;
}

/* The rest of a mapping takes the place of a block, so that the stock stays within its bound. */
static void stock_extend(struct arena *a, size_t block)
{
    /* Near a limit of the kernel, the lcore may need the very memory that the block would take. */
    if (!reserve_can_map(RESERVE_DATA_HEADROOM + STOCK_MAX))
        return;
    if (a->rest_bytes > 2 * PIECE_BYTES)
        rest_prefault(a);
    else
        block_prefault(a, block);
}

static void arena_step(struct arena *a)
{
    bool purged = atomic_exchange_explicit(&a->purged, false, memory_order_relaxed);
    size_t block = prefault_plan_step(&a->plan, arena_active(a), purged, clock_now_us());
    if (block > 0 && arena_may_prefault(a))
        stock_extend(a, block);
    if (a->plan.stock > 0)
        metadata_populate(a, block);
    atomic_store_explicit(&a->due, prefault_plan_due(&a->plan), memory_order_relaxed);
}

static void *helper_main(void *unused)
{
    (void)pthread_setname_np(pthread_self(), "prefault");
    for (;;) {
        if (sem_wait(&wakeup) != 0)
            continue;
        for (struct arena *a = arenas; a < arenas + LCORES_MAX; a++)
            if (arena_is_registered(a) &&
                atomic_load_explicit(&a->due, memory_order_relaxed) == NEVER)
                arena_step(a);
    }
    return NULL;
}

/* ---- other threads ---- */

void prefault_allow(bool allowed)
{
    static bool started;
    if (allowed && !started)
        started = sem_init(&wakeup, 0, 0) == 0 && beside_start(NULL, helper_main, NULL);
    if (atomic_load_explicit(&is_allowed, memory_order_relaxed) != (allowed && started))
        atomic_store_explicit(&is_allowed, allowed && started, memory_order_release);
}

void prefault_arena_add(unsigned index, unsigned arena)
{
    struct arena *a = &arenas[index];
    size_t size = sizeof(a->page_bytes);
    if (mallctl("arenas.page", &a->page_bytes, &size, nullptr, 0) != 0)
        return;
    a->flags = MALLOCX_ARENA(arena) | MALLOCX_TCACHE_NONE;
    atomic_store_explicit(&a->is_registered, true, memory_order_release);
}

void prefault_thread_attach(unsigned index)
{
    size_t size = sizeof(thread.allocated);
    if (mallctl("thread.allocatedp", &thread.allocated, &size, nullptr, 0) != 0 ||
        mallctl("thread.deallocatedp", &thread.freed, &size, nullptr, 0) != 0)
        return; /* jemalloc was built without statistics */
    thread.live = *thread.allocated - *thread.freed;
    thread.arena = &arenas[index];
}

void prefault_arena_suspend(unsigned index, bool suspended)
{
    atomic_store_explicit(&arenas[index].suspended, suspended, memory_order_relaxed);
}

static void due_lower(struct arena *a, size_t to)
{
    size_t due = atomic_load_explicit(&a->due, memory_order_relaxed);
    if (due != NEVER && due > to)
        (void)atomic_compare_exchange_strong_explicit(&a->due, &due, to, memory_order_relaxed,
                                                      memory_order_relaxed);
}

/* A thread also frees the blocks of other arenas, so its arena's live bytes could become negative.
 * The other arena then seems to grow while it reuses those blocks, and gets at most one stock. */
static void arena_size_follow(struct arena *a, size_t taken)
{
    uint64_t thread_live = *thread.allocated - *thread.freed;
    int64_t change = (int64_t)(thread_live - thread.live);
    thread.live = thread_live;
    int64_t sum = (int64_t)atomic_load_explicit(&a->live, memory_order_relaxed) + change;
    size_t live = sum > 0 ? (size_t)sum : 0;
    atomic_store_explicit(&a->live, live, memory_order_relaxed);
    atomic_store_explicit(&a->active, prefault_active_estimate(arena_active(a), taken, live),
                          memory_order_relaxed);
}

void prefault_note_allocation(unsigned index, size_t bytes)
{
    struct arena *a = &arenas[index];
    if (a != thread.arena)
        return;
    arena_size_follow(a, bytes);
    /* The stock may be gone, and the arena may have shrunk far below the size that is due. */
    if (atomic_load_explicit(&a->purged, memory_order_relaxed))
        due_lower(a, arena_active(a) + STEP_BYTES);
    if (!arena_may_prefault(a) ||
        arena_active(a) < atomic_load_explicit(&a->due, memory_order_relaxed))
        return;
    if (atomic_exchange_explicit(&a->due, NEVER, memory_order_relaxed) != NEVER)
        (void)sem_post(&wakeup);
}

void prefault_note_purge(unsigned index)
{
    atomic_store_explicit(&arenas[index].purged, true, memory_order_relaxed);
}

void prefault_note_metadata(unsigned index, void *start, size_t bytes)
{
    if (((uintptr_t)start | bytes) % HUGE_PAGE != 0)
        return;
    atomic_store_explicit(&arenas[index].new_metadata, (uintptr_t)start + bytes / HUGE_PAGE,
                          memory_order_relaxed);
    due_lower(&arenas[index], 0);
}

#endif
