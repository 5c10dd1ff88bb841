/* The reads of a sorted set's tree (zset_tree.h). */
#include <math.h>
#include "mem.h"
#include "zset_tree.h"

#define SCAN_STEP THRESHOLD(STEPS, 5u, 1u) /* members; divides the usual values of COUNT */

static struct zset_leaf *leaf_of(const struct zset_tree *t, const struct zset_slot *slot)
{
    return zset_directory_row(&t->leaves, slot->leaf)->leaf;
}

static bool slot_has(const struct zset_slot *slot, uint32_t hash)
{
    return slot->hash == hash && slot->leaf;
}

/* ---- by member ---- */

static inline struct zset_place slots_find(const struct zset_tree *t, const struct zset_slot *slot,
                                           struct slice member, uint32_t hash)
{
    for (; slot_has(slot, hash); slot++) {
        struct zset_leaf *leaf = leaf_of(t, slot);
        for (uint32_t bits = leaf_matches(leaf, hash); bits; bits &= bits - 1) {
            struct zset_place p = leaf_place(leaf, (uint32_t)__builtin_ctz(bits));
            if ((!place_is_long(p) || place_long(p).hash == hash) &&
                slice_equal(place_member(p), member))
                return p;
        }
    }
    return leaf_first(NULL);
}

struct zset_place zset_tree_find(const struct zset_tree *t, struct slice member, uint32_t hash)
{
    const struct zset_slot *slot = zset_index_find(&t->index, hash);
    if (slot_has(slot, hash))
        zset_prefetch(leaf_of(t, slot), LEAF_PREFETCH_BYTES);
    return slots_find(t, slot, member, hash);
}

/* Prefetches the records of several slots, one dependent access after the other. */
__attribute__((always_inline)) static inline void
slots_prefetch(const struct zset_tree *t, const struct zset_slot *const *slots, unsigned count)
{
    if (zset_tree_count(t) <= TREE_CACHED_MAX)
        return;
    for (unsigned i = 0; i < count; i++)
        zset_prefetch(leaf_of(t, slots[i]), sizeof(struct zset_leaf));
    for (unsigned i = 0; i < count; i++) {
        const struct zset_leaf *leaf = leaf_of(t, slots[i]);
        uint32_t at = (uint32_t)__builtin_ctz(leaf_matches(leaf, slots[i]->hash));
        const uint8_t *record = leaf->records + leaf_offset(leaf, at);
        __builtin_prefetch(record);
        __builtin_prefetch(record + leaf_record_bytes(leaf, at) - 1);
    }
}

void zset_tree_scores(const struct zset_tree *t, const struct slice *members, unsigned count,
                      double *scores)
{
    const struct zset_slot *slots[ZSET_BATCH];
    uint32_t hashes[ZSET_BATCH], candidates[ZSET_BATCH], found = 0;
    for (unsigned i = 0; i < count; i++) {
        hashes[i] = member_hash(members[i]);
        zset_index_prefetch(&t->index, hashes[i]);
    }
    for (unsigned i = 0; i < count; i++) {
        candidates[found] = i;
        slots[found] = zset_index_find(&t->index, hashes[i]);
        found += slot_has(slots[found], hashes[i]);
    }
    slots_prefetch(t, slots, found);
    if (!scores)
        return;
    for (unsigned i = 0; i < count; i++)
        scores[i] = NAN;
    for (unsigned i = 0; i < found; i++) {
        struct zset_place p = slots_find(t, slots[i], members[candidates[i]], slots[i]->hash);
        if (p.leaf)
            scores[candidates[i]] = place_score(p);
    }
}

/* Visits the members that have the hash of first, which is the first slot with it. */
static void hash_visit(const struct zset_tree *t, const struct zset_slot *first,
                       void (*each)(void *arg, struct zset_place p), void *arg)
{
    for (const struct zset_slot *slot = first; slot_has(slot, first->hash); slot++) {
        const struct zset_slot *earliest = first;
        while (earliest->leaf != slot->leaf)
            earliest++;
        struct zset_leaf *leaf = leaf_of(t, slot);
        uint32_t bits = earliest == slot ? leaf_matches(leaf, slot->hash) : 0;
        for (bool is_unique = !(bits & (bits - 1)); bits; bits &= bits - 1) {
            struct zset_place p = leaf_place(leaf, (uint32_t)__builtin_ctz(bits));
            if (is_unique || place_hash(p) == slot->hash)
                each(arg, p);
        }
    }
}

