/* Stores a key's new document in two steps, of which only the first can fail. The key keeps its
 * TTL. The caller holds the key throughout, and calls exactly one of commit and cancel. */
#pragma once
#include "json_call.h"

struct json_store {
    struct json value;              /* must last until the commit */
    struct json_document *document; /* NULL if the value will be embedded */
    struct entry *entry;            /* NULL if the key's entry stays */
};

/* Fails if a document grows beyond json-max-document-size. */
bool json_size_check(struct json_call *j, size_t old_bytes, size_t new_bytes);

bool json_store_prepare(struct json_call *j, const struct aggregate *a, struct json v,
                        struct json_store *s);
/* Settles the command. Everything that points into the old document becomes invalid. */
void json_store_commit(struct json_call *j, struct aggregate *a, struct json_store *s);
void json_store_cancel(struct json_call *j, struct json_store *s);
/* Both steps. */
bool json_store(struct json_call *j, struct aggregate *a, struct json v);

/* RedisJSON deletes the key of an emptied document, but valkey-json keeps it. The node does not
 * learn of that module if it is loaded after the handshake, or from an AOF without an RDB preamble.
 * If the primary adds to the root of a key that is missing here, it has kept the key. For such a
 * command, this stores the empty document again and looks the key up. */
bool json_store_emptied(struct json_call *j, struct aggregate *a, struct json empty,
                        struct json *root);
