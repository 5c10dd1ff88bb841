/* string.format() of Lua 5.1, which yields while it copies or quotes long strings. */
#pragma once
#include <lua.h>

int string_format(lua_State *L);
