/* redis.call(): a command on behalf of a script.
 * Owner: the lcore of the run. */
#pragma once
#include <lua.h>
#include <stdbool.h>

struct script_run;

/* The arguments on L's stack are the command's; its reply is pushed. True: that is an error. */
bool script_call(struct script_run *run, lua_State *L);
/* redis.acl_check_cmd(): pushes whether the script's user may run the command on L's stack. A
 * denial is not logged. Returns true if it pushed an error instead. */
bool script_acl_check(struct script_run *run, lua_State *L);
