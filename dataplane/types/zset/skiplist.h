/* Skiplist: elements in the order of (score, member) that know their rank; the ordered half of a
 * large sorted set (zset.h). A level has about a quarter of the nodes of the one below; a link
 * knows how many elements it passes, so ranks cost O(log n) like everything else.
 *
 * Nodes borrow their members' bytes, which must outlive them. Scores are never NaN. The height of a
 * node is the caller's, random and out of a client's reach. Owner: whoever holds the object's lock;
 * no atomics. */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include "slice.h"

#define SKIPLIST_HEIGHT_MAX 24 /* enough for 4^24 elements */

struct skiplist_node;

struct skiplist_link {
    struct skiplist_node *next; /* NULL: the end */
    uint64_t span;              /* ranks that it advances; to the end: elements behind */
};

struct skiplist_node {
    double score;
    const uint8_t *member;
    uint32_t member_len;
    uint32_t height;
    struct skiplist_node *back; /* NULL: it is the first */
    struct skiplist_link links[];
};

struct skiplist {
    struct skiplist_node *tail;
    uint64_t count;
    size_t mem_bytes; /* of all nodes */
    uint32_t height;
    struct skiplist_link head[SKIPLIST_HEIGHT_MAX];
};

static inline void skiplist_init(struct skiplist *s)
{
    *s = (struct skiplist){.height = 1};
}

static inline struct slice skiplist_member(const struct skiplist_node *n)
{
    return slice_from(n->member, n->member_len);
}

/* A height from 64 random bits. */
unsigned skiplist_height(uint64_t random);
/* A node that is in no list; the caller sets score and member. NULL: no memory; free with free().
 */
struct skiplist_node *skiplist_node_new(unsigned height);
/* member: not in the list yet. */
void skiplist_insert(struct skiplist *s, struct skiplist_node *n);
/* Unlinks the node of (score, member), which must be there; it is the caller's then. */
struct skiplist_node *skiplist_take(struct skiplist *s, double score, struct slice member);
/* The same by rank, which counts from 0 here and below. NULL: there are not so many. */
struct skiplist_node *skiplist_take_at(struct skiplist *s, uint64_t rank);
/* The node of (score, member), which must be there, gets another score. */
void skiplist_move(struct skiplist *s, double score, struct slice member, double to);

/* Of (score, member), which must be there. */
uint64_t skiplist_rank(const struct skiplist *s, double score, struct slice member);
/* NULL: there are not so many. */
struct skiplist_node *skiplist_at(const struct skiplist *s, uint64_t rank);
/* Elements for which before() is true; it must hold for none behind one for which it does not. */
uint64_t skiplist_count_before(const struct skiplist *s,
                               bool (*before)(const void *arg, double score, struct slice member),
                               const void *arg);

/* Frees about budget nodes; true: all. Nothing else may be done after the first call. */
bool skiplist_free_some(struct skiplist *s, uint32_t budget);
/* Invariants, for tests and fuzzers. */
void skiplist_validate(const struct skiplist *s);
