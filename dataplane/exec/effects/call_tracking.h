/* What commands of clients with CLIENT TRACKING have to do beside their work
 * (session/tracking/tracking.h): keys that they read are remembered first, each time that a command
 * runs, since a change that came while it waited has been told already.
 *
 * Owner: the lcore of the call. */
#pragma once
#include "check.h"
#include "command.h"
#include "tracking.h"

/* enum call_tracks of the client's next command. */
uint8_t tracked_kind(const struct session *s);
/* The slow half of call_track(). */
void call_remember(struct call *c);

/* Of a command that reads, for a client that wants to know. */
bool call_remembers(const struct call *c);
/* Right before the handler, with the call's keys. */
static inline void call_track(struct call *c)
{
    if (likely_false(c->tracks & CALL_REMEMBERS))
        call_remember(c);
}

/* Around what the call changes in one go. */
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
