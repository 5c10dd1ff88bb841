/* Decides when the keyspace's memory gets transparent huge pages.
 *
 * A huge page is resident from its first access on, which wastes up to 2 MB in each lcore's arena
 * and 0.75 MB in the slot tables. That matters only to a small data set. The first 64 MB of the
 * arenas therefore start with small pages, and the control thread collapses each block of 2 MB when
 * it is nearly full. The slot tables follow when the data set has reached that size. Before Linux
 * 6.1, khugepaged does the collapsing, which takes longer.
 *
 * Memory ordering: relaxed. Only addresses are shared, and they are only passed to the kernel. */
#pragma once
#include <stddef.h>
#include <stdint.h>

/* Makes a process that will call huge_pages_watch() defer huge pages. Call it before any lcore
 * starts. */
void huge_pages_defer(void *slot_tables);
/* Requests huge pages, now or when deferred, for a new mapping that is never unmapped. start is
 * aligned to HUGE_PAGE. Any thread. */
void huge_pages_request(void *start, size_t bytes);
/* Collapses at most two blocks. Control thread, several times per second. */
void huge_pages_watch(uint64_t used_bytes);
