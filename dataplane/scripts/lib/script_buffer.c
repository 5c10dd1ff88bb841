#include "script_buffer.h"
#include "collector.h"
#include "script_pace.h"
#include <lauxlib.h>
#include <stdint.h>

/* Copied in one go: some microseconds. A step is worth as many bytes. */
enum { PIECE_BYTES = 32768, STEP_BYTES = 64 };

void script_buffer_open(struct script_buffer *b, lua_State *L)
{
    lua_pushnil(L);
    b->L = L;
    b->slot = lua_gettop(L);
    b->bytes = b->first;
    b->length = 0;
    b->capacity = sizeof b->first;
}

static void copy(lua_State *L, char *to, const char *from, size_t length)
{
    while (length > PIECE_BYTES) {
        memcpy(to, from, PIECE_BYTES);
        to += PIECE_BYTES;
        from += PIECE_BYTES;
        length -= PIECE_BYTES;
        script_pace(L, PIECE_BYTES / STEP_BYTES);
    }
    memcpy(to, from, length);
}

void script_buffer_grow(struct script_buffer *b, size_t more)
{
    if (more > SIZE_MAX / 4 - b->length)
        luaL_error(b->L, "not enough memory");
    size_t room = b->length + more;
    if (room < 2 * b->capacity)
        room = 2 * b->capacity;
    luaL_checkstack(b->L, 1, "string buffer");
    char *bytes = lua_newuserdata(b->L, room);
    copy(b->L, bytes, b->bytes, b->length);
    lua_replace(b->L, b->slot);
    b->bytes = bytes;
    b->capacity = room;
    collector_follow(b->L, room);
}

void script_buffer_add_long(struct script_buffer *b, const char *bytes, size_t length)
{
    copy(b->L, script_buffer_end(b, length), bytes, length);
    b->length += length;
}

void script_buffer_push(const struct script_buffer *b)
{
    lua_pushlstring(b->L, b->bytes, b->length);
    collector_follow(b->L, b->length);
}
