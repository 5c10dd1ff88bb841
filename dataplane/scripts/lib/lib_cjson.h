/* cjson: values as JSON and back, as lua-cjson 2.1.0 in Redis does it, with its settings.
 *
 * Neither direction recurses in C: depth is bounded by encode_max_depth and decode_max_depth (1000
 * if no script changes them), and by the Lua stack in any case (8000 values).
 * Settings belong to the table of functions, so they hold for all scripts of a state.
 *
 * Owner: the lcore of the state. */
#pragma once
#include <lua.h>

/* Pushes the library's table. */
int lib_cjson_open(lua_State *L);
