/* A large string, array or object as a counted B-tree. Positions count items (json_text.h), or the
 * decoded bytes of a string. Ownership and failures are as in json_node.h. Nothing here yields. */
#pragma once
#include "json_node.h"

#define JSON_LEAF_BYTES JSON_SIZE(1520, 16) /* a longer run is split, unless it is one item */

/* Either inserts, replaces one item, or removes any number of items. A string only grows at its
 * end. In an object, the other names must stay at even positions. */
struct json_splice {
    size_t position, removed;
    size_t added;           /* the count of text, or 1 for a tree */
    struct slice text;      /* items without the last terminator, or a part of a string */
    struct json_node *tree; /* instead of text; it gets another reference */
};

/* Returns an empty value. */
struct json_node *json_tree_new(enum json_node_kind kind);
/* Does not update the name index. A failed removal of several items may have removed some. */
bool json_tree_splice(struct json_work *w, struct json_node **tree, struct json_splice change);

/* Returns the run, text or value at an existing position, and makes *position relative to it. */
struct json_node *json_tree_leaf(const struct json_node *tree, size_t *position);
/* Returns at least one byte of the value's text from an existing offset on. */
struct slice json_tree_peek(struct json_node *tree, size_t offset);

/* Unshares the path to an item that is a tree, and returns the address of its reference. The caller
 * may change that item, and then calls json_tree_leave() to update the totals. */
struct json_node **json_tree_enter(struct json_work *w, struct json_node **tree, size_t position);
void json_tree_leave(struct json_node *tree, size_t position);
