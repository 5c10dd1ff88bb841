/* A JSON value that is being changed. It starts as a copy of a flat value or as another reference
 * to a tree, so the original stays as it is. It becomes a tree when it outgrows its buffer.
 *
 * After a failure, a draft can only be dropped, unless the function is described as atomic.
 * Arguments must not point into the draft. Owner: the thread of the context. */
#pragma once
#include "json_value.h"

struct json_draft {
    struct json_node *tree; /* NULL if the value is flat */
    size_t len;
    uint8_t text[JSON_FLAT_MAX];
};

static inline struct json json_draft_value(const struct json_draft *d)
{
    return d->tree ? (struct json){.tree = d->tree} : json_flat(slice_from(d->text, d->len));
}

void json_draft_init(struct json_draft *d, struct json v);
void json_draft_drop(struct json_work *w, struct json_draft *d);
void json_draft_assign(struct json_work *w, struct json_draft *d, struct json v);
/* Makes a tree flat if it has become small. */
void json_draft_shrink(struct json_work *w, struct json_draft *d);

/* For arrays. Inserting or removing one element is atomic and does not yield, if d is a tree. */
bool json_draft_insert(struct json_work *w, struct json_draft *d, size_t index, struct json v);
bool json_draft_remove(struct json_work *w, struct json_draft *d, size_t index, size_t count);
/* For objects. The name must be new. */
bool json_draft_add(struct json_work *w, struct json_draft *d, struct json name, struct json v);
/* Removes the member whose value is at that position. The last member takes its place. */
bool json_draft_unset(struct json_work *w, struct json_draft *d, size_t position);
/* For strings. Appending a flat string to a tree is atomic. */
bool json_draft_append(struct json_work *w, struct json_draft *d, struct json string);

/* Selects a child: by name in an object, or by index in an array. */
struct json_key {
    struct json name; /* JSON_NONE for an index */
    size_t index;
};
/* Returns the child and sets its item position, or returns JSON_NONE. */
struct json json_child(struct json_work *w, struct json v, struct json_key key, size_t *position);

struct json_editor {
    bool (*edit)(struct json_work *w, struct json_draft *d, void *arg);
    void *arg;
};
/* Edits the descendant that the keys lead to, if it exists. On a tree, this is atomic if the
 * descendant is flat or the editor is atomic. */
bool json_draft_edit(struct json_work *w, struct json_draft *d, const struct json_key *keys,
                     size_t depth, struct json_editor editor);

/* Builds a tree from its items in order. A repeated name replaces the earlier value. */
struct json_builder {
    struct json_node *tree;
    size_t value_position; /* of the member whose name was the last item; otherwise 0 */
};
/* opener is the first byte of the value's text. The caller drops b->tree, even after a failure. */
bool json_builder_init(struct json_work *w, struct json_builder *b, uint8_t opener);
bool json_builder_item(struct json_work *w, struct json_builder *b, struct json item);
/* Adds a part of a string, or items with their separators. One more byte must be readable. */
bool json_builder_text(struct json_work *w, struct json_builder *b, struct slice text);
