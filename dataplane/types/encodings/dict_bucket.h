/* One bucket of a dict: a block of the smallest size class that holds
 *
 *   rows (4 bytes each) | expiry times (6 bytes each, if any element has one) | free | cells
 *
 * A row has 11 bits of the hash, the key's length, and the distance of its cell from the block's
 * end. Cells are stored backwards, so an insertion moves no other. A cell is the key and the value,
 * or a struct long_cell.
 *
 * The block has no header. A bucket is a word with its address, capacity and count; 0 is empty.
 * Owner: the dict. */
#pragma once
#include "byte_vector.h"
#include "dict.h"
#include "hot.h"
#include "mem.h"
#include "threshold.h"

typedef uint64_t dict_bucket;

#define BUCKET_ELEMENTS_MAX THRESHOLD(NODES, 32u, 4u)
/* An element that a frozen view copies in several steps must not move (COMPLETE_BYTES). */
#define BUCKET_PACKED_MAX THRESHOLD(NODES, THRESHOLD(STEPS, DICT_PACKED_MAX, 64u), 12u)

#define BUCKET_TIMED UINT64_C(2) /* bit 0 is SLOT_FORK */
#define BUCKET_ADDRESS ((UINT64_C(1) << 48) - 4)
#define BUCKET_ONE (UINT64_C(1) << 48)
enum { BUCKET_CAPACITY_SHIFT = 54, BUCKET_CAPACITY_UNIT = 16 };
enum { ROW_KEY_SHIFT = 13, ROW_TAG_SHIFT = 21, ROW_KEY_LONG = 255 };

struct __attribute__((packed)) long_cell {
    uint8_t *bytes; /* key, value and, for a key above DICT_PACKED_MAX, its hash */
    uint32_t key_len, value_len;
};

static inline size_t long_cell_bytes(const struct long_cell *cell)
{
    return (size_t)cell->key_len + cell->value_len +
           (cell->key_len > DICT_PACKED_MAX ? sizeof(uint64_t) : 0);
}

static inline uint32_t *bucket_rows(dict_bucket b)
{
    return (uint32_t *)(uintptr_t)(b & BUCKET_ADDRESS); // NOLINT(*-no-int-to-ptr)
}

static inline dict_bucket bucket_moved(dict_bucket b, const void *block)
{
    return (b & ~BUCKET_ADDRESS) | (uintptr_t)block;
}

static inline unsigned bucket_count(dict_bucket b)
{
    return b / BUCKET_ONE & 63;
}

static inline size_t bucket_capacity(dict_bucket b)
{
    return (b >> BUCKET_CAPACITY_SHIFT) * BUCKET_CAPACITY_UNIT;
}

/* Returns the bytes of the first count cells. */
static inline size_t bucket_cells_bytes(dict_bucket b, unsigned count)
{
    return count ? bucket_rows(b)[count - 1] % (1u << ROW_KEY_SHIFT) : 0;
}

static inline size_t bucket_cell_bytes(dict_bucket b, unsigned i)
{
    return bucket_cells_bytes(b, i + 1) - bucket_cells_bytes(b, i);
}

static inline uint8_t *bucket_cell(dict_bucket b, unsigned i)
{
    return (uint8_t *)bucket_rows(b) + bucket_capacity(b) -
           bucket_rows(b)[i] % (1u << ROW_KEY_SHIFT);
}

static inline bool bucket_is_long(dict_bucket b, unsigned i)
{
    return (uint8_t)(bucket_rows(b)[i] >> ROW_KEY_SHIFT) == ROW_KEY_LONG;
}

static inline struct long_cell *bucket_long(dict_bucket b, unsigned i)
{
    return (struct long_cell *)bucket_cell(b, i);
}

struct __attribute__((packed)) bucket_time {
    uint32_t low;
    int16_t high;
};

static inline struct bucket_time *bucket_times(dict_bucket b)
{
    return (struct bucket_time *)(bucket_rows(b) + bucket_count(b));
}

