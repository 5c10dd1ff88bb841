/* The candidate: a replica whose primary is FAIL, or whose operator said so. Votes count by voter:
 * ACKs of distinct voters whose header has exactly the election's epoch. A candidate that is a
 * voter counts itself. That vote is saved with its promotion, and until then it gives it to no
 * rival.
 *
 * When: at once if every sibling that works has told its offset since the primary went down and
 * none has a better claim; see start_time(). What stock nodes do by chance (500 to 1000 ms of
 * delay), is done here by order: greater offsets first, then smaller ids. A voter has one vote in
 * each epoch, so several failed shards use distinct epochs (cluster_concurrent.c). If they need the
 * votes of Redis or Valkey nodes, they take turns instead, in the order of their primaries' ids. */
#include <string.h>
#include "absent_replicas.h"
#include "cluster_election.h"
#include "cluster_eligibility.h"
#include "numbers.h"
#include "sync.h"

#define OFFSETS_WAIT_US (500 * MS)
#define RANK_US SECOND          /* per sibling with a greater offset */
#define TIE_US (100 * MS)       /* per sibling with the same offset and a smaller id */
#define TURN_US (700 * MS)      /* for the election of another shard, whose turn it is */
#define SHARD_US (300 * MS)     /* per other failed primary with a smaller id */
#define SHARD_LOOK_US (10 * MS) /* whether those ahead have done */
#define SIBLING_ASKS_US SECOND  /* a sibling that asked first has so much time to win */
#define REPEAT_US (200 * MS)
#define OVERTAKEN_US SECOND /* for the vote of a node that has moved on to a later epoch */
#define TIMEOUT_SHORTEST_US (2 * SECOND)
#define TIMEOUTS 2             /* node timeouts to get the votes in */
#define STUCK_US (60 * SECOND) /* the longest pause after an attempt that voters refused */
#define RETRY_SPREAD_US (500 * MS)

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

static bool epoch_is_durable(const struct cluster *c)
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

static bool may_vote(const struct cluster *c, const struct cluster_node *n, const void *ctx)
{
    const struct cluster_node *primary = c->self->primary;
    if (n == c->self)
        return election_may_replace(c, primary);
    bool is_reached = n != primary && election_reaches(n) && !n->suspected;
    return is_reached &&
           (voter_verdict(c, n, primary) != VERDICT_REACHES || node_has_resigned(c, primary));
}

/* Returns true for another replica of this node's primary that could be elected. */
static bool is_electable_sibling(const struct cluster *c, const struct cluster_node *n)
{
    return n->primary == c->self->primary && n != c->self && n->died_us == 0 &&
           !node_has(n, BUS_NODE_FAIL | BUS_NODE_NOFAILOVER) &&
           (!cluster_sync_on(c) || sync_is_member(c, n));
}

/* Returns a value that changes whenever a voter may give another answer: with a voter's record,
 * this replica's first data, the removal of its mark, and the siblings that could be elected
 * instead. */
static uint64_t circumstances(const struct cluster *c)
{
    enum { OWN_DATA_SHIFT = 62, SIBLINGS_SHIFT = 48 };
    uint64_t sum = (uint64_t)(c->replication.offset > 0) << OWN_DATA_SHIFT;
    for (uint32_t i = 0; i < c->node_count; i++) {
        const struct cluster_node *n = c->nodes[i];
        if (n != c->self && node_votes(c, n))
            sum += n->records.view.version;
        sum += (uint64_t)is_electable_sibling(c, n) << SIBLINGS_SHIFT;
    }
    return sum + c->handovers.absences.lifted_round;
}

