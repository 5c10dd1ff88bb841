/* Ties terms to the ordinary failover. A member is promoted only with both votes and a term. A
 * primary that is not a member (an outsider) serves nothing, and a member replaces it by a forced
 * election. */
#include "sync_private.h"

#define YIELD_INTERVAL_US (100 * MS)
#define YIELD_VALID_US SECOND
#define RANK_US (500 * MS) /* per member with a better claim */
#define RETURN_TIMEOUTS 2  /* node timeouts for a former primary to remove a moved replica */

bool sync_may_promote(const struct cluster *c)
{
    return !sync_own_record(c) || c->sync.phase == SYNC_WON;
}

bool sync_governs(const struct cluster *c, const struct cluster_node *replica, bool *member)
{
    const struct sync_record *record = cluster_sync_record(c, cluster_shard_of(replica)->shard_id);
    *member = record && record->on && sync_record_member(record, replica->id);
    return record && record->on;
}

bool sync_holds_handover(const struct cluster *c)
{
    for (const struct handover *h = c->handovers.list; h; h = h->next)
        if (h->record.state == HANDOVER_FENCED || h->record.state == HANDOVER_COMMITTED)
            return !node_is_primary(c->self) && sync_may_be_member(c, c->self->shard_id);
    return false;
}

bool sync_needs_replica(const struct cluster *c)
{
    const struct sync_record *record = sync_own_record(c);
    return sync_holds_handover(c) ||
           (sync_self_is_member(c) && record->member_count - 1 <= record->minimum);
}

void sync_failover_force(struct cluster *c, uint64_t until_us)
{
    cluster_alarm(c, "CLUSTER FAILOVER FORCE on a replica outside the in-sync set: acknowledged "
                     "writes may be lost");
    c->sync.counts.losses_accepted++;
    sync_term_force(c, until_us);
}

/* The command must also work when most voters, and so most witnesses, are gone. */
void sync_on_takeover(struct cluster *c)
{
    if (!cluster_sync_on(c) || cluster_sync_is_strict(c))
        return;
    c->sync.counts.losses_accepted += !sync_self_is_member(c);
    sync_term_force(c, UINT64_MAX);
}

void sync_on_move(struct cluster *c)
{
    c->sync.left_incarnation = c->sync.incarnation;
}

bool sync_has_left(const struct cluster *c, const struct sync_record *record)
{
    return sync_record_is_lenient(record) && c->sync.left_incarnation == c->sync.incarnation &&
           !sync_same_id(record->shard, c->self->shard_id);
}

bool sync_copy_is_unelectable(const struct cluster *c)
{
    enum lead_verdict verdict = lead_verdict(c, LEAD_BY_ELECTION);
    return verdict == LEAD_FORBIDDEN || verdict == LEAD_SHUTS_DOWN || verdict == LEAD_DISK_FAILS;
}

/* A member that claims all slots has taken over, and is going to win a term. */
bool sync_defends(struct cluster *c, const struct cluster_node *claimant, uint64_t epoch,
                  const uint8_t *slots)
{
    if (cluster_sync_lease_us(c) <= c->now_us || !node_is_primary(c->self) ||
        epoch <= c->self->config_epoch || !sync_same_id(claimant->shard_id, c->self->shard_id))
        return false;
    uint32_t contested = 0;
    for (unsigned slot = 0; (slot = bus_slot_next(slots, slot, true)) < SLOTS; slot++)
        contested += cluster_slot_node(c, slot) == c->self;
    if (contested == 0 || (contested == c->self->slot_count && sync_is_member(c, claimant)))
        return false;
    c->self->config_epoch = c->current_epoch = cluster_epoch_max(c) + 1;
    cluster_self_changed(c);
    cluster_log(c, LOG_LEVEL_WARNING,
                "Node %s claims slots of this shard without a term. configEpoch set to %llu",
                claimant->id, (unsigned long long)c->self->config_epoch);
    return true;
}

void sync_yield_take(struct cluster *c, struct cluster_node *sender, const struct sync_message *m)
{
    if (sender != c->self->primary)
        return;
    c->sync.follow.yield_us = c->now_us;
    c->sync.follow.unlisted = false;
}

bool sync_primary_yields(const struct cluster *c)
{
    uint64_t yield_us = c->sync.follow.yield_us;
    return yield_us != 0 && c->now_us - yield_us < YIELD_VALID_US;
}

bool sync_follows_outsider(const struct cluster *c)
{
    const struct cluster_node *primary = c->self->primary;
    if (!primary || !node_is_primary(primary) ||
        (primary->slot_count == 0 && !handover_needs_primary(c)))
        return false;
    bool reset = primary->shard_id[0] && !sync_same_id(primary->shard_id, c->self->shard_id);
    bool is_foreign = cluster_sync_is_strict(c) ? primary->sync.unable
                                                : sync_support_of(c, primary) == SYNC_UNSUPPORTED;
    return is_foreign || reset || sync_primary_yields(c);
}

