/* The CLUSTER command: one function per subcommand. argv[0] is the subcommand. */
#pragma once
#include "cluster_core.h"

/* Runs a command. It gets exactly one REPLY action, in this step or a later one. */
void cluster_admin_take(struct cluster *c, const struct cluster_admin *admin);
/* The fields of INFO replication about the in-sync set (cluster_admin_sync.c). */
void cluster_print_sync_info(const struct cluster *c, struct text *text);

typedef void cluster_admin_run(struct cluster *c, const struct cluster_admin *admin);

/* The node that argv[1] names; NULL: the error was sent ("Unknown node …"). */
struct cluster_node *admin_node(struct cluster *c, const struct cluster_admin *admin, uint32_t arg);

/* cluster_admin_slots.c */
cluster_admin_run admin_addslots, admin_delslots, admin_flushslots, admin_setslot;
/* cluster_admin_jobs.c */
cluster_admin_run admin_migrateslots, admin_getslotmigrations, admin_cancelslotmigrations;
/* cluster_admin_nodes.c */
cluster_admin_run admin_meet, admin_forget, admin_replicate, admin_reset, admin_bumpepoch,
    admin_set_config_epoch;
/* cluster_admin_voters.c */
cluster_admin_run admin_voters;
/* cluster_admin_sync.c */
cluster_admin_run admin_sync;
/* These send an error and return true if the command could lose acknowledged writes: this node
 * would drop its data, to follow next_primary (NULL: none), or would forget n. */
bool admin_sync_refuses_drop(struct cluster *c, const struct cluster_admin *admin,
                             const struct cluster_node *next_primary);
bool admin_sync_refuses_forget(struct cluster *c, const struct cluster_admin *admin,
                               const struct cluster_node *n);
/* A key-by-key move that was open when the mode was switched on may have answered keys on its
 * target. with: only a move with this node counts; NULL: any. */
bool admin_sync_refuses_close(struct cluster *c, const struct cluster_admin *admin, unsigned slot,
                              const struct cluster_node *with);

/* ---- sync_loss.c: CLUSTER SYNC ACCEPT-LOSS. Each returns NULL, or the reason for a refusal. ----
 */
/* This node leads its shard with the data that it has. A replica promotes itself. */
const char *sync_accept_loss(struct cluster *c);
/* This primary replaces a shard that has no working node. id names the shard or one of its nodes.
 */
const char *sync_accept_loss_of(struct cluster *c, struct slice id);
