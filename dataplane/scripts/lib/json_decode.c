#include "json.h"
#include "sandbox.h"
#include "script_buffer.h"
#include "script_pace.h"
#include <lauxlib.h>
#include <stdint.h>
#include <stdlib.h>

enum token {
    OBJECT_BEGIN,
    OBJECT_END,
    ARRAY_BEGIN,
    ARRAY_END,
    STRING,
    NUMBER,
    BOOLEAN,
    NULL_VALUE,
    COLON,
    COMMA,
    END,
    BAD,
};

/* The names that lua-cjson uses in error messages. */
static const char *const token_names[] = {
    "T_OBJ_BEGIN", "T_OBJ_END", "T_ARR_BEGIN", "T_ARR_END", "T_STRING", "T_NUMBER",
    "T_BOOLEAN",   "T_NULL",    "T_COLON",     "T_COMMA",   "T_END",
};

struct decoder {
    lua_State *L;
    const struct json_settings *settings;
    const char *text, *at;

    enum token token;
    const char *token_at;
    const char *error;  /* for BAD */
    double number;      /* for NUMBER and BOOLEAN */
    const char *string; /* for STRING: points into text or unescaped */
    size_t length;
    struct script_buffer unescaped;

    /* A stack with one int per open array or object: the index of the next element, or 0 for an
     * object. The tables are on the Lua stack, each object followed by the key of its next
     * value. */
    struct script_buffer levels;
    int depth;
    int array_metatable; /* its stack index, or 0 if arrays get none */
};

/* ---- tokens ---- */

static void set_bad(struct decoder *d, const char *what)
{
    d->token = BAD;
    d->token_at = d->at;
    d->error = what;
}

/* Returns the value of four hexadecimal digits, or -1. */
static int read_hex(const char *digits)
{
    int value = 0;
    for (int i = 0; i < 4; i++) {
        int c = (unsigned char)digits[i], letter = c | 0x20;
        if (c >= '0' && c <= '9')
            value = value * 16 + c - '0';
        else if (letter >= 'a' && letter <= 'f')
            value = value * 16 + letter - 'a' + 10;
        else
            return -1;
    }
    return value;
}

static void add_utf8(struct script_buffer *out, uint32_t code)
{
    static const unsigned char first[] = {0, 0xc0, 0xe0, 0xf0};
    int more = code < 0x80 ? 0 : code < 0x800 ? 1 : code < 0x10000 ? 2 : 3;
    script_buffer_add_byte(out, (char)(first[more] | code >> 6 * more));
    while (more-- > 0)
        script_buffer_add_byte(out, (char)(0x80 | (code >> 6 * more & 0x3f)));
}

/* Decodes a \u escape or a surrogate pair. Returns false if it is invalid. */
static bool read_unicode(struct decoder *d)
{
    int code = read_hex(d->at + 2);
    if (code < 0)
        return false;
    d->at += 6;
    if (code >= 0xd800 && code < 0xe000) {
        int low = d->at[0] == '\\' && d->at[1] == 'u' ? read_hex(d->at + 2) : -1;
        if (code >= 0xdc00 || low < 0xdc00 || low >= 0xe000) {
            d->at -= 6;
            return false;
        }
        code = 0x10000 + ((code & 0x3ff) << 10) + (low & 0x3ff);
        d->at += 6;
    }
    add_utf8(&d->unescaped, (uint32_t)code);
    return true;
}

/* Decodes the escape at a backslash. Sets the token to BAD and returns false if it is invalid. */
static bool read_escape(struct decoder *d)
{
    static const char escapes[] = "\"\"\\\\//b\bt\tn\nf\fr\r"; /* pairs: letter, character */
    char letter = d->at[1];
    if (letter == 'u') {
        if (!read_unicode(d))
            return set_bad(d, "invalid unicode escape code"), false;
        return true;
    }
    for (const char *e = escapes; *e; e += 2) {
        if (*e == letter) {
            script_buffer_add_byte(&d->unescaped, e[1]);
            d->at += 2;
            return true;
        }
    }
    return set_bad(d, "invalid escape code"), false;
}

