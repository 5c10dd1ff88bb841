/* Runs read-only commands on a hot, small hash, set, sorted set or list from the lcore's private
 * copy of it (read_copy.h).
 *
 * Owner: the lcore of the call. */
#pragma once
#include "command.h"

/* Returns true if the command can be served from a copy. Its handler must access its key only
 * through ks_find(). SORT_RO, which is a dangerous command, also reads other keys. */
static inline bool command_reads_aggregate(const struct command *command)
{
    const uint32_t flags = CMD_READONLY | CMD_ONE_KEY | CMD_LOCK_KEYS;
    const uint32_t types = ACL_HASH | ACL_SET | ACL_SORTEDSET | ACL_GEO | ACL_LIST;
    return (command->flags & flags) == flags && command->acl & types &&
           !(command->acl & ACL_DANGEROUS);
}

/* For such a command, with no lock held: runs the call from a copy and returns true, or returns
 * false if the caller must run it under the lock. */
bool hot_read_run(struct call *c);
