/* Uses the payload of a full resync as the base of the AOF, so that a replica can acknowledge
 * writes after a promotion without waiting for a rewrite (ADR 51). An ordinary rewrite follows,
 * because other programs cannot load every payload. That rewrite is also the fallback for any
 * failure here.
 *
 * Threads: the follower's lcore offers the payload, the first lcore submits it when no rewrite
 * runs, and the AOF thread installs it. An exchange of aof.payload (acquire and release) and then
 * mail pass on the ownership. Bound: an offer retains AOF_BEHIND_BYTES of the log. */
#pragma once
#include "aof.h"

/* Returns true if replies wait for the AOF, which justifies storing a payload. */
bool aof_payload_is_wanted(const struct node *node);
/* In the write barrier that has restarted the log. Takes fd, which was opened with O_TMPFILE. */
void aof_payload_offer(struct node *node, int fd);
/* The first lcore, before it decides on a rewrite: submits or drops an offer, if there is one. */
void aof_payload_cron(const struct worker *w);
/* Accepts NULL. */
void aof_payload_free(struct aof_payload *p);
