/* Lua 5.1's library of strings, with what can take long written anew so that it paces itself:
 * patterns, rep, lower, upper, reverse, format. Results and errors are Lua's own.
 *
 * Owner: the lcore of the state. */
#pragma once
#include <lua.h>

/* Opens Lua's library and replaces those functions in it; also serves "text":upper(). */
void lib_string_open(lua_State *L);
