/* Replication of STORE commands that a replica would reject, or repeat with another result.
 *
 * Owner: the lcore of the call, which holds the key. */
#pragma once
#include "command.h"

/* Returns false for a valid number or bound in a form that only strtod() reads, such as "0x10" or
 * " 1". Redis 8 and Valkey reject these, so they must not reach replicas. */
bool number_is_portable(struct slice text);

/* Propagates the list or sorted set that the call has stored under key, or the key's deletion, as
 * DEL followed by RPUSH or ZADD. Does nothing if the call has changed nothing. May yield. */
void propagate_stored(struct call *c, const struct key *key);
