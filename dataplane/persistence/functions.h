/* Libraries of functions as the node keeps them (rdb_load.h): as they came, for its replicas and
 * files. Each lcore compiles those that it runs (scripts/script_libraries.h). */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "outbuf.h"
#include "persistence_worker.h"
#include "rdb_load.h"
#include "slice.h"

/* As its first line says; empty: it does not. */
struct slice function_library_name(const struct function_library *library);
/* argv: FUNCTION LOAD, DELETE, FLUSH or RESTORE as a primary sends it. False: nothing has changed,
 * and errno is ENOMEM, or EINVAL for any other command. */
bool functions_apply(struct function_library **first, const struct slice *argv, uint32_t argc);

/* What FUNCTION DUMP gives: the middle of an RDB file, and the footer of DUMP, which is not looked
 * at. False: errno is ENOMEM, or EINVAL if it is something else. */
bool functions_read(struct slice dump, struct function_library **first);

/* ---- of the node ---- */
/* These three inside a write barrier, or with the whole keyspace locked. */
bool functions_apply_node(struct persistence_node *p, const struct slice *argv, uint32_t argc);
/* Those that are coming become the node's, in the place of ones of their names; alone: of all. */
void functions_put(struct persistence_node *p, struct function_library *coming, bool alone);
/* first becomes the node's. */
void functions_replace(struct persistence_node *p, struct function_library *first);

/* Goes up whenever the libraries are others. Any thread. */
uint64_t functions_generation(const struct persistence_node *p);
/* The node's libraries at one instant, for as long as somebody uses them. Any thread. */
struct functions_used {
    uint64_t generation;
    uint32_t count;
    struct function_library **libraries; /* their next is not for the user */
};
/* False: out of memory. */
bool functions_use(struct persistence_node *p, struct functions_used *used);
void functions_unuse(struct functions_used *used);

/* Runs the code of those libraries of a list that nobody has looked at, so that it is known at once
 * which functions they have. Any thread, in one go; brief: one that an lcore waits for, which
 * leaves out what takes long. Whoever can run code has left it here. NULL: nobody. */
extern void (*functions_inspect)(struct function_library *first, bool brief);
/* Takes said over, unless that of the library is known. Any thread. */
void function_library_set_info(struct function_library *library, struct function_said *said);
/* enum script_flags of one of the node's functions. Any thread. False: none of that name is known.
 */
bool functions_flags(struct persistence_node *p, struct slice name, uint32_t *flags);

struct functions_size {
    uint64_t libraries, functions, bytes;
};
/* Any thread. */
struct functions_size functions_size(struct persistence_node *p);

/* The part of an RDB file that has them, which FUNCTION DUMP gives, too. Any thread. */
void functions_part(struct persistence_node *p, struct outbuf *out);
/* An RDB file of them and nothing else, behind what out has. Any thread. */
void functions_file(struct persistence_node *p, struct outbuf *out);
