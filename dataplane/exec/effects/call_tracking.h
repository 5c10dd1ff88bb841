/* The dispatch side of CLIENT TRACKING (session/tracking/tracking.h). A command's keys are
 * registered before it reads them. This is repeated each time the command is retried, because a
 * write during the wait has already consumed the earlier registration.
 *
 * Owner: the lcore of the call. */
#pragma once
#include "check.h"
#include "command.h"
#include "tracking.h"

/* Returns the enum call_tracks flags for the client's next command. */
uint8_t tracked_kind(const struct session *s);
/* The slow path of call_track(). */
void call_remember(struct call *c);

/* Returns true if the call is a read whose keys must be tracked. */
bool call_remembers(const struct call *c);
/* Registers the call's keys. Call it immediately before the handler. */
static inline void call_track(struct call *c)
{
    if (likely_false(c->tracks & CALL_REMEMBERS))
        call_remember(c);
}

/* This pair brackets each uninterrupted run of a call, so that NOLOOP applies to its writes. */
static inline void tracked_changes_begin(const struct call *c)
{
    if (likely_false(c->tracks & CALL_SPARES))
        tracking_set_noloop_client(c->worker, c->session);
}
static inline void tracked_changes_end(const struct call *c)
{
    if (likely_false(c->worker->changes_spare != 0))
        tracking_set_noloop_client(c->worker, NULL);
}
