/* Whether a replica of a failed primary stands for election, and when it starts.
 *
 * It starts at once if every working sibling has reported its offset since the primary went down,
 * and none has a better claim. Redis and Valkey separate candidates by a random delay of 500 to
 * 1000 ms. Here they are ordered: greater offsets first, then smaller IDs. A voter has one vote in
 * each epoch, so several failed shards use distinct epochs (cluster_concurrent.c). If they need the
 * votes of Redis or Valkey nodes, they take turns instead, in the order of their primaries' IDs. */
#include <string.h>
#include "cluster_election.h"
#include "cluster_eligibility.h"
#include "sync.h"

#define OFFSETS_WAIT_US (500 * MS)
#define RANK_US SECOND          /* per sibling with a greater offset */
#define TIE_US (100 * MS)       /* per sibling with the same offset and a smaller id */
#define TURN_US (700 * MS)      /* for the election of another shard, whose turn it is */
#define SHARD_US (300 * MS)     /* per other failed primary with a smaller id */
#define SHARD_LOOK_US (10 * MS) /* between checks whether those shards have finished */
#define SIBLING_ASKS_US SECOND  /* a sibling that asked first has this long to win */

/* ---- the epoch of the next election ---- */

void election_epoch_reserve(struct cluster *c)
{
    struct election *e = &c->election;
    uint64_t margin, epoch = election_epoch_choose(c, &margin);
    if (e->reserved_epoch >= epoch)
        return;
    e->reserved_epoch = epoch + margin;
    e->reserved_ticket = cluster_persist_now(c);
}

bool election_epoch_is_durable(const struct cluster *c)
{
    const struct election *e = &c->election;
    uint64_t margin;
    return e->reserved_epoch >= election_epoch_choose(c, &margin) &&
           e->reserved_ticket <= c->ticket_durable;
}

uint64_t election_saved_epoch(const struct cluster *c)
{
    uint64_t reserved = c->election.reserved_epoch;
    return reserved > c->current_epoch ? reserved : c->current_epoch;
}

/* ---- whether, and when ---- */

bool candidacy_may_get_vote(const struct cluster *c, const struct cluster_node *n, const void *ctx)
{
    const struct cluster_node *primary = c->self->primary;
    if (n == c->self)
        return election_may_replace(c, primary);
    bool is_reached = n != primary && election_reaches(n) && !n->suspected;
    return is_reached &&
           (voter_verdict(c, n, primary) != VERDICT_REACHES || node_has_resigned(c, primary));
}

/* A node that has died, and is still not flagged as failed, has restarted behind a cut link. */
bool candidacy_is_electable_sibling(const struct cluster *c, const struct cluster_node *n)
{
    bool is_dead = n->died_us != 0 && c->now_us - n->died_us < 2 * cluster_timeout_us(c);
    return n->primary == c->self->primary && n != c->self && !is_dead &&
           !node_has(n, BUS_NODE_FAIL | BUS_NODE_NOFAILOVER) &&
           (!cluster_sync_on(c) || sync_is_member(c, n));
}

uint64_t candidacy_circumstances(const struct cluster *c)
{
    enum { OWN_DATA_SHIFT = 62, SIBLINGS_SHIFT = 48 };
    uint64_t sum = (uint64_t)(c->replication.offset > 0) << OWN_DATA_SHIFT;
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        if (n != c->self && node_votes(c, n))
            sum += n->records.view.version;
        sum += (uint64_t)candidacy_is_electable_sibling(c, n) << SIBLINGS_SHIFT;
    }
    return sum + c->handovers.absences.lifted_round;
}

/* Returns why an election would fail, and only raise the epoch, or NULL. */
static const char *voters_obstacle(const struct cluster *c)
{
    const struct election *e = &c->election;
    if (!node_has(c->self->primary, BUS_NODE_FAIL))
        return NULL;
    if (!cluster_is_quorum(c, candidacy_may_get_vote, NULL))
        return "this replica does not reach a majority of voters that have lost the primary";
    if (!sync_term_is_obtainable(c))
        return "this replica does not reach a majority of its shard's witnesses";
    if (c->now_us < e->stuck_until_us && candidacy_circumstances(c) == e->circumstances)
        return "a voter has refused its vote, and has logged why";
    return NULL;
}

/* Why this node cannot be elected in its primary's place; NULL: it can. */
static const char *obstacle(const struct cluster *c)
{
    const struct cluster_node *primary = c->self->primary;
    if (primary->slot_count == 0 && !handover_needs_primary(c))
        return "the primary has no slots";
    const char *unfit = lead_verdict_text(lead_verdict(c, LEAD_BY_ELECTION));
    return unfit ? unfit : voters_obstacle(c);
}

static bool stands(struct cluster *c)
{
    const char *now = obstacle(c);
    if (now && now != c->election.obstacle)
        cluster_log(c, LOG_LEVEL_WARNING, "Currently unable to failover: %s", now);
    c->election.obstacle = now;
    return !now;
}

static void siblings_ping(struct cluster *c)
{
    uint32_t i = 0;
    struct cluster_node *n;
    while ((n = cluster_replica_next(c, c->self->primary, &i)))
        if (n != c->self && n->offset_us < c->election.down_us)
            cluster_ping(c, n, 0);
}

