/* redis.register_function(), which a library calls while it is loading.
 * Owner: the lcore of the state. */
#pragma once
#include <lua.h>

int function_register(lua_State *L);