/* Reads a string, starting after the opening quote. A string without escapes is not copied. */
static void read_string(struct decoder *d)
{
    const char *plain = d->at;
    bool escaped = false;
    d->unescaped.length = 0;
    for (;;) {
        const char *chunk = d->at;
        while (*d->at != '"' && *d->at != '\\' && *d->at && d->at - chunk < 1000)
            d->at++;
        script_pace(d->L, 1 + (uint32_t)(d->at - chunk) / 8);
        if (*d->at == '"')
            break;
        if (!*d->at) {
            set_bad(d, "unexpected end of string");
            return;
        }
        if (*d->at != '\\')
            continue;
        script_buffer_add(&d->unescaped, plain, (size_t)(d->at - plain));
        if (!read_escape(d))
            return;
        escaped = true;
        plain = d->at;
    }
    d->token = STRING;
    d->string = plain;
    d->length = (size_t)(d->at - plain);
    if (escaped) {
        script_buffer_add(&d->unescaped, plain, d->length);
        d->string = d->unescaped.bytes;
        d->length = d->unescaped.length;
    }
    d->at++;
}

/* Returns true for numbers that strtod() accepts but JSON does not. */
static bool is_invalid_number(const char *at)
{
    if (*at == '+')
        return true;
    if (*at == '-')
        at++;
    if (*at == '0')
        return (at[1] | 0x20) == 'x' || (at[1] >= '0' && at[1] <= '9');
    return strncasecmp(at, "inf", 3) == 0 || strncasecmp(at, "nan", 3) == 0;
}

static void read_number(struct decoder *d)
{
    char *end;
    d->token = NUMBER;
    d->number = strtod(d->at, &end);
    if (end == d->at)
        set_bad(d, "invalid number");
    d->at = end;
}

static bool read_word(struct decoder *d, const char *word, enum token token)
{
    size_t length = strlen(word);
    if (strncmp(d->at, word, length) != 0)
        return false;
    d->at += length;
    d->token = token;
    d->number = word[0] == 't';
    return true;
}

static void read_word_or_number(struct decoder *d)
{
    bool allowed = d->settings->decode_invalid != JSON_REFUSE;
    if (*d->at == '-' || (*d->at >= '0' && *d->at <= '9')) {
        if (!allowed && is_invalid_number(d->at))
            set_bad(d, "invalid number");
        else
            read_number(d);
    } else if (read_word(d, "true", BOOLEAN) || read_word(d, "false", BOOLEAN) ||
               read_word(d, "null", NULL_VALUE)) {
        return;
    } else if (*d->at && strchr("iInN+", *d->at) && allowed && is_invalid_number(d->at)) {
        read_number(d);
    } else {
        set_bad(d, "invalid token");
    }
}

static void next_token(struct decoder *d)
{
    static const char marks[] = "{}[]:,",
                      tokens[] = {OBJECT_BEGIN, OBJECT_END, ARRAY_BEGIN, ARRAY_END, COLON, COMMA};
    while (*d->at == ' ' || *d->at == '\t' || *d->at == '\n' || *d->at == '\r') {
        d->at++;
        script_pace(d->L, 1);
    }
    d->token_at = d->at;
    const char *mark = *d->at ? strchr(marks, *d->at) : NULL;
    if (!*d->at) {
        d->token = END;
    } else if (mark) {
        d->token = (enum token)tokens[mark - marks];
        d->at++;
    } else if (*d->at == '"') {
        d->at++;
        read_string(d);
    } else {
        read_word_or_number(d);
    }
}

/* ---- values ---- */

static void expected(struct decoder *d, const char *what)
{
    luaL_error(d->L, "Expected %s but found %s at character %d", what,
               d->token == BAD ? d->error : token_names[d->token],
               (int)(d->token_at - d->text) + 1);
}

static int *top_level(struct decoder *d)
{
    return (int *)(d->levels.bytes + d->levels.length - sizeof(int));
}

/* Pushes the current token as an object key, and advances to the first token of its value. */
static void read_key(struct decoder *d)
{
    if (d->token != STRING)
        expected(d, "object key string");
    lua_pushlstring(d->L, d->string, d->length);
    next_token(d);
    if (d->token != COLON)
        expected(d, "colon");
    next_token(d);
}

