/* Lua 5.1's table library, reimplemented so that it yields on large tables (script_pace.h).
 * Results, errors and the order of comparisons match Lua's, so sort() orders equal elements the
 * same way.
 *
 * Owner: the lcore of the state. */
#pragma once
#include <lua.h>

void lib_table_open(lua_State *L);
