/* Commands that are long or conflict with another command's claim. The client is parked, and the
 * command runs under a claim on its keys (claim.h), as a job (job.h) on a fiber (fiber.h).
 *
 * A handler calls call_is_long() before any side effect, once it knows how many elements it will
 * process. It is then called again under the claim, and each call_pace() in its loops may end a
 * time slice. The reply is built in a separate buffer and sent when it is complete, so the whole
 * command is atomic for other clients.
 *
 * A command that has waited is admitted again immediately before it begins (admit.h). If it must
 * wait once more, it gives up its claim meanwhile. Under maxmemory, an lcore runs one long command
 * at a time that can add data.
 *
 * A script that leaves the slots of its declared keys claims the whole keyspace. If that claim is
 * granted immediately, the script starts inline, and its client is parked only if it runs long.
 *
 * Owner: the client's lcore. Bounds: one command per parked session, and JOB_FIBERS_MAX fibers per
 * lcore; further commands wait for a fiber. If a client disconnects, its waiting command is
 * cancelled, but a command that has started runs to completion, as in Redis. Only a read-only
 * command outside scripts and transactions stops at its next yield point. */
#pragma once
#include <stdint.h>
#include "handler.h"

struct claim;
struct lent;

/* Returns a handle to the request buffer, so that value can be stored without a copy. This requires
 * that value fills most of the buffer. Returns NULL if the value must be copied, or if a copy
 * wastes less memory (free_pages.h). */
struct lent *call_lend(const struct call *c, struct slice value);
/* Returns the head of the list of requests that EXEC has sent to the control thread ahead of their
 * turn (admin_ask.h). */
struct admin_request **work_early_request(struct work *w);

/* For a time-sliced call: pauses clients (pause.h). The reply of the command, or of its
 * transaction, is sent when all earlier writes have ended, and the pause counts from then. */
void call_pause_clients(struct call *c, uint64_t duration_us, bool all);
/* Ends the pause, including one that the call's transaction has begun. */
void call_unpause_clients(struct call *c);

/* Returns true if the disk is stalled and the call may write without having declared it, as a
 * script without a shebang does. It may read under locks, but must stop and request a claim
 * before its first write, which would make the reads of that slot wait. */
bool work_awaits_disk(const struct call *c);
/* For dispatch: takes over a call that needs a claim, and parks its client. If work_awaits_disk(),
 * it postpones the command instead. */
void work_start(struct call *c);
/* Returns the BUSY error if a script has exceeded busy-reply-threshold, otherwise NULL. Any
 * thread. */
const char *work_busy(const struct node *node);
/* At the exit: drops one command that waits for its claim, such as one that the final save blocks.
 * Its client gets no reply. Returns false if there is none. */
bool work_drop_waiting(struct worker *w);
/* Called by the lcore's cron: while a script is busy, rejects the commands that wait for a
 * claim. */
void work_follow_busy(struct worker *w);
/* Runs the command of a parked, blocked client (c->wait) under an already granted claim on its
 * keys. The memory that c points to lives as long as c->wait. */
void work_start_handed(struct call *c, struct claim *claim);
/* Lets a handler that started on a fiber, under the locks of its keys, continue in time slices.
 * work_take_over() calls moved(arg, call) with the call that replaces the original one. */
struct fiber;
struct call_stack {
    struct fiber *fiber;
    void (*moved)(void *arg, struct call *c);
    void *arg;
    struct work *work; /* set by call_may_continue() */
};
/* [locked] Called on that fiber before it first yields; claims the locked keys, or their whole
 * slots. Returns false if a conflicting claim is granted or queued, if FLUSHALL has run, if
 * work_awaits_disk(), if another long command is adding data under maxmemory, or when out of
 * memory. The handler must then undo its changes and finish with
 * CALL_NEEDS_CLAIM. */
bool call_may_continue(struct call *c, bool slots);
/* [locked] For dispatch: takes over a call that returned CALL_CONTINUES and has set
 * worker->exec->stack. */
void work_take_over(struct call *c);
/* Called on the fiber when a call that was taken over finishes: propagates it and closes its
 * claim. */
void work_taken_end(struct call *c);
