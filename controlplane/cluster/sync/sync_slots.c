#include "sync_slots.h"
#include "sync_private.h"

/* ---- the handover ---- */

bool sync_slots_trusts(const struct cluster *c, const struct cluster_node *primary)
{
    const struct sync_term *term = &c->sync.follow.term;
    return primary->sync.able && sync_same_id(term->node, primary->id) &&
           sync_term_compare(term, sync_entry_term(sync_entry_find(c, c->self->shard_id))) >= 0;
}

bool sync_slots_may_join(const struct cluster *c, const char *id)
{
    const struct cluster_node *n = cluster_node_find(c, id);
    return n && handover_has_acknowledged(c, n);
}

static uint32_t wait_set_size(const struct cluster *c)
{
    return c->sync.phase == SYNC_LEADING ? c->sync.lead.replica_count : 0;
}

bool sync_slots_joining(const struct cluster *c)
{
    for (uint32_t i = 0; i < wait_set_size(c); i++) {
        const struct sync_replica *r = &c->sync.lead.replicas[i];
        if (!r->ready && !r->leaving && !sync_slots_may_join(c, r->id))
            return true;
    }
    return false;
}

/* A replica that is not ready needs the records of that time to become so. */
const char *sync_slots_laggard(const struct cluster *c)
{
    for (uint32_t i = 0; i < wait_set_size(c); i++) {
        const struct sync_replica *r = &c->sync.lead.replicas[i];
        if (r->ready && !sync_slots_may_join(c, r->id))
            return r->id;
    }
    return NULL;
}

/* A replica that is not ready may become so at an earlier offset. One that is admitted later must
 * reach the end of the log. */
const char *sync_slots_behind(const struct cluster *c, uint64_t offset)
{
    for (uint32_t i = 0; i < wait_set_size(c); i++) {
        const struct sync_replica *r = &c->sync.lead.replicas[i];
        uint64_t acknowledged;
        if (!c->env.sync_acknowledged ||
            !c->env.sync_acknowledged(c->env.ctx, r->incarnation, &acknowledged) ||
            acknowledged < offset)
            return r->id;
    }
    return NULL;
}

/* ---- refusals ---- */

const char *sync_slots_state_obstacle(const struct cluster *c, bool importing)
{
    switch (node_is_primary(c->self) ? sync_state_of(c) : SYNC_STATE_OFF) {
    case SYNC_STATE_OFF:
    case SYNC_STATE_SERVING:
        return NULL;
    case SYNC_STATE_FEW_REPLICAS:
        return importing ? "The target has fewer in-sync replicas than min-sync-replicas requires"
                         : NULL;
    default:
        return importing ? "Synchronous replication is not serving on the target: see CLUSTER SYNC "
                           "STATUS there"
                         : "Synchronous replication is not serving on the source: see CLUSTER SYNC "
                           "STATUS there, and try again";
    }
}

static const struct sync_record *strict_record(const struct cluster *c,
                                               const struct cluster_node *n)
{
    const struct sync_record *record = cluster_sync_record(c, n->shard_id);
    return sync_record_is_strict(record) ? record : NULL;
}

bool sync_slots_has_term(const struct cluster *c, const struct cluster_node *n)
{
    const struct sync_record *record = cluster_sync_record(c, n->shard_id);
    return record && record->on && sync_same_id(record->term.node, n->id);
}

const char *sync_slots_target_obstacle(const struct cluster *c, const struct cluster_node *target)
{
    if (!sync_applies(c) || !cluster_sync_is_strict(c))
        return NULL;
    if (target->sync.unable)
        return "The source has sync-replication yes, which the target does not support. To "
               "move the slots regardless, set sync-replication auto on the source";
    const struct sync_record *record = strict_record(c, target);
    if (!record || record->closing)
        return "The source has sync-replication yes, but the target does not, or has only just "
               "switched it on. Set sync-replication yes on the target, or auto on the source";
    if (!sync_record_member(record, target->id))
        return "The target is not known to be in its shard's in-sync set: try again";
    return NULL;
}

const char *sync_slots_by_key_obstacle(const struct cluster *c, const struct cluster_node *peer)
{
    if (!cluster_sync_is_strict(c) && !(peer && strict_record(c, peer)))
        return NULL;
    return "Slots cannot be moved key by key or reassigned in a shard with sync-replication yes, "
           "because a failover could lose answered writes. Use CLUSTER MIGRATESLOTS, or set "
           "sync-replication auto";
}