/* Returns why an election would fail, and only raise the epoch, or NULL. */
static const char *voters_obstacle(const struct cluster *c)
{
    const struct election *e = &c->election;
    if (!node_has(c->self->primary, BUS_NODE_FAIL))
        return NULL;
    if (!cluster_is_quorum(c, may_vote, NULL))
        return "this replica does not reach a majority of voters that have lost the primary";
    if (!sync_term_is_obtainable(c))
        return "this replica does not reach a majority of its shard's witnesses";
    if (c->now_us < e->stuck_until_us && circumstances(c) == e->circumstances)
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
        if (is_electable_sibling(c, n)) {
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

/* ---- asking ---- */

static uint64_t attempt_us(const struct cluster *c)
{
    uint64_t us = TIMEOUTS * cluster_timeout_us(c);
    return us > TIMEOUT_SHORTEST_US ? us : TIMEOUT_SHORTEST_US;
}

void election_abandon(struct cluster *c)
{
    struct election *e = &c->election;
    if (e->request)
        cluster_frame_put(e->request);
    e->request = NULL;
    e->state = ELECTION_IDLE;
    e->forced = e->rival = false;
    e->ready_us = e->sibling_us = e->start_us = e->turn_us = 0;
}

/* Our own PING to the primary is unanswered: we may tell that it is FAIL. Otherwise it may have
 * recovered, and would be failed again. After a stall, its answer may still be queued. */
static bool primary_is_silent(const struct cluster *c)
{
    const struct cluster_node *n = c->self->primary;
    return node_has(n, BUS_NODE_FAIL) && node_is_silent(c, n) && !c->stalled;
}

/* On each link FAIL first: a voter that has not heard of it would refuse. */
static void ask(struct cluster *c, const struct cluster_node *n, struct cluster_frame *fail)
{
    cluster_link_id link = cluster_link_to(n)->id;
    if (fail)
        cluster_send(c, link, fail);
    if (node_votes(c, n))
        sync_record_tell(c, n, c->self); /* its own copy may not list this node yet */
    cluster_send(c, link, c->election.request);
}

static bool can_ask(const struct cluster *c, const struct cluster_node *n)
{
    if (n == c->self || !election_reaches(n))
        return false;
    return c->election.forced || n != c->self->primary;
}

/* A voter that a majority has lost may still answer this candidate. */
static bool is_lost(const struct cluster *c, const struct cluster_node *n)
{
    return node_has(n, BUS_NODE_FAIL) && (n->suspected || node_is_silent(c, n));
}

static bool owes_vote(const struct cluster *c, const struct cluster_node *n)
{
    return node_votes(c, n) && n->election.acked_epoch != c->election.epoch;
}

/* all: those without a vote too, as the first time; they learn the epoch. */
static void ask_round(struct cluster *c, bool all)
{
    struct cluster_frame *fail =
        primary_is_silent(c) ? cluster_build_fail(c, c->self->primary) : NULL;
    for (uint32_t i = 0; i < c->node_count; i++) {
        struct cluster_node *n = c->nodes[i];
        n->election.vouchers_relayed = 0;
        /* The request also prolongs the pause of a primary that does not vote. */
        bool due =
            owes_vote(c, n) || (n == c->self->primary && node_has_slots(n) && !node_votes(c, n));
        if (can_ask(c, n) && (all || (due && !is_lost(c, n))))
            ask(c, n, fail);
    }
    if (fail)
        cluster_frame_put(fail);
    c->election.repeat_us = c->now_us + REPEAT_US;
}

static void election_begin(struct cluster *c, bool forced)
{
    struct election *e = &c->election;
    CHECK(epoch_is_durable(c));
    e->state = ELECTION_ASKING;
    e->forced = forced;
    e->rival = false;
    e->circumstances = circumstances(c);
    e->stuck_until_us = 0;
    cluster_record_changed(c, false);
    uint64_t margin;
    e->epoch = c->current_epoch = election_epoch_choose(c, &margin);
    e->began_alone = election_other_failed_shards(c) == 0;
    e->claim_offset = cluster_offset_told(c);
    e->claim_epoch = c->self->primary->config_epoch;
    e->asked_us = c->now_us;
    e->request = cluster_build_plain(c, BUS_AUTH_REQUEST, forced ? BUS_MFLAG_FORCEACK : 0);
    c->pong_want = CLUSTER_WANT_NOW;
    c->counts.elections_started++;
    cluster_log(c, LOG_LEVEL_WARNING, "Starting a failover election for epoch %llu.",
                (unsigned long long)e->epoch);
    ask_round(c, true);
    if (election_votes_suffice(c))
        e->repeat_us = c->now_us; /* this node is the only voter */
}

/* What a voter has done, or may still do, in this election. */
enum vote {
    VOTE_GIVEN = 1 << 0,
    VOTE_RENEWABLE = 1 << 1, /* given, and it would be given again */
    VOTE_OWED = 1 << 2,
    VOTE_HOPELESS = 1 << 3, /* the voter has gone on to a later epoch */
};

static unsigned vote_of(const struct cluster *c, const struct cluster_node *n)
{
    const struct election *e = &c->election;
    if (n == c->self)
        return election_votes_for_self(c) ? VOTE_GIVEN | VOTE_RENEWABLE : 0;
    if (!owes_vote(c, n))
        return VOTE_GIVEN | (!e->forced && election_votes_again(n) ? VOTE_RENEWABLE : 0);
    if (!can_ask(c, n) || is_lost(c, n))
        return 0;
    bool overdue = c->now_us - e->asked_us >= OVERTAKEN_US;
    return n->election.epoch > e->epoch && (!n->election.concurrent || e->forced || overdue)
               ? VOTE_HOPELESS
               : VOTE_OWED;
}

static bool vote_is(const struct cluster *c, const struct cluster_node *n, const void *kinds)
{
    return vote_of(c, n) & *(const unsigned *)kinds;
}

static bool votes_suffice(const struct cluster *c, unsigned kinds)
{
    return cluster_is_quorum(c, vote_is, &kinds);
}

bool election_votes_suffice(const struct cluster *c)
{
    return votes_suffice(c, VOTE_GIVEN);
}

struct cluster_tally election_votes_received(const struct cluster *c)
{
    return cluster_voters_tally(c, vote_is, &(unsigned){VOTE_GIVEN});
}

/* Returns true if a node has this epoch, or has a later one that ends this election. */
static bool epoch_is_taken(const struct cluster *c)
{
    bool overlaps = !c->election.forced && election_is_concurrent(c);
    for (uint32_t i = 0; i < c->node_count; i++)
        if (c->nodes[i]->config_epoch == c->election.epoch ||
            (c->nodes[i]->config_epoch > c->election.epoch && !overlaps))
            return true;
    return false;
}

static bool would_vote_again(const struct cluster *c, const struct cluster_node *n, const void *ctx)
{
    bool is_able = n == c->self || (election_votes_again(n) && n->died_us == 0);
    return is_able && may_vote(c, n, NULL);
}

/* Another shard has failed since this attempt began, and the votes are overdue. Its candidate may
 * have chosen the same epoch, and its request does not arrive across a cut link. The next attempts
 * use distinct epochs or take turns. The voters may only be slow, so this attempt is given up only
 * if a majority would vote again. */
static bool may_have_unheard_rival(const struct cluster *c)
{
    const struct election *e = &c->election;
    bool overdue = c->now_us - e->asked_us >= OVERTAKEN_US && !election_votes_suffice(c);
    return overdue && !e->forced && e->began_alone && election_other_failed_shards(c) > 0 &&
           cluster_is_quorum(c, would_vote_again, NULL);
}

/* This election cannot be won any more, but another one could. A Redis voter refuses a second vote
 * for two node timeouts. */
static bool another_is_better(const struct cluster *c)
{
    const struct election *e = &c->election;
    bool lost = e->rival || may_have_unheard_rival(c) || epoch_is_taken(c) ||
                !votes_suffice(c, VOTE_GIVEN | VOTE_OWED) ||
                e->claim_epoch != c->self->primary->config_epoch;
    return lost && votes_suffice(c, VOTE_OWED | VOTE_HOPELESS | VOTE_RENEWABLE);
}

static void election_win(struct cluster *c)
{
    uint64_t epoch = c->election.epoch;
    c->counts.elections_won++;
    cluster_log(c, LOG_LEVEL_WARNING, "Failover election won: I'm the new master.");
    cluster_log(c, LOG_LEVEL_WARNING, "configEpoch set to %llu after successful failover",
                (unsigned long long)epoch);
    /* As a primary it could vote for another in the epoch that is its own. */
    if (c->last_vote_epoch < epoch)
        c->last_vote_epoch = epoch;
    election_votes_forget(c);
    cluster_self_win(c, epoch);
}

/* Another attempt, in an epoch of its own. */
static void election_again(struct cluster *c, uint64_t delay_us)
{
    struct election *e = &c->election;
    bool forced = e->forced;
    e->held_epoch = e->epoch;
    election_abandon(c);
    election_epoch_reserve(c);
    if (forced)
        return; /* MANUAL_READY begins it */
    e->state = ELECTION_WAITING;
    e->waiting_us = c->now_us;
    e->ready_us = c->now_us + delay_us;
}

/* The votes of an abandoned attempt bar the siblings, which is useful only before another one. */
static void held_votes_release(struct cluster *c)
{
    if (c->election.held_epoch != 0)
        election_withdraw(c, c->election.held_epoch);
    c->election.held_epoch = 0;
}

static bool voted_or_refuses(const struct cluster *c, const struct cluster_node *n, const void *ctx)
{
    return vote_of(c, n) & VOTE_GIVEN || c->now_us - n->election.refused_us < 2 * REPEAT_US;
}

static bool has_voted_or_may(const struct cluster *c, const struct cluster_node *n, const void *ctx)
{
    return vote_of(c, n) & VOTE_GIVEN || may_vote(c, n, NULL);
}

/* A candidate may notice a cut link only after it has asked. The votes that it holds would bar a
 * sibling that reaches a majority. It keeps them if a voter would not vote for it again. */
static bool blocks_siblings(const struct cluster *c)
{
    bool has_sibling = false;
    for (uint32_t i = 0; i < c->node_count && !has_sibling; i++)
        has_sibling = is_electable_sibling(c, c->nodes[i]);
    if (!has_sibling || c->election.forced || cluster_is_quorum(c, has_voted_or_may, NULL))
        return false;
    struct cluster_tally renewable = cluster_voters_tally(c, vote_is, &(unsigned){VOTE_RENEWABLE});
    return renewable.passed == election_votes_received(c).passed;
}

static void asking_advance(struct cluster *c)
{
    struct election *e = &c->election;
    const struct cluster_node *primary = c->self->primary;
    if (!e->forced && !node_has(primary, BUS_NODE_FAIL)) {
        cluster_log(c, LOG_LEVEL_NOTICE,
                    "Failover election cancelled: the primary is reachable again.");
        election_abandon(c);
        return;
    }
    if (election_votes_suffice(c) && sync_may_promote(c)) {
        /* SETSLOT and TAKEOVER take an epoch without votes. If our primary has this one, too,
         * nobody would give us its slots. */
        if (primary->config_epoch < e->epoch)
            election_win(c);
        else
            election_again(c, 0);
        return;
    }
    /* A manual failover has its own timeout, but must not delay a failed primary's replacement. */
    if (node_has(primary, BUS_NODE_FAIL) && c->now_us >= e->asked_us + attempt_us(c)) {
        cluster_log(c, LOG_LEVEL_WARNING, "Failover attempt expired.");
        if (!election_votes_suffice(c) && cluster_is_quorum(c, voted_or_refuses, NULL))
            e->stuck_until_us = c->now_us + STUCK_US;
        election_again(c, rng_below(&c->rng, RETRY_SPREAD_US));
        return;
    }
    if (c->now_us < e->repeat_us)
        return;
    if (another_is_better(c)) {
        election_again(c, 0);
    } else if (blocks_siblings(c)) {
        cluster_log(c, LOG_LEVEL_NOTICE,
                    "Withdrawing from the failover election: too few voters are reachable");
        election_again(c, 0);
        held_votes_release(c);
    } else {
        ask_round(c, false);
    }
}

/* Others must see us as a replica of this primary before they can vote for us. */
static bool role_is_shown(const struct cluster *c)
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
        held_votes_release(c);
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
    if (start_us <= c->now_us && epoch_is_durable(c) && role_is_shown(c))
        election_begin(c, false);
}

/* The primary's failure, from the first doubt on. */
static void failure_advance(struct cluster *c)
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

void election_advance(struct cluster *c)
{
    struct election *e = &c->election;
    if (!c->self->primary)
        return;
    manual_catch_up(c);
    if (e->manual == MANUAL_READY && !e->forced) {
        election_abandon(c);
        election_epoch_reserve(c);
        if (epoch_is_durable(c) && role_is_shown(c) &&
            (c->self->primary->slot_count > 0 || handover_needs_primary(c)))
            election_begin(c, true);
    }
    if (e->state == ELECTION_ASKING)
        asking_advance(c);
    else if (e->manual != MANUAL_READY)
        failure_advance(c);
}

/* ---- what the core calls ---- */

void election_init(struct cluster *c)
{
    c->election.reserved_epoch = c->current_epoch;
    election_votes_forget(c);
    /* The file does not name the candidates that have had a vote. */
    for (uint32_t i = 0; i < c->node_count; i++)
        c->nodes[i]->election.supported_epoch = c->last_vote_epoch;
}

void election_fini(struct cluster *c)
{
    struct election *e = &c->election;
    if (e->request)
        cluster_frame_put(e->request);
    election_votes_forget(c);
    memset(e, 0, sizeof(*e));
}

/* A primary whose disk fails declares itself FAIL, which Redis and Valkey nodes accept too. A
 * manual failover would need the unsynced writes on the replica. Without a successor, FAIL would
 * only take the cluster down. */
static void resign(struct cluster *c)
{
    uint64_t *resigned_us = &c->self->election.resigned_us;
    if (!c->replication.disk_fails)
        *resigned_us = 0;
    if (!c->replication.disk_fails || c->now_us - *resigned_us < RESIGN_REPEAT_US)
        return;
    const struct cluster_node *successor = election_successor(c);
    if (!successor || (successor->offset == 0 && !cluster_sync_on(c)))
        return;
    if (*resigned_us == 0)
        cluster_log(c, LOG_LEVEL_WARNING,
                    "Asking the cluster to replace this primary: the disk of its append-only file "
                    "is full or stalled");
    *resigned_us = c->now_us;
    struct cluster_frame *fail = cluster_build_fail(c, c->self);
    cluster_broadcast(c, fail);
    cluster_frame_put(fail);
}

void election_tick(struct cluster *c)
{
    manual_tick(c);
    election_advance(c);
    migration_tick(c);
    diverged_tick(c);
}

uint64_t election_next_us(const struct cluster *c)
{
    const struct election *e = &c->election;
    uint64_t next_us = manual_next_us(c);
    if (e->state == ELECTION_WAITING && e->start_us > c->now_us && e->start_us < next_us)
        next_us = e->start_us;
    if (e->state == ELECTION_ASKING && e->repeat_us < next_us)
        next_us = e->repeat_us;
    return next_us;
}

void election_on_header(struct cluster *c, struct cluster_node *sender, const struct bus_message *m)
{
    const struct election *e = &c->election;
    sender->election.succeeds = m->header.succeeds;
    sender->election.epoch = m->header.current_epoch;
    sender->election.concurrent = m->header.mflags & BUS_MFLAG_CONCURRENT;
    manual_on_header(c, sender, &m->header);
    if (e->state == ELECTION_WAITING && e->ready_us == 0 && sender->primary == c->self->primary)
        election_advance(c);
}

void election_on_auth_ack(struct cluster *c, struct cluster_node *sender,
                          const struct bus_message *m)
{
    struct election *e = &c->election;
    if (e->state != ELECTION_ASKING || m->header.current_epoch != e->epoch ||
        !node_votes(c, sender))
        return;
    /* The voter knows a newer set, in which this node's quorum may be none. */
    if (m->header.voters_stamp > cluster_voters(c)->stamp)
        return;
    sender->election.acked_epoch = e->epoch;
    sender->election.barred_us = 0;
    election_advance(c);
}

void election_barred_take(struct cluster *c, struct cluster_node *sender,
                          const struct bus_message *m)
{
    struct slice rest = m->module.payload;
    uint64_t epoch;
    if (!parse_u64(handover_field_take(&rest, ' '), &epoch) || epoch != c->election.epoch)
        return;
    sender->election.refused_us = c->now_us;
    sender->election.barred_us = c->now_us;
    sender->election.barred_as_empty = !slice_equal(rest, slice_str("migration"));
    absent_lift_relay(c, sender);
}

/* Two replicas of one primary would split the votes, and each voter would then refuse the other
 * one for two node timeouts. The one with the worse rank therefore withdraws. */
static void sibling_settle(struct cluster *c, const struct cluster_node *sibling,
                           const struct bus_header *h)
{
    struct election *e = &c->election;
    bool ahead = e->claim_offset > h->offset ||
                 (e->claim_offset == h->offset && strcmp(c->self->id, sibling->id) < 0);
    if (node_has_diverged(c, c->self) != node_has_diverged(c, sibling))
        ahead = node_has_diverged(c, sibling);
    if (ahead && can_ask(c, sibling))
        ask(c, sibling, NULL); /* it may have missed the request */
    /* With synchronous replication, the winner still needs a term, and the offsets may grow. */
    bool awaits_term =
        election_votes_suffice(c) && c->sync.phase == SYNC_PREPARING && sync_term_is_obtainable(c);
    if (ahead || awaits_term)
        return;
    cluster_log(c, LOG_LEVEL_NOTICE, "Withdrawing from the failover election in favour of %s",
                sibling->id);
    election_withdraw(c, e->epoch);
    election_again(c, 0);
    e->sibling_us = c->now_us;
}

void election_rival_note(struct cluster *c, const struct cluster_node *sender,
                         const struct bus_header *h)
{
    struct election *e = &c->election;
    bool concurrent = e->state == ELECTION_ASKING && !e->forced && election_is_concurrent(c);
    if (e->state == ELECTION_ASKING && h->current_epoch == e->epoch) {
        e->rival = true;
        e->repeat_us = concurrent ? c->now_us : e->repeat_us;
    }
    if (concurrent && sender->primary == c->self->primary && sender->election.concurrent &&
        !(h->mflags & BUS_MFLAG_FORCEACK) && (!cluster_sync_on(c) || sync_is_member(c, sender)))
        sibling_settle(c, sender, h);
    if (e->state == ELECTION_WAITING && sender->primary == c->self->primary &&
        h->offset >= c->replication.offset)
        e->sibling_us = c->now_us;
}

void election_on_suspected(struct cluster *c, struct cluster_node *node)
{
    if (node == c->self->primary)
        election_advance(c);
}

void election_on_failed(struct cluster *c, struct cluster_node *node)
{
    if (node == c->self->primary)
        election_advance(c);
}

void election_on_linked(struct cluster *c, struct cluster_node *node)
{
    const struct election *e = &c->election;
    manual_on_linked(c, node);
    sync_on_linked(c, node);
    if (e->state != ELECTION_ASKING || !can_ask(c, node) || !owes_vote(c, node))
        return;
    struct cluster_frame *fail =
        primary_is_silent(c) ? cluster_build_fail(c, c->self->primary) : NULL;
    ask(c, node, fail);
    if (fail)
        cluster_frame_put(fail);
}

void election_on_gone(struct cluster *c, struct cluster_node *node)
{
    manual_on_gone(c, node);
    if (node == c->self->primary) {
        election_abandon(c);
        c->election.down_us = 0;
    }
}

/* The new voters may not know of an election that the old ones have decided in this epoch. */
void election_on_voters(struct cluster *c)
{
    c->election.stuck_until_us = 0;
    if (c->election.state == ELECTION_ASKING)
        election_again(c, 0);
}

void election_on_role(struct cluster *c)
{
    manual_on_role(c);
    sync_on_role(c);
    election_abandon(c);
    c->election.down_us = c->election.stuck_until_us = c->election.probed_us = 0;
    c->election.obstacle = NULL;
}

void election_on_shown(struct cluster *c)
{
    election_advance(c);
}

void election_on_settled(struct cluster *c)
{
    manual_on_settled(c);
}

void election_on_persisted(struct cluster *c, uint64_t ticket, bool ok)
{
    (void)ticket;
    if (ok)
        election_advance(c);
}

void election_on_replication(struct cluster *c)
{
    resign(c);
    if (c->election.manual == MANUAL_CATCHING)
        election_advance(c);
}

void election_reset(struct cluster *c)
{
    struct election *e = &c->election;
    election_on_role(c);
    election_votes_forget(c);
    e->reserved_epoch = e->reserved_ticket = 0;
    e->promised_epoch = e->promised_ticket = 0;
}

void election_validate(const struct cluster *c)
{
    const struct election *e = &c->election;
    bool asking = e->state == ELECTION_ASKING;
    CHECK(!node_is_primary(c->self) || (e->state == ELECTION_IDLE && e->manual == MANUAL_NONE));
    CHECK(c->self->primary || e->state == ELECTION_IDLE);
    CHECK(asking == (e->request != NULL));
    CHECK(!asking || e->epoch <= c->current_epoch);
    CHECK(!asking || bus_load64(e->request->bytes + BUS_AT_CURRENT_EPOCH) == e->epoch);
    CHECK(!e->forced || (asking && e->manual == MANUAL_READY));
    CHECK(!c->paused_shown || e->pause == PAUSE_STOPPED);
    for (unsigned i = 0; i < ELECTION_VOTES_KEPT; i++)
        CHECK(!e->votes[i].frame || e->votes[i].epoch <= c->last_vote_epoch);
}
