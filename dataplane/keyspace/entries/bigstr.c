#include "bigstr_tree.h"
#include <stdlib.h>
#include "check.h"
#include "copy_cold.h"
#include "hot.h"
#include "ks_memory.h"

static size_t version_bytes(unsigned patch_count)
{
    return sizeof(struct bigstr) + patch_count * sizeof(uint64_t);
}

/* What the chunk alone takes of the keyspace's memory. */
static size_t chunk_bytes(const struct part *chunk)
{
    return chunk->left & CHUNK_LENT ? sizeof(struct lent_chunk)
                                    : sizeof(struct chunk) + chunk->left;
}

static size_t chunk_mem(const struct part *chunk)
{
    return ks_mem_usable(chunk_bytes(chunk)) + (chunk->left & CHUNK_LENT ? chunk_len(chunk) : 0);
}

/* What replacing the chunk saves. Lent bytes remain counted, because any other chunk in the same
 * buffer keeps all of it allocated. */
static size_t chunk_replaced_mem(const struct part *chunk)
{
    return ks_mem_usable(chunk_bytes(chunk));
}

static void part_get(struct part *part)
{
    if (part)
        atomic_fetch_add_explicit(&part->refs, 1, memory_order_relaxed);
}

static bool part_put(struct part *part)
{
    return atomic_fetch_sub_explicit(&part->refs, 1, memory_order_acq_rel) == 1;
}

static void part_free(struct part *part, unsigned height)
{
    if (height == 0 && part->left & CHUNK_LENT)
        lent_put(((struct lent_chunk *)part)->lent);
    ks_mem_free(part, height ? sizeof(struct node) : chunk_bytes(part));
}

/* The atomic updates of their counts would otherwise wait for one cache miss after another. */
static inline __attribute__((always_inline)) void children_prefetch(const struct node *node)
{
    for (unsigned i = 0; i < FANOUT; i++)
        if (node->child[i])
            __builtin_prefetch(node->child[i], 1);
}

/* Frees one part of a tree whose root is owned alone (count 0), or drops some shared ones. Returns
 * true if nothing is left. */
static bool tree_dismantle_one(struct part **root, unsigned height)
{
    struct part **at = root;
    unsigned dropped = 0;
    while (height > 0) {
        struct node *node = (struct node *)*at;
        while (node->part.left > 0 && !node->child[node->part.left - 1])
            node->part.left--;
        if (node->part.left == 0)
            break;
        struct part **child = &node->child[node->part.left - 1];
        /* Count 0: it became ours in an earlier round. */
        bool ours = atomic_load_explicit(&(*child)->refs, memory_order_acquire) == 0;
        if (!ours && !part_put(*child)) {
            *child = NULL;
            if (++dropped == SHARED_PARTS_PER_STEP)
                return false;
            continue;
        }
        at = child;
        height--;
        if (!ours && height > 0)
            children_prefetch((struct node *)*at);
    }
    part_free(*at, height);
    *at = NULL;
    return at == root;
}

bool bigstr_put_some(struct bigstr *b, uint32_t *budget)
{
    if (atomic_load_explicit(&b->refs, memory_order_acquire) != 0) {
        if (atomic_fetch_sub_explicit(&b->refs, 1, memory_order_acq_rel) != 1)
            return true;
        if (b->root && !part_put(b->root))
            b->root = NULL;
        if (b->root && b->height > 0)
            children_prefetch((struct node *)b->root);
    }
    while (b->root) {
        if (*budget == 0)
            return false;
        *budget -= *budget < PART_FREE_COST ? *budget : PART_FREE_COST;
        tree_dismantle_one(&b->root, b->height);
    }
    ks_mem_free(b, version_bytes(b->patch_count));
    return true;
}

hot_noinline void bigstr_put(struct bigstr *b)
{
    for (uint32_t budget = UINT32_MAX; !bigstr_put_some(b, &budget); budget = UINT32_MAX) {
    }
}

