#include "lib_cjson.h"
#include "json.h"
#include <lauxlib.h>
#include <limits.h>
#include <stdio.h>
#include "script_guard.h"
#include "script_settings.h"

/* The upvalue of every function in the library. */
struct instance {
    struct json_settings settings;
    bool is_global; /* not from cjson.new() */
};

static struct json_settings *settings(lua_State *L, bool changes)
{
    struct instance *instance = lua_touserdata(L, lua_upvalueindex(1));
    if (instance->is_global)
        return script_settings_json(L, &instance->settings, changes);
    if (changes)
        script_guard_own_upvalues(L);
    return &instance->settings;
}

static int cjson_encode(lua_State *L)
{
    luaL_argcheck(L, lua_gettop(L) == 1, 1, "expected 1 argument");
    json_encode(L, settings(L, false));
    return 1;
}

static int cjson_decode(lua_State *L)
{
    luaL_argcheck(L, lua_gettop(L) == 1, 1, "expected 1 argument");
    size_t length;
    const char *text = luaL_checklstring(L, 1, &length);
    if (length >= 2 && (!text[0] || !text[1]))
        return luaL_error(L, "JSON parser does not support UTF-16 or UTF-32");
    json_decode(L, settings(L, false), text);
    return 1;
}

/* ---- settings: each function applies its arguments and returns the current values ---- */

static struct json_settings *check_count(lua_State *L, int most)
{
    luaL_argcheck(L, lua_gettop(L) <= most, most + 1, "found too many arguments");
    bool changes = lua_gettop(L) > 0;
    lua_settop(L, most);
    return settings(L, changes);
}

static void set_integer(lua_State *L, int argument, int *setting, int least, int most)
{
    if (!lua_isnil(L, argument)) {
        int value = (int)luaL_checkinteger(L, argument);
        if (value < least || value > most) { /* the error always names argument 1, as in Redis */
            const char *range =
                lua_pushfstring(L, "expected integer between %d and %d", least, most);
            luaL_argerror(L, 1, range);
        }
        *setting = value;
    }
    lua_pushinteger(L, *setting);
}

/* names lists the options for 0, 1 and so on. The first two are also accepted, and are returned, as
 * booleans. */
static void set_choice(lua_State *L, int argument, int *setting, const char *const names[])
{
    if (lua_isboolean(L, argument))
        *setting = lua_toboolean(L, argument);
    else if (!lua_isnil(L, argument))
        *setting = luaL_checkoption(L, argument, NULL, names);
    if (*setting <= 1)
        lua_pushboolean(L, *setting);
    else
        lua_pushstring(L, names[*setting]);
}

static const char *const off_on[] = {"off", "on", NULL};

static int cjson_encode_sparse_array(lua_State *L)
{
    struct json_settings *s = check_count(L, 3);
    set_choice(L, 1, &s->sparse_convert, off_on);
    set_integer(L, 2, &s->sparse_ratio, 0, INT_MAX);
    set_integer(L, 3, &s->sparse_safe, 0, INT_MAX);
    return 3;
}

static int cjson_encode_max_depth(lua_State *L)
{
    set_integer(L, 1, &check_count(L, 1)->encode_max_depth, 1, INT_MAX);
    return 1;
}

static int cjson_decode_max_depth(lua_State *L)
{
    set_integer(L, 1, &check_count(L, 1)->decode_max_depth, 1, INT_MAX);
    return 1;
}

static int cjson_encode_number_precision(lua_State *L)
{
    set_integer(L, 1, &check_count(L, 1)->precision, 1, 14);
    return 1;
}

static int cjson_encode_keep_buffer(lua_State *L)
{
    set_choice(L, 1, &check_count(L, 1)->keep_buffer, off_on);
    return 1;
}

static int cjson_encode_invalid_numbers(lua_State *L)
{
    static const char *const names[] = {"off", "on", "null", NULL};
    set_choice(L, 1, &check_count(L, 1)->encode_invalid, names);
    return 1;
}

static int cjson_decode_invalid_numbers(lua_State *L)
{
    set_choice(L, 1, &check_count(L, 1)->decode_invalid, off_on);
    return 1;
}

static int cjson_decode_array_with_array_mt(lua_State *L)
{
    set_choice(L, 1, &check_count(L, 1)->mark_arrays, off_on);
    return 1;
}

static int cjson_new(lua_State *L);

static int instance_push(lua_State *L, bool is_global)
{
    static const luaL_Reg functions[] = {
        {"encode", cjson_encode},
        {"decode", cjson_decode},
        {"encode_sparse_array", cjson_encode_sparse_array},
        {"encode_max_depth", cjson_encode_max_depth},
        {"decode_max_depth", cjson_decode_max_depth},
        {"encode_number_precision", cjson_encode_number_precision},
        {"encode_keep_buffer", cjson_encode_keep_buffer},
        {"encode_invalid_numbers", cjson_encode_invalid_numbers},
        {"decode_invalid_numbers", cjson_decode_invalid_numbers},
        {"decode_array_with_array_mt", cjson_decode_array_with_array_mt},
        {"new", cjson_new},
        {NULL, NULL},
    };
    static const struct json_settings defaults = {
        .sparse_ratio = 2,
        .sparse_safe = 10,
        .encode_max_depth = 1000,
        .decode_max_depth = 1000,
        .encode_invalid = JSON_REFUSE,
        .decode_invalid = JSON_ALLOW,
        .precision = 14,
        .keep_buffer = 1,
    };
    lua_newtable(L);
    struct instance *instance = lua_newuserdata(L, sizeof(*instance));
    *instance = (struct instance){.settings = defaults, .is_global = is_global};
    for (const luaL_Reg *f = functions; f->name; f++) {
        lua_pushvalue(L, -1);
        lua_pushcclosure(L, f->func, 1);
        lua_setfield(L, -3, f->name);
    }
    lua_pop(L, 1);
    lua_pushlightuserdata(L, NULL);
    lua_setfield(L, -2, "null");
    lua_pushliteral(L, "cjson");
    lua_setfield(L, -2, "_NAME");
    lua_pushliteral(L, "2.1.0");
    lua_setfield(L, -2, "_VERSION");
    return 1;
}

/* Creates a copy of the library with its own settings. */
static int cjson_new(lua_State *L)
{
    return instance_push(L, false);
}

int lib_cjson_open(lua_State *L)
{
    return instance_push(L, true);
}
