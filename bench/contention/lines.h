/* The cache lines of the simulated cores (cores.h): which cores hold each line, and how often it is
 * transferred. docs/performance/contention.md states the rules and the costs. */
#pragma once
#include <stddef.h>
#include <stdint.h>

enum access {
    ACCESS_READ,
    ACCESS_WRITE,
    ACCESS_UPDATE, /* an atomic read-modify-write */
    ACCESS_PREFETCH,
    ACCESS_PREFETCH_WRITE,
};

/* Advances the calling core's clock, and may run other cores first. The caller performs the access
 * afterwards. site is the address of the accessing code. */
void lines_access(const volatile void *address, size_t bytes, enum access kind, const void *site);

/* Names the memory for the report. Only allocations before lines_track() are kept. */
void lines_allocated(const void *memory, size_t bytes, const void *site);

/* Starts tracking, with empty caches. Until then, an access only takes time. */
void lines_track(void);
/* Starts counting transfers. */
void lines_count(void);
/* Prints the counts, with addresses in hexadecimal. Lines with fewer than `least` transfers, and
 * the accesses to them, are only part of the total and of the sites' counts.
 *
 *   transfers COUNT
 *   line ADDRESS COUNT ALLOCATION_SITE OFFSET      (0 0 if the allocation is unknown)
 *   access LINE SITE read|write COUNT
 *   site SITE read|write COUNT */
void lines_print(uint32_t least);
