#include "ordered_map.h"
#include <stdlib.h>
#include "check.h"
#include "hot.h"
#include "mem.h"
#include "object_defrag.h"
#include "threshold.h"

#define ROWS_MAX THRESHOLD(NODES, 31, 5) /* 768 bytes */
#define ROWS_FIRST 4
#define ROWS_MIN THRESHOLD(NODES, 8, 3) /* fewer: merge with a neighbour if both fit into one */
#define HEIGHT_MAX 16

/* Leaves are linked. In inner nodes a row's value is a child, its key that child's first. */
struct ordered_node {
    struct ordered_node *prev, *next;
    uint8_t count, capacity;
    uint16_t floor_high; /* not a bit field: frozen views read count during a sweep */
    uint32_t floor_low;
    struct ordered_row rows[];
};

/* A floor that also invalidates all floors below the node. */
#define FLOOR_STALE 0

static uint64_t floor_get(const struct ordered_node *n)
{
    return (uint64_t)n->floor_high << 32 | n->floor_low;
}

static void floor_set(struct ordered_node *n, uint64_t floor)
{
    n->floor_high = (uint16_t)(floor >> 32);
    n->floor_low = (uint32_t)floor;
}

static void floor_lower(struct ordered_node *n, uint64_t floor)
{
    if (floor < floor_get(n))
        floor_set(n, floor);
}

static size_t node_bytes(unsigned capacity)
{
    return sizeof(struct ordered_node) + capacity * sizeof(struct ordered_row);
}

static struct ordered_node *node_new(struct ordered_map *m, unsigned capacity)
{
    struct ordered_node *n = malloc(node_bytes(capacity));
    if (!n)
        return NULL;
    n->prev = n->next = NULL;
    n->count = 0;
    n->capacity = (uint8_t)capacity;
    floor_set(n, FLOOR_STALE);
    *m->mem_bytes += mem_class_bytes(node_bytes(capacity));
    return n;
}

static void node_free(struct ordered_map *m, struct ordered_node *n)
{
    *m->mem_bytes -= mem_class_bytes(node_bytes(n->capacity));
    free(n);
}

void ordered_map_init(struct ordered_map *m, bool by_name, size_t *mem_bytes)
{
    *m = (struct ordered_map){.by_name = by_name, .mem_bytes = mem_bytes};
}

/* ---- search ---- */

static int name_compare(struct slice a, struct slice b)
{
    size_t len = a.len < b.len ? a.len : b.len;
    int order = len > 0 ? memcmp(a.data, b.data, len) : 0;
    return order != 0 ? order : (a.len > b.len) - (a.len < b.len);
}

static inline int key_compare(const struct ordered_map *m, struct ordered_key a,
                              struct ordered_key b)
{
    if (m->by_name)
        return name_compare(ordered_name(a), ordered_name(b));
    if (a.high != b.high)
        return a.high < b.high ? -1 : 1;
    return a.low < b.low ? -1 : a.low > b.low; /* see xstream_id_compare() */
}