static void tree_put(struct part *root, unsigned height)
{
    if (!root || !part_put(root))
        return;
    while (!tree_dismantle_one(&root, height)) {
    }
}

/* One write on its way down. */
struct write {
    struct slice data;
    struct lent *lent; /* where data lies and may stay; NULL: it is copied */
    size_t offset;     /* of data in the string */
    unsigned old_height;
    size_t added_bytes;
    size_t replaced_bytes;
    size_t replaced_own_bytes; /* of them those that no other version has */
};

static struct part *chunk_lend(struct write *w, size_t base, size_t len)
{
    struct lent_chunk *chunk = ks_mem_alloc(sizeof(*chunk));
    if (!chunk)
        return NULL;
    atomic_init(&chunk->part.refs, 1);
    chunk->part.left = (uint32_t)len | CHUNK_LENT;
    chunk->lent = lent_get(w->lent);
    chunk->data = (uint8_t *)(uintptr_t)w->data.data + (base - w->offset);
    w->added_bytes += chunk_mem(&chunk->part);
    return &chunk->part;
}

static struct part *chunk_write(struct write *w, struct part *old, size_t base)
{
    size_t begin = w->offset > base ? w->offset - base : 0;
    size_t end = w->offset + w->data.len - base;
    if (end > BIGSTR_CHUNK)
        end = BIGSTR_CHUNK;
    if (w->lent && !old && begin == 0)
        return chunk_lend(w, base, end);
    size_t used = old ? chunk_len(old) : 0;
    size_t keep = used;
    if (used < end)
        used = end;
    struct chunk *chunk = ks_mem_alloc(sizeof(*chunk) + used);
    if (!chunk)
        return NULL;
    atomic_init(&chunk->part.refs, 1);
    chunk->part.left = (uint32_t)used;
    if (keep)
        memcpy(chunk->data, chunk_data(old), keep);
    if (begin > keep)
        memset(chunk->data + keep, 0, begin - keep);
    size_t len = end - begin;
    copy_cold(chunk->data + begin, w->data.data + (base + begin - w->offset), len, len);
    w->added_bytes += chunk_mem(&chunk->part);
    w->replaced_bytes += old ? chunk_replaced_mem(old) : 0;
    return &chunk->part;
}

/* The old tree's child at height; a tree lower than that hangs under the first child. */
static struct part *old_child(const struct write *w, struct part *old, unsigned height, unsigned i)
{
    if (height > w->old_height)
        return i == 0 ? old : NULL;
    return old ? ((struct node *)old)->child[i] : NULL;
}

static struct node *node_new(struct write *w)
{
    struct node *node = ks_mem_alloc(sizeof(*node));
    if (!node)
        return NULL;
    atomic_init(&node->part.refs, 1);
    node->part.left = FANOUT;
    memset(node->child, 0, sizeof(node->child));
    w->added_bytes += sizeof(*node);
    return node;
}

/* The whole old tree under as many new levels as height needs. */
static struct part *tree_lift(struct write *w, struct part *old, unsigned height)
{
    part_get(old);
    for (unsigned h = w->old_height + 1; h <= height; h++) {
        struct node *node = node_new(w);
        if (!node) {
            tree_put(old, h - 1);
            return NULL;
        }
        node->child[0] = old;
        old = &node->part;
    }
    return old;
}

static bool reaches(const struct write *w, size_t base, size_t span)
{
    return base < w->offset + w->data.len && base + span > w->offset;
}

/* The subtree at height that begins at base, with the data in it. Depth is bounded by HEIGHT_MAX.
 */
