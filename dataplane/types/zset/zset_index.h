/* The member index of a large sorted set: a multiset of slots, each with a member's 32-bit keyed
 * hash and the number of its leaf (ADR 53).
 *
 * It is a burst trie on the hash's leading bits. A part of the trie is a branch of 4 or 16 parts,
 * or a table of bounded size. A table uses bidirectional linear probing (Amble and Knuth, "Ordered
 * hash tables"): its slots ascend by hash, and no gap separates a slot from its home position. Each
 * table is resized on its own, so any distribution of hashes has a bounded cost.
 *
 * An all-zero index is empty. Owner: as for the set. Reads do not write. */
#pragma once
#include "mover.h"

struct zset_slot {
    uint32_t hash;
    uint32_t leaf; /* 0: a gap */
};

struct zset_part {
    void *block;       /* slots, or the parts of a branch; NULL if the part is an empty table */
    uint32_t count;    /* of members, also in a branch */
    uint32_t capacity; /* of a table, without the gap that follows its last slot; 0 in a branch */
};

struct zset_index {
    struct zset_part root;
    size_t mem_bytes;
};

/* Sizes an empty index for count members, as far as one table holds them and memory allows. */
void zset_index_expect(struct zset_index *x, uint64_t count);
/* Makes room for one zset_index_add() of this hash. Returns false when out of memory. */
bool zset_index_reserve(struct zset_index *x, uint32_t hash);
void zset_index_add(struct zset_index *x, struct zset_slot slot);
/* The slot must exist. These two cannot fail. */
void zset_index_remove(struct zset_index *x, struct zset_slot slot);
void zset_index_move(struct zset_index *x, struct zset_slot slot, uint32_t leaf);

void zset_index_prefetch(const struct zset_index *x, uint32_t hash);
/* Returns the first of the consecutive slots with this hash. A gap or another hash ends them, and
 * is returned if there are none. */
const struct zset_slot *zset_index_find(const struct zset_index *x, uint32_t hash);

/* The slots and gaps from a hash to the end of its table. */
struct zset_slots {
    const struct zset_slot *at, *end;
    uint32_t next_hash; /* where the next table starts; 0 after the last one */
};
struct zset_slots zset_index_from(const struct zset_index *x, uint32_t hash);

/* Frees blocks until the budget, in members, is used up. Returns true when none is left. */
bool zset_index_free_some(struct zset_index *x, int64_t budget);
/* As in object_defrag.h. */
bool zset_index_defrag(struct zset_index *x, struct mover_cursor *c, struct mover *m);
void zset_index_validate(const struct zset_index *x);

/* Prefetches bytes that may exceed their block. The empty asm statement is a side effect, without
 * which gcc removes the calls of functions that only prefetch. */
__attribute__((always_inline)) static inline void zset_prefetch(const void *block, size_t bytes)
{
    __asm__ volatile("");
#pragma GCC unroll 16
    for (size_t i = 0; i < bytes; i += 64)
        __builtin_prefetch((const void *)((uintptr_t)block + i)); // NOLINT(*-no-int-to-ptr)
}
