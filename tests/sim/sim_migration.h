/* Runs of atomic slot migrations with faults. A range of slots moves from shard to shard while a
 * client reads and writes it. In each migration, the seed chooses one step of the protocol and a
 * fault that follows it immediately, and often a second fault at a later step. Sometimes a replica
 * misses the migration, and returns as the only node of its shard. The checks:
 *
 *   (30) A write that all replicas of its shard have applied is never lost.
 *   (31) Without a failover, no acknowledged write is lost and no read is stale.
 *   (32) When the faults have ended, the range has one owner, and no job, record, import mark or
 *        key is left elsewhere.
 *   (33) A migration without a fault succeeds.
 *   (34) A node that accepts a write has all writes that another shard has confirmed. */
#pragma once
#include "sim.h"

struct sim_migration_runs {
    uint64_t first, seeds;
    /* The nodes do not see each other's support for the fenced handover, and so behave as they do
     * with Valkey. The checks must then fail. */
    bool unfenced;
    bool trace;
};

/* Ends the process with status 1 if a check fails. */
void sim_migration_run(const struct sim_migration_runs *runs);
