/* Yield points for C code that works for a script, where Lua's hooks do not run: pattern matching,
 * sorting, JSON.
 *
 * Such code calls script_pace() in its loops. The call raises a Lua error if the script must abort,
 * so the caller must not hold memory that only it would free. The call may also yield to other
 * commands, including scripts that use the same Lua state: do not keep a pointer across it that
 * garbage collection or another Lua thread could invalidate.
 *
 * Owner: the lcore of the state. */
#pragma once
#include <lua.h>
#include <stdint.h>

/* Accounts for work done. A step is about 10 ns: one character compared or one element moved. */
void script_pace(lua_State *L, uint32_t steps);
