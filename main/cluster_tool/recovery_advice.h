/* The part of "slotwire cluster diagnose" that prints the commands to recover slots from a standby
 * or a backup: those without any copy in the cluster, and those that a standby records as lost. */
#pragma once
#include "standby_search.h"

#define SPLIT_WARNING \
    "Make sure that the unreachable nodes are off. Otherwise both sides may accept writes."

/* Prints one procedure for all such slots, because its last step makes the standby drop its copy.
 * Each command is a line that starts with four spaces. */
void recovery_advise(const struct survey *s, const struct domain_map *map,
                     const struct standbys *found);
