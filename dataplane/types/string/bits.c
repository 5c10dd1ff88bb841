#include "bits.h"
#include "byte_vector.h"
#include "check.h"

static uint64_t load64(const uint8_t *at)
{
    uint64_t word;
    memcpy(&word, at, sizeof(word));
    return word;
}

static void store64(uint8_t *at, uint64_t word)
{
    memcpy(at, &word, sizeof(word));
}

#define PREFETCH_BYTES 2048

/* The hardware prefetcher stops at each page. The address may lie beyond the string. */
static inline void prefetch_ahead(const uint8_t *at)
{
    __builtin_prefetch((const void *)((uintptr_t)at + PREFETCH_BYTES));
}

uint64_t bits_count(struct slice bytes)
{
    const uint8_t *at = bytes.data, *end = bytes.data + bytes.len;
    uint64_t a = 0, b = 0, c = 0, d = 0;
#ifdef BYTE_VECTOR_POPCOUNT
    enum { STEP = 16 * BYTE_BLOCK }; /* a byte counter reaches at most 128 */
    for (; end - at >= STEP; at += STEP) {
        byte_vector counts = {0};
#pragma GCC unroll 16
        for (size_t i = 0; i < STEP; i += BYTE_BLOCK) {
            if (i % 64 == 0)
                prefetch_ahead(at + i);
            counts += byte_vector_popcount(byte_vector_load(at + i));
        }
        a += byte_vector_sum(counts);
    }
#endif
    /* Sums of their own, so that no count waits for the one before it. */
    for (; end - at >= 32; at += 32) {
        if (bytes.len > PREFETCH_BYTES)
            prefetch_ahead(at);
        a += (uint64_t)__builtin_popcountll(load64(at));
        b += (uint64_t)__builtin_popcountll(load64(at + 8));
        c += (uint64_t)__builtin_popcountll(load64(at + 16));
        d += (uint64_t)__builtin_popcountll(load64(at + 24));
    }
    for (; at < end; at++)
        a += (uint64_t)__builtin_popcount(*at);
    return a + b + c + d;
}

/* The bits of a byte from first to last. */
static uint8_t bit_span(unsigned first, unsigned last)
{
    return (uint8_t)(0xffu >> first & 0xffu << (7 - last));
}

uint64_t bits_count_range(struct slice bytes, size_t first, size_t last)
{
    size_t begin = first / 8, end = last / 8;
    CHECK_DEBUG(first <= last && end < bytes.len);
    if (begin == end)
        return (uint64_t)__builtin_popcount(bytes.data[begin] & bit_span(first % 8, last % 8));
    return bits_count(slice_from(bytes.data + begin + 1, end - begin - 1)) +
           (uint64_t)__builtin_popcount(bytes.data[begin] & bit_span(first % 8, 7)) +
           (uint64_t)__builtin_popcount(bytes.data[end] & bit_span(0, last % 8));
}

#define FIND_STEP (4 * BYTE_BLOCK)

/* Returns true if FIND_STEP bytes all equal `byte`. */
static inline bool all_equal(const uint8_t *at, uint8_t byte)
{
    return byte_vector_is_zero((byte_vector_load(at) ^ byte) |
                               (byte_vector_load(at + BYTE_BLOCK) ^ byte) |
                               (byte_vector_load(at + 2 * BYTE_BLOCK) ^ byte) |
                               (byte_vector_load(at + 3 * BYTE_BLOCK) ^ byte));
}

size_t bits_find(struct slice bytes, bool value)
{
    uint64_t flip = value ? 0 : UINT64_MAX;
    size_t at = 0;
    while (bytes.len - at >= FIND_STEP && all_equal(bytes.data + at, (uint8_t)flip))
        at += FIND_STEP;
    while (bytes.len - at >= 8 && (load64(bytes.data + at) ^ flip) == 0)
        at += 8;
    for (; at < bytes.len; at++) {
        unsigned byte = bytes.data[at] ^ (unsigned)(flip & 0xff);
        if (byte)
            return at * 8 + (size_t)__builtin_clz(byte << 24);
    }
    return bytes.len * 8;
}

