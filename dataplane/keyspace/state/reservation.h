/* Compares the used memory with a limit without reading every lcore's counter
 * (docs/internals/concurrency.md, "Memory reservations").
 *
 * Each handle reserves a little more memory than it uses, in one shared total. It changes the total
 * only when its unused reservation is exhausted or exceeds its window. An lcore that evicts as much
 * as it inserts therefore writes no shared cache line. The total is an upper bound of the used
 * memory, so the windows can make eviction start early, but never late.
 *
 * Memory ordering: relaxed. The total publishes no other data. */
#pragma once
#include "keyspace.h"

/* All windows together are at most maxmemory divided by this. */
#define RESERVATION_DIVISOR 256
#define RESERVATION_WINDOW_MAX (256 * 1024)

/* Returns true if ks_used_bytes() exceeds limit. It may also return true if the used memory is less
 * than limit / RESERVATION_DIVISOR below it, unless there is only one handle. */
bool ks_used_may_exceed(const struct ks *ks, uint64_t limit);
/* Returns true if ks_used_bytes() exceeds limit. It reads all lcores' counters only if
 * ks_used_may_exceed() is true. */
bool ks_used_exceeds(const struct ks *ks, uint64_t limit);
/* Returns true if the eviction policy allows some key to be evicted. */
bool ks_has_evictable_key(const struct ks *ks);
