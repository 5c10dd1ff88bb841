#include "lib_cmsgpack.h"
#include "lua_layout.h"
#include "number_cast.h"
#include "script_buffer.h"
#include "script_pace.h"
#include <lauxlib.h>
#include <limits.h>
#include <stdint.h>

/* Maximum nesting when packing and when unpacking. Each open table takes a Lua stack slot, so the
 * stack limit bounds the latter. */
enum { NESTING_MAX = 16, LEVELS_MAX = LUAI_MAXCSTACK, ELEMENT_STEPS = 3 };

/* MessagePack type bytes. The FIX types embed a small value or length. */
enum {
    FIX_MAP = 0x80,
    FIX_ARRAY = 0x90,
    FIX_STRING = 0xa0,
    NIL = 0xc0,
    FALSE = 0xc2,
    TRUE = 0xc3,
    FLOAT_32 = 0xca,
    FLOAT_64 = 0xcb,
    UINT_8 = 0xcc, /* then 16, 32, 64 bits */
    INT_8 = 0xd0,  /* likewise */
    STRING_8 = 0xd9,
    STRING_16 = 0xda,
    STRING_32 = 0xdb,
    ARRAY_16 = 0xdc,
    ARRAY_32 = 0xdd,
    MAP_16 = 0xde,
    MAP_32 = 0xdf,
    FIX_NEGATIVE = 0xe0,
};

/* ---- pack ---- */

/* Writes the type byte, then the low size bytes of value in big-endian order. */
static void add_typed(struct script_buffer *out, int type, uint64_t value, int size)
{
    char *to = script_buffer_end(out, 9);
    *to++ = (char)type;
    for (int shift = 8 * (size - 1); shift >= 0; shift -= 8)
        *to++ = (char)(value >> shift);
    out->length += 1 + (size_t)size;
}

static void add_integer(struct script_buffer *out, int64_t n)
{
    if (n >= -32 && n <= 127)
        script_buffer_add_byte(out, (char)n);
    else if (n >= 0 ? n <= UINT8_MAX : n >= INT8_MIN)
        add_typed(out, n >= 0 ? UINT_8 : INT_8, (uint64_t)n, 1);
    else if (n >= 0 ? n <= UINT16_MAX : n >= INT16_MIN)
        add_typed(out, n >= 0 ? UINT_8 + 1 : INT_8 + 1, (uint64_t)n, 2);
    else if (n >= 0 ? n <= UINT32_MAX : n >= INT32_MIN)
        add_typed(out, n >= 0 ? UINT_8 + 2 : INT_8 + 2, (uint64_t)n, 4);
    else
        add_typed(out, n >= 0 ? UINT_8 + 3 : INT_8 + 3, (uint64_t)n, 8);
}

static void add_number(struct script_buffer *out, double n)
{
    uint64_t bits = 0;
    float single = (float)n;
    if ((double)number_to_i64(n) == n) {
        add_integer(out, number_to_i64(n));
    } else if ((double)single == n) {
        memcpy(&bits, &single, sizeof single);
        add_typed(out, FLOAT_32, bits, 4);
    } else {
        memcpy(&bits, &n, sizeof n);
        add_typed(out, FLOAT_64, bits, 8);
    }
}

/* Writes an array or map header. fix is the type for fewer than 16 elements, and wide the type with
 * a 16-bit count. */
static void add_count(struct script_buffer *out, int fix, int wide, size_t count)
{
    if (count < 16)
        script_buffer_add_byte(out, (char)(fix | (int)count));
    else if (count <= UINT16_MAX)
        add_typed(out, wide, count, 2);
    else
        add_typed(out, wide + 1, count, 4);
}

static void add_string(lua_State *L, struct script_buffer *out)
{
    size_t length;
    const char *text = lua_tolstring(L, -1, &length);
    if (length < 32)
        script_buffer_add_byte(out, (char)(FIX_STRING | (int)length));
    else if (length <= UINT8_MAX)
        add_typed(out, STRING_8, length, 1);
    else if (length <= UINT16_MAX)
        add_typed(out, STRING_16, length, 2);
    else
        add_typed(out, STRING_32, length, 4);
    script_buffer_add(out, text, length);
}

/* Returns true if the keys of the table on top of the stack are exactly 1 to *count. *count is the
 * number of keys in either case. */
static bool is_array(lua_State *L, size_t *count)
{
    lua_Number highest = 0;
    bool array = true;
    *count = 0;
    luaL_checkstack(L, 2, "in function table_is_an_array");
    lua_pushnil(L);
    while (lua_next(L, -2)) {
        lua_pop(L, 1);
        lua_Number n = lua_type(L, -1) == LUA_TNUMBER ? lua_tonumber(L, -1) : 0;
        array = array && n > 0 && n <= INT_MAX && n == (int)n;
        if (n > highest)
            highest = n;
        ++*count;
        script_pace(L, ELEMENT_STEPS);
    }
    return array && highest == (lua_Number)*count;
}

static void add_value(lua_State *L, struct script_buffer *out, int depth);

