/* Lua 5.1's patterns, matched without recursion: what may still be tried lies on a stack of its
 * own, which is no deeper than the pattern is long. A pattern that tries for ever paces itself, so
 * it can be ended.
 *
 * Owner: the lcore of the state. The subject and the pattern are strings that the caller keeps on
 * the Lua stack; both end with a zero byte. */
#pragma once
#include "script_buffer.h"
#include <lua.h>
#include <stdbool.h>
#include <stdint.h>

struct pattern_capture {
    const char *start;
    ptrdiff_t length; /* or one of pattern.c's marks */
};

struct pattern_match {
    lua_State *L;
    const char *subject, *subject_end;
    uint32_t steps; /* not yet given to script_pace() */
    int first;      /* character that any match begins with, or -1 */
    int captures;
    struct pattern_capture capture[LUA_MAXCAPTURES];
    struct script_buffer choices;
};

/* Pushes a value, as script_buffer_open(). */
void pattern_open(struct pattern_match *m, lua_State *L, const char *subject, size_t length,
                  const char *pattern);
/* The end of the match that begins at `at`, or NULL. Raises an error for a malformed pattern. */
const char *pattern_match(struct pattern_match *m, const char *at, const char *pattern);
/* Where it is worth to try next, from `at` on. */
const char *pattern_next_start(struct pattern_match *m, const char *at);
/* Whether anything in the pattern is more than a character to compare. */
bool pattern_is_plain(lua_State *L, const char *pattern);

/* Push what was captured; what matched as a whole, from start to end, if there are no captures. */
void pattern_push_capture(struct pattern_match *m, int index, const char *start, const char *end);
int pattern_push_captures(struct pattern_match *m, const char *start, const char *end);
