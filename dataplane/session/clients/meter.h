/* Enforces the limits of ACL users (common/users/quota.h) on the clients of one lcore.
 *
 * A client of a limited user has a meter, in a table next to the sessions, and counts as one of the
 * user's connections. A client that has not logged in gets its meter with its first command as the
 * default user, so that this user's limits keep no client from logging in as another.
 *
 * SESSION_METERED sends each command through meter_admit() and meter_command_end(). It is set if
 * the user has a rate, or if the meter is still to be created. While a rate is exceeded, clients
 * are parked (park.h) and their input stays in the transport. They resume in the order of arrival.
 * Replication and import links are exempt from rates.
 *
 * Owner: the lcore. Bounds: one meter per session, and one share per user with a meter. */
#pragma once
#include <sys/queue.h>
#include "session.h"

#define REPLY_USER_FULL "ERR max number of clients reached for this user"

struct quota;
LIST_HEAD(meter_shares, meter_share);

struct meter_table {
    struct chain_table meters;     /* by session ID */
    struct chain_table shares;     /* by quota */
    struct meter_shares throttled; /* the shares with parked clients */
    uint32_t parked;               /* the number of those clients */
    uint64_t due_us;               /* none of them can resume earlier */
};

/* Moves the client to the quota of the user that it logs in as, which may be NULL. Returns false,
 * and changes nothing, if that user has reached its connection limit. The previous user pays for
 * all replies so far, including the pending_bytes of session_log_in(). */
bool meter_log_in(struct session *s, struct quota *quota, size_t pending_bytes);
/* Frees the client's meter, if it has one. */
void meter_drop(struct session *s);
/* Applies a change of the user's limits. Existing clients may exceed the connection limit. */
void meter_follow_user(struct session *s, struct quota *quota);

enum meter_verdict {
    METER_RUN,
    METER_POSTPONED,
    METER_FULL, /* the caller replies with REPLY_USER_FULL and closes the client */
};
/* Charges a request, only once even if a later check postpones it. logs_in: the command is allowed
 * before authentication. */
enum meter_verdict meter_admit(struct session *s, size_t request_bytes, bool logs_in);
/* Charges the reply. Call it after a command that was not postponed, and again when a suspended
 * command has finished. */
void meter_command_end(struct session *s);
/* Exempts output that has just been queued from the byte rate. All other output is charged. */
void meter_exempt(struct session *s, size_t bytes);
/* Charges other output, and publishes the user's counters. */
void meter_cron(struct session *s);

/* Resumes parked clients. Call it in each loop iteration while there are any. */
void meters_resume(struct worker *w);
/* Returns the time at which meters_resume() has work, or UINT64_MAX. */
uint64_t meters_next_us(const struct worker *w);
