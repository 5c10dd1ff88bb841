/* The one list of checks whose result can change while a command waits, in the order of Redis: the
 * user, the slot, the reply gate, memory and persistence, replicas, the node's role, loading and
 * pauses. It decides the first admission and every later one (admit.h).
 *
 * The list neither replies nor parks the client. It may evict keys and add to the ACL log, so no
 * slot lock may be held.
 *
 * Owner: the lcore of the call. */
#pragma once
#include "admit_decision.h"
#include "command.h"

/* Runs the list for a client's command, outside a fiber. Its cost is bounded, so it examines only
 * the first WORK_ARGS_MAX arguments. */
[[nodiscard]] enum admit_decision admit_decide(struct call *c, struct admit_refusal *r);
/* On a fiber, under the command's claim: completes the checks of the user and the slot for all
 * keys. It never returns ADMIT_HOLD or ADMIT_PAUSE. */
[[nodiscard]] enum admit_decision admit_decide_keys(struct call *c, struct admit_refusal *r);
/* The list's last check, which also applies to a replication stream. */
[[nodiscard]] enum admit_decision admit_check_pause(struct call *c);
