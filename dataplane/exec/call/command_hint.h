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
    /* If not 0: argv points into a request of so many bytes, which is as the log would encode it.
     */
    uint32_t request_bytes;
    bool again;    /* known to have the same name and argc as the previous command */
    uint8_t input; /* only for the caller: which of its inputs has the command */
    /* Output. */
    uint8_t traits;                /* enum command_traits that hold for this request */
    const struct command *command; /* NULL: unknown */
    struct ks_lookup first;        /* the key of a command that has exactly one */
    /* Valid only without such a key: all keys in order, or 0 if they were not looked up. The array
     * belongs to the lcore and is overwritten by its next command_prefetch(). */
    const struct ks_lookup *several;
    uint32_t several_count;
    uint16_t database; /* the client's database at the time of the prefetch */
    bool repeats_key;  /* its one key is that of the previous command; not valid for a GET */
};

static inline bool command_hint_has_key(const struct command_hint *hint)
{
    return hint->first.use != LOOKUP_NONE;
}

/* Returns the request in RESP, or an empty slice if it would have to be encoded. */
static inline struct slice command_hint_request(const struct command_hint *hint)
{
    enum { CRLF_BYTES = 2 };
    const struct slice *last = &hint->argv[hint->argc - 1];
    if (hint->request_bytes == 0)
        return slice_from(NULL, 0);
    return slice_from(last->data + last->len + CRLF_BYTES - hint->request_bytes,
                      hint->request_bytes);
}

/* A short command with a larger request may take long. */
#define REQUEST_SMALL_ARGS 16
#define REQUEST_SMALL_BYTES 1024

static inline bool command_hint_is_small(const struct command_hint *hint)
{
    size_t bytes = hint->request_bytes;
    if (hint->argc > REQUEST_SMALL_ARGS)
        return false;
    for (uint32_t i = 0; likely_false(hint->request_bytes == 0) && i < hint->argc; i++)
        bytes += hint->argv[i].len;
    return bytes <= REQUEST_SMALL_BYTES;
}
