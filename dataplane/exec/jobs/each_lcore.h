/* For commands that need every lcore to be between two commands, either once (FLUSHALL) or for a
 * period in which no client command runs (SWAPDB). session/visit.h has the mechanism.
 *
 * The caller must be a time-sliced command with an exclusive claim on the whole keyspace. Writes
 * and long reads that started before the claim have finished after the first visit, so only
 * lock-free reads remain.
 *
 * Owner: the lcore of the call. */
#pragma once
#include "command.h"

/* Holds back all client commands and waits until the running ones have finished. Returns false,
 * after replying with an error, if the node is shutting down. */
bool call_exclusive_begin(struct call *c);
/* Lets client commands run again. Inside EXEC they are held until the transaction ends (work.c), so
 * that they see no intermediate state. */
void call_exclusive_end(struct call *c);
/* Calls run on each lcore and waits for all of them; with NULL it only waits. May be used inside or
 * outside an exclusive section. Returns false as call_exclusive_begin() does. */
bool call_each_lcore(struct call *c, void (*run)(struct worker *w));
