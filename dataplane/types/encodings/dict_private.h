/* The directory of a dict: a dense array of slots, each a bucket or a fork.
 *
 * The first `roots` slots are addressed by linear hashing: with 2^level <= roots < 2^(level + 1), a
 * hash uses its low level + 1 bits, or level bits if that root does not exist yet. A bucket that
 * overflows becomes a fork, which selects one of two later slots by the next bit of the hash. Each
 * of those later slots has an element in it or below it.
 *
 * Slots are stored in segments that double in size. In a dict with values, a segment's slots are
 * followed by summaries of expiry times: one for each group of GROUP_SLOTS slots, then one for
 * every GROUP_FANOUT groups, which covers their parent's subtree. */
#pragma once
#include "dict_bucket.h"

#define SLOT_FORK UINT64_C(1)
enum { FORK_SHIFT = 2, FORK_CHILD_BITS = 31, GROUP_SLOTS_LOG2 = 3, GROUP_SLOTS = 8 };

#define DICT_NO_TIMES ((struct dict_times){INT64_MAX, DICT_EXPIRY_NONE, 0})

/* The groups form an implicit tree (dict_times.c). */
#define GROUP_FANOUT THRESHOLD(NODES, 8u, 2u)

struct dict {
    uint64_t **segments;
    uint32_t roots, slots; /* the rest of the last group is 0 */
    size_t count, mem_bytes;
    struct dict_times times; /* the subtree of group 0 */
    uint8_t segments_capacity;
    bool with_values;
    struct frozen_mark mark;
};

static inline unsigned dict_log2(uint32_t n)
{
    return 31 - (unsigned)__builtin_clz(n);
}

static inline unsigned segment_of(uint32_t slot)
{
    return dict_log2(slot | (GROUP_SLOTS - 1)) + 1 - GROUP_SLOTS_LOG2;
}

/* Returns the number of slots in the segment of that slot. */
static inline uint32_t segment_slots(uint32_t slot)
{
    return 1u << dict_log2(slot | GROUP_SLOTS);
}

static inline uint64_t *slot_at(const struct dict *d, uint32_t slot)
{
    return &d->segments[segment_of(slot)][slot & (segment_slots(slot) - 1)];
}

static inline struct dict_times *group_at(const struct dict *d, uint32_t group)
{
    uint32_t slot = group * GROUP_SLOTS, size = segment_slots(slot);
    return (struct dict_times *)(d->segments[segment_of(slot)] + size) +
           (slot & (size - 1)) / GROUP_SLOTS;
}

/* For a group that has children, other than group 0. The summary is in the children's segment. */
static inline struct dict_times *subtree_at(const struct dict *d, uint32_t group)
{
    uint32_t slot = group * GROUP_FANOUT * GROUP_SLOTS, size = segment_slots(slot);
    return (struct dict_times *)(d->segments[segment_of(slot)] + size) + size / GROUP_SLOTS +
           (slot & (size - 1)) / GROUP_SLOTS / GROUP_FANOUT;
}

/* Returns the group whose children begin at the slot, or 0. */
static inline uint32_t subtree_begun_by(uint32_t slot)
{
    return slot % (GROUP_FANOUT * GROUP_SLOTS) ? 0 : slot / (GROUP_FANOUT * GROUP_SLOTS);
}

/* A fork counts as an empty bucket. */
static inline dict_bucket bucket_in(uint64_t word)
{
    return word & SLOT_FORK ? 0 : word;
}

/* Returns the child's slot, or 0 if no element is on that side. */
static inline uint32_t fork_child(uint64_t fork, unsigned side)
{
    return fork >> (FORK_SHIFT + side * FORK_CHILD_BITS) & INT32_MAX;
}

static inline uint32_t root_of(const struct dict *d, uint64_t hash)
{
    uint32_t low = 1u << dict_log2(d->roots), root = (uint32_t)hash & (2 * low - 1);
    return root - (low & -(uint32_t)(root >= d->roots)); /* a branch would be unpredictable */
}

/* Where a hash leads. */
struct dict_place {
    uint64_t word;
    uint32_t slot;   /* 0 below a fork: the fork has no child on that side */
    uint32_t parent; /* the slot of that fork */
    unsigned bits;   /* the low bits of the hash that lead here */
    bool forked;
};

/* Descends to a bucket, or until it reaches the slot `stop` below a fork. */
static hot_inline struct dict_place place_until(const struct dict *d, uint64_t hash, uint32_t stop)
{
    unsigned level = dict_log2(d->roots);
    struct dict_place p = {.slot = root_of(d, hash)};
    p.bits = level + ((p.slot | 1u << level) < d->roots);
    p.word = *slot_at(d, p.slot);
    while (likely_false(p.word & SLOT_FORK)) {
        p.forked = true;
        p.parent = p.slot;
        p.slot = fork_child(p.word, hash >> p.bits++ & 1);
        p.word = p.slot ? *slot_at(d, p.slot) : 0;
        if (p.slot == stop)
            break;
    }
    return p;
}

static hot_inline struct dict_place place_of(const struct dict *d, uint64_t hash)
{
    return place_until(d, hash, 0);
}

/* ---- dict_directory.c ---- */

/* Appends an empty slot. Returns false when out of memory. */
bool dict_slot_add(struct dict *d);
void dict_slot_drop_last(struct dict *d);
size_t dict_segment_bytes(const struct dict *d, uint32_t slot);

/* Stores a word and accounts for its block. */
static inline void dict_slot_set(struct dict *d, uint32_t slot, uint64_t word)
{
    uint64_t *at = slot_at(d, slot);
    d->mem_bytes += bucket_capacity(bucket_in(word)) - bucket_capacity(bucket_in(*at));
    *at = word;
}

/* Makes child the slot that the hash reaches from the fork above p. */
void dict_fork_link(struct dict *d, const struct dict_place *p, uint64_t hash, uint32_t child);
/* Replaces the hash's full bucket with a fork. Returns false when out of memory. */
bool dict_fork(struct dict *d, uint64_t hash);
/* Removes the forks above the hash's bucket that a deletion has made unnecessary. */
void dict_unfork(struct dict *d, uint64_t hash);
/* These add and remove one root. Without memory they do nothing. */
void dict_grow(struct dict *d);
void dict_shrink(struct dict *d);

/* ---- dict_times.c: every slot must be valid when these are called ---- */

/* Records that one time in the slot has changed. Either may be DICT_EXPIRY_NONE. */
void dict_times_change(struct dict *d, uint32_t slot, int64_t old_ms, int64_t new_ms);
/* Records that elements have moved into or out of the slot. */
void dict_times_refresh(struct dict *d, uint32_t slot);
void dict_times_validate(const struct dict *d);
