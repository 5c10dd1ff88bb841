/* Converts a script's return value to a RESP reply. */
#include <lauxlib.h>
#include <string.h>
#include "lua_layout.h"
#include "lua_values.h"
#include "number_cast.h"
#include "script_pace.h"

/* Charged per element, in addition to its string. This is at least the element's RESP overhead and
 * less than its size in Lua, so only a result that repeats values can reach the limit. */
enum { ELEMENT_BYTES = 24 };
/* Bytes copied or discarded between yield points, and bytes per step of script_pace(). */
enum { CHUNK_BYTES = 32768, STEP_BYTES = 64 };
/* Lua stack slots for converting one table: its fields and elements, and raising an error. */
enum { TABLE_STACK_SLOTS = 8 };

static void reply_value(lua_State *L, struct lua_result *to);

/* Discards the partial reply, in chunks, and raises the error. */
static void refuse(lua_State *L, struct lua_result *to, const char *text)
{
    while (to->reply->out->len > to->from) {
        size_t bytes = to->reply->out->len - to->from;
        outbuf_truncate(to->reply->out, bytes < CHUNK_BYTES ? bytes : CHUNK_BYTES);
        script_pace(L, CHUNK_BYTES / STEP_BYTES);
    }
    lua_push_error(L, text);
    lua_error(L);
}

static void count(lua_State *L, struct lua_result *to, size_t bytes)
{
    to->bytes += ELEMENT_BYTES + bytes;
    if (to->bytes > LUA_RESULT_BYTES_MAX)
        refuse(L, to, "the result is larger than 512 MB");
}

static void reply_string(lua_State *L, struct lua_result *to)
{
    const struct layout_string *string = layout_string_at(L, layout_top(L));
    const uint8_t *text = (const uint8_t *)string->bytes;
    size_t len = string->len;
    count(L, to, len);
    if (len <= CHUNK_BYTES) {
        reply_bulk(to->reply, slice_from(text, len));
        return;
    }
    reply_bulk_begin(to->reply, len);
    for (; len > CHUNK_BYTES; text += CHUNK_BYTES, len -= CHUNK_BYTES) {
        reply_raw(to->reply, slice_from(text, CHUNK_BYTES));
        script_pace(L, CHUNK_BYTES / STEP_BYTES);
    }
    reply_raw(to->reply, slice_from(text, len));
    reply_bulk_end(to->reply);
}

static bool has_field(lua_State *L, const char *name, int type)
{
    lua_pushstring(L, name);
    lua_rawget(L, -2);
    if (lua_type(L, -1) == type)
        return true;
    lua_pop(L, 1);
    return false;
}

static void reply_array_of(lua_State *L, struct lua_result *to)
{
    int elements = 0;
    for (;; elements++) {
        layout_element_push(L, elements);
        if ((--layout_thread(L)->top)->type == LUA_TNIL)
            break;
        script_pace(L, 2);
    }
    reply_array(to->reply, (uint64_t)elements);
    for (int i = 0; i < elements; i++) {
        layout_element_push(L, i);
        reply_value(L, to);
        script_pace(L, 8);
    }
}

/* Replies with the inner table of {map = …} or {set = …}, which is on top of the stack. */
static void reply_keyed(lua_State *L, struct lua_result *to, bool map)
{
    uint64_t elements = 0;
    for (lua_pushnil(L); lua_next(L, -2); lua_pop(L, 1)) {
        elements++;
        script_pace(L, 2);
    }
    if (map)
        reply_map(to->reply, elements);
    else
        reply_set(to->reply, elements);
    /* Another run may change a library's table while this one yields. The reply keeps the announced
     * length: it is padded with nulls or truncated. */
    bool more = true;
    for (lua_pushnil(L); elements > 0; elements--) {
        more = more && lua_next(L, -2);
        if (!more) {
            lua_pushnil(L);
            lua_pushnil(L);
        }
        lua_pushvalue(L, -2);
        reply_value(L, to);
        if (map)
            reply_value(L, to);
        else
            lua_pop(L, 1);
        if (!more)
            lua_pop(L, 1);
        script_pace(L, 8);
    }
    if (more)
        lua_pop(L, 1);
}

/* Replies with the table {format = …, string = …} on top of the stack. Returns false if a field is
 * missing. */
static bool reply_verbatim_of(lua_State *L, struct lua_result *to)
{
    size_t len;
    if (!has_field(L, "string", LUA_TSTRING))
        return false;
    lua_insert(L, -2);
    bool known = has_field(L, "format", LUA_TSTRING);
    if (known) {
        const char *text = lua_tolstring(L, -3, &len);
        count(L, to, len);
        reply_verbatim_as(to->reply, lua_tostring(L, -1), slice_from((const uint8_t *)text, len));
        lua_pop(L, 1);
    }
    lua_remove(L, -2);
    return known;
}

