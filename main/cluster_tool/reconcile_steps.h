/* Describes and carries out the steps that the planner chooses. */
#pragma once
#include "reconcile_observe.h"

/* Appends a line with the action, or with the obstacle unless the observer has reported that. */
void step_describe(struct observation *o, const struct step *step, struct text *text);
/* These return false after printing an error. */
bool step_run(struct observation *o, struct roster *r, const struct step *step);
/* For a dry run: checks that the user may send the step's commands. */
bool step_is_permitted(struct observation *o, const struct roster *r, const struct step *step);
/* Marks the running nodes that are to be pruned. Sets *is_news if one has had no mark before. */
bool unlisted_mark(struct observation *o, bool *is_news);
/* Runs "slotwire cluster create" on the roster, also with too few failure domains. */
enum tool_outcome roster_create(const struct roster *r, bool dry_run);
