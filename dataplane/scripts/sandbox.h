/* What a script sees of Lua: Redis 7.0's globals and libraries, none of which it can change.
 * Nothing reaches outside: no files, modules, bytecode, finalizers or debug library.
 *
 * Lua 5.1 has no tables that are read only. So a script is given proxies: empty tables that look
 * things up in the real one and refuse to be written to. Functions that pass by metatables (next,
 * rawget, table.insert …) are replaced by ones that know proxies, so a script neither changes a
 * proxy nor gets hold of what stands behind it.
 *
 * Owner: the lcore of the state. All may raise a Lua error for want of memory. */
#pragma once
#include <lua.h>
#include <stdbool.h>

#define SANDBOX_READ_ONLY "Attempt to modify a readonly table"

/* Fills a new state; threads that are made afterwards have its globals, too. */
void sandbox_open(lua_State *L);
/* Puts a proxy into the place of the table on top of the stack. */
void sandbox_protect(lua_State *L);
/* __index of tables whose other fields are an error. */
int sandbox_no_such_global(lua_State *L);
/* Such is the table on top of the stack from now on. */
void sandbox_refuse_unknown(lua_State *L);
/* The table behind the globals, for lua_rawset(). */
void sandbox_push_globals(lua_State *L);
/* Takes the value from the top of the stack. Tables are to be protected before. */
void sandbox_set_global(lua_State *L, const char *name);

/* Of a function that was just compiled, on top of the stack: one that assigns no globals finds them
 * without a proxy, which takes half the time. Looks at all of its code. */
void sandbox_optimize_globals(lua_State *L);

/* For functions that pass by metatables. If the argument is a proxy, the table behind it takes its
 * place; the script must not get hold of that. */
void sandbox_unwrap_proxy(lua_State *L, int argument);
/* Whether the argument is a proxy. A raw write to one would shadow the real table for all scripts.
 */
bool sandbox_is_protected(lua_State *L, int argument);
/* Raises an error if the argument is a proxy. */
void sandbox_refuse_protected(lua_State *L, int argument);
