/* Protected calls that catch errors, but not the abort of the run (SCRIPT KILL, shutdown, restart).
 * Owner: the lcore of the state. */
#pragma once
#include <lua.h>

/* Installs pcall(), xpcall(), the error handler and the coroutine wrappers in the globals table on
 * top of the stack. */
void protected_calls_open(lua_State *L);
/* Message handler for lua_pcall(): converts an error of any type to {err, source, line}. */
int caught_error(lua_State *L);
