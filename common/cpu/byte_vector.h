/* Arithmetic on unsigned bytes, at the target's vector width: AVX2, SSE4 or NEON. Any thread; no
 * state.
 *
 * The types support C's operators. Do not declare wider ones: gcc turns their operations into
 * scalar code (tests/vector_code.sh). Loads and stores need no alignment. A vector consists of one
 * or two lanes of 16 bytes. */
#pragma once
#include "byte_mask.h"

#define VECTOR_LANES (BYTE_BLOCK / 16)

typedef uint8_t byte_vector __attribute__((vector_size(BYTE_BLOCK)));
typedef uint16_t u16_vector __attribute__((vector_size(BYTE_BLOCK)));
typedef uint32_t u32_vector __attribute__((vector_size(BYTE_BLOCK)));
typedef uint64_t u64_vector __attribute__((vector_size(BYTE_BLOCK)));
typedef char char_vector __attribute__((vector_size(BYTE_BLOCK))); /* for x86's builtins */

/* BYTE_VECTOR_LANE() makes a vector that has the given 16 bytes in each lane. */
#ifdef __AVX2__
#define BYTE_VECTOR_LANE(...) ((byte_vector){__VA_ARGS__, __VA_ARGS__})
#define VECTOR_BUILTIN(op) __builtin_ia32_##op##256
#else
#define BYTE_VECTOR_LANE(...) ((byte_vector){__VA_ARGS__})
#define VECTOR_BUILTIN(op) __builtin_ia32_##op##128
#endif
#define BYTE_VECTOR_X86(op, a, b) VECTOR_BUILTIN(op)((char_vector)(a), (char_vector)(b))

static inline byte_vector byte_vector_load(const uint8_t *at)
{
    byte_vector v;
    memcpy(&v, at, sizeof(v));
    return v;
}

static inline void byte_vector_store(uint8_t *at, byte_vector v)
{
    memcpy(at, &v, sizeof(v));
}

/* Stores lane i to at + i * stride, in ascending order. */
static inline void byte_vector_store_lanes(uint8_t *at, size_t stride, byte_vector v)
{
    memcpy(at, &v, 16);
#ifdef __AVX2__
    memcpy(at + stride, (const uint8_t *)&v + 16, 16);
#endif
}

/* Replaces each index, which must be below 16, with that byte of the same lane of table. */
static inline byte_vector byte_vector_lookup(byte_vector table, byte_vector indexes)
{
#ifdef __x86_64__
    return (byte_vector)BYTE_VECTOR_X86(pshufb, table, indexes);
#else
    return (byte_vector)vqtbl1q_u8((uint8x16_t)table, (uint8x16_t)indexes);
#endif
}

static inline byte_vector byte_vector_max(byte_vector a, byte_vector b)
{
#ifdef __clang__
    return __builtin_elementwise_max(a, b);
#elif defined(__x86_64__)
    return (byte_vector)BYTE_VECTOR_X86(pmaxub, a, b);
#else
    return (byte_vector)vmaxq_u8((uint8x16_t)a, (uint8x16_t)b);
#endif
}

static inline u16_vector u16_vector_max(u16_vector a, u16_vector b)
{
#ifdef __clang__
    return __builtin_elementwise_max(a, b);
#elif defined(__x86_64__)
    typedef short shorts __attribute__((vector_size(BYTE_BLOCK)));
    return (u16_vector)VECTOR_BUILTIN(pmaxuw)((shorts)a, (shorts)b);
#else
    return (u16_vector)vmaxq_u16((uint16x8_t)a, (uint16x8_t)b);
#endif
}

/* Packs each group of four bytes, which must be below 64, into its low 24 bits. */
static inline byte_vector byte_vector_pack_six_bits(byte_vector v)
{
#ifdef __x86_64__
    typedef short shorts __attribute__((vector_size(BYTE_BLOCK)));
    shorts pairs = BYTE_VECTOR_X86(pmaddubsw, v, (u16_vector){0} + 0x4001);
    return (byte_vector)VECTOR_BUILTIN(pmaddwd)(pairs, (shorts)((u32_vector){0} + 0x10000001));
#else
    uint32x4_t pairs = (uint32x4_t)vsliq_n_u16((uint16x8_t)v, (uint16x8_t)v >> 8, 6);
    return (byte_vector)vsliq_n_u32(pairs, pairs >> 16, 12);
#endif
}

static inline uint32_t byte_vector_sum(byte_vector v)
{
#ifdef __x86_64__
    u64_vector sums = (u64_vector)BYTE_VECTOR_X86(psadbw, v, (byte_vector){0});
    uint64_t sum = 0;
    for (unsigned i = 0; i < BYTE_BLOCK / 8; i++)
        sum += sums[i];
    return (uint32_t)sum;
#else
    return vaddlvq_u8((uint8x16_t)v);
#endif
}

static inline bool byte_vector_is_zero(byte_vector v)
{
#ifdef __x86_64__
    return byte_mask((byte_block)(v == 0)) == UINT32_MAX >> (32 - BYTE_BLOCK);
#else
    return vmaxvq_u32((uint32x4_t)v) == 0;
#endif
}

/* With SSE alone, the scalar POPCNT instruction is faster. */
#if defined(__AVX2__) || defined(__aarch64__)
#define BYTE_VECTOR_POPCOUNT 1

/* Returns the number of set bits in each byte. */
static inline byte_vector byte_vector_popcount(byte_vector v)
{
#ifdef __AVX2__
    const byte_vector of_nibble = BYTE_VECTOR_LANE(0, 1, 1, 2, 1, 2, 2, 3, 1, 2, 2, 3, 2, 3, 3, 4);
    return byte_vector_lookup(of_nibble, v & 15) +
           byte_vector_lookup(of_nibble, (byte_vector)((u16_vector)v >> 4) & 15);
#else
    return (byte_vector)vcntq_u8((uint8x16_t)v);
#endif
}
#endif
