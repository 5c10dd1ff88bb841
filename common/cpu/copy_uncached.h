/* A copy that bypasses the CPU's caches, for a large destination that will not be read soon. An
 * ordinary store first reads its cache line from memory, and evicts a line that may be needed.
 *
 * Any thread; no state. This is memcpy() on arm64, whose CPUs detect streams of stores themselves,
 * and under the sanitizers, which do not see non-temporal stores. */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#if defined(__x86_64__) && !defined(SW_SANITIZE)
#include <emmintrin.h>

/* The ranges must not overlap. The calling thread can read the result immediately. */
static inline void copy_uncached(uint8_t *to, const uint8_t *from, size_t len)
{
    enum { LINE = 64 };
    /* Writing part of a line past the cache is slow, so both ends use ordinary stores. */
    size_t at = -(uintptr_t)to % LINE;
    if (at > len)
        at = len;
    memcpy(to, from, at);
    for (; len - at >= LINE; at += LINE)
        for (size_t i = at; i < at + LINE; i += sizeof(__m128i))
            _mm_stream_si128((__m128i *)(to + i), _mm_loadu_si128((const __m128i *)(from + i)));
    memcpy(to + at, from + at, len - at);
}

/* Orders this thread's copies before its later stores, which a release store does not do. Call it
 * before the destination is published to another thread, or freed. */
static inline void copy_uncached_fence(void)
{
    _mm_sfence();
}

#else

static inline void copy_uncached(uint8_t *to, const uint8_t *from, size_t len)
{
    memcpy(to, from, len);
}

static inline void copy_uncached_fence(void)
{
}
#endif
