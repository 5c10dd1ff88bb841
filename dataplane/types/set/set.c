#include "set.h"
#include <stdlib.h>
#include "bytes_copy.h"
#include "check.h"
#include "frozen_hooks.h"
#include "intset.h"
#include "listpack.h"
#include "reserve.h"
#include "undo_log.h"

/* An intset's own limit, whatever the configuration says. */
#define INTSET_ENTRIES_MAX (((uint64_t)1 << 30) - 1)
/* Below this count, a listpack's header holds its length. */
#define LISTPACK_ENTRIES_MAX (UINT16_MAX - 1)

static bool is_listpack(struct container c)
{
    return c.form == FORM_LISTPACK || c.form == FORM_LISTPACK_TABLE;
}

struct set *set_from_intset(uint8_t *is)
{
    return container_new(is, FORM_INTSET);
}

struct set *set_new(void)
{
    uint8_t *is = intset_new();
    struct set *s = is ? set_from_intset(is) : NULL;
    if (!s)
        free(is);
    return s;
}

bool set_free_some(struct set *s, uint32_t budget)
{
    struct container *c = container_allocated(s);
    if (!c)
        return true;
    if (c->form != FORM_TABLE)
        free(c->body);
    else if (!dict_free_some(c->body, budget))
        return false;
    free(c);
    return true;
}

void set_free(struct set *s)
{
    CHECK(set_free_some(s, UINT32_MAX));
}

enum obj_encoding set_encoding(const struct set *s)
{
    unsigned form = container_get(s).form;
    return form == FORM_INTSET ? ENC_INTSET : form == FORM_LISTPACK ? ENC_LISTPACK : ENC_HASHTABLE;
}

size_t set_count(const struct set *s)
{
    struct container c = container_get(s);
    if (c.form == FORM_TABLE)
        return dict_count(c.body);
    return c.form == FORM_INTSET ? intset_count(c.body) : listpack_count(c.body);
}

size_t set_mem_bytes(const struct set *s)
{
    const struct container *c = container_allocated(s);
    if (!c)
        return 0;
    size_t body = c->form == FORM_TABLE    ? dict_mem_bytes(c->body)
                  : c->form == FORM_INTSET ? intset_mem_bytes(c->body)
                                           : listpack_mem_bytes(c->body);
    return mem_class_bytes(sizeof(*c)) + body;
}

static bool block_to_dict(struct set *s)
{
    struct dict *d = dict_new(false);
    struct set_iter it;
    struct slice member;
    bool done = d != NULL;
    set_iter_init(&it, s);
    while (done && set_iter_next(&it, &member))
        done = dict_put(d, member, slice_from(NULL, 0)) != DICT_NO_MEMORY;
    if (done && container_replace(s, d, FORM_TABLE))
        return true;
    if (d)
        dict_free(d);
    return false;
}

static bool empty_to_listpack(struct set *s, enum container_form form)
{
    uint8_t *lp = block_resize(container_get(s).body, LISTPACK_EMPTY_BYTES);
    if (!lp)
        return false;
    listpack_init(lp);
    container_body_set(s, lp);
    container_form_set(s, form);
    return true;
}

static bool intset_to_listpack(struct set *s, enum container_form form)
{
    /* Every new set of strings comes here, so the block is reused. */
    if (intset_count(container_get(s).body) == 0)
        return empty_to_listpack(s, form);
    uint8_t *lp = listpack_new();
    struct set_iter it;
    struct slice member;
    bool done = lp;
    set_iter_init(&it, s);
    while (done && set_iter_next(&it, &member))
        done = listpack_append(&lp, member);
    if (done && container_replace(s, lp, form))
        return true;
    free(lp);
    return false;
}

bool set_convert(struct set *s)
{
    struct container c = container_get(s);
    if (c.form == FORM_INTSET)
        return intset_count(c.body) < LISTPACK_TABLE_ITEMS_MAX
                   ? intset_to_listpack(s, FORM_LISTPACK_TABLE)
                   : block_to_dict(s);
    if (c.form != FORM_LISTPACK)
        return true;
    if (listpack_count_up_to(c.body) > LISTPACK_TABLE_ITEMS_MAX ||
        listpack_bytes(c.body) > LISTPACK_TABLE_BYTES_MAX)
        return block_to_dict(s);
    container_form_set(s, FORM_LISTPACK_TABLE);
    return true;
}

