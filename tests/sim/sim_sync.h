/* Models what the shell, the AOF and the lcores do for a shard's record: incarnations, the position
 * of each copy, power cuts, acknowledgements, and the replies that wait for them.
 *
 * The AOF has every write when a process ends, as with aof-write-before-reply. A power cut loses
 * the writes since the last fsync. In SIM_MODE_EPOCHS, nodes report no incarnation or position. */
#pragma once
#include "sim.h"
#include "sync_status.h"

/* Incarnations count from here, so that they are as long in a message as random ones. */
constexpr uint64_t SIM_INCARNATION_FIRST = UINT64_MAX / 2;

/* Returns true if the node has an incarnation and a position. */
static inline bool sim_sync_applies(const struct sim_node *node)
{
    return !node->is_stock && node->sim->options.mode != SIM_MODE_EPOCHS;
}

/* Returns the newest record of its shard that the node knows if that is on, or nullptr. */
const struct sync_record *sim_sync_record(const struct sim_node *node);
/* Returns true if the node runs, and the newest record that any node knows lists its data. */
bool sim_sync_is_member(const struct sim_node *node);
/* Returns true if every node is a member of its shard's record. */
bool sim_sync_protects_all(const struct sim *sim);

/* ---- the copy ---- */
void sim_sync_started(struct sim_node *node);
void sim_sync_stopped(struct sim_node *node, enum sim_end how);
/* The node has stopped. Its data goes back to the last fsync. */
void sim_sync_power_cut(struct sim_node *node);
/* Runs every 100 ms. */
void sim_sync_tick(struct sim_node *node);
void sim_sync_stepped(struct sim_node *node);
void sim_sync_standing(const struct sim_node *node, struct cluster_replication *standing);
/* Returns false if the replica must keep its data. Otherwise its incarnation ends. */
bool sim_sync_resync_begin(struct sim_node *node, const struct sim_node *primary);
/* loaded: the replica now has the snapshot, and not an empty data set. */
void sim_sync_resync_end(struct sim_node *node, bool loaded);

/* ---- replies ---- */
/* The replica reports its offset to its primary. */
void sim_sync_acknowledge(struct sim_node *node, struct sim_node *primary);
/* For struct cluster_env. */
bool sim_sync_acknowledged(void *node, uint64_t incarnation, uint64_t *offset);
/* The lcore has executed the write, and answers it now, later or never. */
void sim_sync_reply(struct sim_node *node, unsigned lcore, struct sim_write *write);
/* Sends or abandons the held replies that the policy, the lease and the replicas allow. */
void sim_sync_release(struct sim_node *node);
