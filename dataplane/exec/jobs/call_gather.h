/* Asking all lcores about their clients on behalf of one (session/clients/gather.h), which waits
 * for the answer: CLIENT LIST, KILL and UNBLOCK. */
#pragma once
#include "command.h"
#include "gather.h"

/* Takes g over and replies. In EXEC, which runs on a fiber then (work.h), it has been replied on
 * return. */
void call_gather(struct call *c, struct gather *g);
