/* A large sorted set: a counted B+ tree with packed leaves, and an index from members to leaves
 * (ADR 53). Private to types/zset. It holds fewer than 2^32 members, each of less than 4 GiB.
 *
 * A change touches a bounded number of leaves and index tables. If it fails for lack of memory, the
 * content is unchanged, but places are still invalid. Removal cannot fail.
 *
 * Owner: the holder of the key's lock or claim. Reads do not write, so they may run concurrently.
 */
#pragma once
#include "frozen_mark.h"
#include "zset.h"
#include "zset_directory.h"
#include "zset_node.h"

#define TREE_CACHED_MAX 16384 /* members; a smaller tree is not worth extra work to prefetch */

struct zset_tree {
    struct zset_node *root;
    size_t node_bytes; /* with the long members */
    struct frozen_mark mark;
    struct zset_index index;
    struct zset_directory leaves;
};

static inline uint32_t zset_tree_count(const struct zset_tree *t)
{
    return t->index.root.count;
}

/* ---- zset_tree.c: changes. A hash is the member's member_hash(). ---- */

/* Returns NULL when out of memory. */
struct zset_tree *zset_tree_new(void);
/* Frees about budget members. Returns true when the tree is gone; nothing else may use it before.
 */
bool zset_tree_free_some(struct zset_tree *t, uint32_t budget);
size_t zset_tree_mem_bytes(const struct zset_tree *t);

/* Adds a member that is absent. At either end this needs no search, and fills each leaf.
 * Returns false when out of memory. */
bool zset_tree_insert(struct zset_tree *t, struct slice member, uint32_t hash, double score);
/* The same for a member that follows all others. */
bool zset_tree_append(struct zset_tree *t, struct slice member, double score);
/* Gives a member a different score. Returns false when out of memory. */
bool zset_tree_update(struct zset_tree *t, struct zset_place p, uint32_t hash, double score);
void zset_tree_remove(struct zset_tree *t, struct zset_place p, uint32_t hash);
/* Removes up to max members, but not beyond the leaf's end. Returns their number. */
uint32_t zset_tree_remove_run(struct zset_tree *t, struct zset_place p, uint64_t max);
/* As in object_defrag.h. *tree may change. */
bool zset_tree_defrag(struct zset_tree **tree, struct mover_cursor *c, struct mover *m);

/* ---- zset_search.c: reads ---- */

/* The place's leaf is NULL if the member is absent. */
struct zset_place zset_tree_find(const struct zset_tree *t, struct slice member, uint32_t hash);
/* Returns the place of a rank, which must exist. */
struct zset_place zset_tree_at(const struct zset_tree *t, uint64_t rank);
uint64_t zset_place_rank(struct zset_place p);
/* Returns the next or previous leaf, or NULL. */
struct zset_leaf *zset_leaf_next(const struct zset_leaf *leaf, bool reverse);

struct zset_key {
    double score;
    struct slice member;
    bool ignores_scores;
    bool is_after; /* an equal member precedes the key */
};
/* Returns the place after the last member that precedes the key, in that member's leaf. */
struct zset_place zset_tree_seek(const struct zset_tree *t, const struct zset_key *key);
/* Starts to fetch the index slot and the leaf that an insertion needs, so that their misses
 * overlap. */
void zset_tree_prefetch(const struct zset_tree *t, uint32_t hash, double score);

/* As zset_scores(), zset_items_at(), zset_scan() and zset_validate(). If scores is NULL, the
 * members are only prefetched. */
void zset_tree_scores(const struct zset_tree *t, const struct slice *members, unsigned count,
                      double *scores);
void zset_tree_items_at(const struct zset_tree *t, const uint32_t *ranks, unsigned count,
                        struct zset_item *items);
uint32_t zset_tree_scan(const struct zset_tree *t, uint32_t cursor,
                        void (*each)(void *arg, struct zset_place p), void *arg);
void zset_tree_validate(const struct zset_tree *t);

/* ---- frozen_zset.c: a writer calls these, and changes the tree, under frozen_lock() ---- */

extern const struct frozen_ops frozen_zset_ops;
/* Call before a removal, with the tree's own bytes of the member. A successful update is reported
 * afterwards, as a removal and an insertion. */
void frozen_zset_remove(const struct zset_tree *t, uint64_t rank, struct slice member,
                        double score);
void frozen_zset_insert(const struct zset_tree *t, uint64_t rank, struct slice member);
