/* Estimates the work of a queued command, in the elements of call_is_long(). A transaction cannot
 * restart once it has begun, so EXEC must decide on time slices before any handler has run.
 *
 * Owner: the lcore of the call. */
#pragma once
#include "command.h"
#include "transaction.h"

/* Returns true if the command may be long, whatever its keys hold. */
bool queued_may_be_long(const struct queued_command *q);
/* [locked] Returns the cost of the command on one of its keys. exec is the call of EXEC. */
uint64_t queued_cost(struct call *exec, const struct queued_command *q, const struct key *key);
