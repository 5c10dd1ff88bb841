/* Compares the top 16 bits of the eight 64-bit words of a cache line with one value, using AVX2 or
 * NEON. WORD_MATCH is defined if the target has either. Any thread; no state.
 *
 * The loads are not atomic. If another thread writes the line, the result is only a hint. */
#pragma once
#include <stdint.h>

#if defined(__AVX2__)
#define WORD_MATCH 1

/* Returns a mask in which bit i - 1 is set if word i matches. Word 0 is left out.
 *
 * This uses the compiler's vector extensions, because <immintrin.h> takes longer to parse than most
 * of the files that include this one take to compile. */
static inline unsigned word_match_last_seven(const void *line, uint64_t top)
{
    typedef uint64_t words __attribute__((vector_size(32), aligned(1), may_alias));
    typedef double signs __attribute__((vector_size(32)));
    const words *half = line;
    signs front = (signs)(half[0] >> 48 == top);
    signs back = (signs)(half[1] >> 48 == top);
    return (unsigned)__builtin_ia32_movmskpd256(front) >> 1 |
           (unsigned)__builtin_ia32_movmskpd256(back) << 3;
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
