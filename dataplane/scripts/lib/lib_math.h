/* math: Lua 5.1's library, with the random numbers of Redis: after math.randomseed() the same ones
 * everywhere, as scripts may rely on.
 *
 * Owner: the lcore of the state, whose scripts share one sequence. */
#pragma once
#include <lua.h>

void lib_math_open(lua_State *L);
