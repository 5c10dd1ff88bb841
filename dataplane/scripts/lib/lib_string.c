#include "lib_string.h"
#include "pattern.h"
#include "script_buffer.h"
#include "script_guard.h"
#include "script_pace.h"
#include "string_format.h"
#include <ctype.h>
#include <lauxlib.h>
#include <lualib.h>

/* Bytes processed between two calls of script_pace(). */
enum { CHUNK_BYTES = 4096 };

/* ---- searching ---- */

/* Returns true if the length bytes at `at` equal wanted. May yield. */
static bool same_bytes(lua_State *L, const char *at, const char *wanted, size_t length)
{
    for (; length > CHUNK_BYTES; at += CHUNK_BYTES, wanted += CHUNK_BYTES, length -= CHUNK_BYTES) {
        if (memcmp(at, wanted, CHUNK_BYTES) != 0)
            return false;
        script_pace(L, CHUNK_BYTES / 64);
    }
    return memcmp(at, wanted, length) == 0;
}

static const char *find_plain(lua_State *L, const char *at, const char *end, const char *wanted,
                              size_t length)
{
    if (length == 0)
        return at;
    while ((size_t)(end - at) >= length) {
        size_t starts = (size_t)(end - at) - length + 1;
        if (starts > CHUNK_BYTES)
            starts = CHUNK_BYTES;
        const char *found = memchr(at, wanted[0], starts);
        if (found && same_bytes(L, found, wanted, length))
            return found;
        script_pace(L, 1 + (uint32_t)((found ? (size_t)(found - at) : starts) / 64));
        at = found ? found + 1 : at + starts;
    }
    return NULL;
}

/* Converts argument 3, the start of a search, to an offset from 0 to length. */
static size_t start_offset(lua_State *L, size_t length)
{
    ptrdiff_t start = luaL_optinteger(L, 3, 1);
    if (start < 0)
        start += (ptrdiff_t)length + 1;
    if (start < 1)
        return 0;
    return (size_t)start - 1 < length ? (size_t)start - 1 : length;
}

/* Finds the first match at or after *start, and moves *start to it. Returns its end, or NULL. */
static const char *first_match(struct pattern_match *m, const char **start, const char *pattern)
{
    bool anchored = *pattern == '^';
    if (anchored)
        pattern++;
    for (;;) {
        *start = pattern_next_start(m, *start);
        const char *end = pattern_match(m, *start, pattern);
        if (end || anchored || *start >= m->subject_end)
            return end;
        ++*start;
    }
}

static int string_find(lua_State *L)
{
    size_t length, wanted_length;
    const char *subject = luaL_checklstring(L, 1, &length);
    const char *pattern = luaL_checklstring(L, 2, &wanted_length);
    const char *start = subject + start_offset(L, length);
    if (lua_toboolean(L, 4) || pattern_is_plain(L, pattern)) {
        start = find_plain(L, start, subject + length, pattern, wanted_length);
        if (!start)
            return lua_pushnil(L), 1;
        lua_pushinteger(L, start - subject + 1);
        lua_pushinteger(L, start - subject + (ptrdiff_t)wanted_length);
        return 2;
    }
    struct pattern_match m;
    pattern_open(&m, L, subject, length, pattern);
    const char *end = first_match(&m, &start, pattern);
    if (!end)
        return lua_pushnil(L), 1;
    lua_pushinteger(L, start - subject + 1);
    lua_pushinteger(L, end - subject);
    return 2 + pattern_push_captures(&m, NULL, NULL);
}

static int string_match(lua_State *L)
{
    size_t length;
    const char *subject = luaL_checklstring(L, 1, &length);
    const char *pattern = luaL_checkstring(L, 2);
    const char *start = subject + start_offset(L, length);
    struct pattern_match m;
    pattern_open(&m, L, subject, length, pattern);
    const char *end = first_match(&m, &start, pattern);
    if (!end)
        return lua_pushnil(L), 1;
    return pattern_push_captures(&m, start, end);
}

/* The iterator of gmatch(). Upvalues: subject, pattern, offset of the next search. '^' is not an
 * anchor here. */
static int next_match(lua_State *L)
{
    size_t length;
    const char *subject = lua_tolstring(L, lua_upvalueindex(1), &length);
    const char *pattern = lua_tostring(L, lua_upvalueindex(2));
    struct pattern_match m;
    pattern_open(&m, L, subject, length, pattern);
    const char *start = subject + lua_tointeger(L, lua_upvalueindex(3));
    for (; start <= m.subject_end; start++) {
        start = pattern_next_start(&m, start);
        const char *end = pattern_match(&m, start, pattern);
        if (!end)
            continue;
        script_guard_own_upvalues(L);
        lua_pushinteger(L, end - subject + (end == start));
        lua_replace(L, lua_upvalueindex(3));
        return pattern_push_captures(&m, start, end);
    }
    return 0;
}

static int string_gmatch(lua_State *L)
{
    luaL_checkstring(L, 1);
    luaL_checkstring(L, 2);
    lua_settop(L, 2);
    lua_pushinteger(L, 0);
    lua_pushcclosure(L, next_match, 3);
    return 1;
}

/* ---- gsub ---- */

/* Appends the string on top of the stack and pops it. */
static void add_value(lua_State *L, struct script_buffer *out)
{
    size_t length;
    const char *text = lua_tolstring(L, -1, &length);
    script_buffer_add(out, text, length);
    lua_pop(L, 1);
}

