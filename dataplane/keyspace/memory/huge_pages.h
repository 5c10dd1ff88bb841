/* Decides when the keyspace's memory gets transparent huge pages.
 *
 * A huge page is resident from its first access on, which wastes up to 2 MB in each lcore's arena
 * and 0.75 MB in the slot tables. That matters only to a small data set. The first 64 MB of the
 * arenas therefore start with small pages, and the control thread collapses each block of 2 MB when
 * it is nearly full. The slot tables follow when the data set has reached that size. Before Linux
 * 6.1, khugepaged does the collapsing, which takes longer.
 *
 * Memory ordering: relaxed. Addresses are only passed to the kernel, and the counters are hints. */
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

/* Returns true if these free pages should stay resident. Temporary objects leave small holes
 * between the slabs of the data set, and giving one back would split its huge page. A block keeps
 * at most a thirty-second of its size in this way, and only in a data set of 64 MB or more. Any
 * thread. */
bool huge_pages_spare(const char *start, size_t bytes);
/* Reports pages that were given back. A block that went as a whole may become a huge page again,
 * and one that went in part may not. Any thread. */
void huge_pages_note_purge(char *start, size_t bytes);
