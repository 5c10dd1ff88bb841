/* Commands that take long, or meet another's claim: the client is parked, the command runs under a
 * claim on its keys (claim.h), in pieces (job.h) on a stack of its own (fiber.h) when it is long.
 *
 * A handler says call_is_long() before it has any effect, when it knows how many elements it is
 * about to look at; it is then called again, under the claim, and says call_pace() in its loops,
 * which is where a piece ends. Its reply is built aside and sent when it is complete, so nobody
 * sees a part of it, and all that was said and changed counts as one instant.
 *
 * Scripts that touch keys which they have not declared take the whole keyspace. One that gets it at
 * once runs at once, and its client is parked only if that takes long.
 *
 * Owner: the lcore that the client lives on. Bound: one per parked session; JOB_FIBERS_MAX stacks
 * per lcore, beyond which commands take turns. A client that ends while its command waits takes it
 * along; a command that has begun goes on to its end (as Redis finishes what it began). Only a
 * read-only command outside of scripts and transactions stops at its next step. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "handler.h"

struct claim;
struct lent;

/* For call_lend(). */
struct lent *work_lend(struct work *w, struct slice value);
/* Stops until work_answer(what), for an answer that a command of EXEC cannot go on without; others
 * run meanwhile. False: the node ends, what belongs to nobody here any more. */
bool work_wait(struct work *w, const void *what);
/* On the same lcore; its client may have gone. False: nobody waits for that any more. */
bool work_answer(struct worker *worker, const void *what);
/* Until then, unless its client or the node goes; others run meanwhile. */
void work_sleep(struct work *w, uint64_t until_us);
/* What EXEC has asked the control thread before its turn (admin_ask.h): the head of a list. */
struct admin_request **work_early_request(struct work *w);

/* For dispatch: takes over the call that has said CALL_LONG or CALL_BLOCKED, or has too many
 * arguments. */
void work_start(struct call *c);
/* Any thread: the error of who would have to wait for a busy script; NULL: there is none. */
const char *work_busy(const struct node *node);
/* Some times a second: while a script is busy, who waits for a claim is told so. */
void work_follow_busy(struct worker *w);
/* For a parked session: a command that has waited (c->wait) runs under a claim of its keys that was
 * granted. What c points to lives as long as c->wait. */
void work_start_handed(struct call *c, struct claim *claim);
/* For a handler that began under the locks of its keys, on a stack of its own: it goes on in
 * pieces. go_on(arg, call) runs on that stack, with the call that counts from now on. */
struct fiber;
struct call_stack {
    struct fiber *fiber;
    void (*moved)(void *arg, struct call *c);
    void *arg;
    struct work *work; /* call_may_continue() */
};
/* [locked] From that stack, before it yields. False: somebody has been granted a claim of one of
 * its keys since, and waits for the locks, or FLUSHALL has come, or memory is short: undo all, and
 * end with CALL_LONG. */
bool call_may_continue(struct call *c);
/* [locked] For dispatch: the call has said CALL_CONTINUES, and left worker->exec->stack. */
void work_take_over(struct call *c);
/* At the end of what runs on that stack, if it was taken over: what belongs to it. */
void work_taken_end(struct call *c);
/* [locked] None of the call's keys is claimed; else the verdict is CALL_BLOCKED. */
bool call_may_enter(struct call *c);