size_t bits_find_range(struct slice bytes, size_t first, size_t last, bool value)
{
    CHECK_DEBUG(first <= last && last / 8 < bytes.len);
    for (; first % 8 != 0 && first <= last; first++) {
        if ((bytes.data[first / 8] >> (7 - first % 8) & 1) == value)
            return first;
    }
    if (first > last)
        return first;
    size_t begin = first / 8;
    first += bits_find(slice_from(bytes.data + begin, last / 8 + 1 - begin), value);
    return first <= last ? first : last + 1;
}

bool bits_none_set(struct slice bytes)
{
    return bits_find(bytes, true) == bytes.len * 8;
}

/* expression combines a, which is from `to`, with b. */
#define COMBINE(expression)                                                           \
    do {                                                                              \
        for (; len - i >= BYTE_BLOCK; i += BYTE_BLOCK) {                              \
            byte_vector a = byte_vector_load(to + i), b = byte_vector_load(from + i); \
            byte_vector_store(to + i, expression);                                    \
        }                                                                             \
        for (; len - i >= 8; i += 8) {                                                \
            uint64_t a = load64(to + i), b = load64(from + i);                        \
            store64(to + i, expression);                                              \
        }                                                                             \
        for (; i < len; i++) {                                                        \
            uint8_t a = to[i], b = from[i];                                           \
            to[i] = (uint8_t)(expression);                                            \
        }                                                                             \
    } while (0)

void bits_combine(enum bits_op op, uint8_t *to, const uint8_t *from, size_t len)
{
    size_t i = 0;
    switch (op) {
    case BITS_AND:
        COMBINE(a & b);
        break;
    case BITS_OR:
        COMBINE(a | b);
        break;
    case BITS_XOR:
        COMBINE(a ^ b);
        break;
    case BITS_NOT:
        COMBINE(((void)a, ~b));
        break;
    case BITS_AND_NOT:
        COMBINE(a & ~b);
        break;
    }
}

void bits_count_up(uint8_t *once, uint8_t *again, const uint8_t *from, size_t len)
{
    size_t i = 0;
    for (; len - i >= BYTE_BLOCK; i += BYTE_BLOCK) {
        byte_vector seen = byte_vector_load(once + i), more = byte_vector_load(from + i);
        byte_vector_store(again + i, byte_vector_load(again + i) | (seen & more));
        byte_vector_store(once + i, seen | more);
    }
    for (; i < len; i++) {
        again[i] |= once[i] & from[i];
        once[i] |= from[i];
    }
}

/* ---- fields ---- */

uint64_t bits_field_get(const uint8_t *bytes, unsigned first, unsigned width)
{
    CHECK_DEBUG(first < 8 && width >= 1 && width <= 64);
    uint64_t all = __builtin_bswap64(load64(bytes)) << first | (uint64_t)bytes[8] >> (8 - first);
    return all >> (64 - width);
}

void bits_field_set(uint8_t *bytes, unsigned first, unsigned width, uint64_t value)
{
    CHECK_DEBUG(first < 8 && width >= 1 && width <= 64);
    uint64_t flips = (bits_field_get(bytes, first, width) ^ value) << (64 - width);
    store64(bytes, load64(bytes) ^ __builtin_bswap64(flips >> first));
    bytes[8] ^= (uint8_t)(flips << (8 - first));
}

int64_t bits_value(struct bits_type type, uint64_t field)
{
    unsigned unused = 64u - type.width;
    return type.is_signed ? (int64_t)(field << unused) >> unused : (int64_t)field;
}

bool bits_add(struct bits_type type, int64_t value, int64_t by, enum bits_overflow overflow,
              int64_t *sum)
{
    unsigned positive_bits = type.width - (type.is_signed ? 1u : 0u);
    __int128 max = ((__int128)1 << positive_bits) - 1;
    __int128 min = type.is_signed ? -max - 1 : 0;
    __int128 exact = (type.is_signed ? (__int128)value : (__int128)(uint64_t)value) + by;
    if (exact >= min && exact <= max) {
        *sum = (int64_t)exact;
        return true;
    }
    if (overflow == BITS_FAIL)
        return false;
    if (overflow == BITS_SATURATE)
        *sum = (int64_t)(exact > max ? max : min);
    else
        *sum = bits_value(type, (uint64_t)exact & UINT64_MAX >> (64 - type.width));
    return true;
}
