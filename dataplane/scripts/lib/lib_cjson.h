/* The cjson library: JSON encoding and decoding, compatible with lua-cjson 2.1.0 in Redis,
 * including its settings.
 *
 * Neither direction recurses in C. Depth is limited by encode_max_depth and decode_max_depth (1000
 * by default), and always by the Lua stack (8000 values). The settings belong to the library table,
 * so they apply to all later scripts of a state (script_settings.h).
 *
 * Owner: the lcore of the state. */
#pragma once
#include <lua.h>

/* Pushes the library's table. */
int lib_cjson_open(lua_State *L);
