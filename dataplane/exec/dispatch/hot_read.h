/* Runs read-only commands under a shared slot lock (shared_read.h).
 *
 * Owner: the lcore of the call. */
#pragma once
#include "command.h"

/* Returns true if the command needs its keys locked, but writes neither to their values nor to
 * their slots. Two read-only commands do write: XREAD may queue its client in the slot, and
 * SORT_RO, the only dangerous one, converts a sorted set. */
static inline bool command_reads_aggregate(const struct command *command)
{
    const uint32_t flags = CMD_READONLY | CMD_LOCK_KEYS;
    return (command->flags & (flags | CMD_BLOCKING | CMD_MAY_REPLICATE)) == flags &&
           !(command->acl & ACL_DANGEROUS);
}

/* For such a command, with no lock held: runs the call and returns true, or returns false if the
 * caller must run it under exclusive locks. */
bool hot_read_run(struct call *c);
