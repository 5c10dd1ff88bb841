#include "pair_times.h"

/* Returns the first row at or after offset. */
static uint32_t row_from(const struct pair_times *t, size_t offset)
{
    uint32_t low = 0;
    for (uint32_t left = t->count; left > 1; left -= left / 2)
        low += t->rows[low + left / 2].offset < offset ? left / 2 : 0;
    return low + (t->rows[low].offset < offset);
}

int64_t pair_times_get(const struct pair_times *t, size_t offset)
{
    uint32_t i = t ? row_from(t, offset) : 0;
    return t && i < t->count && t->rows[i].offset == offset ? t->rows[i].expiry_ms : EXPIRY_NONE;
}

static struct pair_times *resize(struct container *c, uint32_t old_count, uint32_t count)
{
    struct pair_times *t = pair_times_of(*c);
    size_t bytes = mem_class_bytes(pair_times_bytes(count));
    if (t && bytes == mem_class_bytes(pair_times_bytes(old_count)))
        return t;
    if ((t = realloc(t, bytes)))
        pair_times_attach(c, t);
    return t;
}

static void row_set(struct pair_times *t, uint32_t i, size_t offset, int64_t expiry_ms)
{
    t->rows[i].expiry_ms = expiry_ms & ((INT64_C(1) << 47) - 1);
    t->rows[i].offset = (uint32_t)offset;
    t->first_ms = expiry_ms < t->first_ms ? expiry_ms : t->first_ms;
}

static bool row_insert(struct container *c, uint32_t i, size_t offset, int64_t expiry_ms)
{
    uint32_t count = c->times_at ? pair_times_of(*c)->count : 0;
    struct pair_times *t = resize(c, count, count + 1);
    if (!t)
        return false;
    if (count == 0)
        t->first_ms = INT64_MAX;
    memmove(t->rows + i + 1, t->rows + i, (count - i) * sizeof(t->rows[0]));
    t->count = count + 1;
    row_set(t, i, offset, expiry_ms);
    return true;
}

/* Fields often share their time, so the search ends at another one that has the old minimum. */
static void first_update(struct pair_times *t)
{
    int64_t first_ms = INT64_MAX;
    for (uint32_t i = t->count; i-- > 0 && first_ms != t->first_ms;)
        first_ms = t->rows[i].expiry_ms < first_ms ? t->rows[i].expiry_ms : first_ms;
    t->first_ms = first_ms;
}

bool pair_times_set(struct container *c, size_t offset, int64_t expiry_ms)
{
    struct pair_times *t = pair_times_of(*c);
    uint32_t i = t ? row_from(t, offset) : 0;
    if (!t || i == t->count || t->rows[i].offset != offset)
        return expiry_ms == EXPIRY_NONE || row_insert(c, i, offset, expiry_ms);
    int64_t old_ms = t->rows[i].expiry_ms;
    if (expiry_ms != EXPIRY_NONE)
        row_set(t, i, offset, expiry_ms);
    else
        memmove(t->rows + i, t->rows + i + 1, (--t->count - i) * sizeof(t->rows[0]));
    if (old_ms == t->first_ms)
        first_update(t);
    if (t->count == 0)
        pair_times_free(c);
    else if (expiry_ms == EXPIRY_NONE)
        (void)resize(c, t->count + 1, t->count);
    return true;
}

void pair_times_shift(struct pair_times *t, size_t offset, ptrdiff_t bytes)
{
    for (uint32_t i = t->count; bytes != 0 && i-- > 0 && t->rows[i].offset > offset;)
        t->rows[i].offset += (uint32_t)bytes;
}

struct slice pair_times_block(struct container c)
{
    const struct pair_times *t = pair_times_of(c);
    return slice_from(t, t ? pair_times_bytes(t->count) : 0);
}

bool pair_times_copy(struct container *c, struct slice block)
{
    void *copy = block.len > 0 ? malloc(mem_class_bytes(block.len)) : NULL;
    if (copy)
        pair_times_attach(c, memcpy(copy, block.data, block.len));
    return copy || block.len == 0;
}

void pair_times_free(struct container *c)
{
    free(pair_times_of(*c));
    c->times_at = 0;
}
