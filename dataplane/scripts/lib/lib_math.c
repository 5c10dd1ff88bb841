#include "lib_math.h"
#include <lauxlib.h>
#include <lualib.h>
#include <math.h>
#include <stdatomic.h>
#include <stdint.h>
#include "script_settings.h"

/* The generator of POSIX lrand48(): a 48-bit state whose top 31 bits are the result. */
static const uint64_t first_state = 0x1234abcd330e;

/* Each Lua state starts elsewhere in the sequence, or the scripts of two lcores would draw the same
 * numbers. The first one starts where Redis does. */
static uint64_t initial_state(void)
{
    constexpr uint64_t STRIDE = 0x9e3779b97f4b; /* 2^48 divided by the golden ratio */
    static _Atomic(uint64_t) states;
    return first_state + STRIDE * atomic_fetch_add_explicit(&states, 1, memory_order_relaxed);
}

static uint64_t *generator(lua_State *L)
{
    return script_settings_random(L, lua_touserdata(L, lua_upvalueindex(1)));
}

/* Returns a number in [0, 1). */
static double next_fraction(uint64_t *state)
{
    *state = (*state * 0x5deece66d + 0xb) & 0xffffffffffff;
    return (double)((*state >> 17) % INT32_MAX) / INT32_MAX;
}

static int math_random(lua_State *L)
{
    double fraction = next_fraction(generator(L));
    int arguments = lua_gettop(L), lowest = 1;
    if (arguments == 0) {
        lua_pushnumber(L, fraction);
        return 1;
    }
    if (arguments > 2)
        return luaL_error(L, "wrong number of arguments");
    if (arguments == 2)
        lowest = luaL_checkint(L, 1);
    int highest = luaL_checkint(L, arguments);
    luaL_argcheck(L, lowest <= highest, arguments, "interval is empty");
    int count = (int)((unsigned)highest - (unsigned)lowest + 1); /* may wrap, as in Redis */
    lua_pushnumber(L, floor(fraction * count) + lowest);
    return 1;
}

static int math_randomseed(lua_State *L)
{
    *generator(L) = (uint64_t)(uint32_t)luaL_checkint(L, 1) << 16 | (first_state & 0xffff);
    return 0;
}

void lib_math_open(lua_State *L)
{
    lua_pushcfunction(L, luaopen_math);
    lua_pushliteral(L, LUA_MATHLIBNAME);
    lua_call(L, 1, 0);
    lua_getglobal(L, LUA_MATHLIBNAME);
    *(uint64_t *)lua_newuserdata(L, sizeof(uint64_t)) = initial_state();
    lua_pushvalue(L, -1);
    lua_pushcclosure(L, math_random, 1);
    lua_setfield(L, -3, "random");
    lua_pushcclosure(L, math_randomseed, 1);
    lua_setfield(L, -2, "randomseed");
    lua_pop(L, 1);
}
