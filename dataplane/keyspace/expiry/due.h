/* Active expiry of keys and of parts of values, beyond keyspace.h. Owner: the lcore of ks. */
#pragma once
#include "keyspace.h"

/* [locked] Deletes some expired parts of the key's value, and returns their number. */
typedef uint32_t ks_parts_expire(void *arg, const struct key *key);

/* Runs a slice of a pass over all deadlines that have passed, with a budget as for
 * ks_expire_cycle(). Returns the number of keys and parts deleted. Shielded keys are left for the
 * next pass, and claimed ones for TURN_EXPIRY (turn.h). A replica or a paused node deletes only
 * parts of streams. */
uint32_t ks_due_cycle(struct ks *ks, uint32_t budget, ks_parts_expire *expire, void *arg);
/* Returns true if the next slice should not wait for the next tick. */
bool ks_due_is_behind(const struct ks *ks);

/* Returns true if this process has ever stored a stream with ENC_STREAM_EXTENDED. It becomes true
 * before the change is in the replication log. Any thread. */
bool ks_has_had_extended_streams(void);
