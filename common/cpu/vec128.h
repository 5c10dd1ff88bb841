/* 128-bit vectors on SSE2 and NEON. Any thread; no state.
 *
 * A vector has a low and a high 64-bit half, and supports the operator ^. Loads need no alignment.
 * VEC128_CLMUL is defined if the target has carry-less multiplication (PCLMUL or PMULL). */
#pragma once
#include <stdint.h>

#ifdef __x86_64__
#include <tmmintrin.h> /* <immintrin.h> takes ten times as long to parse */
#include <wmmintrin.h>

typedef __m128i vec128;

static inline vec128 vec_make(uint64_t low, uint64_t high)
{
    return _mm_set_epi64x((int64_t)high, (int64_t)low);
}

static inline vec128 vec_load(const uint8_t *at)
{
    return _mm_loadu_si128((const __m128i *)at);
}

/* Returns true if any of the 16 bytes equals `byte`. */
static inline bool vec_has_byte(vec128 v, char byte)
{
    return _mm_movemask_epi8(_mm_cmpeq_epi8(v, _mm_set1_epi8(byte))) != 0;
}

static inline bool vec_either_has_byte(vec128 a, vec128 b, char byte)
{
    __m128i wanted = _mm_set1_epi8(byte);
    __m128i found = _mm_or_si128(_mm_cmpeq_epi8(a, wanted), _mm_cmpeq_epi8(b, wanted));
    return _mm_movemask_epi8(found) != 0;
}

/* Returns true if a1 equals a2 and b1 equals b2. */
static inline bool vec_both_equal(vec128 a1, vec128 a2, vec128 b1, vec128 b2)
{
    __m128i equal = _mm_and_si128(_mm_cmpeq_epi8(a1, a2), _mm_cmpeq_epi8(b1, b2));
    return _mm_movemask_epi8(equal) == 0xffff;
}

#ifdef __PCLMUL__
#define VEC128_CLMUL 1
/* The carry-less product of one half of each vector: 0 selects the low half, 1 the high half. */
#define vec_clmul(a, a_half, b, b_half) _mm_clmulepi64_si128(a, b, (a_half) | (b_half) << 4)
/* Shifts all 128 bits towards the low end. */
#define vec_shift_down(v, bytes) _mm_srli_si128(v, bytes)

/* Loads 16 bytes as one big-endian number. */
static inline vec128 vec_load_big(const uint8_t *at)
{
    return _mm_shuffle_epi8(vec_load(at), vec_make(0x08090a0b0c0d0e0f, 0x0001020304050607));
}
#endif

#else /* arm64; the contracts are above */
#include <arm_neon.h>

typedef uint64x2_t vec128;

static inline vec128 vec_make(uint64_t low, uint64_t high)
{
    return (vec128){low, high};
}

static inline vec128 vec_load(const uint8_t *at)
{
    return (vec128)vld1q_u8(at);
}

/* Narrowing to 64 bits is faster than a reduction across the lanes. */
static inline bool vec_mask_any(uint8x16_t mask)
{
    return vget_lane_u64((uint64x1_t)vshrn_n_u16((uint16x8_t)mask, 4), 0) != 0;
}

static inline bool vec_has_byte(vec128 v, char byte)
{
    return vec_mask_any(vceqq_u8((uint8x16_t)v, vdupq_n_u8((uint8_t)byte)));
}

static inline bool vec_either_has_byte(vec128 a, vec128 b, char byte)
{
    uint8x16_t wanted = vdupq_n_u8((uint8_t)byte);
    return vec_mask_any(vceqq_u8((uint8x16_t)a, wanted) | vceqq_u8((uint8x16_t)b, wanted));
}

static inline bool vec_both_equal(vec128 a1, vec128 a2, vec128 b1, vec128 b2)
{
    uint8x16_t differences = (uint8x16_t)((a1 ^ a2) | (b1 ^ b2));
    return !vec_mask_any(vtstq_u8(differences, differences));
}

#ifdef __ARM_FEATURE_AES /* includes PMULL */
#define VEC128_CLMUL 1
#define vec_clmul(a, a_half, b, b_half) \
    ((vec128)vmull_p64((poly64_t)(a)[a_half], (poly64_t)(b)[b_half]))
#define vec_shift_down(v, bytes) ((vec128)vextq_u8((uint8x16_t)(v), vdupq_n_u8(0), bytes))

static inline vec128 vec_load_big(const uint8_t *at)
{
    uint8x16_t halves = vrev64q_u8(vld1q_u8(at));
    return (vec128)vextq_u8(halves, halves, 8);
}
#endif

#endif

static inline uint64_t vec_low(vec128 v)
{
    return (uint64_t)v[0];
}

static inline uint64_t vec_high(vec128 v)
{
    return (uint64_t)v[1];
}