/* Pushes a new table. Returns true if it is empty; otherwise the current token starts its first
 * value. */
static bool open_table(struct decoder *d)
{
    bool object = d->token == OBJECT_BEGIN;
    if (++d->depth > d->settings->decode_max_depth || !lua_checkstack(d->L, object ? 3 : 2))
        luaL_error(d->L, "Found too many nested data structures (%d) at character %d", d->depth,
                   (int)(d->at - d->text));
    lua_newtable(d->L);
    if (d->array_metatable && !object) {
        lua_pushvalue(d->L, d->array_metatable);
        lua_setmetatable(d->L, -2);
    }
    next_token(d);
    if (d->token == (object ? OBJECT_END : ARRAY_END)) {
        d->depth--;
        return true;
    }
    int next = object ? 0 : 1;
    memcpy(script_buffer_end(&d->levels, sizeof next), &next, sizeof next);
    d->levels.length += sizeof next;
    if (object)
        read_key(d);
    return false;
}

/* Pushes the value that starts at the current token. Returns false if it is a table whose elements
 * are still to be read. */
static bool push_value(struct decoder *d)
{
    switch (d->token) {
    case STRING:
        lua_pushlstring(d->L, d->string, d->length);
        return true;
    case NUMBER:
        lua_pushnumber(d->L, d->number);
        return true;
    case BOOLEAN:
        lua_pushboolean(d->L, d->number != 0);
        return true;
    case NULL_VALUE:
        lua_pushlightuserdata(d->L, NULL); /* nil would leave a hole */
        return true;
    case OBJECT_BEGIN:
    case ARRAY_BEGIN:
        return open_table(d);
    default:
        expected(d, "value");
        return false;
    }
}

/* Stores the value on top of the stack in its parent, and closes the tables that end here. Returns
 * false if the top-level value is complete; otherwise the current token starts the next value. */
static bool store_value(struct decoder *d)
{
    while (d->levels.length > 0) {
        int *next = top_level(d);
        bool object = *next == 0;
        if (object)
            lua_rawset(d->L, -3);
        else
            lua_rawseti(d->L, -2, (*next)++);
        next_token(d);
        if (d->token == COMMA) {
            next_token(d);
            if (object)
                read_key(d);
            return true;
        }
        if (d->token != (object ? OBJECT_END : ARRAY_END))
            expected(d, object ? "comma or object end" : "comma or array end");
        d->levels.length -= sizeof *next;
        d->depth--;
    }
    return false;
}

/* Pushes the metatable that marks arrays. All scripts share it, so they see it as read-only. */
static void push_array_metatable(lua_State *L)
{
    lua_getfield(L, LUA_REGISTRYINDEX, JSON_ARRAY_MARK);
    if (!lua_isnil(L, -1))
        return;
    lua_pop(L, 1);
    lua_createtable(L, 0, 1);
    lua_pushboolean(L, true);
    lua_setfield(L, -2, JSON_ARRAY_MARK);
    lua_pushvalue(L, -1);
    sandbox_protect(L); /* registers a proxy for getmetatable() to return */
    lua_pop(L, 1);
    lua_pushvalue(L, -1);
    lua_setfield(L, LUA_REGISTRYINDEX, JSON_ARRAY_MARK);
}

void json_decode(lua_State *L, const struct json_settings *settings, const char *text)
{
    struct decoder d = {.L = L, .settings = settings, .text = text, .at = text};
    int bottom = lua_gettop(L);
    script_buffer_open(&d.unescaped, L);
    script_buffer_open(&d.levels, L);
    if (settings->mark_arrays) {
        push_array_metatable(L);
        d.array_metatable = lua_gettop(L);
    }
    next_token(&d);
    do {
        script_pace(L, 3);
    } while (!push_value(&d) || store_value(&d));
    next_token(&d);
    if (d.token != END)
        expected(&d, "the end");
    lua_replace(L, bottom + 1);
    lua_settop(L, bottom + 1);
}
