/* redis.call(): executes a command on behalf of a script.
 * Owner: the lcore of the run. */
#pragma once
#include <lua.h>

struct script_run;

/* Executes the command whose arguments are on L's stack and pushes its reply. Returns true if the
 * reply is an error. May yield. Raises a Lua error if memory runs out or the run must abort. */
bool script_call(struct script_run *run, lua_State *L);
/* redis.acl_check_cmd(): pushes whether the script's user may run the command on L's stack. A
 * denial is not logged. Returns true if it pushed an error instead. */
bool script_acl_check(struct script_run *run, lua_State *L);
