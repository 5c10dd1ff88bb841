/* Runs commands: admission, key locks, the handler and accounting.
 *
 * Owner: the lcore of the session. */
#pragma once
#include "command_prefetch.h"

/* Executes one parsed command of a session. The reply goes to the session's stream. hint may be
 * NULL. If the command is postponed (park.h), the caller must leave its bytes unconsumed. */
void command_execute(struct session *s, const struct slice *argv, uint32_t argc,
                     const struct command_hint *hint);
/* Locks, runs and unlocks for one admitted call. The caller handles its verdict. */
void command_run(struct call *c);
/* Extracts the keys of an admitted call and runs it, with statistics, slow log and latency. */
void command_call_nested(struct call *c);
/* The same for a call that has its keys. */
void command_call_keyed(struct call *c);
/* Times a call that has replied so many bytes, and accounts for it together with the pending timing
 * group. */
void command_call_account(struct call *c, size_t replied);
