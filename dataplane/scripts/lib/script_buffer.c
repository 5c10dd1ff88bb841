#include "script_buffer.h"
#include "collector.h"
#include "script_pace.h"
#include <lauxlib.h>
#include <stdint.h>

/* Bytes copied between yield points (a few microseconds), and bytes per step of script_pace(). */
enum { CHUNK_BYTES = 32768, STEP_BYTES = 64 };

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
    while (length > CHUNK_BYTES) {
        memcpy(to, from, CHUNK_BYTES);
        to += CHUNK_BYTES;
        from += CHUNK_BYTES;
        length -= CHUNK_BYTES;
        script_pace(L, CHUNK_BYTES / STEP_BYTES);
    }
    memcpy(to, from, length);
}

void script_buffer_grow(struct script_buffer *b, size_t more)
{
    if (more > SIZE_MAX / 4 - b->length)
        luaL_error(b->L, "not enough memory");
    size_t capacity = b->length + more;
    if (capacity < 2 * b->capacity)
        capacity = 2 * b->capacity;
    luaL_checkstack(b->L, 1, "string buffer");
    char *bytes = lua_newuserdata(b->L, capacity);
    copy(b->L, bytes, b->bytes, b->length);
    lua_replace(b->L, b->slot);
    b->bytes = bytes;
    b->capacity = capacity;
    collector_follow(b->L, capacity);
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
