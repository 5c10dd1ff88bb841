/* Compiled libraries (script_libraries.h) in order, with an index by name: those of an lcore, or
 * those that a command is about to install. A library can be in one list at a time.
 *
 * Owner: the lcore of the libraries. All zero is an empty list, which holds no memory. */
#pragma once
#include "chain_table.h"
#include "slice.h"

struct script_library;

struct script_library_list {
    struct script_library *first, *last;
    struct chain_table by_name; /* the hash is key_hash() of the name */
};

void script_library_list_add(struct script_library_list *list, struct script_library *library);
void script_library_list_remove(struct script_library_list *list, struct script_library *library);
/* Removes and returns the first library, or nullptr. */
struct script_library *script_library_list_take(struct script_library_list *list);
/* Returns nullptr if there is no such library. */
struct script_library *script_library_list_find(const struct script_library_list *list,
                                                struct slice name);
