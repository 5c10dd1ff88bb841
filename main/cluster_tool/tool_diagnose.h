/* "slotwire cluster diagnose": for each stopped shard, prints the cause, the copies, the safest
 * next step and what it would lose. Whether a copy may lead, and by which command, comes from its
 * node (cluster_eligibility.h). It only reads. */
#pragma once
#include "tool_inspect.h"

enum tool_outcome tool_diagnose(struct survey *s);
