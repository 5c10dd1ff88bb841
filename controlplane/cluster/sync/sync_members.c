/* The primary's wait set: the replicas whose acknowledgements and promises its replies need.
 *
 * A replica enters the wait set before it is proposed, and leaves it only when neither the stored
 * record nor the proposed one has it. So every electable replica has every answered write. */
#include "sync_private.h"
#include "sync_slots.h"

#define REJOIN_SHORTEST_US SECOND
#define REJOIN_LONGEST_US (5 * SECOND)
#define STALL_US (3 * CLUSTER_TICK_LONGEST_US) /* a longer gap between reviews is our own stall */

static uint64_t replica_timeout_us(const struct cluster *c)
{
    uint64_t us = c->config.sync_replica_timeout_ms * MS, longest_us = cluster_timeout_us(c) / 2;
    return us != 0 && us < longest_us ? us : longest_us;
}

uint32_t sync_minimum(const struct cluster *c)
{
    uint32_t stored = c->sync.lead.stored.minimum, wanted = c->config.min_sync_replicas;
    return c->config.sync_replication && wanted > stored ? wanted : stored;
}

struct sync_replica *sync_replica_find(struct cluster *c, const char *id)
{
    struct sync_lead *lead = &c->sync.lead;
    for (uint32_t i = 0; i < lead->replica_count; i++)
        if (sync_same_id(lead->replicas[i].id, id))
            return &lead->replicas[i];
    return NULL;
}

static bool is_stored(const struct sync_lead *lead, const struct sync_replica *r)
{
    return lead->established && sync_record_has(&lead->stored, r->id, r->incarnation);
}

static bool is_listed(const struct sync_lead *lead, const struct sync_replica *r)
{
    return is_stored(lead, r) ||
           (lead->proposing && sync_record_has(&lead->proposal, r->id, r->incarnation));
}

uint32_t sync_replicas_stored(const struct cluster *c)
{
    const struct sync_lead *lead = &c->sync.lead;
    uint32_t count = 0;
    for (uint32_t i = 0; i < lead->replica_count; i++)
        count += !lead->replicas[i].leaving && is_stored(lead, &lead->replicas[i]);
    return count;
}

/* Writes wait for a replica from its admission on. So it must first show that it lags by less than
 * half the timeout: it has to reach an end of the log that is no older than that. */
static bool has_caught_up(struct cluster *c, struct cluster_node *n)
{
    struct sync_peer *peer = &n->sync;
    uint64_t end = sync_log_end(c);
    uint64_t patience_us = replica_timeout_us(c) / 2 + sync_lease_interval_us(c);
    bool recent = peer->mark_us != 0 && c->now_us - peer->mark_us <= patience_us;
    if (n->offset >= end || (recent && n->offset >= peer->mark))
        return true;
    if (!recent) {
        peer->mark = end;
        peer->mark_us = c->now_us;
    }
    return false;
}

struct sync_replica *sync_replica_admit(struct cluster *c, struct cluster_node *n,
                                        uint64_t incarnation)
{
    struct sync_lead *lead = &c->sync.lead;
    if (lead->replica_count == SYNC_REPLICAS_MAX || n->primary != c->self || !sync_node_works(n) ||
        c->now_us < n->sync.join_us || (lead->open && !has_caught_up(c, n)))
        return NULL;
    struct sync_replica *r = &lead->replicas[lead->replica_count++];
    *r = (struct sync_replica){
        .incarnation = incarnation, .admitted_us = c->now_us, .view_version = c->view_version + 1};
    memcpy(r->id, n->id, sizeof(r->id));
    lead->lease_send_us = 0;
    return r;
}

void sync_replica_leave(struct cluster *c, struct sync_replica *r, const char *reason)
{
    struct sync *s = &c->sync;
    if (r->leaving)
        return;
    r->leaving = true;
    if (!is_listed(&s->lead, r))
        return;
    cluster_log(c, LOG_LEVEL_WARNING, "Removing replica %s from the in-sync set: %s", r->id,
                reason);
    /* Without this replica, the held writes would be acknowledged with too few copies. */
    if (sync_replicas_stored(c) < sync_minimum(c)) {
        s->tenure++;
        s->lead.fence_version = c->view_version + 1;
    }
}

