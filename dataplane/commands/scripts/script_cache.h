/* Finds scripts and functions, and compiles them on demand.
 * Owner: the lcore of the call, which also owns the results. */
#pragma once
#include "command.h"
#include "script_state.h"

#define SCRIPT_UNKNOWN "NOSCRIPT No matching script. Please use EVAL."

/* Returns the lcore's Lua state, creating it on first use, or NULL after replying with an error. */
struct script_state *call_script_state(struct call *c);
/* Find a script by its text, which is added to the cache, or by its digest. pin exempts it from
 * eviction (script_store.h). Both return NULL after replying with an error. */
struct compiled_script *call_script_by_text(struct call *c, struct slice text, bool pin);
struct compiled_script *call_script_by_sha(struct call *c, struct slice sha);
/* Brings the lcore's compiled libraries up to date. Returns false after replying with an error. */
bool call_libraries_follow(struct call *c);
