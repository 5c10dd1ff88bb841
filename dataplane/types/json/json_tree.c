/* Nodes have no fixed capacity. A change therefore takes effect in one step, and rebalancing
 * follows it. If that runs out of memory, the tree is still valid and a later change retries. */
#include "json_tree.h"
#include "json_text.h"

#define SLOT sizeof(struct json_slot)
#define BRANCH_BYTES (JSON_SIZE(23, 4) * SLOT)

struct edit {
    struct json_work *work;
    struct json_splice change; /* removed counts down */
    enum json_node_kind leaf_kind;
    uint8_t terminator;
    size_t added_bytes; /* including the terminator */
};

struct json_node *json_tree_new(enum json_node_kind kind)
{
    bool indexed = kind == NODE_OBJECT;
    struct json_node *tree = json_node_new(kind, indexed ? 2 * SLOT : SLOT);
    struct json_node *root = json_node_new(NODE_BRANCH, 0);
    struct json_node *index = indexed ? json_node_new(NODE_BUCKET, 0) : NULL;
    if (!tree || !root || (indexed && !index)) {
        json_node_free(tree);
        json_node_free(root);
        json_node_free(index);
        return NULL;
    }
    tree->slots[0] = json_slot_of(root);
    if (indexed)
        tree->slots[1] = json_slot_of(index);
    return tree;
}

/* Returns the slot that has the position, or the last one, and makes *position relative to it. */
static size_t slot_find(const struct json_node *branch, size_t *position)
{
    size_t i = 0, left = *position;
    for (size_t slots = branch->size / SLOT; i + 1 < slots && left >= branch->slots[i].count; i++)
        left -= branch->slots[i].count;
    *position = left;
    return i;
}

struct json_node *json_tree_leaf(const struct json_node *tree, size_t *position)
{
    struct json_node *n = tree->slots[0].node;
    while (n->kind == NODE_BRANCH)
        n = n->slots[slot_find(n, position)].node;
    return n;
}

struct slice json_tree_peek(struct json_node *tree, size_t offset)
{
    const char *ends = tree->kind == NODE_STRING ? "\"\"" : tree->kind == NODE_ARRAY ? "[]" : "{}";
    size_t left = json_slot_of(tree).text_bytes - 2 - offset, position = 0;
    if (offset == 0 || left == 0)
        return slice_from(ends + (offset > 0), 1);
    offset--;
    const struct json_slot *slot = tree->slots;
    while (slot->node->kind == NODE_BRANCH) {
        for (slot = slot->node->slots; offset >= slot->text_bytes; slot++) {
            offset -= slot->text_bytes;
            position += slot->count;
        }
    }
    if (slot->node->kind <= NODE_TEXT) {
        struct slice text = json_text_from(json_node_text(slot->node), offset);
        return slice_from(text.data, text.len < left ? text.len : left);
    }
    if (offset + 1 < slot->text_bytes)
        return json_tree_peek(slot->node, offset);
    return slice_from(tree->kind == NODE_OBJECT && position % 2 == 0 ? ":" : ",", 1);
}

struct json_node **json_tree_enter(struct json_work *w, struct json_node **tree, size_t position)
{
    if (!json_node_own(w, tree))
        return NULL;
    struct json_node **n = &(*tree)->slots[0].node;
    while ((*n)->kind == NODE_BRANCH) {
        if (!json_node_own(w, n))
            return NULL;
        n = &(*n)->slots[slot_find(*n, &position)].node;
    }
    return n;
}

static void totals_update(struct json_slot *slot, size_t position)
{
    if (slot->node->kind == NODE_BRANCH) {
        size_t i = slot_find(slot->node, &position);
        totals_update(&slot->node->slots[i], position);
    }
    *slot = json_slot_of(slot->node);
}

void json_tree_leave(struct json_node *tree, size_t position)
{
    totals_update(tree->slots, position);
}

/* ---- rebalancing ---- */

/* New children of a branch. NULL stands for a failed allocation. */
struct children {
    size_t count;
    struct json_node *nodes[3];
};

