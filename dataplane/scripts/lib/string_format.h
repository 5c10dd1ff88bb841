/* string.format of Lua 5.1, which paces itself when there is much to copy or to quote. */
#pragma once
#include <lua.h>

int string_format(lua_State *L);
