/* Bytes that grow, for the results of functions that scripts call, and for stacks of their own.
 *
 * A few lie in the caller's frame, more in a userdata of the Lua state: its limit counts them, and
 * after an error the garbage collection frees them. So there is nothing to close.
 *
 * Owner: the lcore of the state. All but script_buffer_open() may raise an error for want of
 * memory. */
#pragma once
#include <lua.h>
#include <stddef.h>
#include <string.h>

struct script_buffer {
    lua_State *L;
    char *bytes;
    size_t length, capacity; /* as callers like; length ≤ room */
    int slot;
    char first[512] __attribute__((aligned(16)));
};

/* Pushes a value, which must stay in its place as long as the buffer is used. */
void script_buffer_open(struct script_buffer *b, lua_State *L);
/* Makes room for so many bytes behind length, or more. */
void script_buffer_grow(struct script_buffer *b, size_t more);
/* Paces itself when there is much to copy. */
void script_buffer_add_long(struct script_buffer *b, const char *bytes, size_t length);
/* Pushes what is in it as a string. */
void script_buffer_push(const struct script_buffer *b);

/* Where the next bytes go, of which there may be so many. The caller adds them to length. */
static inline char *script_buffer_end(struct script_buffer *b, size_t more)
{
    if (b->capacity - b->length < more)
        script_buffer_grow(b, more);
    return b->bytes + b->length;
}

static inline void script_buffer_add(struct script_buffer *b, const char *bytes, size_t length)
{
    if (length > 4096) {
        script_buffer_add_long(b, bytes, length);
        return;
    }
    memcpy(script_buffer_end(b, length), bytes, length);
    b->length += length;
}

static inline void script_buffer_add_byte(struct script_buffer *b, char byte)
{
    *script_buffer_end(b, 1) = byte;
    b->length++;
}
