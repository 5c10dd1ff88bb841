/* The global environment of function libraries. While a library is loading, it sees only a "redis"
 * table with register_function(), log() and constants. When its functions run, they see the globals
 * of EVAL scripts, except KEYS, ARGV and the EVAL-only functions. Both views are read-only.
 *
 * Owner: the lcore of the state. */
#pragma once
#include <lua.h>

/* Pushes the environment. The first call builds it from the current globals of EVAL scripts. May
 * raise a Lua memory error. */
void function_env_push(lua_State *L);