static void add_table(lua_State *L, struct script_buffer *out, int depth)
{
    size_t count;
    if (is_array(L, &count)) {
        add_count(out, FIX_ARRAY, ARRAY_16, count);
        luaL_checkstack(L, 1, "in function mp_encode_lua_table_as_array");
        for (size_t i = 1; i <= count; i++) {
            lua_rawgeti(L, -1, (int)i);
            add_value(L, out, depth + 1);
        }
        return;
    }
    add_count(out, FIX_MAP, MAP_16, count);
    luaL_checkstack(L, 3, "in function mp_encode_lua_table_as_map");
    lua_pushnil(L);
    while (lua_next(L, -2)) {
        lua_pushvalue(L, -2);
        add_value(L, out, depth + 1);
        add_value(L, out, depth + 1);
    }
}

/* Packs the value on top of the stack and pops it. */
static void add_value(lua_State *L, struct script_buffer *out, int depth)
{
    int type = lua_type(L, -1);
    if (type == LUA_TSTRING)
        add_string(L, out);
    else if (type == LUA_TNUMBER)
        add_number(out, lua_tonumber(L, -1));
    else if (type == LUA_TBOOLEAN)
        script_buffer_add_byte(out, (char)(lua_toboolean(L, -1) ? TRUE : FALSE));
    else if (type == LUA_TTABLE && depth < NESTING_MAX)
        add_table(L, out, depth);
    else
        script_buffer_add_byte(out, (char)NIL);
    lua_pop(L, 1);
    script_pace(L, ELEMENT_STEPS);
}

static int cmsgpack_pack(lua_State *L)
{
    int arguments = lua_gettop(L);
    if (arguments == 0)
        return luaL_argerror(L, 0, "MessagePack pack needs input.");
    if (!lua_checkstack(L, arguments))
        return luaL_argerror(L, 0, "Too many arguments for MessagePack pack.");
    struct script_buffer out;
    script_buffer_open(&out, L);
    for (int i = 1; i <= arguments; i++) {
        luaL_checkstack(L, 1, "in function mp_check");
        lua_pushvalue(L, i);
        add_value(L, &out, 0);
    }
    script_buffer_push(&out);
    return 1;
}

/* ---- unpack ---- */

/* An array or map that is being unpacked. The Lua stack holds the table, followed by the next
 * element's index, or by the key once that has been read. */
struct level {
    size_t left; /* remaining elements or pairs */
    int index;   /* of the next element; 0 for a map */
    bool has_key;
};

struct reader {
    lua_State *L;
    const unsigned char *at;
    size_t left;
    int depth;
    struct level levels[LEVELS_MAX];
};

/* Consumes size bytes and returns them. Raises an error if the input is too short. */
static const unsigned char *take(struct reader *r, size_t size)
{
    if (r->left < size)
        luaL_error(r->L, "Missing bytes in input.");
    const unsigned char *bytes = r->at;
    r->at += size;
    r->left -= size;
    return bytes;
}

static uint64_t take_number(struct reader *r, int size)
{
    const unsigned char *bytes = take(r, (size_t)size);
    uint64_t number = 0;
    while (size-- > 0)
        number = number << 8 | *bytes++;
    return number;
}

static void push_string(struct reader *r, size_t length)
{
    const char *text = (const char *)take(r, length);
    lua_pushlstring(r->L, text, length);
}

static void push_float(struct reader *r, int size)
{
    uint64_t bits = take_number(r, size);
    float single;
    double number;
    memcpy(&single, &bits, sizeof single);
    memcpy(&number, &bits, sizeof number);
    lua_pushnumber(r->L, size == 4 ? single : number);
}

static void open_table(struct reader *r, size_t count, bool map)
{
    r->levels[r->depth++] = (struct level){.left = count, .index = map ? 0 : 1};
    lua_newtable(r->L);
    if (!map)
        luaL_checkstack(r->L, 1, "in function mp_decode_to_lua_array");
}

/* Reads a value whose type byte embeds no value or length. */
static void read_typed(struct reader *r, int type)
{
    lua_State *L = r->L;
    switch (type) {
    case NIL:
        lua_pushnil(L);
        return;
    case FALSE:
    case TRUE:
        lua_pushboolean(L, type == TRUE);
        return;
    case FLOAT_32:
    case FLOAT_64:
        push_float(r, type == FLOAT_32 ? 4 : 8);
        return;
    case UINT_8:
    case UINT_8 + 1:
    case UINT_8 + 2:
    case UINT_8 + 3: /* values from 2^63 become negative, as in Redis */
        lua_pushnumber(L, (lua_Number)(int64_t)take_number(r, 1 << (type - UINT_8)));
        return;
    case INT_8:
        lua_pushinteger(L, (int8_t)take_number(r, 1));
        return;
    case INT_8 + 1:
        lua_pushinteger(L, (int16_t)take_number(r, 2));
        return;
    case INT_8 + 2:
        lua_pushinteger(L, (int32_t)take_number(r, 4));
        return;
    case INT_8 + 3:
        lua_pushnumber(L, (lua_Number)(int64_t)take_number(r, 8));
        return;
    case STRING_8:
    case STRING_16:
    case STRING_32:
        push_string(r, take_number(r, 1 << (type - STRING_8)));
        return;
    case ARRAY_16:
    case ARRAY_32:
    case MAP_16:
    case MAP_32:
        open_table(r, take_number(r, type == ARRAY_16 || type == MAP_16 ? 2 : 4), type >= MAP_16);
        return;
    default:
        luaL_error(L, "Bad data format in input.");
    }
}

