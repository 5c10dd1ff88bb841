/* A scalable Bloom filter (Almeida et al., 2007): a chain of sub-filters, each with half the error
 * rate of the one before. Items are added to the last one. Hashes, sizes and bit positions equal
 * RedisBloom's, so that either server can continue the other's filters (ADR 48).
 *
 * Owner: the holder of the key's lock or claim. A copy belongs to any one thread. */
#pragma once
#include "page_tree.h"

#define BLOOM_CAPACITY_MAX (1 << 30) /* of a new filter */
#define BLOOM_EXPANSION_MAX 32768
#define BLOOM_ERROR_MAX 0.25
#define BLOOM_BYTES_MAX (UINT64_C(1) << 38)
#define BLOOM_ITEMS_MAX (UINT64_C(1) << 52) /* of a part, so that sums do not overflow */
/* A double can be halved at most 1,074 times, so no filter grows beyond these. */
#define BLOOM_PARTS_MAX 1080
#define BLOOM_HASHES_MAX 1080

/* These values are stored. Only early versions of RedisBloom omit the first two. */
enum bloom_options {
    BLOOM_EXACT_SIZE = 1, /* otherwise sizes are rounded up to a power of two */
    BLOOM_HASH_64 = 4,
    BLOOM_NONSCALING = 8,
};

/* A sub-filter. */
struct bloom_part {
    uint64_t capacity, items;
    double error, bits_per_item;
    uint64_t hashes, bit_count;
    uint64_t log2_bits; /* if not 0, only the first 2^log2_bits bits are used */
    struct page_tree bits;
};

struct bloom {
    uint64_t items;
    uint32_t options, expansion;
    uint32_t count; /* of parts */
    struct bloom_part *parts;
    size_t bits_mem_bytes; /* includes pages that are shared or not allocated yet */
};

enum bloom_result {
    BLOOM_DONE,
    BLOOM_PRESENT, /* the item was probably added before */
    BLOOM_FULL,    /* a non-scaling filter has reached its capacity */
    BLOOM_INVALID, /* no sub-filter can have these parameters */
    BLOOM_TOO_LARGE,
    BLOOM_NO_MEMORY,
};

/* Returns a filter without parts, or NULL. Only bloom_append() and bloom_start() may follow. */
struct bloom *bloom_new(void);
/* Appends a part of zeros, with the untrusted parameters in *part. */
enum bloom_result bloom_append(struct bloom *b, const struct bloom_part *part);
/* Sets the untrusted options and expansion. Returns false if they are invalid. */
bool bloom_configure(struct bloom *b, uint64_t options, uint64_t expansion);
/* Appends the first part of a configured filter, for this overall error rate. */
enum bloom_result bloom_start(struct bloom *b, uint64_t capacity, double error);

/* As in struct object_type. */
struct bloom *bloom_copy(const struct bloom *from, const struct pace *pace);
bool bloom_free_some(struct bloom *b, uint32_t budget);
size_t bloom_mem_bytes(const struct bloom *b);

struct bloom_hash {
    uint64_t first, step;
};
struct bloom_hash bloom_hash(const struct bloom *b, struct slice item, const struct pace *pace);
bool bloom_contains(const struct bloom *b, struct bloom_hash hash);

/* Decides whether a filter may grow by added bytes, to total bytes. */
struct bloom_limit {
    bool (*allows)(const void *arg, uint64_t added, uint64_t total);
    const void *arg;
};
/* Adds an item. Any result but BLOOM_DONE has changed nothing. limit may be NULL. */
enum bloom_result bloom_add(struct bloom *b, struct bloom_hash hash,
                            const struct bloom_limit *limit);
