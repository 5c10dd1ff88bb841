#include "json_draft.h"
#include "json_index.h"
#include "json_tree.h"

#define MEMBER_COST 400

static bool allocated(struct json_work *w, bool done)
{
    return done || json_fail(w, JSON_NO_MEMORY);
}

static struct json_splice splice_of(size_t position, size_t removed, struct json v)
{
    return (struct json_splice){position, removed, 1, json_text(v),
                                json_is_tree(v) ? v.tree : NULL};
}

static bool tree_splice(struct json_work *w, struct json_node **tree, struct json_splice change)
{
    return allocated(w, json_tree_splice(w, tree, change));
}

static bool tree_append(struct json_work *w, struct json_node **tree, struct slice text,
                        size_t count)
{
    return tree_splice(w, tree,
                       (struct json_splice){(*tree)->slots[0].count, 0, count, text, NULL});
}

static bool tree_add(struct json_work *w, struct json_node **tree, struct json name, struct json v)
{
    size_t end = (*tree)->slots[0].count;
    if (end / 2 == UINT32_MAX)
        return json_fail(w, JSON_TOO_LARGE);
    struct json_index_entry entry = {json_name_hash(w, name), (uint32_t)(end / 2)};
    if (w->error || !allocated(w, json_index_add(w, tree, entry)))
        return false;
    bool adjacent = !json_is_tree(name) && !json_is_tree(v) &&
                    (uintptr_t)v.text - (uintptr_t)name.text == name.len + 1 && v.text[-1] == ':';
    if (adjacent)
        return tree_append(w, tree, slice_from(name.text, name.len + 1 + v.len), 2);
    return tree_splice(w, tree, splice_of(end, 0, name)) &&
           tree_splice(w, tree, splice_of(end + 1, 0, v));
}

/* ---- building ---- */

bool json_builder_init(struct json_work *w, struct json_builder *b, uint8_t opener)
{
    b->value_position = 0;
    b->tree = json_tree_new(opener == '"' ? NODE_STRING : opener == '[' ? NODE_ARRAY : NODE_OBJECT);
    return allocated(w, b->tree);
}

/* v is JSON_NONE if the value comes later. */
static bool builder_member(struct json_work *w, struct json_builder *b, struct json name,
                           struct json v)
{
    size_t position = b->tree->slots[0].count + 1;
    bool exists = json_member(w, (struct json){.tree = b->tree}, name, &position).text;
    b->value_position = v.text ? 0 : position;
    if (!json_spend(w, MEMBER_COST))
        return false;
    if (!exists)
        return tree_add(w, &b->tree, name, v.text ? v : JSON_LITERAL("0"));
    return !v.text || tree_splice(w, &b->tree, splice_of(position, 1, v));
}

bool json_builder_item(struct json_work *w, struct json_builder *b, struct json item)
{
    size_t position = b->value_position;
    if (b->tree->kind == NODE_ARRAY)
        return tree_splice(w, &b->tree, splice_of(b->tree->slots[0].count, 0, item));
    if (position == 0)
        return builder_member(w, b, item, JSON_NONE);
    b->value_position = 0;
    return tree_splice(w, &b->tree, splice_of(position, 1, item));
}

/* Adds the elements a leaf at a time. */
static bool builder_elements(struct json_work *w, struct json_builder *b, struct slice run)
{
    while (run.len > 0) {
        size_t count = run.len <= JSON_LEAF_BYTES
                           ? json_run_count(run)
                           : json_run_count(slice_from(run.data, JSON_LEAF_BYTES + 1)) - 1;
        count += count == 0;
        size_t len = json_run_offset(run, count);
        if (!tree_append(w, &b->tree, slice_from(run.data, len - 1), count))
            return false;
        run = json_text_from(run, len);
    }
    return true;
}

bool json_builder_text(struct json_work *w, struct json_builder *b, struct slice text)
{
    if (text.len == 0)
        return true;
    if (b->tree->kind == NODE_STRING)
        return tree_append(w, &b->tree, text, json_unescaped_len(text));
    struct json_iter it = {.rest = slice_from(text.data, text.len + 1)};
    if (b->tree->kind == NODE_ARRAY)
        return builder_elements(w, b, it.rest);
    if (b->value_position > 0 && !json_builder_item(w, b, json_next(&it)))
        return false;
    for (struct json name; (name = json_next(&it)).text;)
        if (!builder_member(w, b, name, json_next(&it)))
            return false;
    return true;
}

/* ---- drafts ---- */

void json_draft_init(struct json_draft *d, struct json v)
{
    CHECK(v.len <= sizeof(d->text));
    d->tree = json_is_tree(v) ? json_node_hold(v.tree) : NULL;
    d->len = v.len;
    memmove(d->text, v.text, v.len);
}

