/* The bit library: 32-bit operations, as in Redis.
 *
 * Owner: the lcore of the state. */
#pragma once
#include <lua.h>

/* Pushes the library's table. */
int lib_bit_open(lua_State *L);
