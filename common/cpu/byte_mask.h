/* Classifies a block of bytes with AVX2, SSE2 or NEON. Any thread; no state. */
#pragma once
#include <stdint.h>
#include <string.h>
#ifndef __x86_64__
#include <arm_neon.h>
#endif

#ifdef __AVX2__
#define BYTE_BLOCK 32
#else
#define BYTE_BLOCK 16
#endif

/* Supports C's operators. The bytes are signed, so non-ASCII bytes are negative. */
typedef signed char byte_block __attribute__((vector_size(BYTE_BLOCK)));

/* Loads the bytes from at on. Those at or after end are not accessed, and are zero. */
static inline byte_block byte_block_load(const uint8_t *at, const uint8_t *end)
{
    if (__builtin_expect(end - at >= BYTE_BLOCK, 1)) {
        byte_block whole;
        memcpy(&whole, at, BYTE_BLOCK);
        return whole;
    }
    byte_block part = {0};
    memcpy(&part, at, (size_t)(end - at) % BYTE_BLOCK);
    return part;
}

/* Converts the result of a comparison to one bit for each byte. Bit 0 is the first byte. */
static inline uint32_t byte_mask(byte_block matches)
{
#ifdef __AVX2__
    return (uint32_t)__builtin_ia32_pmovmskb256((char __attribute__((vector_size(32))))matches);
#elif defined(__x86_64__)
    return (uint32_t)__builtin_ia32_pmovmskb128((char __attribute__((vector_size(16))))matches);
#else
    uint8x16_t bits = (uint8x16_t)matches & (uint8x16_t)vdupq_n_u64(0x8040201008040201);
    return vaddv_u8(vget_low_u8(bits)) | (uint32_t)vaddv_u8(vget_high_u8(bits)) << 8;
#endif
}
