/* The operations on all field TTLs of a hash. */
#include "hash.h"
#include "listpack.h"
#include "pair_times.h"

/* Of dict_count_due(), without a time slice. */
#define COUNT_STEPS_MAX THRESHOLD(STEPS, 256, 4)

int64_t hash_time_first(const struct hash *h)
{
    struct container c = container_get(h);
    if (c.form == FORM_TABLE)
        return dict_times(c.body)->first_ms;
    return pair_times_first(c);
}

static uint64_t passed_count(const struct hash *h, int64_t now_ms, uint64_t steps_max,
                             const struct pace *pace)
{
    struct container c = container_get(h);
    if (hash_time_first(h) >= now_ms)
        return 0;
    if (c.form == FORM_TABLE)
        return dict_count_due(c.body, now_ms, steps_max, pace);
    const struct pair_times t = pair_times_of(c);
    uint64_t count = 0;
    for (uint32_t i = 0; i < t.count; i++)
        count += pair_time_ms(&t.rows[i]) < now_ms;
    return count;
}

uint64_t hash_passed(const struct hash *h, int64_t now_ms)
{
    uint64_t count = passed_count(h, now_ms, COUNT_STEPS_MAX, NULL);
    return count == UINT64_MAX ? HASH_PASSED_MANY : count;
}

uint64_t hash_count_seen(const struct hash *h, int64_t now_ms, const struct pace *pace)
{
    return hash_count(h) - passed_count(h, now_ms, UINT64_MAX, pace);
}

bool hash_iter_next_passed(struct hash_iter *it, int64_t now_ms, struct hash_item *item)
{
    struct dict_item element;
    if (it->dict.dict) {
        if (!dict_iter_next_due(&it->dict, now_ms, &element))
            return false;
        item->field = element.key;
        item->expiry_ms = element.expiry_ms;
        return true;
    }
    while (it->time_index < it->times.count) {
        const struct pair_time *row = &it->times.rows[it->time_index++];
        if (pair_time_ms(row) < now_ms) {
            item->field = listpack_get(it->lp + row->offset, item->field_text);
            item->expiry_ms = pair_time_ms(row);
            return true;
        }
    }
    return false;
}

uint32_t hash_delete_passed(struct hash *h, int64_t now_ms)
{
    /* A deletion moves other fields: all of a listpack, and the short ones of a dict. It can also
     * change a dict's order, so that all of its fields must be selected first. */
    uint32_t batch = container_get(h).form == FORM_TABLE ? HASH_PASSED_BATCH : 1;
    uint8_t copies[HASH_PASSED_BATCH][DICT_PACKED_MAX];
    struct slice fields[HASH_PASSED_BATCH];
    uint32_t deleted = 0, count = batch;
    for (; deleted < HASH_PASSED_BATCH && count == batch; deleted += count) {
        struct hash_iter it;
        struct hash_item item;
        hash_iter_init(&it, h);
        for (count = 0; count < batch && hash_iter_next_passed(&it, now_ms, &item); count++) {
            fields[count] = item.field;
            if (item.field.len <= DICT_PACKED_MAX)
                fields[count].data = memcpy(copies[count], item.field.data, item.field.len);
        }
        for (uint32_t i = 0; i < count; i++)
            CHECK(hash_delete(h, fields[i]));
    }
    return deleted;
}
