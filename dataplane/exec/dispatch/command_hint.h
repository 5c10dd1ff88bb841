/* What the prefetch of a burst knows about one command (command_prefetch.h).
 *
 * Owner: the lcore. */
#pragma once
#include "command.h"
#include "prefetch.h"

/* A parsed command with the results of its prefetch, so that it is looked up and hashed only
 * once. */
struct command_hint {
    /* Input. */
    struct session *session;
    const struct slice *argv;
    size_t offset; /* only for the caller: the command's place in its input */
    uint32_t argc;
    bool again; /* known to have the same name and argc as the previous command */
    /* Output. */
    bool is_get;                   /* a GET with exactly one argument */
    uint16_t database;             /* the client's database at the time of the prefetch */
    const struct command *command; /* NULL: unknown */
    struct ks_lookup first;        /* the key of a command that has exactly one */
    /* Valid only without such a key: all keys in order, or 0 if they were not looked up. The array
     * belongs to the lcore and is overwritten by its next command_prefetch(). */
    const struct ks_lookup *several;
    uint32_t several_count;
    bool repeats_key; /* its one key is that of the previous command; not valid for a GET */
    uint8_t input;    /* only for the caller: which of its inputs has the command */
};

static inline bool command_hint_has_key(const struct command_hint *hint)
{
    return hint->first.use != LOOKUP_NONE;
}
