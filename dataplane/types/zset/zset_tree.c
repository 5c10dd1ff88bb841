#include "zset_tree.h"
#include <stdlib.h>
#include "bytes_copy.h"
#include "hot.h"
#include "ks_memory.h"
#include "mem.h"

#define INNER_BYTES mem_class_bytes(sizeof(struct zset_inner))
#define ROWS_PER_LEAF_MAX THRESHOLD(NODES, 4u, 2u) /* beyond it, the directory shrinks */

/* ---- inner nodes ---- */

static struct zset_inner *inner_new(struct zset_tree *t, unsigned level)
{
    struct zset_inner *inner = calloc(1, sizeof(*inner));
    if (!inner)
        return NULL;
    inner->node.level = (uint8_t)level;
    t->node_bytes += INNER_BYTES;
    return inner;
}

static void inner_free(struct zset_tree *t, struct zset_inner *inner)
{
    t->node_bytes -= INNER_BYTES;
    free(inner);
}

/* Updates all pointers to a node that has a new address. */
static void node_moved(struct zset_tree *t, struct zset_node *n)
{
    *(n->parent ? &n->parent->children[n->at] : &t->root) = n;
    if (n->level == 0)
        zset_directory_row(&t->leaves, n->number)->leaf = as_leaf(n);
    for (unsigned i = 0; n->level > 0 && i < n->count; i++)
        as_inner(n)->children[i]->parent = as_inner(n);
}

/* Moves the children from `first` on, so that they end the target, which may be the same node. */
static void children_move(struct zset_inner *to, unsigned at, struct zset_inner *from,
                          unsigned first)
{
    unsigned count = from->node.count - first;
    memmove(to->counts + at, from->counts + first, count * sizeof(*to->counts));
    memmove(to->scores + at, from->scores + first, count * sizeof(*to->scores));
    memmove(to->children + at, from->children + first, count * sizeof(struct zset_node *));
    from->node.count = (uint8_t)first;
    to->node.count = (uint8_t)(at + count);
    for (unsigned i = at; i < at + count; i++)
        __builtin_prefetch(to->children[i]);
    for (unsigned i = at; i < at + count; i++) {
        to->children[i]->parent = to;
        to->children[i]->at = (uint8_t)i;
    }
}

/* The child's members must already be counted above the parent. */
static void child_insert(struct zset_inner *parent, unsigned at, struct zset_node *child)
{
    children_move(parent, at + 1, parent, at);
    parent->children[at] = child;
    parent->counts[at] = node_members(child);
    parent->scores[at] = child->count > 0 ? node_first_score(child) : 0;
    child->parent = parent;
    child->at = (uint8_t)at;
}

/* Links the node that has taken the upper part of n. */
static void sibling_insert(struct zset_node *n, struct zset_node *sibling)
{
    child_insert(n->parent, n->at + 1u, sibling);
    n->parent->counts[n->at] -= n->parent->counts[sibling->at];
}

/* Gives n a parent with room for another child. Splits run from the top down, so the tree is valid
 * after a failed allocation. */
static bool sibling_reserve(struct zset_tree *t, struct zset_node *n)
{
    struct zset_inner *parent = n->parent;
    if (parent && parent->node.count < INNER_MAX)
        return true;
    if (parent && !sibling_reserve(t, &parent->node))
        return false;
    struct zset_inner *added = inner_new(t, n->level + 1u);
    if (!added)
        return false;
    if (parent) {
        children_move(added, 0, parent, INNER_MAX / 2);
        sibling_insert(&parent->node, &added->node);
    } else {
        child_insert(added, 0, n);
        t->root = &added->node;
    }
    return true;
}

static void counts_add(struct zset_node *n, int32_t delta)
{
    for (; n->parent; n = &n->parent->node)
        n->parent->counts[n->at] += (uint32_t)delta;
}

static void first_score_changed(struct zset_node *n)
{
    // NOLINTNEXTLINE(*ArrayBound): a node of level 0 is the head of a leaf
    double score = node_first_score(n);
    for (; n->parent; n = &n->parent->node) {
        n->parent->scores[n->at] = score;
        if (n->at > 0)
            break;
    }
}

