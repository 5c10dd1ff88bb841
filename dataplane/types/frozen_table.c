/* Frozen views of hashes, sets and sorted sets that are tables.
 *
 * The order of their items is free. A writer therefore queues the old element itself if the walk
 * has not reached it, and notes its name so that the walk skips whatever is stored under it later.
 * A live element without a note is unchanged since the view was opened.
 *
 * A sorted set is walked by descending score, which is the order that loads fastest. */
#include <string.h>
#include "frozen_private.h"

static const struct dict *dict_of(const struct frozen *f)
{
    void *body = container_get(f->object).body;
    return f->info.type == OBJ_ZSET ? ((const struct zset_table *)body)->scores : body;
}

static struct frozen_mark *mark_of(enum obj_type type, void *object)
{
    struct container c = container_get(object);
    if (c.form != FORM_TABLE)
        return NULL;
    return dict_mark(type == OBJ_ZSET ? ((struct zset_table *)c.body)->scores : c.body);
}

static void begin(struct frozen *f)
{
    if (f->info.type == OBJ_HASH)
        f->info.first_expiry_ms = hash_time_first(f->object);
    if (f->info.type == OBJ_ZSET)
        f->member = ((const struct zset_table *)zset_body(f->object))->order.tail;
}

static struct frozen_item item_of(const struct frozen *f, const struct dict_item *element)
{
    struct frozen_item item = {.name = element->key};
    if (f->info.type == OBJ_ZSET) {
        memcpy(&item.score, element->value.data, sizeof(item.score));
    } else if (f->info.type == OBJ_HASH) {
        item.value = element->value;
        item.expiry_ms = hash_time(f->object, element->key);
    }
    return item;
}

static bool is_noted(const struct frozen *f, struct slice name)
{
    return f->notes && dict_find(f->notes, name, NULL);
}

/* ---- the walk ---- */

static void element_read(void *arg, const struct dict_item *element)
{
    struct frozen *f = arg;
    if (is_noted(f, element->key)) {
        f->budget -= FROZEN_ITEM_COST;
        return;
    }
    struct frozen_item item = item_of(f, element);
    frozen_read(f, &item);
}

static void member_read(struct frozen *f)
{
    const struct skiplist_node *n = f->member;
    CHECK(n);
    f->member = n->back;
    if (is_noted(f, skiplist_member(n)))
        f->budget -= FROZEN_ITEM_COST;
    else
        frozen_read(f, &(struct frozen_item){.name = skiplist_member(n), .score = n->score});
}

static void walk(struct frozen *f)
{
    while (f->left > 0 && f->budget > 0 && !f->failed) {
        if (f->info.type == OBJ_ZSET) {
            member_read(f);
            continue;
        }
        f->cursor = dict_scan_once(dict_of(f), f->cursor, element_read, f);
        f->budget -= FROZEN_ITEM_COST;
        CHECK(f->cursor != 0 || f->left == 0 || f->failed);
    }
}

const struct frozen_ops frozen_table_ops = {mark_of, begin, walk, NULL};

/* ---- writers ---- */

/* Returns true if the walk of a sorted set has passed the member. */
static bool member_is_passed(const struct frozen *f, const struct frozen_item *item)
{
    const struct skiplist_node *next = f->member;
    if (item->score != next->score)
        return item->score > next->score;
    size_t len = item->name.len < next->member_len ? item->name.len : next->member_len;
    int order = len > 0 ? memcmp(item->name.data, next->member, len) : 0;
    return order != 0 ? order > 0 : item->name.len > next->member_len;
}

static void element_save(struct frozen *f, struct slice name, enum frozen_change change)
{
    struct dict_item element;
    bool is_zset = f->info.type == OBJ_ZSET;
    bool exists = dict_find(dict_of(f), name, &element);
    if (exists)
        frozen_complete(f, element.key.data);
    /* A member can move back in front of the walk, but a field keeps its position. */
    if (f->left == 0 || (!is_zset && dict_scan_has_passed(f->cursor, name)))
        return;
    if (exists && !is_noted(f, name)) {
        struct frozen_item item = item_of(f, &element);
        if (!is_zset || !member_is_passed(f, &item))
            frozen_queue(f, frozen_piece_copy(f, &item));
    }
    if (exists && is_zset && f->member->member == element.key.data)
        f->member = f->member->back;
    if (change == FROZEN_PUT || (change == FROZEN_UPDATE && exists))
        frozen_note(f, name, slice_from(NULL, 0));
    else if (f->notes)
        (void)dict_delete(f->notes, name);
}

void frozen_element_begin(const struct frozen_mark *mark, struct slice name,
                          enum frozen_change change)
{
    frozen_lock(mark);
    FROZEN_EACH (f, mark)
        element_save(f, name, change);
}

enum dict_result frozen_dict_put(struct dict *d, struct slice key, struct slice value)
{
    frozen_element_begin(dict_mark(d), key, FROZEN_PUT);
    enum dict_result result = dict_put(d, key, value);
    frozen_unlock(dict_mark(d));
    return result;
}

bool frozen_dict_delete(struct dict *d, struct slice key)
{
    frozen_element_begin(dict_mark(d), key, FROZEN_REMOVE);
    bool deleted = dict_delete(d, key);
    frozen_unlock(dict_mark(d));
    return deleted;
}
