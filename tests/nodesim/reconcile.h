/* The feature `reconcile`: "slotwire cluster reconcile" creates the cluster, and looks after it
 * throughout the run, as in Kubernetes. One or two keepers watch, and a job follows each change of
 * the member list. All functions do nothing without the feature. */
#pragma once
#include "world.h"

/* Added to the time in which the cluster must serve again. It covers a resize, and the minute for
 * which CLUSTER FORGET bans a node. */
#define RECONCILE_BOUND_NS (100 * SECONDS)

/* Starts the keepers, which then create the cluster. */
void reconcile_start(void);
void reconcile_stop(void);
/* Perhaps changes the member list. Until reconcile_calm(), the tool's processes are killed and
 * paused at random. */
void reconcile_disturb(void);
void reconcile_calm(void);
/* Returns NULL if the cluster matches the list and the tool has no further step, or else why not.
 */
const char *reconcile_problem(void);
/* Makes the node's name resolve to its new address, after a name server's cache has expired. */
void reconcile_name_update(struct server *n);
