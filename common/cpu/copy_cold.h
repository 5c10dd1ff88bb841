/* A copy to memory that is probably not in the CPU's caches, such as a new large value.
 *
 * A store must first read its cache line, and the hardware prefetcher stops at each 4 KB boundary.
 * Software prefetches keep more of these reads in flight. They cause no page faults.
 *
 * Any thread; no state. */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include <string.h>

/* Copies len bytes between ranges that do not overlap. The caller is about to write `total` bytes
 * at `to`, including these, so the start of its next copy is prefetched too. */
static inline void copy_cold(uint8_t *to, const uint8_t *from, size_t len, size_t total)
{
    enum { LINE = 64, AHEAD = 2048 };
    size_t at = 0;
#ifndef SW_SANITIZE /* which would check each line separately */
    for (size_t first = 0; first < AHEAD && first < len; first += LINE)
        __builtin_prefetch(to + first, 0, 2);
    for (; at + LINE <= len && at + AHEAD < total; at += LINE) {
        __builtin_prefetch(to + at + AHEAD, 0, 2);
        memcpy(to + at, from + at, LINE);
    }
#endif
    memcpy(to + at, from + at, len - at);
}
