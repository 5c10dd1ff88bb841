/* Finds the standby from which diagnose can recover an active site's data. The addresses that the
 * site polls may also belong to fenced sites and detached copies, so each of them is queried. */
#pragma once
#include "tool_inspect.h"

struct found_standby {
    bool expected;               /* the surveyed cluster is an active site */
    bool halted;                 /* the standby has data that the active site has lost */
    char name[CLIENT_NAME_SIZE]; /* of one of its nodes; empty if no standby has answered */
};

/* Prefers a halted standby, then a complete one, and then the newest data. Prints nothing. */
struct found_standby standby_search(const struct survey *active);
/* Prints the slot ranges in which the standby has more keys than the active site. */
void standby_surplus_print(struct survey *active, struct found_standby *standby);