void set_start_listpack(struct set *s)
{
    CHECK(set_encoding(s) == ENC_INTSET && set_count(s) == 0);
    (void)empty_to_listpack(s, FORM_LISTPACK);
}

void set_expect(struct set *s, struct slice first, uint64_t count, const struct type_limits *limits)
{
    bool fits_intset = count <= (uint64_t)limits->set_intset_entries;
    bool fits_listpack = count <= (uint64_t)limits->set_listpack_entries;
    int64_t value;
    if (likely_true(fits_intset && fits_listpack))
        return;
    bool is_intset = set_encoding(s) == ENC_INTSET, is_new = is_intset && set_count(s) == 0;
    if (is_new && fits_listpack)
        set_start_listpack(s);
    else if (is_intset ? !fits_intset || (is_new && !parse_i64(first, &value)) : !fits_listpack)
        (void)set_convert(s);
}

/* Returns true if a listpack of count members may take one more of len bytes. */
static bool listpack_takes(uint64_t count, size_t len, const struct type_limits *limits)
{
    return count < (uint64_t)limits->set_listpack_entries && count < LISTPACK_ENTRIES_MAX &&
           len <= (uint64_t)limits->set_listpack_value_bytes;
}

/* Converts an intset for a new member of len bytes that is not an integer. Returns false when out
 * of memory. */
static bool intset_leave(struct set *s, size_t len, const struct type_limits *limits)
{
    const uint8_t *is = container_get(s).body;
    uint32_t count = intset_count(is);
    char text[NUMBER_TEXT_SIZE];
    bool fits = listpack_takes(count, len, limits);
    /* The smallest or the largest integer has the longest text. */
    if (fits && count > 0)
        fits = listpack_takes(count, format_i64(text, intset_at(is, 0)), limits) &&
               listpack_takes(count, format_i64(text, intset_at(is, count - 1)), limits);
    return fits ? intset_to_listpack(s, FORM_LISTPACK) : set_convert(s);
}

static enum set_result dict_member_add(struct set *s, struct slice member)
{
    struct dict *d = container_get(s).body;
    const struct dict_item item = {.key = member, .expiry_ms = DICT_EXPIRY_NONE};
    switch (frozen_any(dict_mark(d)) ? frozen_dict_store(d, &item) : dict_store(d, &item)) {
    case DICT_ADDED:
        return SET_ADDED;
    case DICT_UPDATED:
        return SET_PRESENT;
    default:
        return SET_NO_MEMORY;
    }
}

static enum set_result listpack_member_add(struct set *s, struct listpack_finder *at,
                                           struct slice member, const struct type_limits *limits)
{
    struct container c = container_get(s);
    uint8_t *lp = c.body;
    if (listpack_finder_find(at, lp, member, 0))
        return SET_PRESENT;
    unsigned count = listpack_count_up_to(lp);
    size_t added_bytes = listpack_entry_bytes(member);
    if (c.form != FORM_LISTPACK || !listpack_takes(count, member.len, limits) ||
        !listpack_fits(lp, added_bytes)) {
        if (count >= LISTPACK_TABLE_ITEMS_MAX ||
            listpack_bytes(lp) + added_bytes > LISTPACK_TABLE_BYTES_MAX)
            return block_to_dict(s) ? dict_member_add(s, member) : SET_NO_MEMORY;
        if (c.form == FORM_LISTPACK)
            container_form_set(s, FORM_LISTPACK_TABLE);
    }
    if (!listpack_append(&lp, member))
        return SET_NO_MEMORY;
    container_body_set(s, lp);
    return SET_ADDED;
}

static enum set_result intset_member_add(struct set *s, int64_t value,
                                         const struct type_limits *limits)
{
    uint8_t *is = container_get(s).body;
    enum intset_result result = intset_add(&is, value);
    container_body_set(s, is);
    if (result != INTSET_CHANGED)
        return result == INTSET_UNCHANGED ? SET_PRESENT : SET_NO_MEMORY;
    /* Without memory for a table it stays compact until the next member. */
    if (set_count(s) > (uint64_t)limits->set_intset_entries)
        (void)!set_convert(s);
    return SET_ADDED;
}

static void member_undo(void *object, const struct undo_step *step,
                        const struct type_limits *limits)
{
    if (step->number)
        MUST(set_add(object, step->name, limits) != SET_NO_MEMORY);
    else
        (void)set_remove(object, step->name);
}

