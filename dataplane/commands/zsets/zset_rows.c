#include "zset_rows.h"
#include <math.h>
#include <stdlib.h>
#include "keyhash.h"
#include "member_writer.h"
#include "threshold.h"

#define ROWS_MIN THRESHOLD(NODES, 64u, 2u)
#define CHEAP_ROWS 4 /* that are moved or compared for the cost of one element */

struct row_texts {
    struct row_texts *next;
    size_t used;
    uint8_t bytes[4080];
};

static struct slice row_member(const struct zset_result_row *row)
{
    return slice_from(row->member, row->len);
}

/* ---- collecting ---- */

/* Returns the member's slot, or the empty slot for it. */
static uint32_t *slot_find(const struct zset_rows *r, struct slice member, uint32_t hash)
{
    for (size_t i = hash;; i++) {
        uint32_t *slot = &r->slots[i & (2 * r->capacity - 1)];
        if (!*slot || (r->rows[*slot - 1].hash == hash &&
                       slice_equal(row_member(&r->rows[*slot - 1]), member)))
            return slot;
    }
}

/* Neither realloc() nor calloc() would yield. */
static bool rows_grow(struct zset_rows *r, bool with_slots)
{
    size_t capacity = r->capacity ? 2 * r->capacity : ROWS_MIN;
    while (capacity < r->expected)
        capacity *= 2;
    struct zset_result_row *old = r->rows;
    free(r->slots);
    r->rows = capacity < UINT32_MAX ? malloc(capacity * sizeof(*r->rows)) : NULL;
    r->slots = with_slots ? malloc(2 * capacity * sizeof(*r->slots)) : NULL;
    r->capacity = capacity;
    bool done = r->rows && (r->slots || !with_slots);
    for (size_t i = 0; r->slots && i < 2 * capacity; i += ROWS_MIN) {
        memset(r->slots + i, 0, ROWS_MIN * sizeof(*r->slots));
        call_pace(r->call, 1);
    }
    for (uint32_t i = 0; done && i < r->count; i++) {
        r->rows[i] = old[i];
        if (with_slots)
            *slot_find(r, row_member(&old[i]), old[i].hash) = i + 1;
        call_pace(r->call, 1);
    }
    free(old);
    return done;
}

static const uint8_t *text_keep(struct zset_rows *r, struct slice text)
{
    if (!r->texts || r->texts->used + text.len > sizeof(r->texts->bytes)) {
        struct row_texts *texts = malloc(sizeof(*texts));
        if (!texts)
            return NULL;
        texts->next = r->texts;
        texts->used = 0;
        r->texts = texts;
    }
    uint8_t *copy = r->texts->bytes + r->texts->used;
    r->texts->used += text.len;
    return memcpy(copy, text.data, text.len);
}

static bool row_append(struct zset_rows *r, const struct zset_item *item, double score,
                       uint32_t hash)
{
    const uint8_t *member = item->member.data;
    if (member == (const uint8_t *)item->text) {
        member = text_keep(r, item->member);
        if (!member)
            return false;
    }
    if (item->member.len > r->longest)
        r->longest = item->member.len;
    r->rows[r->count++] = (struct zset_result_row){score, member, (uint32_t)item->member.len, hash};
    return true;
}

bool zset_rows_add(struct zset_rows *r, const struct zset_item *item)
{
    return (r->count < r->capacity || rows_grow(r, false)) && row_append(r, item, item->score, 0);
}

double *zset_rows_merge(struct zset_rows *r, const struct zset_item *item)
{
    if (r->count == r->capacity && !rows_grow(r, true))
        return NULL;
    uint32_t hash = (uint32_t)key_hash(item->member), *slot = slot_find(r, item->member, hash);
    if (!*slot) {
        if (!row_append(r, item, NAN, hash))
            return NULL;
        *slot = (uint32_t)r->count;
    }
    return &r->rows[*slot - 1].score;
}

/* ---- sorting ---- */

static inline bool row_precedes(const struct zset_rows *r, size_t first, size_t second)
{
    const struct zset_result_row *a = &r->rows[first], *b = &r->rows[second];
    if (a->score != b->score)
        return a->score < b->score;
    call_pace(r->call, work_cost(a->len < b->len ? a->len : b->len));
    return slice_compare(row_member(a), row_member(b)) < 0;
}

static void cheap_pace(const struct zset_rows *r, size_t i)
{
    if (i % CHEAP_ROWS == 0)
        call_pace(r->call, 1);
}

/* A natural merge sort, because each input is a sorted run unless its scores were combined. The
 * hash field of a run's first row holds the run's end. */
static bool rows_sort(struct zset_rows *r)
{
    for (size_t begin = 0, i = 1; i <= r->count; i++) {
        if (i == r->count || !row_precedes(r, i - 1, i)) {
            r->rows[begin].hash = (uint32_t)i;
            begin = i;
        }
        cheap_pace(r, i);
    }
    if (r->count == 0 || r->rows[0].hash == r->count)
        return true;
    struct zset_result_row *to = malloc(r->count * sizeof(*to));
    if (!to)
        return false;
    while (r->rows[0].hash < r->count) {
        struct zset_result_row *from = r->rows;
        for (uint32_t begin = 0, end; begin < r->count; begin = end) {
            uint32_t middle = from[begin].hash, left = begin, right = middle;
            end = middle < r->count ? from[middle].hash : middle;
            for (uint32_t i = begin; i < end; i++) {
                bool is_left = right == end || (left < middle && row_precedes(r, left, right));
                to[i] = from[is_left ? left++ : right++];
                cheap_pace(r, i);
            }
            to[begin].hash = end;
        }
        r->rows = to;
        to = from;
    }
    free(to);
    return true;
}

/* ---- results ---- */

bool zset_rows_reply(struct zset_rows *r, bool with_scores)
{
    if (!rows_sort(r))
        return false;
    reply_members_header(r->call, r->count, with_scores);
    struct member_writer writer;
    member_writer_begin(&writer, r->call, with_scores);
    for (size_t i = 0; i < r->count; i++)
        if (!member_writer_add(&writer, row_member(&r->rows[i]), r->rows[i].score))
            break;
    member_writer_end(&writer);
    return true;
}

struct zset *zset_rows_build(struct zset_rows *r)
{
    struct zset *z = rows_sort(r) ? zset_new() : NULL;
    if (!z)
        return NULL;
    struct type_limits limits = call_type_limits(r->call);
    /* Only a table keeps -0, so the encoding is chosen before the first member. */
    bool is_small = r->count <= (uint64_t)limits.zset_listpack_entries &&
                    r->longest <= (uint64_t)limits.zset_listpack_value_bytes;
    bool done = is_small || zset_expect(z, r->count);
    for (size_t i = 0; done && i < r->count; i++) {
        done = zset_append(z, row_member(&r->rows[i]), r->rows[i].score, &limits);
        call_pace(r->call, 2 * work_cost(r->rows[i].len));
    }
    if (done)
        return z;
    call_object_free(r->call, OBJ_ZSET, z);
    return NULL;
}

void zset_rows_free(struct zset_rows *r)
{
    while (r->texts) {
        struct row_texts *texts = r->texts;
        r->texts = texts->next;
        free(texts);
        call_pace(r->call, 1);
    }
    free(r->slots);
    free(r->rows);
}
