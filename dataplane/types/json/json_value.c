#include "json_value.h"
#include "json_index.h"
#include "json_number.h"
#include "json_tree.h"
#include "keyhash.h"

enum json_kind json_kind(struct json v)
{
    if (json_is_tree(v))
        return JSON_IS_STRING << (v.tree->kind - NODE_STRING);
    switch (v.text[0]) {
    case '{':
        return JSON_IS_OBJECT;
    case '[':
        return JSON_IS_ARRAY;
    case '"':
        return JSON_IS_STRING;
    case 'n':
        return JSON_IS_NULL;
    default:
        return v.text[0] <= '9' ? JSON_IS_NUMBER : JSON_IS_BOOLEAN;
    }
}

bool json_is_integral(struct json v)
{
    return !memchr(v.text, '.', v.len) && !memchr(v.text, 'e', v.len);
}

size_t json_length(struct json v)
{
    enum json_kind kind = json_kind(v);
    size_t count = json_is_tree(v)          ? v.tree->slots[0].count
                   : kind == JSON_IS_STRING ? json_unescaped_len(json_content(v).rest)
                                            : json_run_count(json_run(v));
    return kind == JSON_IS_OBJECT ? count / 2 : count;
}

struct slice json_peek(struct json v, size_t offset)
{
    return json_is_tree(v) ? json_tree_peek(v.tree, offset) : json_text_from(json_text(v), offset);
}

struct slice json_read(struct json v, size_t offset, uint8_t *to, size_t max)
{
    size_t left = json_text_bytes(v) - offset, len = left < max ? left : max;
    for (size_t done = 0; done < len;) {
        struct slice part = json_peek(v, offset + done);
        size_t taken = part.len < len - done ? part.len : len - done;
        memcpy(to + done, part.data, taken);
        done += taken;
    }
    return slice_from(to, len);
}

static void kept_drop(struct json_work *w, void *tree)
{
    json_node_drop(&w->garbage, tree);
}

bool json_keep(struct json_work *w, struct json *v)
{
    if (json_is_tree(*v))
        return json_at_end(w, kept_drop, v->tree) && json_node_hold(v->tree);
    uint8_t *copy = json_scratch(w, v->len);
    if (copy)
        v->text = memcpy(copy, v->text, v->len);
    return copy != NULL;
}

/* ---- iteration ---- */

struct json_iter json_items(struct json container, size_t position)
{
    if (json_is_tree(container))
        return (struct json_iter){.tree = container.tree, .position = position};
    struct slice run = json_run(container);
    return (struct json_iter){.rest = json_text_from(run, json_run_offset(run, position))};
}

/* Moves to the next leaf. Returns it if it is a value, and otherwise puts its text in it->rest. */
static struct json_node *leaf_next(struct json_iter *it)
{
    size_t within = it->position;
    if (!it->tree || within >= it->tree->slots[0].count)
        return NULL;
    struct json_node *leaf = json_tree_leaf(it->tree, &within);
    if (leaf->kind >= NODE_STRING) {
        it->position++;
        return leaf;
    }
    it->position += leaf->count - within;
    it->rest = json_text_from(json_node_text(leaf), json_run_offset(json_node_text(leaf), within));
    return NULL;
}

struct json json_next(struct json_iter *it)
{
    struct json_node *tree = it->rest.len == 0 ? leaf_next(it) : NULL;
    if (it->rest.len == 0)
        return (struct json){.tree = tree};
    struct json item = {.text = it->rest.data, .len = json_run_first(it->rest)};
    it->rest = json_text_from(it->rest, item.len + 1);
    return item;
}

struct json json_item(struct json container, size_t position)
{
    struct json_iter it = json_items(container, position);
    return json_next(&it);
}

struct json_iter json_content(struct json string)
{
    if (json_is_tree(string))
        return (struct json_iter){.tree = string.tree};
    return (struct json_iter){.rest = slice_from(string.text + 1, string.len - 2)};
}

struct slice json_next_escaped(struct json_iter *it)
{
    if (it->rest.len == 0)
        leaf_next(it);
    struct slice part = it->rest;
    it->rest.len = 0;
    return part;
}

struct slice json_next_decoded(struct json_iter *it)
{
    if (it->rest.len == 0)
        leaf_next(it);
    return it->rest.len > 0 ? json_unescape_next(&it->rest, &it->byte) : it->rest;
}

