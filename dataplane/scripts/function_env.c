#include "function_env.h"
#include <lauxlib.h>
#include <string.h>
#include "function_register.h"
#include "redis_api.h"
#include "registry.h"
#include "sandbox.h"
#include "script_run.h"

/* Its address is the registry key. */
static char environment;

static bool is_one_of(const char *const *names, const char *name)
{
    while (*names && strcmp(*names, name) != 0)
        names++;
    return *names != NULL;
}

/* Replaces the proxy on top of the stack with the real table. */
static void unwrap_proxy(lua_State *L)
{
    luaL_getmetafield(L, -1, "__index");
    lua_replace(L, -2);
}

/* Copies the fields of the table at index from, except those in names, to the table on top of the
 * stack. All keys must be strings. */
static void copy_except(lua_State *L, int from, const char *const *names)
{
    lua_pushnil(L);
    while (lua_next(L, from) != 0) {
        lua_pushvalue(L, -2);
        lua_insert(L, -2);
        if (is_one_of(names, lua_tostring(L, -2)))
            lua_pop(L, 2);
        else
            lua_rawset(L, -4);
    }
}

/* Pushes the copy of EVAL's table, at index from, that running functions see. */
static void push_api_to_run(lua_State *L, int from, enum api_table table)
{
    static const char *const eval[] = {"breakpoint", "debug", "replicate_commands", NULL};
    lua_newtable(L);
    copy_except(L, from, eval);
    redis_api_add_versions(L, table);
    sandbox_protect(L);
}

/* Pushes the table that a loading library sees. from is the index of EVAL's table. */
static void push_api_to_load(lua_State *L, int from, enum api_table table)
{
    static const char *const names[] = {"log",        "LOG_DEBUG",   "LOG_VERBOSE",
                                        "LOG_NOTICE", "LOG_WARNING", NULL};
    lua_newtable(L);
    for (const char *const *name = names; *name; name++) {
        lua_getfield(L, from, *name);
        lua_setfield(L, -2, *name);
    }
    lua_pushcfunction(L, function_register);
    lua_setfield(L, -2, "register_function");
    redis_api_add_versions(L, table);
    sandbox_refuse_unknown(L);
    sandbox_protect(L);
}

/* Sets "redis" or "server" in the globals of running functions and of loading libraries, which are
 * at these indexes. */
static void api_set(lua_State *L, enum api_table table, int running, int loading)
{
    const char *name = redis_api_name(table);
    lua_getglobal(L, name);
    unwrap_proxy(L);
    int from = lua_gettop(L);
    push_api_to_run(L, from, table);
    lua_setfield(L, running, name);
    push_api_to_load(L, from, table);
    lua_setfield(L, loading, name);
    lua_pop(L, 1);
}

/* The environment's __index. Upvalues: the globals of running functions, and of loading
 * libraries. */
static int look_up(lua_State *L)
{
    const struct script_run *run = script_state_of(L)->running;
    lua_pushvalue(L, 2);
    lua_rawget(L, run && run->loading ? lua_upvalueindex(2) : lua_upvalueindex(1));
    return lua_isnil(L, -1) ? sandbox_no_such_global(L) : 1;
}

static void make(lua_State *L)
{
    static const char *const own[] = {"KEYS", "ARGV", "_G", "__redis__err__handler", NULL};
    int base = lua_gettop(L), eval = base + 1, loading = base + 2, running = base + 3;
    lua_pushvalue(L, LUA_GLOBALSINDEX);
    unwrap_proxy(L);
    lua_newtable(L);
    lua_newtable(L);
    copy_except(L, eval, own);
    api_set(L, API_REDIS, running, loading);
    api_set(L, API_SERVER, running, loading);
    sandbox_refuse_unknown(L);
    lua_pushvalue(L, running);
    sandbox_protect(L); /* the environment */
    lua_pushvalue(L, -1);
    lua_setfield(L, running, "_G");
    lua_getmetatable(L, -1);
    lua_pushvalue(L, running);
    lua_pushvalue(L, loading);
    lua_pushcclosure(L, look_up, 2);
    lua_setfield(L, -2, "__index");
    lua_pop(L, 1);
    script_state_of(L)->function_env = lua_topointer(L, -1);
    registry_set(L, &environment);
    lua_settop(L, base);
}

void function_env_push(lua_State *L)
{
    luaL_checkstack(L, 16, "cannot create the function environment");
    for (;;) {
        registry_get(L, &environment);
        if (!lua_isnil(L, -1))
            return;
        lua_pop(L, 1);
        make(L);
    }
}
