#include "json.h"
#include "number_cast.h"
#include "numbers.h"
#include "sandbox.h"
#include "script_buffer.h"
#include "script_pace.h"
#include <lauxlib.h>
#include <math.h>
#include <stdio.h>

enum { ELEMENT_STEPS = 3 };

/* A table that is being encoded. The Lua stack holds the table, the current key if it is an object,
 * and the last value. */
struct level {
    int next, length; /* of an array */
    bool object, begun;
};

struct encoder {
    lua_State *L;
    const struct json_settings *settings;
    struct script_buffer out, levels;
    int depth;
};

static void refuse(lua_State *L, int index, const char *why)
{
    luaL_error(L, "Cannot serialise %s: %s", luaL_typename(L, index), why);
}

/* ---- scalars ---- */

static void add_text(struct encoder *e, const char *text)
{
    script_buffer_add(&e->out, text, strlen(text));
}

static bool is_escaped(unsigned char c)
{
    return c < ' ' || c == '"' || c == '\\' || c == '/' || c == 127;
}

static void add_escaped(struct encoder *e, unsigned char c)
{
    static const char shorts[] = "\"\"\\\\//\bb\tt\nn\ff\rr"; /* pairs: character, letter */
    char *to = script_buffer_end(&e->out, 7);
    for (const char *s = shorts; *s; s += 2) {
        if (*s == (char)c) {
            to[0] = '\\';
            to[1] = s[1];
            e->out.length += 2;
            return;
        }
    }
    e->out.length += (size_t)snprintf(to, 7, "\\u%04x", c);
}

static void add_string(struct encoder *e, int index)
{
    size_t length;
    const char *text = lua_tolstring(e->L, index, &length);
    const char *end = text + length;
    script_buffer_add_byte(&e->out, '"');
    while (text < end) {
        const char *plain = text;
        while (text < end && text - plain < 1000 && !is_escaped((unsigned char)*text))
            text++;
        script_buffer_add(&e->out, plain, (size_t)(text - plain));
        if (text < end && is_escaped((unsigned char)*text))
            add_escaped(e, (unsigned char)*text++);
        script_pace(e->L, 1 + (uint32_t)(text - plain) / 8);
    }
    script_buffer_add_byte(&e->out, '"');
}

static void add_number(struct encoder *e, int index)
{
    double n = lua_tonumber(e->L, index);
    if (!isfinite(n) && e->settings->encode_invalid == JSON_REFUSE)
        refuse(e->L, index, "must not be NaN or Inf");
    if (!isfinite(n) && e->settings->encode_invalid == JSON_AS_NULL) {
        add_text(e, "null");
        return;
    }
    if (isnan(n)) { /* printf() could write "-nan" */
        add_text(e, "nan");
        return;
    }
    char *to = script_buffer_end(&e->out, 32);
    /* "%g" writes an integer within the precision as its digits, but takes much longer. */
    bool integer = (double)number_to_i64(n) == n && (n != 0 || !signbit(n));
    size_t len = integer ? format_i64(to, number_to_i64(n)) : 0;
    if (!integer || len > (size_t)e->settings->precision)
        len = (size_t)snprintf(to, 32, "%.*g", e->settings->precision, n);
    e->out.length += len;
}

/* ---- tables ---- */

/* Returns the highest index of the table on top of the stack, or 0 if it is not an array. */
static int array_length(struct encoder *e)
{
    const struct json_settings *s = e->settings;
    int highest = 0, count = 0;
    lua_pushnil(e->L);
    while (lua_next(e->L, -2)) {
        lua_pop(e->L, 1);
        double key = lua_type(e->L, -1) == LUA_TNUMBER ? lua_tonumber(e->L, -1) : 0;
        if (!(key >= 1) || floor(key) != key) {
            lua_pop(e->L, 1);
            return 0;
        }
        if (key > highest)
            highest = number_to_int(key); /* negative if the key exceeds INT_MAX */
        count++;
        script_pace(e->L, ELEMENT_STEPS);
    }
    int most = (int)((unsigned)count * (unsigned)s->sparse_ratio);
    if (s->sparse_ratio > 0 && highest > most && highest > s->sparse_safe) {
        if (!s->sparse_convert)
            refuse(e->L, -1, "excessively sparse array");
        return 0;
    }
    return highest > 0 ? highest : 0;
}

