#include "hash.h"
#include <stdlib.h>
#include "check.h"
#include "frozen_hooks.h"
#include "hash_undo.h"
#include "listpack.h"
#include "listpack_pairs.h"
#include "zset.h"

/* Bytes that a listpack adds to a field and its value. */
#define PAIR_OVERHEAD_MAX 20

struct hash *hash_from_listpack(uint8_t *lp)
{
    return container_new(lp, FORM_LISTPACK);
}

struct hash *hash_new(void)
{
    uint8_t *lp = listpack_new();
    struct hash *h = lp ? hash_from_listpack(lp) : NULL;
    if (!h)
        free(lp);
    return h;
}

bool hash_free_some(struct hash *h, uint32_t budget)
{
    struct container *c = container_allocated(h);
    if (!c)
        return true;
    if (hash_has_times(h)) {
        if (!zset_free_some(hash_ttl(h), budget))
            return false;
        c->times_at = 0;
    }
    if (c->form != FORM_TABLE)
        free(c->body);
    else if (!dict_free_some(c->body, budget))
        return false;
    free(c);
    return true;
}

void hash_free(struct hash *h)
{
    CHECK(hash_free_some(h, UINT32_MAX));
}

enum obj_encoding hash_encoding(const struct hash *h)
{
    if (hash_has_times(h))
        return hash_is_compact(h) ? ENC_LISTPACK_TIMES : ENC_HASHTABLE_TIMES;
    return hash_is_compact(h) ? ENC_LISTPACK : ENC_HASHTABLE;
}

size_t hash_count(const struct hash *h)
{
    struct container c = container_get(h);
    return c.form == FORM_TABLE ? dict_count(c.body) : listpack_count(c.body) / 2;
}

size_t hash_mem_bytes(const struct hash *h)
{
    const struct container *c = container_allocated(h);
    if (!c)
        return 0;
    size_t body = c->form == FORM_TABLE ? dict_mem_bytes(c->body) : listpack_mem_bytes(c->body);
    return mem_class_bytes(sizeof(*c)) + body +
           (hash_has_times(h) ? zset_mem_bytes(hash_ttl(h)) : 0);
}

/* A dict with all pairs of h, or NULL. */
static struct dict *pairs_to_dict(const struct hash *h, const struct pace *pace)
{
    struct dict *d = dict_new(true);
    if (!d)
        return NULL;
    struct hash_iter it;
    struct hash_item item;
    hash_iter_init(&it, h);
    while (hash_iter_next(&it, &item)) {
        if (dict_put(d, item.field, item.value) == DICT_NO_MEMORY) {
            dict_free(d);
            return NULL;
        }
        pace_step(pace, 1);
    }
    return d;
}

static bool listpack_to_dict(struct hash *h)
{
    struct dict *d = pairs_to_dict(h, NULL);
    if (d && container_replace(h, d, FORM_TABLE))
        return true;
    if (d)
        dict_free(d);
    return false;
}

/* Returns true if lp, with that many more bytes, is within the limits of FORM_LISTPACK_TABLE. */
static bool serves_as_table(const uint8_t *lp, size_t added_bytes)
{
    return listpack_count_up_to(lp) <= 2 * LISTPACK_TABLE_ITEMS_MAX &&
           listpack_bytes(lp) + added_bytes <= LISTPACK_TABLE_BYTES_MAX;
}

bool hash_convert(struct hash *h)
{
    struct container c = container_get(h);
    if (c.form != FORM_LISTPACK)
        return true;
    if (!serves_as_table(c.body, 0))
        return listpack_to_dict(h);
    container_form_set(h, FORM_LISTPACK_TABLE);
    return true;
}

struct hash *hash_copy(const struct hash *h, const struct pace *pace)
{
    struct container c = container_get(h);
    struct container *copy = container_new(NULL, c.form);
    if (!copy)
        return NULL;
    copy->body = c.form == FORM_TABLE ? (void *)pairs_to_dict(h, pace) : listpack_copy(c.body);
    if (!copy->body) {
        free(copy);
        return NULL;
    }
    if (!hash_has_times(h) || hash_ttl_copy((struct hash *)copy, h, pace))
        return (struct hash *)copy;
    hash_free((struct hash *)copy);
    return NULL;
}

/* The field's element, or NULL. */
static const uint8_t *pair_find(const uint8_t *lp, struct slice field)
{
    struct listpack_needle needle = listpack_needle(field);
    listpack_prefetch(lp);
    return listpack_find(listpack_first(lp), &needle, 1);
}

