#include "bigstr_tree.h"
#include <string.h>
#include "check.h"

static const uint8_t zeros[BIGSTR_CHUNK];

size_t bigstr_len(const struct bigstr *b)
{
    return b->len;
}

size_t bigstr_mem_bytes(const struct bigstr *b)
{
    return b->mem_bytes;
}

size_t bigstr_shared_bytes(const struct bigstr *b, const struct bigstr *from)
{
    if (b == from)
        return b->mem_bytes;
    return b->base == from && b->mem_bytes > b->fresh_bytes ? b->mem_bytes - b->fresh_bytes : 0;
}

/* The first two chunks of a node speak for all of them: one may be what has changed. */
static size_t tree_own_bytes(const struct part *part, unsigned height)
{
    size_t bytes = 0;
    if (!part || atomic_load_explicit(&part->refs, memory_order_relaxed) > 1)
        return 0;
    if (height == 0)
        return BIGSTR_CHUNK;
    struct part *const *child = ((const struct node *)part)->child;
    if (height == 1 && (!child[1] || tree_own_bytes(child[1], 0) > 0))
        return tree_own_bytes(child[0], 0) * FANOUT;
    for (unsigned i = 0; height > 1 && i < FANOUT; i++)
        bytes += tree_own_bytes(child[i], height - 1);
    return bytes;
}

size_t bigstr_own_bytes(const struct bigstr *b)
{
    size_t bytes = tree_own_bytes(b->root, b->height);
    return bytes < b->mem_bytes ? bytes : b->mem_bytes;
}

bool bigstr_is_shared(const struct bigstr *b)
{
    return atomic_load_explicit(&b->refs, memory_order_relaxed) > 1;
}

static struct slice tree_peek(const struct bigstr *b, size_t offset)
{
    struct part *part = chunk_find(b, offset, false);
    size_t in = offset % BIGSTR_CHUNK;
    size_t rest = BIGSTR_CHUNK - in;
    if (rest > b->len - offset)
        rest = b->len - offset;
    if (!part || in >= chunk_len(part))
        return slice_from(zeros, rest);
    size_t used = chunk_len(part) - in;
    return slice_from(chunk_data(part) + in, used < rest ? used : rest);
}

struct slice bigstr_peek(const struct bigstr *b, size_t offset)
{
    if (offset >= b->len)
        return slice_from(zeros, 0);
    struct slice piece = tree_peek(b, offset);
    if (likely_true(b->patch_count == 0))
        return piece;
    unsigned next = patch_find(b, offset);
    if (next == b->patch_count)
        return piece;
    size_t ahead = (b->patch[next] >> 8) - offset;
    if (ahead == 0)
        return slice_from(&b->patch[next], 1);
    if (piece.len > ahead)
        piece.len = ahead;
    return piece;
}

void bigstr_prefetch(const struct bigstr *b, unsigned level)
{
    enum { CHILDREN = 5 }; /* the chunks of 64 KB; for longer strings, the copy dominates */
    if (level == 0) {
        __builtin_prefetch(b);
        __builtin_prefetch(&b->patch_count);
    } else if (bigstr_is_open(b)) {
        return; /* a writer may be changing its tree */
    } else if (level == 1) {
        __builtin_prefetch(b->root);
    } else if (b->root && b->height > 0) {
        struct part *const *child = ((const struct node *)b->root)->child;
        for (unsigned i = 0; i < CHILDREN && child[i]; i++)
            __builtin_prefetch(child[i]);
    }
}

void bigstr_copy(const struct bigstr *b, size_t offset, size_t len, uint8_t *dst)
{
    while (len > 0) {
        struct slice piece = bigstr_peek(b, offset);
        CHECK(piece.len > 0);
        size_t n = piece.len < len ? piece.len : len;
        memcpy(dst, piece.data, n);
        dst += n;
        offset += n;
        len -= n;
    }
}
