/* The cluster's directives as its state wants them. Pure. */
#pragma once
#include <stdbool.h>
#include "cluster.h"
#include "config.h"

#define CLUSTER_SETTINGS_ERROR_SIZE 256

/* All bytes of settings are set, so that two can be compared. False: err says which directive is
 * wrong. */
bool cluster_settings_from(const struct config *config, struct cluster_config *settings, char *err);
/* Returns why a node with this configuration cannot be in an in-sync set, or NULL if it can. */
const char *cluster_settings_sync_conflict(const struct config *config);
