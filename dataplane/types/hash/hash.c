#include "hash.h"
#include <stdlib.h>
#include "check.h"
#include "frozen_hooks.h"
#include "hash_undo.h"
#include "hot.h"
#include "listpack.h"
#include "listpack_pairs.h"
#include "pair_times.h"

static_assert(DICT_EXPIRY_NONE == EXPIRY_NONE, "expiry times are passed on unchanged");

/* Bytes that a listpack adds to a field and its value. */
#define PAIR_OVERHEAD_MAX 20
/* A shorter listpack is moved faster than hash_update() collects its edits. */
#define UPDATE_BYTES_MIN THRESHOLD(NODES, 2048u, 16u)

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
    size_t body = c->form == FORM_TABLE ? dict_mem_bytes(c->body)
                                        : mem_class_bytes(listpack_bytes(c->body) + c->times_bytes);
    return mem_class_bytes(sizeof(*c)) + body;
}

static bool listpack_to_dict(struct hash *h)
{
    struct dict *d = dict_new(true);
    struct hash_iter it;
    struct hash_item item;
    bool done = d != NULL;
    hash_iter_init(&it, h);
    while (done && hash_iter_next(&it, &item))
        done = dict_store(d, &(struct dict_item){item.field, item.value, item.expiry_ms}) !=
               DICT_NO_MEMORY;
    if (done && container_replace(h, d, FORM_TABLE))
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
    if (c.form == FORM_TABLE) {
        copy->body = dict_copy(c.body, pace);
    } else {
        copy->times_bytes = (uint32_t)pair_times_bytes(c);
        size_t bytes = listpack_bytes(c.body) + copy->times_bytes;
        copy->body = malloc(bytes);
        if (copy->body)
            memcpy(copy->body, c.body, bytes);
    }
    if (copy->body)
        return (struct hash *)copy;
    free(copy);
    return NULL;
}

/* The field's element, or NULL. */
static const uint8_t *pair_find(const uint8_t *lp, struct hash_cursor *at, struct slice field)
{
    return listpack_finder_find(&at->finder, lp, field, 1);
}

static size_t pair_offset(const void *lp, const uint8_t *p)
{
    return (size_t)(p - (const uint8_t *)lp);
}

/* p is the field's element, or the end marker for a new field. */
static inline enum hash_result pair_write(uint8_t **lp, const uint8_t *p,
                                          const struct dict_item *pair)
{
    if (listpack_is_end(p))
        return listpack_insert_pair(lp, p, pair->key, pair->value) ? HASH_ADDED : HASH_NO_MEMORY;
    return listpack_replace(lp, listpack_skip(p), pair->value) ? HASH_UPDATED : HASH_NO_MEMORY;
}

/* A new TTL is set before the value and an old one is removed after it, so that a failure can be
 * undone without memory. */
static enum hash_result pair_set_timed(struct hash *h, struct hash_cursor *at, size_t offset,
                                       const struct dict_item *pair)
{
    uint32_t row = at->time_row;
    int64_t old_ms = pair_times_get(pair_times_of(container_get(h)), offset, &row);
    if (pair->expiry_ms >= 0 && !pair_times_set(h, offset, pair->expiry_ms, &at->time_row))
        return HASH_NO_MEMORY;
    struct pair_edit edit = pair_edit_begin(container_get(h));
    enum hash_result result = pair_write(&edit.lp, edit.lp + offset, pair);
    pair_edit_end(h, &edit, offset);
    if (result == HASH_NO_MEMORY)
        CHECK(pair_times_set(h, offset, old_ms, &at->time_row));
    else if (pair->expiry_ms == EXPIRY_NONE && old_ms != EXPIRY_NONE)
        CHECK(pair_times_set(h, offset, EXPIRY_NONE, &at->time_row));
    return result;
}

