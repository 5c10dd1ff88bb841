/* One lcore's compiled copies of the function libraries.
 *
 * The node stores the source code (persistence/functions.h). Each lcore compiles it when it first
 * needs a function, and catches up whenever the node's libraries have changed, with work in
 * proportion to the changes. Compiling a library
 * runs its top-level code, which can do little but register functions (function_env.h). A library
 * from a file or a primary that fails to compile is kept without functions, and logged once.
 *
 * Owner: the lcore of the state. */
#pragma once
#include "command.h"
#include "rdb_load.h"
#include "script_library_list.h"
#include "script_state.h"

struct persistence_node;
struct script_library;

struct script_function {
    struct compiled_script compiled; /* node.hash: case-insensitive hash of the name */
    struct script_function *next;    /* in the same library */
    const struct script_library *library;
    bool described;
    size_t description_len;
    char description[];
};

struct script_library {
    struct script_library *next, *previous; /* script_library_list.h */
    struct chain_node by_name;
    struct script_state *state;
    struct function_library *source;   /* holds a reference */
    struct script_function *functions; /* in registration order */
    struct script_function *last_function;
    struct chain_table *registered; /* its functions by name, only while it is loading */
    uint32_t count;
    uint64_t steps; /* Lua instructions executed while loading */
};

/* Returns true if the lcore has compiled the node's current libraries; false also if it has no Lua
 * state yet. */
bool script_libraries_are_current(const struct call *c);
/* Brings the lcore's libraries up to date with the node's. Yields if the call is time-sliced.
 * Returns false if out of memory. */
bool script_libraries_follow(struct call *c);
/* Drops the libraries that the node no longer has, but compiles none and does not yield. */
void script_libraries_prune(struct script_state *state, struct persistence_node *p);
/* Lookups by name, which return NULL if there is no match. Only function names ignore case. */
struct script_function *script_function_find(const struct script_state *state, struct slice name);
struct script_library *script_library_find(const struct script_state *state, struct slice name);
const struct script_library *script_libraries_first(const struct script_state *state);
uint32_t script_libraries_count(const struct script_state *state);
uint32_t script_functions_count(const struct script_state *state);
/* Returns the enum script_flags of the node's function of that name, or SCRIPT_PLAIN if it is not
 * known. The lcore's libraries need not be current. */
uint32_t script_function_flags(const struct call *c, struct slice name);

/* ---- for FUNCTION LOAD and RESTORE, which hold the whole keyspace ---- */
#define SCRIPT_LIBRARY_ERROR_SIZE 512
/* Compiles a library without adding it to the state. On failure, returns NULL and writes the
 * reason, without an error code, to error. is_new: the node has not accepted the library yet, so
 * FUNCTION KILL may abort the load. */
struct script_library *script_library_compile(struct call *c, struct function_library *source,
                                              char error[SCRIPT_LIBRARY_ERROR_SIZE], bool is_new);
void script_library_free(struct script_library *library);
/* Returns the first function in the list whose name is already taken, or NULL. It checks
 * the list itself and those of the state's libraries that the list does not replace. replace_all:
 * the list replaces all of them, not only those with the same name. */
const struct script_function *
script_libraries_clash(struct call *c, const struct script_library_list *list, bool replace_all);
/* Transfers the list to the state, and frees the libraries that it replaces. */
void script_libraries_adopt(struct script_state *state, struct script_library_list *list,
                            bool replace_all);

/* ---- for redis.register_function() ---- */
struct script_function_spec {
    struct slice name, description;
    bool described;
    uint32_t flags; /* enum script_flags */
    int function;   /* registry reference; the library owns it once the function is added */
};
/* Finds a function of the loading library by its exact, case-sensitive name. Returns NULL if there
 * is none. */
const struct script_function *script_library_function(const struct script_library *library,
                                                      struct slice name);
/* Adds a function to the library. Returns false if out of memory. */
bool script_library_add(struct script_library *library, const struct script_function_spec *spec);

/* Implements upcalls.functions_inspect. Any thread: it uses a temporary state. */
void script_libraries_inspect(struct function_library *first, bool brief);

/* Frees the state's libraries; for script_state_free(). */
void script_libraries_free(struct script_state *state);
