/* The node's function libraries (rdb_load.h), stored as source code for replication and
 * persistence. Each lcore compiles the libraries that it runs (scripts/script_libraries.h). */
#pragma once
#include <stdint.h>
#include "outbuf.h"
#include "persistence_worker.h"
#include "rdb_load.h"
#include "slice.h"

/* Returns the name from the library's first line, or an empty slice if there is none. */
struct slice function_library_name(const struct function_library *library);
/* Applies FUNCTION LOAD, DELETE, FLUSH or RESTORE, as a primary sends it, to a set. Returns false
 * and changes nothing on failure; errno is ENOMEM, or EINVAL for any other command or an invalid
 * payload. */
bool functions_apply(struct function_set *set, const struct slice *argv, uint32_t argc);

/* Parses a FUNCTION DUMP payload: the body of an RDB file followed by the DUMP footer, which is not
 * validated here. Returns false on failure; errno is ENOMEM, or EINVAL for an invalid payload. */
bool functions_read(struct slice dump, struct function_library **first);

/* ---- the node's libraries ---- */
/* The next three functions must be called inside a write barrier or with the whole keyspace
 * locked. */
bool functions_apply_node(struct persistence_node *p, const struct slice *argv, uint32_t argc);
/* Takes ownership of `incoming` and adds its libraries, replacing those of the same names. With
 * `replace_all`, they replace all libraries. */
void functions_put(struct persistence_node *p, struct function_library *incoming, bool replace_all);
/* Replaces all libraries with the list `first` and takes ownership of it. */
void functions_replace(struct persistence_node *p, struct function_library *first);

/* Returns a counter that increases whenever the libraries change. Any thread. */
uint64_t functions_generation(const struct persistence_node *p);
/* A snapshot of the node's libraries, which holds a reference to each until functions_unuse(). Any
 * thread. */
struct functions_used {
    uint64_t generation;
    uint32_t count;
    struct function_library **libraries; /* do not follow their `next` pointers */
};
/* Returns false if out of memory. */
bool functions_use(struct persistence_node *p, struct functions_used *used);
/* The same for the libraries whose number (function_set.h) is above `additions`. */
[[nodiscard]] bool functions_use_newer(struct persistence_node *p, uint64_t additions,
                                       struct functions_used *used);
void functions_unuse(struct functions_used *used);

struct functions_removed {
    uint32_t count;
    uint64_t hashes[FUNCTION_REMOVALS_KEPT]; /* key_hash() of their names */
};
/* Lists the removals after the first *seen, and advances *seen. Returns false if they are too many
 * to list. In either case, the caller then sees the flag `removed` of those libraries. Any thread.
 */
[[nodiscard]] bool functions_removals(struct persistence_node *p, uint64_t *seen,
                                      struct functions_removed *removed);
/* Returns true if the node has a library with the same code. Any thread. */
bool functions_have(struct persistence_node *p, const struct function_library *like);

/* Takes ownership of the list and records it as the library's functions, or frees it if they are
 * already known. Any thread. */
void function_library_set_info(struct function_library *library, struct function_info *info);
/* Sets *flags to the enum script_flags of a function. Returns false if no function of that name is
 * known in the libraries whose number is above `additions`. Any thread. */
bool functions_flags(struct persistence_node *p, uint64_t additions, struct slice name,
                     uint32_t *flags);

struct functions_size {
    uint64_t libraries, functions, bytes;
};
/* Any thread. */
struct functions_size functions_size(struct persistence_node *p);

/* Appends the libraries in RDB format, as used in RDB files and by FUNCTION DUMP. Any thread. */
void functions_part(struct persistence_node *p, struct outbuf *out);
/* Appends a complete RDB file that contains only the libraries. Any thread. */
void functions_file(struct persistence_node *p, struct outbuf *out);
