/* Answers questions about synchronous replication, and changes nothing. */
#include "sync_private.h"
#include "sync_status.h"

bool cluster_sync_on(const struct cluster *c)
{
    return sync_own_record(c) != NULL;
}

bool sync_applies(const struct cluster *c)
{
    return cluster_sync_on(c) || (sync_wanted(c) && cluster_sync_is_strict(c));
}

bool sync_is_starting(const struct cluster *c)
{
    const struct sync *s = &c->sync;
    if (!cluster_sync_on(c))
        return sync_wanted(c) && !cluster_sync_is_strict(c) && s->incarnation != 0;
    return s->unobtrusive && s->phase == SYNC_LEADING && !s->lead.open;
}

bool sync_leads(const struct cluster *c)
{
    return c->sync.phase == SYNC_LEADING && c->sync.lead.open && node_is_primary(c->self);
}

bool sync_self_is_member(const struct cluster *c)
{
    const struct sync_record *record = sync_own_record(c);
    return record && sync_record_has(record, c->self->id, c->sync.incarnation);
}

bool cluster_sync_has_all_writes(const struct cluster *c)
{
    return sync_self_is_member(c) && sync_own_record(c)->mode != SYNC_MODE_NO &&
           !sync_accepts_loss(c);
}

/* A primary of an earlier version, whose records lack the holdings, would never refute a listing.
 */
bool sync_may_be_member(const struct cluster *c, const char *shard)
{
    const struct sync_entry *e = sync_entry_find(c, shard);
    if (!e || !e->stored.record.on || c->sync.incarnation == 0)
        return false;
    return sync_record_has(&e->stored.record, c->self->id, c->sync.incarnation) ||
           (e->stored.record.has_holdings && e->stored.listed_as == c->sync.incarnation);
}

bool sync_primary_leads(const struct cluster *c)
{
    uint64_t heard_us = c->sync.follow.heard_us;
    return !node_is_primary(c->self) && heard_us != 0 &&
           c->now_us - heard_us < SYNC_LEASE_LONGEST_US;
}

bool sync_is_member(const struct cluster *c, const struct cluster_node *n)
{
    const struct sync_lead *lead = &c->sync.lead;
    if (c->sync.phase == SYNC_LEADING)
        return sync_record_member(&lead->stored, n->id) ||
               (lead->proposing && sync_record_member(&lead->proposal, n->id));
    const struct sync_record *record = sync_own_record(c);
    return record && sync_record_member(record, n->id);
}

bool sync_shard_has_slots(const struct cluster *c, const char *shard)
{
    for (uint32_t i = 0; i < c->node_count; i++)
        if (node_has_slots(c->nodes[i]) && sync_same_id(c->nodes[i]->shard_id, shard))
            return true;
    return false;
}

static bool is_in_force(const struct cluster *c, const struct sync_record *record)
{
    return record->on && sync_shard_has_slots(c, record->shard);
}

bool sync_is_used(const struct cluster *c)
{
    for (uint32_t i = 0; i < c->sync.entry_count; i++)
        if (sync_record_is_strict(&c->sync.entries[i]->stored.record) &&
            is_in_force(c, &c->sync.entries[i]->stored.record))
            return true;
    return false;
}

static bool witnesses_lag(const struct cluster *c, const struct sync_record *record)
{
    const struct sync_witnesses *voters = &cluster_voters(c)->voters;
    for (uint32_t i = 0; i < record->witnesses.count && voters->count == 0; i++) {
        const struct cluster_node *n = cluster_node_find(c, record->witnesses.ids[i]);
        if (!n || !node_votes(c, n))
            return true;
    }
    return record->former.count > 0 ||
           (voters->count > 0 && !sync_witnesses_equal(&record->witnesses, voters));
}

const struct sync_record *sync_witnesses_lagging(const struct cluster *c)
{
    const struct sync_record *found = NULL;
    for (uint32_t i = 0; i < c->sync.entry_count; i++) {
        const struct sync_record *record = &c->sync.entries[i]->stored.record;
        if (witnesses_lag(c, record) && is_in_force(c, record) &&
            (!found || sync_shard_works(c, record->shard)))
            found = record;
    }
    return found;
}

bool sync_shard_works(const struct cluster *c, const char *shard)
{
    for (uint32_t i = 0; i < c->node_count; i++)
        if (sync_same_id(c->nodes[i]->shard_id, shard) && sync_node_works(c->nodes[i]))
            return true;
    return false;
}

const struct sync_record *sync_membership_elsewhere(const struct cluster *c)
{
    for (uint32_t i = 0; i < c->sync.entry_count; i++) {
        const struct sync_record *record = &c->sync.entries[i]->stored.record;
        if (record->on && !sync_same_id(record->shard, c->self->shard_id) &&
            sync_may_be_member(c, record->shard) && !sync_has_left(c, record) &&
            (sync_record_has_slots(record) || sync_shard_has_slots(c, record->shard)))
            return record;
    }
    return NULL;
}

bool cluster_sync_may_drop(const struct cluster *c)
{
    const struct sync_follow *f = &c->sync.follow;
    /* A node that has never had this shard's data need not wait for a LEASE. */
    bool is_new =
        !cluster_sync_is_strict(c) && !sync_may_be_member(c, c->self->shard_id) &&
        sync_copy_position(c, c->self->shard_id).term == 0 && f->heard_us == 0 &&
        (c->sync.left_incarnation == c->sync.incarnation || c->env.key_count(c->env.ctx) == 0);
    if (cluster_sync_on(c) && !is_new) {
        const struct sync_entry *e = sync_entry_find(c, c->self->shard_id);
        if (!f->unlisted || sync_term_compare(&f->term, sync_entry_term(e)) < 0)
            return false;
    }
    return !sync_membership_elsewhere(c);
}

