/* Looks up all commands of a burst and their keys before the first one runs, so that the cache
 * misses overlap. The results are only hints (docs/internals/dataplane-rules.md, 11), except for
 * the GET fast path (burst.h).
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
};

/* The most keys of multi-key commands that one burst looks up. */
#define COMMAND_PREFETCH_KEYS 1024

static inline bool command_hint_has_key(const struct command_hint *hint)
{
    return hint->first.use != LOOKUP_NONE;
}

/* The categories of commands that work on aggregates. Scripts may work on any type. */
#define ACL_AGGREGATES                                                                 \
    (ACL_SET | ACL_SORTEDSET | ACL_LIST | ACL_HASH | ACL_GEO | ACL_STREAM | ACL_JSON | \
     ACL_SCRIPTING)

/* Prefetches for count hints (at least one) that are stride bytes apart and belong to one lcore.
 * The objects and first elements of aggregates are prefetched too. */
void command_prefetch(struct command_hint *first, uint32_t count, size_t stride);

/* As ks_prefetch_again(), and includes the object of an aggregate. */
static inline void command_prefetch_again(const struct ks *ks, const struct command_hint *hint)
{
    ks_prefetch_again(ks, &hint->first);
    if (hint->first.seen && hint->command->acl & ACL_AGGREGATES)
        ks_prefetch_object(hint->first.seen);
}
