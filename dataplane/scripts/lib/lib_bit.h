/* bit: operations on 32 bits, as in Redis.
 *
 * Owner: the lcore of the state. */
#pragma once
#include <lua.h>

/* Pushes the library's table. */
int lib_bit_open(lua_State *L);
