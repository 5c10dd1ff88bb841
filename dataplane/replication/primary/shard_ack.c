#include "shard_ack.h"
#include "cluster_view.h"
#include "rdb_save.h"
#include "heartbeats.h"
#include "repl_log.h"
#include "replication_shared.h"
#include "worker.h"

/* A replica that is flagged FAIL may return and be elected, so a write that no replica has is never
 * confirmed. If another replica has it, that one wins the election by its offset. */
bool shard_has_acked(struct node *node, uint64_t offset)
{
    const struct cluster_view *view = cluster_view_get(node->cluster);
    unsigned alive = (unsigned)(view->replicas - view->replicas_failed);
    return view->replicas == 0 || repl_replicas_acked(&node->repl, offset) >= (alive ? alive : 1);
}

bool shard_replicas_failed(struct node *node)
{
    const struct cluster_view *view = cluster_view_get(node->cluster);
    return view->replicas > 0 && view->replicas_failed == view->replicas;
}

void shard_ack_request(struct node *node)
{
    const struct repl_view *view = repl_view_get(&node->repl);
    bool in_failover = view && view->failover != REPL_FAILOVER_NONE;
    /* A shutdown makes its own request, and the log must end at its final snapshot. */
    if (!in_failover && !repl_is_replica(&node->repl) && repl_replicas_count(&node->repl) > 0 &&
        !rdb_last_save_runs(node))
        repl_log_append(node->repl_log, slice_str(HEARTBEAT_GETACK), REPL_SAME_DATABASE);
}
