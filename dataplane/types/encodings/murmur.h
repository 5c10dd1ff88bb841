/* MurmurHash2 and MurmurHash64A (Appleby, public domain), which the formats of HyperLogLogs and
 * Bloom filters prescribe. pace may be NULL. Pure. */
#pragma once
#include "pace.h"
#include "slice.h"

#define MURMUR_PACE_BYTES 4096
#define MURMUR_PACE_COST 8

static inline uint64_t murmur_word(const uint8_t *at, size_t len)
{
    uint64_t word = 0;
    memcpy(&word, at, len); /* all supported CPUs are little-endian */
    return word;
}

static inline uint64_t murmur_tail(const uint8_t *at, size_t len)
{
    uint64_t word = 0;
    while (len-- > 0)
        word = word << 8 | at[len];
    return word;
}

static inline uint64_t murmur64(struct slice bytes, uint64_t seed, const struct pace *pace)
{
    const uint64_t mix = 0xc6a4a7935bd1e995;
    uint64_t hash = seed ^ bytes.len * mix;
    size_t at = 0;
    while (bytes.len - at >= 8) {
        uint64_t word = murmur_word(bytes.data + at, 8) * mix;
        hash = (hash ^ (word ^ word >> 47) * mix) * mix;
        if ((at += 8) % MURMUR_PACE_BYTES == 0)
            pace_step(pace, MURMUR_PACE_COST);
    }
    if (at < bytes.len)
        hash = (hash ^ murmur_tail(bytes.data + at, bytes.len - at)) * mix;
    hash = (hash ^ hash >> 47) * mix;
    return hash ^ hash >> 47;
}

static inline uint32_t murmur32(struct slice bytes, uint32_t seed, const struct pace *pace)
{
    const uint32_t mix = 0x5bd1e995;
    uint32_t hash = seed ^ (uint32_t)bytes.len;
    size_t at = 0;
    while (bytes.len - at >= 4) {
        uint32_t word = (uint32_t)murmur_word(bytes.data + at, 4) * mix;
        hash = hash * mix ^ (word ^ word >> 24) * mix;
        if ((at += 4) % MURMUR_PACE_BYTES == 0)
            pace_step(pace, MURMUR_PACE_COST);
    }
    if (at < bytes.len)
        hash = (hash ^ (uint32_t)murmur_tail(bytes.data + at, bytes.len - at)) * mix;
    hash = (hash ^ hash >> 13) * mix;
    return hash ^ hash >> 15;
}
