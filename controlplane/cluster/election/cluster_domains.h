/* The failure domains (common/cluster/failure_domains.h) as this node sees them. A cluster in which
 * no node has an availability-zone has none. Thread: that of cluster_step(). */
#pragma once
#include "cluster_core.h"
#include "failure_domains.h"

struct text;

/* Builds a map with the indexes of c->nodes, which is valid until the node table changes. Returns
 * false, and leaves the map empty, if there are no domains or memory is exhausted. */
bool cluster_domains_map(const struct cluster *c, struct domain_map *map);
/* Appends the fields of CLUSTER INFO. */
void cluster_domains_print_info(const struct cluster *c, struct text *text);
