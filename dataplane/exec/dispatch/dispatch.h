/* Runs commands: admission, key locks, the handler and accounting.
 *
 * Owner: the lcore of the session. */
#pragma once
#include "command_prefetch.h"

/* Executes one parsed command of a session. The reply goes to the session's stream. hint may be
 * NULL. If the command is postponed (park.h), the caller must leave its bytes unconsumed. */
void command_execute(struct session *s, const struct slice *argv, uint32_t argc,
                     const struct command_hint *hint);
/* Executes a simple command that its client's pass covers; `issued` is that pass (pass.h). The
 * command may be postponed or suspended. */
void command_execute_simple(struct command_hint *hint, unsigned issued);
/* The same in a run (hot_write.h), which holds the slot's lock and, if logs is set, the log's unit.
 * The first prepares a call. The caller may reuse that for the client's next command with the same
 * name and argc, with its argv and keys. The second returns false, with no effect, if the command
 * needs a claim. */
void run_call_begin(struct call *c, struct command_hint *hint);
bool run_call_execute(struct call *c, const struct command_hint *hint, bool logs);
/* Locks, runs and unlocks for one admitted call. The caller handles its verdict. */
void command_run(struct call *c);
/* Extracts the keys of an admitted call and runs it, with statistics, slow log and latency. */
void command_call_nested(struct call *c);
/* The same for a call that has its keys. */
void command_call_keyed(struct call *c);
