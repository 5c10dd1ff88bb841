#include "redis_api.h"
#include <lauxlib.h>
#include <stdio.h>
#include <string.h>
#include "aof_resume.h"
#include "clock.h"
#include "gate.h"
#include "log.h"
#include "lua_values.h"
#include "registry.h"
#include "sandbox.h"
#include "script_call.h"
#include "script_lines.h"
#include "script_pace.h"
#include "script_run.h"
#include "version.h"

/* ---- redis.call(), redis.pcall() ---- */

#define REPL_AOF 1
#define REPL_REPLICA 2

static int raise(lua_State *L, const char *text)
{
    lua_push_error(L, text);
    return lua_error(L);
}

static struct script_run *run_of(lua_State *L, const char *name)
{
    struct script_run *run = script_state_of(L)->running;
    if (!run) {
        char text[128];
        snprintf(text, sizeof(text), "%s can only be called inside a script invocation", name);
        raise(L, text);
    }
    return run;
}

static int api_call(lua_State *L)
{
    struct script_run *run = run_of(L, "redis.call/pcall");
    return script_call(run, L) ? lua_error(L) : 1;
}

static int api_pcall(lua_State *L)
{
    struct script_run *run = run_of(L, "redis.call/pcall");
    script_call(run, L);
    return 1;
}

/* ---- other functions ---- */

static int api_error_reply(lua_State *L)
{
    if (lua_gettop(L) != 1 || lua_type(L, 1) != LUA_TSTRING) {
        lua_push_error(L, "wrong number or type of arguments");
        return 1;
    }
    const char *text = lua_tostring(L, 1);
    lua_push_error(L, *text == '-' ? text : lua_pushfstring(L, "-%s", text));
    return 1;
}

static int api_status_reply(lua_State *L)
{
    if (lua_gettop(L) != 1 || lua_type(L, 1) != LUA_TSTRING) {
        lua_push_error(L, "wrong number or type of arguments");
        return 1;
    }
    lua_createtable(L, 0, 1);
    lua_pushvalue(L, 1);
    lua_setfield(L, -2, "ok");
    return 1;
}

/* The cost of one chunk of script_digest_paced(). */
#define DIGEST_STEPS 6000

static void pace_digest(void *L)
{
    script_pace(L, DIGEST_STEPS);
}

static int api_sha1hex(lua_State *L)
{
    char sha[SCRIPT_SHA_LEN + 1];
    size_t len;
    if (lua_gettop(L) != 1)
        return raise(L, "wrong number of arguments");
    const char *text = lua_tolstring(L, 1, &len);
    script_digest_paced(slice_from((const uint8_t *)text, text ? len : 0), sha, pace_digest, L);
    lua_pushstring(L, sha);
    return 1;
}

static int api_setresp(lua_State *L)
{
    struct script_run *run = run_of(L, "redis.setresp");
    if (lua_gettop(L) != 1)
        return raise(L, "redis.setresp() requires one argument.");
    int version = (int)lua_tonumber(L, 1);
    if (version != 2 && version != 3)
        return raise(L, "RESP version must be 2 or 3.");
    run->reply.protocol = (uint8_t)version;
    return 0;
}

/* Replicas and the AOF read the same log, so a write that is propagated to either reaches both. */
static int api_set_repl(lua_State *L)
{
    struct script_run *run = run_of(L, "redis.set_repl");
    if (lua_gettop(L) != 1)
        return raise(L, "redis.set_repl() requires one argument.");
    int flags = (int)lua_tonumber(L, 1);
    if (flags & ~(REPL_AOF | REPL_REPLICA))
        return raise(L, "Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or "
                        "REPL_NONE.");
    if (!(flags & REPL_REPLICA) && gate_is_strict(run->call->worker))
        return raise(L, "redis.set_repl() must include the replicas with sync-replication yes.");
    bool file = run->call->worker->config->appendonly;
    run->muted = !(flags & (file ? REPL_AOF | REPL_REPLICA : REPL_REPLICA));
    if (run->muted)
        aof_resume_forbid(run->call->worker->node);
    return 0;
}