/* Returns the position of the first of two siblings, one of them n, that are worth merging, or -1.
 * A quarter of the result stays free, so that it does not split again soon. */
static int merge_position(const struct zset_node *n)
{
    const struct zset_inner *p = n->parent;
    for (int i = n->at > 0 ? n->at - 1 : 0; p && i <= n->at && i + 1 < p->node.count; i++) {
        if (n->level == 0
                ? p->counts[i] + p->counts[i + 1] <= LEAF_MAX * 3 / 4
                : p->children[i]->count + 0u + p->children[i + 1]->count <= INNER_MAX * 3 / 4)
            return i;
    }
    return -1;
}

/* Unlinks a child that is empty, or whose members its left sibling has taken. */
static void child_remove(struct zset_tree *t, struct zset_inner *inner, unsigned at)
{
    struct zset_inner *parent = inner->node.parent;
    if (at > 0)
        inner->counts[at - 1] += inner->counts[at];
    children_move(inner, at, inner, at + 1);
    if (inner->node.count > 0) {
        first_score_changed(&inner->node);
        int first = merge_position(&inner->node);
        if (first < 0)
            return;
        struct zset_inner *left = as_inner(parent->children[first]);
        inner = as_inner(parent->children[first + 1]);
        children_move(left, left->node.count, inner, 0);
    }
    child_remove(t, parent, inner->node.at);
    inner_free(t, inner);
}

static void root_collapse(struct zset_tree *t)
{
    while (t->root->level > 0 && t->root->count == 1) {
        struct zset_inner *old = as_inner(t->root);
        t->root = old->children[0];
        t->root->parent = NULL;
        inner_free(t, old);
    }
}

/* ---- leaves ---- */

static size_t leaf_mem_bytes(const struct zset_leaf *leaf)
{
    return (size_t)leaf->node.units * LEAF_UNIT_BYTES;
}

static uint32_t leaf_used(const struct zset_leaf *leaf)
{
    return leaf_offset(leaf, leaf->node.count);
}

/* Returns the allocation for this many bytes of records. */
static size_t leaf_class_bytes(size_t room)
{
    size_t bytes = sizeof(struct zset_leaf) + room;
    return mem_class_bytes(bytes < 128 ? 128 : bytes);
}

static struct zset_leaf *leaf_new(struct zset_tree *t, size_t room)
{
    size_t bytes = leaf_class_bytes(room);
    struct zset_leaf *leaf = malloc(bytes);
    if (!leaf)
        return NULL;
    *leaf = (struct zset_leaf){.node.units = (uint8_t)(bytes / LEAF_UNIT_BYTES)};
    leaf->node.number = zset_directory_add(&t->leaves, leaf);
    if (!leaf->node.number) {
        free(leaf);
        return NULL;
    }
    t->node_bytes += bytes;
    return leaf;
}

/* Moves a leaf to the size class for room. Returns false when out of memory. */
static bool leaf_resize(struct zset_tree *t, struct zset_leaf **leaf, size_t room)
{
    size_t bytes = leaf_class_bytes(room), old_bytes = leaf_mem_bytes(*leaf);
    if (bytes == old_bytes)
        return true;
    struct zset_leaf *moved = malloc(bytes);
    if (!moved)
        return false;
    memcpy(moved, *leaf, sizeof(*moved) + leaf_used(*leaf));
    free(*leaf);
    *leaf = moved;
    moved->node.units = (uint8_t)(bytes / LEAF_UNIT_BYTES);
    t->node_bytes += bytes - old_bytes;
    node_moved(t, &moved->node);
    return true;
}

/* Grows a leaf unless it has this much room. Returns false when out of memory. */
static inline bool leaf_reserve(struct zset_tree *t, struct zset_leaf **leaf, size_t room)
{
    return sizeof(**leaf) + room <= leaf_mem_bytes(*leaf) || leaf_resize(t, leaf, room);
}

