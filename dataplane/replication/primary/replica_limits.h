/* What a replica may cost: how far it may be behind, how long it may be silent, and how fast
 * writers may be while it synchronises in full.
 *
 * All that is written meanwhile is kept for it, and goes to the disk when it is much (spill.h). If
 * the part in memory reached the limit, the replica would be disconnected and start again, each
 * time. So from half of the limit, writers are throttled, except for a tool or a silent replica.
 * That applies to a primary's clients: a replica takes what its own primary sends as it comes.
 *
 * Owner: the lcore of the links. What it finds writers meet in repl_feed_holds(), on all lcores. */
#pragma once
#include "replica_link.h"
#include "worker.h"

static inline struct repl_replica *replica_place(const struct replica_link *link)
{
    return &link->session->worker->node->repl.replicas[link->seat->place];
}

/* Returns how many bytes the replica's send queue may hold, including those in flight: at most
 * REPLICA_QUEUE_MAX and a quarter of client-output-buffer-limit, which counts them. While the
 * snapshot is sent, also at most half of what the log has left of the hard limit. */
size_t replica_limits_queue(const struct replica_link *link);
/* Each round, for a link that catches up: starts and ends its spills. */
void replica_limits_spill(struct replica_link *link);
/* Returns false if the log was restarted after the link had opened it. */
bool replica_limits_has_log(const struct replica_link *link);
/* Some times a second: why the link is to be cut; NULL: it is not. */
const char *replica_limits_broken(struct replica_link *link);
/* Each round. True: writers are held back for a replica of this lcore, which must not sleep. */
bool replica_limits_pace(struct worker *w);
