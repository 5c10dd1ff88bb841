#include "function_env.h"
#include <lauxlib.h>
#include <stdbool.h>
#include <string.h>
#include "function_register.h"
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

/* Pushes the real "redis" table of EVAL scripts, then the copy that running functions see. */
static void push_redis(lua_State *L)
{
    static const char *const eval[] = {"breakpoint", "debug", "replicate_commands", NULL};
    lua_getglobal(L, "redis");
    unwrap_proxy(L);
    lua_newtable(L);
    copy_except(L, lua_gettop(L) - 1, eval);
    sandbox_protect(L);
}

/* Pushes the "redis" table that a loading library sees. from is the index of EVAL's table. */
static void push_redis_to_load(lua_State *L, int from)
{
    static const char *const names[] = {
        "log",         "LOG_DEBUG",     "LOG_VERBOSE",       "LOG_NOTICE",
        "LOG_WARNING", "REDIS_VERSION", "REDIS_VERSION_NUM", NULL};
    lua_newtable(L);
    for (const char *const *name = names; *name; name++) {
        lua_getfield(L, from, *name);
        lua_setfield(L, -2, *name);
    }
    lua_pushcfunction(L, function_register);
    lua_setfield(L, -2, "register_function");
    sandbox_refuse_unknown(L);
    sandbox_protect(L);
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
    static const char *const own[] = {"KEYS", "ARGV", "redis", "_G", "__redis__err__handler", NULL};
    int base = lua_gettop(L);
    lua_pushvalue(L, LUA_GLOBALSINDEX);
    unwrap_proxy(L);
    push_redis(L);   /* base + 2: EVAL's "redis"; base + 3: the copy */
    lua_newtable(L); /* base + 4 */
    copy_except(L, base + 1, own);
    lua_pushvalue(L, base + 3);
    lua_setfield(L, -2, "redis");
    sandbox_refuse_unknown(L);
    lua_pushvalue(L, -1);
    sandbox_protect(L); /* base + 5: the environment */
    lua_pushvalue(L, -1);
    lua_setfield(L, base + 4, "_G");
    lua_getmetatable(L, -1);
    lua_pushvalue(L, base + 4);
    lua_createtable(L, 0, 1);
    push_redis_to_load(L, base + 2);
    lua_setfield(L, -2, "redis");
    lua_pushcclosure(L, look_up, 2);
    lua_setfield(L, -2, "__index");
    lua_pop(L, 1);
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
