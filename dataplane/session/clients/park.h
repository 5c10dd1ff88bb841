/* Parking: the one way in which a client waits (docs/internals/concurrency.md#parked-clients).
 *
 * A parked session has SESSION_PARKED and a reason. Its input stays unparsed and its lcore serves
 * other clients, until the owner of the reason calls session_unpark(). The command is either
 *
 *   postponed  It has not begun. Its bytes stay in the input and are parsed again afterwards.
 *   suspended  It has begun. Its owner keeps the arguments and writes the reply.
 *
 * A client in a blocking command may wait indefinitely, and must not be served once it has left.
 * The end of its connection follows all of its input, so the session reads that input ahead.
 *
 * Owner: the session's lcore. Another thread ends a wait only by mail. That mail runs between
 * commands, so it cannot arrive before the command that expects it has parked its client. */
#pragma once
#include "pause.h"
#include "session.h"

struct park_reason {
    bool postpones;
    /* The command runs to its end even if the client disconnects, so the session is not freed. */
    bool keeps_session;
    /* Unless it is PAUSE_NONE, session_cron() unparks the client once pause_now() is below it. */
    enum pause_kind pause;
    /* Called if the session ends first. May be NULL. */
    void (*cancel)(struct session *s);
    /* Set for blocking commands such as BLPOP and WAIT. Ends the wait with the error, or as a
     * timeout if that is NULL. Returns false if the client is already being served. */
    bool (*unblock)(struct session *s, const char *error);
    /* Returns the memory that a suspended command holds, which counts as the client's. May be NULL.
     * The owner must not measure or flush the client between freeing s->parked and unparking. */
    size_t (*mem_bytes)(const struct session *s);
};

/* The answer comes by mail, and finds the client with session_parked_on(). */
extern const struct park_reason park_for_mail;

/* `what` is stored in s->parked and stays the caller's. The session must not be parked. */
void session_park(struct session *s, const struct park_reason *reason, void *what);
/* Makes a suspended command wait for something else. The old reason is not cancelled. */
void session_repark(struct session *s, const struct park_reason *reason, void *what);
/* Ends the wait: flushes the reply of a suspended command, and schedules the remaining input. */
void session_unpark(struct session *s);
/* For a session that ends: cancels its wait, if it has one. */
void session_park_cancel(struct session *s);
/* Returns the session if it is still open and waits for `what`, otherwise NULL. */
struct session *session_parked_on(struct worker *w, uint64_t id, const void *what);

/* For a parked session that the lcore takes from its parse list, outside session_input_begin() and
 * session_input_done(). If the client waits in a blocking command, moves a burst of input from the
 * stream to the session, and schedules the session again if there is more. Closes the client if it
 * has left or exceeds client-query-buffer-limit. */
void session_read_ahead(struct session *s);

/* Postpones the current command until the end of this loop iteration. */
void session_hold(struct session *s);
/* Postpones it until the current pause (pause.h) has ended or has become weaker. Without a pause,
 * session_cron() retries it. */
void session_pause(struct session *s);
/* Unparks the lcore's clients that session_pause() has postponed. */
void sessions_readmit_paused(struct worker *w);
/* Returns the number of postponed clients on all lcores. */
uint32_t session_postponed_count(const struct node *node);

static inline bool session_is_postponed(const struct session *s)
{
    return likely_false(s->flags & SESSION_PARKED) && s->park_reason->postpones;
}

static inline bool session_is_suspended(const struct session *s)
{
    return s->flags & SESSION_PARKED && !s->park_reason->postpones;
}

static inline bool session_is_blocked(const struct session *s)
{
    return s->flags & SESSION_PARKED && s->park_reason->unblock;
}

static inline bool session_is_kept(const struct session *s)
{
    return s->flags & SESSION_PARKED && s->park_reason->keeps_session;
}
