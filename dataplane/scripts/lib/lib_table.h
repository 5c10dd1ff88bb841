/* Lua 5.1's library of tables, written anew so that long tables do not hold the lcore up. Order of
 * comparisons, results and errors are Lua's own: what sort() makes of equal elements is the same.
 *
 * Owner: the lcore of the state. */
#pragma once
#include <lua.h>

void lib_table_open(lua_State *L);