static hot_noinline unsigned names_up_to(const struct ordered_node *n, struct slice name)
{
    unsigned low = 0, high = n->count;
    while (low < high) {
        unsigned middle = (low + high) / 2;
        int order = name_compare(ordered_name(n->rows[middle].key), name);
        if (order == 0)
            return middle + 1;
        if (order < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static inline bool number_is_at_most(struct ordered_key a, struct ordered_key b)
{
    return a.high < b.high || (a.high == b.high && a.low <= b.low);
}

/* How many rows of n have a key of at most key. */
static inline unsigned rows_up_to(const struct ordered_map *m, const struct ordered_node *n,
                                  struct ordered_key key)
{
    unsigned low = 0, high = n->count;
    if (m->by_name)
        return names_up_to(n, ordered_name(key));
    /* Streams grow at one end and are acknowledged and trimmed at the other. */
    if (high == 0 || number_is_at_most(n->rows[high - 1].key, key))
        return high;
    if (high > 2 && !number_is_at_most(n->rows[1].key, key))
        high = 1;
    while (low < high) {
        unsigned middle = (low + high) / 2;
        if (number_is_at_most(n->rows[middle].key, key))
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* The child of an inner node that key belongs to. */
static unsigned child_index(const struct ordered_map *m, const struct ordered_node *n,
                            struct ordered_key key)
{
    unsigned up_to = rows_up_to(m, n, key);
    return up_to > 0 ? up_to - 1 : 0;
}

/* The last row that is not behind key, in the only leaf that can have it. */
struct ordered_pos ordered_map_seek_back(const struct ordered_map *m, struct ordered_key key)
{
    struct ordered_node *n = m->root;
    if (!n)
        return (struct ordered_pos){NULL, 0};
    for (unsigned level = m->height; level > 0; level--)
        n = n->rows[child_index(m, n, key)].value;
    unsigned up_to = rows_up_to(m, n, key);
    return up_to > 0 ? (struct ordered_pos){n, up_to - 1} : (struct ordered_pos){NULL, 0};
}

struct ordered_pos ordered_map_seek(const struct ordered_map *m, struct ordered_key key)
{
    struct ordered_pos at = ordered_map_seek_back(m, key);
    if (!at.leaf)
        return ordered_map_first(m);
    return key_compare(m, at.leaf->rows[at.index].key, key) == 0 ? at : ordered_next(at);
}

void *ordered_map_find(const struct ordered_map *m, struct ordered_key key)
{
    struct ordered_pos at = ordered_map_seek_back(m, key);
    if (!at.leaf || key_compare(m, at.leaf->rows[at.index].key, key) != 0)
        return NULL;
    return at.leaf->rows[at.index].value;
}

struct ordered_pos ordered_map_first(const struct ordered_map *m)
{
    struct ordered_node *n = m->root;
    for (unsigned level = m->height; level > 0; level--)
        n = n->rows[0].value;
    return (struct ordered_pos){n, 0};
}

struct ordered_pos ordered_map_last(const struct ordered_map *m)
{
    struct ordered_node *n = m->root;
    for (unsigned level = m->height; level > 0; level--)
        n = n->rows[n->count - 1].value;
    return (struct ordered_pos){n, n ? n->count - 1u : 0};
}

struct ordered_pos ordered_next(struct ordered_pos at)
{
    if (at.index + 1 < at.leaf->count)
        return (struct ordered_pos){at.leaf, at.index + 1};
    return (struct ordered_pos){at.leaf->next, 0};
}

struct ordered_pos ordered_prev(struct ordered_pos at)
{
    if (at.index > 0)
        return (struct ordered_pos){at.leaf, at.index - 1};
    struct ordered_node *prev = at.leaf->prev;
    return (struct ordered_pos){prev, prev ? prev->count - 1u : 0};
}

struct ordered_row *ordered_row(struct ordered_pos at)
{
    return &at.leaf->rows[at.index];
}

/* ---- rows of one node ---- */

static void row_insert(struct ordered_node *n, unsigned index, struct ordered_key key, void *value)
{
    CHECK(n->count < n->capacity);
    memmove(n->rows + index + 1, n->rows + index, (n->count - index) * sizeof(n->rows[0]));
    n->rows[index] = (struct ordered_row){key, value};
    n->count++;
}

static void row_remove(struct ordered_node *n, unsigned index)
{
    n->count--;
    memmove(n->rows + index, n->rows + index + 1, (n->count - index) * sizeof(n->rows[0]));
}

static void leaf_unlink(struct ordered_node *n)
{
    if (n->prev)
        n->prev->next = n->next;
    if (n->next)
        n->next->prev = n->prev;
}

/* ---- insertion ---- */

/* The way from the root to a leaf: step[i] leads from a node of level i + 1 to its child. */
struct path {
    struct ordered_node *node[HEIGHT_MAX];
    unsigned index[HEIGHT_MAX];
};

/* Moves the rows of the full child at index from `from` on into a new node behind it. */
static bool child_split(struct ordered_map *m, struct ordered_node *parent, unsigned index,
                        unsigned from, struct ordered_key first)
{
    struct ordered_node *left = parent->rows[index].value;
    struct ordered_node *right = node_new(m, ROWS_MAX);
    if (!right)
        return false;
    floor_set(right, floor_get(left));
    right->count = (uint8_t)(left->count - from);
    memcpy(right->rows, left->rows + from, right->count * sizeof(right->rows[0]));
    left->count = (uint8_t)from;
    right->prev = left;
    right->next = left->next;
    if (right->next)
        right->next->prev = right;
    left->next = right;
    row_insert(parent, index + 1, right->count > 0 ? right->rows[0].key : first, right);
    return true;
}

/* Where the rows of a full node part when key is to come: at the end when it comes last of all. */
static unsigned split_place(const struct ordered_map *m, const struct ordered_node *n, bool is_leaf,
                            struct ordered_key key)
{
    bool ends = !n->next && rows_up_to(m, n, key) == n->count;
    return !ends ? n->count / 2u : is_leaf ? n->count : n->count - 1u;
}

/* Room in the root for one more row; false: no memory. */
static bool root_reserve(struct ordered_map *m)
{
    struct ordered_node *root = m->root;
    if (root && root->count < root->capacity)
        return true;
    if (root && root->capacity == ROWS_MAX) {
        struct ordered_node *above = node_new(m, ROWS_MAX);
        if (!above)
            return false;
        CHECK(m->height + 1 < HEIGHT_MAX);
        floor_set(above, floor_get(root));
        row_insert(above, 0, root->rows[0].key, root);
        m->root = above;
        m->height++;
        return true;
    }
    unsigned capacity = root ? root->capacity * 2u : ROWS_FIRST;
    capacity = capacity < ROWS_MAX ? capacity : ROWS_MAX;
    struct ordered_node *larger = node_new(m, capacity);
    if (!larger)
        return false;
    if (root) {
        memcpy(larger->rows, root->rows, root->count * sizeof(root->rows[0]));
        larger->count = root->count;
        node_free(m, root);
    }
    m->root = larger;
    return true;
}

/* The leaf that key belongs into, with room for it; NULL: no memory. */
static struct ordered_node *leaf_reserve(struct ordered_map *m, struct ordered_key key,
                                         struct path *path)
{
    if (!root_reserve(m))
        return NULL;
    struct ordered_node *n = m->root;
    for (unsigned level = m->height; level-- > 0;) {
        unsigned index = child_index(m, n, key);
        struct ordered_node *child = n->rows[index].value;
        if (child->count == ROWS_MAX) {
            if (!child_split(m, n, index, split_place(m, child, level == 0, key), key))
                return NULL;
            index = child_index(m, n, key);
        }
        path->node[level] = n;
        path->index[level] = index;
        floor_lower(n, ORDERED_RANK_MIN);
        n = n->rows[index].value;
    }
    floor_lower(n, ORDERED_RANK_MIN);
    return n;
}

/* The fast path for ascending keys. Returns false if the key is not the highest, or if the last
 * leaf is full. */
static bool last_leaf_append(struct ordered_map *m, struct ordered_key key, void *value)
{
    struct ordered_node *n = m->root;
    for (unsigned level = m->height; level > 0; level--) {
        floor_lower(n, ORDERED_RANK_MIN);
        n = n->rows[n->count - 1].value;
    }
    if (!n || n->count == n->capacity || key_compare(m, key, n->rows[n->count - 1].key) <= 0)
        return false;
    floor_lower(n, ORDERED_RANK_MIN);
    n->rows[n->count++] = (struct ordered_row){key, value};
    m->count++;
    return true;
}

enum ordered_result ordered_map_insert(struct ordered_map *m, struct ordered_key key, void *value)
{
    struct path path;
    CHECK(value);
    if (last_leaf_append(m, key, value))
        return ORDERED_INSERTED;
    if (ordered_map_find(m, key))
        return ORDERED_PRESENT;
    struct ordered_node *leaf = leaf_reserve(m, key, &path);
    if (!leaf) {
        return ORDERED_NO_MEMORY;
    }
    unsigned index = rows_up_to(m, leaf, key);
    row_insert(leaf, index, key, value);
    m->count++;
    for (unsigned level = 0; index == 0 && level < m->height; level++) {
        index = path.index[level];
        path.node[level]->rows[index].key = key;
    }
    return ORDERED_INSERTED;
}

/* ---- removal ---- */

/* The node at index + 1 goes into the one at index if both fit. */
static void children_merge(struct ordered_map *m, struct ordered_node *parent, unsigned index)
{
    if (index + 1 >= parent->count)
        return;
    struct ordered_node *left = parent->rows[index].value, *right = parent->rows[index + 1].value;
    if (left->count + right->count > ROWS_MAX)
        return;
    memcpy(left->rows + left->count, right->rows, right->count * sizeof(right->rows[0]));
    left->count = (uint8_t)(left->count + right->count);
    floor_lower(left, floor_get(right));
    leaf_unlink(right);
    node_free(m, right);
    row_remove(parent, index + 1);
}

/* After the child at index has lost a row, or its first key has changed. */
static void child_shrunk(struct ordered_map *m, struct ordered_node *parent, unsigned index)
{
    struct ordered_node *child = parent->rows[index].value;
    if (child->count == 0) {
        leaf_unlink(child);
        node_free(m, child);
        row_remove(parent, index);
        return;
    }
    parent->rows[index].key = child->rows[0].key;
    if (child->count >= ROWS_MIN)
        return;
    children_merge(m, parent, index);
    if (index > 0)
        children_merge(m, parent, index - 1);
}

static void root_shrink(struct ordered_map *m)
{
    while (m->height > 0 && m->root->count == 1) {
        struct ordered_node *root = m->root;
        m->root = root->rows[0].value;
        floor_lower(m->root, floor_get(root));
        m->height--;
        node_free(m, root);
    }
    if (m->root->count == 0) {
        node_free(m, m->root);
        m->root = NULL;
        m->height = 0;
    }
}

void *ordered_map_remove(struct ordered_map *m, struct ordered_key key)
{
    struct path path;
    struct ordered_node *n = m->root;
    if (!n)
        return NULL;
    for (unsigned level = m->height; level-- > 0;) {
        path.node[level] = n;
        path.index[level] = child_index(m, n, key);
        n = n->rows[path.index[level]].value;
    }
    unsigned up_to = rows_up_to(m, n, key);
    if (up_to == 0 || key_compare(m, n->rows[up_to - 1].key, key) != 0)
        return NULL;
    void *value = n->rows[up_to - 1].value;
    row_remove(n, up_to - 1);
    m->count--;
    for (unsigned level = 0; level < m->height; level++)
        child_shrunk(m, path.node[level], path.index[level]);
    root_shrink(m);
    return value;
}

bool ordered_map_pop(struct ordered_map *m, struct ordered_row *row)
{
    struct ordered_pos at = ordered_map_first(m);
    if (!at.leaf)
        return false;
    *row = *ordered_row(at);
    CHECK(ordered_map_remove(m, row->key) == row->value);
    return true;
}

/* ---- ranks ---- */

struct sweep {
    uint64_t limit;
    ordered_visit_fn *visit;
    void *arg;
};

static bool leaf_sweep(struct ordered_node *leaf, const struct sweep *sweep)
{
    uint64_t floor = ORDERED_RANK_MAX;
    for (unsigned i = 0; i < leaf->count; i++) {
        uint64_t rank = sweep->visit(sweep->arg, &leaf->rows[i]);
        if (rank == ORDERED_SWEEP_STOP)
            return false;
        if (rank < floor)
            floor = rank;
    }
    floor_set(leaf, floor);
    return true;
}

static bool node_sweep(struct ordered_node *n, unsigned level, const struct sweep *sweep)
{
    if (level == 0)
        return leaf_sweep(n, sweep);
    if (floor_get(n) == FLOOR_STALE) {
        for (unsigned i = 0; i < n->count; i++)
            floor_set(n->rows[i].value, FLOOR_STALE);
        floor_set(n, ORDERED_RANK_MIN);
    }
    uint64_t floor = ORDERED_RANK_MAX;
    for (unsigned i = 0; i < n->count; i++) {
        struct ordered_node *child = n->rows[i].value;
        if (floor_get(child) <= sweep->limit && !node_sweep(child, level - 1, sweep))
            return false;
        if (floor_get(child) < floor)
            floor = floor_get(child);
    }
    floor_set(n, floor);
    return true;
}

bool ordered_map_sweep(struct ordered_map *m, uint64_t limit, ordered_visit_fn *visit, void *arg)
{
    if (!m->root || floor_get(m->root) > limit)
        return true;
    return node_sweep(m->root, m->height, &(struct sweep){limit, visit, arg});
}

void ordered_map_rank_lowered(struct ordered_map *m, struct ordered_key key)
{
    struct ordered_node *n = m->root;
    for (unsigned level = m->height; floor_get(n) != FLOOR_STALE; level--) {
        floor_set(n, ORDERED_RANK_MIN);
        if (level == 0)
            return;
        n = n->rows[child_index(m, n, key)].value;
    }
}

void ordered_map_ranks_forget(struct ordered_map *m)
{
    if (m->root)
        floor_set(m->root, FLOOR_STALE);
}

/* ---- tests ---- */

/* Rows in the leaves below n. */
static size_t node_validate(const struct ordered_map *m, const struct ordered_node *n,
                            unsigned level)
{
    CHECK(n->count > 0 && n->count <= n->capacity && n->capacity <= ROWS_MAX);
    for (unsigned i = 1; i < n->count; i++)
        CHECK(key_compare(m, n->rows[i - 1].key, n->rows[i].key) < 0);
    if (level == 0)
        return n->count;
    size_t count = 0;
    for (unsigned i = 0; i < n->count; i++) {
        const struct ordered_node *child = n->rows[i].value;
        CHECK(key_compare(m, n->rows[i].key, child->rows[0].key) == 0);
        count += node_validate(m, child, level - 1);
    }
    return count;
}

/* The caller updates the parent. */
static struct ordered_node *node_defrag(struct ordered_node *n, struct mover *m)
{
    n = mover_move(m, n);
    if (n->prev)
        n->prev->next = n;
    if (n->next)
        n->next->prev = n;
    return n;
}

/* Moves the nodes whose first row is the one with this key. */
static void path_defrag(struct ordered_map *map, struct ordered_key key, struct mover *m)
{
    if (key_compare(map, map->root->rows[0].key, key) == 0)
        map->root = node_defrag(map->root, m);
    struct ordered_node *n = map->root;
    for (unsigned level = map->height; level > 0; level--) {
        struct ordered_row *row = &n->rows[child_index(map, n, key)];
        if (key_compare(map, row->key, key) == 0)
            row->value = node_defrag(row->value, m);
        n = row->value;
    }
}

/* c->at and c->at_low: the key of the next row. */
bool ordered_map_defrag(struct ordered_map *map, struct mover_cursor *c, struct mover *m,
                        void (*row_move)(struct ordered_row *row, struct mover *m))
{
    CHECK(!map->by_name);
    struct ordered_pos at = c->begun
                                ? ordered_map_seek_back(map, (struct ordered_key){c->at, c->at_low})
                                : ordered_map_last(map);
    c->begun = true;
    while (at.leaf) {
        struct ordered_row *row = ordered_row(at);
        struct ordered_pos before = ordered_prev(at);
        if (row_move)
            row_move(row, m);
        if (at.index == 0) /* before is in another leaf, which stays */
            path_defrag(map, row->key, m);
        at = before;
        if (at.leaf && --m->budget <= 0) {
            c->at = ordered_row(at)->key.high;
            c->at_low = ordered_row(at)->key.low;
            return false;
        }
    }
    return true;
}

void ordered_map_validate(const struct ordered_map *m)
{
    if (!m->root) {
        CHECK(m->count == 0 && m->height == 0);
        return;
    }
    CHECK(node_validate(m, m->root, m->height) == m->count);
    size_t linked = 0;
    struct ordered_pos last = {NULL, 0};
    for (struct ordered_pos at = ordered_map_first(m); at.leaf; at = ordered_next(at)) {
        CHECK(!last.leaf || key_compare(m, ordered_row(last)->key, ordered_row(at)->key) < 0);
        last = at;
        linked++;
    }
    CHECK(linked == m->count);
    CHECK(last.leaf == ordered_map_last(m).leaf && last.index == ordered_map_last(m).index);
}
