/* Replication of STORE commands that a replica would reject, or repeat with another result.
 *
 * Owner: the lcore of the call, which holds the key. */
#pragma once
#include "command.h"

/* Returns false for a valid number or bound in a form that only strtod() reads, such as "0x10" or
 * " 1". Redis 8 and Valkey reject these, so they must not reach replicas. */
bool number_is_portable(struct slice text);

/* Returns false if a result of about this size could overrun the replicas' output buffers. A
 * command that a slotwire replica can repeat is then propagated itself. */
[[nodiscard]] bool result_fits_replicas(const struct call *c, uint64_t bytes);

/* Propagates the list or sorted set that the call has stored under key, or the key's deletion, as
 * DEL followed by RPUSH or ZADD. Does nothing if the call has changed nothing. May yield. */
void propagate_stored(struct call *c, const struct key *key);
