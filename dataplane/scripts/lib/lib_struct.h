/* struct: C structures packed into strings and read from them, as in Redis: pack, unpack, size.
 *
 * Owner: the lcore of the state. */
#pragma once
#include <lua.h>

/* Pushes the library's table. */
int lib_struct_open(lua_State *L);
