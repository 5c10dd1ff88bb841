/* MIGRATE's waits for the source's own replicas. A replica that is promoted without a key's
 * deletion would serve its old copy, and hide the writes that the target has accepted since.
 *
 * Clients are redirected to the target only when the claim ends, so the claim lasts until the
 * replicas have the deletions. Those cannot be undone if the wait fails. The replicas must
 * therefore also respond once before any key is sent. */
#include <stdio.h>
#include "migrate.h"
#include "repl_log.h"
#include "shard_ack.h"

#define POLL_SOON_US 20
#define POLL_LATER_US 5000

static void wait_begin(struct migrate *m)
{
    struct node *node = m->job.worker->node;
    /* Replicas acknowledge the offset before a request. After an earlier request, only a replica
     * that is running now can reach that offset. */
    if (!m->deleted)
        shard_ack_request(node);
    m->wait = (struct migrate_wait){.begun = true,
                                    .seq = repl_log_taken(node->repl_log),
                                    .offset = UINT64_MAX,
                                    .since_us = m->job.worker->now_us};
}

/* Returns why the replicas can no longer confirm in time, or NULL. */
static const char *wait_failure(const struct migrate *m)
{
    struct worker *w = m->job.worker;
    uint64_t waited_us = w->now_us - m->wait.since_us;
    if (repl_is_replica(&w->node->repl))
        return "The source is no longer a primary";
    if (shard_replicas_failed(w->node))
        return "All replicas of the source have failed";
    if (waited_us >= m->timeout_us ||
        waited_us >= (uint64_t)w->config->migrate_replica_timeout_ms * 1000)
        return "The source's replicas did not respond in time";
    return NULL;
}

static void wait_fail(struct migrate *m, const char *why)
{
    snprintf(m->error, sizeof(m->error), "NOREPLICAS %s%s", why,
             m->deleted ? ". The keys were moved, but a replica that is promoted now may serve "
                          "its old copies of them."
                        : ", so the keys were not moved. Check its replication links, or set "
                          "migrate-replica-timeout 0 on the source.");
}

enum migrate_step migrate_replicas_await(struct migrate *m)
{
    struct worker *w = m->job.worker;
    struct migrate_wait *wait = &m->wait;
    if (!m->guarded || w->config->migrate_replica_timeout_ms == 0)
        return MIGRATE_NEXT;
    if (!wait->begun)
        wait_begin(m);
    if (wait->offset == UINT64_MAX && repl_log_merged(w->node->repl_log) >= wait->seq) {
        wait->offset = repl_log_end(w->node->repl_log);
        shard_ack_request(w->node);
    }
    if (repl_is_replica(&w->node->repl) || !shard_has_acked(w->node, wait->offset)) {
        const char *why = wait_failure(m);
        if (!why) {
            uint64_t pause_us = POLL_SOON_US + (w->now_us - wait->since_us) / 4;
            m->deadline_us = w->now_us + (pause_us < POLL_LATER_US ? pause_us : POLL_LATER_US);
            return MIGRATE_WAIT;
        }
        wait_fail(m, why);
    }
    wait->begun = false;
    return MIGRATE_NEXT;
}
