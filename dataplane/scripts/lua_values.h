/* Converts RESP replies to Lua values and back, by the rules of Redis 7.0.
 *
 * Owner: the lcore of the state. Both directions may yield (script_pace.h). They raise a Lua error
 * if memory or the Lua stack is exhausted; the stack size limits the nesting depth. */
#pragma once
#include <lua.h>
#include "outbuf.h"
#include "reply.h"

/* Pushes the single reply in out and empties out. Returns true if it is an error, a table {err =
 * …}. Any other reply is pushed as nil if the script discards the result of the current call. */
bool lua_push_reply(lua_State *L, struct outbuf *out);

#define LUA_RESULT_BYTES_MAX ((size_t)512 << 20)

/* The reply that is being written for a script's return value. */
struct lua_result {
    struct reply *reply; /* NULL until the script has returned */
    size_t from;         /* offset in reply->out at which the result starts */
    size_t bytes;        /* counted against LUA_RESULT_BYTES_MAX */
    unsigned protocol;   /* set by redis.setresp(); selects the encoding of booleans */
};

/* Replies with the value on top of the stack and pops it. If the value is too large or too deeply
 * nested for the Lua stack, discards the partial reply and raises an error. */
void lua_reply_result(lua_State *L, struct lua_result *to);
/* Moves the partial result to another reply, where writing continues. */
void lua_result_move(struct lua_result *result, struct reply *reply);

/* Replies with the error text, which belongs to the table at that stack index. An error that came
 * from a command is already in the error statistics and is not counted again. */
void lua_reply_error(lua_State *L, int table, struct reply *r, const char *text);

/* Pushes {err = "CODE text"}. text starts with "-CODE "; otherwise the code is ERR. */
void lua_push_error(lua_State *L, const char *text);
