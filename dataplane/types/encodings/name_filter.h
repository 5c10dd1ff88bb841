/* A Bloom filter with one hash function, for the names that one command looks up in a listpack. It
 * shows that a name is new. The hash function is not keyed: a collision only costs the search that
 * the filter would have saved. Pure. */
#pragma once
#include "slice.h"

#define NAME_FILTER_INDEX_BITS 12
#define NAME_FILTER_MIX UINT64_C(0x9E3779B97F4A7C15) /* 2^64 divided by the golden ratio */

struct name_filter {
    uint64_t words[(1 << NAME_FILTER_INDEX_BITS) / 64];
};

static inline void name_filter_clear(struct name_filter *f)
{
    memset(f->words, 0, sizeof(f->words));
}

/* Returns the index of a number's bit. */
static inline unsigned name_filter_number_index(uint64_t number)
{
    return (unsigned)(number * NAME_FILTER_MIX >> (64 - NAME_FILTER_INDEX_BITS));
}

/* The same for a name. Of a long one, it reads only the first, the middle and the last 8 bytes. */
static inline unsigned name_filter_index(struct slice name)
{
    uint64_t hash = name.len;
    if (name.len >= 8) {
        hash = (hash + bytes_load64(name.data)) * NAME_FILTER_MIX;
        hash = (hash ^ hash >> 32 ^ bytes_load64(name.data + name.len / 2 - 4)) * NAME_FILTER_MIX;
        hash ^= __builtin_bswap64(bytes_load64(name.data + name.len - 8));
    } else if (name.len >= 4) {
        uint32_t first, last;
        memcpy(&first, name.data, 4);
        memcpy(&last, name.data + name.len - 4, 4);
        hash += (uint64_t)first << 32 | __builtin_bswap32(last);
    } else {
        for (size_t i = 0; i < name.len; i++)
            hash = hash << 8 | name.data[i];
    }
    return name_filter_number_index(hash ^ hash >> 32);
}

/* Sets a bit. Returns true if it was clear. */
static inline bool name_filter_mark(struct name_filter *f, unsigned index)
{
    uint64_t bit = UINT64_C(1) << index % 64, old = f->words[index / 64];
    f->words[index / 64] = old | bit;
    return !(old & bit);
}

/* Adds a name. Returns true if it was certainly not added before. */
static inline bool name_filter_add(struct name_filter *f, struct slice name)
{
    return name_filter_mark(f, name_filter_index(name));
}