static void progress_note(struct cluster *c, struct sync_replica *r)
{
    uint64_t offset;
    if (c->env.sync_acknowledged && c->env.sync_acknowledged(c->env.ctx, r->incarnation, &offset)) {
        r->acknowledges = true;
        r->acknowledged = offset > r->acknowledged ? offset : r->acknowledged;
    }
    /* Until the view is settled, an lcore may answer a write without waiting for the replica. */
    if (r->mark_us == 0 && c->view_settled >= r->view_version) {
        r->mark = sync_log_end(c);
        r->mark_us = c->now_us;
    }
    if (r->mark_us == 0 || !r->acknowledges || r->acknowledged < r->mark || !r->informed ||
        (!r->ready && !sync_slots_may_join(c, r->id)))
        return;
    r->ready = true;
    r->mark = sync_log_end(c);
    r->mark_us = c->now_us;
}

/* Returns why the replica is too slow to stay, or NULL. */
static const char *slowness(const struct cluster *c, const struct sync_replica *r)
{
    uint64_t timeout_us = replica_timeout_us(c);
    /* A candidate promises nothing, and can be elected only after its last promise has run out. */
    if (r->standing_us != 0 && c->now_us - r->standing_us < sync_lease_length_us(c) + SYNC_DEFER_US)
        return NULL;
    if (c->now_us - r->answered_us > timeout_us + sync_lease_interval_us(c))
        return "it has not renewed the lease within sync-replica-timeout";
    if (r->mark_us != 0 && c->now_us - r->mark_us > timeout_us)
        return "it has not acknowledged writes within sync-replica-timeout";
    return NULL;
}

static void replica_review(struct cluster *c, struct sync_replica *r)
{
    struct cluster_node *n = cluster_node_find(c, r->id);
    progress_note(c, r);
    const char *slow = slowness(c, r);
    if (!n || n->primary != c->self) {
        sync_replica_leave(c, r, "it is no longer a replica of this node");
    } else if (!sync_node_works(n)) {
        sync_replica_leave(c, r, "it has failed");
    } else if (slow) {
        uint64_t delay_us = replica_timeout_us(c);
        delay_us = delay_us < REJOIN_SHORTEST_US ? REJOIN_SHORTEST_US : delay_us;
        n->sync.join_us = c->now_us + (delay_us > REJOIN_LONGEST_US ? REJOIN_LONGEST_US : delay_us);
        sync_replica_leave(c, r, slow);
    }
}

/* After CLUSTER VOTERS ACCEPT-LOSS, a single member's record may decide who leads. So a member must
 * have saved the removal of another before it has an answered write that the other lacks. */
static bool removal_is_known(const struct cluster *c)
{
    const struct sync_lead *lead = &c->sync.lead;
    for (uint32_t i = 0; cluster_voters_explicit(c) && i < lead->replica_count; i++) {
        const struct sync_replica *r = &lead->replicas[i];
        if (is_stored(lead, r) && r->granted_us < lead->shrunk_us)
            return false;
    }
    return true;
}

void sync_replicas_review(struct cluster *c)
{
    struct sync_lead *lead = &c->sync.lead;
    bool stalled = c->now_us - lead->reviewed_us > STALL_US;
    lead->reviewed_us = c->now_us;
    for (uint32_t i = 0; i < lead->replica_count; i++) {
        struct sync_replica *r = &lead->replicas[i];
        if (stalled) {
            r->answered_us = c->now_us;
            r->mark_us = r->mark_us ? c->now_us : 0;
        }
        if (!r->leaving)
            replica_review(c, r);
    }
    if (c->view_settled < lead->fence_version || !removal_is_known(c))
        return;
    uint32_t kept = 0;
    for (uint32_t i = 0; i < lead->replica_count; i++)
        if (!lead->replicas[i].leaving || is_listed(lead, &lead->replicas[i]))
            lead->replicas[kept++] = lead->replicas[i];
    if (kept < lead->replica_count)
        lead->lease_send_us = 0; /* the replica may be waiting for leave to drop its data */
    lead->replica_count = kept;
}

bool sync_replicas_awaited(struct cluster *c, bool stored)
{
    const struct sync_lead *lead = &c->sync.lead;
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        if (!n->sync.awaited || !sync_node_works(n))
            continue;
        const struct sync_replica *r = sync_replica_find(c, n->id);
        if (!r || !(stored ? is_stored(lead, r) : r->ready))
            return true;
    }
    return false;
}
