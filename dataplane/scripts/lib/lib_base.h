/* Functions without a library that compile text or can take long: load, loadstring, unpack,
 * collectgarbage and tonumber. Results and errors are those of Redis. Bytecode is refused.
 *
 * Owner: the lcore of the state. */
#pragma once
#include <lua.h>
#include <stddef.h>

/* Puts them into the table of globals on top of the stack. */
void lib_base_open(lua_State *L);

/* As luaL_loadbuffer(), for any text of a script: paces itself, and keeps the name from the garbage
 * collection, which Lua 5.1 does not. */
int lib_base_load(lua_State *L, const char *text, size_t length, const char *name);