static int api_log(lua_State *L)
{
    int count = lua_gettop(L);
    if (count < 2)
        return raise(L, "redis.log() requires two arguments or more.");
    if (!lua_isnumber(L, 1))
        return raise(L, "First argument must be a number (log level).");
    int level = (int)lua_tonumber(L, 1);
    if (level < 0 || level > 3)
        return raise(L, "Invalid log level.");
    luaL_Buffer text;
    luaL_buffinit(L, &text);
    for (int i = 2; i <= count; i++) {
        size_t len;
        const char *part = lua_tolstring(L, i, &len);
        if (part && i > 2)
            luaL_addchar(&text, ' ');
        if (part)
            luaL_addlstring(&text, part, len);
    }
    luaL_pushresult(&text);
    script_lines_add(L, (enum log_level)level, lua_tostring(L, -1));
    return 0;
}

static int api_acl_check_cmd(lua_State *L)
{
    struct script_run *run = run_of(L, "redis.acl_check_cmd");
    return script_acl_check(run, L) ? lua_error(L) : 1;
}

static int api_true(lua_State *L)
{
    lua_pushboolean(L, true);
    return 1;
}

static int api_false(lua_State *L)
{
    lua_pushboolean(L, false);
    return 1;
}

static int api_nothing(lua_State *L)
{
    (void)L;
    return 0;
}

/* Redis returns the process's CPU time, which here would include every polling lcore. Scripts use
 * it to measure their own duration, so this is the monotonic clock. */
static int os_clock(lua_State *L)
{
    lua_pushnumber(L, (lua_Number)clock_now_us() / 1e6);
    return 1;
}

/* ---- the tables "redis" and "server" ---- */

void redis_api_add_versions(lua_State *L, enum api_table table)
{
    lua_pushliteral(L, VERSION_OF_REDIS);
    lua_setfield(L, -2, "REDIS_VERSION");
    lua_pushinteger(L, VERSION_OF_REDIS_NUMBER);
    lua_setfield(L, -2, "REDIS_VERSION_NUM");
    if (table == API_SERVER) { /* the first Valkey release that has the name "server" */
        lua_pushliteral(L, "slotwire");
        lua_setfield(L, -2, "SERVER_NAME");
        lua_pushliteral(L, "7.2.5");
        lua_setfield(L, -2, "VALKEY_VERSION");
        lua_pushinteger(L, 0x070205);
        lua_setfield(L, -2, "VALKEY_VERSION_NUM");
    }
}

const char *redis_api_name(enum api_table table)
{
    return table == API_SERVER ? "server" : "redis";
}

static void api_table_open(lua_State *L, enum api_table table)
{
    static const luaL_Reg functions[] = {
        {"call", api_call},
        {"pcall", api_pcall},
        {"error_reply", api_error_reply},
        {"status_reply", api_status_reply},
        {"sha1hex", api_sha1hex},
        {"setresp", api_setresp},
        {"set_repl", api_set_repl},
        {"log", api_log},
        {"acl_check_cmd", api_acl_check_cmd},
        {"replicate_commands", api_true},
        {"breakpoint", api_false},
        {"debug", api_nothing},
        {NULL, NULL},
    };
    static const struct {
        const char *name;
        int value;
    } numbers[] = {
        {"LOG_DEBUG", 0},
        {"LOG_VERBOSE", 1},
        {"LOG_NOTICE", 2},
        {"LOG_WARNING", 3},
        {"REPL_NONE", 0},
        {"REPL_AOF", REPL_AOF},
        {"REPL_SLAVE", REPL_REPLICA},
        {"REPL_REPLICA", REPL_REPLICA},
        {"REPL_ALL", REPL_AOF | REPL_REPLICA},
    };
    lua_newtable(L);
    for (const luaL_Reg *f = functions; f->name; f++) {
        lua_pushcfunction(L, f->func);
        lua_setfield(L, -2, f->name);
    }
    for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++) {
        lua_pushinteger(L, numbers[i].value);
        lua_setfield(L, -2, numbers[i].name);
    }
    redis_api_add_versions(L, table);
    sandbox_protect(L);
    sandbox_set_global(L, redis_api_name(table));
}

void redis_api_open(lua_State *L)
{
    api_table_open(L, API_REDIS);
    api_table_open(L, API_SERVER);
    lua_createtable(L, 0, 1);
    lua_pushcfunction(L, os_clock);
    lua_setfield(L, -2, "clock");
    sandbox_protect(L);
    sandbox_set_global(L, "os");
}