/* Replaces up to two slots of an unshared branch. Takes over the children, even on failure. */
static bool slots_replace(struct json_work *w, struct json_node **branch, size_t first,
                          size_t removed, struct children added)
{
    struct json_node *old[2];
    bool complete = true;
    for (size_t i = 0; i < removed; i++)
        old[i] = (*branch)->slots[first + i].node;
    for (size_t i = 0; i < added.count; i++)
        complete &= added.nodes[i] != NULL;
    struct json_slot *gap = NULL;
    if (complete)
        gap = json_node_splice(w, branch, first * SLOT, removed * SLOT, added.count * SLOT);
    for (size_t i = 0; i < added.count; i++) {
        if (gap)
            gap[i] = json_slot_of(added.nodes[i]);
        else
            json_node_drop(&w->garbage, added.nodes[i]);
    }
    for (size_t i = 0; gap && i < removed; i++)
        json_node_drop(&w->garbage, old[i]);
    return gap != NULL;
}

static size_t leaf_offset(const struct json_node *leaf, size_t position)
{
    return position == leaf->count ? leaf->size : json_run_offset(json_node_text(leaf), position);
}

/* Returns a node with the slots of a branch, or the items of a run, from first to before end. */
static struct json_node *range_copy(const struct json_node *n, size_t first, size_t end)
{
    if (n->kind == NODE_BRANCH)
        return json_node_part(n, first * SLOT, (end - first) * SLOT);
    size_t offset = leaf_offset(n, first);
    struct json_node *part = json_node_part(n, offset, leaf_offset(n, end) - offset);
    if (part)
        part->count = (uint32_t)(end - first);
    return part;
}

static size_t size_max(const struct json_node *n)
{
    return n->kind == NODE_BRANCH ? BRANCH_BYTES : JSON_LEAF_BYTES;
}

/* Merges children i and i + 1 if they fit in one node. Returns true if it has. */
static bool merge(struct json_work *w, struct json_node **branch, size_t i)
{
    const struct json_node *a = (*branch)->slots[i].node, *b = (*branch)->slots[i + 1].node;
    if (a->kind != b->kind || a->size + b->size > size_max(a))
        return false;
    struct json_node *both = json_node_new(a->kind, a->size + b->size);
    if (!both)
        return false;
    both->count = a->count + b->count;
    memcpy(mempcpy(both + 1, a + 1, a->size), b + 1, b->size);
    for (size_t k = 0; k < json_node_slots(both); k++)
        json_node_hold(both->slots[k].node);
    return slots_replace(w, branch, i, 2, (struct children){1, {both}});
}

static void rebalance(struct json_work *w, struct json_node **branch, size_t i)
{
    const struct json_node *n = (*branch)->slots[i].node;
    size_t parts = n->kind == NODE_RUN ? n->count : json_node_slots(n);
    if (n->size > size_max(n) && parts > 1) {
        struct children halves = {2,
                                  {range_copy(n, 0, parts / 2), range_copy(n, parts / 2, parts)}};
        slots_replace(w, branch, i, 1, halves);
    } else if (n->size <= size_max(n) / 3) {
        bool merged = i > 0 && merge(w, branch, i - 1);
        if (!merged && i + 1 < json_node_slots(*branch))
            merge(w, branch, i);
    }
}

static void root_rebalance(struct json_work *w, struct json_slot *root)
{
    struct json_node *n = root->node;
    if (n->size > BRANCH_BYTES) {
        struct json_node *above = json_node_new(NODE_BRANCH, SLOT);
        if (!above)
            return;
        above->slots[0] = *root;
        rebalance(w, &above, 0);
        *root = json_slot_of(above);
    } else if (n->size == SLOT && n->slots[0].node->kind == NODE_BRANCH) {
        *root = n->slots[0];
        json_node_free(n);
    }
}

/* ---- changes ---- */

static void text_write(const struct edit *e, uint8_t *to)
{
    if (e->added_bytes == 0)
        return;
    to = mempcpy(to, e->change.text.data, e->change.text.len);
    if (e->leaf_kind == NODE_RUN)
        *to = e->terminator;
}

