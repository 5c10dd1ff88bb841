/* "slotwire cluster check": the failure domains of a running cluster of slotwire, Redis or Valkey
 * nodes. It only reads. */
#pragma once
#include "failure_domains.h"
#include "tool_survey.h"
#include "tool_terminal.h"

enum tool_outcome tool_check(struct survey *s);

/* ---- also for a planned cluster, whose nodes are in the survey too ---- */

/* Sets the members' zones that --zone names. Returns false after printing an error. */
bool zones_from_options(struct survey *s);
/* Sets a member's zone from the text of its INFO, unless it has one. */
void zone_from_info(struct member *m, const char *info);
/* Prints the domains, and what has stopped or would stop. The map has the indexes of the survey.
 * Returns true if the cluster survives the loss of any one domain. */
bool domains_print(const struct survey *s, const struct domain_map *map);
