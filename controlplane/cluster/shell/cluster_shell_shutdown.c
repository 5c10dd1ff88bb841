/* SHUTDOWN FAILOVER, on the primary that steps down and on the replica that succeeds it. Also
 * the departure of an in-sync replica that shuts down. */
#include "clock.h"
#include "cluster_shell_private.h"
#include "log.h"
#include "replication_cluster.h"

#define SUCCESSOR_US 5000000 /* for a primary to exit after it has named its successor */
#define PROBE_US 500000      /* for the replicas to answer before one is chosen */
#define LEAVE_US 2000000     /* for a replica to be removed from the in-sync set */

void cluster_shell_shutdown_set(struct cluster_shell *s, bool shuts_down)
{
    s->sync.shuts_down = shuts_down;
}

bool cluster_shell_should_leave(const struct cluster_shell *s)
{
    return cluster_sync_on(s->cluster) && !cluster_is_primary(s->cluster) && s->standing.link_up &&
           !cluster_sync_may_drop(s->cluster);
}

static void successor_ask(struct cluster_shell *s, uint64_t now_us)
{
    if (!cluster_successor_is_known(s->cluster) && now_us < s->step_down.probe_until_us)
        return;
    s->step_down.probe_until_us = 0;
    if (cluster_step_down_begin(&s->step_down, s->cluster, repl_shell_links(s->replication),
                                now_us))
        cluster_shell_step(s, &(struct cluster_event){.kind = CLUSTER_EVENT_STEP_DOWN});
}

void cluster_shell_step_down(struct cluster_shell *s, bool begin)
{
    s->sync.leaves_until_us = 0;
    if (begin && cluster_shell_should_leave(s)) {
        log_notice("Leaving the in-sync set before the shutdown");
        s->sync.leaves_until_us = clock_now_us() + LEAVE_US;
    }
    cluster_step_down_end(&s->step_down);
    if (!begin || s->loading || s->handover.yield.on)
        return;
    s->step_down.probe_until_us = clock_now_us() + PROBE_US;
    cluster_shell_step(s, &(struct cluster_event){.kind = CLUSTER_EVENT_PROBE_REPLICAS});
    successor_ask(s, clock_now_us());
}

bool cluster_shell_steps_down(struct cluster_shell *s, uint64_t now_us)
{
    if (s->step_down.probe_until_us != 0)
        successor_ask(s, now_us);
    if (s->step_down.probe_until_us != 0)
        return true;
    if (now_us < s->sync.leaves_until_us && cluster_shell_should_leave(s))
        return true;
    if (cluster_step_down_repeats(&s->step_down, now_us))
        cluster_shell_step(s, &(struct cluster_event){.kind = CLUSTER_EVENT_STEP_DOWN_AGAIN});
    return cluster_step_down_waits(&s->step_down, s->following_id[0] != '\0', now_us);
}

/* The command may also be an old one from the backlog of a later primary, which must keep its role.
 * FORCE would also accept data restored from disk, so this function requires a synced replica. */
bool cluster_shell_succeeds(struct cluster_shell *s, uint64_t now_us)
{
    _Atomic(uint64_t) *named = &s->host.shared->named_successor_us;
    uint64_t named_us = atomic_load_explicit(named, memory_order_relaxed);
    struct cluster_peer primary;
    if (named_us == 0)
        return false;
    const char *id = cluster_primary_id(s->cluster);
    bool valid =
        now_us < named_us + SUCCESSOR_US && id && cluster_peer_get(s->cluster, id, &primary);
    if (valid && (primary.linked || s->standing.link_up))
        return false;
    atomic_store_explicit(named, 0, memory_order_relaxed);
    if (!valid || !s->standing.synced || s->settings.replica_no_failover)
        return false;
    log_notice("The primary has shut down and named this replica as its successor");
    return true;
}