/* Appends argument 3, with %0 to %9 replaced by captures. */
static void add_template(struct pattern_match *m, struct script_buffer *out, const char *start,
                         const char *end)
{
    size_t length;
    const char *text = lua_tolstring(m->L, 3, &length);
    const char *text_end = text + length;
    while (text < text_end) {
        const char *escape = memchr(text, '%', (size_t)(text_end - text));
        if (!escape)
            escape = text_end;
        script_buffer_add(out, text, (size_t)(escape - text));
        if (escape == text_end)
            return;
        char what = escape[1]; /* may be the terminating NUL */
        text = escape + 2;
        if (!isdigit((unsigned char)what)) {
            script_buffer_add_byte(out, what);
        } else if (what == '0') {
            script_buffer_add(out, start, (size_t)(end - start));
        } else {
            pattern_push_capture(m, what - '1', start, end);
            add_value(m->L, out);
        }
        script_pace(m->L, 1);
    }
}

static void add_replacement(struct pattern_match *m, struct script_buffer *out, const char *start,
                            const char *end)
{
    lua_State *L = m->L;
    if (lua_isfunction(L, 3)) {
        lua_pushvalue(L, 3);
        lua_call(L, pattern_push_captures(m, start, end), 1);
    } else if (lua_istable(L, 3)) {
        pattern_push_capture(m, 0, start, end);
        lua_gettable(L, 3);
    } else {
        add_template(m, out, start, end);
        return;
    }
    if (!lua_toboolean(L, -1)) { /* keep the original text */
        lua_pop(L, 1);
        script_buffer_add(out, start, (size_t)(end - start));
        return;
    }
    if (!lua_isstring(L, -1))
        luaL_error(L, "invalid replacement value (a %s)", luaL_typename(L, -1));
    add_value(L, out);
}

static int string_gsub(lua_State *L)
{
    size_t length;
    const char *at = luaL_checklstring(L, 1, &length);
    const char *pattern = luaL_checkstring(L, 2);
    int type = lua_type(L, 3);
    int most = luaL_optint(L, 4, (lua_Integer)length + 1), count = 0;
    luaL_argcheck(L,
                  type == LUA_TNUMBER || type == LUA_TSTRING || type == LUA_TFUNCTION ||
                      type == LUA_TTABLE,
                  3, "string/function/table expected");
    bool anchored = *pattern == '^';
    if (anchored)
        pattern++;
    struct pattern_match m;
    struct script_buffer out;
    pattern_open(&m, L, at, length, anchored ? "" : pattern);
    script_buffer_open(&out, L);
    while (count < most) {
        const char *start = pattern_next_start(&m, at);
        if (start > at)
            script_buffer_add(&out, at, (size_t)(start - at));
        at = start;
        const char *end = pattern_match(&m, at, pattern);
        if (end) {
            count++;
            add_replacement(&m, &out, at, end);
        }
        if (end && end > at)
            at = end;
        else if (at < m.subject_end)
            script_buffer_add_byte(&out, *at++);
        else
            break;
        if (anchored)
            break;
    }
    script_buffer_add(&out, at, (size_t)(m.subject_end - at));
    script_buffer_push(&out);
    lua_pushinteger(L, count);
    return 2;
}

/* ---- whole strings ---- */

static int string_rep(lua_State *L)
{
    size_t length;
    const char *text = luaL_checklstring(L, 1, &length);
    int count = luaL_checkint(L, 2);
    struct script_buffer out;
    script_buffer_open(&out, L);
    if (count > 0 && length > 0) {
        size_t total = length * (size_t)count; /* cannot overflow: count is below 2^31 */
        script_buffer_end(&out, total);
        script_buffer_add(&out, text, length);
        while (out.length < total) { /* double the output so far */
            size_t more = total - out.length;
            if (more > out.length)
                more = out.length;
            script_buffer_add(&out, out.bytes, more);
        }
    }
    script_buffer_push(&out);
    return 1;
}

static int change_letters(lua_State *L, int (*change)(int))
{
    size_t length;
    const char *text = luaL_checklstring(L, 1, &length);
    struct script_buffer out;
    script_buffer_open(&out, L);
    char *to = script_buffer_end(&out, length);
    for (size_t i = 0; i < length; i++) {
        to[i] = (char)change((unsigned char)text[i]);
        if (i % CHUNK_BYTES == CHUNK_BYTES - 1)
            script_pace(L, CHUNK_BYTES / 8);
    }
    out.length = length;
    script_buffer_push(&out);
    return 1;
}

static int string_lower(lua_State *L)
{
    return change_letters(L, tolower);
}

static int string_upper(lua_State *L)
{
    return change_letters(L, toupper);
}

static int string_reverse(lua_State *L)
{
    size_t length;
    const char *text = luaL_checklstring(L, 1, &length);
    struct script_buffer out;
    script_buffer_open(&out, L);
    char *to = script_buffer_end(&out, length);
    for (size_t i = 0; i < length; i++) {
        to[i] = text[length - 1 - i];
        if (i % CHUNK_BYTES == CHUNK_BYTES - 1)
            script_pace(L, CHUNK_BYTES / 8);
    }
    out.length = length;
    script_buffer_push(&out);
    return 1;
}

void lib_string_open(lua_State *L)
{
    static const luaL_Reg own[] = {
        {"find", string_find},   {"format", string_format},   {"match", string_match},
        {"gsub", string_gsub},   {"rep", string_rep},         {"lower", string_lower},
        {"upper", string_upper}, {"reverse", string_reverse}, {NULL, NULL},
    };
    lua_pushcfunction(L, luaopen_string);
    lua_pushliteral(L, LUA_STRLIBNAME);
    lua_call(L, 1, 0);
    luaL_register(L, LUA_STRLIBNAME, own);
    lua_pushcfunction(L, string_gmatch);
    lua_pushvalue(L, -1);
    lua_setfield(L, -3, "gmatch");
    lua_setfield(L, -2, "gfind");
    lua_pop(L, 1);
}
