#include "lib_base.h"
#include "collector.h"
#include "lua_layout.h"
#include "script_pace.h"
#include <lauxlib.h>
#include <limits.h>
#include <stdint.h>

/* ---- compiling ---- */

/* Source bytes compiled between yield points, and the cost of each. */
enum { CHUNK_BYTES = 1024, STEPS_PER_BYTE = 5 };

struct text {
    const char *at;
    size_t length;
};

static const char *next_of_text(lua_State *L, void *arg, size_t *length)
{
    struct text *text = arg;
    const char *chunk = text->at;
    *length = text->length < CHUNK_BYTES ? text->length : CHUNK_BYTES;
    text->at += *length;
    text->length -= *length;
    script_pace(L, (uint32_t)*length * STEPS_PER_BYTE);
    return chunk;
}

static int refuse_bytecode(lua_State *L, const char *name)
{
    lua_pushfstring(L, "%s:1: unexpected symbol near 'char(27)'", name);
    return LUA_ERRSYNTAX;
}

int lib_base_load(lua_State *L, const char *text, size_t length, const char *name)
{
    struct text rest = {text, length};
    if (length > 0 && text[0] == LUA_SIGNATURE[0])
        return refuse_bytecode(L, *name == '@' ? name + 1 : "[string \"binary\"]");
    lua_pushstring(L, name);
    int error = lua_load(L, next_of_text, &rest, name);
    lua_remove(L, -2);
    return error;
}

static int function_or_error(lua_State *L, int error)
{
    if (error == 0)
        return 1;
    lua_pushnil(L);
    lua_insert(L, -2);
    return 2;
}

static int base_loadstring(lua_State *L)
{
    size_t length;
    const char *text = luaL_checklstring(L, 1, &length);
    const char *name = luaL_optstring(L, 2, text);
    return function_or_error(L, lib_base_load(L, text, length, name));
}

struct load_state {
    bool begun, binary;
};

/* The reader for load(): calls the function at index 1, and anchors the chunk that it returns at
 * index 3. */
static const char *next_of_function(lua_State *L, void *arg, size_t *length)
{
    struct load_state *p = arg;
    luaL_checkstack(L, 2, "too many nested functions");
    lua_pushvalue(L, 1);
    lua_call(L, 0, 1);
    *length = 0;
    if (lua_isnil(L, -1)) {
        lua_pop(L, 1);
        return NULL;
    }
    if (!lua_isstring(L, -1))
        luaL_error(L, "reader function must return a string");
    lua_replace(L, 3);
    const char *chunk = lua_tolstring(L, 3, length);
    if (!p->begun && *length > 0 && chunk[0] == LUA_SIGNATURE[0]) {
        p->binary = true;
        *length = 0;
        return NULL;
    }
    p->begun = true;
    return chunk;
}

static int base_load(lua_State *L)
{
    struct load_state p = {0};
    const char *name = luaL_optstring(L, 2, "=(load)");
    luaL_checktype(L, 1, LUA_TFUNCTION);
    lua_settop(L, 3);
    lua_pushstring(L, name); /* anchors the name, as in lib_base_load() */
    int error = lua_load(L, next_of_function, &p, name);
    return function_or_error(L, p.binary ? refuse_bytecode(L, "(load)") : error);
}

/* ---- unpack ---- */

/* Replaces Lua 5.1's unpack(), whose 32-bit count can overflow and overrun the stack. */
static int base_unpack(lua_State *L)
{
    luaL_checktype(L, 1, LUA_TTABLE);
    int first = luaL_optint(L, 2, 1);
    int last = lua_isnoneornil(L, 3) ? (int)lua_objlen(L, 1) : luaL_checkint(L, 3);
    int64_t count = (int64_t)last - first + 1;
    if (count <= 0)
        return 0;
    if (count >= INT_MAX || !lua_checkstack(L, (int)count))
        return luaL_error(L, "too many results to unpack");
    for (int i = 0; i < count; i++)
        lua_rawgeti(L, 1, first + i);
    script_pace(L, (uint32_t)count);
    return (int)count;
}

/* ---- tonumber ---- */

/* A double holds this many decimal digits exactly. */
#define DIGITS_MAX 15

/* Fast path for short integers, the most common arguments, for which strtod() is slow. Lua's
 * original function handles the rest. */
static int base_tonumber(lua_State *L)
{
    const struct layout_string *string = layout_top(L) == 1 ? layout_string_at(L, 1) : NULL;
    size_t length = string ? string->len : 0;
    const char *text = string ? string->bytes : NULL;
    uint64_t number = 0;
    size_t digits = 0;
    while (digits < length && length <= DIGITS_MAX && text[digits] >= '0' && text[digits] <= '9')
        number = number * 10 + (uint64_t)(text[digits++] - '0');
    if (length == 0 || digits < length)
        return lua_tocfunction(L, lua_upvalueindex(1))(L);
    lua_pushnumber(L, (lua_Number)number);
    return 1;
}

/* ---- garbage collection ---- */

/* The cost of one collector step, for script_pace(). */
enum { STEP_STEPS = 100 };

/* Takes up to that many collector steps. Returns true if a full collection completed. */
static bool collect(lua_State *L, int64_t steps)
{
    struct collector c = {0};
    for (; steps > 0; steps--) {
        if (collector_step(&c, L))
            return true;
        script_pace(L, STEP_STEPS);
    }
    return false;
}

/* All scripts of the state share the collector, so the options that would stop or tune it have no
 * effect. */
static int base_collectgarbage(lua_State *L)
{
    enum { STOP, RESTART, COLLECT, COUNT, STEP, SET_PAUSE, SET_STEP };
    static const char *const options[] = {"stop", "restart",  "collect",    "count",
                                          "step", "setpause", "setstepmul", NULL};
    int option = luaL_checkoption(L, 1, "collect", options);
    int argument = luaL_optint(L, 2, 0);
    switch (option) {
    case COLLECT:
        collect(L, INT64_MAX);
        lua_pushinteger(L, 0);
        return 1;
    case COUNT:
        lua_pushnumber(L, lua_gc(L, LUA_GCCOUNT, 0) + lua_gc(L, LUA_GCCOUNTB, 0) / 1024.0);
        return 1;
    case STEP:
        lua_pushboolean(L, collect(L, argument < 1 ? 1 : argument));
        return 1;
    default:
        lua_pushinteger(L, option >= SET_PAUSE ? 200 : 0);
        return 1;
    }
}

void lib_base_open(lua_State *L)
{
    static const luaL_Reg functions[] = {
        {"load", base_load},
        {"loadstring", base_loadstring},
        {"unpack", base_unpack},
        {"collectgarbage", base_collectgarbage},
        {NULL, NULL},
    };
    luaL_register(L, NULL, functions);
    lua_getfield(L, -1, "tonumber");
    lua_pushcclosure(L, base_tonumber, 1);
    lua_setfield(L, -2, "tonumber");
}