enum sync_state sync_state_of(const struct cluster *c)
{
    const struct sync *s = &c->sync;
    if (!sync_applies(c) || sync_is_starting(c))
        return SYNC_STATE_OFF;
    /* After a restart or a failover, the record may be outdated until the first LEASE. */
    if (!node_is_primary(c->self))
        return sync_self_is_member(c) && s->follow.heard_us != 0 ? SYNC_STATE_IN_SYNC
                                                                 : SYNC_STATE_OUT_OF_SYNC;
    if (sync_leads(c) && s->lead.drain_version == 0)
        return sync_replicas_stored(c) < sync_minimum(c) ? SYNC_STATE_FEW_REPLICAS
                                                         : SYNC_STATE_SERVING;
    /* With a conflicting directive no incarnation will appear, so a member must take over. */
    if (s->phase != SYNC_IDLE || (s->incarnation == 0 && !c->config.sync_conflict))
        return SYNC_STATE_NO_TERM;
    /* With few voters it serves reads. A node that has just met a cluster must stop that at once,
     * because the records that list its slots may arrive after the claims. */
    if (!cluster_sync_on(c))
        return s->few_voters && !sync_voters_suffice(c) ? SYNC_STATE_FEW_VOTERS
                                                        : SYNC_STATE_NO_TERM;
    bool eligible = lead_verdict(c, LEAD_BY_ELECTION) == LEAD_ALLOWED || sync_accepts_loss(c) ||
                    sync_resume_is_chosen(c);
    return eligible ? SYNC_STATE_NO_TERM : SYNC_STATE_NOT_MEMBER;
}

static const char *no_term_reason(const struct cluster *c)
{
    const struct sync *s = &c->sync;
    if (s->incarnation == 0)
        return "this node is loading its data";
    if (sync_compare_waits(c))
        return "this primary has restarted, and waits for the replication offsets of the other "
               "members of the in-sync set";
    if (c->election.pause == PAUSE_STOPPED)
        return "a manual failover is in progress";
    if (s->phase == SYNC_LEADING && s->lead.established)
        return "this primary is waiting for its replicas to join the in-sync set";
    return "a majority of the shard's witnesses has not confirmed this primary";
}

const char *sync_state_reason(const struct cluster *c, enum sync_state state)
{
    if (c->sync.phase == SYNC_LEADING && c->sync.lead.overdue)
        return "a majority of the shard's witnesses has not stored a change of the in-sync set, so "
               "replies may wait for a failed replica";
    switch (state) {
    case SYNC_STATE_FEW_VOTERS:
        return "at least three primaries with slots, and a majority of all, must support "
               "synchronous replication, unless CLUSTER VOTERS SET lists the voters";
    case SYNC_STATE_NO_TERM:
        return no_term_reason(c);
    case SYNC_STATE_NOT_MEMBER:
        if (sync_compare_is_behind(c))
            return "another member of the in-sync set is ahead of this primary's files and must "
                   "take over. If it has cluster-replica-no-failover, run CLUSTER FAILOVER FORCE "
                   "there";
        if (c->sync.resume.obstacle)
            return c->sync.resume.obstacle;
        if (sync_defers(c))
            return "this primary's files may be copies, so it waits up to cluster-node-timeout for "
                   "another member of the in-sync set to take over";
        return "this primary may lack acknowledged writes. Start a member of the in-sync set, or "
               "run CLUSTER SYNC ACCEPT-LOSS if none has its data";
    case SYNC_STATE_FEW_REPLICAS:
        return "fewer replicas are in sync than min-sync-replicas requires";
    case SYNC_STATE_OUT_OF_SYNC:
        if (c->sync.resume.obstacle)
            return c->sync.resume.obstacle;
        return sync_self_is_member(c)
                   ? "the primary has not yet confirmed that this replica is in the in-sync set"
                   : "this replica is not in the in-sync set and cannot be elected";
    default:
        if (state == SYNC_STATE_SERVING &&
            !sync_witnesses_reachable(c, &c->sync.lead.stored.witnesses))
            return "a majority of the shard's witnesses is unreachable, so the in-sync set cannot "
                   "change";
        return sync_ownership_is_contested(c)
                   ? "the record of another shard also lists slots of this one, so they are not "
                     "served. If that lasts, run CLUSTER SYNC ACCEPT-LOSS on the primary that is "
                     "to "
                     "give them up"
                   : "";
    }
}

void cluster_sync_status(const struct cluster *c, struct sync_status *status)
{
    const struct sync *s = &c->sync;
    struct cluster_tally voters = cluster_voters_tally(c, sync_node_is_able, NULL);
    enum sync_state state = sync_state_of(c);
    bool has_term = s->phase == SYNC_LEADING && s->lead.established;
    const struct sync_record *record = sync_own_record(c);
    *status = (struct sync_status){
        .mode = record ? record->mode : c->config.sync_replication,
        .obstacle = record || cluster_sync_is_strict(c) ? NULL : sync_mode_obstacle(c),
        .state = state,
        .reason = sync_state_reason(c, state),
        .on = cluster_sync_on(c),
        .has_term = has_term,
        .member = sync_self_is_member(c),
        .record = has_term ? &s->lead.stored : cluster_sync_record(c, c->self->shard_id),
        .policy = s->policy,
        .lease_until_us = cluster_sync_lease_us(c),
        .incarnation = s->incarnation,
        .may_drop_data = cluster_sync_may_drop(c),
        .sync_voters = voters.passed,
        .voters = voters.all,
        .enough_voters = sync_voters_suffice(c),
        .counts = s->counts,
    };
}