static inline int64_t bucket_expiry_ms(dict_bucket b, unsigned i)
{
    if (!(b & BUCKET_TIMED))
        return DICT_EXPIRY_NONE;
    return bucket_times(b)[i].high * (INT64_C(1) << 32) + bucket_times(b)[i].low;
}

static hot_inline void bucket_read(dict_bucket b, unsigned i, struct dict_item *item)
{
    const uint8_t *bytes = bucket_cell(b, i);
    size_t key_len = (uint8_t)(bucket_rows(b)[i] >> ROW_KEY_SHIFT);
    size_t value_len = bucket_cell_bytes(b, i) - key_len;
    if (likely_false(key_len == ROW_KEY_LONG)) {
        const struct long_cell *cell = bucket_long(b, i);
        bytes = cell->bytes;
        key_len = cell->key_len;
        value_len = cell->value_len;
    }
    item->expiry_ms = bucket_expiry_ms(b, i);
    item->key = slice_from(bytes, key_len);
    item->value = slice_from(bytes + key_len, value_len);
}

/* Fetches the cells together with the rows, unless they are many cache lines. gcc would remove the
 * call of a function that only prefetches, so it must be inlined. */
static hot_inline void bucket_prefetch(dict_bucket b)
{
    enum { PARTS = 8, BYTES_MAX = 768 };
    uintptr_t block = b & BUCKET_ADDRESS;
    size_t step = (bucket_capacity(b) <= BYTES_MAX ? bucket_capacity(b) : 64) / PARTS;
    __builtin_prefetch(bucket_rows(b));
#pragma GCC unroll 8
    for (unsigned i = 1; i <= PARTS; i++)
        __builtin_prefetch((const void *)(block + i * step - 1)); // NOLINT(*-no-int-to-ptr)
}

static inline uint32_t bucket_tag(uint64_t hash)
{
    return (uint32_t)(hash >> (32 + ROW_TAG_SHIFT));
}

/* Returns the index of the key, or the bucket's count if it is absent. */
static hot_inline unsigned bucket_find(dict_bucket b, struct slice key, uint64_t hash)
{
    unsigned count = bucket_count(b);
    bucket_prefetch(b);
    for (unsigned first = 0; first < count; first += BYTE_BLOCK / 4) {
        u32_vector rows = (u32_vector)byte_vector_load((const uint8_t *)(bucket_rows(b) + first));
        uint32_t matches = byte_mask((byte_block)(rows >> (int)ROW_TAG_SHIFT == bucket_tag(hash)));
        for (matches &= 0x11111111; matches; matches &= matches - 1) {
            unsigned i = first + (unsigned)__builtin_ctz(matches) / 4;
            struct dict_item item;
            if (i >= count)
                break;
            bucket_read(b, i, &item);
            if (likely_true(item.key.len == key.len &&
                            bytes_equal(item.key.data, key.data, key.len)))
                return i;
        }
    }
    return count;
}

uint64_t bucket_hash(dict_bucket b, unsigned i);
/* Returns the memory that element i has outside the block. */
static inline size_t bucket_long_mem(dict_bucket b, unsigned i)
{
    return bucket_is_long(b, i) ? mem_class_bytes(long_cell_bytes(bucket_long(b, i))) : 0;
}

/* The functions that return bool return false, with no change, when out of memory. */

/* Replaces element i, or adds one if i is the count, which is below BUCKET_ELEMENTS_MAX then. */
bool bucket_write(dict_bucket *b, unsigned i, const struct dict_item *item, uint64_t hash);
/* Cannot fail for DICT_EXPIRY_NONE. */
bool bucket_expire(dict_bucket *b, unsigned i, int64_t expiry_ms);
void bucket_remove(dict_bucket *b, unsigned i);
/* Distributes the elements by one bit of their hashes, and consumes b. */
bool bucket_split(dict_bucket b, unsigned bit, dict_bucket halves[2]);
/* Consumes both halves. Cannot fail if one is empty. */
bool bucket_join(const dict_bucket halves[2], dict_bucket *joined);
bool bucket_copy(dict_bucket b, dict_bucket *copy, const struct pace *pace);
