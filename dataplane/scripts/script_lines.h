/* The lines of redis.log(). While a run can be rolled back, they are deferred until it ends.
 *
 * Owner: the lcore of the run. */
#pragma once
#include <lua.h>
#include "log.h"

struct script_run;

/* Logs or defers a line of the active run. If its deferred lines exceed 64 KB or the available
 * memory, raises the error that restarts it with the whole keyspace. */
void script_lines_add(lua_State *L, enum log_level level, const char *text);
/* Logs the deferred lines, unless the run will be restarted, and frees them. */
void script_lines_end(struct script_run *run);
