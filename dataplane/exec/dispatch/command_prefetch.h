/* Looks up all commands of a burst and their keys before the first one runs, so that the cache
 * misses overlap. The results are only hints (docs/internals/dataplane-rules.md, 11), except for
 * rows of GETs (string_rows.h).
 *
 * Owner: the lcore. */
#pragma once
#include "command_hint.h"

/* The most keys of multi-key commands that one burst looks up. */
#define COMMAND_PREFETCH_KEYS 1024

/* The categories of commands that work on aggregates. Scripts may work on any type. */
#define ACL_AGGREGATES                                                                 \
    (ACL_SET | ACL_SORTEDSET | ACL_LIST | ACL_HASH | ACL_GEO | ACL_STREAM | ACL_JSON | \
     ACL_SCRIPTING)

/* Prefetches for an array of count hints (at least one) that belong to one lcore.
 * The objects and first elements of aggregates are prefetched too. */
void command_prefetch(struct command_hint *first, uint32_t count);

/* A string that replaces another one is mostly of a similar length. */
#define COMMAND_PREFETCH_LONG_BYTES 256

/* As ks_prefetch_again(), and includes the object of an aggregate, or a long string that is about
 * to be replaced. The command may return that string, and later writes reuse its memory. */
static inline void command_prefetch_again(const struct ks *ks, const struct command_hint *hint)
{
    ks_prefetch_again(ks, &hint->first);
    if (!hint->first.seen)
        return;
    if (hint->command->acl & ACL_AGGREGATES) {
        if (!hint->repeats_key)
            ks_prefetch_object(hint->first.seen);
    } else if (hint->argc > 2 && hint->argv[2].len >= COMMAND_PREFETCH_LONG_BYTES) {
        ks_prefetch_value(hint->first.seen);
    }
}
