#include "lib_bit.h"
#include <lauxlib.h>
#include <stdint.h>
#include <string.h>

/* Returns the low 32 bits of an argument. Fractions are rounded to nearest, ties to even. */
static uint32_t bits(lua_State *L, int argument)
{
    /* The sum is too large to have a fraction, so the integer ends up in the low mantissa bits. */
    double shifted = lua_tonumber(L, argument) + 0x1.8p52;
    uint64_t image;
    memcpy(&image, &shifted, sizeof image);
    if ((uint32_t)image == 0 && !lua_isnumber(L, argument))
        luaL_typerror(L, argument, "number");
    return (uint32_t)image;
}

static int push(lua_State *L, uint32_t value)
{
    lua_pushnumber(L, (int32_t)value);
    return 1;
}

static int bit_tobit(lua_State *L)
{
    return push(L, bits(L, 1));
}

static int bit_bnot(lua_State *L)
{
    return push(L, ~bits(L, 1));
}

/* After the first, arguments are checked in reverse order, so that errors match Redis. */
static int bit_band(lua_State *L)
{
    uint32_t value = bits(L, 1);
    for (int i = lua_gettop(L); i > 1; i--)
        value &= bits(L, i);
    return push(L, value);
}

static int bit_bor(lua_State *L)
{
    uint32_t value = bits(L, 1);
    for (int i = lua_gettop(L); i > 1; i--)
        value |= bits(L, i);
    return push(L, value);
}

static int bit_bxor(lua_State *L)
{
    uint32_t value = bits(L, 1);
    for (int i = lua_gettop(L); i > 1; i--)
        value ^= bits(L, i);
    return push(L, value);
}

static int bit_lshift(lua_State *L)
{
    uint32_t value = bits(L, 1);
    return push(L, value << (bits(L, 2) & 31));
}

static int bit_rshift(lua_State *L)
{
    uint32_t value = bits(L, 1);
    return push(L, value >> (bits(L, 2) & 31));
}

static int bit_arshift(lua_State *L)
{
    uint32_t value = bits(L, 1);
    return push(L, (uint32_t)((int32_t)value >> (bits(L, 2) & 31)));
}

static uint32_t rotate(uint32_t value, uint32_t left)
{
    return value << (left & 31) | value >> (-left & 31);
}

static int bit_rol(lua_State *L)
{
    uint32_t value = bits(L, 1);
    return push(L, rotate(value, bits(L, 2)));
}

static int bit_ror(lua_State *L)
{
    uint32_t value = bits(L, 1);
    return push(L, rotate(value, -bits(L, 2)));
}

static int bit_bswap(lua_State *L)
{
    return push(L, __builtin_bswap32(bits(L, 1)));
}

/* The second argument is the number of digits; a negative number selects upper case. */
static int bit_tohex(lua_State *L)
{
    uint32_t value = bits(L, 1);
    int64_t digits = lua_isnone(L, 2) ? 8 : (int32_t)bits(L, 2);
    const char *names = digits < 0 ? "0123456789ABCDEF" : "0123456789abcdef";
    char text[8];
    if (digits < 0)
        digits = -digits;
    if (digits > 8)
        digits = 8;
    for (int64_t i = digits; i > 0; value >>= 4)
        text[--i] = names[value & 15];
    lua_pushlstring(L, text, (size_t)digits);
    return 1;
}

int lib_bit_open(lua_State *L)
{
    static const luaL_Reg functions[] = {
        {"tobit", bit_tobit},   {"bnot", bit_bnot},       {"band", bit_band},
        {"bor", bit_bor},       {"bxor", bit_bxor},       {"lshift", bit_lshift},
        {"rshift", bit_rshift}, {"arshift", bit_arshift}, {"rol", bit_rol},
        {"ror", bit_ror},       {"bswap", bit_bswap},     {"tohex", bit_tohex},
        {NULL, NULL},
    };
    lua_newtable(L);
    luaL_register(L, NULL, functions);
    return 1;
}
