/* cmsgpack: values as MessagePack and back, as in Redis: pack, unpack, unpack_one, unpack_limit.
 *
 * Tables are packed up to 16 deep, deeper ones as nil. Data may be nested as deep as the Lua stack
 * has room for, which takes none of C's.
 *
 * Owner: the lcore of the state. */
#pragma once
#include <lua.h>

/* Pushes the library's table. */
int lib_cmsgpack_open(lua_State *L);
