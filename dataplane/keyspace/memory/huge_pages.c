#include "huge_pages.h"
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>
#include "ks_memory.h"

#ifndef MADV_COLLAPSE
#define MADV_COLLAPSE 25
#endif

#define DEFERRED_BLOCKS 32
#define COLLAPSES_PER_CALL 2 /* each copies 2 MB, and an lcore that accesses the block waits */
#define PAGE_BYTES_MIN 4096
#define TAIL_FRACTION 64
#define HOLE_BYTES_MAX (28u << 10) /* too small for the largest slab */
#define SPARED_PAGES_MAX (HUGE_PAGE / 32 / PAGE_BYTES_MIN)
#define COUNTED_BLOCKS 65536

static struct {
    bool on;              /* set before the lcores start */
    void *slot_tables;    /* the same */
    bool slots_collapsed; /* control thread */
    _Atomic(size_t) requested_blocks;
    _Atomic(char *) blocks[DEFERRED_BLOCKS]; /* NULL: not in use, or collapsed */
} deferred;

static _Atomic(bool) spares_holes;
/* The pages that each block has been spared, or SPARED_PAGES_MAX once it is split. Blocks that
 * share a counter are only split earlier. */
static _Atomic(uint8_t) spared_pages[COUNTED_BLOCKS];

/* MADV_COLLAPSE would override the administrator's "never". */
static bool kernel_allows_huge_pages(void)
{
    char setting[64];
    FILE *f = fopen("/sys/kernel/mm/transparent_hugepage/enabled", "re");
    if (!f)
        return false;
    bool allowed = fgets(setting, sizeof(setting), f) && !strstr(setting, "[never]");
    fclose(f);
    return allowed;
}

void huge_pages_defer(void *slot_tables)
{
    deferred.slot_tables = slot_tables;
    deferred.on = kernel_allows_huge_pages();
    if (deferred.on)
        (void)madvise(slot_tables, HUGE_PAGE, MADV_NOHUGEPAGE);
}

void huge_pages_request(void *start, size_t bytes)
{
    size_t count = bytes / HUGE_PAGE, first = DEFERRED_BLOCKS;
    if (deferred.on && count <= DEFERRED_BLOCKS)
        first = atomic_fetch_add_explicit(&deferred.requested_blocks, count, memory_order_relaxed);
    if (first + count > DEFERRED_BLOCKS) {
        (void)madvise(start, bytes, MADV_HUGEPAGE);
        return;
    }
    (void)madvise(start, bytes, MADV_NOHUGEPAGE); /* the kernel's setting may be "always" */
    for (size_t i = 0; i < count; i++)
        atomic_store_explicit(&deferred.blocks[first + i], (char *)start + i * HUGE_PAGE,
                              memory_order_relaxed);
}

/* An arena fills a block in ascending order, so an untouched tail means that the data set ends in
 * this block. Untouched pages elsewhere are holes, which may never be filled. */
static bool block_is_nearly_full(char *block)
{
    unsigned char resident[HUGE_PAGE / PAGE_BYTES_MIN];
    size_t pages = HUGE_PAGE / (size_t)sysconf(_SC_PAGESIZE), count = 0, end = 0;
    if (mincore(block, HUGE_PAGE, resident) != 0)
        return false;
    for (size_t i = 0; i < pages; i++) {
        if (resident[i] & 1) {
            count++;
            end = i + 1;
        }
    }
    return count >= pages - pages / 8 && end >= pages - pages / TAIL_FRACTION;
}

static void block_collapse(void *block)
{
    (void)madvise(block, HUGE_PAGE, MADV_HUGEPAGE);
    (void)madvise(block, HUGE_PAGE, MADV_COLLAPSE); /* if this fails, khugepaged tries later */
}

void huge_pages_watch(uint64_t used_bytes)
{
    unsigned collapses = 0;
    if (!deferred.on)
        return;
    bool is_large = used_bytes >= DEFERRED_BLOCKS * HUGE_PAGE;
    atomic_store_explicit(&spares_holes, is_large, memory_order_relaxed);
    if (!deferred.slots_collapsed && is_large) {
        block_collapse(deferred.slot_tables);
        deferred.slots_collapsed = true;
        collapses++;
    }
    for (unsigned i = 0; i < DEFERRED_BLOCKS && collapses < COLLAPSES_PER_CALL; i++) {
        char *block = atomic_load_explicit(&deferred.blocks[i], memory_order_relaxed);
        if (!block || !block_is_nearly_full(block))
            continue;
        block_collapse(block);
        atomic_store_explicit(&deferred.blocks[i], NULL, memory_order_relaxed);
        collapses++;
    }
}

/* ---- pages that are given back ---- */

static _Atomic(uint8_t) *spared_pages_of(const char *address)
{
    return &spared_pages[(uintptr_t)address / HUGE_PAGE % COUNTED_BLOCKS];
}

bool huge_pages_spare(const char *start, size_t bytes)
{
    if (bytes > HOLE_BYTES_MAX || !atomic_load_explicit(&spares_holes, memory_order_relaxed))
        return false;
    _Atomic(uint8_t) *spared = spared_pages_of(start);
    size_t pages = atomic_load_explicit(spared, memory_order_relaxed) + bytes / PAGE_BYTES_MIN;
    if (pages > SPARED_PAGES_MAX)
        return false;
    atomic_store_explicit(spared, (uint8_t)pages, memory_order_relaxed);
    return true;
}

/* Otherwise khugepaged would fill the block up again. */
static void block_split(char *block)
{
    (void)madvise(block, HUGE_PAGE, MADV_NOHUGEPAGE);
    atomic_store_explicit(spared_pages_of(block), SPARED_PAGES_MAX, memory_order_relaxed);
}

void huge_pages_note_purge(char *start, size_t bytes)
{
    char *first = start - (uintptr_t)start % HUGE_PAGE;
    char *end = start + bytes, *last = end - (uintptr_t)end % HUGE_PAGE;
    char *whole = first == start ? first : first + HUGE_PAGE;
    if (whole != first)
        block_split(first);
    if (last > whole)
        (void)madvise(whole, (size_t)(last - whole), MADV_HUGEPAGE);
    for (char *block = whole; block < last; block += HUGE_PAGE)
        atomic_store_explicit(spared_pages_of(block), 0, memory_order_relaxed);
    if (last != end && last >= whole)
        block_split(last);
}