static struct json_node *leaf_new(const struct edit *e)
{
    if (e->change.tree)
        return json_node_hold(e->change.tree);
    struct json_node *leaf = json_node_new(e->leaf_kind, e->added_bytes);
    if (leaf) {
        leaf->count = (uint32_t)e->change.added;
        text_write(e, json_node_bytes(leaf));
    }
    return leaf;
}

static bool leaf_edit(struct edit *e, struct json_slot *slot, size_t position)
{
    size_t after = slot->count - position;
    size_t removed = e->change.removed < after ? e->change.removed : after;
    size_t offset = leaf_offset(slot->node, position);
    struct slice rest = json_text_from(json_node_text(slot->node), offset);
    size_t removed_bytes = removed == after ? rest.len : json_run_offset(rest, removed);
    uint8_t *gap = json_node_splice(e->work, &slot->node, offset, removed_bytes, e->added_bytes);
    if (!gap)
        return false;
    text_write(e, gap);
    slot->node->count = (uint32_t)(slot->count - removed + e->change.added);
    e->change.removed -= removed;
    *slot = json_slot_of(slot->node);
    return true;
}

/* Gives the new items a leaf of their own, at a position within child i. */
static bool leaf_add(struct edit *e, struct json_node **branch, size_t i, size_t position)
{
    struct json_slot old = (*branch)->slots[i];
    struct children added = {0};
    size_t end = position + e->change.removed;
    e->change.removed = 0;
    if (end == 0 || position == old.count)
        return slots_replace(e->work, branch, i + (end > 0), 0,
                             (struct children){1, {leaf_new(e)}});
    if (position > 0)
        added.nodes[added.count++] = range_copy(old.node, 0, position);
    added.nodes[added.count++] = leaf_new(e);
    if (end < old.count)
        added.nodes[added.count++] = range_copy(old.node, end, old.count);
    return slots_replace(e->work, branch, i, 1, added);
}

static bool needs_own_leaf(const struct edit *e, const struct json_slot *slot, size_t position)
{
    return e->change.tree || slot->node->kind != e->leaf_kind ||
           (position == slot->count && slot->text_bytes + e->added_bytes > JSON_LEAF_BYTES);
}

/* Changes one leaf or removes one subtree. */
static bool branch_edit(struct edit *e, struct json_slot *branch, size_t position)
{
    struct json_node **n = &branch->node;
    if (!json_node_own(e->work, n))
        return false;
    size_t i = slot_find(*n, &position);
    struct json_slot *child = &(*n)->slots[i];
    bool done;
    if ((*n)->size == 0) {
        done = slots_replace(e->work, n, 0, 0, (struct children){1, {leaf_new(e)}});
    } else if (e->change.added == 0 && position == 0 && child->count <= e->change.removed) {
        e->change.removed -= child->count;
        done = slots_replace(e->work, n, i, 1, (struct children){0});
    } else if (child->node->kind != NODE_BRANCH && needs_own_leaf(e, child, position)) {
        done = leaf_add(e, n, i, position);
    } else {
        size_t size = child->node->size;
        done = child->node->kind == NODE_BRANCH ? branch_edit(e, child, position)
                                                : leaf_edit(e, child, position);
        if (done && child->node->size != size)
            rebalance(e->work, n, i);
    }
    *branch = json_slot_of(*n);
    return done;
}

bool json_tree_splice(struct json_work *w, struct json_node **tree, struct json_splice change)
{
    if (change.added == 0 && change.removed == 0)
        return true;
    if (!json_node_own(w, tree))
        return false;
    bool is_string = (*tree)->kind == NODE_STRING;
    bool ends_in_name = (*tree)->kind == NODE_OBJECT && (change.position + change.added) % 2 == 1;
    struct edit e = {.work = w,
                     .change = change,
                     .leaf_kind = is_string ? NODE_TEXT : NODE_RUN,
                     .terminator = ends_in_name ? ':' : ',',
                     .added_bytes = change.added > 0 ? change.text.len + !is_string : 0};
    do {
        if (!branch_edit(&e, (*tree)->slots, change.position))
            return false;
        root_rebalance(w, (*tree)->slots);
    } while (e.change.removed > 0);
    /* Replaced branches still reference their children, which later changes would have to copy. */
    json_garbage_free(&w->garbage, 64);
    return true;
}
