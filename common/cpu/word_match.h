/* Compares the top 16 bits of the eight 64-bit words of a cache line with one value, using AVX2 or
 * NEON. WORD_MATCH is defined if the target has either. Any thread; no state.
 *
 * The loads are not atomic. If another thread writes the line, the result is only a hint. */
#pragma once
#include <stdint.h>

#if defined(__AVX2__)
#define WORD_MATCH 1
#include <immintrin.h>

/* Returns a mask in which bit i - 1 is set if word i matches. Word 0 is left out. */
static inline unsigned word_match_last_seven(const void *line, uint64_t top)
{
    __m256i wanted = _mm256_set1_epi64x((long long)top);
    __m256i front = _mm256_loadu_si256((const __m256i *)line);
    __m256i back = _mm256_loadu_si256((const __m256i *)line + 1);
    front = _mm256_cmpeq_epi64(_mm256_srli_epi64(front, 48), wanted);
    back = _mm256_cmpeq_epi64(_mm256_srli_epi64(back, 48), wanted);
    return (unsigned)_mm256_movemask_pd(_mm256_castsi256_pd(front)) >> 1 |
           (unsigned)_mm256_movemask_pd(_mm256_castsi256_pd(back)) << 3;
}

#elif defined(__aarch64__)
#define WORD_MATCH 1
#include <arm_neon.h>

static inline unsigned word_match_last_seven(const void *line, uint64_t top)
{
    const uint16x8_t bits = {0, 1, 2, 4, 8, 16, 32, 64};
    uint16x8_t tops = vld4q_u16(line).val[3];
    return vaddvq_u16(vceqq_u16(tops, vdupq_n_u16((uint16_t)top)) & bits);
}
#endif
