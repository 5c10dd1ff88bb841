/* Admission decides whether a command may run now.
 *
 * The first admission checks what cannot change: the command exists, its arity matches, and it is
 * allowed inside MULTI, where it is queued. It then applies the list of admit_list.h. A command
 * that has waited since, for a claim or anything else, passes the same list again before it runs.
 *
 * Owner: the lcore of the call. */
#pragma once
#include "admit_copy.h"
#include "admit_decision.h"
#include "admit_writes.h"
#include "command.h"

enum admit_result {
    ADMIT_RUN,     /* under a claim, if the call's verdict says so */
    ADMIT_TRACKED, /* as ADMIT_RUN, for a client with CLIENT TRACKING (call_tracking.h) */
    ADMIT_DONE,    /* rejected or queued (the reply is written), or postponed (park.h) */
};

/* The first admission. If the command has a subcommand, c->command is set to it. */
enum admit_result admit(struct call *c);

/* Admits a suspended command again, outside a fiber. If the command is rejected, the reply is
 * written. For ADMIT_HOLD and ADMIT_PAUSE, the caller must give up its claim, which the pause may
 * be waiting for, and call this again later. */
[[nodiscard]] enum admit_decision admit_again(struct call *c);
/* On the fiber, for the keys that the admissions had no time for. Returns false if the command is
 * rejected, in which case the reply is written. */
[[nodiscard]] bool admit_all_keys(struct call *c);

/* The interval of such calls for ADMIT_PAUSE. Nothing announces the end of a pause to a job. */
constexpr uint64_t ADMIT_POLL_US = 5000;

static inline bool admit_waits(enum admit_decision decision)
{
    return decision == ADMIT_HOLD || decision == ADMIT_PAUSE;
}
