/* The object of a JSON key (object_type.h): canonical text that is embedded in the entry, or a
 * struct json_document. Owner: the holder of the key's lock or claim. */
#pragma once
#include "embedded.h"
#include "json_value.h"

#define JSON_TYPE_NAME "ReJSON-RL"
#define JSON_FORM 1 /* of an embedded block */

struct json_document {
    struct json_node *root;    /* a tree, or a NODE_TEXT with a flat value */
    struct json_node *garbage; /* replaces the root while the document is being freed */
};

static inline struct json json_document_value(const void *object)
{
    if (is_embedded(object))
        return json_flat(slice_from(object, embedded_bytes(object)));
    struct json_node *root = ((const struct json_document *)object)->root;
    return root->kind == NODE_TEXT ? json_flat(json_node_text(root)) : (struct json){.tree = root};
}

/* Copies a flat value or shares a tree. Returns NULL when out of memory. */
struct json_document *json_document_new(struct json v);

extern const struct rdb_loader rdb_json_loader;
