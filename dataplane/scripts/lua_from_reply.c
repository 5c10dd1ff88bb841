/* Converts the RESP reply of redis.call() to Lua values. */
#include <lauxlib.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "lua_layout.h"
#include "lua_values.h"
#include "script_pace.h"

/* Reads a reply that the node wrote itself, so the syntax is not validated. */
struct reading {
    lua_State *L;
    const char *at;
};

static struct slice read_line(struct reading *r)
{
    const char *begin = r->at, *end = strchr(begin, '\r');
    r->at = end + 2;
    return slice_from((const uint8_t *)begin, (size_t)(end - begin));
}

static void push_line(struct reading *r)
{
    struct slice line = read_line(r);
    lua_pushlstring(r->L, (const char *)line.data, line.len);
}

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

/* Reads a line that holds an integer. */
static int64_t read_number(struct reading *r)
{
    bool negative = *r->at == '-';
    uint64_t number = 0;
    for (r->at += negative; *r->at != '\r'; r->at++)
        number = number * 10 + (uint64_t)(*r->at - '0');
    r->at += 2;
    return (int64_t)(negative ? -number : number);
}

static void push_value(struct reading *r);

static void push_bulk(struct reading *r)
{
    int64_t len = read_number(r);
    if (len < 0) {
        lua_pushboolean(r->L, false);
        return;
    }
    lua_pushlstring(r->L, r->at, (size_t)len);
    r->at += len + 2;
}

static void push_array(struct reading *r)
{
    int64_t count = read_number(r);
    if (count < 0) {
        lua_pushboolean(r->L, false);
        return;
    }
    luaL_checkstack(r->L, 8, "reached lua stack limit");
    lua_createtable(r->L, (int)count, 0);
    for (int64_t i = 1; i <= count; i++) {
        push_value(r);
        layout_element_set(r->L, (uint32_t)(i - 1));
        script_pace(r->L, 8);
    }
}

/* Pushes {map = {key = value, …}} or {set = {element = true, …}}. */
static void push_keyed(struct reading *r, bool map)
{
    int64_t count = read_number(r);
    luaL_checkstack(r->L, 8, "reached lua stack limit");
    lua_newtable(r->L); /* not presized, so that it iterates in the same order as in Redis */
    for (int64_t i = 0; i < count; i++) {
        push_value(r);
        if (map)
            push_value(r);
        else
            lua_pushboolean(r->L, true);
        if (lua_isnil(r->L, -2))
            lua_pop(r->L, 2); /* nil cannot be a key */
        else
            lua_rawset(r->L, -3);
        script_pace(r->L, 16);
    }
    wrap(r->L, map ? "map" : "set");
}

static void push_verbatim(struct reading *r)
{
    int64_t len = read_number(r);
    lua_createtable(r->L, 0, 2);
    lua_pushlstring(r->L, r->at, 3);
    lua_setfield(r->L, -2, "format");
    lua_pushlstring(r->L, r->at + 4, (size_t)len - 4);
    lua_setfield(r->L, -2, "string");
    wrap(r->L, "verbatim_string");
    r->at += len + 2;
}

static void push_value(struct reading *r)
{
    switch (*r->at++) {
    case '$':
        push_bulk(r);
        break;
    case '*':
    case '>':
        push_array(r);
        break;
    case ':':
        lua_pushnumber(r->L, (lua_Number)read_number(r));
        break;
    case '+':
        push_line(r);
        wrap(r->L, "ok");
        break;
    case '-':
        push_line(r);
        wrap(r->L, "err");
        break;
    case '%':
        push_keyed(r, true);
        break;
    case '~':
        push_keyed(r, false);
        break;
    case '#':
        lua_pushboolean(r->L, *r->at == 't');
        read_line(r);
        break;
    case ',':
        lua_pushnumber(r->L, strtod(r->at, NULL));
        read_line(r);
        wrap(r->L, "double");
        break;
    case '(':
        push_line(r);
        wrap(r->L, "big_number");
        break;
    case '=':
        push_verbatim(r);
        break;
    default: /* "_" */
        lua_pushnil(r->L);
        read_line(r);
    }
}

bool lua_push_reply(lua_State *L, struct outbuf *out)
{
    struct outbuf_cursor start;
    outbuf_cursor_reset(out, &start);
    struct slice whole = outbuf_peek(out, &start);
    struct reading r = {.L = L, .at = (const char *)whole.data};
    bool fragmented = whole.len < out->len;
    if (fragmented) {
        char *copy = lua_newuserdata(L, out->len);
        outbuf_copy(out, &start, (uint8_t *)copy, out->len);
        r.at = copy;
    }
    bool failed = *r.at == '-';
    push_value(&r);
    if (fragmented)
        lua_remove(L, -2);
    outbuf_reuse(out);
    return failed;
}
