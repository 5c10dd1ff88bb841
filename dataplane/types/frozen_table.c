/* Frozen views of hashes and sets that are tables.
 *
 * The order of their items is free. A writer therefore queues the old element itself if the walk
 * has not reached it, and notes its name so that the walk skips whatever is stored under it later.
 * A live element without a note is unchanged since the view was opened. */
#include "frozen_private.h"

static const struct dict *dict_of(const struct frozen *f)
{
    return container_get(f->object).body;
}

static struct frozen_mark *mark_of(enum obj_type type, void *object)
{
    struct container c = container_get(object);
    if (c.form != FORM_TABLE)
        return NULL;
    return dict_mark(c.body);
}

static void begin(struct frozen *f)
{
    if (f->info.type == OBJ_HASH)
        f->info.first_expiry_ms = hash_time_first(f->object);
}

static struct frozen_item item_of(const struct frozen *f, const struct dict_item *element)
{
    struct frozen_item item = {.name = element->key};
    if (f->info.type == OBJ_HASH) {
        item.value = element->value;
        item.expiry_ms = element->expiry_ms;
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

static void walk(struct frozen *f)
{
    while (f->left > 0 && f->budget > 0 && !f->failed) {
        f->cursor = dict_scan(dict_of(f), f->cursor, element_read, f);
        f->budget -= FROZEN_ITEM_COST;
        CHECK(f->cursor != 0 || f->left == 0 || f->failed);
    }
}

const struct frozen_ops frozen_table_ops = {mark_of, begin, walk, NULL};

/* ---- writers ---- */

static void element_save(struct frozen *f, struct slice name, enum frozen_change change)
{
    struct dict_item element;
    bool exists = dict_find(dict_of(f), name, &element);
    if (exists)
        frozen_complete(f, element.key.data);
    if (f->left == 0 || dict_scan_has_passed(f->cursor, name))
        return;
    if (exists && !is_noted(f, name)) {
        struct frozen_item item = item_of(f, &element);
        frozen_queue(f, frozen_piece_copy(f, &item));
    }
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

enum dict_result frozen_dict_store(struct dict *d, const struct dict_item *item)
{
    frozen_element_begin(dict_mark(d), item->key, FROZEN_PUT);
    enum dict_result result = dict_store(d, item);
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
