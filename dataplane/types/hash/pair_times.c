#include "pair_times.h"
#include "hot.h"

static inline struct pair_time row_of(size_t offset, int64_t expiry_ms)
{
    return (struct pair_time){(uint32_t)offset, (uint32_t)expiry_ms, (uint16_t)(expiry_ms >> 32)};
}

static size_t rows_bytes(size_t count)
{
    size_t bytes = count * sizeof(struct pair_time);
    if (count > 1)
        bytes += PAIR_TIME_BYTES;
    return bytes;
}

/* Returns the first row at or after offset. */
static inline uint32_t row_from(struct pair_times t, size_t offset, uint32_t guess)
{
    if (guess < t.count && t.rows[guess].offset == offset)
        return guess;
    if (t.count == 0 || t.rows[t.count - 1].offset < offset)
        return t.count;
    uint32_t low = 0;
    for (uint32_t left = t.count; left > 1; left -= left / 2)
        low += t.rows[low + left / 2].offset < offset ? left / 2 : 0;
    return low + (t.rows[low].offset < offset);
}

int64_t pair_times_get(struct pair_times t, size_t offset, uint32_t *row)
{
    uint32_t i = row_from(t, offset, *row);
    if (i == t.count || t.rows[i].offset != offset)
        return EXPIRY_NONE;
    *row = i + 1;
    return pair_time_ms(&t.rows[i]);
}

static inline void first_set(struct pair_times t, int64_t first_ms)
{
    if (t.count > 1)
        memcpy(t.rows + t.count, &first_ms, PAIR_TIME_BYTES); /* little-endian */
}

/* Returns the earliest time, which is not before least_ms. Fields often share their time, so the
 * search ends at the first row that has that bound. */
static inline int64_t first_find(struct pair_times t, int64_t least_ms)
{
    int64_t first_ms = INT64_MAX;
    for (uint32_t i = t.count; i-- > 0 && first_ms != least_ms;)
        if (pair_time_ms(&t.rows[i]) < first_ms)
            first_ms = pair_time_ms(&t.rows[i]);
    return first_ms;
}

/* Changes the number of rows, and returns the new view. If the block cannot grow, nothing changes
 * and the view has no rows. */
static struct pair_times rows_resize(void *hash, uint32_t count)
{
    struct container c = container_get(hash);
    size_t lp_bytes = listpack_bytes(c.body), bytes = rows_bytes(count);
    bool grows = bytes > pair_times_bytes(c);
    uint8_t *block = block_resize(c.body, lp_bytes + bytes);
    if (!block && grows)
        return (struct pair_times){0};
    if (!block)
        block = c.body; /* it keeps its room */
    container_body_set(hash, block);
    if (!is_embedded(block))
        container_allocated(hash)->times_bytes = (uint32_t)bytes;
    return (struct pair_times){(void *)(block + lp_bytes), count};
}

static hot_noinline bool row_insert(void *hash, uint32_t i, size_t offset, int64_t expiry_ms)
{
    struct container c = container_get(hash);
    int64_t first_ms = pair_times_first(c);
    uint32_t count = pair_times_of(c).count;
    struct pair_times t = rows_resize(hash, count + 1);
    if (!t.rows)
        return false;
    if (i < count)
        memmove(t.rows + i + 1, t.rows + i, (count - i) * sizeof(t.rows[0]));
    t.rows[i] = row_of(offset, expiry_ms);
    first_set(t, expiry_ms < first_ms ? expiry_ms : first_ms);
    return true;
}

static hot_noinline void row_remove(void *hash, struct pair_times t, uint32_t i)
{
    int64_t first_ms = pair_times_first(container_get(hash));
    bool was_first = pair_time_ms(&t.rows[i]) == first_ms;
    t.count--;
    memmove(t.rows + i, t.rows + i + 1, (t.count - i) * sizeof(t.rows[0]));
    first_set(t, was_first ? first_find(t, first_ms) : first_ms);
    rows_resize(hash, t.count);
}

bool pair_times_set(void *hash, size_t offset, int64_t expiry_ms, uint32_t *row)
{
    struct container c = container_get(hash);
    struct pair_times t = pair_times_of(c);
    uint32_t i = row_from(t, offset, *row);
    *row = i + (expiry_ms != EXPIRY_NONE);
    if (i == t.count || t.rows[i].offset != offset)
        return expiry_ms == EXPIRY_NONE || row_insert(hash, i, offset, expiry_ms);
    if (expiry_ms == EXPIRY_NONE) {
        row_remove(hash, t, i);
        return true;
    }
    int64_t first_ms = pair_times_first(c), old_ms = pair_time_ms(&t.rows[i]);
    t.rows[i] = row_of(offset, expiry_ms);
    if (expiry_ms < first_ms)
        first_set(t, expiry_ms);
    else if (old_ms == first_ms && expiry_ms > first_ms)
        first_set(t, first_find(t, first_ms));
    return true;
}

bool pair_times_fill(void *hash, int64_t expiry_ms)
{
    uint32_t count = (uint32_t)(listpack_count(container_get(hash).body) / 2);
    struct pair_times t = rows_resize(hash, count);
    if (!t.rows)
        return false;
    const uint8_t *lp = container_get(hash).body, *p = lp + LISTPACK_HEADER_BYTES;
    for (uint32_t i = 0; i < count; i++, p = listpack_skip(listpack_skip(p)))
        t.rows[i] = row_of((size_t)(p - lp), expiry_ms);
    first_set(t, expiry_ms);
    return true;
}

static void listpack_bytes_set(uint8_t *lp, size_t bytes)
{
    memcpy(lp, &(uint32_t){(uint32_t)bytes}, sizeof(uint32_t)); /* little-endian */
}

struct pair_edit pair_edit_begin(struct container c)
{
    struct pair_edit edit = {c.body, listpack_bytes(c.body), pair_times_bytes(c)};
    listpack_bytes_set(edit.lp, edit.old_bytes + edit.times_bytes);
    return edit;
}

void pair_edit_end(void *hash, const struct pair_edit *edit, size_t offset)
{
    size_t bytes = listpack_bytes(edit->lp) - edit->times_bytes;
    listpack_bytes_set(edit->lp, bytes);
    if (bytes == edit->old_bytes)
        return;
    container_body_set(hash, edit->lp);
    if (!is_embedded(edit->lp))
        container_allocated(hash)->times_bytes = (uint32_t)edit->times_bytes;
    struct pair_times t = pair_times_of(container_get(hash));
    for (uint32_t i = t.count; i-- > 0 && t.rows[i].offset > offset;)
        t.rows[i].offset += (uint32_t)(bytes - edit->old_bytes);
}
