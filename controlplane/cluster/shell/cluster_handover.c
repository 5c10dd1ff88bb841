#include "cluster_handover.h"
#include "clock.h"
#include "cluster.h"
#include "config.h"
#include "log.h"
#include "metrics.h"

/* Returns true the first time. */
static bool once(bool *done)
{
    bool first = !*done;
    *done = true;
    return first;
}

static void on_info(void *arg)
{
    struct cluster_handover *h = arg;
    const struct replica_query *q = &h->query;
    size_t at = (size_t)(h->queried - h->yield.replicas);
    enum cluster_yield_answer answer = q->error[0] != '\0' ? YIELD_QUERY_FAILED
                                       : q->loading        ? YIELD_LOADING
                                       : q->keys > 0       ? YIELD_HAS_KEYS
                                                           : YIELD_NO_KEYS;
    if (answer == YIELD_QUERY_FAILED && once(&h->logged[at].query_error))
        log_warning("Cannot check whether replica %s has data; INFO, sent with masteruser and "
                    "masterauth, failed: %s",
                    h->queried->id, LOG_BYTES(slice_str(q->error)));
    if (answer == YIELD_HAS_KEYS && once(&h->logged[at].keys))
        log_notice("Replica %s has %llu keys", h->queried->id, (unsigned long long)q->keys);
    cluster_yield_answered(&h->yield, h->queried, answer, clock_now_us());
}

static void on_failover(void *arg)
{
    struct cluster_handover *h = arg;
    size_t at = (size_t)(h->queried - h->yield.replicas);
    if (h->query.error[0] == '\0')
        log_notice("Replica %s has the only copy of the data and was asked to take over",
                   h->queried->id);
    else if (once(&h->logged[at].promote_error))
        log_warning("Replica %s has the only copy of the data, but CLUSTER FAILOVER FORCE, sent "
                    "with masteruser and masterauth, failed: %s. Run the command on that replica",
                    h->queried->id, LOG_BYTES(slice_str(h->query.error)));
}

/* A command that cannot be started is due again later. */
static void command_start(struct cluster_handover *h, const struct cluster *cluster,
                          struct links *links, uint64_t now_us)
{
    const struct config *config = config_get();
    struct cluster_peer peer;
    struct cluster_yield_replica *r = cluster_yield_to_promote(&h->yield, now_us);
    bool promotes = r != NULL;
    if (!promotes)
        r = cluster_yield_to_query(&h->yield, now_us);
    if (r == NULL || !cluster_peer_get(cluster, r->id, &peer))
        return;
    bool other_port = config->tls_replication != config->tls_cluster && r->pport != 0;
    h->queried = r;
    h->query.done = promotes ? on_failover : on_info;
    h->query.arg = h;
    (void)replica_query_start(&h->query, links, peer.ip, other_port ? r->pport : r->port,
                              promotes ? REPLICA_QUERY_FAILOVER_FORCE : REPLICA_QUERY_INFO);
}

static void alarm_raise(const struct cluster_yield *y)
{
    static const char *const states[] = {
        [YIELD_COPY_UNKNOWN] = "is unreachable and may have the data",
        [YIELD_COPY_UNVERIFIED] = "is loading or cannot be queried, and may have the data",
        [YIELD_COPY_NONE] = "has no data",
        [YIELD_COPY_HELD] = "has data",
    };
    metric_inc(cluster_alarms);
    log_warning("No replica has replaced this primary, which has no data. Run CLUSTER FAILOVER "
                "TAKEOVER on the replica with the best copy, or discard the data with CONFIG SET "
                "empty-primary-restart serve on this node");
    for (uint32_t i = 0; i < y->replica_count; i++)
        log_warning("Replica %s %s", y->replicas[i].id, states[y->replicas[i].copy]);
}

void cluster_handover_tick(struct cluster_handover *h, const struct cluster *cluster,
                           struct links *links, uint64_t now_us)
{
    if (cluster_yield_alarm(&h->yield, now_us))
        alarm_raise(&h->yield);
    if (!replica_query_is_busy(&h->query))
        command_start(h, cluster, links, now_us);
}

void cluster_handover_end(struct cluster_handover *h)
{
    h->yield.on = false;
    replica_query_cancel(&h->query);
}
