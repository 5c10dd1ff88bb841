/* Finding scripts and functions, compiled for the lcore of the call, which owns them. */
#pragma once
#include "command.h"
#include "script_state.h"

#define SCRIPT_UNKNOWN "NOSCRIPT No matching script. Please use EVAL."

/* Of the lcore; made at its first use. NULL: an error was replied. */
struct script_state *call_script_state(struct call *c);
/* By its text, which is kept, or by its digest. pin: it is never evicted (script_store.h).
 * NULL: an error was replied. */
struct compiled_script *call_script_by_text(struct call *c, struct slice text, bool pin);
struct compiled_script *call_script_by_sha(struct call *c, struct slice sha);
/* This lcore has compiled the node's libraries of functions. False: an error was replied. */
bool call_libraries_follow(struct call *c);
