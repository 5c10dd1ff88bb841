/* Lua 5.1's math library with Redis's random number generator. After math.randomseed(), every node
 * produces the same sequence, which scripts may rely on.
 *
 * Owner: the lcore of the state, whose scripts share one sequence (script_settings.h). */
#pragma once
#include <lua.h>

void lib_math_open(lua_State *L);