static uint32_t members_ahead(const struct cluster *c, const struct sync_record *record)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < record->member_count; i++) {
        const struct cluster_node *n = cluster_node_find(c, record->members[i].id);
        if (!n || n == c->self || n == c->self->primary || !sync_node_works(n) ||
            node_has(n, BUS_NODE_NOFAILOVER))
            continue;
        uint64_t ours = cluster_offset_told(c);
        if (node_has_diverged(c, n) != node_has_diverged(c, c->self))
            count += node_has_diverged(c, c->self);
        else
            count += n->offset > ours || (n->offset == ours && strcmp(n->id, c->self->id) < 0);
    }
    return count;
}

static void replacement_advance(struct cluster *c, const struct sync_record *record)
{
    struct sync_follow *f = &c->sync.follow;
    enum lead_verdict verdict = lead_verdict(c, LEAD_BY_ELECTION);
    if (!sync_follows_outsider(c) || (verdict != LEAD_ALLOWED && verdict != LEAD_DEFERS) ||
        c->election.manual != MANUAL_NONE || sync_compare_is_behind(c)) {
        f->replace_us = 0;
        return;
    }
    if (f->replace_us == 0)
        f->replace_us = c->now_us + (members_ahead(c, record) + sync_defers(c)) * RANK_US;
    sync_due(c, f->replace_us);
    if (c->now_us < f->replace_us)
        return;
    cluster_log(c, LOG_LEVEL_WARNING,
                "Starting a forced failover: primary %s is not in the in-sync set",
                c->self->primary->id);
    c->up->failover_force(c);
}

/* A working primary removes a replica that has moved to another shard at once. If the record still
 * lists it, it may have the last copy, and only a replica of that shard can be elected. */
static void return_advance(struct cluster *c)
{
    struct sync_follow *f = &c->sync.follow;
    const struct sync_record *record =
        c->self->primary && !c->replication.link_up ? sync_membership_elsewhere(c) : NULL;
    if (!record || f->moved_us == 0)
        f->moved_us = record ? c->now_us : 0;
    if (!record || c->now_us - f->moved_us < RETURN_TIMEOUTS * cluster_timeout_us(c))
        return;
    for (uint32_t i = 0; i < c->node_count; i++) {
        struct cluster_node *n = c->nodes[i];
        if (!node_has_slots(n) || !sync_same_id(n->shard_id, record->shard))
            continue;
        cluster_log(c, LOG_LEVEL_WARNING,
                    "Reconfiguring myself as a replica of %s: its shard has not removed this node "
                    "from the in-sync set, and may need its data",
                    n->id);
        cluster_self_follow(c, n);
        return;
    }
}

/* A replaced primary may keep slots that its successor does not claim, so no claim demotes it. */
static void leader_follow(struct cluster *c, const struct sync_record *record)
{
    const struct cluster_node *ours = c->self->primary ? c->self->primary : c->self;
    struct cluster_node *leader = cluster_node_find(c, record->term.node);
    if (!leader || leader == ours || leader == c->self || !node_has_slots(leader) ||
        !sync_node_works(leader) || !sync_same_id(leader->shard_id, record->shard) ||
        !node_has_slots(ours) || leader->config_epoch <= ours->config_epoch ||
        c->sync.phase >= SYNC_WON || sync_accepts_loss(c))
        return;
    cluster_log(c, LOG_LEVEL_WARNING,
                "Reconfiguring this node as a replica of %s, which leads the in-sync set",
                leader->id);
    if (ours == c->self)
        sync_transfer_bequeath(c, leader);
    cluster_self_follow(c, leader);
}

void sync_outsider_advance(struct cluster *c)
{
    struct sync *s = &c->sync;
    return_advance(c);
    const struct sync_record *record = sync_own_record(c);
    if (!record)
        return;
    leader_follow(c, record);
    if (!node_is_primary(c->self)) {
        /* Its requests for votes would delay a sibling that is a member. */
        if (c->election.state == ELECTION_ASKING && !c->election.forced && !sync_self_is_member(c))
            c->up->failover_abandon(c);
        replacement_advance(c, record);
    } else if (c->now_us >= s->yield_send_us && sync_state_of(c) == SYNC_STATE_NOT_MEMBER &&
               !sync_resume_may_seed(c)) {
        struct sync_message m = sync_message_of(c, SYNC_YIELD);
        m.record = *record;
        sync_send_to_replicas(c, &m);
        s->yield_send_us = c->now_us + YIELD_INTERVAL_US;
    }
}
