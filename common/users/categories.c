#include "categories.h"

const char *const acl_category_names[ACL_CATEGORIES] = {
    "keyspace", "read",        "write",      "set",         "sortedset", "list",  "hash", "string",
    "bitmap",   "hyperloglog", "geo",        "stream",      "pubsub",    "admin", "fast", "slow",
    "blocking", "dangerous",   "connection", "transaction", "scripting", "bloom", "json"};

uint32_t acl_category_find(struct slice name)
{
    for (unsigned i = 0; i < ACL_CATEGORIES; i++) {
        if (slice_equal_word(name, acl_category_names[i]))
            return 1u << i;
    }
    return 0;
}
