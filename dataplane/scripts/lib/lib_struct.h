/* The struct library, as in Redis: pack, unpack and size convert between Lua values and C
 * structures in strings.
 *
 * Owner: the lcore of the state. */
#pragma once
#include <lua.h>

/* Pushes the library's table. */
int lib_struct_open(lua_State *L);
