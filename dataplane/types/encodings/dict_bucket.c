#include "dict_bucket.h"
#include <stdlib.h>
#include "bytes_copy.h"
#include "keyhash.h"

/* What a block must hold. */
struct shape {
    unsigned count;
    bool timed;
    size_t cells_bytes;
};

static inline struct shape shape_of(dict_bucket b)
{
    return (struct shape){bucket_count(b), (b & BUCKET_TIMED) != 0,
                          bucket_cells_bytes(b, bucket_count(b))};
}

static inline size_t head_bytes(struct shape s)
{
    return s.count * (sizeof(uint32_t) + (s.timed ? sizeof(struct bucket_time) : 0));
}

static inline size_t capacity_for(struct shape s)
{
    size_t bytes = head_bytes(s) + s.cells_bytes;
    size_t searched = (s.count * sizeof(uint32_t) + 31) / 32 * 32; /* in whole vectors */
    return mem_class_bytes(bytes > searched ? bytes : searched);
}

/* Hides the bound of a length. gcc copies a length that it knows to be below 8 KB with `rep movs`,
 * which is much slower than memcpy() for a few cache lines. */
static inline size_t unbounded(size_t bytes)
{
    __asm__("" : "+r"(bytes));
    return bytes;
}

static bool reallocate(dict_bucket *b, size_t capacity)
{
    struct shape s = shape_of(*b);
    uint8_t *block = malloc(capacity);
    if (!block)
        return false;
    CHECK_DEBUG(((uintptr_t)block & ~BUCKET_ADDRESS) == 0);
    if (s.count > 0) {
        memcpy(block, bucket_rows(*b), unbounded(head_bytes(s)));
        memcpy(block + capacity - s.cells_bytes, bucket_cell(*b, s.count - 1),
               unbounded(s.cells_bytes));
        free(bucket_rows(*b));
    }
    *b = bucket_moved(*b, block) % (UINT64_C(1) << BUCKET_CAPACITY_SHIFT) |
         capacity / BUCKET_CAPACITY_UNIT << BUCKET_CAPACITY_SHIFT;
    return true;
}

static inline bool reserve(dict_bucket *b, struct shape s)
{
    size_t capacity = capacity_for(s);
    return capacity <= bucket_capacity(*b) || reallocate(b, capacity);
}

/* Drops unused expiry times and capacity. Without memory the block keeps its size. */
static void trim(dict_bucket *b)
{
    bool timed = false;
    for (unsigned i = 0; *b & BUCKET_TIMED && !timed && i < bucket_count(*b); i++)
        timed = bucket_expiry_ms(*b, i) != DICT_EXPIRY_NONE;
    if (!timed)
        *b &= ~BUCKET_TIMED;
    size_t capacity = capacity_for(shape_of(*b));
    if (capacity < bucket_capacity(*b))
        (void)reallocate(b, capacity);
}

/* ---- changes within the capacity ---- */

static inline void expiry_write(dict_bucket *b, unsigned i, int64_t expiry_ms)
{
    if (!(*b & BUCKET_TIMED)) {
        if (expiry_ms == DICT_EXPIRY_NONE)
            return;
        memset(bucket_times(*b), DICT_EXPIRY_NONE, bucket_count(*b) * sizeof(struct bucket_time));
        *b |= BUCKET_TIMED;
    }
    bucket_times(*b)[i] = (struct bucket_time){(uint32_t)expiry_ms, (int16_t)(expiry_ms >> 32)};
}

/* label is the row's tag and key length. */
static inline void row_write(dict_bucket b, unsigned i, uint32_t label, size_t cell_bytes)
{
    bucket_rows(b)[i] = label << ROW_KEY_SHIFT | (uint32_t)(bucket_cells_bytes(b, i) + cell_bytes);
}

