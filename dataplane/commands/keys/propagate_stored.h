/* Replication of STORE commands with options that Redis 7.0 does not have.
 *
 * Owner: the lcore of the call, which holds the key. */
#pragma once
#include "command.h"

/* Propagates the list or sorted set that the call has stored under key, or the key's deletion, as
 * DEL followed by RPUSH or ZADD. Does nothing if the call has changed nothing. May yield. */
void propagate_stored(struct call *c, const struct key *key);