static inline enum hash_result pair_set(struct hash *h, struct container c, struct hash_cursor *at,
                                        const struct dict_item *pair)
{
    uint8_t *lp = c.body;
    const uint8_t *p = pair_find(lp, at, pair->key);
    if (!p)
        p = lp + listpack_bytes(lp) - 1;
    if (pair->expiry_ms >= 0 || pair_times_bytes(c) > 0)
        return pair_set_timed(h, at, pair_offset(lp, p), pair);
    enum hash_result result = pair_write(&lp, p, pair);
    container_body_set(h, lp);
    return result;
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

enum hash_result hash_store_at(struct hash *h, struct hash_cursor *at, const struct dict_item *pair,
                               const struct type_limits *limits)
{
    if (!pair_make_room(h, pair->key, pair->value, limits))
        return HASH_NO_MEMORY;
    struct container c = container_get(h);
    if (c.form == FORM_TABLE) {
        if (undo_logs_any())
            hash_undo_field(h, pair->key);
        return (enum hash_result)(frozen_any(dict_mark(c.body)) ? frozen_dict_store(c.body, pair)
                                                                : dict_store(c.body, pair));
    }
    enum hash_result result = pair_set(h, c, at, pair);
    /* Also for a field that was there: the limit may be a lower one by now. Without memory for a
     * table it stays compact until the next change. */
    if (result != HASH_NO_MEMORY &&
        listpack_count(container_get(h).body) / 2 > (uint64_t)limits->hash_listpack_entries)
        (void)!hash_convert(h);
    return result;
}

enum hash_result hash_store(struct hash *h, const struct dict_item *pair,
                            const struct type_limits *limits)
{
    struct hash_cursor at;
    hash_cursor_init(&at, 1);
    return hash_store_at(h, &at, pair, limits);
}

enum hash_result hash_expire_at(struct hash *h, struct hash_cursor *at, struct slice field,
                                int64_t expiry_ms)
{
    struct container c = container_get(h);
    if (c.form != FORM_TABLE) {
        const uint8_t *p = pair_find(c.body, at, field);
        if (!p)
            return HASH_ABSENT;
        bool done = pair_times_set(h, pair_offset(c.body, p), expiry_ms, &at->time_row);
        return done ? HASH_UPDATED : HASH_NO_MEMORY;
    }
    if (undo_logs_any())
        hash_undo_time(h, field);
    bool frozen = frozen_any(dict_mark(c.body));
    if (frozen)
        frozen_element_begin(dict_mark(c.body), field, FROZEN_UPDATE);
    enum dict_result result = dict_expire(c.body, field, expiry_ms);
    if (frozen)
        frozen_unlock(dict_mark(c.body));
    return (enum hash_result)result;
}

enum hash_result hash_expire(struct hash *h, struct slice field, int64_t expiry_ms)
{
    struct hash_cursor at;
    hash_cursor_init(&at, 1);
    return hash_expire_at(h, &at, field, expiry_ms);
}

static bool fields_are_distinct(const struct slice *pairs, size_t count)
{
    struct name_filter filter;
    if (count == 1)
        return true;
    name_filter_clear(&filter);
    for (size_t i = 0; i < count; i++) {
        if (name_filter_add(&filter, pairs[2 * i]))
            continue;
        for (size_t j = 0; j < i; j++)
            if (slice_equal(pairs[2 * i], pairs[2 * j]))
                return false;
    }
    return true;
}

bool hash_fill(struct hash *h, const struct slice *pairs, size_t count, int64_t expiry_ms,
               const struct type_limits *limits)
{
    struct container c = container_get(h);
    CHECK_DEBUG(hash_count(h) == 0);
    if (c.form != FORM_LISTPACK || count > LISTPACK_TABLE_ITEMS_MAX)
        return false;
    size_t bytes = count * PAIR_OVERHEAD_MAX, longest = 0;
    for (size_t i = 0; i < 2 * count; i++) {
        bytes += pairs[i].len;
        longest = pairs[i].len > longest ? pairs[i].len : longest;
    }
    uint8_t *lp = c.body;
    bool has_long_element = longest > (uint64_t)limits->hash_listpack_value_bytes;
    if (!serves_as_table(lp, bytes)) {
        if (has_long_element) /* a later conversion would copy the first values again */
            (void)listpack_to_dict(h);
        return false;
    }
    if (!fields_are_distinct(pairs, count) || !listpack_append_many(&lp, pairs, 2 * count, 1))
        return false;
    container_body_set(h, lp);
    if (expiry_ms != EXPIRY_NONE && !pair_times_fill(h, expiry_ms)) {
        listpack_delete(&lp, lp + LISTPACK_HEADER_BYTES, 2 * count);
        container_body_set(h, lp);
        return false;
    }
    if (has_long_element || count > (uint64_t)limits->hash_listpack_entries)
        container_form_set(h, FORM_LISTPACK_TABLE);
    return true;
}

size_t hash_update(struct hash *h, const struct slice *pairs, size_t count,
                   const struct type_limits *limits)
{
    struct container c = container_get(h);
    struct listpack_edit edits[LISTPACK_EDITS_MAX];
    uint8_t *lp = c.body;
    size_t taken = 0, added_bytes = 0, max = (size_t)limits->hash_listpack_value_bytes;
    if (c.form != FORM_LISTPACK || listpack_bytes(lp) < UPDATE_BYTES_MIN || hash_has_times(h) ||
        hash_count(h) > (uint64_t)limits->hash_listpack_entries)
        return 0;
    struct hash_cursor cursor;
    hash_cursor_init(&cursor, 1); /* the first failed search is the last */
    for (; taken < count && taken < LISTPACK_EDITS_MAX; taken++, pairs += 2) {
        const uint8_t *p = pair_find(lp, &cursor, pairs[0]);
        added_bytes += pairs[1].len + PAIR_OVERHEAD_MAX;
        if (!p || pairs[0].len > max || pairs[1].len > max || !listpack_fits(lp, added_bytes))
            break;
        size_t offset = pair_offset(lp, listpack_next(p)), at = taken;
        for (; at > 0 && edits[at - 1].offset >= offset; at--) {
            if (edits[at - 1].offset == offset)
                return 0; /* a repeated field */
            edits[at] = edits[at - 1];
        }
        edits[at] = (struct listpack_edit){offset, &pairs[1]};
    }
    if (taken == 0 || !listpack_replace_many(&lp, edits, taken))
        return 0;
    container_body_set(h, lp);
    return taken;
}

static inline void item_of(const struct dict_item *element, struct hash_item *item)
{
    item->field = slice_from(element->key.data, element->key.len);
    item->value = slice_from(element->value.data, element->value.len);
    item->expiry_ms = element->expiry_ms;
}

/* Looks up item->key and completes the item. May omit an expiry time that is not before until_ms.
 */
static hot_inline bool field_find(const struct hash *h, struct hash_cursor *at, int64_t until_ms,
                                  struct dict_item *item, char text[NUMBER_TEXT_SIZE])
{
    struct container c = container_get(h);
    if (c.form == FORM_TABLE)
        return dict_find(c.body, item->key, item);
    const uint8_t *p = pair_find(c.body, at, item->key);
    if (!p)
        return false;
    const uint8_t *value = listpack_skip(p);
    item->value = listpack_take(&value, text);
    item->expiry_ms = EXPIRY_NONE;
    if (pair_times_first(c) < until_ms)
        item->expiry_ms = pair_times_get(pair_times_of(c), pair_offset(c.body, p), &at->time_row);
    return true;
}

bool hash_lookup_at(const struct hash *h, struct hash_cursor *at, struct slice field,
                    struct hash_item *item)
{
    struct dict_item found = {.key = field};
    if (!field_find(h, at, INT64_MAX, &found, item->value_text))
        return false;
    item->value = slice_from(found.value.data, found.value.len);
    item->expiry_ms = found.expiry_ms;
    return true;
}

bool hash_lookup(const struct hash *h, struct slice field, struct hash_item *item)
{
    struct hash_cursor at;
    hash_cursor_init(&at, 1);
    return hash_lookup_at(h, &at, field, item);
}

bool hash_get_seen_at(const struct hash *h, struct hash_cursor *at, int64_t now_ms,
                      struct slice field, struct hash_item *item)
{
    struct dict_item found = {.key = field};
    if (!field_find(h, at, now_ms, &found, item->value_text))
        return false;
    item->value = slice_from(found.value.data, found.value.len);
    return !dict_is_due(found.expiry_ms, now_ms);
}

bool hash_get_seen(const struct hash *h, int64_t now_ms, struct slice field, struct slice *value,
                   char text[NUMBER_TEXT_SIZE])
{
    struct dict_item found = {.key = field};
    struct hash_cursor at;
    hash_cursor_init(&at, 1);
    if (!field_find(h, &at, now_ms, &found, text) || dict_is_due(found.expiry_ms, now_ms))
        return false;
    *value = slice_from(found.value.data, found.value.len);
    return true;
}

int64_t hash_time(const struct hash *h, struct slice field)
{
    struct hash_item item;
    return hash_has_times(h) && hash_lookup(h, field, &item) ? item.expiry_ms : EXPIRY_NONE;
}

bool hash_delete_at(struct hash *h, struct hash_cursor *at, struct slice field)
{
    struct container c = container_get(h);
    if (c.form == FORM_TABLE) {
        if (undo_logs_any())
            hash_undo_field(h, field);
        return frozen_any(dict_mark(c.body)) ? frozen_dict_delete(c.body, field)
                                             : dict_delete(c.body, field);
    }
    const uint8_t *p = pair_find(c.body, at, field);
    if (!p)
        return false;
    if (pair_times_bytes(c) == 0) {
        uint8_t *lp = c.body;
        listpack_delete(&lp, p, 2);
        container_body_set(h, lp);
        return true;
    }
    size_t offset = pair_offset(c.body, p);
    CHECK(pair_times_set(h, offset, EXPIRY_NONE, &at->time_row));
    struct pair_edit edit = pair_edit_begin(container_get(h));
    listpack_delete(&edit.lp, edit.lp + offset, 2);
    pair_edit_end(h, &edit, offset);
    return true;
}

bool hash_delete(struct hash *h, struct slice field)
{
    struct hash_cursor at;
    hash_cursor_init(&at, 1);
    return hash_delete_at(h, &at, field);
}

void hash_iter_init(struct hash_iter *it, const struct hash *h)
{
    hash_iter_init_seen(it, h, HASH_SEE_ALL, NULL);
}

void hash_iter_init_seen(struct hash_iter *it, const struct hash *h, int64_t now_ms,
                         const struct pace *pace)
{
    struct container c = container_get(h);
    it->pace = pace;
    it->now_ms = now_ms;
    it->lp = c.body;
    it->p = it->lp + LISTPACK_HEADER_BYTES;
    it->times = pair_times_of(c);
    it->time_index = 0;
    dict_iter_init(&it->dict, c.form == FORM_TABLE ? c.body : NULL);
}

/* Reads the pair at p, without its TTL. Returns the position after it. */
static inline const uint8_t *pair_read(const uint8_t *p, struct hash_item *item)
{
    item->field = listpack_take(&p, item->field_text);
    item->value = listpack_take(&p, item->value_text);
    return p;
}

static inline bool pair_next(struct hash_iter *it, struct hash_item *item)
{
    if (it->dict.dict) {
        struct dict_item element;
        if (!dict_iter_next(&it->dict, &element))
            return false;
        item_of(&element, item);
        return true;
    }
    if (listpack_is_end(it->p))
        return false;
    const struct pair_times *t = &it->times;
    bool timed =
        it->time_index < t->count && t->rows[it->time_index].offset == pair_offset(it->lp, it->p);
    item->expiry_ms = timed ? pair_time_ms(&t->rows[it->time_index++]) : EXPIRY_NONE;
    it->p = pair_read(it->p, item);
    return true;
}

bool hash_iter_next(struct hash_iter *it, struct hash_item *item)
{
    while (pair_next(it, item)) {
        if (likely_true(!dict_is_due(item->expiry_ms, it->now_ms)))
            return true;
        pace_step(it->pace, 1);
    }
    return false;
}

void hash_random_seen(const struct hash *h, int64_t now_ms, struct rng *rng, struct hash_item *item)
{
    struct container c = container_get(h);
    do {
        if (c.form == FORM_TABLE) {
            struct dict_item element = dict_random(c.body, rng);
            item_of(&element, item);
        } else {
            const uint8_t *p = listpack_seek(c.body, (int64_t)rng_below(rng, hash_count(h)) * 2);
            pair_read(p, item);
            item->expiry_ms =
                pair_times_get(pair_times_of(c), pair_offset(c.body, p), &(uint32_t){0});
        }
    } while (dict_is_due(item->expiry_ms, now_ms));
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
        each(arg, &(struct dict_item){item.field, item.value, item.expiry_ms});
    return 0;
}

static void times_validate(const struct hash *h)
{
    struct hash_iter it;
    struct hash_item item;
    int64_t first_ms = INT64_MAX;
    for (hash_iter_init(&it, h); hash_iter_next(&it, &item);) {
        CHECK(item.expiry_ms >= EXPIRY_NONE && item.expiry_ms <= HASH_TIME_MAX);
        first_ms = dict_is_due(item.expiry_ms, first_ms) ? item.expiry_ms : first_ms;
    }
    CHECK(first_ms != INT64_MAX && first_ms == hash_time_first(h));
    CHECK(it.time_index == it.times.count);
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
    CHECK(!is_embedded(c.body) || embedded_bytes(c.body) >= blob.len);
    CHECK(pair_times_bytes(c) == 0 || pair_times_of(c).count > 0);
    CHECK(hash_count(h) == 0 || listpack_pairs_validate(blob));
}
