/* The name index of a large object: a hash trie from the hashes of names to member numbers.
 * Removing a member renumbers only the last one, so every change touches at most two entries.
 * Ownership and failures are as in json_node.h. */
#pragma once
#include "json_node.h"

struct json_index_entry {
    uint32_t hash, member;
};

/* Returns *count entries, which include all those with the hash. */
const struct json_index_entry *json_index_bucket(const struct json_node *object, uint32_t hash,
                                                 size_t *count);
bool json_index_add(struct json_work *w, struct json_node **object, struct json_index_entry entry);
/* The entry must exist. */
bool json_index_remove(struct json_work *w, struct json_node **object,
                       struct json_index_entry entry);
