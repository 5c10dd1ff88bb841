/* A command that needs every lcore between two commands, once (FLUSHALL) or for a while, with no
 * client in the way (SWAPDB). Only within a command that runs in pieces, under an exclusive claim
 * of the whole keyspace: who had begun to write before that has ended behind the first visit, and
 * long readers, too; what is left are reads without a lock. How: session/visit.h.
 *
 * Owner: the lcore of the call. */
#pragma once
#include "command.h"

/* Commands of clients wait from now on, and those that had begun have ended. False: the node ends,
 * which was replied. */
bool call_exclusive_begin(struct call *c);
/* Within EXEC they wait on, until all of it has ended (work.c): they see nothing between. */
void call_exclusive_end(struct call *c);
/* Between the two, or by itself: run on each lcore; NULL: only waits for them. False: as above. */
bool call_each_lcore(struct call *c, void (*run)(struct worker *w));
