/* A growable byte buffer for the results and explicit stacks of library functions.
 *
 * Small contents are stored inline, in the caller's stack frame. Larger contents are a Lua
 * userdata, which counts against the state's memory limit and is garbage-collected even after an
 * error. The buffer therefore needs no cleanup.
 *
 * Owner: the lcore of the state. All functions except script_buffer_open() may yield
 * (script_pace.h) or raise a Lua memory error. */
#pragma once
#include <lua.h>
#include <stddef.h>
#include <string.h>

struct script_buffer {
    lua_State *L;
    char *bytes;
    size_t length, capacity; /* callers may set length, up to capacity */
    int slot;
    char first[512] __attribute__((aligned(16)));
};

/* Initializes b. Pushes a value that must keep its stack index while the buffer is in use. */
void script_buffer_open(struct script_buffer *b, lua_State *L);
/* Grows the buffer to hold at least `more` bytes after length. */
void script_buffer_grow(struct script_buffer *b, size_t more);
/* The slow path of script_buffer_add(), which yields between chunks. */
void script_buffer_add_long(struct script_buffer *b, const char *bytes, size_t length);
/* Pushes the contents as a string. */
void script_buffer_push(const struct script_buffer *b);

/* Reserves `more` bytes and returns their address. The caller adds what it writes to length. */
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