/* The cursor is the lowest hash that has not been visited, whatever the shape of the index. */
uint32_t zset_tree_scan(const struct zset_tree *t, uint32_t cursor,
                        void (*each)(void *arg, struct zset_place p), void *arg)
{
    struct zset_slots rest = zset_index_from(&t->index, cursor);
    const struct zset_slot *slots[ZSET_BATCH];
    unsigned count = 0;
    for (; rest.at < rest.end; rest.at++) {
        if (!rest.at->leaf || (count > 0 && rest.at->hash == slots[count - 1]->hash))
            continue;
        if (count == SCAN_STEP)
            break;
        slots[count++] = rest.at;
    }
    slots_prefetch(t, slots, count);
    for (unsigned i = 0; i < count; i++)
        hash_visit(t, slots[i], each, arg);
    return rest.at < rest.end ? rest.at->hash : rest.next_hash;
}

/* ---- by rank ---- */

/* Returns the child that holds a rank, and makes the rank relative to it. */
static struct zset_node *child_at(const struct zset_inner *inner, uint32_t *rank)
{
    uint32_t i = 0, left = *rank;
    while (left >= inner->counts[i])
        left -= inner->counts[i++];
    *rank = left;
    return inner->children[i];
}

struct zset_place zset_tree_at(const struct zset_tree *t, uint64_t rank)
{
    struct zset_node *n = t->root;
    uint32_t left = (uint32_t)rank;
    if (rank == 0)
        return leaf_first(node_edge(n, false));
    if (rank + 1 == zset_tree_count(t)) {
        struct zset_leaf *last = node_edge(n, true);
        return leaf_place(last, last->node.count - 1u);
    }
    for (unsigned level = n->level; level > 0; level--) {
        n = child_at(as_inner(n), &left);
        zset_prefetch(n, sizeof(struct zset_inner));
    }
    return leaf_place(as_leaf(n), left);
}

void zset_tree_items_at(const struct zset_tree *t, const uint32_t *ranks, unsigned count,
                        struct zset_item *items)
{
    struct zset_node *nodes[ZSET_BATCH];
    uint32_t left[ZSET_BATCH];
    for (unsigned i = 0; i < count; i++) {
        nodes[i] = t->root;
        left[i] = ranks[i];
    }
    for (unsigned level = t->root->level; level > 0; level--) {
        for (unsigned i = 0; i < count; i++) {
            nodes[i] = child_at(as_inner(nodes[i]), &left[i]);
            zset_prefetch(nodes[i], sizeof(struct zset_leaf));
            if (level > 1)
                zset_prefetch(as_inner(nodes[i])->children, 192);
        }
    }
    for (unsigned i = 0; i < count; i++) {
        struct zset_place p = leaf_place(as_leaf(nodes[i]), left[i]);
        items[i].member = place_member(p);
        items[i].score = place_score(p);
    }
}

uint64_t zset_place_rank(struct zset_place p)
{
    uint64_t rank = p.at;
    for (const struct zset_node *n = &p.leaf->node; n->parent; n = &n->parent->node)
        rank += inner_count_before(n->parent, n->at);
    return rank;
}

struct zset_leaf *zset_leaf_next(const struct zset_leaf *leaf, bool reverse)
{
    unsigned step = reverse ? -1u : 1u;
    for (const struct zset_node *n = &leaf->node; n->parent; n = &n->parent->node) {
        unsigned at = n->at + step, count = n->parent->node.count;
        if (at >= count)
            continue;
        if (at + step < count)
            zset_prefetch(n->parent->children[at + step], LEAF_PREFETCH_BYTES);
        return node_edge(n->parent->children[at], reverse);
    }
    return NULL;
}

/* ---- by order ---- */

/* Returns the first record or child from low to high whose first member does not precede the key.
 */
