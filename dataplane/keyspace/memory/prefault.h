/* Takes the page faults of a growing arena on a helper thread, instead of on its lcore.
 *
 * The helper allocates a block from the arena, writes to its pages and frees it. jemalloc uses such
 * resident free pages, the stock, before any others, and counts and purges them as usual. The stock
 * is at most 16 MB, and a sixteenth of the arena. A small or slowly growing arena gets none.
 *
 * The helper sleeps until jemalloc's extent hooks wake it, on the thread that allocates. It holds
 * no lock of jemalloc while it faults. It does not exist in sanitizer builds.
 *
 * Memory ordering: a release store publishes each arena. The other atomics are relaxed hints, and
 * a lost update only delays a block. */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include "metrics.h"

/* ---- the policy, which is pure; all sizes are in bytes ---- */

struct prefault_node {
    unsigned lcores;
    uint64_t used, maxmemory;        /* of the data set; maxmemory 0: no limit */
    uint64_t resident, resident_max; /* of the process, and of its cgroup or machine */
};

/* Returns false if the node is small, or if the stocks would bring it near a limit. */
bool prefault_suits(const struct prefault_node *node);

/* Returns the new estimate of an arena's pages in use, after it has taken more of them. jemalloc's
 * own figure needs the arena's locks, and no hook reports freed pages. So the estimate is limited
 * by live, the bytes that the arena's threads have allocated and not freed. */
[[nodiscard]] size_t prefault_active_estimate(size_t active, size_t taken, size_t live);

struct prefault_plan {
    size_t active;  /* the arena's pages in use at the last step */
    size_t stock;   /* an estimate */
    uint64_t at_us; /* of the last step */
};

/* Advances the plan to the arena's current size. Returns the size of the block to prefault now, or
 * 0. purged says whether the arena has returned pages to the kernel since the last step. */
size_t prefault_plan_step(struct prefault_plan *plan, size_t active, bool purged, uint64_t now_us);
/* Adds a prefaulted block to the stock. If it was resident, it was part of the stock already. */
void prefault_plan_add(struct prefault_plan *plan, size_t block, bool was_resident);
/* Returns the arena's size at which the next step is due. */
size_t prefault_plan_due(const struct prefault_plan *plan);

/* ---- the control thread ---- */

/* Allows or forbids prefaulting, which is forbidden at first. The first call that allows it starts
 * the helper; if that fails, the next call tries again. */
void prefault_allow(bool allowed);

/* ---- for ks_memory.c, on any thread; index is the lcore's, and no call blocks ---- */

/* The index in the reports of an arena that has no lcore. They have no effect. */
#define PREFAULT_NO_LCORE LCORES_MAX

/* Registers jemalloc's arena of an lcore. Call it once. */
void prefault_arena_add(unsigned index, unsigned arena);
/* Counts the calling thread's allocations from now on as the growth of that lcore's arena. */
void prefault_thread_attach(unsigned index);
/* Suspends or resumes an arena's prefaulting. Suspend it while free pages are purged early. */
void prefault_arena_suspend(unsigned index, bool suspended);
/* Reports that the arena is allocating so many bytes of pages. */
void prefault_note_allocation(unsigned index, size_t bytes);
/* Reports that the arena has returned pages to the kernel. */
void prefault_note_purge(unsigned index);
/* Reports a new mapping for the arena's metadata, which is never unmapped. */
void prefault_note_metadata(unsigned index, void *start, size_t bytes);
