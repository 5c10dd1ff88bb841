/* Inside of the CLUSTER command: one function per subcommand. argv[0] is the subcommand. */
#pragma once
#include "cluster_state.h"

typedef void cluster_admin_run(struct cluster *c, const struct cluster_admin *admin);

/* The node that argv[1] names; NULL: the error was sent ("Unknown node …"). */
struct cluster_node *admin_node(struct cluster *c, const struct cluster_admin *admin, uint32_t arg);
/* A reply other than +OK, as cluster_admin_ok_settled(). */
void admin_reply_settled(struct cluster *c, const struct cluster_admin *admin, const char *format,
                         ...) __attribute__((format(printf, 3, 4)));
/* +OK once every lcore has seen what this step has decided; the disk has it later. */
void admin_ok_seen(struct cluster *c, const struct cluster_admin *admin);
/* The same, once the disk has what is decided of ourselves: what is of others, it has later. */
void admin_ok_ours(struct cluster *c, const struct cluster_admin *admin);
void admin_syntax_error(struct cluster *c, const struct cluster_admin *admin);

/* cluster_admin_slots.c */
cluster_admin_run admin_addslots, admin_delslots, admin_flushslots, admin_setslot;
/* cluster_admin_jobs.c */
cluster_admin_run admin_migrateslots, admin_getslotmigrations, admin_cancelslotmigrations;
/* cluster_admin_nodes.c */
cluster_admin_run admin_meet, admin_forget, admin_replicate, admin_reset, admin_bumpepoch,
    admin_set_config_epoch;
/* cluster_admin_sync.c */
cluster_admin_run admin_sync;
/* These send an error and return true if the command could lose acknowledged writes: this node
 * would drop its data, to follow next_primary (NULL: none), or would forget n. */
bool admin_sync_refuses_drop(struct cluster *c, const struct cluster_admin *admin,
                             const struct cluster_node *next_primary);
bool admin_sync_refuses_forget(struct cluster *c, const struct cluster_admin *admin,
                               const struct cluster_node *n);