static struct part *tree_write(struct write *w, struct part *old, unsigned height, size_t base)
{
    if (height == 0)
        return chunk_write(w, old, base);
    struct node *node = node_new(w);
    if (!node)
        return NULL;
    size_t span = span_below(height), end = w->offset + w->data.len;
    for (unsigned i = 0; i < FANOUT && (old || base + i * span < end); i++) {
        size_t child_base = base + i * span;
        struct part *child = old_child(w, old, height, i);
        bool touched = reaches(w, child_base, span);
        /* A lower tree passes through the levels that are new to it. */
        bool lifted = child && height - 1 > w->old_height;
        if (!touched && !lifted) {
            part_get(child);
            node->child[i] = child;
            continue;
        }
        node->child[i] = touched ? tree_write(w, child, height - 1, child_base)
                                 : tree_lift(w, child, height - 1);
        if (!node->child[i]) {
            tree_put(&node->part, height);
            return NULL;
        }
    }
    w->replaced_bytes += old && height <= w->old_height ? sizeof(*node) : 0;
    return &node->part;
}

/* Without a root; its mem_bytes are those of from. */
static struct bigstr *version_new(const struct bigstr *from, size_t len, unsigned patch_count)
{
    struct bigstr *b = ks_mem_alloc(version_bytes(patch_count));
    if (!b)
        return NULL;
    *b = (struct bigstr){
        .height = from->height, .len = len, .base = from, .patch_count = patch_count};
    atomic_init(&b->refs, 1);
    b->fresh_bytes = ks_mem_usable(version_bytes(patch_count));
    b->mem_bytes =
        from->mem_bytes + b->fresh_bytes - ks_mem_usable(version_bytes(from->patch_count));
    return b;
}

/* A version that shares everything with b. */
static struct bigstr *version_share(const struct bigstr *b, unsigned patch_count)
{
    struct bigstr *version = version_new(b, b->len, patch_count);
    if (!version)
        return NULL;
    part_get(b->root);
    version->root = b->root;
    return version;
}

/* With its patches in the tree, and data. */
static struct bigstr *patches_apply(const struct bigstr *b, size_t offset, struct slice data)
{
    struct bigstr *applied = version_share(b, 0);
    bool done = applied;
    for (unsigned i = 0; done && i < b->patch_count; i++) {
        uint8_t byte = (uint8_t)b->patch[i];
        done = bigstr_write_own(applied, b->patch[i] >> 8, slice_from(&byte, 1));
    }
    if (done && bigstr_write_own(applied, offset, data))
        return applied;
    if (applied)
        bigstr_put(applied);
    return NULL;
}

struct bigstr *bigstr_patch(const struct bigstr *b, size_t offset, struct slice data)
{
    CHECK(data.len <= BIGSTR_PATCH_MAX && offset + data.len <= b->len);
    unsigned first = patch_find(b, offset), end = patch_find(b, offset + data.len);
    unsigned behind = b->patch_count - end, len = (unsigned)data.len;
    if (first + len + behind > PATCHES_MAX)
        return patches_apply(b, offset, data);
    struct bigstr *patched = version_share(b, first + len + behind);
    if (!patched)
        return NULL;
    memcpy(patched->patch, b->patch, first * sizeof(b->patch[0]));
    for (unsigned i = 0; i < len; i++)
        patched->patch[first + i] = (uint64_t)(offset + i) << 8 | data.data[i];
    memcpy(patched->patch + first + len, b->patch + end, behind * sizeof(b->patch[0]));
    return patched;
}

struct bigstr *bigstr_write(const struct bigstr *b, size_t offset, struct slice data)
{
    size_t end;
    if (__builtin_add_overflow(offset, data.len, &end) || end > span_of(HEIGHT_MAX))
        return NULL;
    if (b->patch_count > 0 || data.len == 0) {
        struct bigstr *applied = patches_apply(b, offset, data);
        if (applied && end > applied->len)
            applied->len = end;
        return applied;
    }
    struct bigstr *written = version_new(b, end > b->len ? end : b->len, 0);
    if (!written)
        return NULL;
    struct write w = {.data = data, .offset = offset, .old_height = b->height};
    while (span_of(written->height) < end)
        written->height++;
    written->root = tree_write(&w, b->root, written->height, 0);
    if (!written->root) {
        ks_mem_free(written, version_bytes(0));
        return NULL;
    }
    written->mem_bytes += w.added_bytes - w.replaced_bytes;
    written->fresh_bytes += w.added_bytes;
    return written;
}