static enum hash_result pair_set(uint8_t **lp, struct slice field, struct slice value)
{
    const uint8_t *p = pair_find(*lp, field);
    if (!p)
        return listpack_insert_pair(lp, NULL, field, value) ? HASH_ADDED : HASH_NO_MEMORY;
    return listpack_replace(lp, listpack_next(p), value) ? HASH_UPDATED : HASH_NO_MEMORY;
}

/* Converts a listpack that must not take the pair as it is. Returns false when out of memory. */
static bool pair_make_room(struct hash *h, struct slice field, struct slice value,
                           const struct type_limits *limits)
{
    struct container c = container_get(h);
    uint64_t max = (uint64_t)limits->hash_listpack_value_bytes;
    size_t bytes = field.len + value.len + PAIR_OVERHEAD_MAX;
    if (c.form == FORM_TABLE || (c.form == FORM_LISTPACK && field.len <= max && value.len <= max &&
                                 listpack_fits(c.body, bytes)))
        return true;
    return serves_as_table(c.body, bytes) ? hash_convert(h) : listpack_to_dict(h);
}

enum hash_result hash_set_value(struct hash *h, struct slice field, struct slice value,
                                const struct type_limits *limits)
{
    if (undo_logs_any())
        hash_undo_field(h, field);
    if (!pair_make_room(h, field, value, limits))
        return HASH_NO_MEMORY;
    struct container c = container_get(h);
    if (c.form != FORM_TABLE) {
        uint8_t *lp = c.body;
        enum hash_result result = pair_set(&lp, field, value);
        container_body_set(h, lp);
        /* Also for a field that was there: the limit may be a lower one by now. Without memory for
         * a table it stays compact until the next change. */
        if (result != HASH_NO_MEMORY &&
            listpack_count(lp) / 2 > (uint64_t)limits->hash_listpack_entries)
            (void)!hash_convert(h);
        return result;
    }
    switch (frozen_any(dict_mark(c.body)) ? frozen_dict_put(c.body, field, value)
                                          : dict_put(c.body, field, value)) {
    case DICT_ADDED:
        return HASH_ADDED;
    case DICT_UPDATED:
        return HASH_UPDATED;
    default:
        return HASH_NO_MEMORY;
    }
}

enum hash_result hash_set(struct hash *h, struct slice field, struct slice value,
                          const struct type_limits *limits)
{
    enum hash_result result = hash_set_value(h, field, value, limits);
    if (result == HASH_UPDATED && hash_has_times(h))
        hash_time_set(h, field, EXPIRY_NONE, limits);
    return result;
}

/* Compares a field with the earlier ones only if one of them has the same bit in a small filter. */
static bool fields_are_distinct(const struct slice *pairs, size_t count)
{
    uint64_t filter = 0;
    for (size_t i = 0; i < count; i++) {
        struct slice field = pairs[2 * i];
        size_t mix =
            field.len ? field.len * 11 + field.data[0] * 5u + field.data[field.len - 1] : 0;
        uint64_t bit = UINT64_C(1) << mix % 64;
        for (size_t j = 0; (filter & bit) && j < i; j++)
            if (slice_equal(field, pairs[2 * j]))
                return false;
        filter |= bit;
    }
    return true;
}

bool hash_fill(struct hash *h, const struct slice *pairs, size_t count,
               const struct type_limits *limits)
{
    struct container c = container_get(h);
    CHECK_DEBUG(hash_count(h) == 0);
    if (c.form != FORM_LISTPACK || count > LISTPACK_TABLE_ITEMS_MAX ||
        (undo_logs_any() && undo_log_of(h)))
        return false;
    size_t bytes = count * PAIR_OVERHEAD_MAX, longest = 0;
    for (size_t i = 0; i < 2 * count; i++) {
        bytes += pairs[i].len;
        longest = pairs[i].len > longest ? pairs[i].len : longest;
    }
    uint8_t *lp = c.body;
    if (!serves_as_table(lp, bytes) || !fields_are_distinct(pairs, count) ||
        !listpack_append_many(&lp, pairs, 2 * count, 1))
        return false;
    container_body_set(h, lp);
    if (longest > (uint64_t)limits->hash_listpack_value_bytes ||
        count > (uint64_t)limits->hash_listpack_entries)
        container_form_set(h, FORM_LISTPACK_TABLE);
    return true;
}

bool hash_get(const struct hash *h, struct slice field, struct slice *value,
              char text[NUMBER_TEXT_SIZE])
{
    struct container c = container_get(h);
    if (c.form == FORM_TABLE) {
        struct dict_item item;
        if (!dict_find(c.body, field, &item))
            return false;
        *value = item.value;
        return true;
    }
    const uint8_t *p = pair_find(c.body, field);
    if (!p)
        return false;
    *value = listpack_get(listpack_next(p), text);
    return true;
}

