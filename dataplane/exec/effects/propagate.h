/* Running a handler so that what it changes goes to the replication log (replication/log/repl_feed.h).
 * Owner: the lcore of the call. */
#pragma once
#include "command_hint.h"
#include "numbers.h"
#include "keep.h"
#include "repl_feed.h"

/* Returns true for PUBLISH and SPUBLISH, which are logged outside a cluster. */
static inline bool command_publishes(const struct command *cmd)
{
    return cmd->channels == CHANNELS_FIRST;
}

/* The slow paths of the next two functions. */
void call_handle_logged(struct call *c);
void call_handle_simple_logged(struct call *c, const struct command_hint *hint);

/* Runs the call's handler. `simple` is the request of a client's simple command (command.h), and
 * NULL for any other call. */
static hot_inline void call_handle_as(struct call *c, const struct command_hint *simple)
{
    call_keep(c);
    c->ks->writes = c->command->flags & CMD_WRITE;
    if (likely_true(!repl_is_on(c->worker)))
        c->command->handler(c);
    else if (simple)
        call_handle_simple_logged(c, simple);
    else
        call_handle_logged(c);
    c->ks->writes = false;
}

static inline void call_handle(struct call *c)
{
    call_handle_as(c, NULL);
}

/* The same for a simple write in a run (hot_write.h), which has set ks->writes. If logs is set, it
 * has also begun the unit. */
void call_handle_in_run(struct call *c, const struct command_hint *hint, bool logs);

/* While the log is on, these bracket a write that a specialised handler executes without a call. */
void row_log_begin(struct session *s);
void row_log_end(const struct command_hint *hint);

/* For handlers whose command is not what replicas are to do: it was random, depends on the time, or
 * has waited. After the change, or right before it if the key has been looked up: the DEL of an
 * expired key must come first.
 *
 * In a command that runs in pieces a long argument is copied in parts. Others run in between, as in
 * call_pace() (handler.h): an entry that the command has replaced or deleted is no good afterwards,
 * nor as an argument. */
static inline struct slice call_number(char text[NUMBER_TEXT_SIZE], int64_t value)
{
    return slice_from(text, format_i64(text, value));
}
#define SAY_I64(value) call_number((char[NUMBER_TEXT_SIZE]){0}, value)
#define SAY(word) slice_from(word, sizeof(word) - 1)
/* The arguments, slices, are looked at only when the log is on. */
#define call_says(c, ...)                                      \
    do {                                                       \
        if (repl_is_on((c)->worker)) {                         \
            const struct slice says_[] = {__VA_ARGS__};        \
            repl_command((c)->worker, says_, count_of(says_)); \
        }                                                      \
    } while (0)
/* DEL or UNLINK, as the option (lazyfree-lazy-…) says. */
#define SAY_DEL(lazy) ((lazy) ? SAY("UNLINK") : SAY("DEL"))
/* The command as it came, but for some of its arguments. */
struct say_word {
    uint32_t at;
    struct slice word;
};
void call_says_with(struct call *c, const struct say_word *words, uint32_t count);
/* Nothing, although something was changed. */
static inline void call_says_nothing(struct call *c)
{
    if (repl_is_on(c->worker))
        repl_nothing(c->worker);
}
/* The log is on, and the handler has changed something so far. */
static inline bool call_has_changed(const struct call *c)
{
    return repl_is_on(c->worker) && repl_has_changed(c->worker);
}
/* The command although it has changed nothing. */
static inline void call_says_always(struct call *c)
{
    if (repl_is_on(c->worker))
        repl_always(c->worker);
}

/* All that the call has changed is known: before others are served from it, under the same locks.
 */
void call_log_end(struct call *c);
