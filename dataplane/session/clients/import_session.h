/* The session of an import link (migration/import/import.h), as the lower layers see it.
 *
 * Its commands run like those of a replica's primary: without replies, permissions or redirects,
 * and with expired keys present. No session flag is free, so a combination marks it. The session of
 * a primary never has SESSION_NO_TOUCH, because CLIENT is not executed for it.
 *
 * Owner: the lcore of the session. */
#pragma once
#include "session.h"

struct call;

#define SESSION_IMPORT ((uint32_t)(SESSION_PRIMARY | SESSION_NO_TOUCH))

static inline bool session_imports(const struct session *s)
{
    return (s->flags & SESSION_IMPORT) == SESSION_IMPORT;
}

struct import_hooks {
    /* Before a known command. Returns false if the command is consumed, or if it is postponed
     * (park.h). */
    bool (*admit)(struct call *c);
    /* After every command, even one that was rejected or continues in time slices. */
    void (*executed)(struct call *c);
    /* The session is about to be freed. None of its commands is running. */
    void (*ended)(struct session *s);
};