/* Pushes a value, or a table whose elements follow. */
static void read_one(struct reader *r)
{
    int type = *take(r, 1);
    if (layout_top(r->L) >= LUA_MINSTACK) /* a C function starts with that many free slots */
        luaL_checkstack(r->L, 1,
                        "too many return values at once; use unpack_one or unpack_limit instead.");
    if (type < FIX_MAP || type >= FIX_NEGATIVE)
        lua_pushinteger(r->L, (int8_t)type);
    else if (type < FIX_STRING)
        open_table(r, type & 15, type < FIX_ARRAY);
    else if (type < NIL)
        push_string(r, type & 31);
    else
        read_typed(r, type);
    script_pace(r->L, ELEMENT_STEPS);
}

/* Stores the value on top of the stack in the innermost open table. A map key stays on the stack
 * until its value has been read. */
static void store_element(struct reader *r)
{
    struct level *level = &r->levels[r->depth - 1];
    if (level->index == 0 && !level->has_key) {
        level->has_key = true;
        return;
    }
    lua_rawset(r->L, -3);
    level->has_key = false;
    level->left--;
}

/* Pushes one complete value, including nested tables. */
static void read_value(struct reader *r)
{
    do {
        int depth = r->depth;
        read_one(r);
        bool whole = r->depth == depth;
        while (r->depth > 0) {
            if (whole)
                store_element(r);
            struct level *level = &r->levels[r->depth - 1];
            if (level->left > 0) {
                if (level->index > 0)
                    lua_pushinteger(r->L, level->index++);
                break;
            }
            r->depth--;
            whole = true;
        }
    } while (r->depth > 0);
}

/* Unpacks up to limit values, starting at offset, or all values if both are 0. Except in that case,
 * the first result is the next offset, or -1 at the end. */
static int unpack(lua_State *L, lua_Integer limit, lua_Integer offset)
{
    bool all = limit == 0 && offset == 0;
    size_t length;
    const char *data = luaL_checklstring(L, 1, &length);
    if (offset < 0 || limit < 0) /* the message has the length in place of the limit, as in Redis */
        return luaL_error(L, "Invalid request to unpack with offset of %d and limit of %d.",
                          (int)offset, (int)length);
    if ((size_t)offset > length)
        return luaL_error(L, "Start offset %d greater than input length %d.", (int)offset,
                          (int)length);
    struct reader r; /* not zeroed: it is large, and mostly unused */
    r.L = L;
    r.at = (const unsigned char *)data + offset;
    r.left = length - (size_t)offset;
    r.depth = 0;
    int first = lua_gettop(L) + 1, results = 0;
    for (; r.left > 0 && (all || results < limit); results++)
        read_value(&r);
    if (all)
        return results;
    luaL_checkstack(L, 1, "in function mp_unpack_full");
    lua_pushinteger(L, r.left == 0 ? -1 : (lua_Integer)(length - r.left));
    lua_insert(L, first);
    return results + 1;
}

static int cmsgpack_unpack(lua_State *L)
{
    return unpack(L, 0, 0);
}

static int cmsgpack_unpack_one(lua_State *L)
{
    return unpack(L, 1, luaL_optinteger(L, 2, 0));
}

static int cmsgpack_unpack_limit(lua_State *L)
{
    lua_Integer limit = luaL_checkinteger(L, 2);
    return unpack(L, limit, luaL_optinteger(L, 3, 0));
}

int lib_cmsgpack_open(lua_State *L)
{
    static const luaL_Reg functions[] = {
        {"pack", cmsgpack_pack},
        {"unpack", cmsgpack_unpack},
        {"unpack_one", cmsgpack_unpack_one},
        {"unpack_limit", cmsgpack_unpack_limit},
        {NULL, NULL},
    };
    /* The identification of Redis's library, which scripts may read. */
    static const char *const about[][2] = {
        {"_NAME", "cmsgpack"},
        {"_VERSION", "lua-cmsgpack 0.4.0"},
        {"_COPYRIGHT", "Copyright (C) 2012, Salvatore Sanfilippo"},
        {"_DESCRIPTION", "MessagePack C implementation for Lua"},
    };
    lua_newtable(L);
    luaL_register(L, NULL, functions);
    for (size_t i = 0; i < sizeof about / sizeof *about; i++) {
        lua_pushstring(L, about[i][1]);
        lua_setfield(L, -2, about[i][0]);
    }
    return 1;
}
