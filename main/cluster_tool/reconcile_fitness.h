/* Applies node_fitness.h to the observation and the steps of "slotwire cluster reconcile". It only
 * reads. Each function appends a line to the problems for each finding. */
#pragma once
#include "reconcile_observe.h"

/* Gives the layout's nodes their profiles, with which the planner avoids the unfit ones. */
void layout_profiles_read(struct observation *o, struct text *problems);
/* Explains a STEP_UNFIT. */
void unfit_explain(struct observation *o, const struct step *step, struct text *problems);
/* Prints a warning for each replica that would be unfit if the cluster elected it. */
void unfit_replicas_print(struct observation *o);

/* Plans the next step, and checks what the planner cannot know: the sizes of the slots that would
 * move, and the links that would be opened. It omits an optional step that fails this check.
 * Returns false if a necessary one does. */
bool step_choose(struct observation *o, struct step *step, struct text *problems);
/* As reconcile_forecast(), and also moves the slots and their bytes. */
void step_forecast(struct observation *o, const struct step *step);