/* Moves the records from a place on, so that they end the target, which may be the same leaf. */
static inline void records_move(struct zset_place to, struct zset_place from)
{
    uint32_t count = from.leaf->node.count - from.at;
    if (count > 0) {
        memmove(to.leaf->records + to.offset, from.leaf->records + from.offset,
                leaf_used(from.leaf) - from.offset);
        memmove(to.leaf->tags + to.at, from.leaf->tags + from.at, count);
        memmove(to.leaf->sizes + to.at, from.leaf->sizes + from.at, count);
    }
    from.leaf->node.count = (uint8_t)from.at;
    to.leaf->node.count = (uint8_t)(to.at + count);
}

/* Hashes count members, and overlaps the cache misses on their index slots. */
static void run_hash(const struct zset_tree *t, struct zset_place p, uint32_t count,
                     uint32_t *hashes)
{
    for (uint32_t i = 0; i < count; i++, p = place_after(p)) {
        hashes[i] = place_hash(p);
        zset_index_prefetch(&t->index, hashes[i]);
    }
}

/* Points the index slots of the members from p on at another leaf number. */
static void run_reindex(struct zset_tree *t, struct zset_place p, uint32_t number)
{
    uint32_t hashes[LEAF_ROOM], count = p.leaf->node.count - p.at;
    run_hash(t, p, count, hashes);
    for (uint32_t i = 0; i < count; i++)
        zset_index_move(&t->index, (struct zset_slot){hashes[i], p.leaf->node.number}, number);
}

/* Unlinks and frees a leaf without records, and shortens a sparse directory by a few rows. */
static void leaf_drop(struct zset_tree *t, struct zset_leaf *leaf)
{
    struct zset_directory *d = &t->leaves;
    child_remove(t, leaf->node.parent, leaf->node.at);
    zset_directory_remove(d, leaf->node.number);
    t->node_bytes -= leaf_mem_bytes(leaf);
    free(leaf);
    while (d->last > (uint64_t)d->used * ROWS_PER_LEAF_MAX) {
        union zset_row last = *zset_directory_row(d, d->last);
        if (!last.is_unused) {
            uint32_t number = zset_directory_add(d, last.leaf);
            run_reindex(t, leaf_first(last.leaf), number);
            last.leaf->node.number = number;
            zset_directory_remove(d, d->last);
        }
        zset_directory_shorten(d);
    }
}

/* Merges a leaf that has lost members with a sibling, or shrinks it, if memory allows. */
static void leaf_compact(struct zset_tree *t, struct zset_leaf *leaf)
{
    int first = merge_position(&leaf->node);
    if (first < 0) {
        uint32_t used = leaf_used(leaf);
        if (leaf_class_bytes(used + used / 4) < leaf_mem_bytes(leaf))
            (void)leaf_resize(t, &leaf, used);
        return;
    }
    // NOLINTNEXTLINE(*NullDereference): the root has no merge position
    struct zset_leaf *left = as_leaf(leaf->node.parent->children[first]);
    struct zset_leaf *right = as_leaf(leaf->node.parent->children[first + 1]);
    zset_prefetch(left == leaf ? right : left, LEAF_PREFETCH_BYTES / 2);
    if (!leaf_resize(t, &left, leaf_used(left) + leaf_used(right)))
        return;
    run_reindex(t, leaf_first(right), left->node.number);
    records_move(leaf_place(left, left->node.count), leaf_first(right));
    leaf_drop(t, right);
}

/* Returns true if p is before the tree's first member or after its last. */
static bool place_is_edge(const struct zset_tree *t, struct zset_place p)
{
    return (p.at == 0 || p.at == p.leaf->node.count) && p.leaf == node_edge(t->root, p.at > 0);
}

