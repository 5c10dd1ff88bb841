/* Runs the cases, on a thread of the scenario. */
#pragma once
#include "cases.h"

/* Starts the nodes of the layout, and returns when they are a calm cluster. */
void cluster_form(const struct layout *chosen);
/* Takes the steps, and then ends all faults. Returns only if the cluster has kept its promises. */
void case_run(const struct cut_case *c);