/* Returns true if the metatable of the table on top of the stack marks it as an array. */
static bool is_marked_array(lua_State *L)
{
    if (!lua_getmetatable(L, -1))
        return false;
    sandbox_unwrap_proxy(L, lua_gettop(L)); /* a script may reuse a decoded array's metatable */
    lua_pushliteral(L, JSON_ARRAY_MARK);
    lua_rawget(L, -2);
    bool marked = lua_toboolean(L, -1);
    lua_pop(L, 2);
    return marked;
}

/* Starts encoding the table on top of the stack. Pushes nil as a placeholder for the last value. */
static void open_table(struct encoder *e)
{
    if (++e->depth > e->settings->encode_max_depth || !lua_checkstack(e->L, 3))
        luaL_error(e->L, "Cannot serialise, excessive nesting (%d)", e->depth);
    bool marked = is_marked_array(e->L);
    int length = marked ? (int)lua_objlen(e->L, -1) : array_length(e);
    struct level level = {.next = 1, .length = length, .object = !marked && length == 0};
    memcpy(script_buffer_end(&e->levels, sizeof level), &level, sizeof level);
    e->levels.length += sizeof level;
    script_buffer_add_byte(&e->out, level.object ? '{' : '[');
    lua_pushnil(e->L);
    if (level.object)
        lua_pushnil(e->L);
}

/* Encodes the value on top of the stack. A table is only opened. */
static void add_value(struct encoder *e)
{
    lua_State *L = e->L;
    switch (lua_type(L, -1)) {
    case LUA_TSTRING:
        add_string(e, -1);
        return;
    case LUA_TNUMBER:
        add_number(e, -1);
        return;
    case LUA_TBOOLEAN:
        add_text(e, lua_toboolean(L, -1) ? "true" : "false");
        return;
    case LUA_TNIL:
        add_text(e, "null");
        return;
    case LUA_TTABLE:
        open_table(e);
        return;
    default:
        if (!lua_islightuserdata(L, -1) || lua_touserdata(L, -1))
            refuse(L, -1, "type not supported");
        add_text(e, "null");
    }
}

static void add_key(struct encoder *e)
{
    int type = lua_type(e->L, -2);
    if (type == LUA_TSTRING) {
        add_string(e, -2);
    } else if (type == LUA_TNUMBER) {
        script_buffer_add_byte(&e->out, '"');
        add_number(e, -2);
        script_buffer_add_byte(&e->out, '"');
    } else {
        refuse(e->L, -2, "table key must be a number or string");
    }
    script_buffer_add_byte(&e->out, ':');
}

/* Replaces the last value with the table's next element. At the end, closes the table and returns
 * false. */
static bool next_element(struct encoder *e, struct level *level)
{
    lua_pop(e->L, 1);
    bool object = level->object;
    if (object ? !lua_next(e->L, -2) : level->next > level->length) {
        script_buffer_add_byte(&e->out, object ? '}' : ']');
        return false;
    }
    if (level->begun)
        script_buffer_add_byte(&e->out, ',');
    level->begun = true;
    if (object)
        add_key(e);
    else
        lua_rawgeti(e->L, -1, level->next++);
    return true;
}

void json_encode(lua_State *L, const struct json_settings *settings)
{
    struct encoder e = {.L = L, .settings = settings};
    int value = lua_gettop(L);
    script_buffer_open(&e.out, L);
    script_buffer_open(&e.levels, L);
    lua_pushvalue(L, value);
    add_value(&e);
    while (e.levels.length > 0) {
        struct level *level =
            (struct level *)(e.levels.bytes + e.levels.length - sizeof(struct level));
        if (next_element(&e, level)) {
            add_value(&e);
        } else {
            e.levels.length -= sizeof *level;
            e.depth--;
        }
        script_pace(L, ELEMENT_STEPS);
    }
    script_buffer_push(&e.out);
    lua_replace(L, value);
    lua_settop(L, value);
}
