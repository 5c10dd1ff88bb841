/* Operations on an aggregate of any type (object_type.h), and the limits that decide their
 * encodings.
 *
 * An object is small and fixed in place; what grows hangs off it. It knows its encoding, and its
 * size in memory without a walk, so a handler measures before and after a change for ks_changed().
 * One that is embedded in its entry (container.h) has size 0, and freeing it does nothing.
 * Objects are read and changed under their slot's lock only, by any lcore: no atomics. */
#pragma once
#include "keyspace.h"
#include "pace.h"

/* Of the configuration: hash-max-listpack-entries, … */
struct type_limits {
    int64_t hash_listpack_entries, hash_listpack_value_bytes;
    int64_t set_intset_entries;
    int64_t set_listpack_entries, set_listpack_value_bytes;
    int list_listpack_size, list_compress_depth;
    uint64_t stream_node_bytes; /* 0: no limit, of entries too */
    int64_t stream_node_entries;
    int64_t zset_listpack_entries, zset_listpack_value_bytes;
};
struct config;
struct type_limits type_limits_of(const struct config *config);

/* For keyspace_new(): by enum obj_type; NULL for strings and unused numbers. */
extern const struct object_ops *const object_ops[OBJ_TYPES];

/* Returns the name that TYPE replies, or NULL if no type has this number. */
const char *object_type_name(unsigned type);
size_t object_count(enum obj_type type, const void *object);
size_t object_mem_bytes(enum obj_type type, const void *object);
/* Returns an upper bound of the same without compression, to estimate the work of reading it. */
size_t object_expanded_bytes(enum obj_type type, const void *object);
enum obj_encoding object_encoding(enum obj_type type, const void *object);
/* Returns the name that OBJECT ENCODING shows. */
const char *object_encoding_name(enum obj_type type, enum obj_encoding encoding);

/* A copy of an aggregate (COPY); NULL: no memory. It must not change meanwhile. */
void *object_copy(enum obj_type type, const void *object, const struct pace *pace);
/* Frees about budget elements of one that nobody else knows; true: it is gone. */
bool object_free_some(enum obj_type type, void *object, uint32_t budget);
/* Frees one at once, which is for small ones and tests. */
void object_free(enum obj_type type, void *object);

/* Returns true, and describes the object in *value, if it is one block that an entry can embed. */
struct embedding;
bool object_embedding(enum obj_type type, const void *object, struct embedding *value);
/* Like ks_entry_object(), but embeds the object if possible. It then frees the original and sets
 * *object to NULL. */
struct entry *object_entry_new(struct ks *ks, const struct key *key, enum obj_type type,
                               void **object, int64_t expiry_ms);
/* [locked] After ks_changed(): replaces e, the key's entry, by one of the right size if its object
 * has outgrown it or shrunk. Returns the object's address. A lack of memory is harmless. */
void *object_refit(struct ks *ks, const struct key *key, const struct entry *e, void *object);
