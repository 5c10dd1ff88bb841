/* The cmsgpack library, as in Redis: pack, unpack, unpack_one and unpack_limit.
 *
 * Tables are packed up to 16 levels deep; deeper ones become nil. Unpacking does not recurse in C,
 * and its depth is limited by the Lua stack.
 *
 * Owner: the lcore of the state. */
#pragma once
#include <lua.h>

/* Pushes the library's table. */
int lib_cmsgpack_open(lua_State *L);
