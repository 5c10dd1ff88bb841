/* What clients may do with data that is a copy: on a replica, on a standby, or while the AOF is
 * reloaded.
 *
 * Owner: the lcore of the call. */
#pragma once
#include "admit_decision.h"
#include "command.h"

/* Returns true if the data is read-only for this client: the node is a read-only replica or is
 * reloading its AOF, and the client is not the replication stream. */
bool admit_only_reads(const struct call *c);
/* Returns true if the link to the primary is down and replica-serve-stale-data is no. */
bool admit_is_stale(const struct call *c);
/* Returns true on a replica that has not received any data yet. Reads get this error. */
bool admit_copy_is_missing(const struct worker *w);
#define ADMIT_NO_COPY "MASTERDOWN This replica has not received its primary's data yet."
/* Returns true if a replica may serve reads: its data is neither stale nor missing in those senses,
 * nor older than replica-max-lag-ms. */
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

/* For each step of a read that walks the keyspace without a claim, as KEYS does. Returns ADMIT_HOLD
 * while the data is being replaced, and ADMIT_REFUSE if a full resync has dropped it, so that the
 * reply must be ADMIT_LOADING. */
[[nodiscard]] enum admit_decision admit_unclaimed_step(const struct worker *w);
/* Redirects a client with CLIENT CAPA REDIRECT from a standalone replica to its primary. */
[[nodiscard]] enum admit_decision admit_check_primary(const struct call *c,
                                                      struct admit_refusal *r);
