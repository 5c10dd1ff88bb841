/* The "redis" table that scripts see.
 * Owner: the lcore of the state. */
#pragma once
#include <lua.h>

/* Installs the table. Call it after sandbox_open(). May raise a Lua memory error. */
void redis_api_open(lua_State *L);