/* Writes len bytes of text, with line breaks replaced by spaces. */
static void reply_on_a_line(struct reply *r, const char *text, size_t len)
{
    while (len > 0) {
        size_t plain = 0;
        while (plain < len && text[plain] != '\r' && text[plain] != '\n')
            plain++;
        reply_raw(r, slice_from((const uint8_t *)text, plain));
        if (plain == len)
            break;
        reply_raw(r, slice_str(" "));
        text += plain + 1;
        len -= plain + 1;
    }
}

static void reply_big_number(lua_State *L, struct lua_result *to)
{
    size_t len;
    const char *text = lua_tolstring(L, -1, &len);
    struct reply *r = to->reply;
    count(L, to, len);
    if (r->protocol < 3)
        reply_bulk_begin(r, len);
    else
        reply_raw(r, slice_str("("));
    reply_on_a_line(r, text, len);
    reply_raw(r, slice_str("\r\n"));
}

/* The text ends at the first NUL, like that of an error. */
static void reply_status_of(lua_State *L, struct lua_result *to)
{
    const char *text = lua_tostring(L, -1);
    struct reply *r = to->reply;
    count(L, to, strlen(text));
    reply_raw(r, slice_str("+"));
    reply_on_a_line(r, text, strlen(text));
    reply_raw(r, slice_str("\r\n"));
}

void lua_reply_error(lua_State *L, int table, struct reply *r, const char *text)
{
    lua_pushliteral(L, "ignore_error_stats_update");
    lua_rawget(L, table);
    if (lua_toboolean(L, -1))
        reply_error_again(r, text);
    else
        reply_error(r, text);
    lua_pop(L, 1);
}

/* Special fields such as err, ok or map select the reply type. Any other table is an array that
 * ends at its first nil. */
static void reply_table(lua_State *L, struct lua_result *to)
{
    bool replied = true;
    if (has_field(L, "err", LUA_TSTRING)) {
        count(L, to, lua_objlen(L, -1));
        lua_reply_error(L, lua_gettop(L) - 1, to->reply, lua_tostring(L, -1));
    } else if (has_field(L, "ok", LUA_TSTRING)) {
        reply_status_of(L, to);
    } else if (has_field(L, "double", LUA_TNUMBER)) {
        reply_double(to->reply, lua_tonumber(L, -1));
    } else if (has_field(L, "big_number", LUA_TSTRING)) {
        reply_big_number(L, to);
    } else if (has_field(L, "verbatim_string", LUA_TTABLE)) {
        replied = reply_verbatim_of(L, to);
        if (!replied)
            lua_pop(L, 1);
    } else {
        replied = false;
    }
    if (!replied && has_field(L, "map", LUA_TTABLE)) {
        reply_keyed(L, to, true);
        replied = true;
    } else if (!replied && has_field(L, "set", LUA_TTABLE)) {
        reply_keyed(L, to, false);
        replied = true;
    }
    if (replied)
        lua_pop(L, 1);
    else
        reply_array_of(L, to);
}

static void reply_value(lua_State *L, struct lua_result *to)
{
    switch (layout_thread(L)->top[-1].type) {
    case LUA_TSTRING:
        reply_string(L, to);
        break;
    case LUA_TNUMBER:
        count(L, to, 0);
        reply_i64(to->reply, number_to_i64(lua_tonumber(L, -1)));
        break;
    case LUA_TBOOLEAN:
        count(L, to, 0);
        if (to->protocol == 3)
            reply_bool(to->reply, lua_toboolean(L, -1));
        else if (lua_toboolean(L, -1))
            reply_i64(to->reply, 1);
        else
            reply_null(to->reply);
        break;
    case LUA_TTABLE:
        if (!lua_checkstack(L, TABLE_STACK_SLOTS))
            refuse(L, to, "reached lua stack limit");
        count(L, to, 0);
        if (layout_may_have_fields(L, layout_top(L)))
            reply_table(L, to);
        else
            reply_array_of(L, to);
        break;
    default:
        count(L, to, 0);
        reply_null(to->reply);
    }
    layout_thread(L)->top--;
}

void lua_reply_result(lua_State *L, struct lua_result *to)
{
    reply_value(L, to);
}

void lua_result_move(struct lua_result *from, struct reply *reply)
{
    struct outbuf *old = from->reply->out, *out = reply->out;
    struct outbuf_cursor at;
    size_t left = old->len - from->from, start = out->len;
    outbuf_seek(old, &at, from->from);
    while (left > 0) {
        size_t reserved;
        uint8_t *bytes = outbuf_reserve(out, left, &reserved);
        if (!bytes)
            break; /* out has failed, and its client will be closed */
        outbuf_copy(old, &at, bytes, reserved);
        outbuf_commit(out, reserved);
        left -= reserved;
    }
    outbuf_truncate(old, old->len - from->from);
    reply->failed |= from->reply->failed;
    from->reply = reply;
    from->from = start;
}