static bool pair_delete(struct hash *h, struct slice field)
{
    struct container c = container_get(h);
    if (c.form == FORM_TABLE)
        return frozen_any(dict_mark(c.body)) ? frozen_dict_delete(c.body, field)
                                             : dict_delete(c.body, field);
    uint8_t *lp = c.body;
    const uint8_t *p = pair_find(lp, field);
    if (!p)
        return false;
    listpack_delete(&lp, p, 2);
    container_body_set(h, lp);
    return true;
}

bool hash_delete(struct hash *h, struct slice field)
{
    if (undo_logs_any())
        hash_undo_field(h, field);
    bool deleted = pair_delete(h, field);
    if (hash_has_times(h) && deleted)
        hash_time_set(h, field, EXPIRY_NONE, NULL);
    return deleted;
}

void hash_iter_init(struct hash_iter *it, const struct hash *h)
{
    hash_iter_init_seen(it, h, HASH_SEE_ALL, NULL);
}

void hash_iter_init_seen(struct hash_iter *it, const struct hash *h, int64_t now_ms,
                         const struct pace *pace)
{
    struct container c = container_get(h);
    it->hash = h;
    it->pace = pace;
    it->now_ms = hash_has_times(h) && hash_time_first(h) < now_ms ? now_ms : HASH_SEE_ALL;
    it->p = c.form == FORM_TABLE ? NULL : listpack_first(c.body);
    dict_iter_init(&it->dict, c.form == FORM_TABLE ? c.body : NULL);
}

/* Reads the pair at p; the element after it. */
static const uint8_t *pair_read(const uint8_t *p, struct hash_item *item)
{
    item->field = listpack_take(&p, item->field_text);
    item->value = listpack_get(p, item->value_text);
    return listpack_next(p);
}

static bool pair_next(struct hash_iter *it, struct hash_item *item)
{
    if (it->dict.dict) {
        struct dict_item pair;
        if (!dict_iter_next(&it->dict, &pair))
            return false;
        item->field = pair.key;
        item->value = pair.value;
        return true;
    }
    if (!it->p)
        return false;
    it->p = pair_read(it->p, item);
    return true;
}

bool hash_iter_next(struct hash_iter *it, struct hash_item *item)
{
    bool found = pair_next(it, item);
    while (likely_false(it->now_ms != HASH_SEE_ALL) && found &&
           hash_field_passed(it->hash, item->field, it->now_ms)) {
        pace_step(it->pace, 1);
        found = pair_next(it, item);
    }
    return found;
}

void hash_random(const struct hash *h, struct rng *rng, struct hash_item *item)
{
    struct container c = container_get(h);
    if (c.form == FORM_TABLE) {
        struct dict_item pair = dict_random(c.body, rng);
        item->field = pair.key;
        item->value = pair.value;
        return;
    }
    uint64_t index = rng_below(rng, hash_count(h));
    pair_read(listpack_seek(c.body, (int64_t)index * 2), item);
}

uint64_t hash_scan(const struct hash *h, uint64_t cursor,
                   void (*each)(void *arg, const struct dict_item *item), void *arg)
{
    struct container c = container_get(h);
    if (c.form == FORM_TABLE)
        return dict_scan(c.body, cursor, each, arg);
    struct hash_iter it;
    struct hash_item item;
    hash_iter_init(&it, h);
    while (hash_iter_next(&it, &item))
        each(arg, &(struct dict_item){item.field, item.value});
    return 0;
}

static void times_validate(const struct hash *h)
{
    const struct zset *times = hash_ttl(h);
    struct zset_iter it;
    struct zset_item item;
    struct slice value;
    char text[NUMBER_TEXT_SIZE];
    zset_validate(times);
    CHECK(zset_count(times) > 0);
    zset_iter_init(&it, times, 0, false);
    while (zset_iter_next(&it, &item)) {
        CHECK(hash_get(h, item.member, &value, text));
        CHECK(item.score >= 0 && item.score <= (double)HASH_TIME_MAX);
    }
}

void hash_validate(const struct hash *h)
{
    struct container c = container_get(h);
    if (hash_has_times(h))
        times_validate(h);
    if (c.form == FORM_TABLE) {
        dict_validate(c.body);
        return;
    }
    struct slice blob = slice_from(c.body, listpack_bytes(c.body));
    CHECK(c.form == FORM_LISTPACK || c.form == FORM_LISTPACK_TABLE);
    CHECK(!is_embedded(c.body) || embedded_bytes(c.body) == blob.len);
    CHECK(hash_count(h) == 0 || listpack_pairs_validate(blob));
}
