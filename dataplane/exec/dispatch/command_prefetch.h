/* Commands of a burst are looked up, and their keys, before the first one of them runs: so they
 * wait for memory together. What is found are hints only (docs/internals/dataplane-rules.md, 11),
 * but for GETs (burst.h).
 *
 * Owner: the lcore. */
#pragma once
#include "command.h"
#include "prefetch.h"

/* A parsed command, and what is known of it before it executes: looked up and hashed once. */
struct command_hint {
    /* Given. */
    struct session *session;
    const struct slice *argv;
    uint32_t argc;
    bool again; /* it is known to have the name of the one before it, and as many arguments */
    /* Found. */
    bool is_get;                   /* with a key, and nothing more */
    uint16_t database;             /* that the client was in then */
    const struct command *command; /* NULL: unknown */
    struct ks_lookup first;        /* its first key, where that is easily told */
    struct ks_lookup second;       /* where two stand at fixed places (LMOVE, COPY) */
};

static inline bool command_hint_has_key(const struct command_hint *hint)
{
    return hint->first.use != LOOKUP_NONE;
}

/* At least one: the first and those behind it, which lie so many bytes apart. They are of one
 * lcore. Aggregates are on their way to the cache, too. */
void command_prefetch(struct command_hint *first, uint32_t count, size_t stride);
