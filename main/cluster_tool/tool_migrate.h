/* Carries out a plan, one atomic migration at a time. All state is in the cluster: if the tool is
 * killed, the running migration completes or fails on its own. */
#pragma once
#include "slot_plan.h"
#include "tool_survey.h"

/* For a dry run. Returns false, after printing an error, if a source forbids migrations. */
bool tool_migrate_check(struct survey *s, const struct slot_plan *plan);
/* Moves the plan's total slots, and updates the survey's slot map. Returns false after printing an
 * error, or after a signal. A signal cancels the running migration if that is still possible. */
bool tool_migrate(struct survey *s, const struct slot_plan *plan, unsigned total);
