/* Frees retired memory (retire.h) after its grace period, and bounds its amount. Private to the
 * keyspace. Owner: the lcore of ks. */
#pragma once
#include "ks_access.h"

/* Waits for the grace periods and frees everything. */
void retire_fini(struct ks *ks);
/* As ks_reclaim(), without the walk after FLUSHALL. */
enum ks_reclaimed retire_run(struct ks *ks, bool idle, uint32_t budget);
/* Frees a whole index without a grace period (shutdown). */
void retire_index_now(struct keyspace *k, uint64_t root);

/* ---- crowded.c ---- */
/* Retired bytes are over their bound, or over the half from which on writers wait. */
enum retired_share { RETIRED_ALL = 1, RETIRED_HALF = 2 };
bool retired_over(const struct ks *ks, enum retired_share share);
/* What this lcore may have retired before retired_over(RETIRED_ALL) is worth a call; as the bound
 * was at the end of the last round. */
int64_t retired_quota(const struct ks *ks);
/* Over maxmemory: FLUSHDB has made room that is being freed. Nobody is refused, and nothing else
 * evicted, before that; not for ever, as in ks_crowded(). */
bool dropped_room_comes(struct ks *ks);
