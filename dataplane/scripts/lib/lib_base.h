/* Replacements for the base functions that compile code or can be slow: load, loadstring, unpack,
 * collectgarbage and tonumber. Results and errors match Redis. Bytecode is rejected.
 *
 * Owner: the lcore of the state. */
#pragma once
#include <lua.h>
#include <stddef.h>

/* Installs the functions in the globals table on top of the stack. */
void lib_base_open(lua_State *L);

/* Like luaL_loadbuffer(), but safe for any script text: it may yield (script_pace.h), rejects
 * bytecode, and protects the chunk name from garbage collection, which Lua 5.1 does not. */
int lib_base_load(lua_State *L, const char *text, size_t length, const char *name);