/* Splits a full leaf, and leaves room for a record at *p. Returns false when out of memory. */
static bool leaf_split(struct zset_tree *t, struct zset_place *p, uint32_t bytes)
{
    struct zset_leaf *leaf = p->leaf, *added;
    uint32_t used = leaf_used(leaf);
    if (!sibling_reserve(t, &leaf->node))
        return false;
    if (place_is_edge(t, *p)) {
        /* Sorted input is likely to fill the new leaf like this one. */
        added = leaf_new(t, used > bytes ? used : bytes);
        if (!added)
            return false;
        child_insert(leaf->node.parent, leaf->node.at + (p->at > 0 ? 1u : 0u), &added->node);
        (void)leaf_resize(t, &leaf, used);
        *p = leaf_first(added);
        return true;
    }
    struct zset_place half = leaf_place(leaf, LEAF_MAX / 2);
    bool is_upper = p->at > half.at;
    added = leaf_new(t, used - half.offset + (is_upper ? bytes : 0));
    if (!added)
        return false;
    run_reindex(t, half, added->node.number);
    records_move(leaf_first(added), half);
    sibling_insert(&leaf->node, &added->node);
    if (!is_upper)
        return leaf_resize(t, &p->leaf, half.offset + bytes);
    (void)leaf_resize(t, &leaf, half.offset);
    *p = leaf_place(added, p->at - half.at);
    return true;
}

/* ---- records ---- */

struct record {
    uint8_t score[16]; /* encoded; large enough for any result of score_bytes() */
    uint8_t tag, size;
    const void *rest; /* what follows the score */
};

static inline void record_init(struct record *r, double score, struct slice rest, uint32_t hash,
                               bool is_long)
{
    r->size =
        (uint8_t)((score_encode(r->score, score) + rest.len) | (is_long ? RECORD_IS_LONG : 0));
    r->tag = (uint8_t)hash;
    r->rest = rest.data;
}

/* The leaf has room. The counts above it do not change. */
static hot_inline void record_write(struct zset_place p, const struct record *r)
{
    uint32_t bytes = r->size & RECORD_BYTES_MAX, head = score_bytes(r->score);
    uint8_t *to = place_record(p);
    records_move((struct zset_place){p.leaf, p.at + 1, p.offset + bytes}, p);
    p.leaf->tags[p.at] = r->tag;
    p.leaf->sizes[p.at] = r->size;
    bytes_copy(to, r->score, head);
    bytes_copy(to + head, r->rest, bytes - head);
}

/* Returns the number of the record's leaf, or 0 when out of memory. No other leaf than p's moves.
 */
static hot_inline uint32_t record_insert(struct zset_tree *t, struct zset_place p,
                                         const struct record *r)
{
    uint32_t bytes = r->size & RECORD_BYTES_MAX, room = leaf_used(p.leaf) + bytes;
    if (p.leaf->node.count == LEAF_MAX) {
        if (!leaf_split(t, &p, bytes))
            return 0;
    } else if (!leaf_reserve(t, &p.leaf, room)) {
        return 0;
    }
    record_write(p, r);
    counts_add(&p.leaf->node, 1);
    if (p.at == 0)
        first_score_changed(&p.leaf->node);
    return p.leaf->node.number;
}

/* Prefetches the index slots for the next few pops together, so that their TLB misses overlap. */
static void pops_prefetch(const struct zset_tree *t, struct zset_place edge)
{
    enum { POPS = 8 };
    uint32_t hashes[POPS], count = edge.leaf->node.count;
    if (zset_tree_count(t) <= TREE_CACHED_MAX || count % POPS != POPS - 1)
        return;
    count = count < POPS ? count : POPS;
    run_hash(t, leaf_place(edge.leaf, edge.at > 0 ? edge.at - count : 0), count, hashes);
    (void)zset_leaf_next(edge.leaf, edge.at > 0); /* prefetches a later leaf */
}

/* Removes the records from p to end, to which the index no longer refers. */
static void records_remove(struct zset_tree *t, struct zset_place p, struct zset_place end)
{
    struct zset_node *n = &p.leaf->node;
    counts_add(n, -(int32_t)(end.at - p.at));
    records_move(p, end);
    if (n->count > 0) {
        if (p.at == 0)
            first_score_changed(n);
        /* Further pops are likely to empty a leaf at the edge. */
        if (!n->parent || !place_is_edge(t, p))
            leaf_compact(t, p.leaf);
        else
            pops_prefetch(t, p);
    } else if (t->leaves.used > 1) {
        leaf_drop(t, p.leaf);
    }
    root_collapse(t);
}

