/* The field TTLs of a hash that is a listpack. Each is recorded under the offset of its field, so
 * the listpack keeps Redis's format, no name is repeated, and a field without a TTL takes nothing.
 * A container has this block (times_at) only while some field has a TTL.
 *
 * Owner: the holder of the key's lock. */
#pragma once
#include "container.h"
#include "entry.h"

struct __attribute__((packed)) pair_time {
    int64_t expiry_ms : 48;
    uint32_t offset;
};

struct pair_times {
    int64_t first_ms;
    uint32_t count;
    struct pair_time rows[]; /* by offset */
};

static inline struct pair_times *pair_times_of(struct container c)
{
    return (struct pair_times *)(uintptr_t)c.times_at; // NOLINT(*-no-int-to-ptr)
}

static inline void pair_times_attach(struct container *c, const struct pair_times *t)
{
    c->times_at = (uintptr_t)t & ((UINT64_C(1) << 56) - 1);
}

static inline size_t pair_times_bytes(size_t count)
{
    return offsetof(struct pair_times, rows) + count * sizeof(struct pair_time);
}

/* Returns EXPIRY_NONE if the field has no TTL. t may be NULL. */
int64_t pair_times_get(const struct pair_times *t, size_t offset);
/* Returns false, with no change, when out of memory. Only a field's first TTL can fail. */
bool pair_times_set(struct container *c, size_t offset, int64_t expiry_ms);
/* Records that the fields after offset have moved by that many bytes. */
void pair_times_shift(struct pair_times *t, size_t offset, ptrdiff_t bytes);
/* Gives c, which has no TTLs, a copy of the bytes of a block. Returns false when out of memory. */
bool pair_times_copy(struct container *c, struct slice block);
/* Returns the bytes of the block, which are empty if there is none. */
struct slice pair_times_block(struct container c);
void pair_times_free(struct container *c);
