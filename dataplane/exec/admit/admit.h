/* Admission decides whether a parsed command may run now. The checks are in the order of Redis: the
 * command exists, its arity matches, the client is authenticated, the command is allowed inside
 * MULTI and in subscriber mode, there is enough memory, and no pause applies. Inside MULTI, the
 * command is queued. Private to dispatch. */
#pragma once
#include "command.h"

enum admit_result {
    ADMIT_RUN,     /* under a claim, if the call's verdict says so */
    ADMIT_TRACKED, /* as ADMIT_RUN, for a client with CLIENT TRACKING (call_tracking.h) */
    ADMIT_DONE,    /* rejected or queued (the reply is written), or postponed (park.h) */
};

/* Returns true if the data is read-only for this client: the node is a read-only replica or is
 * reloading its AOF, and the client is not the replication stream. */
bool admit_only_reads(const struct call *c);
/* Returns true if the link to the primary is down and replica-serve-stale-data is no. */
bool admit_is_stale(const struct call *c);
/* Returns true if a replica may serve reads: its data is neither stale in that sense nor older than
 * replica-max-lag-ms. */
bool admit_copy_is_readable(const struct worker *w);
/* admit_may_write() returns false if the call would modify read-only data. The caller then replies
 * with admit_write_refusal(), which returns one of these errors. On a writable replica it notes the
 * keys of a permitted write (local_expiry.h). */
#define ADMIT_LOADING "LOADING Redis is loading the dataset in memory"
#define ADMIT_READONLY "READONLY You can't write against a read only replica."
bool admit_may_write(const struct call *c);
const char *admit_write_refusal(const struct call *c);
/* Returns true if the node is a primary that is reloading its AOF. During the reload it applies the
 * file as a replica applies its stream. */
bool admit_reloads(struct node *node);

/* Returns true if min-replicas-to-write is satisfied, or the node is a replica. */
bool admit_has_replicas(const struct worker *w);
/* Returns true if memory use exceeds maxmemory and eviction cannot help, or if the kernel refuses
 * to provide more memory. While keys can be evicted, admit() has already made a script wait for its
 * share of the eviction. */
bool admit_is_oom(const struct call *c);

/* Admission for a command called by a script that has not written yet (after its first write, a
 * script must not be stopped). Returns the error, or NULL if the command may run. */
const char *admit_within(const struct call *c, bool allows_oom);

/* Runs the admission checks. If the command has a subcommand, c->command is set to it. */
enum admit_result admit(struct call *c);
