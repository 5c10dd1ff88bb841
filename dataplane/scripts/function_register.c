#include "function_register.h"
#include <lauxlib.h>
#include <string.h>
#include "function_header.h"
#include "lua_values.h"
#include "registry.h"
#include "script_flags.h"
#include "script_libraries.h"
#include "script_run.h"

/* Stack indexes to which both calling conventions move their arguments. */
enum { ARGUMENT = 1, NAME, DESCRIPTION, CALLBACK };

static int fail(lua_State *L, const char *text)
{
    lua_push_error(L, text);
    return lua_error(L);
}

static struct slice text_at(lua_State *L, int index)
{
    size_t len;
    const char *text = lua_tolstring(L, index, &len);
    return slice_from((const uint8_t *)text, text ? len : 0);
}

static uint32_t flag_named(struct slice name)
{
    const struct script_flag *f = script_flags;
    while (f->name && !slice_equal_word(name, f->name))
        f++;
    return f->flag;
}

/* Parses the list of flags on top of the stack. */
static uint32_t read_flags(lua_State *L)
{
    uint32_t flags = 0;
    for (int i = 1;; i++) {
        lua_rawgeti(L, -1, i);
        if (lua_isnil(L, -1))
            break;
        uint32_t flag = lua_isstring(L, -1) ? flag_named(text_at(L, -1)) : 0;
        if (!flag)
            fail(L, "unknown flag given");
        flags |= flag;
        lua_pop(L, 1);
    }
    lua_pop(L, 1);
    return flags;
}

/* Copies the value on top of the stack to index place. Raises error unless valid is set. */
static void take(lua_State *L, int place, bool valid, const char *error)
{
    if (!valid)
        fail(L, error);
    lua_pushvalue(L, -1);
    lua_replace(L, place);
}

static void read_pair(lua_State *L, uint32_t *flags)
{
    if (!lua_isstring(L, -2))
        fail(L, "named argument key given to redis.register_function is not a string");
    lua_pushvalue(L, -2); /* a copy: converting a numeric key in place would break lua_next() */
    struct slice key = text_at(L, -1);
    lua_insert(L, -2);
    if (slice_equal_word(key, "function_name")) {
        take(L, NAME, lua_isstring(L, -1),
             "function_name argument given to redis.register_function must be a string");
    } else if (slice_equal_word(key, "description")) {
        take(L, DESCRIPTION, lua_isstring(L, -1),
             "description argument given to redis.register_function must be a string");
    } else if (slice_equal_word(key, "callback")) {
        take(L, CALLBACK, lua_isfunction(L, -1),
             "callback argument given to redis.register_function must be a function");
    } else if (slice_equal_word(key, "flags")) {
        if (!lua_istable(L, -1))
            fail(L, "flags argument to redis.register_function must be a table representing "
                    "function flags");
        *flags = read_flags(L);
    } else {
        fail(L, "unknown argument given to redis.register_function");
    }
    lua_pop(L, 2);
}

static uint32_t read_named(lua_State *L)
{
    uint32_t flags = 0;
    if (!lua_istable(L, ARGUMENT))
        fail(L, "calling redis.register_function with a single argument is only applicable to Lua "
                "table (representing named arguments).");
    lua_settop(L, CALLBACK);
    lua_pushnil(L);
    while (lua_next(L, ARGUMENT) != 0)
        read_pair(L, &flags);
    if (lua_isnil(L, NAME))
        fail(L, "redis.register_function must get a function name argument");
    if (lua_isnil(L, CALLBACK))
        fail(L, "redis.register_function must get a callback argument");
    return flags;
}

static void read_two(lua_State *L)
{
    if (!lua_isstring(L, 1))
        fail(L, "first argument to redis.register_function must be a string");
    if (!lua_isfunction(L, 2))
        fail(L, "second argument to redis.register_function must be a function");
    lua_pushvalue(L, 1);
    lua_insert(L, NAME);
    lua_pushnil(L);
    lua_insert(L, DESCRIPTION);
}

int function_register(lua_State *L)
{
    const struct script_run *run = script_state_of(L)->running;
    uint32_t flags = 0;
    if (!run || !run->loading)
        return fail(L, "redis.register_function can only be called on FUNCTION LOAD command");
    if (lua_gettop(L) == 1)
        flags = read_named(L);
    else if (lua_gettop(L) == 2)
        read_two(L);
    else
        return fail(L, "wrong number of arguments to redis.register_function");
    struct slice name = text_at(L, NAME);
    if (!function_name_valid(name))
        return fail(L, FUNCTION_NAME_WRONG);
    if (script_library_function(run->loading, name))
        return fail(L, "Function already exists in the library");
    lua_pushvalue(L, CALLBACK);
    struct script_function_spec spec = {
        .name = name,
        .described = !lua_isnil(L, DESCRIPTION),
        .description = text_at(L, DESCRIPTION),
        .flags = flags,
        .function = registry_add(L),
    };
    if (!script_library_add(run->loading, &spec)) {
        registry_remove(L, spec.function);
        return fail(L, "not enough memory");
    }
    return 0;
}