void json_draft_drop(struct json_work *w, struct json_draft *d)
{
    json_node_drop(&w->garbage, d->tree);
    d->tree = NULL;
}

void json_draft_assign(struct json_work *w, struct json_draft *d, struct json v)
{
    json_draft_drop(w, d);
    json_draft_init(d, v);
}

void json_draft_shrink(struct json_work *w, struct json_draft *d)
{
    if (!d->tree || json_text_bytes(json_draft_value(d)) > JSON_FLAT_BYTES / 2)
        return;
    d->len = json_read(json_draft_value(d), 0, d->text, sizeof(d->text)).len;
    json_draft_drop(w, d);
}

/* Makes the draft a tree, unless it has space for the change. */
static bool reserve(struct json_work *w, struct json_draft *d, size_t removed, size_t added)
{
    if (d->tree || added <= removed || d->len - removed + added <= JSON_FLAT_BYTES)
        return true;
    struct json_builder b;
    bool built = json_builder_init(w, &b, d->text[0]) &&
                 json_builder_text(w, &b, slice_from(d->text + 1, d->len - 2));
    d->tree = b.tree;
    return built;
}

/* Replaces bytes of a flat draft with the text of v, which may be JSON_NONE. */
static void text_splice(struct json_draft *d, size_t offset, size_t removed, struct json v)
{
    size_t added = v.text ? json_text_bytes(v) : 0;
    memmove(d->text + offset + added, d->text + offset + removed, d->len - offset - removed);
    if (v.text)
        json_read(v, 0, d->text + offset, added);
    d->len += added - removed;
}

/* Returns the offset of an item in a flat container that is not empty, or d->len. */
static size_t item_offset(const struct json_draft *d, size_t position)
{
    return 1 + json_run_offset(json_run(json_draft_value(d)), position);
}

static void text_push(struct json_draft *d, struct json separator, struct json item)
{
    if (d->len > 2)
        text_splice(d, d->len - 1, 0, separator);
    text_splice(d, d->len - 1, 0, item);
}

bool json_draft_insert(struct json_work *w, struct json_draft *d, size_t index, struct json v)
{
    if (!reserve(w, d, 0, json_text_bytes(v) + 1))
        return false;
    if (d->tree)
        return tree_splice(w, &d->tree, splice_of(index, 0, v));
    size_t offset = item_offset(d, index);
    if (offset >= d->len - 1) {
        text_push(d, JSON_LITERAL(","), v);
    } else {
        text_splice(d, offset, 0, JSON_LITERAL(","));
        text_splice(d, offset, 0, v);
    }
    return true;
}

bool json_draft_remove(struct json_work *w, struct json_draft *d, size_t index, size_t count)
{
    if (count == 0)
        return true;
    if (d->tree)
        return tree_splice(w, &d->tree, (struct json_splice){.position = index, .removed = count});
    size_t start = item_offset(d, index), end = item_offset(d, index + count);
    if (end == d->len) { /* the closing bracket stays, and the preceding comma goes */
        start -= index > 0;
        end--;
    }
    text_splice(d, start, end - start, JSON_NONE);
    return true;
}

bool json_draft_add(struct json_work *w, struct json_draft *d, struct json name, struct json v)
{
    if (!reserve(w, d, 0, json_text_bytes(name) + json_text_bytes(v) + 2))
        return false;
    if (d->tree)
        return tree_add(w, &d->tree, name, v);
    text_push(d, JSON_LITERAL(","), name);
    text_push(d, JSON_LITERAL(":"), v);
    return true;
}

static bool tree_item_copy(struct json_work *w, struct json_draft *d, size_t from, size_t to)
{
    struct json item = json_item(json_draft_value(d), from);
    /* The reference keeps the source intact if both items are in one leaf. */
    struct json_node *source = json_node_hold(json_tree_leaf(d->tree, &from));
    bool done = tree_splice(w, &d->tree, splice_of(to, 1, item));
    json_node_drop(&w->garbage, source);
    return done;
}

/* Removes the name at that position from the index, and returns its entry. */
static bool unindex(struct json_work *w, struct json_draft *d, size_t position,
                    struct json_index_entry *entry)
{
    entry->hash = json_name_hash(w, json_item(json_draft_value(d), position));
    entry->member = (uint32_t)(position / 2);
    return !w->error && allocated(w, json_index_remove(w, &d->tree, *entry));
}

