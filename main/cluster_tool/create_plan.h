/* Lays out a new cluster over failure domains. Pure and deterministic, so that a second run of
 * "slotwire cluster create" arrives at the same layout. */
#pragma once
#include "failure_domains.h"

#define CREATE_NODES_MAX 1000

/* The nodes have their domain_name, and arbiters[] has the same indexes. shards must be from 1 to
 * the number of other nodes. Assigns those to shards of nearly equal size, each spread over as many
 * domains as possible. The primaries are spread too, and become the voters. Indexes the map. */
void create_plan_shards(struct domain_map *map, const bool *arbiters, uint32_t shards);
/* Replaces the voters with five or three nodes of which no domain has a majority. Returns false,
 * and changes nothing, if there are no such nodes. */
bool create_plan_voters(struct domain_map *map, const bool *arbiters);
