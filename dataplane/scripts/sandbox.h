/* The Lua sandbox: the globals and libraries of Redis 7.0, all read-only. Scripts have no access to
 * files, modules, bytecode, finalizers or the debug library.
 *
 * Lua 5.1 has no read-only tables, so scripts get proxies: empty tables whose metatable forwards
 * reads to the real table and rejects writes. Functions that bypass metatables (next, rawget,
 * table.insert and others) are replaced by proxy-aware versions, so a script can neither modify a
 * proxy nor obtain the real table.
 *
 * Owner: the lcore of the state. All functions may raise a Lua memory error. */
#pragma once
#include <lua.h>

#define SANDBOX_READ_ONLY "Attempt to modify a readonly table"

/* Sets up a new state. Lua threads that are created afterwards inherit its globals. */
void sandbox_open(lua_State *L);
/* Replaces the table on top of the stack with a read-only proxy. */
void sandbox_protect(lua_State *L);
/* An __index metamethod that raises the "nonexistent global variable" error. */
int sandbox_no_such_global(lua_State *L);
/* Makes reading a missing field of the table on top of the stack an error. */
void sandbox_refuse_unknown(lua_State *L);
/* Pushes the real globals table, for lua_rawset(). */
void sandbox_push_globals(lua_State *L);
/* Pops a value and stores it as a global. Pass a table through sandbox_protect() first if scripts
 * must not modify it. */
void sandbox_set_global(lua_State *L, const char *name);

/* If the newly compiled function on top of the stack never assigns a global, makes the real globals
 * table its environment. Reading a global without the proxy takes half the time. Scans all of the
 * function's bytecode. */
void sandbox_optimize_globals(lua_State *L);

/* If the argument is a proxy, replaces it with the real table. For functions that bypass
 * metatables; the caller must not expose the real table to the script. */
void sandbox_unwrap_proxy(lua_State *L, int argument);
/* Returns true if the argument is a proxy. A raw write to a proxy would shadow the real table for
 * all scripts. */
bool sandbox_is_protected(lua_State *L, int argument);
/* Raises an error if the argument is a proxy. */
void sandbox_refuse_protected(lua_State *L, int argument);