static bool place_precedes(struct zset_place p, double score, struct slice member)
{
    double own = place_score(p);
    return own < score || (own == score && slice_compare(place_member(p), member) < 0);
}

static struct zset_place insertion_place(const struct zset_tree *t, double score,
                                         struct slice member)
{
    struct zset_leaf *leaf = node_edge(t->root, true);
    if (leaf->node.count == 0)
        return leaf_first(leaf);
    struct zset_place last = leaf_place(leaf, leaf->node.count - 1u);
    if (place_precedes(last, score, member))
        return place_after(last);
    if (score <= node_first_score(t->root)) {
        struct zset_place first = leaf_first(node_edge(t->root, false));
        if (!place_precedes(first, score, member))
            return first;
    }
    return zset_tree_seek(t, &(struct zset_key){.score = score, .member = member});
}

static hot_inline bool member_insert(struct zset_tree *t, struct zset_place p, struct slice member,
                                     uint32_t hash, double score)
{
    if (member.len > UINT32_MAX || zset_tree_count(t) == UINT32_MAX ||
        !zset_index_reserve(&t->index, hash))
        return false;
    struct slice rest = member;
    struct long_member outside = {NULL, (uint32_t)member.len, hash};
    if (member.len > MEMBER_INLINE_MAX) {
        outside.data = malloc(member.len);
        if (!outside.data)
            return false;
        memcpy(outside.data, member.data, member.len);
        rest = slice_from(&outside, sizeof(outside));
    }
    struct record r;
    record_init(&r, score, rest, hash, outside.data);
    uint32_t number = record_insert(t, p, &r);
    if (!number) {
        free(outside.data);
        return false;
    }
    if (outside.data)
        t->node_bytes += mem_class_bytes(member.len);
    zset_index_add(&t->index, (struct zset_slot){hash, number});
    return true;
}

bool zset_tree_insert(struct zset_tree *t, struct slice member, uint32_t hash, double score)
{
    return member_insert(t, insertion_place(t, score, member), member, hash, score);
}

bool zset_tree_append(struct zset_tree *t, struct slice member, double score)
{
    struct zset_leaf *leaf = node_edge(t->root, true);
    CHECK_DEBUG(leaf->node.count == 0 ||
                place_precedes(leaf_place(leaf, leaf->node.count - 1u), score, member));
    return member_insert(t, leaf_place(leaf, leaf->node.count), member, member_hash(member), score);
}

bool zset_tree_update(struct zset_tree *t, struct zset_place p, uint32_t hash, double score)
{
    uint8_t copy[RECORD_BYTES_MAX];
    struct slice rest = place_rest(p);
    struct record r;
    rest.data = memcpy(copy, rest.data, rest.len);
    record_init(&r, score, rest, hash, place_is_long(p));
    struct zset_place to = insertion_place(t, score, place_member(p));
    if (to.leaf == p.leaf) {
        uint32_t others = leaf_used(p.leaf) - leaf_record_bytes(p.leaf, p.at);
        if (!leaf_reserve(t, &p.leaf, others + (r.size & RECORD_BYTES_MAX)))
            return false;
        records_move(p, place_after(p));
        record_write(leaf_place(p.leaf, to.at - (to.at > p.at)), &r);
        first_score_changed(&p.leaf->node);
        return true;
    }
    uint32_t number = record_insert(t, to, &r);
    if (!number)
        return false;
    zset_index_move(&t->index, (struct zset_slot){hash, p.leaf->node.number}, number);
    records_remove(t, p, place_after(p));
    return true;
}

static void member_release(struct zset_tree *t, struct zset_place p, uint32_t hash)
{
    zset_index_remove(&t->index, (struct zset_slot){hash, p.leaf->node.number});
    if (place_is_long(p)) {
        t->node_bytes -= mem_class_bytes(place_long(p).len);
        free(place_long(p).data);
    }
}

void zset_tree_remove(struct zset_tree *t, struct zset_place p, uint32_t hash)
{
    zset_prefetch(p.leaf->node.parent, offsetof(struct zset_inner, scores));
    member_release(t, p, hash);
    records_remove(t, p, place_after(p));
}