static inline void row_add(dict_bucket *b)
{
    if (*b & BUCKET_TIMED)
        memmove(bucket_times(*b + BUCKET_ONE), bucket_times(*b),
                bucket_count(*b) * sizeof(struct bucket_time));
    *b += BUCKET_ONE;
}

/* Moves the later cells so that cell i has that many bytes. */
static void cell_resize(dict_bucket b, unsigned i, size_t bytes)
{
    unsigned count = bucket_count(b);
    ptrdiff_t growth = (ptrdiff_t)bytes - (ptrdiff_t)bucket_cell_bytes(b, i);
    uint8_t *later = bucket_cell(b, count - 1);
    memmove(later - growth, later, (size_t)(bucket_cell(b, i) - later));
    for (; i < count; i++)
        bucket_rows(b)[i] += (uint32_t)growth;
}

static inline void element_append(dict_bucket *to, dict_bucket from, unsigned i)
{
    dict_bucket b = *to;
    unsigned at = bucket_count(b);
    size_t bytes = bucket_cell_bytes(from, i);
    row_add(&b);
    row_write(b, at, bucket_rows(from)[i] >> ROW_KEY_SHIFT, bytes);
    bytes_copy(bucket_cell(b, at), bucket_cell(from, i), unbounded(bytes));
    expiry_write(&b, at, bucket_expiry_ms(from, i));
    *to = b;
}

/* ---- elements ---- */

uint64_t bucket_hash(dict_bucket b, unsigned i)
{
    struct dict_item item;
    uint64_t hash;
    bucket_read(b, i, &item);
    if (item.key.len <= DICT_PACKED_MAX)
        return key_hash(item.key);
    memcpy(&hash, item.value.data + item.value.len, sizeof(hash));
    return hash;
}

static bool long_cell_init(struct long_cell *cell, const struct dict_item *item, uint64_t hash)
{
    if (item->key.len > DICT_SLICE_MAX || item->value.len > DICT_SLICE_MAX)
        return false; /* proto-max-bulk-len may be larger */
    cell->key_len = (uint32_t)item->key.len;
    cell->value_len = (uint32_t)item->value.len;
    cell->bytes = malloc(long_cell_bytes(cell));
    if (cell->bytes && item->key.len > DICT_PACKED_MAX)
        memcpy(cell->bytes + item->key.len + item->value.len, &hash, sizeof(hash));
    return cell->bytes != NULL;
}

bool bucket_write(dict_bucket *bucket, unsigned i, const struct dict_item *item, uint64_t hash)
{
    dict_bucket b = *bucket;
    struct shape s = shape_of(b);
    struct long_cell cell = {0};
    bool is_new = i == s.count, is_long = item->key.len + item->value.len > BUCKET_PACKED_MAX;
    size_t bytes = is_long ? sizeof(cell) : item->key.len + item->value.len;
    s.count += is_new;
    s.timed |= item->expiry_ms != DICT_EXPIRY_NONE;
    s.cells_bytes += bytes - (is_new ? 0 : bucket_cell_bytes(b, i));
    if ((is_long && !long_cell_init(&cell, item, hash)) || !reserve(&b, s)) {
        free(cell.bytes);
        return false;
    }
    if (is_new) {
        row_add(&b);
    } else {
        if (bucket_is_long(b, i))
            free(bucket_long(b, i)->bytes);
        cell_resize(b, i, bytes);
    }
    uint32_t key_len = is_long ? ROW_KEY_LONG : (uint32_t)item->key.len;
    row_write(b, i, bucket_tag(hash) << (ROW_TAG_SHIFT - ROW_KEY_SHIFT) | key_len, bytes);
    if (is_long)
        *bucket_long(b, i) = cell;
    uint8_t *to = is_long ? cell.bytes : bucket_cell(b, i);
    bytes_copy(to, item->key.data, item->key.len);
    bytes_copy(to + item->key.len, item->value.data, item->value.len);
    expiry_write(&b, i, item->expiry_ms);
    *bucket = b;
    if (!is_new)
        trim(bucket);
    return true;
}

