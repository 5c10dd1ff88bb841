/* The Lua globals that reach the node: "redis", Valkey's "server", and "os".
 *
 * "server" has the functions of "redis", and also Valkey's constants. It is a separate table, so
 * that scripts which test for redis.SERVER_NAME still take the node for Redis.
 *
 * Owner: the lcore of the state. Functions with a lua_State may raise a Lua memory error. */
#pragma once
#include <lua.h>

struct script_state;

enum api_table { API_REDIS, API_SERVER };

/* Sets the globals, all read-only. Call it after sandbox_open(). */
void redis_api_open(lua_State *L);
/* Returns the name of the table's global. */
const char *redis_api_name(enum api_table table);
/* Sets the version constants in the real table on top of the stack. */
void redis_api_add_versions(lua_State *L, enum api_table table);
