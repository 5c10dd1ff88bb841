/* Runs of synchronous replication (docs/internals/sync-replication.md). The nodes run the real
 * state machine. Replication and the lcores' reply gate are models that obey the published policy
 * and lease (sim_sync_state.h). Clients read and write at every node that accepts them.
 *
 * A run is a series of episodes of overlapping faults. These checks apply at every step:
 *
 *   (40) Every node that could win an election has every answered write.
 *   (41) No two nodes hold a lease on one slot.
 *   (42) No read is stale, and no answered read or write is undone.
 *   (43) No write is answered with fewer copies than the minimum, or asynchronously.
 *   (44) Terms, promises and records are durable before they are announced.
 *   (45) A Redis node never receives a message of synchronous replication.
 *   (46) Only a member answers. A shard without one stays down until ACCEPT-LOSS.
 *   (47) When the faults have ended, every shard in which a member kept its data recovers.
 *
 * Separate runs measure two time limits:
 *
 *   (48) Writes resume within the node timeout after a replica has died.
 *   (49) A failover takes at most 300 ms longer than with the mode off. */
#pragma once
#include "sim.h"

/* Defects in the models, each of which the checks must find. */
enum sim_sync_defect {
    SYNC_DEFECT_NONE,
    SYNC_DEFECT_MODE_OFF,
    SYNC_DEFECT_ACKS_IGNORED,
    SYNC_DEFECT_LEASE_IGNORED,
    SYNC_DEFECT_TENURE_IGNORED,
    SYNC_DEFECT_INCARNATION_KEPT,
    SYNC_DEFECT_DROPS_UNASKED,
    SYNC_DEFECT_COUNT,
};

struct sim_sync_runs {
    uint64_t first, seeds;
    enum sim_sync_defect defect;
    unsigned site_defect; /* enum sim_site_defect */
    const char *without;  /* names of faults and features to leave out, with commas; may be NULL */
    bool trace;
};

/* Ends the process with status 1 if a check fails. */
void sim_sync_run(const struct sim_sync_runs *runs);
/* Checks (48) and (49), and prints the times. Returns false if a failover takes too long. */
bool sim_sync_times(const struct sim_sync_runs *runs);

/* Returns the defect's name on the command line. */
const char *sim_sync_defect_word(enum sim_sync_defect defect);

/* ---- for the shell; only if sim->sync is set ---- */

void sim_sync_free(struct sim_sync *sync);

/* sim_stream.c: replaces the replication of sim_data.h. */
void sim_stream_started(struct sim_node *node);
void sim_stream_stopped(struct sim_node *node, bool silent);
/* An empty ID promotes the node. */
void sim_stream_follow(struct sim_node *node, const char *id);
/* CLUSTER RESET deletes the data. */
void sim_stream_flush(struct sim_node *node);
/* The node has appended to its log. */
void sim_stream_logged(struct sim_node *node);
void sim_stream_item(struct sim_node *node, const struct sim_item *item);

/* sim_gate.c */
void sim_gate_client(struct sim *sim);
void sim_gate_published(struct sim_node *node, const struct cluster_view *view);
/* An lcore has seen a new view. */
void sim_gate_seen(struct sim_node *node);
void sim_gate_stepped(struct sim_node *node);
/* As in struct cluster_env. */
uint64_t sim_gate_log_end(void *node);
bool sim_gate_acknowledged(void *node, uint64_t incarnation, uint64_t *offset);

/* sim_sync_check.c */
void sim_sync_check_sent(struct sim_node *node, cluster_link_id link, const struct bus_message *m);
void sim_sync_check_durable(struct sim_node *node);
void sim_sync_check_delete(struct sim_node *node, unsigned slot);
