/* The primary's wait set: the replicas whose acknowledgements and promises its replies need.
 *
 * A replica enters the wait set before it is proposed, and leaves it only when neither the stored
 * record nor the proposed one has it. So every electable replica has every answered write. */
#include "sync_private.h"
#include "sync_slots.h"

/* With the next review and the time to store a record, replies then wait for at most 500 ms. */
#define AUTO_TIMEOUT_US (250 * MS)
#define STRICT_TIMEOUT_US SECOND
/* A replica that was too slow may rejoin after a delay, which doubles while that repeats. */
#define REJOIN_SHORTEST_US SECOND
#define REJOIN_LONGEST_US (8 * SECOND)
#define REJOIN_FORGIVEN_US (60 * SECOND)
#define JOINER_POLL_US (10 * MS)
/* The rest of a longer gap between reviews is our own stall. */
#define REVIEW_GAP_US (CLUSTER_TICK_LONGEST_US + 20 * MS)

uint64_t sync_replica_timeout_us(const struct cluster *c)
{
    enum sync_mode mode = c->sync.lead.stored.mode;
    if (mode == SYNC_MODE_NO)
        return cluster_timeout_us(c);
    uint64_t us = c->config.sync_replica_timeout_ms * MS, longest_us = cluster_timeout_us(c) / 2;
    if (us == 0)
        us = mode == SYNC_MODE_YES ? STRICT_TIMEOUT_US : AUTO_TIMEOUT_US;
    return us < longest_us ? us : longest_us;
}

