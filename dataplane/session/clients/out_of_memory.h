/* The last resort for a client whose request cannot be served for lack of memory, when an error
 * reply is impossible or would mislead the client about its state.
 *
 * Owner: the session's lcore. */
#pragma once
#include "log.h"
#include "session.h"

/* Closes the client without sending what is queued, and logs it. what: the object that could not be
 * allocated, as in "no memory for its replies". */
static inline void session_out_of_memory(struct session *s, const char *what)
{
    if (!(s->flags & SESSION_CLOSING))
        log_warning("Closing client id=%llu: no memory for %s", (unsigned long long)s->id, what);
    session_close(s, false);
}
