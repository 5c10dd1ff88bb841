/* CLIENT CAPA REDIRECT: outside a cluster, a replica sends such a client to its primary with a
 * -REDIRECT error, as Valkey does. This applies to writes, and to reads unless the client has sent
 * READONLY.
 *
 * Owner: the lcore of the session. */
#pragma once
#include "session.h"

#define PRIMARY_REDIRECT_SIZE (REPL_HOST_SIZE + 32)

enum primary_redirect {
    PRIMARY_REDIRECT_NONE,
    PRIMARY_REDIRECT_NOW,
    /* FAILOVER has made this node a replica, but its target is not a primary yet. The target would
     * redirect the client back, so the command must wait. */
    PRIMARY_REDIRECT_LATER,
};

/* Decides for a command with these enum command_flags. Unless the result is PRIMARY_REDIRECT_NONE,
 * text is set to the error. */
enum primary_redirect primary_redirect(const struct session *s, uint32_t command_flags,
                                       char text[PRIMARY_REDIRECT_SIZE]);

/* Returns true if a standalone replica serves this client's reads. */
static inline bool primary_redirect_spares_reads(const struct session *s)
{
    return (s->flags & (SESSION_REDIRECTS | SESSION_READONLY)) != SESSION_REDIRECTS;
}
