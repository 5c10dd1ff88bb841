/* WAIT and WAITAOF: block a client until replicas have acknowledged its writes, or until the writes
 * are in the local and the replicas' append-only files.
 *
 * Owner: the client's lcore. The lcore that receives an acknowledgement wakes all lcores with
 * waiting clients (repl_shared.waiting_lcores), which recheck them in their next loop iteration.
 * Waits for the local AOF are also polled every 5 ms. REPLCONF GETACK requests an immediate
 * acknowledgement, at most once per loop iteration. Bound: one wait per client. */
#pragma once
#include <stdint.h>
#include "server_worker.h"

struct call;
struct session;

static inline bool replica_waits_any(const struct worker *w)
{
    return w->server->replica_waits != NULL;
}
/* Completes the waits that are satisfied or have timed out. Call it in every loop iteration in
 * which replica_waits_any() is true, after the iteration's writes were appended to the log. */
void replica_waits_run(struct worker *w);
/* Returns the time (as worker->now_us) at which the waits must next be checked, or UINT64_MAX. */
uint64_t replica_waits_next_us(const struct worker *w);
/* For the target of MIGRATE. Replies +OK once this node's replicas in the cluster have acknowledged
 * the client's writes: all that are not flagged FAIL, and at least one if there are any. Replies
 * -NOREPLICAS after timeout_ms (above 0), or as soon as all are flagged FAIL. */
void replica_wait_shard(struct call *c, int64_t timeout_ms);
