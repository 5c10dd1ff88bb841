/* Matches Lua 5.1 patterns without recursion. Backtracking uses an explicit stack, which is no
 * deeper than the pattern is long. Matching yields (script_pace.h), so a script with a pathological
 * pattern can be killed.
 *
 * Owner: the lcore of the state. The subject and the pattern are NUL-terminated strings that the
 * caller keeps on the Lua stack. */
#pragma once
#include "script_buffer.h"
#include <lua.h>
#include <stdint.h>

struct pattern_capture {
    const char *start;
    ptrdiff_t length; /* or CAPTURE_OPEN or CAPTURE_POSITION (pattern.c) */
};

struct pattern_match {
    lua_State *L;
    const char *subject, *subject_end;
    uint32_t steps; /* not yet passed to script_pace() */
    int first;      /* the character that every match starts with, or -1 */
    int captures;
    struct pattern_capture capture[LUA_MAXCAPTURES];
    struct script_buffer choices;
};

/* Initializes m. Pushes a value that must stay on the stack, like script_buffer_open(). */
void pattern_open(struct pattern_match *m, lua_State *L, const char *subject, size_t length,
                  const char *pattern);
/* Returns the end of the match that starts at `at`, or NULL. Raises an error for a malformed
 * pattern. */
const char *pattern_match(struct pattern_match *m, const char *at, const char *pattern);
/* Returns the first position from `at` on where a match could start. */
const char *pattern_next_start(struct pattern_match *m, const char *at);
/* Returns true if the pattern has no special characters. */
bool pattern_is_plain(lua_State *L, const char *pattern);

/* Push one capture, or all of them. Without captures, they push the whole match, from start to
 * end. */
void pattern_push_capture(struct pattern_match *m, int index, const char *start, const char *end);
int pattern_push_captures(struct pattern_match *m, const char *start, const char *end);
