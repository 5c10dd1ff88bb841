#include "sandbox.h"
#include "lib_base.h"
#include "lib_bit.h"
#include "lib_cjson.h"
#include "lib_cmsgpack.h"
#include "lib_math.h"
#include "lib_string.h"
#include "lib_struct.h"
#include "lib_table.h"
#include <lauxlib.h>
#include <lualib.h>
#include <stdint.h>
#include "protected_calls.h"
#include "script_guard.h"

/* Registry keys: the map from proxy to real table, its reverse, and the real globals table. */
static char real_of, proxy_of, globals;

static const char read_only[] = SANDBOX_READ_ONLY;

/* ---- proxies ---- */

static void push_kept(lua_State *L, char *name)
{
    lua_pushlightuserdata(L, name);
    lua_rawget(L, LUA_REGISTRYINDEX);
}

static void keep(lua_State *L, char *name)
{
    lua_pushlightuserdata(L, name);
    lua_insert(L, -2);
    lua_rawset(L, LUA_REGISTRYINDEX);
}

/* Pushes the map's entry for the value at index. Returns false, and pushes nothing, if there is
 * none. */
static bool push_mapped(lua_State *L, char *map, int index)
{
    lua_pushvalue(L, index);
    push_kept(L, map);
    lua_insert(L, -2);
    lua_rawget(L, -2);
    lua_remove(L, -2);
    if (!lua_isnil(L, -1))
        return true;
    lua_pop(L, 1);
    return false;
}

static void map_add(lua_State *L, char *map, int key, int value)
{
    lua_pushvalue(L, key);
    lua_pushvalue(L, value);
    push_kept(L, map);
    lua_insert(L, -3);
    lua_rawset(L, -3);
    lua_pop(L, 1);
}

void sandbox_unwrap_proxy(lua_State *L, int argument)
{
    if (lua_istable(L, argument) && push_mapped(L, &real_of, argument))
        lua_replace(L, argument);
}

bool sandbox_is_protected(lua_State *L, int argument)
{
    if (!lua_getmetatable(L, argument))
        return false; /* fast path: most tables have no metatable */
    lua_pop(L, 1);
    if (!lua_istable(L, argument) || !push_mapped(L, &real_of, argument))
        return false;
    lua_pop(L, 1);
    return true;
}

void sandbox_refuse_protected(lua_State *L, int argument)
{
    if (!sandbox_is_protected(L, argument))
        return;
    lua_pushstring(L, read_only); /* without a line number, as in Redis */
    lua_error(L);
}

static int refuse_write(lua_State *L)
{
    return luaL_error(L, read_only);
}

void sandbox_protect(lua_State *L)
{
    int real = lua_gettop(L);
    lua_newtable(L);
    int proxy = lua_gettop(L);
    lua_createtable(L, 0, 2);
    lua_pushvalue(L, real);
    lua_setfield(L, -2, "__index");
    lua_pushcfunction(L, refuse_write);
    lua_setfield(L, -2, "__newindex");
    lua_setmetatable(L, proxy);
    map_add(L, &real_of, proxy, real);
    map_add(L, &proxy_of, real, proxy);
    lua_replace(L, real);
}

void sandbox_push_globals(lua_State *L)
{
    push_kept(L, &globals);
}

void sandbox_set_global(lua_State *L, const char *name)
{
    push_kept(L, &globals);
    lua_insert(L, -2);
    lua_pushstring(L, name);
    lua_insert(L, -2);
    lua_rawset(L, -3);
    lua_pop(L, 1);
}

/* ---- functions that assign no globals ---- */

/* code_search.sizes holds the sizes of the latest lua_dump() writes, one byte each. Directly before
 * the instructions of each function, nested ones included, lua_dump() writes four single bytes and
 * then the instruction count, an int. */
#define SIZES_MASK 0xffffffffff
#define SIZES_BEFORE_CODE 0x0101010104

struct code_search {
    uint64_t sizes;
    bool assigns;
};

static int search_code(lua_State *L, const void *block, size_t size, void *arg)
{
    struct code_search *search = arg;
    const uint32_t *code = block;
    bool is_code = (search->sizes & SIZES_MASK) == SIZES_BEFORE_CODE;
    (void)L;
    for (size_t i = 0; is_code && i < size / sizeof(*code); i++)
        search->assigns |= layout_opcode(code[i]) == LAYOUT_OP_SETGLOBAL;
    search->sizes = search->sizes << 8 | (size < 0xff ? size : 0xff);
    return 0;
}

void sandbox_optimize_globals(lua_State *L)
{
    struct code_search search = {0};
    if (lua_dump(L, search_code, &search) != 0 || search.assigns)
        return;
    push_kept(L, &globals);
    lua_setfenv(L, -2);
}

/* ---- functions that bypass metatables ---- */

static int sandbox_next(lua_State *L)
{
    luaL_checktype(L, 1, LUA_TTABLE);
    lua_settop(L, 2);
    sandbox_unwrap_proxy(L, 1);
    return lua_next(L, 1) ? 2 : (lua_pushnil(L), 1);
}

static int sandbox_pairs(lua_State *L)
{
    luaL_checktype(L, 1, LUA_TTABLE);
    lua_pushvalue(L, lua_upvalueindex(1));
    lua_pushvalue(L, 1);
    lua_pushnil(L);
    return 3;
}

