#include "cluster_step_down.h"
#include "cluster.h"
#include "config.h"
#include "log.h"

/* For the PONGs that announce this node as a replica to be sent. Otherwise the other nodes would
 * list it as a primary without slots until it returns. */
#define ANNOUNCE_US 100000
#define REPEAT_US 1000000 /* a replica declines the requests that arrive while it stalls */

static uint64_t wait_ms(void)
{
    return (uint64_t)config_get()->cluster_manual_failover_timeout_ms + CLUSTER_STEP_DOWN_MARGIN_MS;
}

static void on_reply(void *arg)
{
    struct cluster_step_down *d = arg;
    if (d->query.error[0] == '\0')
        return;
    log_warning("No failover before the shutdown: CLUSTER FAILOVER, sent to the replica with "
                "masteruser and masterauth, failed: %s",
                LOG_BYTES(slice_str(d->query.error)));
    d->until_us = 0;
}

bool cluster_step_down_begin(struct cluster_step_down *d, const struct cluster *cluster,
                             struct links *links, uint64_t now_us)
{
    const struct config *config = config_get();
    struct cluster_peer replica;
    if (!cluster_self_has_slots(cluster))
        return false;
    if (!cluster_successor_get(cluster, &replica)) {
        log_warning("No failover before the shutdown: no reachable replica may take over");
        return false;
    }
    bool other_port = config->tls_replication != config->tls_cluster && replica.pport != 0;
    uint16_t port = other_port ? replica.pport : replica.port;
    log_notice("Asking replica %s:%u to take over before the shutdown", replica.ip, port);
    d->query.done = on_reply;
    d->query.arg = d;
    if (replica.succeeds ||
        replica_query_start(&d->query, links, replica.ip, port, REPLICA_QUERY_FAILOVER))
        d->until_us = now_us + wait_ms() * 1000;
    else
        log_warning("No failover before the shutdown: cannot open a connection to the replica");
    d->repeat_us = replica.succeeds ? now_us + REPEAT_US : 0;
    return replica.succeeds;
}

bool cluster_step_down_repeats(struct cluster_step_down *d, uint64_t now_us)
{
    /* The last request must leave time for the election. */
    if (d->repeat_us == 0 || now_us < d->repeat_us || now_us + REPEAT_US / 2 > d->until_us)
        return false;
    d->repeat_us = now_us + REPEAT_US;
    return true;
}

bool cluster_step_down_waits(struct cluster_step_down *d, bool follows, uint64_t now_us)
{
    if (d->until_us == 0)
        return false;
    if (follows && !d->replaced) {
        log_notice("A replica has taken over: continuing the shutdown");
        replica_query_cancel(&d->query);
        d->replaced = true;
        d->until_us = now_us + ANNOUNCE_US;
    }
    if (now_us < d->until_us)
        return true;
    if (!d->replaced)
        log_warning("No failover before the shutdown: the replica was not elected within %d "
                    "seconds. Its log has the reason",
                    (int)(wait_ms() / 1000));
    cluster_step_down_end(d);
    return false;
}

void cluster_step_down_end(struct cluster_step_down *d)
{
    d->until_us = d->probe_until_us = d->repeat_us = 0;
    d->replaced = false;
    replica_query_cancel(&d->query);
}
