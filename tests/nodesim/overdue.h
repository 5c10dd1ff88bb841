/* Checks that keys and fields are deleted soon after their deadline, while clients keep them
 * claimed without a gap. The claims overlap only if a read takes several loop iterations, as with
 * slow_cpus. */
#pragma once
#include "world.h"

/* Runs the check on a cluster or node in its steady state, which has no other clients or TTLs. */
void overdue_check(void);