/* Writes into the subtree under *at, all above which belongs to this version alone. Depth is
 * bounded by HEIGHT_MAX. */
static bool tree_write_own(struct write *w, struct part **at, unsigned height, size_t base)
{
    struct part *old = *at;
    bool own = old && atomic_load_explicit(&old->refs, memory_order_acquire) == 1;
    size_t span = height > 0 ? span_below(height) : 0, end = w->offset + w->data.len;
    for (unsigned i = 0; own && height > 0 && i < FANOUT && base + i * span < end; i++) {
        size_t child_base = base + i * span;
        struct part **child = &((struct node *)old)->child[i];
        if (reaches(w, child_base, span) && !tree_write_own(w, child, height - 1, child_base))
            return false;
    }
    if (own && height > 0)
        return true;
    if (own && w->offset >= base && w->offset + w->data.len - base <= chunk_len(old)) {
        memcpy(chunk_data(old) + (w->offset - base), w->data.data, w->data.len);
        return true;
    }
    w->old_height = height;
    *at = tree_write(w, old, height, base);
    if (!*at) {
        *at = old;
        return false;
    }
    if (own)
        w->replaced_own_bytes += chunk_replaced_mem(old);
    tree_put(old, height);
    return true;
}

bool bigstr_write_lent(struct bigstr *b, size_t offset, struct slice data, struct lent *lent)
{
    size_t end;
    if (__builtin_add_overflow(offset, data.len, &end) || end > span_of(HEIGHT_MAX))
        return false;
    CHECK(b->patch_count == 0);
    if (data.len == 0)
        return true;
    struct write w = {.data = data, .lent = lent, .offset = offset};
    while (span_of(b->height) < end) {
        struct node *node = b->root ? node_new(&w) : NULL;
        if (b->root && !node)
            return false;
        if (node) {
            node->child[0] = b->root;
            b->root = &node->part;
        }
        b->height++;
    }
    bool written = tree_write_own(&w, &b->root, b->height, 0);
    b->len = end > b->len ? end : b->len;
    b->mem_bytes += w.added_bytes - w.replaced_bytes;
    b->fresh_bytes += w.added_bytes - w.replaced_own_bytes;
    return written;
}

void bigstr_count_lent(struct bigstr *b, size_t offset, size_t len, const struct lent *lent)
{
    size_t copied = (BIGSTR_CHUNK - offset % BIGSTR_CHUNK) % BIGSTR_CHUNK;
    if (len <= copied)
        return;
    size_t rest = lent_mem_bytes(lent) - (len - copied);
    b->mem_bytes += rest;
    b->fresh_bytes += rest;
}

bool bigstr_write_own(struct bigstr *b, size_t offset, struct slice data)
{
    return bigstr_write_lent(b, offset, data, NULL);
}

hot_noinline struct bigstr *bigstr_new(struct slice value)
{
    const struct bigstr empty = {.mem_bytes = ks_mem_usable(sizeof(empty))};
    struct bigstr *b = bigstr_write(&empty, 0, value);
    if (b)
        b->base = NULL;
    return b;
}

struct bigstr *bigstr_get(struct bigstr *b)
{
    bigstr_seal(b);
    atomic_fetch_add_explicit(&b->refs, 1, memory_order_relaxed);
    return b;
}

void bigstr_open(struct bigstr *b)
{
    atomic_store_explicit(&b->open, b->patch_count == 0, memory_order_relaxed);
}

void bigstr_seal(struct bigstr *b)
{
    if (bigstr_is_open(b))
        atomic_store_explicit(&b->open, false, memory_order_release);
}
