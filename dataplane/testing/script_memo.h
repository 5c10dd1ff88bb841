/* A value that survives a script's rollback, so that a test's rerun can differ from its first run.
 * The Lua function memo(value) stores a number, a boolean or nil, and returns the previous value.
 */
#pragma once
#include "sandbox.h"
#include "script_state.h"

static inline int script_memo_exchange(lua_State *L)
{
    lua_settop(L, 1);
    lua_pushvalue(L, lua_upvalueindex(1));
    lua_insert(L, 1);
    lua_replace(L, lua_upvalueindex(1));
    return 1;
}

/* Call it before the state loads its first library. */
static inline void script_memo_open(lua_State *L)
{
    lua_pushnil(L);
    lua_pushcclosure(L, script_memo_exchange, 1);
    sandbox_set_global(L, "memo");
}

static inline void script_memo_install(struct worker *w)
{
    if (!w->scripts)
        w->scripts = script_state_new();
    script_memo_open(w->scripts->L);
}
