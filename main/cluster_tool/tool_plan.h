/* Turns the options and the survey into a plan, and presents it. */
#pragma once
#include "slot_plan.h"
#include "tool_survey.h"

/* Returns false after printing an error. The caller frees plan->nodes. */
bool tool_plan_make(struct survey *s, struct slot_plan *plan);
/* Prints the primaries before and after the plan, the moves, and warnings. Returns the number of
 * slots to move. */
unsigned tool_plan_print(const struct survey *s, const struct slot_plan *plan);
/* Returns false, after printing an error, if a source or a target lacks CLUSTER MIGRATESLOTS, or if
 * a shard is unfit for the slots that it would receive. */
bool tool_plan_is_feasible(struct survey *s, const struct slot_plan *plan);