/* Before it comes, or goes. */
static void member_note(const struct set *s, struct slice member)
{
    struct undo_log *l = undo_log_of(s);
    if (l)
        undo_log_add(l, &(struct undo_step){.undo = member_undo,
                                            .name = member,
                                            .number = set_contains(s, member)});
}

enum set_result set_add_at(struct set *s, struct listpack_finder *at, struct slice member,
                           const struct type_limits *limits)
{
    int64_t value;
    if (undo_logs_any())
        member_note(s, member);
    if (container_get(s).form == FORM_INTSET) {
        if (parse_i64(member, &value) && set_count(s) < INTSET_ENTRIES_MAX)
            return intset_member_add(s, value, limits);
        if (!intset_leave(s, member.len, limits))
            return SET_NO_MEMORY;
    }
    return container_get(s).form == FORM_TABLE ? dict_member_add(s, member)
                                               : listpack_member_add(s, at, member, limits);
}

enum set_result set_add(struct set *s, struct slice member, const struct type_limits *limits)
{
    struct listpack_finder at;
    listpack_finder_init(&at, 1);
    return set_add_at(s, &at, member, limits);
}

bool set_remove_at(struct set *s, struct listpack_finder *at, struct slice member)
{
    if (undo_logs_any())
        member_note(s, member);
    struct container c = container_get(s);
    if (c.form == FORM_TABLE)
        return frozen_any(dict_mark(c.body)) ? frozen_dict_delete(c.body, member)
                                             : dict_delete(c.body, member);
    uint8_t *block = c.body;
    bool removed;
    if (c.form == FORM_INTSET) {
        int64_t value;
        removed = parse_i64(member, &value) && intset_remove(&block, value);
    } else {
        const uint8_t *p = listpack_finder_find(at, block, member, 0);
        removed = p != NULL;
        if (removed)
            listpack_delete(&block, p, 1);
    }
    container_body_set(s, block);
    return removed;
}

bool set_remove(struct set *s, struct slice member)
{
    struct listpack_finder at;
    listpack_finder_init(&at, 1);
    return set_remove_at(s, &at, member);
}

bool set_contains_at(const struct set *s, struct listpack_finder *at, struct slice member)
{
    struct container c = container_get(s);
    int64_t value;
    if (c.form == FORM_TABLE)
        return dict_find(c.body, member, NULL);
    if (c.form == FORM_INTSET)
        return parse_i64(member, &value) && intset_contains(c.body, value);
    return listpack_finder_find(at, c.body, member, 0) != NULL;
}

bool set_contains(const struct set *s, struct slice member)
{
    struct listpack_finder at;
    listpack_finder_init(&at, 1);
    return set_contains_at(s, &at, member);
}

struct set *set_copy(const struct set *s, const struct pace *pace)
{
    struct container c = container_get(s);
    struct container *copy = container_new(NULL, c.form);
    if (!copy)
        return NULL;
    if (c.form == FORM_TABLE)
        copy->body = dict_copy(c.body, pace);
    else
        copy->body = c.form == FORM_INTSET ? intset_copy(c.body) : listpack_copy(c.body);
    if (!copy->body) {
        free(copy);
        return NULL;
    }
    return (struct set *)copy;
}

void set_builder_init(struct set_builder *b, struct set *s, struct type_limits limits)
{
    CHECK(set_count(s) == 0);
    b->set = s;
    b->limits = limits;
    b->count = 0;
    b->bytes = 0;
    name_filter_clear(&b->filter);
}

bool set_builder_flush(struct set_builder *b)
{
    if (b->count == 0)
        return true;
    uint8_t *lp = container_get(b->set).body;
    if (!listpack_append_many(&lp, b->batch, b->count, 1))
        return false;
    container_body_set(b->set, lp);
    b->count = 0;
    b->bytes = 0;
    return true;
}

/* Returns true if the set is a listpack that keeps its form with the batch and one more member. */
static bool builder_keeps_form(const struct set_builder *b, struct container c, size_t len,
                               size_t added_bytes)
{
    if (!is_listpack(c))
        return false;
    unsigned count = listpack_count_up_to(c.body) + b->count;
    if (c.form == FORM_LISTPACK)
        return listpack_takes(count, len, &b->limits) && listpack_fits(c.body, added_bytes);
    return count < LISTPACK_TABLE_ITEMS_MAX &&
           listpack_bytes(c.body) + added_bytes <= LISTPACK_TABLE_BYTES_MAX;
}

