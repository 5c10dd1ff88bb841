#include "lib_struct.h"
#include "number_cast.h"
#include "script_buffer.h"
#include "script_pace.h"
#include <ctype.h>
#include <lauxlib.h>
#include <limits.h>
#include <stdint.h>

enum { INTEGER_MAX_BYTES = 32, ALIGN_DEFAULT = 8 };

/* The parser state of a format string. */
struct format {
    lua_State *L;
    const char *at; /* NUL-terminated */
    size_t align;
    bool big_endian;
};

struct field {
    char type;
    size_t size;    /* 0 for a variable-length field or an option */
    size_t padding; /* bytes before the field */
};

static struct format open_format(lua_State *L)
{
    return (struct format){.L = L, .at = luaL_checkstring(L, 1), .align = 1};
}

static int read_number(struct format *f, int missing)
{
    if (!isdigit((unsigned char)*f->at))
        return missing;
    int64_t number = 0;
    for (; isdigit((unsigned char)*f->at); f->at++) {
        number = number * 10 + (*f->at - '0');
        if (number > INT_MAX)
            luaL_error(f->L, "integral size overflow");
        script_pace(f->L, 1);
    }
    return (int)number;
}

static size_t field_size(struct format *f, char type)
{
    switch (type) {
    case 'b':
    case 'B':
    case 'x':
        return 1;
    case 'h':
    case 'H':
        return sizeof(short);
    case 'l':
    case 'L':
    case 'T':
    case 'd':
        return 8;
    case 'f':
        return 4;
    case 'c':
        return (size_t)read_number(f, 1);
    case 'i':
    case 'I': {
        int size = read_number(f, sizeof(int));
        if (size > INTEGER_MAX_BYTES)
            luaL_error(f->L, "integral size %d is larger than limit of %d", size,
                       INTEGER_MAX_BYTES);
        return (size_t)size;
    }
    default:
        return 0;
    }
}

/* Sizes that are not a power of two get odd padding. It must match Redis, because stored data
 * depends on it. */
static size_t padding(const struct format *f, const struct field *field, size_t offset)
{
    size_t size = field->size;
    if (size == 0 || field->type == 'c')
        return 0;
    if (size > f->align)
        size = f->align;
    return (size - (offset & (size - 1))) & (size - 1);
}

static struct field next_field(struct format *f, size_t offset)
{
    struct field field = {.type = *f->at++};
    field.size = field_size(f, field.type);
    field.padding = padding(f, &field, offset);
    script_pace(f->L, 2);
    return field;
}

/* Applies a format character that is not a field type: byte order or alignment. */
static void read_option(struct format *f, char option)
{
    switch (option) {
    case ' ':
        return;
    case '>':
        f->big_endian = true;
        return;
    case '<':
        f->big_endian = false;
        return;
    case '!': {
        int align = read_number(f, ALIGN_DEFAULT);
        if (align <= 0 || (align & (align - 1)))
            luaL_error(f->L, "alignment %d is not a power of 2", align);
        f->align = (size_t)align;
        return;
    }
    default:
        luaL_argerror(f->L, 1, lua_pushfstring(f->L, "invalid format option '%c'", option));
    }
}

static bool is_integer(char type)
{
    return type && strchr("bBhHlLTiI", type);
}

/* ---- pack ---- */

/* Appends the low size bytes of value, zero-extended beyond eight bytes. */
static void add_integer(const struct format *f, struct script_buffer *out, uint64_t value,
                        size_t size)
{
    char bytes[INTEGER_MAX_BYTES];
    for (size_t i = 0; i < size; i++, value >>= 8)
        bytes[f->big_endian ? size - 1 - i : i] = (char)value;
    script_buffer_add(out, bytes, size);
}

static void add_float(const struct format *f, struct script_buffer *out, double number, size_t size)
{
    uint64_t value = 0;
    float single = (float)number;
    memcpy(&value, size == 4 ? (void *)&single : &number, size);
    add_integer(f, out, value, size);
}

/* Appends a string field and returns its size. */
static size_t add_string(lua_State *L, struct script_buffer *out, struct field field, int argument)
{
    size_t length;
    const char *text = luaL_checklstring(L, argument, &length);
    size_t size = field.size ? field.size : length;
    /* The error names the next argument, as in Redis. */
    luaL_argcheck(L, length >= size, argument + 1, "string too short");
    script_buffer_add(out, text, size);
    if (field.type == 's') {
        script_buffer_add_byte(out, 0);
        size++;
    }
    return size;
}

