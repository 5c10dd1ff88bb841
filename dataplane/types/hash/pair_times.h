/* The field TTLs of a hash that is a listpack. They follow the listpack in its block, so an entry
 * can embed both:
 *
 *   listpack | one struct pair_time for each TTL, by offset | the earliest time (6 bytes)
 *
 * The earliest time is omitted after a single row, which already ends with it. Each TTL is recorded
 * under the offset of its field, so the listpack keeps Redis's format, no name is repeated, and a
 * field without a TTL takes nothing.
 *
 * Owner: the holder of the key's lock. */
#pragma once
#include "container.h"
#include "entry.h"
#include "listpack.h"

#define PAIR_TIME_BYTES 6

struct __attribute__((packed)) pair_time {
    uint32_t offset;
    uint32_t low_ms; /* two fields, because GCC accesses a packed bit-field byte by byte */
    uint16_t high_ms;
};

static inline int64_t pair_time_ms(const struct pair_time *row)
{
    return (int64_t)row->high_ms << 32 | row->low_ms;
}

/* A view of the rows, which is valid until the hash changes. */
struct pair_times {
    struct pair_time *rows;
    uint32_t count;
};

/* Returns the number of bytes after the listpack, which is 0 without TTLs and for a dict. */
static inline size_t pair_times_bytes(struct container c)
{
    if (is_embedded(c.body))
        return embedded_bytes(c.body) - listpack_bytes(c.body);
    return c.times_bytes;
}

static inline struct pair_times pair_times_of(struct container c)
{
    uint32_t count = (uint32_t)(pair_times_bytes(c) / sizeof(struct pair_time));
    if (count == 0)
        return (struct pair_times){0};
    return (struct pair_times){(void *)((uint8_t *)c.body + listpack_bytes(c.body)), count};
}

/* Returns the earliest time, or INT64_MAX. */
static inline int64_t pair_times_first(struct container c)
{
    size_t bytes = pair_times_bytes(c);
    if (bytes == 0)
        return INT64_MAX;
    const uint8_t *end = (const uint8_t *)c.body + listpack_bytes(c.body) + bytes;
    return (int64_t)(bytes_load64(end - 8) >> 8 * (8 - PAIR_TIME_BYTES));
}

/* In the next two functions, *row is a guess of the field's row, which may be any number. It
 * becomes the guess for the next field. */

/* Returns EXPIRY_NONE if the field has no TTL. */
int64_t pair_times_get(struct pair_times t, size_t offset, uint32_t *row);
/* May move the block. Returns false, with no change, when out of memory. Only a field's first TTL
 * can fail. */
bool pair_times_set(void *hash, size_t offset, int64_t expiry_ms, uint32_t *row);
/* Gives all fields of a hash without TTLs one time. Returns false, with no change, when out of
 * memory. */
bool pair_times_fill(void *hash, int64_t expiry_ms);

/* A change of the listpack must move the TTLs too. For that, they count as bytes of the listpack
 * between these two calls, where only functions that are given an element's position may be used.
 */
struct pair_edit {
    uint8_t *lp;
    size_t old_bytes, times_bytes;
};
struct pair_edit pair_edit_begin(struct container c);
/* offset is that of the changed field. The row of a deleted field must be gone already. */
void pair_edit_end(void *hash, const struct pair_edit *edit, size_t offset);
