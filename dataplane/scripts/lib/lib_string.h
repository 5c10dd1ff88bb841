/* Lua 5.1's string library. The functions that can be slow are reimplemented so that they yield
 * (script_pace.h): pattern matching, rep, lower, upper, reverse and format. Results and errors
 * match Lua's.
 *
 * Owner: the lcore of the state. */
#pragma once
#include <lua.h>

/* Opens Lua's library and replaces those functions, also for method calls such as
 * "text":upper(). */
void lib_string_open(lua_State *L);