static int sandbox_rawget(lua_State *L)
{
    luaL_checktype(L, 1, LUA_TTABLE);
    luaL_checkany(L, 2);
    lua_settop(L, 2);
    sandbox_unwrap_proxy(L, 1);
    lua_rawget(L, 1);
    return 1;
}

static int sandbox_rawset(lua_State *L)
{
    luaL_checktype(L, 1, LUA_TTABLE);
    luaL_checkany(L, 2);
    luaL_checkany(L, 3);
    lua_settop(L, 3);
    sandbox_refuse_protected(L, 1);
    lua_rawset(L, 1);
    return 1;
}

static int sandbox_setmetatable(lua_State *L)
{
    luaL_checktype(L, 1, LUA_TTABLE);
    luaL_argcheck(L, lua_isnil(L, 2) || lua_istable(L, 2), 2, "nil or table expected");
    if (luaL_getmetafield(L, 1, "__metatable"))
        luaL_error(L, "cannot change a protected metatable");
    sandbox_refuse_protected(L, 1);
    script_guard(L, lua_topointer(L, 1));
    lua_settop(L, 2);
    lua_setmetatable(L, 1);
    return 1;
}

/* Never exposes a real table or the metatable that implements a proxy. */
static int sandbox_getmetatable(lua_State *L)
{
    luaL_checkany(L, 1);
    if (lua_istable(L, 1) && push_mapped(L, &real_of, 1))
        lua_replace(L, 1);
    if (!lua_getmetatable(L, 1)) {
        lua_pushnil(L);
        return 1;
    }
    if (luaL_getmetafield(L, 1, "__metatable"))
        return 1;
    push_mapped(L, &proxy_of, lua_gettop(L));
    return 1;
}

/* ---- setup ---- */

/* Calls open, which pushes a library's table, and stores the table as a global. */
static void open_global(lua_State *L, const char *name, lua_CFunction open)
{
    lua_pushcfunction(L, open);
    lua_call(L, 0, 1);
    lua_setglobal(L, name);
}

static void replace_base(lua_State *L)
{
    static const luaL_Reg own[] = {
        {"next", sandbox_next},
        {"rawget", sandbox_rawget},
        {"rawset", sandbox_rawset},
        {"setmetatable", sandbox_setmetatable},
        {"getmetatable", sandbox_getmetatable},
        {NULL, NULL},
    };
    static const char *const gone[] = {"dofile", "getfenv", "loadfile", "newproxy",
                                       "print",  "setfenv", NULL};
    for (const luaL_Reg *f = own; f->name; f++) {
        lua_pushcfunction(L, f->func);
        lua_setfield(L, -2, f->name);
    }
    lua_getfield(L, -1, "next");
    lua_pushcclosure(L, sandbox_pairs, 1);
    lua_setfield(L, -2, "pairs");
    for (const char *const *name = gone; *name; name++) {
        lua_pushnil(L);
        lua_setfield(L, -2, *name);
    }
}

int sandbox_no_such_global(lua_State *L)
{
    return luaL_error(L, "Script attempted to access nonexistent global variable '%s'",
                      lua_isstring(L, 2) ? lua_tostring(L, 2) : luaL_typename(L, 2));
}

void sandbox_refuse_unknown(lua_State *L)
{
    lua_createtable(L, 0, 1);
    lua_pushcfunction(L, sandbox_no_such_global);
    lua_setfield(L, -2, "__index");
    lua_pushvalue(L, -1);
    lua_setmetatable(L, -3);
    sandbox_protect(L); /* registers a proxy for getmetatable() to return */
    lua_pop(L, 1);
}

/* Protects the string metatable, which "text":upper() uses and scripts can obtain. */
static void protect_strings(lua_State *L)
{
    lua_pushliteral(L, "");
    lua_getmetatable(L, -1);
    lua_getfield(L, LUA_GLOBALSINDEX, LUA_STRLIBNAME);
    lua_setfield(L, -2, "__index");
    sandbox_protect(L);
    lua_pop(L, 2);
}

void sandbox_open(lua_State *L)
{
    static const char *const libraries[] = {LUA_COLIBNAME,   LUA_TABLIBNAME, LUA_STRLIBNAME,
                                            LUA_MATHLIBNAME, "cjson",        "cmsgpack",
                                            "struct",        "bit",          NULL};
    lua_newtable(L);
    keep(L, &real_of);
    lua_newtable(L);
    keep(L, &proxy_of);
    lua_pushcfunction(L, luaopen_base);
    lua_pushliteral(L, "");
    lua_call(L, 1, 0);
    lib_math_open(L);
    lib_table_open(L);
    lib_string_open(L);
    open_global(L, "bit", lib_bit_open);
    open_global(L, "cjson", lib_cjson_open);
    open_global(L, "cmsgpack", lib_cmsgpack_open);
    open_global(L, "struct", lib_struct_open);
    lua_pushvalue(L, LUA_GLOBALSINDEX);
    keep(L, &globals);
    lua_pushvalue(L, LUA_GLOBALSINDEX);
    replace_base(L);
    lib_base_open(L);
    protected_calls_open(L);
    for (const char *const *name = libraries; *name; name++) {
        lua_getfield(L, -1, *name);
        sandbox_protect(L);
        lua_setfield(L, -2, *name);
    }
    protect_strings(L);
    sandbox_refuse_unknown(L);
    sandbox_protect(L);
    lua_pushvalue(L, -1);
    sandbox_set_global(L, "_G");
    lua_replace(L, LUA_GLOBALSINDEX);
}