bool bucket_expire(dict_bucket *b, unsigned i, int64_t expiry_ms)
{
    struct shape s = shape_of(*b);
    s.timed |= expiry_ms != DICT_EXPIRY_NONE;
    if (!reserve(b, s))
        return false;
    expiry_write(b, i, expiry_ms);
    if (expiry_ms == DICT_EXPIRY_NONE)
        trim(b);
    return true;
}

void bucket_remove(dict_bucket *b, unsigned i)
{
    uint32_t *rows = bucket_rows(*b);
    const struct bucket_time *times = bucket_times(*b);
    unsigned later = bucket_count(*b) - i - 1;
    if (bucket_is_long(*b, i))
        free(bucket_long(*b, i)->bytes);
    if (bucket_count(*b) == 1) {
        free(rows);
        *b = 0;
        return;
    }
    cell_resize(*b, i, 0);
    memmove(rows + i, rows + i + 1, later * sizeof(*rows));
    *b -= BUCKET_ONE;
    if (*b & BUCKET_TIMED) {
        memmove(bucket_times(*b), times, i * sizeof(*times));
        memmove(bucket_times(*b) + i, times + i + 1, later * sizeof(*times));
    }
    trim(b);
}

/* ---- whole buckets ---- */

bool bucket_split(dict_bucket b, unsigned bit, dict_bucket halves[2])
{
    struct shape shapes[2] = {{0}, {0}};
    uint32_t sides = 0;
    halves[0] = halves[1] = 0;
    for (unsigned i = 0; i < bucket_count(b); i++) {
        unsigned side = bucket_hash(b, i) >> bit & 1;
        sides |= side << i;
        shapes[side].count++;
        shapes[side].timed |= bucket_expiry_ms(b, i) != DICT_EXPIRY_NONE;
        shapes[side].cells_bytes += bucket_cell_bytes(b, i);
    }
    if (shapes[0].count == 0 || shapes[1].count == 0) {
        halves[sides & 1] = b;
        return true;
    }
    if (!reserve(&halves[0], shapes[0]) || !reserve(&halves[1], shapes[1])) {
        free(bucket_rows(halves[0]));
        return false;
    }
    for (unsigned i = 0; i < bucket_count(b); i++)
        element_append(&halves[sides >> i & 1], b, i);
    free(bucket_rows(b));
    return true;
}

bool bucket_join(const dict_bucket halves[2], dict_bucket *joined)
{
    struct shape a = shape_of(halves[0]), b = shape_of(halves[1]);
    *joined = halves[a.count == 0];
    if (a.count == 0 || b.count == 0)
        return true;
    struct shape both = {a.count + b.count, a.timed || b.timed, a.cells_bytes + b.cells_bytes};
    if (!reserve(joined, both))
        return false;
    for (unsigned i = 0; i < b.count; i++)
        element_append(joined, halves[1], i);
    free(bucket_rows(halves[1]));
    return true;
}

bool bucket_copy(dict_bucket b, dict_bucket *copy, const struct pace *pace)
{
    void *block = malloc(bucket_capacity(b));
    if (!block)
        return false;
    dict_bucket c = bucket_moved(b, memcpy(block, bucket_rows(b), bucket_capacity(b)));
    for (unsigned i = 0; i < bucket_count(b); i++) {
        if (!bucket_is_long(b, i))
            continue;
        size_t bytes = long_cell_bytes(bucket_long(b, i));
        uint8_t *own = malloc(bytes);
        if (!own) {
            while (i-- > 0)
                free(bucket_is_long(c, i) ? bucket_long(c, i)->bytes : NULL);
            free(block);
            return false;
        }
        bucket_long(c, i)->bytes = memcpy(own, bucket_long(b, i)->bytes, bytes);
        pace_step(pace, (uint32_t)(bytes / 1024));
    }
    pace_step(pace, bucket_count(b));
    *copy = c;
    return true;
}
