/* Function libraries (rdb_load.h) in the order of their addition, with an index by name. Adding,
 * finding or removing one takes constant time. A library can be in only one set, and only once.
 *
 * Owner: one thread at a time. All zero is an empty set. */
#pragma once
#include <stdint.h>
#include "chain_table.h"
#include "slice.h"

struct function_library;

constexpr uint32_t FUNCTION_REMOVALS_KEPT = 256;

struct function_set {
    struct function_library *first, *last;
    struct chain_table by_name; /* the hash is key_hash() of the name */
    uint64_t additions, removals;
    /* The name hashes of the latest removals, at their number modulo the size. */
    uint64_t removed_hashes[FUNCTION_REMOVALS_KEPT];
};

/* Returns nullptr if there is no such library. */
struct function_library *function_set_find(const struct function_set *set, struct slice name);
/* Returns the first library whose number is above `additions`, or nullptr. The others follow it. */
struct function_library *function_set_newer(const struct function_set *set, uint64_t additions);

/* Appends the library, and takes over the caller's reference. */
void function_set_add(struct function_set *set, struct function_library *library);
/* Marks the library as removed, and releases the set's reference. */
void function_set_remove(struct function_set *set, struct function_library *library);
/* Removes all libraries. The set then holds no memory. */
void function_set_clear(struct function_set *set);
