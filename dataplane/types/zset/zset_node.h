/* The nodes of a sorted set's B+ tree (zset_tree.h), and how to read them. */
#pragma once
#include "check.h"
#include "keyhash.h"
#include "threshold.h"
#include "zset_index.h"
#include "zset_score.h"

#define LEAF_ROOM 32u
#define LEAF_MAX THRESHOLD(NODES, LEAF_ROOM, 4u)
#define LEAF_UNIT_BYTES 32u
#define LEAF_PREFETCH_BYTES 768 /* a typical leaf */
#define INNER_ROOM 31u          /* fills a size class */
#define INNER_MAX THRESHOLD(NODES, INNER_ROOM, 4u)

/* A record is an encoded score, then the member's bytes or a struct long_member, unaligned. */
#define RECORD_BYTES_MAX 0x7fu
#define RECORD_IS_LONG 0x80u
#define MEMBER_INLINE_MAX THRESHOLD(NODES, RECORD_BYTES_MAX - SCORE_BYTES_MAX, 24u)

/* Its bytes have their own allocation, which only defragmentation moves. */
struct long_member {
    uint8_t *data;
    uint32_t len, hash;
};

struct zset_node {
    struct zset_inner *parent;
    uint32_t number; /* of a leaf, in the directory */
    uint8_t units;   /* the size of a leaf's allocation */
    uint8_t level;   /* 0: a leaf */
    uint8_t at;      /* the position in the parent */
    uint8_t count;   /* of records or children; 0 only in the root of an empty tree */
};

struct zset_leaf {
    struct zset_node node;
    uint8_t tags[LEAF_ROOM];  /* the low byte of each member's hash */
    uint8_t sizes[LEAF_ROOM]; /* of each record, with RECORD_IS_LONG */
    uint8_t records[];        /* in order, without gaps */
};

/* It stores no members. A search among equal scores reads the first member of a child. */
struct zset_inner {
    struct zset_node node;
    uint32_t counts[INNER_ROOM + 1]; /* of each child's members; padded for vector loads */
    double scores[INNER_ROOM];       /* of each child's first member */
    struct zset_node *children[INNER_ROOM];
};

/* The position of a record, or the end of a leaf. A change of the tree invalidates it. */
struct zset_place {
    struct zset_leaf *leaf;
    uint32_t at, offset;
};

static inline struct zset_leaf *as_leaf(struct zset_node *n)
{
    return (struct zset_leaf *)n;
}

static inline struct zset_inner *as_inner(struct zset_node *n)
{
    return (struct zset_inner *)n;
}

/* Returns the first or last leaf of a subtree. */
static inline struct zset_leaf *node_edge(struct zset_node *n, bool last)
{
    while (n->level > 0)
        n = as_inner(n)->children[last ? n->count - 1 : 0];
    return as_leaf(n);
}

static inline uint32_t member_hash(struct slice member)
{
    return (uint32_t)key_hash(member);
}

static inline uint32_t leaf_record_bytes(const struct zset_leaf *leaf, uint32_t at)
{
    return leaf->sizes[at] & RECORD_BYTES_MAX;
}

typedef int8_t leaf_lanes __attribute__((vector_size(16)));
typedef uint16_t leaf_pairs __attribute__((vector_size(16)));
typedef uint64_t leaf_words __attribute__((vector_size(16)));

static inline leaf_lanes leaf_lanes_load(const uint8_t *bytes)
{
    leaf_lanes lanes;
    memcpy(&lanes, bytes, sizeof(lanes));
    return lanes;
}

/* Returns the total size of the records before a position. */
static inline uint32_t leaf_offset(const struct zset_leaf *leaf, uint32_t at)
{
    const leaf_lanes lane = {0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15};
    const int8_t end = (int8_t)at, mask = RECORD_BYTES_MAX;
    leaf_pairs sums = (leaf_pairs)(leaf_lanes_load(leaf->sizes) & mask & (lane < end)) +
                      (leaf_pairs)(leaf_lanes_load(leaf->sizes + 16) & mask & (lane + 16 < end));
    leaf_words words = (leaf_words)((sums & 0xff) + (sums >> 8));
    return (uint32_t)((words[0] + words[1]) * UINT64_C(0x0001000100010001) >> 48);
}

/* Returns one bit for each record whose tag matches the hash. */
static inline uint32_t leaf_matches(const struct zset_leaf *leaf, uint32_t hash)
{
    uint64_t bits = 0;
    for (unsigned i = 0; i < LEAF_ROOM; i += 16) {
        const uint64_t gather = UINT64_C(0x0102040810204080);
        leaf_words equal = (leaf_words)((leaf_lanes_load(leaf->tags + i) == (int8_t)hash) & 1);
        bits |= (equal[0] * gather >> 56 | equal[1] * gather >> 56 << 8) << i;
    }
    return (uint32_t)(bits & ((UINT64_C(1) << leaf->node.count) - 1));
}

static inline struct zset_place leaf_place(struct zset_leaf *leaf, uint32_t at)
{
    return (struct zset_place){leaf, at, leaf_offset(leaf, at)};
}

static inline struct zset_place leaf_first(struct zset_leaf *leaf)
{
    return (struct zset_place){leaf, 0, 0};
}

/* Stays within the leaf. */
static inline struct zset_place place_after(struct zset_place p)
{
    return (struct zset_place){p.leaf, p.at + 1, p.offset + leaf_record_bytes(p.leaf, p.at)};
}

static inline uint8_t *place_record(struct zset_place p)
{
    /* Derived from the whole leaf, because score_decode() may read the end of its header. */
    return (uint8_t *)p.leaf + offsetof(struct zset_leaf, records) + p.offset;
}

static inline double place_score(struct zset_place p)
{
    return score_decode(place_record(p));
}

/* Returns the part of the record that follows the score. */
static inline struct slice place_rest(struct zset_place p)
{
    uint32_t skipped = score_bytes(place_record(p));
    return slice_from(place_record(p) + skipped, leaf_record_bytes(p.leaf, p.at) - skipped);
}

static inline bool place_is_long(struct zset_place p)
{
    return p.leaf->sizes[p.at] & RECORD_IS_LONG;
}

static inline struct long_member place_long(struct zset_place p)
{
    struct long_member member;
    memcpy(&member, place_rest(p).data, sizeof(member));
    return member;
}

static inline struct slice place_member(struct zset_place p)
{
    if (place_is_long(p))
        return slice_from(place_long(p).data, place_long(p).len);
    return place_rest(p);
}

static inline uint32_t place_hash(struct zset_place p)
{
    return place_is_long(p) ? place_long(p).hash : member_hash(place_member(p));
}

/* Returns the number of members in the children before a position. The loop is vectorised. */
static inline uint32_t inner_count_before(const struct zset_inner *inner, int at)
{
    uint32_t count = 0;
    for (int i = 0; i <= (int)INNER_ROOM; i++)
        count += inner->counts[i] & -(uint32_t)(i < at);
    return count;
}

static inline uint32_t node_members(struct zset_node *n)
{
    return n->level == 0 ? n->count : inner_count_before(as_inner(n), n->count);
}

static inline double node_first_score(struct zset_node *n)
{
    return n->level == 0 ? place_score(leaf_first(as_leaf(n))) : as_inner(n)->scores[0];
}