static uint32_t ties_bisect(struct zset_node *n, uint32_t low, uint32_t high,
                            const struct zset_key *key)
{
    if (key->member.len == 0 && !key->is_after)
        return low;
    while (low < high) {
        uint32_t middle = (low + high) / 2;
        struct zset_place p = n->level == 0
                                  ? leaf_place(as_leaf(n), middle)
                                  : leaf_first(node_edge(as_inner(n)->children[middle], false));
        if (slice_compare(place_member(p), key->member) < (key->is_after ? 1 : 0))
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* Returns the last child whose first member precedes the key, or else the first child. */
static inline uint32_t inner_seek(struct zset_inner *inner, const struct zset_key *key)
{
    uint32_t at = 0, count = inner->node.count;
    if (key->ignores_scores)
        return ties_bisect(&inner->node, 1, count, key) - 1;
    for (uint32_t left = count; left > 1; left -= left / 2)
        at += (left / 2) & -(uint32_t)(inner->scores[at + left / 2] < key->score);
    uint32_t end = at + 1;
    while (end < count && inner->scores[end] == key->score)
        end++;
    return end == at + 1 ? at : ties_bisect(&inner->node, at + 1, end, key) - 1;
}

__attribute__((always_inline)) static inline struct zset_node *leaf_seek(const struct zset_tree *t,
                                                                         const struct zset_key *key)
{
    struct zset_node *n = t->root;
    for (unsigned level = n->level; level > 0; level--) {
        n = as_inner(n)->children[inner_seek(as_inner(n), key)];
        if (level > 1)
            zset_prefetch(n, sizeof(struct zset_inner));
    }
    zset_prefetch(n, LEAF_PREFETCH_BYTES);
    return n;
}

void zset_tree_prefetch(const struct zset_tree *t, uint32_t hash, double score)
{
    zset_index_prefetch(&t->index, hash);
    (void)leaf_seek(t, &(struct zset_key){.score = score});
}

struct zset_place zset_tree_seek(const struct zset_tree *t, const struct zset_key *key)
{
    struct zset_node *n = leaf_seek(t, key);
    if (key->ignores_scores)
        return leaf_place(as_leaf(n), ties_bisect(n, 0, n->count, key));
    struct zset_place p = leaf_first(as_leaf(n));
    while (p.at < n->count && place_score(p) < key->score)
        p = place_after(p);
    struct zset_place end = p;
    while (end.at < n->count && place_score(end) == key->score)
        end = place_after(end);
    return end.at == p.at ? p : leaf_place(p.leaf, ties_bisect(n, p.at, end.at, key));
}

/* ---- validation ---- */

struct audit {
    struct zset_place previous;
    size_t bytes, leaves;
};

static void leaf_validate(const struct zset_tree *t, struct zset_leaf *leaf, struct audit *a)
{
    CHECK(leaf->node.count <= LEAF_MAX && leaf->node.number <= t->leaves.last);
    CHECK(zset_directory_row(&t->leaves, leaf->node.number)->leaf == leaf);
    struct zset_place p = leaf_first(leaf);
    for (; p.at < leaf->node.count; a->previous = p, p = place_after(p)) {
        struct slice member = place_member(p);
        struct zset_place found = zset_tree_find(t, member, member_hash(member));
        CHECK(found.leaf == leaf && found.at == p.at && found.offset == p.offset);
        CHECK(place_is_long(p) == (member.len > MEMBER_INLINE_MAX) && !isnan(place_score(p)));
        a->bytes += place_is_long(p) ? mem_class_bytes(member.len) : 0;
        if (a->previous.leaf && place_score(a->previous) >= place_score(p))
            CHECK(place_score(a->previous) == place_score(p) &&
                  slice_compare(place_member(a->previous), member) < 0);
    }
    size_t bytes = (size_t)leaf->node.units * LEAF_UNIT_BYTES;
    CHECK(sizeof(*leaf) + p.offset <= bytes);
    a->bytes += bytes;
    a->leaves++;
}

static void node_validate(const struct zset_tree *t, struct zset_node *n, struct audit *a)
{
    if (n->level == 0) {
        leaf_validate(t, as_leaf(n), a);
        return;
    }
    const struct zset_inner *inner = as_inner(n);
    CHECK(n->count > 0 && n->count <= INNER_MAX);
    a->bytes += mem_class_bytes(sizeof(*inner));
    for (unsigned i = 0; i < n->count; i++) {
        struct zset_node *child = inner->children[i];
        CHECK(child->parent == inner && child->at == i && child->level + 1 == n->level);
        CHECK(child->count > 0 && inner->counts[i] == node_members(child));
        CHECK(inner->scores[i] == node_first_score(child));
        node_validate(t, child, a);
    }
}

void zset_tree_validate(const struct zset_tree *t)
{
    struct audit a = {0};
    zset_index_validate(&t->index);
    node_validate(t, t->root, &a);
    CHECK(!t->root->parent && node_members(t->root) == zset_tree_count(t));
    CHECK(a.bytes == t->node_bytes && a.leaves == t->leaves.used);
}