static bool tree_unset(struct json_work *w, struct json_draft *d, size_t name, size_t last)
{
    struct json_index_entry removed, moved;
    if (!unindex(w, d, name, &removed))
        return false;
    if (name != last) {
        if (!unindex(w, d, last, &moved))
            return false;
        moved.member = removed.member;
        if (!allocated(w, json_index_add(w, &d->tree, moved)) ||
            !tree_item_copy(w, d, last, name) || !tree_item_copy(w, d, last + 1, name + 1))
            return false;
    }
    return json_draft_remove(w, d, last, 2);
}

bool json_draft_unset(struct json_work *w, struct json_draft *d, size_t position)
{
    size_t name = position - 1, last = 2 * json_length(json_draft_value(d)) - 2;
    if (d->tree)
        return tree_unset(w, d, name, last);
    if (name == last)
        return json_draft_remove(w, d, last, 2);
    uint8_t copy[JSON_FLAT_MAX];
    size_t start = item_offset(d, name), end = item_offset(d, name + 2) - 1;
    size_t from = item_offset(d, last);
    struct slice moved = json_read(json_draft_value(d), from, copy, d->len - 1 - from);
    text_splice(d, from - 1, moved.len + 1, JSON_NONE);
    text_splice(d, start, end - start, json_flat(moved));
    return true;
}

bool json_draft_append(struct json_work *w, struct json_draft *d, struct json string)
{
    if (!reserve(w, d, 2, json_text_bytes(string)))
        return false;
    struct json_iter it = json_content(string);
    for (struct slice part; (part = json_next_escaped(&it)).len > 0;) {
        if (!json_spend(w, part.len))
            return false;
        if (!d->tree)
            text_splice(d, d->len - 1, 0, json_flat(part));
        else if (!tree_append(w, &d->tree, part, json_unescaped_len(part)))
            return false;
    }
    return true;
}

/* ---- descendants ---- */

struct json json_child(struct json_work *w, struct json v, struct json_key key, size_t *position)
{
    *position = key.index;
    if (json_kind(v) != (key.name.text ? JSON_IS_OBJECT : JSON_IS_ARRAY))
        return JSON_NONE;
    return key.name.text ? json_member(w, v, key.name, position) : json_item(v, key.index);
}

/* old is the flat item at that position. */
static bool item_replace(struct json_work *w, struct json_draft *d, size_t position,
                         struct json old, struct json v)
{
    if (!reserve(w, d, old.len, json_text_bytes(v)))
        return false;
    if (d->tree)
        return tree_splice(w, &d->tree, splice_of(position, 1, v));
    text_splice(d, (size_t)(old.text - d->text), old.len, v);
    return true;
}

/* Returns the borrowed reference of a child that was a tree to its place. */
static bool child_return(struct json_work *w, struct json_draft *d, size_t position,
                         struct json_node **place, struct json_draft *child)
{
    if (!child->tree) { /* the editor has dropped the reference */
        static struct json_node vacant = {.references = 1, .kind = NODE_ARRAY};
        *place = json_node_hold(&vacant);
        return tree_splice(w, &d->tree, splice_of(position, 1, json_draft_value(child)));
    }
    *place = child->tree;
    json_tree_leave(d->tree, position);
    struct json v = json_draft_value(child);
    if (!w->error && json_text_bytes(v) <= JSON_FLAT_BYTES / 2) {
        /* This only saves memory, so it may fail. */
        v = json_flat(json_read(v, 0, child->text, sizeof(child->text)));
        json_tree_splice(w, &d->tree, splice_of(position, 1, v));
    }
    return true;
}

bool json_draft_edit(struct json_work *w, struct json_draft *d, const struct json_key *keys,
                     size_t depth, struct json_editor editor)
{
    if (depth == 0)
        return editor.edit(w, d, editor.arg);
    size_t position;
    struct json old = json_child(w, json_draft_value(d), *keys, &position);
    if (!json_spend(w, d->tree ? MEMBER_COST : 50 + d->len / 4) || !old.text)
        return !w->error;
    struct json_draft child;
    if (!json_is_tree(old)) {
        json_draft_init(&child, old);
        bool done = json_draft_edit(w, &child, keys + 1, depth - 1, editor) &&
                    item_replace(w, d, position, old, json_draft_value(&child));
        json_draft_drop(w, &child);
        return done;
    }
    /* The child borrows its parent's reference. A second one would force copies. */
    struct json_node **place = json_tree_enter(w, &d->tree, position);
    if (!place)
        return json_fail(w, JSON_NO_MEMORY);
    child.tree = *place;
    child.len = 0;
    bool done = json_draft_edit(w, &child, keys + 1, depth - 1, editor);
    return child_return(w, d, position, place, &child) && done;
}
