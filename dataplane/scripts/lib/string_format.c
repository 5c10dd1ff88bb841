#include "string_format.h"
#include "number_cast.h"
#include "script_buffer.h"
#include "script_pace.h"
#include <ctype.h>
#include <lauxlib.h>
#include <stdio.h>

enum {
    FLAGS_MAX = 5,
    FORM_BYTES = 16, /* "%-+ #099.99ld" */
    ITEM_BYTES = 512 /* -DBL_MAX with 99 decimals needs 411 bytes */
};

/* Parses the flags, width and precision after a '%', and writes the printf() format to form, with
 * an 'l' modifier for integers. Returns the position of the conversion character. */
static const char *read_form(lua_State *L, const char *at, char *form)
{
    const char *start = at;
    while (*at && strchr("-+ #0", *at))
        at++;
    if (at - start > FLAGS_MAX)
        luaL_error(L, "invalid format (repeated flags)");
    for (int digits = 0; digits < 2 && isdigit((unsigned char)*at); digits++)
        at++;
    if (*at == '.') {
        at++;
        for (int digits = 0; digits < 2 && isdigit((unsigned char)*at); digits++)
            at++;
    }
    if (isdigit((unsigned char)*at))
        luaL_error(L, "invalid format (width or precision too long)");
    *form++ = '%';
    memcpy(form, start, (size_t)(at - start));
    form += at - start;
    if (*at && strchr("diouxX", *at))
        *form++ = 'l';
    form[0] = *at;
    form[1] = 0;
    return at;
}

static void add_quoted(lua_State *L, struct script_buffer *out, int argument)
{
    size_t length;
    const char *text = luaL_checklstring(L, argument, &length);
    script_buffer_add_byte(out, '"');
    for (size_t i = 0; i < length; i++) {
        char c = text[i];
        if (c == '"' || c == '\\' || c == '\n')
            script_buffer_add_byte(out, '\\');
        if (c == '\r')
            script_buffer_add(out, "\\r", 2);
        else if (c == 0)
            script_buffer_add(out, "\\000", 4);
        else
            script_buffer_add_byte(out, c);
        if (i % 1024 == 1023)
            script_pace(L, 256);
    }
    script_buffer_add_byte(out, '"');
}

static void add_string(lua_State *L, struct script_buffer *out, const char *form, int argument)
{
    size_t length;
    const char *text = luaL_checklstring(L, argument, &length);
    if (length >= 100 && !strchr(form, '.')) { /* longer than any width, so no padding applies */
        script_buffer_add(out, text, length);
        return;
    }
    if (form[1] == 's') /* plain %s, which stops at a NUL */
        script_buffer_add(out, text, strlen(text));
    else
        out->length += (size_t)snprintf(script_buffer_end(out, ITEM_BYTES), ITEM_BYTES, form, text);
}

static void add_item(lua_State *L, struct script_buffer *out, const char *form, char type,
                     int argument)
{
    if (type == 'q') {
        add_quoted(L, out, argument);
        return;
    }
    if (type == 's') {
        add_string(L, out, form, argument);
        return;
    }
    if (!type || !strchr("cdiouxXeEfgG", type))
        luaL_error(L, "invalid option '%%%c' to 'format'", type);
    double n = luaL_checknumber(L, argument);
    char *to = script_buffer_end(out, ITEM_BYTES);
    if (type == 'c')
        snprintf(to, ITEM_BYTES, form, number_to_int(n));
    else if (type == 'd' || type == 'i')
        snprintf(to, ITEM_BYTES, form, number_to_i64(n));
    else if (strchr("ouxX", type))
        snprintf(to, ITEM_BYTES, form, number_to_u64(n));
    else
        snprintf(to, ITEM_BYTES, form, n);
    out->length += strlen(to); /* %c of 0 adds nothing, as in Lua */
}

int string_format(lua_State *L)
{
    int arguments = lua_gettop(L), argument = 1;
    size_t length;
    const char *at = luaL_checklstring(L, 1, &length);
    const char *end = at + length;
    struct script_buffer out;
    script_buffer_open(&out, L);
    while (at < end) {
        const char *item = memchr(at, '%', (size_t)(end - at));
        if (!item)
            item = end;
        script_buffer_add(&out, at, (size_t)(item - at));
        if (item == end)
            break;
        at = item + 1;
        if (*at == '%') {
            script_buffer_add_byte(&out, '%');
            at++;
            continue;
        }
        if (++argument > arguments)
            luaL_argerror(L, argument, "no value");
        char form[FORM_BYTES];
        at = read_form(L, at, form);
        add_item(L, &out, form, *at, argument);
        at++;
        script_pace(L, 10);
    }
    script_buffer_push(&out);
    return 1;
}