uint32_t zset_tree_remove_run(struct zset_tree *t, struct zset_place p, uint64_t max)
{
    uint32_t hashes[LEAF_ROOM], count = p.leaf->node.count - p.at;
    count = count < max ? count : (uint32_t)max;
    run_hash(t, p, count, hashes);
    struct zset_place end = p;
    for (uint32_t i = 0; i < count; i++, end = place_after(end))
        member_release(t, end, hashes[i]);
    records_remove(t, p, end);
    return count;
}

/* ---- the whole tree ---- */

struct zset_tree *zset_tree_new(void)
{
    struct zset_tree *t = calloc(1, sizeof(*t));
    struct zset_leaf *leaf = t ? leaf_new(t, 0) : NULL;
    if (!leaf) {
        free(t);
        return NULL;
    }
    t->root = &leaf->node;
    return t;
}

size_t zset_tree_mem_bytes(const struct zset_tree *t)
{
    return mem_class_bytes(sizeof(*t)) + t->node_bytes + t->index.mem_bytes +
           zset_directory_mem_bytes(&t->leaves);
}

static bool node_free_some(const struct zset_tree *t, struct zset_node *n, int64_t *budget)
{
    for (; n->level > 0 && n->count > 0; n->count--)
        if (*budget <= 0 || !node_free_some(t, as_inner(n)->children[n->count - 1], budget))
            return false;
    *budget -= n->count;
    for (uint32_t i = 0; i < n->count; i++) {
        if (as_leaf(n)->sizes[i] & RECORD_IS_LONG) {
            ks_mem_free_one_of(place_long(leaf_place(as_leaf(n), i)).data, zset_tree_count(t));
            --*budget;
        }
    }
    ks_mem_free_one_of(n, t->leaves.used);
    return true;
}

bool zset_tree_free_some(struct zset_tree *t, uint32_t budget)
{
    int64_t left = budget == UINT32_MAX ? INT64_MAX : budget;
    if (t->root && !node_free_some(t, t->root, &left))
        return false;
    t->root = NULL;
    if (!zset_index_free_some(&t->index, left))
        return false;
    zset_directory_free(&t->leaves);
    free(t);
    return true;
}

/* Moves the long members from *at on, then the leaf and the nodes whose first leaf it is. Returns
 * false if the budget ends before that. */
static bool leaf_defrag(struct zset_tree *t, struct zset_leaf *leaf, uint64_t *at, struct mover *m)
{
    while (*at < leaf->node.count) {
        struct zset_place p = leaf_place(leaf, (uint32_t)(*at)++);
        if (!place_is_long(p))
            continue;
        struct long_member member = place_long(p);
        member.data = mover_move(m, member.data);
        memcpy(place_record(p) + score_bytes(place_record(p)), &member, sizeof(member));
        if (!mover_has_budget(m))
            return false;
    }
    for (struct zset_node *n = &leaf->node;; n = &n->parent->node) {
        uint64_t hits = m->hits;
        n = mover_move(m, n);
        if (m->hits != hits)
            node_moved(t, n);
        if (n->at > 0 || !n->parent)
            return true;
    }
}

/* Phase 0 is the nodes, by descending leaf number c->at, and phase 1 the index. */
bool zset_tree_defrag(struct zset_tree **tree, struct mover_cursor *c, struct mover *m)
{
    if (c->phase == 0 && !c->begun) {
        *tree = mover_move(m, *tree);
        zset_directory_defrag(&(*tree)->leaves, m);
        *c = (struct mover_cursor){.begun = true, .at = UINT32_MAX};
    }
    struct zset_tree *t = *tree;
    do {
        if (c->phase > 0) {
            if (zset_index_defrag(&t->index, c, m))
                return true;
            continue;
        }
        c->at = c->at < t->leaves.last ? c->at : t->leaves.last;
        union zset_row row = *zset_directory_row(&t->leaves, (uint32_t)c->at);
        if (!row.is_unused && !leaf_defrag(t, row.leaf, &c->at_low, m))
            return false;
        c->at_low = 0;
        if (c->at-- == 0)
            mover_next_phase(c);
    } while (--m->budget > 0);
    return false;
}
