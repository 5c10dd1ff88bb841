/* MONITOR: clients that are shown every command of the node.
 *
 * Owner: the lcore of the session. Whoever executes a command while somebody watches makes its line
 * once and mails it to each lcore that has such clients; node->monitor_lcores says which. Bound:
 * lines under way are charged as published messages are (subscribe.h), and commands are held back
 * while too much is; what was delivered is charged to the client's output limit. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "slice.h"

struct session;
struct worker;
struct monitors; /* the sessions of a worker that watch */

struct monitors *monitors_new(void);
/* No session is left. */
void monitors_free(struct monitors *m);
/* Sets SESSION_MONITOR; a second time it does nothing. */
void monitor_add(struct session *s);
/* If it is one: RESET, the session's end. */
void monitor_remove(struct session *s);
/* To all that watch, wherever they are, as one line. An empty one disconnects them. */
void monitor_tell(struct worker *w, struct slice line);