bool set_builder_add(struct set_builder *b, struct slice member)
{
    struct container c = container_get(b->set);
    size_t bytes = b->bytes + listpack_entry_bytes(member);
    if (c.form == FORM_TABLE || member.len > SET_BATCH_MEMBER_BYTES ||
        !name_filter_add(&b->filter, member) || !builder_keeps_form(b, c, member.len, bytes))
        return set_builder_flush(b) && set_add(b->set, member, &b->limits) != SET_NO_MEMORY;
    bytes_copy(b->copies[b->count], member.data, member.len);
    b->batch[b->count] = slice_from(b->copies[b->count], member.len);
    b->bytes = bytes;
    return ++b->count < SET_BATCH_MEMBERS || set_builder_flush(b);
}

void set_iter_init(struct set_iter *it, const struct set *s)
{
    it->set = container_get(s);
    it->index = 0;
    it->p = is_listpack(it->set) ? listpack_first(it->set.body) : NULL;
    if (it->set.form == FORM_TABLE)
        dict_iter_init(&it->dict, it->set.body);
}

bool set_iter_next(struct set_iter *it, struct slice *member)
{
    if (it->set.form == FORM_TABLE) {
        struct dict_item item;
        if (!dict_iter_next(&it->dict, &item))
            return false;
        *member = slice_from(item.key.data, item.key.len);
        return true;
    }
    if (is_listpack(it->set)) {
        if (!it->p || listpack_is_end(it->p))
            return false;
        *member = listpack_take(&it->p, it->text);
        return true;
    }
    if (it->index == intset_count(it->set.body))
        return false;
    *member = slice_from(it->text, format_i64(it->text, intset_at(it->set.body, it->index++)));
    return true;
}

void set_iter_prefetch(const struct set_iter *it, const struct set *other)
{
    struct container c = container_get(other);
    if (c.form != FORM_TABLE || !dict_is_large(c.body))
        return;
    struct set_iter ahead = *it;
    struct slice members[DICT_BATCH];
    char texts[DICT_BATCH][NUMBER_TEXT_SIZE];
    size_t count = 0;
    for (; count < DICT_BATCH && set_iter_next(&ahead, &members[count]); count++)
        if (members[count].data == (const uint8_t *)ahead.text)
            members[count].data = memcpy(texts[count], ahead.text, members[count].len);
    dict_prefetch(c.body, members, count, 1);
}

struct slice set_random(const struct set *s, struct rng *rng, char text[NUMBER_TEXT_SIZE])
{
    struct container c = container_get(s);
    if (c.form == FORM_TABLE)
        return dict_random(c.body, rng).key;
    uint32_t index = (uint32_t)rng_below(rng, set_count(s));
    if (is_listpack(c))
        return listpack_get(listpack_seek(c.body, index), text);
    return slice_from(text, format_i64(text, intset_at(c.body, index)));
}

uint64_t set_scan(const struct set *s, uint64_t cursor,
                  void (*each)(void *arg, const struct dict_item *item), void *arg)
{
    struct container c = container_get(s);
    if (c.form == FORM_TABLE)
        return dict_scan(c.body, cursor, each, arg);
    struct set_iter it;
    struct slice member;
    set_iter_init(&it, s);
    while (set_iter_next(&it, &member))
        each(arg, &(struct dict_item){.key = member, .expiry_ms = DICT_EXPIRY_NONE});
    return 0;
}

void set_validate(const struct set *s)
{
    struct container c = container_get(s);
    char text[NUMBER_TEXT_SIZE];
    if (c.form == FORM_TABLE) {
        dict_validate(c.body);
        return;
    }
    size_t bytes = c.form == FORM_INTSET ? intset_bytes(c.body) : listpack_bytes(c.body);
    CHECK(!is_embedded(c.body) || embedded_bytes(c.body) == bytes);
    if (c.form == FORM_INTSET) {
        CHECK(intset_validate(slice_from(c.body, bytes)));
        return;
    }
    CHECK(is_listpack(c) && listpack_validate(slice_from(c.body, bytes), NULL));
    for (const uint8_t *p = listpack_first(c.body); p; p = listpack_next(p)) {
        struct listpack_needle needle = listpack_needle(listpack_get(p, text));
        CHECK(listpack_find(listpack_first(c.body), &needle, 0) == p);
    }
}
