/* Runs the commands queued by MULTI atomically. A short transaction runs under the locks of all its
 * keys. A long one runs in time slices under a claim on them (work.h).
 *
 * Owner: the lcore of the call. */
#pragma once
#include "handler.h"

/* Runs EXEC for a session in MULTI and replies, unless the call is deferred. The caller frees the
 * queue. */
void transaction_run(struct call *c);
/* UNWATCH, with yield points between keys. */
void call_unwatch(struct call *c);

/* For the command table: claims the keys of the queued commands and the watched keys. */
extern const struct command_claims exec_claims;
