/* Runs a burst's commands while burst.gated is set, and notes what their replies depend on
 * (gate.h). Owner: the lcore. */
#pragma once
#include "burst.h"
#include "dispatch.h"

/* Replaces burst_serves() and command_execute(). Returns the number of commands that the fast paths
 * have executed. If that is 0, call gate_execute(). */
uint32_t gate_serves(struct command_hint *hint, uint32_t count);
void gate_execute(struct command_hint *hint);

/* Executes one command of a burst after command_prefetch(). */
static inline void burst_execute(struct command_hint *hint)
{
    if (hint->session->worker->exec->burst.gated) {
        if (gate_serves(hint, 1) == 0)
            gate_execute(hint);
    } else if (burst_serves(hint, 1) == 0) {
        command_execute(hint->session, hint->argv, hint->argc, hint);
    }
}
