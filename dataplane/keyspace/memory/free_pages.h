/* Limits the free pages that a full cache keeps resident, as part of activedefrag (ADR 19).
 *
 * A large string normally stays in the buffer in which it arrived (lent.h). Buffers of different
 * sizes leave holes between them, which eviction creates as fast as jemalloc purges them. Once that
 * wastes too much, new strings are copied into chunks of one size, which fit into any hole.
 *
 * Owner: the control thread. The published decision is relaxed, because either one is correct. */
#pragma once
#include <stdint.h>

struct config;

struct free_pages_plan {
    /* Strings up to this size are copied; 0: none. Stays set while the cache is half full. */
    uint64_t copied_bytes_max;
    bool purges_soon; /* see ks_mem_purge_soon() */
};

/* Returns the plan that follows `before`. used_bytes is what counts towards maxmemory, and
 * free_bytes the size of the resident free pages. Pure. */
struct free_pages_plan free_pages_plan(struct free_pages_plan before, const struct config *config,
                                       uint64_t used_bytes, uint64_t free_bytes);
/* Plans with the allocator's latest sample, and returns purges_soon. Call it several times per
 * second, while online for QSBR. */
bool free_pages_watch(uint64_t used_bytes);
/* Returns true if a new string of this size should be copied out of its buffer. Any thread. */
bool free_pages_wants_copy(uint64_t bytes);
