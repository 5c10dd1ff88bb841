/* The object area of an aggregate's entry, which follows the key (ADR 20). It holds either the
 * elements themselves, as one block, or a pointer to the object:
 *
 *   room 1 | state 1 | length 1 | block ...          state: form (3 bits), length / 256 (3 bits)
 *   room 1 | state 1 | pointer 6 | accounted bytes 6  state: 0
 *
 * room counts 8-byte words up to the end of the entry and never changes. The form is chosen by
 * types/container.h. A block never starts at a multiple of 4, while every allocated object does, so
 * an object pointer tells which of the two it is. All functions here take the block's address.
 *
 * A block changes in place within its room. One that outgrows it is forwarded: the area becomes a
 * pointer, for the rest of the entry's life. ks_embed() later replaces the entry.
 *
 * Owner: the holder of the slot lock or of the key's claim. Other threads may read room, state and
 * the pointer: the pointer is written before the release store of state 0, and never again. */
#pragma once
#include <stdatomic.h>
#include <string.h>
#include "check.h"
#include "keyspace.h"

#define EMBEDDED_BYTES_MAX 2000 /* of a block; fits in the largest room at any alignment */
#define EMBEDDED_ROOM_MAX 2040
#define EMBEDDED_PREFIX_BYTES 3
#define EMBEDDED_POINTER_BYTES 11 /* that the second layout takes from the block's address on */
#define EMBEDDED_FORWARDED 0u

static inline bool is_embedded(const void *object)
{
    return (uintptr_t)object % 4 != 0;
}

/* Returns the offset of the block in an 8-byte aligned allocation whose area starts at area. */
static inline size_t embedded_offset(size_t area)
{
    size_t offset = area + EMBEDDED_PREFIX_BYTES;
    return offset + (offset % 4 == 0);
}

static inline _Atomic(uint8_t) *embedded_state(const uint8_t *block)
{
    return (_Atomic(uint8_t) *)(uintptr_t)(block - 2);
}

static inline unsigned embedded_form(const uint8_t *block)
{
    return atomic_load_explicit(embedded_state(block), memory_order_acquire) & 7u;
}

static inline size_t embedded_room(const uint8_t *block)
{
    return (size_t)block[-3] * 8 - (uintptr_t)block % 8;
}

static inline size_t embedded_bytes(const uint8_t *block)
{
    size_t high = atomic_load_explicit(embedded_state(block), memory_order_relaxed) >> 3;
    return high << 8 | block[-1];
}

/* Records the form (1 to 7) and the length of a block that is not forwarded. */
static inline void embedded_set(uint8_t *block, unsigned form, size_t bytes)
{
    CHECK_DEBUG(form != EMBEDDED_FORWARDED && bytes <= embedded_room(block));
    block[-1] = (uint8_t)bytes;
    atomic_store_explicit(embedded_state(block), (uint8_t)(form | (bytes >> 8) << 3),
                          memory_order_relaxed);
}

/* Starts an area in an allocation of size bytes, a multiple of 8. Returns the block. */
static inline uint8_t *embedded_init(void *allocation, size_t area, size_t size)
{
    size_t offset = embedded_offset(area);
    uint8_t *block = (uint8_t *)allocation + offset;
    CHECK_DEBUG(size % 8 == 0 && size / 8 - offset / 8 <= EMBEDDED_ROOM_MAX / 8);
    block[-3] = (uint8_t)(size / 8 - offset / 8);
    return block;
}

/* Makes the area a pointer to object, with no bytes accounted. */
static inline void embedded_forward(uint8_t *block, const void *object)
{
    uint64_t address = (uintptr_t)object;
    CHECK_DEBUG(!is_embedded(object) && address >> 48 == 0);
    memcpy(block - 1, &address, 6);
    memset(block + 5, 0, 6);
    atomic_store_explicit(embedded_state(block), EMBEDDED_FORWARDED, memory_order_release);
}

static inline void *embedded_target(const uint8_t *block)
{
    uint32_t low;
    uint16_t high;
    memcpy(&low, block - 1, 4);
    memcpy(&high, block + 3, 2);
    return (void *)((uintptr_t)high << 32 | low); // NOLINT(performance-no-int-to-ptr)
}

/* Returns object, or its new place if it is a block that was forwarded. */
static inline void *embedded_resolve(const void *object)
{
    if (is_embedded(object) && embedded_form(object) == EMBEDDED_FORWARDED)
        return embedded_target(object);
    return (void *)(uintptr_t)object;
}

/* What a new entry embeds: at most EMBEDDED_BYTES_MAX bytes. */
struct embedding {
    enum obj_type type;
    enum obj_encoding encoding;
    unsigned form;
    struct slice block;
    size_t spare_bytes; /* room for the block to grow into */
    void *outside;      /* with the form EMBEDDED_FORWARDED: the object, instead of a block */
};

/* Like ks_entry_object(), with a copy of the block in the entry. */
struct entry *ks_entry_embedded(struct ks *ks, const struct key *key, const struct embedding *value,
                                int64_t expiry_ms);
/* [locked] Replaces the key's entry by one of the right size that embeds a copy of value, the
 * current contents of the key. Call it before a change or after ks_changed(); it is not a change
 * itself. The old entry is retired with its object. The memory of an outside object is not
 * accounted. Returns the new object, or NULL, with the old entry in place, if memory is short. */
void *ks_embed(struct ks *ks, const struct key *key, const struct embedding *value);

/* Returns true if e is an aggregate with no memory outside the entry. */
bool entry_is_embedded(const struct entry *e);
/* Returns true if e embeds a block that would now fit in a smaller size class. */
bool entry_is_oversized(const struct entry *e);
/* Gives an entry that is not embedded, and not published yet, the new address of its object. */
void entry_object_set(struct entry *e, const void *object);
/* Like entry_new() for an aggregate, with a copy of spec->value as its block. */
struct entry_spec;
struct entry *entry_new_embedded(const struct entry_spec *spec, unsigned form, size_t spare_bytes);
