/* Connects the slot migration jobs of the cluster state machine (slot_migration.h) to the lcores
 * that move the data (export_mail.h, import_mail.h).
 *
 * Owner: the control thread. Bound: one entry for each job that an lcore has not released. */
#pragma once
#include "cluster.h"

struct cluster_shell;
struct import_event;
struct migration_link;

struct migration_shell {
    struct migration_link *links;
    bool stopped;
    bool failed; /* a link has a failure that the state machine has yet to receive */
};

void migration_shell_order(struct cluster_shell *s, const struct migration_order *order);
/* Reports the orders that could not be carried out. Call it outside of a step. */
void migration_shell_round(struct cluster_shell *s);
/* For struct cluster_env. */
void migration_shell_progress(void *shell, uint64_t id, struct migration_progress *progress);
/* Ends the exports. The state machine gets no more events. */
void migration_shell_stop(struct cluster_shell *s);
/* No lcore runs any more. */
void migration_shell_free(struct cluster_shell *s);
