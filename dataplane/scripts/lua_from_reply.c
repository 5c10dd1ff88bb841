/* Converts the RESP reply of redis.call() to Lua values. */
#include <lauxlib.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "lua_layout.h"
#include "lua_values.h"
#include "resp_read.h"
#include "script_pace.h"

/* Replaces the value on top of the stack with {name = value}. */
static void wrap(lua_State *L, const char *name)
{
    lua_createtable(L, 0, 1);
    lua_insert(L, -2);
    lua_setfield(L, -2, name);
}

static bool is_line_end(char c)
{
    return c == '\r' || c == '\n';
}

void lua_push_error(lua_State *L, const char *text)
{
    const char *code = "ERR", *blank = *text == '-' ? strchr(text, ' ') : NULL;
    size_t code_len = 3;
    if (blank) {
        code = text + 1;
        code_len = (size_t)(blank - code);
    }
    text = blank ? blank + 1 : *text == '-' ? text + 1 : text;
    while (is_line_end(*text))
        text++;
    size_t len = strlen(text);
    while (len > 0 && is_line_end(text[len - 1]))
        len--;
    lua_pushlstring(L, code, code_len);
    lua_pushliteral(L, " ");
    lua_pushlstring(L, text, len);
    lua_concat(L, 3);
    wrap(L, "err");
}

static void text_set(lua_State *L, const char *name, struct slice text)
{
    lua_pushlstring(L, (const char *)text.data, text.len);
    lua_setfield(L, -2, name);
}

static hot_inline struct resp_value value_take(lua_State *L, struct slice *in)
{
    struct resp_value v;
    if (likely_true(resp_value_take(in, &v) == READ_DONE))
        return v;
    luaL_error(L, "the command's reply is not valid RESP");
    __builtin_unreachable();
}

/* These functions return the input after the value that they have pushed. */
static struct slice push_array(lua_State *L, struct slice in, int64_t count);
static struct slice push_keyed(lua_State *L, struct slice in, int64_t count, bool map);

static hot_noinline struct slice push_other(lua_State *L, struct slice in)
{
    struct resp_value v = value_take(L, &in);
    if (v.type == '>')
        return push_array(L, in, v.number);
    if (v.type == '%' || v.type == '~')
        return push_keyed(L, in, v.number, v.type == '%');
    if (v.type == '_') {
        lua_pushnil(L);
    } else if (v.type == '#') {
        lua_pushboolean(L, v.text.data[0] == 't');
    } else if (v.type == ',') {
        lua_createtable(L, 0, 1);
        lua_pushnumber(L, strtod((const char *)v.text.data, NULL));
        lua_setfield(L, -2, "double");
    } else if (v.type == '=') {
        lua_createtable(L, 0, 2);
        text_set(L, "format", slice_from(v.text.data, 3));
        text_set(L, "string", slice_from(v.text.data + 4, v.text.len - 4));
        wrap(L, "verbatim_string");
    } else {
        lua_createtable(L, 0, 1);
        text_set(L, v.type == '-' ? "err" : "big_number", v.text);
    }
    return in;
}

/* Each branch reads the value itself, so that the compiler specialises the reader for its type. */
static hot_inline struct slice push_value(lua_State *L, struct slice in)
{
    uint8_t type = likely_true(in.len > 1) ? in.data[0] : 0;
    if (type == '$') {
        struct resp_value v = value_take(L, &in);
        if (v.is_string)
            lua_pushlstring(L, (const char *)v.text.data, v.text.len);
        else
            lua_pushboolean(L, false);
    } else if (type == ':') {
        lua_pushnumber(L, (lua_Number)value_take(L, &in).number);
    } else if (type == '*') {
        int64_t count = value_take(L, &in).number;
        return push_array(L, in, count);
    } else if (type == '+') {
        struct slice text = value_take(L, &in).text;
        lua_createtable(L, 0, 1);
        text_set(L, "ok", text);
    } else {
        return push_other(L, in);
    }
    return in;
}

static hot_noinline struct slice push_array(lua_State *L, struct slice in, int64_t count)
{
    if (count < 0) {
        lua_pushboolean(L, false);
        return in;
    }
    luaL_checkstack(L, 8, "reached lua stack limit");
    lua_createtable(L, (int)count, 0);
    for (int64_t i = 0; i < count; i++) {
        in = push_value(L, in);
        layout_element_set(L, (uint32_t)i);
        script_pace(L, 8);
    }
    return in;
}

/* Pushes {map = {key = value, …}} or {set = {element = true, …}}. */
static hot_noinline struct slice push_keyed(lua_State *L, struct slice in, int64_t count, bool map)
{
    luaL_checkstack(L, 8, "reached lua stack limit");
    lua_newtable(L); /* not presized, so that it iterates in the same order as in Redis */
    for (int64_t i = 0; i < count; i++) {
        in = push_value(L, in);
        if (map)
            in = push_value(L, in);
        else
            lua_pushboolean(L, true);
        if (layout_thread(L)->top[-2].type == LUA_TNIL)
            lua_pop(L, 2); /* nil cannot be a key */
        else
            lua_rawset(L, -3);
        script_pace(L, 16);
    }
    wrap(L, map ? "map" : "set");
    return in;
}

/* Pushes a userdata with a copy of a reply that is in several blocks. */
static hot_noinline const uint8_t *push_joined(lua_State *L, const struct outbuf *out)
{
    struct outbuf_cursor start;
    uint8_t *copy = lua_newuserdata(L, out->len);
    outbuf_cursor_reset(out, &start);
    outbuf_copy(out, &start, copy, out->len);
    return copy;
}

bool lua_push_reply(lua_State *L, struct outbuf *out)
{
    const uint8_t *whole = outbuf_whole(out);
    const uint8_t *bytes = likely_true(whole != NULL) ? whole : push_joined(L, out);
    bool failed = out->len > 0 && bytes[0] == '-';
    if (failed || layout_results_are_used(L))
        (void)push_value(L, slice_from(bytes, out->len));
    else
        lua_pushnil(L);
    if (!whole)
        lua_remove(L, -2);
    outbuf_reuse(out);
    return failed;
}
