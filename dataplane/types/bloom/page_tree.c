#include "page_tree.h"
#include <stdatomic.h>
#include <stdlib.h>
#include "mem.h"

/* Duplicating a node touches the counts of all its children, so nodes are narrow. */
#define FANOUT_BITS 5
#define FANOUT (1u << FANOUT_BITS)

struct page_node {
    _Atomic(uint64_t) references; /* 0: its last owner is freeing its children */
    struct page_node *children[]; /* or the bytes of a page */
};

static const uint8_t zeros[PAGE_TREE_PAGE_BYTES];

static uint64_t page_count(const struct page_tree *t)
{
    return (t->len + PAGE_TREE_PAGE_BYTES - 1) / PAGE_TREE_PAGE_BYTES;
}

static size_t page_len(const struct page_tree *t, uint64_t page)
{
    uint64_t left = t->len - page * PAGE_TREE_PAGE_BYTES;
    return left < PAGE_TREE_PAGE_BYTES ? left : PAGE_TREE_PAGE_BYTES;
}

static unsigned child_index(uint64_t page, unsigned height)
{
    return (page >> (FANOUT_BITS * (height - 1))) % FANOUT;
}

struct page_tree page_tree_of_zeros(uint64_t len)
{
    struct page_tree t = {.len = len};
    while (page_count(&t) > UINT64_C(1) << (FANOUT_BITS * t.height))
        t.height++;
    return t;
}

size_t page_tree_mem_bytes(const struct page_tree *t)
{
    const size_t head = sizeof(struct page_node);
    uint64_t nodes = page_count(t);
    size_t bytes = (nodes - 1) * (head + PAGE_TREE_PAGE_BYTES) +
                   mem_class_bytes(head + page_len(t, nodes - 1));
    while (nodes > 1) {
        nodes = (nodes + FANOUT - 1) / FANOUT;
        bytes += nodes * mem_class_bytes(head + FANOUT * sizeof(void *));
    }
    return bytes;
}

/* ---- references ---- */

static void node_share(struct page_node *n)
{
    if (n)
        atomic_fetch_add_explicit(&n->references, 1, memory_order_relaxed);
}

static bool node_is_private(const struct page_node *n)
{
    return n && atomic_load_explicit(&n->references, memory_order_acquire) == 1;
}

size_t page_tree_private_bytes(const struct page_tree *t, uint64_t probes)
{
    uint64_t pages = page_count(t), found = 0;
    probes = probes < pages ? probes : pages;
    for (uint64_t i = 0; i < probes; i++) {
        const struct page_node *n = t->root;
        for (unsigned height = t->height; height > 0 && node_is_private(n); height--)
            n = n->children[child_index((2 * i + 1) * pages / (2 * probes), height)];
        found += node_is_private(n);
    }
    return t->len * found / probes;
}

/* Drops the reference in *at and clears it. Returns false if it has to be called again. */
static bool node_release(struct page_node **at, unsigned height, uint32_t *budget)
{
    struct page_node *n = *at;
    if (!n)
        return true;
    if (atomic_load_explicit(&n->references, memory_order_relaxed) != 0) {
        if (*budget == 0)
            return false;
        --*budget;
        if (atomic_fetch_sub_explicit(&n->references, 1, memory_order_acq_rel) > 1)
            n = NULL;
    }
    for (unsigned i = 0; n && height > 0 && i < FANOUT; i++)
        if (!node_release(&n->children[i], height - 1, budget))
            return false;
    free(n);
    *at = NULL;
    return true;
}

struct page_tree page_tree_share(const struct page_tree *t)
{
    node_share(t->root);
    return *t;
}

bool page_tree_free_some(struct page_tree *t, uint32_t *budget)
{
    return node_release(&t->root, t->height, budget);
}

/* Replaces an absent or shared node by a private one. Returns false when out of memory. */
static bool node_duplicate(struct page_node **at, unsigned height, size_t len)
{
    struct page_node *n = malloc(sizeof(*n) + len);
    if (!n)
        return false;
    atomic_init(&n->references, 1);
    memcpy(n->children, *at ? (const void *)(*at)->children : zeros, len);
    for (unsigned i = 0; height > 0 && i < FANOUT; i++)
        node_share(n->children[i]);
    node_release(at, height, &(uint32_t){UINT32_MAX}); /* frees no child, since n has them too */
    *at = n;
    return true;
}

/* ---- bytes ---- */

struct slice page_tree_peek(const struct page_tree *t, uint64_t offset)
{
    uint64_t page = offset / PAGE_TREE_PAGE_BYTES, within = offset % PAGE_TREE_PAGE_BYTES;
    const struct page_node *n = t->root;
    for (unsigned height = t->height; n && height > 0; height--)
        n = n->children[child_index(page, height)];
    return slice_from(n ? (const uint8_t *)n->children + within : zeros,
                      page_len(t, page) - within);
}

bool page_tree_is_zero(struct slice bytes)
{
    return bytes.data == zeros || memcmp(bytes.data, zeros, bytes.len) == 0;
}

uint8_t *page_tree_own(struct page_tree *t, uint64_t offset)
{
    uint64_t page = offset / PAGE_TREE_PAGE_BYTES;
    struct page_node **at = &t->root;
    for (unsigned height = t->height;; height--) {
        if (!node_is_private(*at) &&
            !node_duplicate(at, height, height > 0 ? FANOUT * sizeof(void *) : page_len(t, page)))
            return NULL;
        if (height == 0)
            return (uint8_t *)(*at)->children + offset % PAGE_TREE_PAGE_BYTES;
        at = &(*at)->children[child_index(page, height)];
    }
}

/* Takes ownership of the pages that differ from bytes, and overwrites them if commits is set. */
static bool write_pass(struct page_tree *t, uint64_t offset, struct slice bytes, bool commits,
                       const struct pace *pace)
{
    for (size_t at = 0, len; at < bytes.len; at += len) {
        struct slice old = page_tree_peek(t, offset + at);
        len = old.len < bytes.len - at ? old.len : bytes.len - at;
        if (memcmp(old.data, bytes.data + at, len) != 0) {
            uint8_t *to = page_tree_own(t, offset + at);
            if (!to)
                return false;
            if (commits)
                memcpy(to, bytes.data + at, len);
        }
        pace_step(pace, PAGE_TREE_PAGE_COST);
    }
    return true;
}

bool page_tree_write(struct page_tree *t, uint64_t offset, struct slice bytes,
                     const struct pace *pace)
{
    return write_pass(t, offset, bytes, false, pace) && write_pass(t, offset, bytes, true, pace);
}

bool page_tree_defrag(struct page_tree *t, uint64_t *page, struct mover *m)
{
    while (*page < page_count(t)) {
        struct page_node **at = &t->root;
        uint64_t span; /* pages below *at */
        for (unsigned height = t->height;; height--) {
            span = UINT64_C(1) << (FANOUT_BITS * height);
            if (!node_is_private(*at))
                break;
            if (*page % span == 0)
                *at = mover_move(m, *at);
            if (height == 0)
                break;
            at = &(*at)->children[child_index(*page, height)];
        }
        *page += span - *page % span;
        if (--m->budget <= 0)
            break;
    }
    return *page >= page_count(t);
}
