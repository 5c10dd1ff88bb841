/* When the replicas of a cluster primary count as having its writes, for both sides of MIGRATE.
 * Any lcore, in cluster mode only. */
#pragma once
#include <stdint.h>

struct node;

/* Returns true if the offset has been acknowledged by all replicas that are not flagged FAIL, and
 * by at least one if there are any. UINT64_MAX stands for an offset that is not known yet. */
bool shard_has_acked(struct node *node, uint64_t offset);
/* Returns true if this node has replicas, and all of them are flagged FAIL. */
bool shard_replicas_failed(struct node *node);
/* Appends REPLCONF GETACK to the log, unless this node is a replica, has none or is failing over.
 */
void shard_ack_request(struct node *node);
