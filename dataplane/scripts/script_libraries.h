/* Libraries of functions as one lcore has them compiled.
 *
 * The node keeps their code (persistence/functions.h); each lcore compiles it when it first needs a
 * function, and again when the node has others. To compile one is to run its code, which registers
 * its functions and may do nothing else (function_env.h). What came from a file or a primary and
 * does not compile has no functions here, and the log says so once.
 *
 * Owner: the lcore of the state. */
#pragma once
#include "command.h"
#include "rdb_load.h"
#include "script_state.h"

struct script_library;

struct script_function {
    struct compiled_script compiled; /* node.hash: of the name, whatever its case */
    struct script_function *next;    /* of its library */
    const struct script_library *library;
    bool described;
    size_t description_len;
    char description[];
};

struct script_library {
    struct script_library *next;
    struct script_state *state;
    struct function_library *source;   /* held */
    struct script_function *functions; /* as they were registered */
    uint32_t count;
    uint64_t steps; /* that it has taken to load */
};

/* The state has what the node has. False for state NULL. */
bool script_libraries_are_current(const struct call *c);
/* Makes it so, in pieces where the call runs in pieces. False: out of memory. */
bool script_libraries_follow(struct call *c);
/* Of the state; NULL: unknown. */
struct script_function *script_function_find(const struct script_state *state, struct slice name);
struct script_library *script_library_find(const struct script_state *state, struct slice name);
const struct script_library *script_libraries_first(const struct script_state *state);
uint32_t script_functions_count(const struct script_state *state);

/* ---- for FUNCTION LOAD and RESTORE, with the whole keyspace held ---- */
#define SCRIPT_LIBRARY_ERROR_SIZE 512
/* Not yet one of the state's. NULL: error says why, without a code. is_new: nobody has it yet, and
 * FUNCTION KILL may end it. */
struct script_library *script_library_compile(struct call *c, struct function_library *source,
                                              char error[SCRIPT_LIBRARY_ERROR_SIZE], bool is_new);
void script_library_free(struct script_library *library);
/* The first function of the list first that others have already: of that list, or of the state's
 * libraries, but for those in whose place they come; alone: in the place of all. NULL: none. */
const struct script_function *
script_libraries_clash(struct call *c, const struct script_library *first, bool alone);
/* They are the state's, in those places. */
void script_libraries_adopt(struct script_state *state, struct script_library *first, bool alone);

/* ---- for redis.register_function() ---- */
struct script_function_spec {
    struct slice name, description;
    bool described;
    uint32_t flags; /* enum script_flags */
    int function;   /* in the registry; the library's when it was added */
};
/* Of that very name. */
const struct script_function *script_library_function(const struct script_library *library,
                                                      struct slice name);
/* False: out of memory. */
bool script_library_add(struct script_library *library, const struct script_function_spec *said);

/* functions_inspect of persistence/functions.h. */
void script_libraries_inspect(struct function_library *first, bool brief);

/* For script_state.c. */
void script_libraries_free(struct script_state *state);
