/* Queries the clients of all lcores (session/clients/gather.h) for a command that waits for the
 * result: CLIENT LIST, KILL and UNBLOCK. */
#pragma once
#include "command.h"
#include "gather.h"

/* Takes ownership of g and replies. Inside EXEC, which then runs on a fiber (work.h), the reply has
 * been written when the function returns. */
void call_gather(struct call *c, struct gather *g);