uint32_t sync_minimum(const struct cluster *c)
{
    uint32_t stored = c->sync.lead.stored.minimum, wanted = c->config.min_sync_replicas;
    return c->config.sync_replication == SYNC_MODE_YES && wanted > stored ? wanted : stored;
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

static bool has_acknowledged(const struct cluster *c, uint64_t incarnation, uint64_t *offset)
{
    return c->env.sync_acknowledged && c->env.sync_acknowledged(c->env.ctx, incarnation, offset);
}

/* Writes wait for a replica from its admission on. So it must first show that it lags by less than
 * half the timeout: it has to reach the end of the log within that time. */
static void applicant_review(struct cluster *c, struct sync_peer *peer)
{
    uint64_t offset;
    if (peer->mark_us == 0)
        return;
    if (c->now_us - peer->mark_us > sync_replica_timeout_us(c) / 2) {
        peer->mark_us = 0;
    } else if (has_acknowledged(c, peer->incarnation, &offset) && offset >= peer->mark) {
        peer->mark_us = c->sync.lead.lease_send_us = 0;
        peer->caught_up_us = c->now_us;
    }
    c->sync.lead.has_applicant |= peer->mark_us != 0;
}

static bool is_current(const struct cluster *c, const struct sync_peer *peer)
{
    return peer->caught_up_us != 0 && c->now_us - peer->caught_up_us < sync_lease_length_us(c);
}

static bool has_caught_up(struct cluster *c, struct sync_peer *peer, uint64_t incarnation)
{
    if (peer->incarnation != incarnation)
        peer->caught_up_us = peer->mark_us = peer->join_us = peer->penalty_us = 0;
    peer->incarnation = incarnation;
    if (c->now_us < peer->join_us)
        return false;
    /* Catching up triggers a LEASE. Measuring again at each reply would send them in a loop. */
    if (is_current(c, peer))
        return true;
    if (peer->mark_us == 0) {
        peer->mark = sync_log_end(c);
        peer->mark_us = c->now_us;
    }
    applicant_review(c, peer);
    return is_current(c, peer);
}

/* A suspected replica may still answer through a detour, and otherwise times out. */
static bool has_failed(const struct cluster_node *n)
{
    return node_has(n, BUS_NODE_FAIL | BUS_NODE_NOADDR) || n->died_us != 0;
}

/* Waiting for a replica that cannot be elected would protect no write. */
static bool is_useless(const struct cluster *c, const struct cluster_node *n)
{
    return node_has(n, BUS_NODE_NOFAILOVER) && !cluster_sync_is_strict(c) &&
           n != c->election.pause_replica;
}

/* After a power cut, a joiner may be the only node that still has an answered write. A resume waits
 * for it only if the record says that a replica was joining. */
static bool record_expects_joiner(const struct sync_lead *lead)
{
    return lead->stored.mode != SYNC_MODE_AUTO ||
           ((!lead->established || lead->stored.departed.offset == SYNC_OFFSET_OPEN) &&
            (!lead->proposing || lead->proposal.departed.offset == SYNC_OFFSET_OPEN));
}

bool sync_replicas_joining(const struct cluster *c)
{
    const struct sync_lead *lead = &c->sync.lead;
    for (uint32_t i = 0; i < lead->replica_count; i++)
        if (!lead->replicas[i].ready)
            return true;
    return lead->admission_us != 0 && c->now_us - lead->admission_us < sync_lease_length_us(c);
}

struct sync_replica *sync_replica_admit(struct cluster *c, struct cluster_node *n,
                                        uint64_t incarnation)
{
    struct sync_lead *lead = &c->sync.lead;
    if (lead->replica_count == SYNC_REPLICAS_MAX || n->primary != c->self || has_failed(n) ||
        is_useless(c, n))
        return NULL;
    /* No write can be delayed before the primary serves, or during a manual failover. */
    bool is_harmless = !lead->open || n == c->election.pause_replica;
    if (!has_caught_up(c, &n->sync, incarnation) && !is_harmless)
        return NULL;
    if (!record_expects_joiner(lead)) {
        lead->admission_us = c->now_us;
        return NULL;
    }
    lead->admission_us = n->sync.mark_us = n->sync.caught_up_us = 0;
    struct sync_replica *r = &lead->replicas[lead->replica_count++];
    *r = (struct sync_replica){
        .incarnation = incarnation, .admitted_us = c->now_us, .view_version = c->view_version + 1};
    c->view_want = CLUSTER_WANT_NOW; /* with sync-replication no, the policy does not change */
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
    if (has_acknowledged(c, r->incarnation, &offset)) {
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

static uint64_t lease_deadline_us(const struct cluster *c, const struct sync_replica *r)
{
    return r->answered_us + sync_replica_timeout_us(c) + sync_lease_interval_us(c);
}

static uint64_t mark_deadline_us(const struct cluster *c, const struct sync_replica *r)
{
    return r->mark_us != 0 ? r->mark_us + sync_replica_timeout_us(c) : UINT64_MAX;
}

/* Returns why the replica is too slow to stay, or NULL. */
static const char *slowness(const struct cluster *c, const struct sync_replica *r)
{
    /* A candidate promises nothing, and can be elected only after its last promise has run out. */
    if (r->standing_us != 0 && c->now_us - r->standing_us < sync_lease_length_us(c) + SYNC_DEFER_US)
        return NULL;
    if (c->now_us >= lease_deadline_us(c, r))
        return "it has not renewed the lease within sync-replica-timeout";
    if (c->now_us >= mark_deadline_us(c, r))
        return "it has not acknowledged writes within sync-replica-timeout";
    return NULL;
}

static void rejoin_delay(struct cluster *c, struct sync_peer *peer)
{
    bool repeats = peer->penalty_us != 0 && c->now_us < peer->join_us + REJOIN_FORGIVEN_US;
    peer->penalty_us = repeats ? 2 * peer->penalty_us : REJOIN_SHORTEST_US;
    if (peer->penalty_us > REJOIN_LONGEST_US)
        peer->penalty_us = REJOIN_LONGEST_US;
    peer->join_us = c->now_us + peer->penalty_us;
}

static void replica_review(struct cluster *c, struct sync_replica *r)
{
    struct cluster_node *n = cluster_node_find(c, r->id);
    progress_note(c, r);
    const char *slow = slowness(c, r);
    if (!n || n->primary != c->self) {
        sync_replica_leave(c, r, "it is no longer a replica of this node");
    } else if (has_failed(n)) {
        sync_replica_leave(c, r, "it has failed");
    } else if (is_useless(c, n)) {
        sync_replica_leave(c, r, "it cannot be elected");
    } else if (slow) {
        rejoin_delay(c, &n->sync);
        sync_replica_leave(c, r, slow);
    }
}

uint64_t sync_replicas_due_us(const struct cluster *c)
{
    const struct sync_lead *lead = &c->sync.lead;
    uint64_t poll_us = lead->reviewed_us + JOINER_POLL_US;
    uint64_t due_us = lead->has_applicant ? poll_us : UINT64_MAX;
    for (uint32_t i = 0; i < lead->replica_count; i++) {
        const struct sync_replica *r = &lead->replicas[i];
        const uint64_t times_us[] = {r->ready ? UINT64_MAX : poll_us, lease_deadline_us(c, r),
                                     mark_deadline_us(c, r)};
        for (size_t j = 0; j < count_of(times_us); j++)
            if (times_us[j] > c->now_us && times_us[j] < due_us)
                due_us = times_us[j];
    }
    /* The shell keeps the earliest time that it was given, so a far deadline would cost a TICK. */
    return due_us < c->now_us + CLUSTER_TICK_LONGEST_US ? due_us : 0;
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

/* Returns a later time, but none in the future. 0 stays 0. */
static uint64_t time_postpone(const struct cluster *c, uint64_t at_us, uint64_t by_us)
{
    if (at_us == 0)
        return 0;
    return at_us + by_us < c->now_us ? at_us + by_us : c->now_us;
}

void sync_replicas_review(struct cluster *c)
{
    struct sync_lead *lead = &c->sync.lead;
    uint64_t gap_us = c->now_us - lead->reviewed_us;
    uint64_t stall_us = gap_us > REVIEW_GAP_US ? gap_us - REVIEW_GAP_US : 0;
    lead->reviewed_us = c->now_us;
    for (uint32_t i = 0; i < lead->replica_count; i++) {
        struct sync_replica *r = &lead->replicas[i];
        r->answered_us = time_postpone(c, r->answered_us, stall_us);
        r->mark_us = time_postpone(c, r->mark_us, stall_us);
        if (!r->leaving)
            replica_review(c, r);
    }
    if (lead->has_applicant) {
        struct cluster_node *n;
        lead->has_applicant = false;
        for (uint32_t i = 0; (n = cluster_replica_next(c, c->self, &i));)
            applicant_review(c, &n->sync);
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
