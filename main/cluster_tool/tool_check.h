/* "slotwire cluster check": the failure domains of a running cluster of slotwire, Redis or Valkey
 * nodes. It only reads. */
#pragma once
#include "tool_inspect.h"

enum tool_outcome tool_check(struct survey *s);
/* Prints what the loss of the domain would stop, and returns true if there is anything. */
bool risks_print(const struct survey *s, const struct domain_map *map, uint32_t domain);
/* Names the nodes that were not asked, because the cluster has flagged them as failing. */
void absent_nodes_print(const struct survey *s);
/* Prints for each shard whether its replies wait for a replica, or why they do not. */
void protection_print(const struct survey *s, const struct domain_map *map);
/* Prints the obstacles to a failover that the nodes have reported. */
void obstacles_print(const struct survey *s);

/* ---- also for a planned cluster, whose nodes are in the survey too ---- */

/* Prints the domains, and what has stopped or would stop. The map has the indexes of the survey.
 * Returns true if the cluster survives the loss of any one domain. */
bool domains_print(const struct survey *s, const struct domain_map *map);
