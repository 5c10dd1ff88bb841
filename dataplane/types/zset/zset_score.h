/* The lossless encoding of a score in a leaf (ADR 53): a little-endian integer of 1 to 8 bytes.
 *
 *   bits 0 to 3   the size in bytes
 *   bits 4 and 5  an index into score_scales
 *   other bits    the score times that scale, signed
 *
 * A score that no scale reproduces bit for bit, such as -0, is a size byte and then the double. */
#pragma once
#include <math.h>
#include <stdint.h>
#include <string.h>

#define SCORE_BYTES_MAX 9u
#define SCORE_HEADER_BITS 6

static const double score_scales[] = {1, 1e3, 1e6};

static inline uint32_t score_bytes(const uint8_t *code)
{
    return code[0] & 15u;
}

/* May write all SCORE_BYTES_MAX bytes. Returns the size. */
static inline uint32_t score_encode(uint8_t *code, double score)
{
#pragma GCC unroll 3 /* removes the division by 1 */
    for (unsigned i = 0; i < sizeof(score_scales) / sizeof(*score_scales); i++) {
        double scaled = score * score_scales[i];
        if (!(fabs(scaled) < 0x1p52))
            break;
        int64_t number = (int64_t)(scaled + copysign(0.5, scaled));
        if ((double)number / score_scales[i] != score || (number == 0 && signbit(score)))
            continue;
        uint32_t bytes = (uint32_t)(64 - __builtin_clrsbll(number) + SCORE_HEADER_BITS + 7) / 8;
        uint64_t word = (uint64_t)number << SCORE_HEADER_BITS | i << 4 | bytes;
        memcpy(code, &word, sizeof(word));
        return bytes;
    }
    code[0] = SCORE_BYTES_MAX;
    memcpy(code + 1, &score, sizeof(score));
    return SCORE_BYTES_MAX;
}

/* Reads the word that ends with the code, so the 7 bytes before the code must be readable. */
static inline double score_decode(const uint8_t *code)
{
    uint32_t bytes = score_bytes(code);
    union {
        int64_t number;
        double score;
    } word;
    memcpy(&word, code + bytes - sizeof(word), sizeof(word));
    if (bytes == SCORE_BYTES_MAX)
        return word.score;
    int64_t number = word.number >> (64 + SCORE_HEADER_BITS - 8 * bytes);
    return (double)number / score_scales[code[0] >> 4 & 3];
}
