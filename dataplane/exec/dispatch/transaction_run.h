/* Running what MULTI has queued, as one command: at once, under the locks of all its keys, or, when
 * it takes long, in pieces under a claim of them (work.h).
 *
 * Owner: the lcore of the call. */
#pragma once
#include "handler.h"

/* EXEC of a session in MULTI: replies, unless it is put off, and leaves the queue to the caller. */
void transaction_run(struct call *c);
/* UNWATCH, in pieces. */
void call_unwatch(struct call *c);

/* For the command table: the keys of the queued commands, and the watched ones. */
extern const struct command_claims exec_claims;