static int struct_pack(lua_State *L)
{
    struct format f = open_format(L);
    struct script_buffer out;
    int argument = 2;
    size_t offset = 0;
    lua_pushnil(L); /* so that errors report a missing argument as nil */
    script_buffer_open(&out, L);
    while (*f.at) {
        struct field field = next_field(&f, offset);
        memset(script_buffer_end(&out, field.padding), 0, field.padding);
        out.length += field.padding;
        offset += field.padding;
        if (is_integer(field.type)) {
            add_integer(&f, &out, number_to_u64(luaL_checknumber(L, argument++)), field.size);
        } else if (field.type == 'f' || field.type == 'd') {
            add_float(&f, &out, luaL_checknumber(L, argument++), field.size);
        } else if (field.type == 'c' || field.type == 's') {
            field.size = add_string(L, &out, field, argument++);
        } else if (field.type == 'x') {
            script_buffer_add_byte(&out, 0);
        } else {
            read_option(&f, field.type);
        }
        offset += field.size;
    }
    script_buffer_push(&out);
    return 1;
}

/* ---- unpack ---- */

static uint64_t read_integer(const struct format *f, const char *data, size_t size)
{
    uint64_t value = 0;
    for (size_t i = 0; i < size; i++)
        value = value << 8 | (unsigned char)data[f->big_endian ? i : size - 1 - i];
    return value;
}

static void push_integer(const struct format *f, const char *data, struct field field)
{
    uint64_t value = read_integer(f, data, field.size);
    if (isupper((unsigned char)field.type)) {
        lua_pushnumber(f->L, (lua_Number)value);
        return;
    }
    /* Above eight bytes, the position of the sign bit wraps around, as in Redis on x86-64. */
    uint64_t sign = UINT64_MAX << ((field.size * 8 - 1) & 63);
    if (value & sign)
        value |= sign;
    lua_pushnumber(f->L, (lua_Number)(int64_t)value);
}

static void push_float(const struct format *f, const char *data, size_t size)
{
    uint64_t value = read_integer(f, data, size);
    float single;
    double number;
    memcpy(&single, &value, sizeof single);
    memcpy(&number, &value, sizeof number);
    lua_pushnumber(f->L, size == 4 ? single : number);
}

static void check_data(lua_State *L, size_t length, size_t at, size_t size)
{
    luaL_argcheck(L, size <= length && at <= length - size, 2, "data string too short");
}

static int struct_unpack(lua_State *L)
{
    struct format f = open_format(L);
    size_t length;
    const char *data = luaL_checklstring(L, 2, &length);
    size_t at = (size_t)luaL_optinteger(L, 3, 1);
    luaL_argcheck(L, at > 0, 3, "offset must be 1 or greater");
    int results = 0;
    at--;
    while (*f.at) {
        struct field field = next_field(&f, at);
        at += field.padding;
        check_data(L, length, at, field.size);
        luaL_checkstack(L, 2, "too many results");
        if (is_integer(field.type)) {
            push_integer(&f, data + at, field);
        } else if (field.type == 'f' || field.type == 'd') {
            push_float(&f, data + at, field.size);
        } else if (field.type == 'c') {
            if (field.size == 0) { /* the previous value is the length */
                if (results == 0 || !lua_isnumber(L, -1))
                    luaL_error(L, "format 'c0' needs a previous size");
                field.size = number_to_u64(lua_tonumber(L, -1));
                lua_pop(L, 1);
                results--;
                check_data(L, length, at, field.size);
            }
            lua_pushlstring(L, data + at, field.size);
        } else if (field.type == 's') {
            const char *end = memchr(data + at, 0, length - at);
            if (!end)
                luaL_error(L, "unfinished string in data");
            field.size = (size_t)(end - (data + at)) + 1;
            lua_pushlstring(L, data + at, field.size - 1);
        } else {
            if (field.type != 'x')
                read_option(&f, field.type);
            results--;
        }
        results++;
        at += field.size;
    }
    lua_pushinteger(L, (lua_Integer)at + 1);
    return results + 1;
}

/* ---- size ---- */

static int struct_size(lua_State *L)
{
    struct format f = open_format(L);
    size_t offset = 0;
    while (*f.at) {
        struct field field = next_field(&f, offset);
        if (field.type == 's')
            luaL_argerror(L, 1, "option 's' has no fixed size");
        if (field.type == 'c' && field.size == 0)
            luaL_argerror(L, 1, "option 'c0' has no fixed size");
        if (!isalnum((unsigned char)field.type))
            read_option(&f, field.type);
        offset += field.padding + field.size;
    }
    lua_pushinteger(L, (lua_Integer)offset);
    return 1;
}

int lib_struct_open(lua_State *L)
{
    static const luaL_Reg functions[] = {
        {"pack", struct_pack},
        {"unpack", struct_unpack},
        {"size", struct_size},
        {NULL, NULL},
    };
    lua_newtable(L);
    luaL_register(L, NULL, functions);
    return 1;
}
