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
    bool again;    /* known to have the same name and argc as the previous command */
    bool verbatim; /* argv points into the request, which is as the log would encode it */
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
    enum { HEADERS_BYTES = sizeof("*1\r\n$1\r\n") - 1, CRLF_BYTES = 2 };
    struct slice name = hint->argv[0], last = hint->argv[hint->argc - 1];
    if (!hint->verbatim || hint->argc > 99 || name.len > 99)
        return slice_from(NULL, 0);
    const uint8_t *start = name.data - HEADERS_BYTES - (hint->argc > 9) - (name.len > 9);
    return slice_from(start, (size_t)(last.data - start) + last.len + CRLF_BYTES);
}

/* A short command with a larger request may take long. */
#define REQUEST_SMALL_ARGS 16
#define REQUEST_SMALL_BYTES 1024

static inline bool command_hint_is_small(const struct command_hint *hint)
{
    const struct slice *argv = hint->argv, *last = &argv[hint->argc - 1];
    if (hint->argc > REQUEST_SMALL_ARGS)
        return false;
    if (likely_true(hint->verbatim))
        return (size_t)(last->data - argv->data) + last->len <= REQUEST_SMALL_BYTES;
    size_t bytes = 0;
    for (; argv <= last; argv++)
        bytes += argv->len;
    return bytes <= REQUEST_SMALL_BYTES;
}
