/* Judges what the nodes report against the model of reach.h, while the faults last.
 * docs/internals/simulator.md lists the checks and their limits. */
#pragma once
#include "views.h"

#define TIMEOUT_NS (plan.node_timeout_ms * MS)
#define MANUAL_TIMEOUT_NS (2 * SECONDS) /* cluster-manual-failover-timeout */

/* The primary of each shard with the highest epoch in which a node has served, or that another
 * node has reported. */
extern unsigned leaders[SHARDS_MAX];

/* Judges fresh views, and fails the run if a promise is overdue. Returns false while the cluster
 * still owes something. */
bool promises_check(void);
/* For a cluster at rest: fails the run if an asynchronous replica has the majority to replace its
 * primary, but does not report why it is not elected. */
void promises_check_obstacles(void);
/* Returns true if no role, slot or epoch has changed for longer than elections take to repeat. */
bool promises_are_at_rest(void);
/* Returns NULL if all nodes agree, replicate, and suspect nobody. Otherwise returns what is
 * missing, until the next call. */
const char *cluster_flaw(void);
bool shard_serves(unsigned shard);

/* A step has been taken. If the change restores a connection,
 * the limits start when TCP has had the time to notice. */
void promises_note_step(bool restores);
/* An operation that a step has started is still running, or has just ended. */
void promises_note_progress(void);
void promises_note_sigterm(unsigned node);
void promises_note_start(unsigned node);
/* The shard's leader is asked to hand over to one of these nodes. */
void promises_note_handover(unsigned shard, unsigned successors);
/* The shard's slots may change, which bars the replicas that miss it from elections. */
void promises_note_migration(unsigned shard);