static bool siblings_have_told(const struct cluster *c)
{
    uint32_t i = 0;
    const struct cluster_node *n;
    while ((n = cluster_replica_next(c, c->self->primary, &i)))
        if (n != c->self && !node_has(n, BUS_NODE_FAIL | BUS_NODE_PFAIL) && n->died_us == 0 &&
            n->offset_us < c->election.down_us)
            return false;
    return true;
}

struct rank {
    unsigned ahead, ties, shards;
};

static struct rank rank_of(struct cluster *c)
{
    const struct cluster_node *primary = c->self->primary;
    struct rank rank = {0, 0, 0};
    replicas_count(c);
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        bool smaller = memcmp(n->id, c->self->id, BUS_NAME_SIZE) < 0;
        if (candidacy_is_electable_sibling(c, n)) {
            int damage = node_has_diverged(c, c->self) - node_has_diverged(c, n);
            rank.ahead += damage != 0 ? damage > 0 : n->offset > c->replication.offset;
            /* Across a cut link each of two siblings has an old offset of the other. */
            bool may_tie =
                n->offset == c->replication.offset ||
                (n->offset < c->replication.offset && n->offset_us < c->election.down_us);
            rank.ties += damage == 0 && may_tie && smaller;
        }
        rank.shards += node_has_slots(n) && node_has(n, BUS_NODE_FAIL | BUS_NODE_PFAIL) &&
                       n->election.working_replicas > 0 &&
                       memcmp(n->id, primary->id, BUS_NAME_SIZE) < 0;
    }
    if (rank.shards > 0 && election_is_concurrent(c))
        rank.shards = 0;
    return rank;
}

/* Of the earliest AUTH_REQUEST, as things are now; UINT64_MAX: when siblings have told. */
static uint64_t start_time(struct cluster *c, struct rank *rank)
{
    struct election *e = &c->election;
    *rank = (struct rank){0, 0, 0};
    if (e->ready_us == 0) {
        if (!siblings_have_told(c) && c->now_us < e->waiting_us + OFFSETS_WAIT_US)
            return e->waiting_us + OFFSETS_WAIT_US;
        e->ready_us = c->now_us;
    }
    *rank = rank_of(c);
    if (e->turn_us < e->ready_us || rank->shards < e->shards_ahead)
        e->turn_us = c->now_us > e->ready_us ? c->now_us : e->ready_us;
    e->shards_ahead = rank->shards;
    uint64_t start_us = e->turn_us + rank->ahead * RANK_US + rank->ties * TIE_US +
                        (rank->shards > 0 ? TURN_US + rank->shards * SHARD_US : 0);
    if (e->sibling_us != 0 && start_us < e->sibling_us + SIBLING_ASKS_US)
        start_us = e->sibling_us + SIBLING_ASKS_US;
    return start_us;
}

/* ---- waiting for the start ---- */

bool candidacy_role_is_shown(const struct cluster *c)
{
    return !c->shown.primary &&
           memcmp(c->shown.primary_id, c->self->primary->id, BUS_NAME_SIZE) == 0;
}

/* FAIL outlasts a primary's return by up to two node timeouts. A candidate renews no lease, so an
 * election that no voter would support only interrupts the shard. */
static bool failure_is_stale(const struct cluster *c)
{
    const struct cluster_node *primary = c->self->primary;
    if (node_has_resigned(c, primary))
        return false;
    return sync_primary_leads(c) && c->sync.follow.heard_us > primary->fail_us &&
           primary->report_count == 0 && cluster_accuser_count(c, primary) == 0;
}

static void waiting_advance(struct cluster *c)
{
    struct election *e = &c->election;
    struct rank rank;
    if (!stands(c) || failure_is_stale(c)) {
        campaign_votes_release(c);
        e->start_us = 0;
        return;
    }
    election_epoch_reserve(c);
    uint64_t start_us = start_time(c, &rank);
    /* While other shards rank ahead, the time is computed again every SHARD_LOOK_US. */
    bool repeats = e->start_us != 0 && rank.shards > 0;
    if (start_us > c->now_us && start_us != e->start_us && !repeats)
        cluster_log(c, LOG_LEVEL_WARNING,
                    "Start of election delayed for %llu milliseconds (rank #%u, offset %llu).",
                    (unsigned long long)((start_us - c->now_us) / MS), rank.ahead + rank.ties,
                    (unsigned long long)c->replication.offset);
    e->start_us = start_us;
    if (rank.shards > 0 && start_us > c->now_us + SHARD_LOOK_US)
        e->start_us = c->now_us + SHARD_LOOK_US;
    if (start_us <= c->now_us && election_epoch_is_durable(c) && candidacy_role_is_shown(c))
        campaign_begin(c, false);
}

void candidacy_advance(struct cluster *c)
{
    struct election *e = &c->election;
    const struct cluster_node *primary = c->self->primary;
    if (!node_has(primary, BUS_NODE_PFAIL | BUS_NODE_FAIL)) {
        election_abandon(c);
        e->down_us = e->stuck_until_us = 0;
        e->obstacle = NULL;
        return;
    }
    if (e->down_us == 0) {
        e->down_us = c->now_us;
        if (stands(c)) {
            election_epoch_reserve(c);
            siblings_ping(c);
        }
    }
    if (!node_has(primary, BUS_NODE_FAIL)) {
        election_abandon(c);
        return;
    }
    if (e->state == ELECTION_IDLE) {
        e->state = ELECTION_WAITING;
        e->waiting_us = c->now_us;
        siblings_ping(c);
    }
    waiting_advance(c);
}
