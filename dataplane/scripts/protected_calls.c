#include "protected_calls.h"
#include <lauxlib.h>
#include "lua_values.h"
#include "sandbox.h"
#include "script_guard.h"
#include "script_run.h"
#include "script_state.h"
#include "script_yield.h"

/* Pops a value into a field of the error table at index 1, bypassing any metatable that the script
 * has set. */
static void set_raw(lua_State *L, const char *name)
{
    lua_pushstring(L, name);
    lua_insert(L, -2);
    lua_rawset(L, 1);
}

int caught_error(lua_State *L)
{
    lua_Debug at;
    lua_settop(L, 1); /* scripts can call it, with any number of arguments */
    if (sandbox_is_protected(L, 1)) {
        lua_pushliteral(L, SANDBOX_READ_ONLY);
        lua_replace(L, 1);
    }
    bool known = lua_getstack(L, 1, &at) && lua_getinfo(L, "Sl", &at);
    if (known && *at.what == 'C')
        known = lua_getstack(L, 2, &at) && lua_getinfo(L, "Sl", &at);
    if (!lua_istable(L, 1)) {
        lua_createtable(L, 0, 3);
        lua_pushliteral(L, "ERR ");
        lua_getglobal(L, "tostring");
        lua_pushvalue(L, 1);
        lua_call(L, 1, 1);
        lua_concat(L, 2);
        lua_setfield(L, -2, "err");
        lua_replace(L, 1);
    }
    if (known) {
        lua_pushstring(L, at.source);
        set_raw(L, "source");
        lua_pushinteger(L, at.currentline);
        set_raw(L, "line");
    }
    lua_settop(L, 1);
    return 1;
}

/* Raises the error again if the run must abort: a script may not catch that. */
static void rethrow_abort(lua_State *L)
{
    struct script_run *run = script_state_of(L)->running;
    if (run)
        script_run_check(run, L);
}

/* Since Redis 7.0, command errors are tables. pcall() still returns their text, for
 * compatibility. */
static int base_pcall(lua_State *L)
{
    luaL_checkany(L, 1);
    if (lua_pcall(L, lua_gettop(L) - 1, LUA_MULTRET, 0) == 0) {
        lua_pushboolean(L, true);
        lua_insert(L, 1);
        return lua_gettop(L);
    }
    rethrow_abort(L);
    if (lua_istable(L, -1)) {
        lua_getfield(L, -1, "err"); /* if not a string, it is an extra result, as in Redis */
        if (lua_isstring(L, -1))
            lua_replace(L, -2);
    }
    lua_pushboolean(L, false);
    lua_insert(L, 1);
    return lua_gettop(L);
}

/* Calls the script's xpcall() handler, the upvalue, unless the run must abort. An abort may be
 * raised inside a hook, where hooks are disabled and nothing could interrupt the handler. */
static int handle_error(lua_State *L)
{
    const struct script_run *run = script_state_of(L)->running;
    if (run && run->end != SCRIPT_CONTINUES)
        return 1;
    lua_pushvalue(L, lua_upvalueindex(1));
    lua_insert(L, 1);
    lua_call(L, 1, 1);
    return 1;
}

static int base_xpcall(lua_State *L)
{
    luaL_checkany(L, 2);
    lua_settop(L, 2);
    lua_pushcclosure(L, handle_error, 1);
    lua_insert(L, 1);
    int error = lua_pcall(L, 0, LUA_MULTRET, 1);
    rethrow_abort(L);
    lua_pushboolean(L, error == 0);
    lua_replace(L, 1);
    return lua_gettop(L);
}

/* Upvalue: the original load(), which returns the errors of its reader function. */
static int base_load(lua_State *L)
{
    int results = lua_tocfunction(L, lua_upvalueindex(1))(L);
    rethrow_abort(L);
    return results;
}

/* Lua grows a coroutine's stack for the arguments, which start at first, before it checks the
 * coroutine's status, and raises a memory error on the coroutine. For a suspended one the panic
 * function passes that on to L (script_state.c). An active one cannot be resumed and gets no
 * arguments: the error would unwind to its own, older protected call. */
static void resume_prepare(lua_State *L, lua_State *coroutine, int first)
{
    lua_Debug at;
    script_guard(L, coroutine);
    if (lua_status(coroutine) == 0 && lua_getstack(coroutine, 0, &at))
        lua_settop(L, first - 1);
    script_state_of(L)->resumer = L;
}

/* Upvalues: the coroutine, at the index that Lua's wrapper expects, and that wrapper. */
static int wrapped_resume(lua_State *L)
{
    resume_prepare(L, lua_tothread(L, lua_upvalueindex(1)), 1);
    return lua_tocfunction(L, lua_upvalueindex(2))(L);
}

/* Upvalue: the original coroutine.wrap(). */
static int coroutine_wrap(lua_State *L)
{
    lua_tocfunction(L, lua_upvalueindex(1))(L);
    lua_getupvalue(L, -1, 1);
    lua_insert(L, -2);
    lua_pushcclosure(L, wrapped_resume, 2);
    return 1;
}

/* Upvalue: the original coroutine.resume(). */
static int coroutine_resume(lua_State *L)
{
    luaL_argcheck(L, lua_tothread(L, 1), 1, "coroutine expected");
    resume_prepare(L, lua_tothread(L, 1), 2);
    lua_pushvalue(L, lua_upvalueindex(1));
    lua_insert(L, 1);
    lua_call(L, lua_gettop(L) - 1, LUA_MULTRET);
    rethrow_abort(L);
    return lua_gettop(L);
}

/* Returns nil for the script itself, although it runs on its own Lua thread. */
static int coroutine_running(lua_State *L)
{
    struct script_run *run = script_state_of(L)->running;
    if (run && run->thread == L)
        lua_pushnil(L);
    else
        lua_pushthread(L);
    return 1;
}

void protected_calls_open(lua_State *L)
{
    lua_pushcfunction(L, base_pcall);
    lua_setfield(L, -2, "pcall");
    lua_pushcfunction(L, base_xpcall);
    lua_setfield(L, -2, "xpcall");
    lua_getfield(L, -1, "load");
    lua_pushcclosure(L, base_load, 1);
    lua_setfield(L, -2, "load");
    lua_pushcfunction(L, caught_error); /* scripts see it in Redis, too */
    lua_setfield(L, -2, "__redis__err__handler");
    lua_getfield(L, -1, "coroutine");
    lua_getfield(L, -1, "resume");
    lua_pushcclosure(L, coroutine_resume, 1);
    lua_setfield(L, -2, "resume");
    lua_getfield(L, -1, "wrap");
    lua_pushcclosure(L, coroutine_wrap, 1);
    lua_setfield(L, -2, "wrap");
    lua_pushcfunction(L, coroutine_running);
    lua_setfield(L, -2, "running");
    lua_pop(L, 1);
}