/* ---- members ---- */

uint32_t json_name_hash(struct json_work *w, struct json name)
{
    /* Fixed blocks give a flat name and an equal tree the same hash. */
    uint8_t block[1024];
    if (!json_is_tree(name) && name.len <= sizeof(block))
        return (uint32_t)key_hash(json_text(name));
    uint64_t chain[2] = {0};
    for (size_t at = 0; at < json_text_bytes(name); at += sizeof(block)) {
        chain[1] = key_hash(json_read(name, at, block, sizeof(block)));
        chain[0] = at == 0 ? chain[1] : key_hash(slice_from(chain, sizeof(chain)));
        if (!json_spend(w, 300))
            break;
    }
    return (uint32_t)chain[0];
}

static struct json flat_member(struct json object, struct slice name, size_t *position)
{
    struct slice run = json_run(object);
    size_t offset = json_run_find(run, name, position);
    if (offset == 0)
        return JSON_NONE;
    run = json_text_from(run, offset);
    return json_flat(slice_from(run.data, json_run_first(run)));
}

static __attribute__((noinline)) struct json flat_member_by_tree(struct json object,
                                                                 struct json name, size_t *position)
{
    uint8_t text[JSON_FLAT_MAX]; /* a truncated name is too long to match */
    return flat_member(object, json_read(name, 0, text, sizeof(text)), position);
}

struct json json_member(struct json_work *w, struct json object, struct json name, size_t *position)
{
    if (!json_is_tree(object))
        return json_is_tree(name) ? flat_member_by_tree(object, name, position)
                                  : flat_member(object, json_text(name), position);
    size_t count;
    uint32_t hash = json_name_hash(w, name);
    const struct json_index_entry *entries = json_index_bucket(object.tree, hash, &count);
    for (size_t i = 0; i < count; i++) {
        if (entries[i].hash != hash)
            continue;
        struct json_iter it = json_items(object, 2 * (size_t)entries[i].member);
        if (json_same(w, json_next(&it), name, true)) {
            *position = 2 * (size_t)entries[i].member + 1;
            return json_next(&it);
        }
    }
    return JSON_NONE;
}

/* ---- comparison ---- */

int json_strings_compare(struct json_work *w, struct json a, struct json b)
{
    struct json_iter a_parts = json_content(a), b_parts = json_content(b);
    struct slice x = {0}, y = {0};
    for (;;) {
        x = x.len > 0 ? x : json_next_decoded(&a_parts);
        y = y.len > 0 ? y : json_next_decoded(&b_parts);
        size_t len = x.len < y.len ? x.len : y.len;
        int order = len > 0 ? memcmp(x.data, y.data, len) : (x.len > 0) - (y.len > 0);
        if (!json_spend(w, 20 + len / 4) || order != 0 || len == 0)
            return order;
        x = json_text_from(x, len);
        y = json_text_from(y, len);
    }
}

static bool containers_same(struct json_work *w, struct json a, struct json b, bool strict)
{
    if (json_length(a) != json_length(b))
        return false;
    bool is_object = json_kind(a) == JSON_IS_OBJECT;
    struct json_iter a_items = json_items(a, 0), b_items = json_items(b, 0);
    for (struct json item; (item = json_next(&a_items)).text;) {
        size_t position;
        struct json other = is_object ? json_member(w, b, item, &position) : json_next(&b_items);
        if (is_object) {
            item = json_next(&a_items);
            json_spend(w, 200 + b.len / 8);
        }
        if (!other.text || !json_same(w, item, other, strict))
            return false;
    }
    return true;
}

bool json_same(struct json_work *w, struct json a, struct json b, bool strict)
{
    enum json_kind kind = json_kind(a);
    if (!json_spend(w, 30 + (a.len + b.len) / 4) || kind != json_kind(b))
        return false;
    bool both_flat = !json_is_tree(a) && !json_is_tree(b);
    if (both_flat && slice_equal(json_text(a), json_text(b)))
        return true;
    if (kind == JSON_IS_NUMBER) {
        struct json_number x = json_number_of(json_text(a)), y = json_number_of(json_text(b));
        return (!strict || x.is_integer == y.is_integer) && json_number_compare(x, y) == 0;
    }
    if (kind & JSON_IS_CONTAINER)
        return containers_same(w, a, b, strict);
    return !both_flat && json_strings_compare(w, a, b) == 0;
}
